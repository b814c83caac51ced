//! Authentication (TLS and SASL), authorization (ACLs) and client quotas.
//!
//! ```text
//! connection ─▶ Login ─▶ user ─▶ api
//!                 │
//!                 └─▶ Users ─▶ loglane-users.json
//! ```
//!
//! Each connection has its own login. Checks of passwords take milliseconds, so they have a thread of their own.

#![forbid(unsafe_code)]

mod access;
pub(crate) mod acl_filter;
pub(crate) mod acls;
mod base64_text;
mod credential;
mod host;
mod jaas;
pub(crate) mod jaas_file;
mod jks;
mod keystore;
mod listener;
mod login;
mod mapping;
mod oauth;
mod options;
mod outgoing;
mod principal;
mod quotas;
mod sasl_client;
mod scram;
mod settings;
mod subject;
mod tls;
mod tls_reload;
pub(crate) mod users;
mod verifier;

pub(crate) use access::{Access, Authorizer, CLUSTER_NAME, rules_of};
pub(crate) use credential::{Credential, ITERATIONS};
pub(crate) use host::host_of;
pub(crate) use listener::ListenerSecurity;
pub(crate) use login::{Form, Login, Refusal, Reply};
pub use options::{ClientCertificate, Mechanism, SecurityOptions};
pub(crate) use outgoing::{Outgoing, OwnLogin};
pub(crate) use sasl_client::SaslClient;
pub(crate) use users::Credentials;
pub use users::Users;

pub(crate) use acls::Operation;
pub(crate) use principal::Principal;
pub(crate) use quotas::{CLIENT_ID, Direction, Entity, IP, Quotas, USER, Values};
pub(crate) use settings::{of_one_listener, without_mechanism};
pub(crate) use subject::is_former_spelling;
pub(crate) use tls_reload::{StoreSettings, TlsFiles};

use crate::jobs::Jobs;
use crate::threads::Threads;
use crate::{Error, Listener};
use acls::Rule;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// The security state that all connections share.
pub(crate) struct Security {
    pub(crate) users: Users,
    /// Decides who may do what; `None` if everybody may do everything.
    pub(crate) authorizer: Option<Arc<Authorizer>>,
    /// How fast clients may be.
    pub(crate) quotas: Quotas,
    /// Checks passwords.
    pub(crate) logins: Jobs,
}

impl Security {
    /// Of a data directory, for a broker with these listeners. Without a directory the broker is a member of a cluster, which decides who its
    /// users are and what they may do: see [`Security::set_from_image`].
    pub(crate) fn new(
        dir: Option<&Path>,
        options: &SecurityOptions,
        listeners: Vec<Listener>,
        threads: &Threads,
    ) -> Result<Security, Error> {
        let (users, quotas) = (Users::of(dir)?, Quotas::open(dir)?);
        let authorizer = Authorizer::new(dir, options)?.map(Arc::new);
        let needs_users = |(index, listener): (usize, Listener)| {
            let own = options.of_listener(index);
            listener.sasl && own.is_ok_and(|own| own.by_name.plain_users.is_none())
        };
        let mut listeners = listeners.into_iter().enumerate();
        if dir.is_some() && listeners.any(needs_users) && users.names()?.is_empty() {
            tracing::warn!("nobody can log in yet: `loglane users add NAME` makes a user");
        }
        let logins = Jobs::new(threads, "loglane-logins")?;
        Ok(Security { users, quotas, authorizer, logins })
    }

    /// Takes over what the cluster has decided.
    pub(crate) fn set_from_image(
        &self,
        users: BTreeMap<String, Credentials>,
        rules: BTreeSet<Rule>,
        quotas: BTreeMap<Entity, Values>,
    ) {
        // The ACLs come first, so that a revoked permission ends as soon as possible.
        if let Some(authorizer) = &self.authorizer {
            authorizer.set_from_image(rules);
        }
        self.users.set_from_image(users);
        self.quotas.set_from_image(quotas);
    }
}
