//! Where clients are served (Kafka: `ListenerName`).

#![forbid(unsafe_code)]

use std::net::SocketAddr;

/// An address at which clients are served.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listener {
    /// Where it listens.
    pub listen: SocketAddr,
    /// The host and port that its clients are told to connect to. Default: where it listens.
    pub advertised: Option<(String, u16)>,
    /// Its clients have to log in with a user's password.
    pub sasl: bool,
    /// Its connections are encrypted.
    pub tls: bool,
}

impl Listener {
    /// Kafka's name for how it is secured.
    #[must_use]
    pub fn protocol(&self) -> &'static str {
        match (self.sasl, self.tls) {
            (false, false) => "PLAINTEXT",
            (true, false) => "SASL_PLAINTEXT",
            (false, true) => "SSL",
            (true, true) => "SASL_SSL",
        }
    }
}

/// The name of this machine. Clients of a listener that names no host are told it, as with Kafka.
pub(crate) fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
