//! All values of a directory, in memory.

#![forbid(unsafe_code)]

use super::format::CHANGE_BYTES;
use super::{CUTS, Change, ChangeKind, Cursor, Scope};
use crate::memory;
use crate::topic::TopicPartition;
use bytes::Bytes;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Values by key, keys by whose they are. No scope without a value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Values {
    scopes: BTreeMap<Scope, BTreeMap<Bytes, Bytes>>,
    /// What they take in a file that holds nothing else, about.
    bytes: u64,
}

impl Values {
    pub(crate) fn apply(&mut self, change: &Change) {
        match &change.what {
            ChangeKind::Put { key, value } => {
                let scope = self.scopes.entry(change.scope.clone()).or_default();
                self.bytes += cost(&change.scope, key, value);
                if let Some(before) = scope.insert(key.clone(), value.clone()) {
                    self.bytes -= cost(&change.scope, key, &before);
                }
            }
            ChangeKind::Remove { key } => {
                let Some(scope) = self.scopes.get_mut(&change.scope) else { return };
                if let Some(before) = scope.remove(key) {
                    self.bytes -= cost(&change.scope, key, &before);
                }
                if scope.is_empty() {
                    self.scopes.remove(&change.scope);
                }
            }
            ChangeKind::RemoveAll => {
                for (key, value) in self.scopes.remove(&change.scope).unwrap_or_default() {
                    self.bytes -= cost(&change.scope, &key, &value);
                }
            }
        }
    }

    pub(crate) fn get(&self, scope: &Scope, key: &[u8]) -> Option<&Bytes> {
        self.scopes.get(scope)?.get(key)
    }

    /// The values of one scope, by key; none if it has none.
    pub(crate) fn of(&self, scope: &Scope) -> BTreeMap<Bytes, Bytes> {
        self.scopes.get(scope).cloned().unwrap_or_default()
    }

    /// The id of a partition's topic, as far as any value says it.
    pub(crate) fn topic_id(&self, name: &TopicPartition) -> Option<Uuid> {
        let key = super::cursor_key(name);
        let mut groups = self.groups_with_values();
        self.scopes_of(name)
            .find_map(|scope| match scope {
                Scope::Partition(_, id) => *id,
                Scope::Group(_) => None,
            })
            .or_else(|| groups.find_map(|(_, values)| Cursor::decode(values.get(&key)?)?.1))
    }

    /// Consumer groups that have a cursor.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &str> {
        let names = self.groups_with_values().filter_map(|(scope, _)| match scope {
            Scope::Group(group) => Some(group.as_str()),
            Scope::Partition(..) => None,
        });
        names.filter(|group| *group != CUTS)
    }

    /// All that groups have, and [`CUTS`] too. They sort after the partitions, of which there may be many.
    pub(super) fn groups_with_values(
        &self,
    ) -> impl Iterator<Item = (&Scope, &BTreeMap<Bytes, Bytes>)> {
        self.scopes.range(Scope::Group(String::new())..)
    }

    /// The scopes of a partition, whatever its topic's id.
    fn scopes_of(&self, name: &TopicPartition) -> impl Iterator<Item = &Scope> {
        let is_its = move |scope: &&Scope| matches!(scope, Scope::Partition(partition, _) if partition == name);
        let behind = self.scopes.range(Scope::Partition(name.clone(), None)..);
        behind.map(|(scope, _)| scope).take_while(is_its)
    }

    /// What takes away every value that is for a partition which `lives` does not know.
    pub(crate) fn orphans(&self, lives: &dyn Fn(&TopicPartition) -> bool) -> Vec<Change> {
        let mut orphans = Vec::new();
        for (scope, values) in &self.scopes {
            match scope {
                Scope::Partition(partition, _) if !lives(partition) => {
                    orphans.push(Change { scope: scope.clone(), what: ChangeKind::RemoveAll });
                }
                Scope::Partition(..) => {}
                Scope::Group(_) => {
                    let gone = values.keys().filter(|key| {
                        super::partition_of(key).is_some_and(|partition| !lives(&partition))
                    });
                    orphans.extend(gone.map(|key| Change {
                        scope: scope.clone(),
                        what: ChangeKind::Remove { key: key.clone() },
                    }));
                }
            }
        }
        orphans
    }

    /// What takes away every value that is for this partition, whatever its topic's id.
    pub(crate) fn for_partition(&self, name: &TopicPartition) -> Vec<Change> {
        let mut found = Vec::new();
        found.extend(
            self.scopes_of(name)
                .map(|scope| Change { scope: scope.clone(), what: ChangeKind::RemoveAll }),
        );
        let key = super::cursor_key(name);
        for (scope, values) in self.groups_with_values() {
            if values.contains_key(&key) {
                let what = ChangeKind::Remove { key: key.clone() };
                found.push(Change { scope: scope.clone(), what });
            }
        }
        found
    }

    /// What sets every value.
    pub(crate) fn changes(&self) -> impl Iterator<Item = Change> + '_ {
        self.scopes.iter().flat_map(|(scope, values)| {
            values.iter().map(|(key, value)| Change {
                scope: scope.clone(),
                what: ChangeKind::Put { key: key.clone(), value: value.clone() },
            })
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.scopes.is_empty()
    }

    /// Bytes of memory beside itself.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let mut bytes = memory::btree::<Scope, BTreeMap<Bytes, Bytes>>(self.scopes.len());
        for (scope, values) in &self.scopes {
            bytes += match scope {
                Scope::Partition(partition, _) => memory::name(partition),
                Scope::Group(group) => group.len() as u64,
            };
            bytes += memory::btree::<Bytes, Bytes>(values.len());
            bytes += values.iter().map(|(k, v)| (k.len() + v.len()) as u64).sum::<u64>();
        }
        bytes
    }

    /// Bytes they take in a file that holds nothing else, about.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }
}

/// Bytes of a value in a file.
fn cost(scope: &Scope, key: &[u8], value: &[u8]) -> u64 {
    let name = match scope {
        Scope::Partition(partition, _) => partition.topic().len(),
        Scope::Group(group) => group.len(),
    };
    (CHANGE_BYTES + name + key.len() + value.len()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_follow_what_is_there_and_nothing_is_left_of_what_went() {
        let scope = Scope::Group("group".into());
        let change = |what| Change { scope: scope.clone(), what };
        let put = |key: &'static str, value: &'static str| {
            change(ChangeKind::Put { key: Bytes::from(key), value: Bytes::from(value) })
        };
        let mut values = Values::default();
        values.apply(&put("a", "1"));
        let one = values.bytes();
        values.apply(&put("a", "22"));
        assert_eq!(values.bytes(), one + 1);
        values.apply(&put("b", "1"));
        assert_eq!(values.of(&scope).len(), 2);
        values.apply(&change(ChangeKind::Remove { key: Bytes::from("a") }));
        values.apply(&change(ChangeKind::Remove { key: Bytes::from("a") }));
        assert_eq!((values.bytes(), values.groups().count()), (one, 1));
        values.apply(&change(ChangeKind::RemoveAll));
        assert_eq!((values.bytes(), values.is_empty()), (0, true));
    }
}
