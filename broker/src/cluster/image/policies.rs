//! What administrators have set in a cluster: settings, users, ACLs and quotas (Kafka: `ConfigurationsImage`, `ScramImage`, `AclsImage`, `ClientQuotasImage`).

#![forbid(unsafe_code)]

use crate::configs::resource::{BROKER, GROUP, TOPIC};
use crate::configs::{OfGroups, Source, Values};
use crate::security::acls::Rule;
use crate::security::users::MECHANISMS;
use crate::security::{self, Credential, Credentials, Entity, Mechanism, Security};
use loglane::Uuid;
use loglane_protocol::messages::{
    AccessControlEntryRecord, ClientQuotaRecord, MetadataRecord, UserScramCredentialRecord,
};
use std::collections::BTreeMap;

static NONE: Values = Values::new();

#[derive(Clone, Default)]
pub(crate) struct Policies {
    /// By Kafka's number of what has settings, and its name.
    pub(crate) settings: BTreeMap<(i8, String), Values>,
    pub(crate) users: BTreeMap<String, Credentials>,
    pub(crate) rules: BTreeMap<Uuid, Rule>,
    pub(crate) quotas: BTreeMap<Entity, security::Values>,
}

impl Policies {
    /// Takes over what a record says. A record about something else changes nothing.
    ///
    /// # Errors
    /// If it says something that this broker does not know.
    pub(crate) fn apply(&mut self, record: &MetadataRecord) -> Result<(), String> {
        match record {
            MetadataRecord::Config(record) => {
                let of = (record.resource_type, record.resource_name.to_string());
                let settings = self.settings.entry(of.clone()).or_default();
                match &record.value {
                    Some(value) => settings.insert(record.name.to_string(), value.to_string()),
                    None => settings.remove(record.name.as_str()),
                };
                if settings.is_empty() {
                    self.settings.remove(&of);
                }
            }
            MetadataRecord::UserScramCredential(record) => {
                let user = self.users.entry(record.name.to_string()).or_default();
                user.insert(mechanism(record.mechanism)?, credential(record));
            }
            MetadataRecord::RemoveUserScramCredential(record) => {
                if let Some(user) = self.users.get_mut(record.name.as_str()) {
                    user.remove(&mechanism(record.mechanism)?);
                    if user.is_empty() {
                        self.users.remove(record.name.as_str());
                    }
                }
            }
            MetadataRecord::AccessControlEntry(record) => {
                self.rules.insert(record.id, rule(record));
            }
            MetadataRecord::RemoveAccessControlEntry(record) => {
                self.rules.remove(&record.id);
            }
            MetadataRecord::ClientQuota(record) => {
                let entity = entity(record);
                let values = self.quotas.entry(entity.clone()).or_default();
                match record.remove {
                    true => values.remove(record.key.as_str()),
                    false => values.insert(record.key.to_string(), record.value),
                };
                if values.is_empty() {
                    self.quotas.remove(&entity);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Forgets the settings of a topic that was deleted.
    pub(crate) fn topic_removed(&mut self, name: &str) {
        self.settings.remove(&(TOPIC, name.to_owned()));
    }

    /// The settings that a topic has of its own.
    pub(crate) fn of_topic(&self, name: &str) -> &Values {
        self.settings.get(&(TOPIC, name.to_owned())).unwrap_or(&NONE)
    }

    /// What was changed for a broker, and for all brokers.
    pub(crate) fn of_broker(&self, id: i32) -> [(Source, &Values); 2] {
        let of = |name: String| self.settings.get(&(BROKER, name)).unwrap_or(&NONE);
        [(Source::Changed, of(id.to_string())), (Source::ChangedForAll, of(String::new()))]
    }

    /// Makes them hold in a broker whose cluster has them.
    pub(crate) fn take_effect(&self, security: &Security, groups: &OfGroups) {
        let rules = self.rules.values().cloned().collect();
        security.set_from_image(self.users.clone(), rules, self.quotas.clone());
        let of_groups = self.settings_of(GROUP);
        groups.set_from_image(
            of_groups.map(|(group, values)| (group.to_owned(), values.clone())).collect(),
        );
    }

    /// The settings of all resources of a kind, by their names.
    pub(crate) fn settings_of(&self, kind: i8) -> impl Iterator<Item = (&str, &Values)> {
        let of_kind = self.settings.range((kind, String::new())..);
        let of_kind = of_kind.take_while(move |((of, _), _)| *of == kind);
        of_kind.map(|((_, name), values)| (name.as_str(), values))
    }
}

fn credential(record: &UserScramCredentialRecord) -> Credential {
    Credential {
        iterations: record.iterations.cast_unsigned(),
        salt: record.salt.to_vec(),
        stored_key: record.stored_key.to_vec(),
        server_key: record.server_key.to_vec(),
    }
}

fn rule(record: &AccessControlEntryRecord) -> Rule {
    Rule {
        resource_type: record.resource_type,
        resource_name: record.resource_name.to_string(),
        pattern_type: record.pattern_type,
        principal: record.principal.to_string(),
        host: record.host.to_string(),
        operation: record.operation,
        permission: record.permission_type,
    }
}

fn entity(record: &ClientQuotaRecord) -> Entity {
    let parts = record.entity.iter();
    parts
        .map(|part| {
            let name = part.entity_name.as_ref().map(ToString::to_string);
            (part.entity_type.to_string(), name)
        })
        .collect()
}

fn mechanism(number: i8) -> Result<Mechanism, String> {
    let known = MECHANISMS.iter().find(|(known, _)| *known == number).map(|(_, one)| *one);
    known.ok_or_else(|| {
        format!("a user has a password for the mechanism {number}, which is not known")
    })
}
