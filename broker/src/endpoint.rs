//! An address at which the broker serves clients, and what they are told of it (Kafka: `Endpoint`).

#![forbid(unsafe_code)]

use crate::listener::host_name;
use crate::security::ListenerSecurity;
use crate::{Error, Listener, Options};
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;

/// Clients that came in here are told to come here again.
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) address: SocketAddr,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) listener: Listener,
    /// What the settings call it. All brokers of a cluster have the same names.
    pub(crate) name: String,
    pub(crate) security: ListenerSecurity,
}

impl Endpoint {
    /// Listens at one of the listeners of the options, by its place. Port 0 takes any that is free.
    pub(crate) fn open<L>(
        options: &Options,
        number: usize,
        listener: Listener,
        listen: impl FnOnce(SocketAddr) -> Result<(L, SocketAddr), Error>,
    ) -> Result<(L, Endpoint), Error> {
        let security = options.security.of_listener(number).map_err(Error::Setting)?;
        let security = ListenerSecurity::new(&listener, &security)?;
        check_advertised(&listener)?;
        let (socket, address) = listen(listener.listen)?;
        let here = || match address.ip().is_unspecified() {
            true => (host_name(), address.port()),
            false => (address.ip().to_string(), address.port()),
        };
        let (host, port) = listener.advertised.clone().unwrap_or_else(here);
        let name = options.listener_names.get(number).cloned();
        let name = name.unwrap_or_else(|| {
            // The metadata has the addresses of a broker by these names, so no two may be the same.
            let (protocol, before) = (listener.protocol(), options.listeners());
            match before.iter().take(number).any(|other| other.protocol() == protocol) {
                true => format!("{protocol}_{number}"),
                false => protocol.to_owned(),
            }
        });
        Ok((socket, Endpoint { address, host, port, listener, name, security }))
    }
}

/// Refuses an advertised address that no client can reach.
pub(crate) fn check_advertised(listener: &Listener) -> Result<(), Error> {
    match listener.advertised.as_ref().and_then(|(host, _)| host.parse::<IpAddr>().ok()) {
        Some(ip) if ip.is_unspecified() => Err(Error::Setting(format!(
            "clients cannot connect to the advertised address {ip}; name a host"
        ))),
        _ => Ok(()),
    }
}

/// Where a broker listens, and where its clients are told to connect to, as Kafka's settings have it.
pub(crate) fn listeners(endpoints: &[Arc<Endpoint>]) -> [String; 2] {
    let written = |place: fn(&Endpoint) -> (String, u16)| {
        let all = endpoints.iter().map(|endpoint| {
            let (protocol, (host, port)) = (endpoint.listener.protocol(), place(endpoint));
            match host.contains(':') {
                true => format!("{protocol}://[{host}]:{port}"),
                false => format!("{protocol}://{host}:{port}"),
            }
        });
        all.collect::<Vec<String>>().join(",")
    };
    [
        written(|endpoint| (endpoint.address.ip().to_string(), endpoint.address.port())),
        written(|endpoint| (endpoint.host.clone(), endpoint.port)),
    ]
}

pub(crate) fn bind(address: SocketAddr) -> Result<TcpListener, Error> {
    TcpListener::bind(address).map_err(|source| Error::Listen { address, source })
}
