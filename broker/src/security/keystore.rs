//! Reads certificates and keys from PEM, PKCS12 and JKS, as Kafka's `DefaultSslEngineFactory` does. The content tells the format, since
//! `keytool` writes PKCS12 whatever a file is called, and Java reads both formats as either type.

#![forbid(unsafe_code)]

use super::jks;
use super::options::Secret;
use crate::Error;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12Archive, Pkcs12ImportPolicy};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use std::borrow::Cow;
use std::fmt::Display;
use std::path::Path;
use x509_cert::der::asn1::{AnyRef, ObjectIdentifier};
use x509_cert::der::{Encode, Tag, TagNumber};

const JCEKS_MAGIC: [u8; 4] = [0xce; 4];
/// A PKCS12 file is a sequence of DER, with a length of more than one byte.
const PKCS12_START: [[u8; 2]; 5] =
    [[0x30, 0x80], [0x30, 0x81], [0x30, 0x82], [0x30, 0x83], [0x30, 0x84]];

/// The content of a file or of a setting.
pub(super) struct Store<'a> {
    /// The name of the file or of the setting.
    pub(super) name: Cow<'a, str>,
    bytes: Vec<u8>,
    password: Option<&'a str>,
}

/// A trusted certificate, or a private key with its chain.
struct Entry {
    key: Option<Key>,
    chain: Vec<CertificateDer<'static>>,
}

enum Key {
    Pkcs8(Vec<u8>),
    /// It may have another password than its store.
    OfJks(Vec<u8>),
}

impl<'a> Store<'a> {
    /// The file if there is one, and else the PEM that a setting has.
    pub(super) fn find(
        file: Option<&'a Path>,
        (setting, text): (&'a str, &Secret<Option<String>>),
        password: &'a Secret<Option<String>>,
    ) -> Result<Option<Store<'a>>, Error> {
        let password = password.0.as_deref();
        let Some(file) = file else {
            let bytes = text.0.as_deref().map(|text| lines(text).into_bytes());
            return Ok(bytes.map(|bytes| Store { name: setting.into(), bytes, password }));
        };
        let name = file.to_string_lossy();
        match std::fs::read(file) {
            Ok(bytes) => Ok(Some(Store { name, bytes, password })),
            Err(error) => Err(Error::Tls(format!("cannot read {name}: {error}"))),
        }
    }

    /// What a truststore trusts. Of the chain of a key, Java trusts only the first certificate.
    pub(super) fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let Some(entries) = self.entries("ssl.truststore.password")? else {
            return self.pem_certificates();
        };
        let first = entries.into_iter().filter_map(|entry| entry.chain.into_iter().next());
        let trusted: Vec<_> = first.collect();
        match trusted.is_empty() {
            true => {
                Err(self.unreadable(&"it has no trusted certificate; keytool -importcert adds one"))
            }
            false => Ok(trusted),
        }
    }

    /// The first key of a keystore, with its certificates. With PEM the key may be in another store.
    pub(super) fn identity(
        &self,
        of_key: Option<&Store<'_>>,
        key_password: Option<&str>,
    ) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), Error> {
        let Some(entries) = self.entries("ssl.keystore.password")? else {
            return Ok((self.pem_certificates()?, of_key.unwrap_or(self).pem_key(key_password)?));
        };
        let first = entries.into_iter().find_map(|entry| Some((entry.chain, entry.key?)));
        let (chain, key) = first.ok_or_else(|| self.unreadable(&"it has no private key"))?;
        let key = match key {
            Key::Pkcs8(key) => key,
            Key::OfJks(key) => jks::decrypt(&key, key_password.or(self.password).unwrap_or(""))
                .ok_or_else(|| {
                    self.unreadable(&"ssl.key.password is not the password of its key")
                })?,
        };
        Ok((chain, PrivatePkcs8KeyDer::from(key).into()))
    }

    /// `None` if this is PEM. `setting` has the password.
    fn entries(&self, setting: &str) -> Result<Option<Vec<Entry>>, Error> {
        let certificate = |der: &[u8]| CertificateDer::from(der.to_vec());
        let refused = |why: &dyn Display| self.unreadable(&format!("{why}; look at {setting}"));
        if self.bytes.starts_with(&jks::MAGIC) {
            let entries = jks::entries(&self.bytes, self.password).map_err(|why| refused(&why))?;
            let entries = entries.into_iter().map(|entry| Entry {
                key: entry.encrypted_key.map(|key| Key::OfJks(key.to_vec())),
                chain: entry.chain.into_iter().map(certificate).collect(),
            });
            return Ok(Some(entries.collect()));
        }
        if self.bytes.starts_with(&JCEKS_MAGIC) {
            let why =
                "JCEKS is not served; keytool -importkeystore -deststoretype PKCS12 converts it";
            return Err(self.unreadable(&why));
        }
        if !PKCS12_START.iter().any(|start| self.bytes.starts_with(start)) {
            return Ok(None);
        }
        let password = self.password.unwrap_or("");
        let store = KeyStore::from_pkcs12(&self.bytes, password, Pkcs12ImportPolicy::Strict);
        let store = store.map_err(|error| match error {
            p12_keystore::error::Error::MacError(_) => {
                refused(&"its password is wrong, or it is damaged")
            }
            error => self.unreadable(&format!("it is neither PEM, JKS nor sound PKCS12: {error}")),
        })?;
        let entries = store.entries().filter_map(|(_, entry)| match entry {
            KeyStoreEntry::PrivateKeyChain(own) => Some(Entry {
                key: Some(Key::Pkcs8(own.key().as_der().to_vec())),
                chain: own.certs().iter().map(|one| certificate(one.as_der())).collect(),
            }),
            KeyStoreEntry::Certificate(one) => {
                Some(Entry { key: None, chain: vec![certificate(one.as_der())] })
            }
            _ => None,
        });
        Ok(Some(entries.collect()))
    }

    fn pem_certificates(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.bytes).collect();
        match all.map_err(|error| self.unreadable(&error))? {
            all if all.is_empty() => {
                Err(Error::Tls(format!("{} has no certificate in PEM", self.name)))
            }
            all => Ok(all),
        }
    }

    fn pem_key(&self, password: Option<&str>) -> Result<PrivateKeyDer<'static>, Error> {
        let (name, text) = (&self.name, String::from_utf8_lossy(&self.bytes));
        if let Some((_, rest)) = text.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----") {
            let password = password
                .ok_or_else(|| self.unreadable(&"its key is encrypted; set ssl.key.password"))?;
            let encoded: String = rest.split('-').next().unwrap_or("").split_whitespace().collect();
            let key = BASE64_STANDARD.decode(encoded).ok().and_then(|key| decrypt(&key, password));
            let why = "ssl.key.password is not the password of its key, or the cipher is neither AES nor PBE-SHA1-3DES";
            return Ok(PrivatePkcs8KeyDer::from(key.ok_or_else(|| self.unreadable(&why))?).into());
        }
        if text.contains("Proc-Type: 4,ENCRYPTED") {
            let how = format!("openssl pkcs8 -topk8 -in {name} -out {name}.key");
            return Err(self.unreadable(&format!("an encrypted key has to be in PKCS #8: {how}")));
        }
        PrivateKeyDer::from_pem_slice(&self.bytes).map_err(|error| match error {
            pem::Error::NoItemsFound => Error::Tls(format!("{name} has no private key")),
            error => self.unreadable(&error),
        })
    }

    fn unreadable(&self, why: &dyn Display) -> Error {
        Error::Tls(format!("cannot read {}: {why}", self.name))
    }
}

/// Decrypts an EncryptedPrivateKeyInfo. A PKCS12 file has its keys in the same form (RFC 7292, 4.2.2), and its reader has PBE-SHA1-3DES,
/// which the crate `pkcs8` lacks. So the key is put into such a file.
fn decrypt(key: &[u8], password: &str) -> Option<Vec<u8>> {
    const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
    const KEY_BAG: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.2");
    const EXPLICIT: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber::N0 };
    let wrap = |tag, content: &[u8]| AnyRef::new(tag, content).ok()?.to_der().ok();
    let typed = |kind: ObjectIdentifier, content: &[u8]| {
        wrap(Tag::Sequence, &[kind.to_der().ok()?, wrap(EXPLICIT, content)?].concat())
    };
    let data_of = |only: &[u8]| typed(DATA, &wrap(Tag::OctetString, &wrap(Tag::Sequence, only)?)?);
    let safe = data_of(&data_of(&typed(KEY_BAG, key)?)?)?;
    let file = wrap(Tag::Sequence, &[3_u8.to_der().ok()?, safe].concat())?;
    Some(Pkcs12Archive::from_pkcs12(&file, password).ok()?.keys.pop()?.key.as_der().to_vec())
}

/// PEM in a setting may have spaces where files have ends of lines.
fn lines(text: &str) -> String {
    let parts = text.split("-----").enumerate().map(|(at, part)| match at % 2 {
        // Between the dashes: BEGIN CERTIFICATE
        1 => format!("-----{}-----\n", part.trim()),
        _ => part.split_whitespace().flat_map(|line| [line, "\n"]).collect(),
    });
    parts.collect()
}
