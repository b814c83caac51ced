//! Replication throttles, such as `follower.replication.throttled.rate` (Kafka's `ReplicationQuotaManager`). They apply only to replicas outside the
//! ISR, so that a throttle never shrinks it.

#![forbid(unsafe_code)]

use super::Image;
use crate::configs::resource::{BROKER, TOPIC};
use crate::runtime;
use crate::sync::Mutex;
use std::time::Instant;

/// One side of replication.
pub(crate) struct Throttle {
    broker: String,
    /// Names of settings.
    rate: &'static str,
    replicas: &'static str,
    used: Mutex<Used>,
}

/// Bytes that may still be sent, or were sent too many.
struct Used {
    left: f64,
    at: Instant,
}

impl Throttle {
    /// For what a broker copies from leaders.
    pub(crate) fn of_follower(broker: i32) -> Throttle {
        let rate = "follower.replication.throttled.rate";
        Throttle::new(broker, rate, "follower.replication.throttled.replicas")
    }

    /// For what followers copy from a broker.
    pub(crate) fn of_leader(broker: i32) -> Throttle {
        let rate = "leader.replication.throttled.rate";
        Throttle::new(broker, rate, "leader.replication.throttled.replicas")
    }

    fn new(broker: i32, rate: &'static str, replicas: &'static str) -> Throttle {
        let used = Mutex::new(Used { left: 0.0, at: runtime::now() });
        Throttle { broker: broker.to_string(), rate, replicas, used }
    }

    /// Whether the throttle applies to a replica.
    pub(crate) fn is_for(&self, image: &Image, topic: &str, partition: i32) -> bool {
        let settings = image.policies.settings.get(&(TOPIC, topic.to_owned()));
        let replicas = settings.and_then(|settings| settings.get(self.replicas));
        replicas.is_some_and(|replicas| {
            replicas.split(',').any(|one| match one.trim().split_once(':') {
                Some((number, broker)) => broker == self.broker && number.parse() == Ok(partition),
                None => one.trim() == "*",
            })
        })
    }

    /// Whether more was sent than the limit lets through.
    pub(crate) fn is_used_up(&self, image: &Image) -> bool {
        let (mut used, now) = (self.used.lock(), runtime::now());
        let Some(rate) = self.rate(image) else {
            // Bytes that were sent without a limit do not count against a later one.
            *used = Used { left: 0.0, at: now };
            return false;
        };
        let earned = now.duration_since(used.at).as_secs_f64() * rate;
        // What is not used within a second is lost.
        (used.left, used.at) = ((used.left + earned).min(rate), now);
        used.left < 0.0
    }

    /// Counts bytes of replicas that the throttle applies to.
    pub(crate) fn use_up(&self, bytes: usize) {
        self.used.lock().left -= bytes as f64;
    }

    /// Bytes in a second. What is set for this broker wins over what is set for all.
    fn rate(&self, image: &Image) -> Option<f64> {
        let settings = &image.policies.settings;
        let set = [self.broker.as_str(), ""]
            .into_iter()
            .find_map(|broker| settings.get(&(BROKER, broker.to_owned()))?.get(self.rate));
        set?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::sync::Arc;

    fn image(settings: &[(i8, &str, &str, &str)]) -> Image {
        let mut image = Image::default();
        let policies = Arc::make_mut(&mut image.policies);
        for (kind, of, name, value) in settings {
            let all = policies.settings.entry((*kind, (*of).to_owned()));
            all.or_insert_with(BTreeMap::new).insert((*name).to_owned(), (*value).to_owned());
        }
        image
    }

    #[test]
    fn a_limit_holds_for_the_replicas_that_it_names() {
        let throttle = Throttle::of_follower(3);
        let name = "follower.replication.throttled.replicas";
        let image = image(&[(TOPIC, "t", name, "0:3,1:2"), (TOPIC, "u", name, "*")]);
        let held = [("t", 0), ("t", 1), ("u", 9), ("v", 0)];
        let held = held.map(|(topic, number)| throttle.is_for(&image, topic, number));
        assert_eq!(held, [true, false, true, false]);
    }

    #[test]
    fn more_than_the_rate_has_to_wait() {
        let throttle = Throttle::of_follower(3);
        let rate = "follower.replication.throttled.rate";
        throttle.use_up(1 << 20);
        assert!(!throttle.is_used_up(&image(&[])), "there is no limit");
        let slow = image(&[(BROKER, "3", rate, "1000"), (BROKER, "", rate, "1000000000000")]);
        assert!(!throttle.is_used_up(&slow), "these bytes went before the limit was set");
        throttle.use_up(1 << 20);
        assert!(throttle.is_used_up(&slow));
        let for_all = image(&[(BROKER, "", rate, "1000000000000")]);
        while throttle.is_used_up(&for_all) {
            std::thread::yield_now();
        }
    }
}
