//! A fetch from partitions that are not open yet. Other threads open them. Records of the others go out meanwhile.

#![forbid(unsafe_code)]

use super::{CachedPartition, Fetch, Lookup, PartitionResult};
use crate::security::Access;
use crate::sync::Mutex;
use crate::topics::{Topic, TopicKey, Topics};
use loglane_protocol::ResponseError as Code;
use std::sync::Arc;
use std::time::Duration;

/// A fetch that has no records yet waits at least so long for a partition that is being opened. Clients wait for 30 seconds.
const WAIT_MIN: Duration = Duration::from_secs(5);

/// What a partition is told with while it is not open: clients ask again soon.
pub(super) const NOT_OPEN: Code = Code::NotLeaderOrFollower;

/// Those of a session's partitions that have to be opened.
pub(super) fn of_session<'a>(
    topics: &Topics,
    wanted: impl Iterator<Item = &'a CachedPartition>,
) -> Vec<(Arc<Topic>, i32)> {
    let closed = wanted.filter(|wanted| wanted.is_closed());
    let find =
        |wanted: &CachedPartition| topics.find(TopicKey::of(&wanted.topic, wanted.topic_id)).ok();
    closed.filter_map(|wanted| Some((find(wanted)?, wanted.number))).collect()
}

impl Fetch {
    /// Answers with the records or errors of the partitions that are open. If there are none, it waits until another partition is
    /// open, or until one has records.
    pub(super) fn answer_beside(
        self,
        closed: Vec<(Arc<Topic>, i32)>,
        access: Access,
        bytes_min: u64,
        wait: Duration,
    ) {
        let Some(found) = self.read_all() else {
            return self.on_disk(move |fetch| fetch.answer_beside(closed, access, bytes_min, wait));
        };
        let broker = Arc::clone(&self.broker);
        let has_news = |(found, wanted): (&PartitionResult, &CachedPartition)| {
            !wanted.is_closed() && (found.bytes() > 0 || found.is_urgent())
        };
        if found.iter().zip(self.session.active()).any(has_news) {
            self.send(found);
            for (topic, number) in closed {
                broker.replicas.with_open(&topic, number, |_| {});
            }
            return;
        }
        let (wait_max, isolation) = (wait.max(WAIT_MIN), self.isolation);
        let woken = self.long_poll(&self.interests(), bytes_min.max(1), wait_max);
        let outbox = Arc::clone(self.answer.outbox());
        let waiting = Arc::new(Mutex::new(Some((self, access))));
        let go_on = move || {
            let waiting = waiting.lock().take();
            let Some((mut fetch, access)) = waiting else { return };
            outbox.run(move || {
                fetch.may_wait = false;
                let (broker, reader) = (&fetch.broker, &fetch.reader);
                fetch.session.refresh(&Lookup { broker, access: &access, reader, isolation });
                fetch.answer_or_wait(bytes_min, wait);
            });
        };
        broker.timers.run_in(wait_max, go_on.clone());
        if let Ok(woken) = woken {
            let go_on = go_on.clone();
            woken.on_ready(move |_| go_on());
        }
        for (topic, number) in closed {
            let go_on = go_on.clone();
            broker.replicas.with_open(&topic, number, move |_| go_on());
        }
    }
}
