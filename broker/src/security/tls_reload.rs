//! Reloads certificates when their files or their settings change, so that a new certificate needs no restart. In Kafka this is
//! `SslFactory.reconfigure`.

#![forbid(unsafe_code)]

use super::SecurityOptions;
use super::options::Secret;
use crate::Error;
use crate::store::{Stamp, stamp};
use crate::sync::Mutex;
use arc_swap::ArcSwap;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Dynamic settings of stores, by their names without the listener's prefix.
pub(crate) type StoreSettings = BTreeMap<String, String>;

/// The TLS configuration of a listener, or of connections to other nodes.
#[derive(Debug)]
pub(crate) struct TlsFiles<C> {
    /// As the broker was started.
    options: SecurityOptions,
    build: fn(&SecurityOptions) -> Result<Arc<C>, Error>,
    config: ArcSwap<C>,
    /// It is locked while the files are read.
    loaded: Mutex<LoadedTls>,
}

#[derive(Debug)]
struct LoadedTls {
    changed: Secret<StoreSettings>,
    /// The stamps of the files when they were last read.
    stamps: Vec<Stamp>,
    /// Whether the configuration is of those settings and files.
    is_current: bool,
}

impl<C> TlsFiles<C> {
    /// # Errors
    /// If certificates or keys cannot be used.
    pub(super) fn open(
        options: &SecurityOptions,
        build: fn(&SecurityOptions) -> Result<Arc<C>, Error>,
    ) -> Result<TlsFiles<C>, Error> {
        // First the stamps: a file that changes meanwhile is read again later.
        let loaded =
            LoadedTls { changed: Secret::default(), stamps: stamps(options), is_current: true };
        let config = ArcSwap::new(build(options)?);
        Ok(TlsFiles { options: options.clone(), build, config, loaded: Mutex::new(loaded) })
    }

    /// What a new connection is encrypted with.
    pub(crate) fn config(&self) -> Arc<C> {
        self.config.load_full()
    }

    /// False while old certificates hold, because the new ones cannot be used.
    pub(crate) fn is_current(&self) -> bool {
        self.loaded.lock().is_current
    }

    /// Whether the stores can be used with these settings.
    pub(crate) fn check(&self, changed: &StoreSettings) -> Result<(), Error> {
        (self.build)(&self.options_with(changed)).map(drop)
    }

    /// From now on these settings go before those that the broker was started with.
    pub(crate) fn change(&self, changed: StoreSettings) {
        let mut loaded = self.loaded.lock();
        if loaded.changed.0 != changed {
            loaded.changed.0 = changed;
            self.read(&mut loaded);
        }
    }

    /// Reads the files if they have changed, or in any case.
    pub(crate) fn reload(&self, is_forced: bool) {
        let mut loaded = self.loaded.lock();
        if is_forced || loaded.stamps != stamps(&self.options_with(&loaded.changed.0)) {
            self.read(&mut loaded);
        }
    }

    /// What was read before holds while the files cannot be used, such as when only the certificate has been replaced, and not its key.
    fn read(&self, loaded: &mut LoadedTls) {
        let options = self.options_with(&loaded.changed.0);
        loaded.stamps = stamps(&options);
        let read = (self.build)(&options);
        loaded.is_current = read.is_ok();
        match read {
            Ok(config) => {
                self.config.store(config);
                tracing::info!("certificates are reloaded: new connections use the new ones");
            }
            Err(error) => {
                tracing::warn!(%error, "certificates have changed and cannot be used: new connections use the old ones");
            }
        }
    }

    fn options_with(&self, changed: &StoreSettings) -> SecurityOptions {
        let mut options = self.options.clone();
        for (name, value) in changed {
            // The setting of a store takes any text.
            options.set(name, value);
        }
        options
    }
}

fn stamps(options: &SecurityOptions) -> Vec<Stamp> {
    let files = [&options.tls_certificate, &options.tls_key, &options.tls_client_ca];
    files.into_iter().flatten().map(|file| stamp(file).unwrap_or_default()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_cannot_be_used_leave_what_was_read_before() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.pem");
        let put = |pem: &[u8]| {
            // Another file in its place, as tools that renew certificates make it.
            let new = dir.path().join("new");
            std::fs::write(&new, pem).unwrap();
            std::fs::rename(&new, &file).unwrap();
        };
        put(include_bytes!("../../tests/certificates/server.pem"));
        let mut options = SecurityOptions::default();
        options.tls_certificate = Some(file.clone());
        let files = TlsFiles::open(&options, super::super::tls::config).unwrap();
        let is_new = || {
            let before = files.config();
            files.reload(false);
            !Arc::ptr_eq(&before, &files.config())
        };
        assert!(!is_new());
        put(include_bytes!("../../tests/certificates/client.pem"));
        assert!(is_new() && !is_new());
        put(include_bytes!("../../tests/certificates/ca.pem"));
        assert!(!is_new(), "it has no key");
        std::fs::remove_file(&file).unwrap();
        assert!(!is_new());
        put(include_bytes!("../../tests/certificates/server.pem"));
        assert!(is_new());
    }
}
