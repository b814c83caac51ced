//! Another broker, which leads one partition with the log that a test gives it.

use super::node::{self, Asked, written};
use bytes::BytesMut;
use loglane::format::{BatchBuilder, Codec, stamp};
use loglane_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use loglane_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use loglane_protocol::messages::*;
use loglane_protocol::{Message, ResponseError as Code};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// What ListOffsets has in place of a timestamp for the end of a log.
pub(crate) const LATEST: i64 = -1;

/// It lasts as long as the process.
pub(crate) struct Leader {
    pub(crate) port: u16,
    log: Arc<Mutex<Log>>,
}

#[derive(Default)]
pub(crate) struct Log {
    /// One batch for each record.
    batches: Vec<Vec<u8>>,
    pub(crate) high_watermark: i64,
    /// The offset of each fetch so far.
    pub(crate) fetches: Vec<i64>,
}

impl Leader {
    pub(crate) fn start() -> Leader {
        let log = Arc::<Mutex<Log>>::default();
        let apis = [(ApiKey::ApiVersions, 4), (ApiKey::Fetch, 18), (ApiKey::ListOffsets, 11)];
        let served = Arc::clone(&log);
        let port = node::listen(node::versions(&apis), move |asked| {
            // The follower asks again at once.
            std::thread::sleep(Duration::from_millis(5));
            served.lock().unwrap().respond(asked)
        });
        Leader { port, log }
    }

    pub(crate) fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap()
    }
}

impl Log {
    pub(crate) fn append(&mut self, leader_epoch: i32, value: &str) {
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(1_700_000_000_000, None, Some(value.as_bytes()), &[]).unwrap();
        let mut batch = batch.build().unwrap();
        stamp(&mut batch, self.end(), leader_epoch);
        self.batches.push(batch);
    }

    pub(crate) fn truncate(&mut self, end: usize) {
        self.batches.truncate(end);
    }

    fn end(&self) -> i64 {
        self.batches.len().try_into().unwrap()
    }

    fn respond(&mut self, (key, version, mut request): Asked) -> BytesMut {
        let request = &mut request;
        match key {
            ApiKey::Fetch => {
                written(&self.fetch(&Message::decode(request, version).unwrap()), version)
            }
            _ => written(&self.list(&Message::decode(request, version).unwrap()), version),
        }
    }

    /// It names no diverging epoch, like a leader whose log does not have the last epoch of the follower.
    fn fetch(&mut self, request: &FetchRequest) -> FetchResponse {
        let (topic_id, from) =
            (request.topics[0].topic_id, request.topics[0].partitions[0].fetch_offset);
        self.fetches.push(from);
        let data = PartitionData::default().with_log_start_offset(0);
        let data = match self.batches.get(from.try_into().unwrap()..) {
            Some(batches) => data
                .with_records(Some(batches.concat().into()))
                .with_high_watermark(self.high_watermark),
            None => data.with_error_code(Code::OffsetOutOfRange.code()),
        };
        let topic = FetchableTopicResponse::default().with_topic_id(topic_id);
        FetchResponse::default().with_responses(vec![topic.with_partitions(vec![data])])
    }

    fn list(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let asked = &request.topics[0];
        let offset = if asked.partitions[0].timestamp == LATEST { self.end() } else { 0 };
        let found = ListOffsetsPartitionResponse::default().with_offset(offset);
        let topic = ListOffsetsTopicResponse::default().with_name(asked.name.clone());
        ListOffsetsResponse::default().with_topics(vec![topic.with_partitions(vec![found])])
    }
}
