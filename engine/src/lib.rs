//! Loglane: a storage engine for partitioned, append-only logs on Kafka's own files.
//!
//! To logs what RocksDB is to keys: brokers, queues, event stores and Raft systems embed it instead
//! of writing a log. A data directory is a Kafka 4.3.1 log directory; record batches are stored as
//! clients send them, and fetched as file ranges that go out by sendfile.
//!
//! ```
//! use loglane::{AppendOptions, Config, Engine};
//!
//! # let dir = tempfile::tempdir()?;
//! let engine = Engine::open(Config::new(dir.path()))?;
//! let greetings = engine.open_topic("greetings", 1)?.remove(0);
//! greetings.append_records(["one", "two", "three"], AppendOptions::durable())?;
//! for record in greetings.records(0) {
//!     println!("{}", record?.value_text());
//! }
//! engine.close()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Begin with [`Engine`], and [`Partition`] for what can be done with a log. A program that handles batches as they are on
//! the wire, such as a broker, uses [`Partition::append`] and [`Partition::fetch`], which gives a [`Lease`] to send by
//! sendfile, and the module [`mod@format`].
//!
//! ```
//! use loglane::{AppendOptions, Config, Engine, FetchOptions, Offset};
//! use loglane::format::{BatchBuilder, Codec};
//!
//! # let dir = tempfile::tempdir()?;
//! # let engine = Engine::open(Config::new(dir.path()))?;
//! # let partition = engine.create_topic("t", 1)?.remove(0);
//! let mut batch = BatchBuilder::new(Codec::Lz4);
//! batch.append(1_700_000_000_000, Some(b"key"), Some(b"value"), &[])?;
//! partition.append(batch.finish()?, AppendOptions::durable())?;
//! let lease = partition.fetch(Offset(0), &FetchOptions::default())?;
//! let mut socket = std::fs::File::create(dir.path().join("in-place-of-a-socket"))?;
//! assert_eq!(lease.send(&mut socket, 0)?, lease.bytes());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | module | what it is |
//! |---|---|
//! | `engine`, `partition`, `view` | the public front: a directory, a handle on a partition, a read-only look |
//! | `shard` | one thread, its partitions, its mailbox, its lane |
//! | `log` | one partition: segments and offsets; append, roll, sync, fetch |
//! | `segment` | one segment: file, lock-free index, walk |
//! | [`mod@format`] | record batches: bytes in, bytes out |
//! | `state` | values of partitions and cursors of consumer groups: one file, durable through the journal |
//! | `hosted` | durability for logs whose segments the host writes itself |
//! | `recovery`, `checkpoint`, `checkpointer` | open after a crash, Kafka's text files, when they are written |
//! | `schedule` | background work: when each job is due, and the thread that does it |
//! | `settings`, `retention` | what is stored of topics; what may be deleted, pins, why a segment is still here |
//! | `snapshot`, `backup` | the whole directory at one instant, and a copy of that |
//! | `scrub` | reads all that is stored, slowly, and checks it |
//! | `compaction` | of each key the newest record stays |
//! | [`inspect`] | a look into the files of a log: walk, index checks, verify |
//! | [`io`] | the disk behind one trait: io_uring, plain calls |
//!
//! docs/DESIGN.md follows an append and a fetch through them; docs/FORMAT.md has every byte.

#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::indexing_slicing,
        clippy::cast_possible_truncation,
        reason = "a test that meets the unexpected should panic"
    )
)]

mod backup;
mod callback;
mod checkpoint;
mod checkpointer;
mod compaction;
mod config;
mod deleter;
mod dir_fence;
mod engine;
mod error;
mod events;
mod file_locks;
mod folders;
pub mod format;
mod hosted;
mod hosts;
pub mod inspect;
pub mod io;
mod journal;
mod kv;
mod log;
mod longpoll;
mod membership;
mod memory;
mod offset;
mod partition;
mod planted;
mod presence;
mod producers;
mod records;
mod recovery;
mod registry;
mod retention;
mod schedule;
mod scrub;
mod segment;
mod session;
mod settings;
mod shard;
mod shared_vec;
#[cfg(test)]
mod sim;
#[cfg(test)]
mod skip;
mod snapshot;
mod space;
mod sync;
mod topic;
mod topic_changes;
mod unlink;
mod view;
mod watch_set;

pub use backup::{BranchSync, Branched};
pub use bytes::Bytes;
pub use checkpoint::{parse_topic_id, topic_id_text};
pub use compaction::{CompactionRun, CompactionStatus, LatestRecord};
pub use config::{
    CleanupPolicy, Config, EngineOptions, HighWatermark, PartitionConfig, RetentionClock,
    SettingsChange,
};
#[cfg(feature = "fault-injection")]
#[doc(hidden)]
pub use engine::simulation;
pub use engine::{Engine, EngineStat, Polled, Poller, RetentionRound};
pub use error::{CODES, Error, ProducerFault, Result};
pub use events::{Event, EventKind, EventsRead};
pub use format::NewRecord;
pub use hosted::{HostedLog, LogPlace, SegmentJournal, SegmentJournalConfig, SegmentJournalStat};
pub use kv::{
    CURSOR_METADATA_MAX, Cursor, GROUP_NAME_MAX, KEY_BYTES_MAX, StateDamage, VALUE_BYTES_MAX,
};
#[doc(hidden)]
pub use kv::{Cut, Handover};
pub use log::{FetchOptions, Isolation, Lease, LeaseRange, ListedOffset, OffsetQuery, Verify};
pub use longpoll::{Disarm, Woken};
pub use membership::Membership;
pub use memory::EngineMemory;
pub use offset::{FilePosition, LeaderEpoch, Offset};
pub use partition::{
    AppendOptions, Appender, AppenderOptions, Appends, ClientBatch, DamageTruncation, FdSource,
    Partition, PartitionStat, Reached, ToAppend, Watched,
};
pub use producers::{AbortedTransaction, ProducerState, TransactionMarker, TransactionOutcome};
pub use records::{LeaseRecords, Records, StoredRecord, ViewRecords};
pub use recovery::RecoveryReport;
pub use retention::{
    DeleteReason, Deleted, Explanation, KeptBy, Pin, PinId, RetentionStat, SegmentExplanation,
};
pub use scrub::{ScrubReport, ScrubStatus};
pub use segment::DamagedRange;
pub use shard::{
    AppendInfo, Completion, CompletionQueue, CompletionSink, Durability, Mark, Pending, Receipt,
    awaiting, spin_until,
};
pub use topic::{CLUSTER_METADATA_TOPIC, TOPIC_NAME_MAX, TopicPartition};
pub use uuid::Uuid;
pub use view::{PartitionView, View};
pub use watch_set::{Watch, WatchSet};
