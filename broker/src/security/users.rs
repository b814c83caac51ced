//! The users and their SCRAM credentials. Kafka's tools change them, and so does `loglane users`, also while the broker runs. Kafka's class
//! for this is `CredentialProvider`.

#![forbid(unsafe_code)]

use super::{Credential, Mechanism, Refusal};
use crate::error::Refused;
use crate::store::Store;
use loglane_protocol::ResponseError as Code;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;

const FILE: &str = "loglane-users.json";

pub(crate) type Credentials = BTreeMap<Mechanism, Credential>;

/// The mechanisms that users have credentials for, with Kafka's numbers.
pub(crate) const MECHANISMS: [(i8, Mechanism); 2] =
    [(1, Mechanism::ScramSha256), (2, Mechanism::ScramSha512)];

/// What a client is told if the file fails.
pub(crate) fn unreadable(error: &io::Error) -> Refused {
    tracing::error!(%error, "cannot read or write the file of users");
    (Code::KafkaStorageError, Some("The broker cannot read or write its users".to_owned()))
}

/// The users of a data directory.
pub struct Users {
    store: Store<BTreeMap<String, Credentials>>,
}

impl Users {
    /// Those of a directory, which must be there.
    ///
    /// # Errors
    /// If their file cannot be read.
    pub fn open(dir: &Path) -> io::Result<Users> {
        Users::of(Some(dir))
    }

    /// Without a directory they are those of a cluster, which [`Users::set_from_image`] is given.
    pub(super) fn of(dir: Option<&Path>) -> io::Result<Users> {
        Ok(Users { store: Store::open(dir, FILE)? })
    }

    pub(super) fn set_from_image(&self, all: BTreeMap<String, Credentials>) {
        self.store.replace(all);
    }

    /// Everybody who can log in.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.store.reload()?.keys().cloned().collect())
    }

    /// Gives a user a password for all mechanisms, and makes the user if there is none. True if it was made.
    ///
    /// # Errors
    /// If name or password is empty, or the file cannot be written.
    pub fn set(&self, name: &str, password: &str) -> io::Result<bool> {
        if name.is_empty() || password.is_empty() || format!("{name}{password}").contains('\0') {
            let reason = "name and password must not be empty, nor have a zero byte";
            return Err(io::Error::new(ErrorKind::InvalidInput, reason));
        }
        let mut credentials = Credentials::new();
        for mechanism in [Mechanism::ScramSha256, Mechanism::ScramSha512] {
            credentials.insert(mechanism, Credential::new(mechanism, password)?);
        }
        self.change(|users| Ok(users.insert(name.to_owned(), credentials).is_none()))
    }

    /// Takes a user away. Connections that are open stay so. False if there was none.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn remove(&self, name: &str) -> io::Result<bool> {
        self.change(|users| Ok(users.remove(name).is_some()))
    }

    /// All users as they are now.
    pub(crate) fn all(&self) -> io::Result<std::sync::Arc<BTreeMap<String, Credentials>>> {
        self.store.reload()
    }

    pub(crate) fn change<R>(
        &self,
        change: impl FnOnce(&mut BTreeMap<String, Credentials>) -> io::Result<R>,
    ) -> io::Result<R> {
        self.store.change(change)
    }

    pub(super) fn credential(
        &self,
        name: &str,
        mechanism: Mechanism,
    ) -> Result<Option<Credential>, Refusal> {
        let users = self.store.reload().map_err(|error| {
            tracing::error!(%error, "cannot look up users");
            Refusal::new("the broker cannot look up its users")
        })?;
        Ok(users.get(name).and_then(|user| user.get(&mechanism)).cloned())
    }
}
