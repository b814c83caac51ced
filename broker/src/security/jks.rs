//! Reads Java's JKS keystores (`sun.security.provider.JavaKeyStore` and `KeyProtector`).
//!
//! ```text
//! magic, version, count ─ entries ─ SHA-1 of the password, a fixed phrase and all bytes before
//! ```
//!
//! The crate `jks` reserves memory by a count that it has not checked, so a damaged store would end a running broker that reloads it.

#![forbid(unsafe_code)]

use ring::digest::{Context, Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use x509_cert::der::asn1::{AnyRef, OctetStringRef};
use x509_cert::der::{Decode, Reader};

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const INTEGRITY_PHRASE: &[u8] = b"Mighty Aphrodite";
const KEY_ENTRY: u32 = 1;
const CERTIFICATE_ENTRY: u32 = 2;

/// A trusted certificate, or a private key with its chain.
pub(super) struct Entry<'a> {
    pub(super) encrypted_key: Option<&'a [u8]>,
    pub(super) chain: Vec<&'a [u8]>,
}

/// Without a password the integrity of the store is not checked, as in Java.
pub(super) fn entries<'a>(
    store: &'a [u8],
    password: Option<&str>,
) -> Result<Vec<Entry<'a>>, &'static str> {
    const DAMAGED: &str = "it is damaged";
    let (content, digest) = store.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(DAMAGED)?;
    let fits = |password| sha1(&[&utf16(password), INTEGRITY_PHRASE, content]).as_ref() == digest;
    if !password.is_none_or(fits) {
        return Err("its password is wrong, or it is damaged");
    }
    Input(content).entries().ok_or(DAMAGED)
}

/// The key in PKCS #8. `None` if the password is wrong.
pub(super) fn decrypt(encrypted_key: &[u8], password: &str) -> Option<Vec<u8>> {
    // An EncryptedPrivateKeyInfo: the algorithm, which is always the same, and the data.
    let data = AnyRef::from_der(encrypted_key).ok()?.sequence(|fields| {
        fields.decode::<AnyRef<'_>>()?;
        fields.decode::<OctetStringRef<'_>>()
    });
    let (salt, rest) = data.ok()?.as_bytes().split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (encrypted, check) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    let password = utf16(password);
    let (mut key, mut pad) = (Vec::new(), salt.to_vec());
    for block in encrypted.chunks(SHA1_OUTPUT_LEN) {
        pad = sha1(&[&password, &pad]).as_ref().to_vec();
        key.extend(block.iter().zip(&pad).map(|(byte, pad)| byte ^ pad));
    }
    (sha1(&[&password, &key]).as_ref() == check).then_some(key)
}

fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> Digest {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    parts.iter().for_each(|part| context.update(part));
    context.finish()
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn entries(mut self) -> Option<Vec<Entry<'a>>> {
        self.0 = self.0.strip_prefix(&MAGIC)?;
        let version = self.number().filter(|version| (1..=2).contains(version))?;
        (0..self.number()?).map(|_| self.entry(version)).collect()
    }

    fn entry(&mut self, version: u32) -> Option<Entry<'a>> {
        let (tag, _alias, _date) = (self.number()?, self.text()?, self.0.split_off(..8)?);
        let (encrypted_key, count) = match tag {
            KEY_ENTRY => (Some(self.bytes()?), self.number()?),
            CERTIFICATE_ENTRY => (None, 1),
            _ => return None,
        };
        let chain = (0..count).map(|_| {
            if version == 2 {
                let _type = self.text()?;
            }
            self.bytes()
        });
        Some(Entry { encrypted_key, chain: chain.collect::<Option<_>>()? })
    }

    fn number(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.0.split_off(..4)?.try_into().ok()?))
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.0.split_off(..2)?.try_into().ok()?);
        self.0.split_off(..usize::from(length))
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.0.split_off(..length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_with_any_byte_changed_or_cut_off_is_refused_and_never_panics() {
        let store = include_bytes!("../../tests/certificates/server.jks");
        assert_eq!(entries(store, Some("störe-secret")).unwrap().len(), 1);
        for at in 0..store.len() {
            let mut changed = store.to_vec();
            changed[at] ^= 0xff;
            assert!(entries(&changed, Some("störe-secret")).is_err(), "byte {at}");
            assert!(entries(&store[..at], None).is_err(), "{at} bytes");
            // Without a password all of it reaches the parser.
            for entry in entries(&changed, None).into_iter().flatten() {
                decrypt(entry.encrypted_key.unwrap_or_default(), "key-secret");
            }
        }
    }
}
