//! The server-side assignors `uniform` and `range` (Kafka's `UniformAssignor` and `RangeAssignor`).

#![forbid(unsafe_code)]

use super::member::Assignment;
use crate::configs::Assignor;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;

/// How often `uniform` tries to even out what members with different topics have. Each time halves about what is uneven.
const ROUNDS: usize = 16;

/// A member as the assignors see it.
pub(super) struct Subscriber<'a> {
    pub(super) id: &'a StrBytes,
    pub(super) instance: Option<&'a StrBytes>,
    pub(super) topics: Arc<BTreeSet<Uuid>>,
    /// What it should have had until now.
    pub(super) target: &'a Assignment,
}

impl Assignor {
    /// A target for each reader, in their order. `counts` has the partitions of all their topics.
    pub(super) fn assign(
        self,
        subscribers: &[Subscriber<'_>],
        counts: &BTreeMap<Uuid, i32>,
    ) -> Vec<Assignment> {
        match self {
            Assignor::Uniform => uniform(subscribers, counts),
            Assignor::Range => range(subscribers, counts),
        }
    }
}

/// Who reads each topic, by their places.
fn by_topic(subscribers: &[Subscriber<'_>]) -> BTreeMap<Uuid, Vec<usize>> {
    let mut topics: BTreeMap<Uuid, Vec<usize>> = BTreeMap::new();
    for (place, subscriber) in subscribers.iter().enumerate() {
        for topic in subscriber.topics.iter() {
            topics.entry(*topic).or_default().push(place);
        }
    }
    topics
}

fn range(subscribers: &[Subscriber<'_>], counts: &BTreeMap<Uuid, i32>) -> Vec<Assignment> {
    let mut targets = vec![Assignment::new(); subscribers.len()];
    let order = |place: &usize| {
        let subscriber = subscribers.get(*place);
        // Static members come first: they keep their places when they start anew.
        subscriber
            .map(|subscriber| (subscriber.instance.is_none(), subscriber.instance, subscriber.id))
    };
    for (topic, mut places) in by_topic(subscribers) {
        places.sort_by_key(order);
        let count = counts.get(&topic).copied().unwrap_or(0);
        let members = i32::try_from(places.len()).unwrap_or(i32::MAX);
        let (each, more) = (count / members, count % members);
        let mut next = 0;
        for (place, index) in places.into_iter().zip(0..) {
            let end = next + each + i32::from(index < more);
            if let Some(target) = targets.get_mut(place).filter(|_| next < end) {
                target.insert(topic, (next..end).collect());
            }
            next = end;
        }
    }
    targets
}

fn uniform(subscribers: &[Subscriber<'_>], counts: &BTreeMap<Uuid, i32>) -> Vec<Assignment> {
    let mut pools = pools(subscribers, counts);
    let mut loads = vec![0; subscribers.len()];
    for share in pools.iter().flat_map(|pool| &pool.shares) {
        add(&mut loads, share.place, share.assignment.len());
    }
    pools.iter_mut().for_each(|pool| pool.hand_out(&mut loads));
    for _ in 0..ROUNDS {
        let moved = pools.iter_mut().map(|pool| pool.even_out(&mut loads));
        if moved.filter(|has_moved| *has_moved).count() == 0 {
            break;
        }
    }
    let mut targets = vec![Assignment::new(); subscribers.len()];
    for share in pools.into_iter().flat_map(|pool| pool.shares) {
        if let Some(target) = targets.get_mut(share.place) {
            for (topic, partition) in share.assignment {
                target.entry(topic).or_default().insert(partition);
            }
        }
    }
    targets
}

/// Partitions of topics that the same members read, so that it does not matter who gets which.
struct Pool {
    shares: Vec<Share>,
    free: Vec<(Uuid, i32)>,
}

/// What one of them has.
struct Share {
    place: usize,
    assignment: Vec<(Uuid, i32)>,
}

/// All partitions, with those who should have had them until now.
fn pools(subscribers: &[Subscriber<'_>], counts: &BTreeMap<Uuid, i32>) -> Vec<Pool> {
    let mut topics: BTreeMap<Vec<usize>, Vec<Uuid>> = BTreeMap::new();
    for (topic, places) in by_topic(subscribers) {
        topics.entry(places).or_default().push(topic);
    }
    let pools = topics.into_iter().map(|(places, topics)| {
        let shares = places.into_iter().map(|place| Share { place, assignment: Vec::new() });
        let mut pool = Pool { shares: shares.collect(), free: Vec::new() };
        for topic in topics {
            let count = counts.get(&topic).copied().unwrap_or(0);
            let mut is_free = vec![true; usize::try_from(count).unwrap_or(0)];
            for share in &mut pool.shares {
                let target = subscribers
                    .get(share.place)
                    .and_then(|subscriber| subscriber.target.get(&topic));
                for partition in target.into_iter().flatten() {
                    let place = usize::try_from(*partition).unwrap_or(usize::MAX);
                    if let Some(free @ true) = is_free.get_mut(place) {
                        *free = false;
                        share.assignment.push((topic, *partition));
                    }
                }
            }
            let free = (0..).zip(is_free).filter(|(_, is_free)| *is_free);
            pool.free.extend(free.map(|(partition, _)| (topic, partition)));
        }
        pool
    });
    let mut pools: Vec<Pool> = pools.collect();
    // Those that few members can take go first.
    pools.sort_by_key(|pool| pool.shares.len());
    pools
}

fn add(loads: &mut [usize], place: usize, count: usize) {
    if let Some(load) = loads.get_mut(place) {
        *load += count;
    }
}

impl Pool {
    /// Gives what nobody has to those who have least.
    fn hand_out(&mut self, loads: &mut [usize]) {
        let load = |place: usize| loads.get(place).copied().unwrap_or(0);
        let shares = self.shares.iter().enumerate();
        let mut least: BinaryHeap<_> =
            shares.map(|(index, share)| Reverse((load(share.place), index))).collect();
        for part in std::mem::take(&mut self.free) {
            let Some(Reverse((load, index))) = least.pop() else { return };
            if let Some(share) = self.shares.get_mut(index) {
                share.assignment.push(part);
                add(loads, share.place, 1);
            }
            least.push(Reverse((load + 1, index)));
        }
    }

    /// Moves partitions from who has most to who has least, until they differ by one at most.
    fn even_out(&mut self, loads: &mut [usize]) -> bool {
        let load = |place: usize| loads.get(place).copied().unwrap_or(0);
        let shares = self.shares.iter().enumerate();
        let mut order: BTreeSet<_> =
            shares.map(|(index, share)| (load(share.place), index)).collect();
        let mut has_moved = false;
        while let (Some((least, to)), Some((most, from))) = (order.pop_first(), order.pop_last()) {
            if most < least + 2 {
                break;
            }
            let given = self.shares.get_mut(from);
            let given = given.and_then(|share| Some((share.place, share.assignment.pop()?)));
            let Some((giver, part)) = given else {
                // It has its load from other topics, and is out.
                order.insert((least, to));
                continue;
            };
            if let Some(load) = loads.get_mut(giver) {
                *load -= 1;
            }
            if let Some(share) = self.shares.get_mut(to) {
                share.assignment.push(part);
                add(loads, share.place, 1);
            }
            order.extend([(least + 1, to), (most - 1, from)]);
            has_moved = true;
        }
        has_moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Uuid = Uuid::from_u128(1);
    const B: Uuid = Uuid::from_u128(2);

    /// Members 0, 1, ... read these topics, and had these targets.
    fn assign(
        how: Assignor,
        members: &[(&[Uuid], &Assignment)],
        counts: &[(Uuid, i32)],
    ) -> Vec<Assignment> {
        let ids: Vec<StrBytes> =
            (0..members.len()).map(|id| StrBytes::from_string(id.to_string())).collect();
        let subscribers = members.iter().zip(&ids).map(|((topics, target), id)| {
            let topics = Arc::new(topics.iter().copied().collect());
            Subscriber { id, instance: None, topics, target }
        });
        let targets =
            how.assign(&subscribers.collect::<Vec<_>>(), &counts.iter().copied().collect());
        let mut all: Vec<_> = targets.iter().flat_map(each).collect();
        all.sort_unstable();
        let wanted = counts.iter().flat_map(|(topic, count)| (0..*count).map(|p| (*topic, p)));
        assert_eq!(all, wanted.collect::<Vec<_>>(), "each partition has one owner");
        targets
    }

    fn each(assignment: &Assignment) -> impl Iterator<Item = (Uuid, i32)> {
        assignment.iter().flat_map(|(topic, all)| all.iter().map(|partition| (*topic, *partition)))
    }

    fn sizes(targets: &[Assignment]) -> Vec<usize> {
        targets.iter().map(|target| each(target).count()).collect()
    }

    #[test]
    fn uniform_is_even_and_moves_no_more_than_it_must() {
        let (none, counts) = (Assignment::new(), [(A, 7), (B, 4)]);
        let one = assign(Assignor::Uniform, &[(&[A, B], &none)], &counts);
        assert_eq!(sizes(&one), [11]);
        let two = assign(Assignor::Uniform, &[(&[A, B], &one[0]), (&[A, B], &none)], &counts);
        assert_eq!(sizes(&two), [6, 5]);
        let three = [(&[A, B][..], &two[0]), (&[A, B], &two[1]), (&[A, B], &none)];
        let three = assign(Assignor::Uniform, &three, &counts);
        assert_eq!(sizes(&three), [4, 4, 3]);
        for (before, after) in two.iter().zip(&three) {
            assert!(each(after).all(|(topic, partition)| before[&topic].contains(&partition)));
        }
        let grown = [(&[A, B][..], &three[0]), (&[A, B], &three[1]), (&[A, B], &three[2])];
        let grown = assign(Assignor::Uniform, &grown, &[(A, 8), (B, 4)]);
        assert_eq!(sizes(&grown), [4, 4, 4]);
    }

    #[test]
    fn uniform_is_as_even_as_the_topics_of_members_allow() {
        let none = Assignment::new();
        let members = [(&[A][..], &none), (&[A, B], &none), (&[B], &none)];
        assert_eq!(sizes(&assign(Assignor::Uniform, &members, &[(A, 6), (B, 6)])), [4, 4, 4]);
        assert_eq!(sizes(&assign(Assignor::Uniform, &members, &[(A, 1), (B, 9)])), [1, 5, 4]);
        let unread = [(&[A][..], &none), (&[][..], &none)];
        assert_eq!(sizes(&assign(Assignor::Uniform, &unread, &[(A, 2)])), [2, 0]);
    }

    #[test]
    fn range_gives_the_same_range_of_each_topic() {
        let none = Assignment::new();
        let members = [(&[A, B][..], &none), (&[A, B], &none)];
        let targets = assign(Assignor::Range, &members, &[(A, 3), (B, 3)]);
        assert_eq!(targets[0], Assignment::from([(A, [0, 1].into()), (B, [0, 1].into())]));
        let more = [members[0], members[1], members[0], members[0]];
        assert_eq!(sizes(&assign(Assignor::Range, &more, &[(A, 3)])), [1, 1, 1, 0]);
    }
}
