//! What the broker is started with, by the names of Kafka's properties (Kafka: `KafkaConfig`). `reconfiguration.rs` changes some while it runs.

#![forbid(unsafe_code)]

use super::check::{fraction, host_count, parts_of};
use super::share::DELIVERIES;
use super::topic::{Key, Kind};
use super::{Assignor, Membership, MigrationPolicy, Options, Setting, Source, group_limits, kafka};
use std::str::FromStr;
use std::time::Duration;

/// A setting that does something here.
struct Row {
    name: &'static str,
    kind: Kind,
    documentation: &'static str,
    get: fn(&Options) -> String,
    /// Takes a value that is of its kind.
    set: fn(&mut Options, &str) -> Option<()>,
}

const fn row(
    name: &'static str,
    kind: Kind,
    documentation: &'static str,
    get: fn(&Options) -> String,
    set: fn(&mut Options, &str) -> Option<()>,
) -> Row {
    Row { name, kind, documentation, get, set }
}

const COUNT: Kind = Kind::Int(1, i32::MAX as i64);
const SOME: Kind = Kind::Int(0, i32::MAX as i64);
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// All of them, by name. `properties/listeners.rs` has those that say where the broker is.
#[rustfmt::skip]
const ROWS: &[Row] = &[
    row("auto.create.topics.enable", Kind::Truth, "If true, the broker creates a topic when a client asks for it.",
        |o| o.auto_create_topics.to_string(), |o, v| put(&mut o.auto_create_topics, v)),
    row("broker.id", SOME, "The same as node.id. If both are set, node.id wins.",
        |o| o.node_id.to_string(), |o, v| put(&mut o.node_id, v)),
    row("connections.max.idle.ms", Kind::Long(i64::MIN), "The broker closes a connection after this time without a byte from either side. With -1 it never does.",
        |o| idle_ms(o.connections_idle_max), put_idle),
    row("delete.topic.enable", Kind::Truth, "If true, clients may delete topics.",
        |o| o.delete_topics.to_string(), |o, v| put(&mut o.delete_topics, v)),
    row("errors.deadletterqueue.auto.create.topics.enable", Kind::Truth, "If true, the broker makes a missing topic of dead letters.",
        |o| o.shares.makes_dead_letters.to_string(), |o, v| put(&mut o.shares.makes_dead_letters, v)),
    row("errors.deadletterqueue.topic.name.prefix", Kind::Text, "The name of a topic of dead letters has to begin with this.",
        |o| o.shares.dead_letters_prefix.clone(), |o, v| put(&mut o.shares.dead_letters_prefix, v)),
    row("group.consumer.assignors", Kind::ListOf(Assignor::SETTINGS), "The assignors that members of the consumer protocol may ask for. Members that ask for none get the first one.",
        |o| o.group_assignors.iter().map(|one| one.name()).collect::<Vec<_>>().join(","),
        |o, v| v.split(',').map(Assignor::from_setting).collect::<Option<_>>().map(|all| o.group_assignors = all)),
    row("group.consumer.heartbeat.interval.ms", COUNT, "Members of the consumer protocol send a heartbeat this often.",
        |o| ms(o.group_consumer_heartbeat_interval), |o, v| put_ms(&mut o.group_consumer_heartbeat_interval, v, 1)),
    row("group.consumer.max.size", COUNT, "The largest number of members of a group of the consumer protocol.",
        |o| count(o.group_consumer_members_max), |o, v| put_count(&mut o.group_consumer_members_max, v)),
    row("group.consumer.migration.policy", Kind::OneOf(MigrationPolicy::NAMES), "Which groups may change their protocol while they have members: from the classic protocol to the consumer protocol (upgrade), back (downgrade), both (bidirectional) or none (disabled).",
        |o| o.group_migration.name().to_owned(), |o, v| MigrationPolicy::find(v).map(|policy| o.group_migration = policy)),
    row("group.consumer.session.timeout.ms", COUNT, "A member of the consumer protocol is removed after this long without a heartbeat.",
        |o| ms(o.group_consumer_session_timeout), |o, v| put_ms(&mut o.group_consumer_session_timeout, v, 1)),
    row("group.coordinator.rebalance.protocols", Kind::ListOf(&["classic", "consumer", "share", "streams"]), "The broker refuses groups of the protocols consumer and streams unless they are in this list.",
        |o| o.group_protocols.join(","), |o, v| v.split(',').map(|name| name.parse().ok()).collect::<Option<_>>().map(|all| o.group_protocols = all)),
    row("group.initial.rebalance.delay.ms", SOME, "A new group of the classic protocol waits this long for more members before it assigns partitions.",
        |o| ms(o.group_initial_rebalance_delay), |o, v| put_ms(&mut o.group_initial_rebalance_delay, v, 1)),
    row("group.max.session.timeout.ms", COUNT, "The longest session timeout that a member of the classic protocol may ask for.",
        |o| ms(o.group_session_timeout_max), |o, v| put_ms(&mut o.group_session_timeout_max, v, 1)),
    row("group.max.size", COUNT, "The largest number of members of a group.",
        |o| count(o.group_members_max), |o, v| put_count(&mut o.group_members_max, v)),
    row("group.min.session.timeout.ms", COUNT, "The shortest session timeout that a member of the classic protocol may ask for.",
        |o| ms(o.group_session_timeout_min), |o, v| put_ms(&mut o.group_session_timeout_min, v, 1)),
    row("group.share.delivery.count.limit", DELIVERIES, "A share group puts a record aside after this many deliveries.",
        |o| o.shares.queue.deliveries_max.to_string(), |o, v| put(&mut o.shares.queue.deliveries_max, v)),
    row("group.share.heartbeat.interval.ms", COUNT, "Members of a share group send a heartbeat this often.",
        |o| o.shares.queue.heartbeat_interval_ms.to_string(), |o, v| put(&mut o.shares.queue.heartbeat_interval_ms, v)),
    row("group.share.max.delivery.count.limit", DELIVERIES, "The most deliveries of a record that a share group may ask for.",
        |o| o.shares.deliveries[1].to_string(), |o, v| put(&mut o.shares.deliveries[1], v)),
    row("group.share.max.partition.max.record.locks", COUNT, "The most locks in a partition that a share group may ask for.",
        |o| o.shares.locks[1].to_string(), |o, v| put(&mut o.shares.locks[1], v)),
    row("group.share.max.record.lock.duration.ms", COUNT, "The longest lock that a share group may ask for.",
        |o| o.shares.lock_ms[1].to_string(), |o, v| put(&mut o.shares.lock_ms[1], v)),
    row("group.share.max.share.sessions", COUNT, "The largest number of workers of all share groups at this broker.",
        |o| count(o.shares.sessions_max), |o, v| put_count(&mut o.shares.sessions_max, v)),
    row("group.share.max.size", COUNT, "The largest number of members of a share group.",
        |o| count(o.shares.members_max), |o, v| put_count(&mut o.shares.members_max, v)),
    row("group.share.min.delivery.count.limit", DELIVERIES, "The fewest deliveries of a record that a share group may ask for.",
        |o| o.shares.deliveries[0].to_string(), |o, v| put(&mut o.shares.deliveries[0], v)),
    row("group.share.min.partition.max.record.locks", COUNT, "The fewest locks in a partition that a share group may ask for.",
        |o| o.shares.locks[0].to_string(), |o, v| put(&mut o.shares.locks[0], v)),
    row("group.share.min.record.lock.duration.ms", COUNT, "The shortest lock that a share group may ask for.",
        |o| o.shares.lock_ms[0].to_string(), |o, v| put(&mut o.shares.lock_ms[0], v)),
    row("group.share.partition.max.record.locks", COUNT, "Workers get records of a partition up to this far behind the first one that is not done.",
        |o| o.shares.queue.locks_max.to_string(), |o, v| put(&mut o.shares.queue.locks_max, v)),
    row("group.share.record.lock.duration.ms", COUNT, "A record is given again if its worker has not acknowledged it after this time.",
        |o| o.shares.queue.lock_ms.to_string(), |o, v| put(&mut o.shares.queue.lock_ms, v)),
    row("group.share.session.timeout.ms", COUNT, "A member of a share group is removed after this long without a heartbeat.",
        |o| o.shares.queue.session_timeout_ms.to_string(), |o, v| put(&mut o.shares.queue.session_timeout_ms, v)),
    row("group.streams.assignment.interval.ms", SOME, "A group of Kafka Streams gets a new assignment of tasks at most this often.",
        |o| o.streams.assignment_interval_ms.to_string(), |o, v| put(&mut o.streams.assignment_interval_ms, v)),
    row("group.streams.heartbeat.interval.ms", COUNT, "Members of a group of Kafka Streams send a heartbeat this often.",
        |o| o.streams.heartbeat_interval_ms.to_string(), |o, v| put(&mut o.streams.heartbeat_interval_ms, v)),
    row("group.streams.initial.rebalance.delay.ms", SOME, "A new group of Kafka Streams waits this long for more members before it assigns tasks.",
        |o| o.streams.initial_delay_ms.to_string(), |o, v| put(&mut o.streams.initial_delay_ms, v)),
    row("group.streams.max.size", COUNT, "The largest number of members of a group of Kafka Streams.",
        |o| count(o.streams.members_max), |o, v| put_count(&mut o.streams.members_max, v)),
    row("group.streams.max.standby.replicas", SOME, "The largest number of standby replicas that a group of Kafka Streams may ask for.",
        |o| o.streams.standbys_max.to_string(), |o, v| put(&mut o.streams.standbys_max, v)),
    row("group.streams.num.standby.replicas", SOME, "The number of other processes that keep a copy of each task with state.",
        |o| o.streams.standbys.to_string(), |o, v| put(&mut o.streams.standbys, v)),
    row("group.streams.session.timeout.ms", COUNT, "A member of a group of Kafka Streams is removed after this long without a heartbeat.",
        |o| o.streams.session_timeout_ms.to_string(), |o, v| put(&mut o.streams.session_timeout_ms, v)),
    row("log.cleaner.backoff.ms", Kind::Long(0), "The broker looks for topics to compact this often.",
        |o| o.engine("compaction_interval_ms"), |o, v| o.set_engine("compaction_interval_ms", v, 10..=DAY_MS)),
    row("log.cleaner.dedupe.buffer.size", Kind::Long(1), "The memory for the keys of a topic while it is compacted, in bytes.",
        |o| o.engine("compaction_memory_bytes"), |o, v| o.set_engine("compaction_memory_bytes", v, 1 << 10..=64 << 30)),
    row("log.cleaner.enable", Kind::Truth, "If true, the broker compacts topics whose cleanup.policy has compact.",
        |o| (o.engine("compaction_interval_ms") != "0").to_string(), |o, v| o.clean(v == "true")),
    row("log.cleaner.io.max.bytes.per.second", Kind::Text, "Compaction reads and writes at most this many bytes in a second.",
        cleaner_rate, put_cleaner_rate),
    row("log.retention.check.interval.ms", Kind::Long(1), "The broker looks for old records to delete this often.",
        |o| o.engine("retention_check_interval_ms"), |o, v| o.set_engine("retention_check_interval_ms", v, 100..=DAY_MS)),
    row("loglane.direct.writes", Kind::OneOf(&["auto", "on", "off"]), "Whether heavy loads are written past the journal and the page cache: the engine's setting `direct_writes`.",
        |o| o.engine("direct_writes"), |o, v| { o.engine_settings.insert("direct_writes", v.to_ascii_lowercase()); Some(()) }),
    row("loglane.mapped", Kind::OneOf(&["auto", "on", "off"]), "Whether small appends and reads go through mapped files: the engine's setting `mapped`.",
        |o| o.engine("mapped"), |o, v| { o.engine_settings.insert("mapped", v.to_ascii_lowercase()); Some(()) }),
    row("loglane.mapped.bytes.max", Kind::Long(0), "The most address space for mapped files: the engine's setting `mapped_bytes_max`.",
        |o| o.engine("mapped_bytes_max"), |o, v| o.set_engine("mapped_bytes_max", v, 0..=u64::MAX)),
    row("loglane.mappings.max", Kind::Int(0, 32_768), "The largest number of mappings of files: the engine's setting `mappings_max`.",
        |o| o.engine("mappings_max"), |o, v| o.set_engine("mappings_max", v, 0..=u64::MAX)),
    row("loglane.recycle.segments", Kind::OneOf(&["auto", "on", "off"]), "Whether a single broker reuses the files of deleted segments: the engine's setting `recycle_segments`.",
        |o| o.engine("recycle_segments"), |o, v| { o.engine_settings.insert("recycle_segments", v.to_ascii_lowercase()); Some(()) }),
    row("loglane.scrub.bytes.per.second", Kind::Long(0), "The broker checks all stored records for bit rot once a week, at this rate. With 0 it does not. In a cluster the default is 10000000, and damage is repaired from other replicas.",
        |o| o.scrub_bytes_per_s().to_string(), |o, v| o.set_engine("scrub_bytes_per_s", v, 0..=u64::MAX)),
    row("max.connection.creation.rate", SOME, "The largest number of clients that may connect in a second, on average over ten seconds. Others wait. `listener.name.LISTENER.max.connection.creation.rate` is the limit of one listener.",
        |o| count(o.connections_rate_max), |o, v| put_count(&mut o.connections_rate_max, v)),
    row("max.connections", SOME, "The largest number of clients that are connected at the same time. Others wait until one leaves. The broker keeps some descriptors for partitions, so `ulimit -n` is a limit too. `listener.name.LISTENER.max.connections` is the limit of one listener. With several listeners it does not hold for the inter-broker one.",
        |o| count(o.connections_max), |o, v| put_count(&mut o.connections_max, v)),
    row("max.connections.per.ip", SOME, "The largest number of connections from one address. The broker closes further ones.",
        |o| count(o.connections_of_address_max), |o, v| put_count(&mut o.connections_of_address_max, v)),
    row("max.connections.per.ip.overrides", Kind::HostCounts, "Hosts with another limit than max.connections.per.ip, such as `localhost:100,192.0.2.1:200`.",
        counts_of_hosts, put_counts_of_hosts),
    row("node.id", SOME, "The number of the broker in its cluster.",
        |o| o.node_id.to_string(), |o, v| put(&mut o.node_id, v)),
    row("num.partitions", COUNT, "The number of partitions of a new topic when the request gives none.",
        |o| o.partitions.to_string(), |o, v| put(&mut o.partitions, v)),
    row("offset.metadata.max.bytes", SOME, "The longest text that a client may store with an offset.",
        |o| o.offset_metadata_max.to_string(), |o, v| put(&mut o.offset_metadata_max, v)),
    row("offsets.retention.check.interval.ms", Kind::Long(1), "The broker looks for expired offsets this often.",
        |o| ms(o.offsets_check_interval), |o, v| put_ms(&mut o.offsets_check_interval, v, 1)),
    row("offsets.retention.minutes", COUNT, "The broker deletes the offsets of a group after this time without a use.",
        |o| (o.offsets_retention.as_secs() / 60).to_string(), |o, v| put_ms(&mut o.offsets_retention, v, 60_000)),
    row("offsets.topic.num.partitions", COUNT, "The number of partitions that `__consumer_offsets` gets when it is created.",
        |o| o.offsets_partitions.to_string(), |o, v| put(&mut o.offsets_partitions, v)),
    row("producer.id.expiration.ms", COUNT, "The broker forgets a producer this long after its last append.",
        |o| o.engine("producer_id_expiration_ms"), |o, v| o.set_engine("producer_id_expiration_ms", v, 1..=u64::MAX)),
    row("queued.max.request.bytes", Kind::Long(i64::MIN), "Requests in memory take at most this many bytes together. A single larger one is still accepted.",
        |o| o.requests_bytes_max.to_string(), put_queued),
    row("share.coordinator.state.topic.num.partitions", COUNT, "The number of partitions of __share_group_state when it is made.",
        |o| o.shares.state_partitions.to_string(), |o, v| put(&mut o.shares.state_partitions, v)),
    row("socket.request.max.bytes", COUNT, "The largest request that the broker accepts.",
        |o| o.request_bytes_max.to_string(), |o, v| put(&mut o.request_bytes_max, v)),
    row("transaction.max.timeout.ms", COUNT, "The longest timeout that a producer may ask for its transactions.",
        |o| ms(o.transaction_timeout_max), |o, v| put_ms(&mut o.transaction_timeout_max, v, 1)),
    row("transaction.state.log.num.partitions", COUNT, "The number of partitions that `__transaction_state` gets when it is created.",
        |o| o.transaction_log_partitions.to_string(), |o, v| put(&mut o.transaction_log_partitions, v)),
    row("transactional.id.expiration.ms", COUNT, "The broker forgets a transactional id after this time without a use.",
        |o| ms(o.transactional_id_expiration), |o, v| put_ms(&mut o.transactional_id_expiration, v, 1)),
];

/// Settings that have one value here, which tools ask for.
const FIXED: &[(&str, Kind, &str)] = &[
    ("default.replication.factor", COUNT, "1"),
    ("fetch.max.bytes", COUNT, "57671680"),
    ("offsets.topic.replication.factor", COUNT, "1"),
    ("process.roles", Kind::ListOf(&["broker", "controller"]), "broker,controller"),
    ("transaction.state.log.min.isr", COUNT, "1"),
    ("transaction.state.log.replication.factor", COUNT, "1"),
];

/// The value of such a setting for a broker of an Apache Kafka cluster, if it is another one there.
fn of_member(member: &Membership, name: &str) -> Option<String> {
    match name {
        "offsets.topic.replication.factor" => Some(member.offsets_replicas.to_string()),
        "default.replication.factor" => (member.replicas > 0).then(|| member.replicas.to_string()),
        "transaction.state.log.min.isr" => Some(member.transactions_in_sync.to_string()),
        "process.roles" => Some("broker".to_owned()),
        "transaction.state.log.replication.factor" => {
            Some(member.transactions_replicas.to_string())
        }
        _ => None,
    }
}

fn put<T: FromStr>(place: &mut T, value: &str) -> Option<()> {
    *place = value.parse().ok()?;
    Some(())
}

/// Kafka's largest number stands for no limit.
fn put_count(place: &mut usize, value: &str) -> Option<()> {
    put(place, value)?;
    if *place >= i32::MAX as usize {
        *place = usize::MAX;
    }
    Some(())
}

fn count(count: usize) -> String {
    count.min(i32::MAX as usize).to_string()
}

fn put_counts_of_hosts(options: &mut Options, value: &str) -> Option<()> {
    let counts =
        parts_of(value).map(|part| host_count(part).map(|(host, max)| (host.to_owned(), max)));
    options.connections_of_hosts_max = counts.collect::<Option<_>>()?;
    Some(())
}

fn counts_of_hosts(options: &Options) -> String {
    let counts = options.connections_of_hosts_max.iter();
    counts.map(|(host, max)| format!("{host}:{max}")).collect::<Vec<String>>().join(",")
}

fn put_ms(place: &mut Duration, value: &str, unit_ms: u64) -> Option<()> {
    *place = Duration::from_millis(value.parse::<u64>().ok()?.checked_mul(unit_ms)?);
    Some(())
}

/// −1, Kafka's default, leaves this broker's own limit.
fn put_queued(options: &mut Options, value: &str) -> Option<()> {
    if value == "-1" { Some(()) } else { put(&mut options.requests_bytes_max, value) }
}

/// Less than 0 is for ever, as with Kafka.
fn put_idle(options: &mut Options, value: &str) -> Option<()> {
    let ms = value.parse::<i64>().ok()?;
    options.connections_idle_max = u64::try_from(ms).map_or(Duration::MAX, Duration::from_millis);
    Some(())
}

/// Kafka's largest number stands for no limit, and the engine's 0.
fn put_cleaner_rate(options: &mut Options, value: &str) -> Option<()> {
    let rate = fraction(value).filter(|rate| *rate > 0.0)?;
    let bytes = format!("{:.0}", rate.ceil()).parse::<u64>().unwrap_or(0);
    options.set_engine("compaction_bytes_per_s", &bytes.to_string(), 0..=u64::MAX)
}

fn cleaner_rate(options: &Options) -> String {
    let rate = options.engine("compaction_bytes_per_s");
    if rate == "0" { format!("{:E}", f64::MAX) } else { rate }
}

fn idle_ms(duration: Duration) -> String {
    if duration == Duration::MAX { "-1".into() } else { ms(duration) }
}

fn ms(duration: Duration) -> String {
    duration.as_millis().to_string()
}

/// Sets what the broker is started with, by Kafka's name. True if it changes what the broker does; `None` for a name that
/// means nothing here.
pub(crate) fn set(options: &mut Options, name: &str, value: &str) -> Option<Result<bool, String>> {
    if let Some(row) = ROWS.iter().find(|row| row.name == name) {
        let value = match checked(row.name, row.kind, value) {
            Ok(value) => value,
            Err(why) => return Some(Err(why)),
        };
        let why =
            || format!("Invalid value {value} for configuration {name}: it is out of its range");
        return Some((row.set)(options, &value).ok_or_else(why).map(|()| true));
    }
    if let Some((_, _, fixed)) = FIXED.iter().find(|(known, ..)| *known == name) {
        return Some(Ok(value.trim() == *fixed));
    }
    if let Some(limit) =
        kafka::find(name).filter(|_| group_limits::names().any(|known| known == name))
    {
        return Some(limit.check(value).map(|value| {
            options.stated.insert(name.to_owned(), value);
            true
        }));
    }
    options.topic_defaults.set(name, value)
}

/// True for a setting that does something here, and is no default of topics.
pub(super) fn has(name: &str) -> bool {
    ROWS.iter().any(|row| row.name == name)
}

/// The limits for the settings of groups: where each comes from, its name and its value.
fn limits(options: &Options) -> impl Iterator<Item = (Source, &'static str, String)> {
    group_limits::names().filter_map(|name| {
        let source =
            if options.stated.contains_key(name) { Source::Broker } else { Source::Default };
        Some((source, name, group_limits::limit(options, name)?.to_string()))
    })
}

/// Sets what holds for one listener, by its place in [`Options::listeners`]. `None` for a name that means nothing here.
pub(crate) fn set_for(
    options: &mut Options,
    listener: usize,
    name: &str,
    value: &str,
) -> Option<Result<(), String>> {
    let limits = options.limits_of_listeners.entry(listener).or_default();
    let place = match name {
        "max.connections" => &mut limits.connections_max,
        "max.connection.creation.rate" => &mut limits.rate_max,
        _ => return None,
    };
    let row = ROWS.iter().find(|row| row.name == name)?;
    let value = checked(row.name, row.kind, value);
    Some(value.and_then(|value| put_count(place, &value).ok_or_else(|| format!("{name}: {value}"))))
}

/// The value as Kafka's own check of its type leaves it.
fn checked(name: &'static str, kind: Kind, value: &str) -> Result<String, String> {
    // In settings of brokers, Kafka takes such names in any case.
    let lower = matches!(kind, Kind::OneOf(_)).then(|| value.to_ascii_lowercase());
    let value = lower.as_deref().unwrap_or(value);
    Key { name, kind, default: "", of_broker: "", documentation: "" }.check(value)
}

/// Name, default and documentation of every setting of Kafka's brokers that does something here, for the reference.
#[must_use]
pub fn settings() -> Vec<(&'static str, String, &'static str)> {
    let defaults = Options::new("");
    let rows = ROWS.iter().map(|row| (row.name, (row.get)(&defaults), row.documentation));
    let of_topics = defaults.topic_defaults.of_broker().into_iter();
    let of_topics = of_topics.filter(|(_, key, ..)| !key.is_for_tools());
    let of_topics = of_topics.map(|(name, key, value, _)| (name, value, key.documentation));
    let limits =
        limits(&defaults).map(|(_, name, value)| (name, value, group_limits::documentation(name)));
    let mut all: Vec<_> = rows.chain(of_topics).chain(limits).collect();
    all.sort_unstable();
    all
}

/// Where a setting of the broker comes from, its name and its value.
pub(super) fn own(options: &Options, name: &str) -> Option<(Source, &'static str, String)> {
    let row = ROWS.iter().find(|row| row.name == name)?;
    let (source, value) = row.held(options, &Options::new(""));
    Some((source, row.name, value))
}

impl Row {
    fn held(&self, options: &Options, defaults: &Options) -> (Source, String) {
        let value = (self.get)(options);
        // Every broker has a number of its own.
        let is_default = value == (self.get)(defaults) && !self.name.ends_with(".id");
        (if is_default { Source::Default } else { Source::Broker }, value)
    }
}

/// The broker's settings, in the order of their names. Where it listens, and where clients are told to connect to, is only known when it
/// runs.
pub(crate) fn of_broker(options: &Options, listening: String, advertised: String) -> Vec<Setting> {
    let defaults = Options::new("");
    let dir = options.dir.canonicalize().unwrap_or_else(|_| options.dir.clone());
    let dir = dir.display().to_string();
    let more = options.membership.iter().flat_map(|member| &member.more_dirs);
    let dirs = more.fold(dir.clone(), |dirs, more| format!("{dirs},{}", more.display()));
    let text = Kind::OneOf(&[]).id();
    let list = Kind::ListOf(&[]).id();
    let mut all: Vec<Setting> = [
        ("advertised.listeners", list, advertised),
        ("listeners", list, listening),
        ("log.dir", text, dir),
        ("log.dirs", list, dirs),
    ]
    .into_iter()
    .map(|(name, type_id, value)| setting(name, type_id, value, Source::Broker))
    .collect();
    all.extend(ROWS.iter().map(|row| {
        let (source, value) = row.held(options, &defaults);
        let documentation = row.documentation;
        Setting { documentation, ..setting(row.name, row.kind.id(), value, source) }
    }));
    all.extend(FIXED.iter().map(|(name, kind, value)| {
        let given = options.membership.as_ref().and_then(|member| of_member(member, name));
        let source = if given.is_some() { Source::Broker } else { Source::Default };
        setting(name, kind.id(), given.unwrap_or_else(|| (*value).to_owned()), source)
    }));
    all.extend(
        limits(options).map(|(source, name, value)| setting(name, COUNT.id(), value, source)),
    );
    // Topics have these where they have no settings of their own.
    let of_topics = options.topic_defaults.of_broker().into_iter();
    all.extend(of_topics.map(|(name, key, value, source)| Setting {
        documentation: key.documentation,
        ..setting(name, key.kind.id(), value, source)
    }));
    for setting in all.iter_mut().filter(|setting| options.provided.has(setting.name)) {
        (setting.value, setting.synonyms) = (None, Vec::new());
    }
    all.sort_by_key(|setting| setting.name);
    all
}

fn setting(name: &'static str, type_id: i8, value: String, source: Source) -> Setting {
    let synonyms = vec![(source, name, value.clone())];
    let value = Some(value);
    Setting { name, value, type_id, source, is_read_only: true, documentation: "", synonyms }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_reads_what_it_writes() {
        for row in ROWS {
            let mut options = Options::new("");
            let value = match row.kind {
                Kind::Truth => "false",
                Kind::ListOf(allowed) | Kind::OneOf(allowed) => allowed[1],
                Kind::HostCounts => "localhost:4321,::1:0",
                _ => "4321",
            };
            assert_eq!(set(&mut options, row.name, value), Some(Ok(true)), "{}", row.name);
            assert_eq!((row.get)(&options), value, "{}", row.name);
            if !matches!(row.kind, Kind::Text) {
                let wrong = set(&mut options, row.name, "x").unwrap().unwrap_err();
                assert!(wrong.contains(row.name), "{wrong}");
            }
        }
        assert!(ROWS.is_sorted_by(|a, b| a.name < b.name));
    }

    #[test]
    fn what_has_one_value_here_changes_nothing() {
        let mut options = Options::new("");
        assert_eq!(set(&mut options, "default.replication.factor", "1"), Some(Ok(true)));
        assert_eq!(set(&mut options, "default.replication.factor", "3"), Some(Ok(false)));
        assert_eq!(set(&mut options, "num.io.threads", "8"), None);
    }
}
