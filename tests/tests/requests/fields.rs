//! What random requests have in their fields: mostly what a client could send, so that the broker does something with them, and among
//! it what no client sends.

use bytes::Bytes;
use loglane::Uuid;
use loglane::format::{BatchBuilder, Codec};
use loglane_protocol::{Choose, StrBytes};
use loglane_tests::Random;

pub(crate) const TOPICS: [&str; 3] = ["first", "second", "third"];
pub(crate) const INTERNAL: [&str; 2] = ["__consumer_offsets", "__transaction_state"];
const GROUPS: [&str; 4] = ["readers", "writers", "transfer", "first"];
const SETTINGS: [&str; 8] = [
    "retention.ms",
    "cleanup.policy",
    "segment.bytes",
    "compression.type",
    "min.insync.replicas",
    "consumer.session.timeout.ms",
    "producer_byte_rate",
    "consumer_byte_rate",
];
/// Words that some API knows, or that are nearly one.
const WORDS: [&str; 24] = [
    "1",
    "-1",
    "0",
    "1048576",
    "compact",
    "delete",
    "lz4",
    "zstd",
    "range",
    "uniform",
    "consumer",
    "connect",
    "user",
    "client-id",
    "ip",
    "User:alice",
    "User:*",
    "*",
    "Empty",
    "Ongoing",
    "PLAIN",
    "SCRAM-SHA-256",
    "transaction.version",
    "metadata.version",
];
/// What breaks names, paths, patterns, lists and lines of logs.
const ODD_TEXT: [&str; 14] = [
    "",
    ".",
    "..",
    "/",
    "../../x",
    "a\0b",
    "a\nb",
    "é\u{202e}",
    "((((",
    "(a*)*b{1000}",
    "[",
    "a,b;c=d",
    "%s%n",
    "9999999999999999999",
];
const ODD_NUMBERS: [i64; 16] = [
    0,
    -1,
    -2,
    1,
    i8::MAX as i64,
    i8::MIN as i64,
    i16::MAX as i64,
    i16::MIN as i64,
    i32::MAX as i64,
    i32::MAX as i64 - 1,
    i32::MIN as i64,
    i32::MIN as i64 + 1,
    i64::MAX,
    i64::MAX - 1,
    i64::MIN,
    i64::MIN + 1,
];
/// What a consumer says of itself when it joins a group: that it wants the topic `first`.
const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x05first\xff\xff\xff\xff";
/// Most elements that all arrays of a message have together, apart from a few.
const ELEMENTS: usize = 20_000;

/// The fields of one message after the other.
pub(crate) struct Fields {
    pub(crate) random: Random,
    /// One field in so many has an odd value.
    pub(crate) odd: u64,
    /// Elements that the arrays of this message may still have.
    pub(crate) elements: usize,
    /// The topics that are there.
    pub(crate) topic_ids: Vec<Uuid>,
    /// A producer that the broker knows.
    pub(crate) producer_id: i64,
    /// The member that the broker has named last.
    pub(crate) member_id: String,
}

impl Fields {
    pub(crate) fn new(random: Random) -> Fields {
        let (topic_ids, member_id) = (Vec::new(), String::new());
        Fields { random, odd: 1, elements: 0, topic_ids, producer_id: 0, member_id }
    }

    /// Begins a message, of which one field in so many has an odd value.
    pub(crate) fn begin(&mut self, odd: u64) {
        (self.odd, self.elements) = (odd, ELEMENTS);
    }

    fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.below(all.len() as u64) as usize]
    }

    fn is_odd(&mut self) -> bool {
        self.random.one_in(self.odd)
    }

    fn odd_text(&mut self) -> String {
        match self.random.below(8) {
            // Not in each element of a long array: that would be a request of a GB.
            0 if self.elements > ELEMENTS / 2 => "x".repeat(self.one_of(&[249, 250, 0x7fff])),
            // So few that their number says nothing about the memory for a name.
            1 | 2 => format!("name-{}", self.random.below(500)),
            _ => self.one_of(&ODD_TEXT).to_owned(),
        }
    }

    fn batch(&mut self) -> Vec<u8> {
        let codec = self.one_of(&Codec::ALL);
        let mut batch = BatchBuilder::new(codec);
        if self.random.one_in(2) {
            let (epoch, sequence) = (self.random.below(2) as i16, self.random.below(4) as i32);
            batch.producer(self.producer_id, epoch, sequence);
            batch.transactional(self.random.one_in(2));
        }
        for i in 0..=self.random.below(3) {
            batch.append(1_700_000_000_000 + i as i64, Some(b"key"), Some(b"value"), &[]).unwrap();
        }
        let mut bytes = batch.build().unwrap();
        if self.is_odd() {
            self.random.damage(&mut bytes);
        }
        bytes
    }
}

impl Choose for Fields {
    fn is_default(&mut self, _field: &'static str) -> bool {
        self.random.one_in(8)
    }

    fn is_null(&mut self, _field: &'static str) -> bool {
        self.random.one_in(4)
    }

    fn number(&mut self, field: &'static str) -> i64 {
        if self.is_odd() {
            let any = (self.random.below(1 << 32) << 32 | self.random.below(1 << 32)).cast_signed();
            return if self.random.one_in(4) { any } else { self.one_of(&ODD_NUMBERS) };
        }
        match field {
            "producer_id" => self.producer_id,
            "replication_factor" | "acks" => self.one_of(&[-1, 1]),
            "session_timeout_ms" => 6_000,
            "max_bytes" | "partition_max_bytes" => 1 << 20,
            _ if field.ends_with("_ms") => self.one_of(&[0, 1, 10, 1_000]),
            _ if field.contains("epoch") || field.contains("offset") => self.one_of(&[-1, 0, 1, 2]),
            _ => self.random.below(5) as i64,
        }
    }

    fn uuid(&mut self, _field: &'static str) -> Uuid {
        let any = Uuid::from_u64_pair(self.random.below(u64::MAX), self.random.below(u64::MAX));
        if self.is_odd() || self.topic_ids.is_empty() {
            return self.one_of(&[Uuid::nil(), Uuid::max(), any]);
        }
        let at = self.random.below(self.topic_ids.len() as u64) as usize;
        self.topic_ids[at]
    }

    fn text(&mut self, field: &'static str) -> StrBytes {
        let text = match field {
            _ if self.is_odd() => self.odd_text(),
            "member_id" => self.member_id.clone(),
            _ if field.contains("group")
                || field.contains("transactional")
                || field.contains("key") =>
            {
                self.one_of(&GROUPS).to_owned()
            }
            _ => match self.random.below(8) {
                0..4 => self.one_of(&TOPICS).to_owned(),
                4 => self.one_of(&INTERNAL).to_owned(),
                5 => self.one_of(&SETTINGS).to_owned(),
                _ => self.one_of(&WORDS).to_owned(),
            },
        };
        StrBytes::from_string(text)
    }

    fn bytes(&mut self, field: &'static str) -> Bytes {
        match field {
            "records" => self.batch().into(),
            _ if self.is_odd() => {
                let length = self.one_of(&[0, 1, 10, 100_000]);
                (0..length).map(|_| self.random.below(256) as u8).collect()
            }
            _ => Bytes::from_static(SUBSCRIPTION),
        }
    }

    fn count(&mut self, _field: &'static str) -> usize {
        let count = match self.is_odd() && self.random.one_in(50) {
            true => self.random.below(self.elements as u64 + 1),
            false => self.one_of(&[0, 1, 1, 1, 2, 3]),
        };
        self.elements = self.elements.saturating_sub(count as usize);
        count as usize
    }
}
