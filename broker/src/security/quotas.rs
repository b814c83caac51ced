//! Byte-rate quotas of users and client ids. A client that exceeds its quota gets its response, and is then throttled before its next
//! request is read. Kafka's class for this is `ClientQuotaManager`.

#![forbid(unsafe_code)]

use super::Principal;
use crate::collections::HashMap;
use crate::store::Store;
use crate::sync::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

const FILE: &str = "loglane-quotas.json";
/// Kafka's names of what a quota can be for.
pub(crate) const USER: &str = "user";
pub(crate) const CLIENT_ID: &str = "client-id";
pub(crate) const IP: &str = "ip";
/// The window of a rate, in seconds. As in Kafka, a client may use a whole window in one burst.
const WINDOW_SECONDS: f64 = 10.0;
/// The longest throttle time.
const WAIT_MAX: Duration = Duration::from_secs(60 * 60);
/// From this number of accounts on, unused ones are removed.
const ACCOUNTS: usize = 1_000;

/// Whom a quota is for: a name for each kind, or `None` for all that have no quota of their own.
pub(crate) type Entity = BTreeMap<String, Option<String>>;

/// Values by Kafka's names, such as `producer_byte_rate`.
pub(crate) type Values = BTreeMap<String, f64>;

/// One entry of the file: a key of JSON is text, which an entity is not.
#[derive(Clone, Serialize, Deserialize)]
struct Entry {
    entity: Entity,
    values: Values,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Direction {
    Produce,
    Consume,
}

impl Direction {
    fn key(self) -> &'static str {
        match self {
            Direction::Produce => "producer_byte_rate",
            Direction::Consume => "consumer_byte_rate",
        }
    }
}

/// The quotas of a data directory, and what clients have used of them.
pub(crate) struct Quotas {
    store: Store<Vec<Entry>>,
    accounts: Mutex<HashMap<Holder, Account>>,
}

/// The clients that share a quota: a user, a client id, or one client id of a user.
type Holder = (Direction, Option<String>, Option<String>);

/// Bytes that are not paid for by time yet.
struct Account {
    bytes: f64,
    at: Instant,
    rate: f64,
}

impl Account {
    fn pay(&mut self, now: Instant) {
        let seconds = now.saturating_duration_since(self.at).as_secs_f64();
        self.bytes = (self.bytes - seconds * self.rate).max(0.0);
        self.at = now;
    }
}

impl Quotas {
    pub(crate) fn open<'a>(dir: impl Into<Option<&'a Path>>) -> io::Result<Quotas> {
        Ok(Quotas { store: Store::open(dir, FILE)?, accounts: Mutex::default() })
    }

    pub(super) fn set_from_image(&self, all: BTreeMap<Entity, Values>) {
        self.store
            .replace(all.into_iter().map(|(entity, values)| Entry { entity, values }).collect());
    }

    pub(crate) fn all(&self) -> Vec<(Entity, Values)> {
        let held = self.store.cached();
        held.iter().map(|entry| (entry.entity.clone(), entry.values.clone())).collect()
    }

    pub(crate) fn change<R>(
        &self,
        change: impl FnOnce(&mut BTreeMap<Entity, Values>) -> R,
    ) -> io::Result<R> {
        self.store.change(|entries| {
            let mut all = entries.drain(..).map(|entry| (entry.entity, entry.values)).collect();
            let result = change(&mut all);
            let left = all.into_iter().filter(|(_, values)| !values.is_empty());
            entries.extend(left.map(|(entity, values)| Entry { entity, values }));
            Ok::<R, io::Error>(result)
        })
    }

    /// Most bytes that a response may have, so that its reader does not wait for long afterwards.
    pub(crate) fn response_bytes_max(&self, user: &Principal, client_id: &str) -> Option<u64> {
        let (_, rate) = self.find(Direction::Consume, user, client_id)?;
        // A rate is a whole number of bytes.
        Duration::try_from_secs_f64(rate * WINDOW_SECONDS).ok().map(|bytes| bytes.as_secs())
    }

    /// Records bytes, and returns the throttle time.
    pub(crate) fn charge(
        &self,
        direction: Direction,
        user: &Principal,
        client_id: &str,
        bytes: u64,
        now: Instant,
    ) -> Duration {
        let Some((holder, rate)) = self.find(direction, user, client_id) else {
            return Duration::ZERO;
        };
        let mut accounts = self.accounts.lock();
        if accounts.len() >= ACCOUNTS {
            accounts.retain(|_, account| {
                account.pay(now);
                account.bytes > 0.0
            });
        }
        let account = accounts.entry(holder).or_insert(Account { bytes: 0.0, at: now, rate });
        account.pay(now);
        account.rate = rate;
        // Counts of bytes are far below where this would lose any.
        #[expect(clippy::cast_precision_loss, reason = "a request has less than 2^52 bytes")]
        let more = bytes as f64;
        account.bytes += more;
        let seconds = (account.bytes / rate - WINDOW_SECONDS).max(0.0);
        Duration::try_from_secs_f64(seconds).unwrap_or(WAIT_MAX).min(WAIT_MAX)
    }

    /// The quota that applies, by Kafka's precedence: the most specific one for user and client id.
    fn find(
        &self,
        direction: Direction,
        user: &Principal,
        client_id: &str,
    ) -> Option<(Holder, f64)> {
        let entries = self.store.cached();
        let rank = |entry: &Entry| {
            let rate = entry.values.get(direction.key()).copied().filter(|rate| *rate > 0.0)?;
            let of = |kind: &str, is: &dyn Fn(&str) -> bool| match entry.entity.get(kind) {
                None => Some(0),
                Some(None) => Some(1),
                Some(Some(name)) => is(name).then_some(2),
            };
            let of_user = of(USER, &|name| user.is_limited_as(name))?;
            let rank = (of_user, of(CLIENT_ID, &|name| name == client_id)?);
            (rank != (0, 0)).then_some((rank, rate))
        };
        let found = entries.iter().filter_map(rank).max_by_key(|(rank, _)| *rank);
        let ((of_user, of_client), rate) = found?;
        let user = (of_user > 0).then(|| user.name().to_owned());
        let client_id = (of_client > 0).then(|| client_id.to_owned());
        Some(((direction, user, client_id), rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entity(user: Option<Option<&str>>, client: Option<Option<&str>>) -> Entity {
        let kinds = [(USER, user), (CLIENT_ID, client)].into_iter();
        let kinds = kinds.filter_map(|(kind, name)| Some((kind.to_owned(), name?)));
        kinds.map(|(kind, name)| (kind, name.map(str::to_owned))).collect()
    }

    #[test]
    fn the_quota_that_says_most_holds_and_time_pays_for_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let quotas = Quotas::open(dir.path()).unwrap();
        let now = Instant::now();
        let charge = |user: &str, client: &str, bytes, seconds| {
            let now = now + Duration::from_secs(seconds);
            quotas.charge(Direction::Produce, &Principal::new(user), client, bytes, now).as_secs()
        };
        assert_eq!(charge("alice", "a", u64::MAX, 0), 0, "no quota");
        let set = |entity: Entity, rate: f64| {
            let values = Values::from([("producer_byte_rate".to_owned(), rate)]);
            quotas.change(|all| all.insert(entity, values)).unwrap();
        };
        set(entity(None, Some(Some("a"))), 1.0);
        set(entity(Some(None), None), 10.0);
        set(entity(Some(Some("alice")), None), 100.0);
        set(entity(Some(Some("alice")), Some(None)), 1000.0);
        // 1000 bytes a second, ten seconds of which are free.
        assert_eq!(charge("alice", "a", 10_000, 0), 0);
        assert_eq!(charge("alice", "a", 5_000, 0), 5);
        assert_eq!(charge("alice", "b", 10_000, 0), 0, "another program has its own");
        assert_eq!(charge("alice", "a", 0, 3), 2);
        assert_eq!(charge("bob", "a", 200, 0), 10);
        assert_eq!(charge("bob", "b", 0, 0), 10, "all programs of a user share this");
        assert_eq!(quotas.response_bytes_max(&Principal::new("alice"), "a"), None);
        // They are there after a restart.
        assert_eq!(Quotas::open(dir.path()).unwrap().all().len(), 4);
    }
}
