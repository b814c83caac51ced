//! The values that config providers have filled in. They are kept out of messages, and tools are told that their settings are sensitive.

#![forbid(unsafe_code)]

use crate::error::Error;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Formatter};

#[derive(Clone, Default)]
pub(crate) struct Provided {
    names: BTreeSet<String>,
    /// Each value, with the reference that stood in its place.
    values: Vec<(String, String)>,
}

impl Debug for Provided {
    fn fmt(&self, to: &mut Formatter<'_>) -> fmt::Result {
        self.names.fmt(to)
    }
}

impl Provided {
    pub(crate) fn add(&mut self, name: &str, value: &str, reference: String) {
        self.names.insert(name.to_owned());
        if !value.trim().is_empty() {
            self.values.push((value.trim().to_owned(), reference));
        }
    }

    /// Whether a provider has filled in this setting, or a part of it.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// The same error without any of the values.
    pub(crate) fn hidden(&self, error: Error) -> Error {
        match error {
            Error::Setting(why) => Error::Setting(self.hide(why)),
            Error::Tls(why) => Error::Tls(self.hide(why)),
            other => other,
        }
    }

    /// A reason for which a setting is refused may quote any part of its value, so it is left out.
    pub(crate) fn refusal(&self, name: &str, why: String) -> Error {
        Error::Setting(match self.has(name) {
            true => format!(
                "Invalid value for configuration {name}; it is not shown, since a config provider has it"
            ),
            false => why,
        })
    }

    fn hide(&self, text: String) -> String {
        self.values.iter().fold(text, |text, (value, reference)| text.replace(value, reference))
    }
}
