//! Connection quotas: `max.connections`, `max.connections.per.ip`, `max.connection.creation.rate`, and the limit of file descriptors.
//! Kafka's class for this is `ConnectionQuotas`.
//!
//! At the connection limit, new clients wait in the listen backlog. An address that has reached its own limit is rejected.
//!
//! If a member of a cluster has several listeners, the broker's limits of connections and of their rate do not hold for the inter-broker listener,
//! as in Kafka (`ConnectionQuotas`). Otherwise clients could lock out followers and the markers of transactions.

#![forbid(unsafe_code)]

use super::outbox::Mail;
use super::rate::Rate;
use super::{Loops, Outbox};
use crate::collections::HashMap;
use crate::configs::ConnectionLimits;
use crate::sync::Mutex;
use crate::{Error, Listener, Options};
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Clients leave this part of the descriptors to the inter-broker listener, but at most the number below. Each other broker has a few connections.
const SHARE_OF_BROKERS: usize = 8;
const OF_BROKERS_MAX: usize = 1_024;

pub(crate) struct ConnectionQuotas {
    /// The index of the listener whose connections are limited only by the descriptors.
    exempt: Option<usize>,
    descriptors: usize,
    counts: Mutex<ConnectionCounts>,
    /// The event loops. The first of them accepts connections.
    loops: Vec<Arc<Outbox>>,
}

/// The limits of some options, with their hosts looked up.
#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct Limits {
    all: ConnectionLimits,
    of_listeners: Vec<ConnectionLimits>,
    of_address_max: usize,
    /// Addresses with a limit of their own.
    overrides: HashMap<IpAddr, usize>,
}

impl Limits {
    pub(crate) fn of(options: &Options) -> Result<Limits, String> {
        let hosts = &options.connections_of_hosts_max;
        if options.connections_of_address_max == 0 && hosts.is_empty() {
            return Err(
                "max.connections.per.ip=0 lets nobody in without max.connections.per.ip.overrides"
                    .into(),
            );
        }
        let overrides = hosts.iter().map(|(host, max)| Ok((address_of(host)?, *max)));
        let of_listener =
            |listener| options.limits_of_listeners.get(&listener).copied().unwrap_or_default();
        Ok(Limits {
            all: ConnectionLimits {
                connections_max: options.connections_max,
                rate_max: options.connections_rate_max,
            },
            of_listeners: (0..options.listeners().len()).map(of_listener).collect(),
            of_address_max: options.connections_of_address_max,
            overrides: overrides.collect::<Result<_, String>>()?,
        })
    }
}

#[derive(Default)]
struct ConnectionCounts {
    limits: Limits,
    all: usize,
    of_addresses: HashMap<IpAddr, usize>,
    rate: Option<Rate>,
    of_listeners: Vec<ListenerQuota>,
    /// The broker can answer clients.
    is_open: bool,
    /// The acceptor waits for a connection to close.
    is_awaited: bool,
}

/// The clients of one listener.
#[derive(Default)]
struct ListenerQuota {
    count: usize,
    max: usize,
    rate: Option<Rate>,
}

/// Whether another connection may be accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Admission {
    Free,
    /// The broker is starting. The loop that accepts clients is told when it has started.
    Closed,
    /// This limit is reached. The acceptor is woken when a connection closes.
    Full(usize),
    /// The connection rate is exceeded, so the acceptor waits for this time.
    Later(Duration),
}

/// Counts one connection against the quotas until it is dropped.
pub(crate) struct ConnectionPermit {
    quotas: Arc<ConnectionQuotas>,
    address: IpAddr,
    listener: usize,
}

impl ConnectionQuotas {
    /// `descriptors` is how many sockets clients may have.
    pub(crate) fn new(
        options: &Options,
        descriptors: usize,
        loops: &Loops,
    ) -> Result<Arc<ConnectionQuotas>, Error> {
        let (exempt, loops) = (exempt_listener(options), loops.outboxes.clone());
        let quotas = ConnectionQuotas { exempt, descriptors, counts: Mutex::default(), loops };
        quotas.limit(Limits::of(options).map_err(Error::Setting)?);
        Ok(Arc::new(quotas))
    }

    /// From now on these limits hold for new connections. Those that are open stay.
    pub(crate) fn limit(&self, limits: Limits) {
        let mut counts = self.counts.lock();
        if counts.limits == limits {
            return;
        }
        let now = Instant::now();
        let rate = |max: usize| u32::try_from(max).ok().map(|max| Rate::new(max, now));
        counts.rate = rate(limits.all.rate_max);
        counts.of_listeners.resize_with(limits.of_listeners.len(), ListenerQuota::default);
        for (own, limits) in counts.of_listeners.iter_mut().zip(&limits.of_listeners) {
            (own.max, own.rate) = (limits.connections_max, rate(limits.rate_max));
        }
        counts.limits = limits;
        let is_open = counts.is_open;
        drop(counts);
        if is_open {
            self.wake_acceptor();
        }
    }

    /// Lets clients in. Until now they have waited: a member of a cluster would have told them that their topics do not exist.
    pub(crate) fn open(&self) {
        self.counts.lock().is_open = true;
        self.wake_acceptor();
    }

    fn wake_acceptor(&self) {
        if let Some(acceptor) = self.loops.first() {
            acceptor.post(Mail::Accept);
        }
    }

    /// Whether a listener may accept another connection.
    pub(super) fn admission(&self, listener: usize, now: Instant) -> Admission {
        let mut counts = self.counts.lock();
        if !counts.is_open {
            return Admission::Closed;
        }
        let own = counts.of_listeners.get(listener);
        let is_exempt = self.exempt == Some(listener);
        let of_brokers =
            self.exempt.map_or(0, |_| (self.descriptors / SHARE_OF_BROKERS).min(OF_BROKERS_MAX));
        let of_clients = counts.limits.all.connections_max.min(self.descriptors - of_brokers);
        let all_max = if is_exempt { self.descriptors } else { of_clients };
        let limits = [(counts.all, all_max), own.map_or((0, 1), |own| (own.count, own.max))];
        if let Some((_, max)) = limits.into_iter().find(|(count, max)| count >= max) {
            counts.is_awaited = true;
            return Admission::Full(max);
        }
        let rates =
            [counts.rate.as_ref().filter(|_| !is_exempt), own.and_then(|own| own.rate.as_ref())];
        let wait = rates.into_iter().flatten().map(|rate| rate.wait(now)).max().unwrap_or_default();
        if wait.is_zero() { Admission::Free } else { Admission::Later(wait) }
    }

    /// Counts a connection from this address. The error is the limit that the address has reached.
    pub(super) fn take(
        self: &Arc<ConnectionQuotas>,
        listener: usize,
        address: IpAddr,
        now: Instant,
    ) -> Result<ConnectionPermit, usize> {
        // An IPv4 client of a listener for both has an address of IPv6.
        let address = address.to_canonical();
        let mut counts = self.counts.lock();
        let max =
            counts.limits.overrides.get(&address).copied().unwrap_or(counts.limits.of_address_max);
        if self.exempt != Some(listener) {
            counts.rate.iter_mut().for_each(|rate| rate.count(now));
        }
        let own = counts.of_listeners.get_mut(listener);
        own.and_then(|own| own.rate.as_mut()).into_iter().for_each(|rate| rate.count(now));
        let of_address = counts.of_addresses.get(&address).copied().unwrap_or_default();
        if of_address >= max {
            return Err(max);
        }
        counts.of_addresses.insert(address, of_address + 1);
        counts.all += 1;
        if let Some(own) = counts.of_listeners.get_mut(listener) {
            own.count += 1;
        }
        Ok(ConnectionPermit { quotas: Arc::clone(self), address, listener })
    }
}

/// The index of the inter-broker listener, if clients have another one.
fn exempt_listener(options: &Options) -> Option<usize> {
    let (name, listeners) = (&options.membership.as_ref()?.broker_listener, options.listeners());
    let is_meant = |(index, listener): (usize, &Listener)| {
        options.listener_names.get(index).map_or(listener.protocol(), String::as_str) == name
    };
    listeners.iter().enumerate().position(is_meant).filter(|_| listeners.len() > 1)
}

/// As Java looks a host up: IPv4 first.
fn address_of(host: &str) -> Result<IpAddr, String> {
    let setting = "max.connections.per.ip.overrides";
    let found = (host.trim_matches(['[', ']']), 0).to_socket_addrs();
    let found = found.map_err(|error| format!("{setting}: cannot look up {host}: {error}"))?;
    let found = found.map(|address| address.ip().to_canonical());
    let found = found.min_by_key(IpAddr::is_ipv6);
    found.ok_or_else(|| format!("{setting}: {host} has no address"))
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut counts = self.quotas.counts.lock();
        counts.all -= 1;
        if let Some(own) = counts.of_listeners.get_mut(self.listener) {
            own.count -= 1;
        }
        match counts.of_addresses.get_mut(&self.address) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.of_addresses.remove(&self.address)),
        }
        let is_awaited = std::mem::take(&mut counts.is_awaited);
        drop(counts);
        if is_awaited {
            self.quotas.wake_acceptor();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ResponseMemory;
    use super::*;
    use crate::configs::Membership;

    fn quotas(set: impl FnOnce(&mut Options)) -> Result<Arc<ConnectionQuotas>, Error> {
        let mut options = Options::new("");
        set(&mut options);
        opened(&options, 3)
    }

    fn opened(options: &Options, descriptors: usize) -> Result<Arc<ConnectionQuotas>, Error> {
        let quotas = ConnectionQuotas::new(
            options,
            descriptors,
            &Loops::new(1, &ResponseMemory::new(0)).unwrap(),
        )?;
        assert_eq!(quotas.admission(0, Instant::now()), Admission::Closed);
        quotas.open();
        quotas.loops[0].take(&mut Vec::new());
        Ok(quotas)
    }

    #[test]
    fn an_address_has_its_share_and_who_leaves_makes_room() {
        let quotas = quotas(|options| {
            options.connections_of_address_max = 1;
            options.connections_of_hosts_max = vec![("127.0.0.2".into(), 2), ("[::1]".into(), 0)];
        });
        let quotas = quotas.unwrap();
        let now = Instant::now();
        let take = |address: &str| quotas.take(0, address.parse().unwrap(), now);
        let first = take("127.0.0.1").ok().unwrap();
        assert_eq!(take("::ffff:127.0.0.1").err(), Some(1), "it is the same address");
        assert_eq!(take("::1").err(), Some(0));
        let others = [take("127.0.0.2"), take("127.0.0.2")].map(|permit| permit.ok().unwrap());
        assert_eq!(take("127.0.0.2").err(), Some(2));
        let mut mail = Vec::new();
        assert_eq!(quotas.admission(0, now), Admission::Full(3), "there are three descriptors");
        drop(first);
        quotas.loops[0].take(&mut mail);
        assert!(matches!(mail[..], [Mail::Accept]) && quotas.admission(0, now) == Admission::Free);
        drop(others);
        assert!(quotas.counts.lock().of_addresses.is_empty() && quotas.counts.lock().all == 0);
    }

    #[test]
    fn a_listener_has_limits_of_its_own_and_those_of_the_broker_hold_for_all() {
        let quotas = quotas(|options| {
            options.more_listeners = options.listeners();
            options.connections_rate_max = 1;
            let limits = ConnectionLimits { connections_max: 1, rate_max: 0 };
            options.limits_of_listeners.insert(1, limits);
        });
        let (quotas, now) = (quotas.unwrap(), Instant::now());
        let take = |listener, now| quotas.take(listener, [127, 0, 0, 1].into(), now).ok().unwrap();
        let only = take(1, now);
        assert_eq!(
            (quotas.admission(0, now), quotas.admission(1, now)),
            (Admission::Free, Admission::Full(1))
        );
        drop(only);
        let second = Duration::from_secs(1);
        assert_eq!(
            (quotas.admission(0, now), quotas.admission(1, now)),
            (Admission::Free, Admission::Later(second))
        );
        assert_eq!(quotas.admission(1, now + second), Admission::Free);
        (0..9).for_each(|_| drop(take(0, now)));
        assert_eq!(
            quotas.admission(0, now),
            Admission::Later(second),
            "all ten of ten seconds have come"
        );
    }

    #[test]
    fn clients_do_not_lock_other_brokers_out() {
        // The limits are the number of connections, the descriptors, and the rate.
        for (connections_max, rate_max, clients) in [(2, 100, 2), (100, 100, 14), (100, 1, 10)] {
            let mut options = Options::new("");
            options.more_listeners = options.listeners();
            options.listener_names = vec!["OUTER".into(), "INNER".into()];
            let broker_listener = "INNER".into();
            options.membership = Some(Membership { broker_listener, ..Membership::default() });
            (options.connections_max, options.connections_rate_max) = (connections_max, rate_max);
            let (quotas, now) = (opened(&options, 16).unwrap(), Instant::now());
            let fill = |listener| -> Vec<ConnectionPermit> {
                let take = || quotas.take(listener, [127, 0, 0, 1].into(), now).ok();
                std::iter::from_fn(|| {
                    (quotas.admission(listener, now) == Admission::Free).then(take)?
                })
                .collect()
            };
            let counts = [fill(0), fill(1)];
            assert_eq!(counts.each_ref().map(Vec::len), [clients, 16 - clients]);
        }
    }

    #[test]
    fn limits_that_let_nobody_in_and_unknown_hosts_are_refused() {
        assert!(quotas(|options| options.connections_of_address_max = 0).is_err());
        let hosts = vec![("not a host".to_owned(), 1)];
        assert!(quotas(|options| options.connections_of_hosts_max = hosts).is_err());
    }
}
