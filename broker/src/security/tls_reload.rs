//! Reloads a listener's certificates when their files change, so that a new certificate needs no restart. In Kafka this is
//! `SslFactory.reconfigure`.

#![forbid(unsafe_code)]

use super::{SecurityOptions, tls};
use crate::Error;
use crate::store::{Stamp, stamp};
use crate::sync::RwLock;
use rustls::ServerConfig;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct TlsFiles {
    options: SecurityOptions,
    loaded: RwLock<LoadedTls>,
}

#[derive(Debug)]
struct LoadedTls {
    /// The stamps of the files when they were last read.
    stamps: Vec<Stamp>,
    config: Arc<ServerConfig>,
}

impl TlsFiles {
    /// # Errors
    /// If certificates or keys cannot be used.
    pub(super) fn open(options: &SecurityOptions) -> Result<TlsFiles, Error> {
        // First the stamps: a file that changes meanwhile is read again later.
        let stamps = stamps(options);
        let loaded = RwLock::new(LoadedTls { stamps, config: tls::config(options)? });
        Ok(TlsFiles { options: options.clone(), loaded })
    }

    /// What a new connection is encrypted with.
    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.loaded.read().config)
    }

    /// Reads the files if they have changed. What was read before holds while they cannot be used, such as when only the certificate has
    /// been replaced, and not its key.
    pub(crate) fn reload(&self) {
        let stamps = stamps(&self.options);
        if self.loaded.read().stamps == stamps {
            return;
        }
        let read = tls::config(&self.options);
        let mut loaded = self.loaded.write();
        loaded.stamps = stamps;
        match read {
            Ok(config) => {
                loaded.config = config;
                tracing::info!("certificates have changed: new connections use the new ones");
            }
            Err(error) => {
                tracing::warn!(%error, "certificates have changed and cannot be used: new connections use the old ones");
            }
        }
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
        let files = TlsFiles::open(&options).unwrap();
        let is_new = || {
            let before = files.config();
            files.reload();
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
