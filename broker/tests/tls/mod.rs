//! Clients with TLS, and the certificates of `tests/certificates`.
#![allow(unreachable_pub, reason = "each test file uses a part of it")]
#![allow(clippy::unwrap_used, reason = "a client that meets the unexpected should panic")]

use crate::client::Client;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) type Encrypted = Client<StreamOwned<ClientConnection, TcpStream>>;

pub(crate) fn certificate(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../broker/tests/certificates").join(name)
}

/// A client that may show who it is, by a file with its certificate and key.
pub(crate) fn connect(address: SocketAddr, shows: Option<&str>) -> Encrypted {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(certificate("ca.pem")).unwrap()).unwrap();
    #[expect(deprecated, reason = "the broker has the same one")]
    let provider = rustls::crypto::ring::default_provider();
    let builder = ClientConfig::builder_with_provider(provider.into());
    let builder =
        builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let config = match shows.map(certificate) {
        Some(path) => {
            let own = CertificateDer::from_pem_file(&path).unwrap();
            let key = PrivateKeyDer::from_pem_file(&path).unwrap();
            builder.with_client_auth_cert(vec![own], key).unwrap()
        }
        None => builder.with_no_client_auth(),
    };
    let session = ClientConnection::new(config.into(), "localhost".try_into().unwrap()).unwrap();
    let socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(300))).unwrap();
    Client::over(StreamOwned::new(session, socket))
}
