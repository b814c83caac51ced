//! What a `server.properties` says of security holds for the listener that it names, or the broker does not start.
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
#[path = "client/settings.rs"]
mod settings;
mod tls;

use client::{Client, text, until};
use loglane_broker::{Error, Options, Properties, Server};
use loglane_protocol::messages::{
    MetadataRequest, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use std::io::{Read, Write};
use std::path::Path;
use std::time::Duration;
use tls::{certificate, connect};

fn start(dir: &Path, file: &str) -> Result<Server, Error> {
    let mut properties = Properties::default();
    properties.read(file.as_bytes())?;
    let mut options = Options::new("");
    properties.apply(&mut options)?;
    options.dir = dir.to_owned();
    Server::start(options)
}

/// A Metadata request of version 12, whole.
const METADATA: [u8; 19] = [0, 0, 0, 15, 0, 3, 0, 12, 0, 0, 0, 1, 255, 255, 0, 0, 0, 0, 0];

/// Whether a broker answers more than what everybody may ask for.
fn is_served<S: Read + Write>(client: &mut Client<S>) -> bool {
    let sent = client.socket.write_all(&METADATA);
    sent.and_then(|()| client.socket.flush()).is_ok()
        && matches!(client.socket.read(&mut [0; 1]), Ok(1))
}

#[test]
fn a_listener_asks_for_certificates_whatever_others_do() {
    let dir = tempfile::tempdir().unwrap();
    let trusted = dir.path().join("trusted.pem");
    let all = ["ca.pem", "self-signed.pem"].map(|name| std::fs::read(certificate(name)).unwrap());
    std::fs::write(&trusted, all.concat()).unwrap();
    let file = format!(
        "listeners=OUT://127.0.0.1:0,IN://127.0.0.1:0\n\
         listener.security.protocol.map=OUT:SSL,IN:SSL\n\
         ssl.keystore.location={}\nssl.truststore.location={}\n\
         listener.name.out.ssl.client.auth=required\n",
        certificate("server.pem").display(),
        trusted.display(),
    );
    // In the order of their names the second goes before what is set for the other listener, and the first goes behind.
    for general in ["ssl.client.auth=none", "listener.name.in.ssl.client.auth=none"] {
        let server = start(&dir.path().join("data"), &format!("{file}{general}\n")).unwrap();
        let [(outside, _), (inside, _)] = server.listeners()[..] else { panic!("two listeners") };
        let serves = |address, shows| is_served(&mut connect(address, shows));
        assert!(!serves(outside, None) && serves(inside, None), "{general}");
        assert!(serves(outside, Some("client.pem")));
        // As most guides make it: it may vouch for others, and is in the truststore itself.
        assert!(serves(outside, Some("self-signed.pem")));
        server.stop().unwrap();
    }
}

fn say(client: &mut Client, token: &'static [u8]) -> SaslAuthenticateResponse {
    let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
    assert_eq!(client.call(&handshake, 1).error_code, 0);
    client.call(&SaslAuthenticateRequest::default().with_auth_bytes(token.into()), 2)
}

#[test]
fn users_of_a_listener_log_in_there_and_again_in_time() {
    let dir = tempfile::tempdir().unwrap();
    let file = "listeners=SHORT://127.0.0.1:0,LONG://127.0.0.1:0\n\
        listener.security.protocol.map=SHORT:SASL_PLAINTEXT,LONG:SASL_PLAINTEXT\n\
        sasl.enabled.mechanisms=PLAIN\n\
        connections.max.reauth.ms=3600000\n\
        listener.name.short.plain.connections.max.reauth.ms=1\n\
        listener.name.short.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
        user_alice=\"a\" user_bob=\"b\";\n\
        listener.name.long.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
        user_alice=\"c\";\n";
    let server = start(dir.path(), file).unwrap();
    let [(short, _), (long, _)] = server.listeners()[..] else { panic!("two listeners") };
    let log_in = |address, token| say(&mut Client::connect(address), token).error_code;
    let codes = [
        (short, &b"\0alice\0a"[..]),
        (short, b"\0alice\0c"),
        (long, b"\0alice\0c"),
        (long, b"\0bob\0b"),
    ];
    assert_eq!(codes.map(|(address, token)| log_in(address, token)), [0, 58, 0, 58]);

    let mut client = Client::connect(long);
    assert_eq!(say(&mut client, b"\0alice\0c").session_lifetime_ms, 3_600_000);
    assert!(is_served(&mut client));

    let mut client = Client::connect(short);
    assert_eq!(say(&mut client, b"\0alice\0a").session_lifetime_ms, 1);
    std::thread::sleep(Duration::from_millis(5));
    // Whose time is over may still log in again, by the same name.
    assert_eq!(say(&mut client, b"\0alice\0a").error_code, 0);
    std::thread::sleep(Duration::from_millis(5));
    client.send(&MetadataRequest::default(), 12);
    assert!(client.is_ended(), "its time is over");
    let mut client = Client::connect(short);
    assert_eq!(say(&mut client, b"\0alice\0a").error_code, 0);
    assert_eq!(say(&mut client, b"\0bob\0b").error_code, 58, "as somebody else");
    server.stop().unwrap();
}

#[test]
fn a_broker_that_cannot_keep_somebody_out_as_asked_does_not_start() {
    let dir = tempfile::tempdir().unwrap();
    for (line, says) in [
        ("create.topic.policy.class.name=org.example.Policy", "create.topic.policy.class.name"),
        ("listener.name.ssl.principal.builder.class=org.example.Builder", "mapping.rules"),
        ("ssl.principal.mapping.rules=RULE:(?=CN)/x/", "ssl.principal.mapping.rules"),
        ("ssl.enabled.protocols=TLSv1.1", "TLSv1.2"),
        ("ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA", "TLS_AES_256_GCM_SHA384"),
        ("listener.name.sl.ssl.client.auth=required", "ssl"),
        ("config.providers=env\nsuper.users=${env:ADMINS}", "super.users"),
        ("ssl.keystore.location=KEYSTORE", "sound PKCS12"),
    ] {
        let keystore = dir.path().join("server.p12");
        std::fs::write(&keystore, [0x30, 0x82]).unwrap();
        let line = line.replace("KEYSTORE", keystore.to_str().unwrap());
        let file = format!("listeners=SSL://127.0.0.1:0\nssl.keystore.location=none.pem\n{line}\n");
        let error = start(dir.path(), &file).map(|_| ()).unwrap_err().to_string();
        assert!(error.contains(says), "{line}: {error}");
    }
}

#[test]
fn clients_are_shown_a_new_certificate_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("server.pem");
    // Nobody vouches for this one, so that clients refuse it.
    std::fs::copy(certificate("self-signed.pem"), &file).unwrap();
    let settings =
        format!("listeners=SSL://127.0.0.1:0\nssl.keystore.location={}\n", file.display());
    let server = start(&dir.path().join("data"), &settings).unwrap();
    let is_accepted = || is_served(&mut connect(server.address(), None));
    assert!(!is_accepted());
    std::fs::copy(certificate("server.pem"), &file).unwrap();
    until("clients are shown the new certificate", is_accepted);
    server.stop().unwrap();
}

#[test]
fn what_tools_and_templates_put_into_the_file_does_not_stop_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let file = "allow.everyone.if.no.acl.found=True\nsasl.jaas.config=for.tools.Module required;\nsasl.enabled.mechanisms=GSSAPI\n";
    start(dir.path(), &format!("{file}listeners=PLAINTEXT://127.0.0.1:0")).unwrap().stop().unwrap();
    let sasl = format!("{file}listeners=SASL_PLAINTEXT://127.0.0.1:0\n");
    let kerberos = "listener.name.sasl_plaintext.gssapi.sasl.jaas.config=Krb5LoginModule required;";
    let both = format!("{sasl}sasl.enabled.mechanisms=GSSAPI,PLAIN\n");
    for needs_kerberos in [sasl, format!("{both}{kerberos}")] {
        let error = start(dir.path(), &needs_kerberos).map(drop).unwrap_err().to_string();
        assert!(error.contains("GSSAPI is not served"), "{error}");
    }
    start(dir.path(), &both).unwrap().stop().unwrap();
}

#[test]
fn a_listener_with_passwords_asks_for_certificates_only_by_a_setting_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let stores = store("keystore", "server.pem", "") + &store("truststore", "ca.pem", "");
    for (prefix, asks) in [("", false), ("listener.name.sasl_ssl.", true)] {
        let file =
            format!("{stores}listeners=SASL_SSL://127.0.0.1:0\n{prefix}ssl.client.auth=required");
        let server = start(dir.path(), &file).unwrap();
        let mut client = connect(server.address(), None);
        let api_versions = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255];
        let answer =
            client.socket.write_all(&api_versions).and_then(|()| client.socket.read(&mut [0]));
        assert_eq!(matches!(answer, Ok(1)), !asks, "{prefix}");
        server.stop().unwrap();
    }
}

#[test]
fn an_address_that_no_client_can_reach_is_never_advertised() {
    let dir = tempfile::tempdir().unwrap();
    for host in ["0.0.0.0", "::"] {
        let mut options = Options::new(dir.path());
        options.listen.set_port(0);
        options.advertised = Some((host.into(), 9092));
        let error = Server::start(options).map(drop).unwrap_err().to_string();
        assert!(error.contains("cannot connect"), "{error}");
    }
    let file = "listeners=PLAINTEXT://127.0.0.1:0\nadvertised.listeners=PLAINTEXT://:19092";
    let server = start(dir.path(), file).unwrap();
    let told = Client::new(&server).call(&MetadataRequest::default(), 12).brokers.remove(0);
    let machine = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    assert_eq!((told.host.as_str(), told.port), (machine.trim(), 19092));
    server.stop().unwrap();
}

/// Lines for a keystore or a truststore of `tests/certificates`.
fn store(kind: &str, file: &str, password: &str) -> String {
    format!("ssl.{kind}.location={}\nssl.{kind}.password={password}\n", certificate(file).display())
}

const ASKS_FOR_CERTIFICATES: &str = "listeners=SSL://127.0.0.1:0\nssl.client.auth=required\n";

#[test]
fn the_stores_of_java_and_encrypted_keys_are_read_with_their_passwords() {
    let dir = tempfile::tempdir().unwrap();
    let inline =
        std::fs::read_to_string(certificate("server-3des.pem")).unwrap().replace('\n', " ");
    for (keys, trusted) in [
        (store("keystore", "server.p12", "store-secret"), ("ca.p12", "store-secret")),
        (store("keystore", "server-legacy.p12", "store-secret"), ("ca.jks", "store-secret")),
        (store("keystore", "server.jks", "störe-secret"), ("ca.jks", "")),
        (store("keystore", "server-aes.pem", ""), ("ca.pem", "")),
        (
            format!("ssl.keystore.certificate.chain={inline}\nssl.keystore.key={inline}\n"),
            ("ca.pem", ""),
        ),
    ] {
        let trusted = store("truststore", trusted.0, trusted.1);
        let file = format!("{ASKS_FOR_CERTIFICATES}{keys}{trusted}ssl.key.password=key-secret");
        let server = start(dir.path(), &file).unwrap();
        let serves = |shows| is_served(&mut connect(server.address(), Some(shows)));
        assert!(serves("client.pem") && !serves("self-signed.pem"), "{file}");
        server.stop().unwrap();
    }
    // The authority in the chain of a key is not trusted.
    let both = ["keystore", "truststore"].map(|kind| store(kind, "server.p12", "store-secret"));
    let server = start(dir.path(), &format!("{ASKS_FOR_CERTIFICATES}{}", both.concat())).unwrap();
    assert!(!is_served(&mut connect(server.address(), Some("client.pem"))));
    server.stop().unwrap();
}

#[test]
fn a_wrong_password_names_its_setting_and_is_not_shown() {
    let dir = tempfile::tempdir().unwrap();
    let right = store("keystore", "server.pem", "") + &store("truststore", "ca.pem", "");
    for (lines, says) in [
        (store("keystore", "server.p12", "mistyped"), "ssl.keystore.password"),
        (store("keystore", "server.jks", "mistyped"), "ssl.keystore.password"),
        (store("keystore", "server.jks", "störe-secret"), "ssl.key.password"),
        (store("keystore", "server-aes.pem", "") + "ssl.key.password=mistyped", "ssl.key.password"),
        (store("keystore", "ca.p12", "store-secret"), "no private key"),
        (store("truststore", "ca.p12", "mistyped"), "ssl.truststore.password"),
    ] {
        let started = start(dir.path(), &format!("{ASKS_FOR_CERTIFICATES}{right}{lines}"));
        let error = started.map(drop).unwrap_err().to_string();
        assert!(error.contains(says) && !error.contains("mistyped"), "{lines}: {error}");
    }
}

#[test]
fn values_of_config_providers_hold_and_reach_neither_a_message_nor_a_tool() {
    let dir = tempfile::tempdir().unwrap();
    let secrets = dir.path().join("secrets");
    std::fs::write(&secrets, "word=store-secret\ncount=7\n").unwrap();
    let from = |key| format!("${{file:{}:{key}}}", secrets.display());
    let file = "config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
                listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0\n";
    let file = file.to_owned() + &store("keystore", "server.p12", &from("word"));
    let data = dir.path().join("data");
    let server = start(&data, &format!("{file}num.partitions={}", from("count"))).unwrap();
    let told = Client::new(&server).setting(settings::BROKER, "1", "num.partitions");
    assert_eq!((told.value, told.is_sensitive), (None, true));
    server.stop().unwrap();
    for name in ["num.partitions", "super.users", "ssl.keystore.location", "listeners"] {
        let error = start(&data, &format!("{file}{name}={}", from("word"))).map(drop).unwrap_err();
        assert!(!error.to_string().contains("store-secret"), "{error}");
    }
}
