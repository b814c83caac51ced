//! Clients log in by OAUTHBEARER with tokens of an issuer on this machine.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests use real time, threads and sockets"
)]
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod client;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use client::{Client, text, until};
use loglane_broker::{Error, Options, Properties, Server};
use loglane_protocol::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::{Arc, Mutex};

struct Key(&'static str, EcdsaKeyPair);

impl Key {
    fn new(id: &'static str) -> Key {
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ES256, &SystemRandom::new()).unwrap();
        Key(id, EcdsaKeyPair::from_pkcs8(&ES256, pkcs8.as_ref(), &SystemRandom::new()).unwrap())
    }

    /// With a symmetric key and one of an unknown type, which must both be left out.
    fn published(&self) -> String {
        let (x, y) = self.1.public_key().as_ref()[1..].split_at(32);
        let own = json!({"kty": "EC", "crv": "P-256", "kid": self.0, "x": BASE64.encode(x), "y": BASE64.encode(y)});
        json!({"keys": [{"kty": "new"}, {"kty": "oct", "kid": "shared", "k": BASE64.encode("word")}, own]}).to_string()
    }

    fn token(&self, changes: &Value) -> String {
        let signed = unsigned(&json!({"alg": "ES256", "kid": self.0}), changes);
        let signature = self.1.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", BASE64.encode(signature))
    }
}

fn now() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

/// The header, and valid claims with these changes. Null removes a claim.
fn unsigned(header: &Value, changes: &Value) -> String {
    let mut claims = json!({"sub": "alice", "iss": "here", "aud": ["other", "kafka"], "iat": now(), "exp": now() + 3600});
    let all = claims.as_object_mut().unwrap();
    all.extend(changes.as_object().unwrap().clone());
    all.retain(|_, value| !value.is_null());
    format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(claims.to_string()))
}

/// Answers each request with what `keys` has then. Returns its address.
fn issuer(keys: &Arc<Mutex<String>>) -> String {
    let (listener, keys) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::clone(keys));
    let url = format!("http://{}/keys", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            BufReader::new(&client).lines().find(|line| line.as_ref().unwrap().is_empty());
            let body = keys.lock().unwrap().clone();
            write!(
                client,
                "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
            .unwrap();
        }
    });
    url
}

fn start(dir: &Path, url: &str, more: &str) -> Result<Server, Error> {
    let file = format!(
        "listeners=SASL_PLAINTEXT://127.0.0.1:0\nsasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url={url}\n\
         listener.name.sasl_plaintext.sasl.oauthbearer.expected.audience=kafka\nsasl.oauthbearer.expected.issuer=here\n{more}"
    );
    let (mut properties, mut options) = (Properties::default(), Options::new(dir));
    properties.read(file.as_bytes())?;
    properties.apply(&mut options)?;
    Server::start(options)
}

/// The client and the milliseconds of its session, if it gets in.
fn log_in(server: &Server, identity: &str, token: &str) -> Option<(Client, i64)> {
    let mut client = Client::new(server);
    let handshake = SaslHandshakeRequest::default().with_mechanism(text("OAUTHBEARER"));
    assert_eq!(client.call(&handshake, 1).error_code, 0);
    let mut say = |message: String| {
        client.call(&SaslAuthenticateRequest::default().with_auth_bytes(message.into()), 2)
    };
    let answer = say(format!("n,{identity},\x01auth=Bearer {token}\x01trace=1\x01\x01"));
    if answer.error_code == 0 && answer.auth_bytes.is_empty() {
        return Some((client, answer.session_lifetime_ms));
    }
    assert_eq!(say("\x01".into()).error_code, 58);
    assert!(client.is_ended());
    None
}

#[test]
fn only_a_valid_token_of_the_issuer_gets_in_and_only_until_it_expires() {
    let (dir, key) = (tempfile::tempdir().unwrap(), Key::new("one"));
    let server = start(dir.path(), &issuer(&Arc::new(Mutex::new(key.published()))), "").unwrap();
    let (mut client, session_ms) = log_in(&server, "a=alice", &key.token(&json!({}))).unwrap();
    assert!((1..=3_600_000).contains(&session_ms));
    assert_eq!(client.call(&MetadataRequest::default(), 12).brokers.len(), 1);
    assert!(log_in(&server, "a=bob", &key.token(&json!({}))).is_none());
    for changes in [
        json!({"exp": now() - 31}),
        json!({"exp": null}),
        json!({"nbf": now() + 3600}),
        json!({"nbf": "later"}),
        json!({"aud": "other"}),
        json!({"aud": null}),
        json!({"iss": "elsewhere"}),
        json!({"iss": null}),
        json!({"iat": null}),
        json!({"sub": " "}),
    ] {
        assert!(log_in(&server, "", &key.token(&changes)).is_none(), "{changes}");
    }
    let symmetric = unsigned(&json!({"alg": "HS256", "kid": "shared"}), &json!({}));
    let tag = ring::hmac::sign(
        &ring::hmac::Key::new(ring::hmac::HMAC_SHA256, b"word"),
        symmetric.as_bytes(),
    );
    for forged in [
        unsigned(&json!({"alg": "none"}), &json!({})) + ".",
        format!("{symmetric}.{}", BASE64.encode(tag)),
        Key::new("one").token(&json!({})),
    ] {
        assert!(log_in(&server, "", &forged).is_none(), "{forged}");
    }
    server.stop().unwrap();

    let url = issuer(&Arc::new(Mutex::new(key.published())));
    let server = start(dir.path(), &url, "sasl.oauthbearer.clock.skew.seconds=3600").unwrap();
    let (mut client, _) = log_in(&server, "", &key.token(&json!({"exp": now() - 1}))).unwrap();
    std::thread::sleep(std::time::Duration::from_millis(5));
    client.send(&MetadataRequest::default(), 12);
    assert!(client.is_ended(), "its token has expired");
    server.stop().unwrap();
}

#[test]
fn a_rotated_key_takes_the_place_of_the_old_one() {
    let (dir, old, new) = (tempfile::tempdir().unwrap(), Key::new("old"), Key::new("new"));
    let keys = Arc::new(Mutex::new(old.published()));
    let server = start(dir.path(), &issuer(&keys), "").unwrap();
    let gets_in = |key: &Key| log_in(&server, "", &key.token(&json!({}))).is_some();
    assert!(gets_in(&old) && !gets_in(&new));
    *keys.lock().unwrap() = new.published();
    until("the new key is known", || gets_in(&new));
    assert!(!gets_in(&old));
    server.stop().unwrap();
}

#[test]
fn a_broker_that_cannot_check_tokens_does_not_start() {
    let dir = tempfile::tempdir().unwrap();
    let handler = "listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class=org.example.Handler";
    let url = issuer(&Arc::new(Mutex::new("<html>".into())));
    for (url, more, says) in [
        ("", "", "unsigned tokens"),
        (&*url, "", "no JWKS"),
        ("file:/none", "", "cannot fetch"),
        (&*url, handler, "org.example.Handler"),
    ] {
        let error = start(dir.path(), url, more).map(drop).unwrap_err().to_string();
        assert!(error.contains(says), "{error}");
    }
}
