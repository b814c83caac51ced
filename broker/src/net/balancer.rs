//! Moves connections between event loops. Kafka has no counterpart: its connections stay with their `Processor`.
//!
//! A request for a shard of another loop wakes two threads, which costs more than a small append. So a connection moves to the loop that
//! runs the shard of its partitions, as long as that loop has time left. A loop that uses a whole core gives connections away.

#![forbid(unsafe_code)]

use rustix::time::{ClockId, clock_gettime};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicUsize};
use std::time::{Duration, Instant};

/// A loop measures its load this often.
const INTERVAL: Duration = Duration::from_millis(100);
/// Loads, in per cent of a core. A loop on a machine without a free core does not get a whole one, and keeps its connections.
const SATURATED: u8 = 95;
const HAS_ROOM: u8 = 80;
const LIGHT: u8 = 50;
/// A saturated loop gives away this part of its active connections in each interval.
const SHED_PART: usize = 8;
/// A connection that was given away does not return for so long.
const STAY: Duration = Duration::from_secs(2);

/// With a larger request or response, a change of threads costs little beside the copies.
const SMALL_BYTES: u64 = 128 << 10;
/// A shard is a connection's own when it leads the others by so many uses.
const VOTES: u8 = 4;

/// The shard that a connection uses most, by a majority vote (Boyer and Moore). Races between threads only lose votes.
#[derive(Default)]
pub(crate) struct Affinity {
    shard: AtomicUsize,
    votes: AtomicU8,
}

impl Affinity {
    /// Notes that a request or response of so many bytes has records of a shard.
    pub(crate) fn note(&self, shard: usize, bytes: u64) {
        let votes = self.votes.load(Relaxed);
        if votes == 0 {
            self.shard.store(shard, Relaxed);
        }
        let votes = match bytes <= SMALL_BYTES && self.shard.load(Relaxed) == shard {
            true => (votes + 1).min(2 * VOTES),
            false => votes.saturating_sub(1),
        };
        self.votes.store(votes, Relaxed);
    }

    fn shard(&self) -> Option<usize> {
        (self.votes.load(Relaxed) >= VOTES).then(|| self.shard.load(Relaxed))
    }
}

/// The load of each event loop in its last interval.
pub(super) struct Loads(Vec<AtomicU8>);

impl Loads {
    pub(super) fn new(loops: usize) -> Loads {
        Loads((0..loops).map(|_| AtomicU8::new(0)).collect())
    }

    fn of(&self, index: usize) -> u8 {
        self.0.get(index).map_or(u8::MAX, |load| load.load(Relaxed))
    }
}

/// What the balancers remember of a connection.
#[derive(Default)]
pub(super) struct Placement {
    /// The start of the last interval in which it has begun a request.
    active_in: Option<Instant>,
    stays_until: Option<Instant>,
}

/// Decides which connections leave one event loop.
pub(super) struct Balancer {
    index: usize,
    runs_shards: bool,
    /// The start of the interval, and the CPU time of the thread then.
    since: (Instant, Duration),
    /// Connections that have begun a request in it.
    active: usize,
    /// The loop that gets connections in it, and how many.
    shed: (usize, usize),
}

impl Balancer {
    pub(super) fn new(index: usize, runs_shards: bool) -> Balancer {
        let since = (Instant::now(), Duration::ZERO);
        Balancer { index, runs_shards, since, active: 0, shed: (index, 0) }
    }

    /// Measures the load of this thread, if it is time for that. Returns how long the loop may sleep.
    pub(super) fn measure(&mut self, loads: &Loads, now: Instant) -> Duration {
        if now >= self.since.0 + INTERVAL {
            let cpu = clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default();
            self.end_interval(loads, now, cpu);
        }
        // Others must not take a loop for busy that has gone to sleep.
        if loads.of(self.index) < LIGHT { Duration::MAX } else { INTERVAL }
    }

    fn end_interval(&mut self, loads: &Loads, now: Instant, cpu: Duration) {
        let (began, cpu_before) = std::mem::replace(&mut self.since, (now, cpu));
        let load =
            100 * cpu.saturating_sub(cpu_before).as_micros() / (now - began).as_micros().max(1);
        let load = u8::try_from(load).unwrap_or(u8::MAX);
        loads.0.get(self.index).inspect(|own| own.store(load, Relaxed));
        let active = std::mem::take(&mut self.active);
        // The only connection of a loop without shards would saturate any other loop as well.
        let is_overloaded = load >= SATURATED && active + usize::from(self.runs_shards) > 1;
        let lightest = (0..loads.0.len()).min_by_key(|index| loads.of(*index));
        self.shed = match lightest.filter(|to| is_overloaded && loads.of(*to) < LIGHT) {
            Some(to) => (to, active.div_ceil(SHED_PART)),
            None => (self.index, 0),
        };
    }

    /// A connection has begun a request. Returns the loop that it is to move to.
    pub(super) fn place(
        &mut self,
        loads: &Loads,
        placement: &mut Placement,
        affinity: &Affinity,
    ) -> Option<usize> {
        let now = self.since.0;
        self.active += usize::from(placement.active_in.replace(now) != Some(now));
        if let (to, left @ 1..) = &mut self.shed {
            *left -= 1;
            placement.stays_until = Some(now + STAY);
            return Some(*to);
        }
        let home = affinity.shard()? % loads.0.len();
        let may_leave = placement.stays_until.is_none_or(|until| now >= until);
        (home != self.index && may_leave && loads.of(home) < HAS_ROOM).then_some(home)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn affinity(uses: &[(usize, u64)]) -> Affinity {
        let affinity = Affinity::default();
        uses.iter().cycle().take(60).for_each(|(shard, bytes)| affinity.note(*shard, *bytes));
        affinity
    }

    /// Ends an interval of a second in which the loop had this load.
    fn run(balancer: &mut Balancer, loads: &Loads, load: u64) {
        let (began, cpu) = balancer.since;
        let (now, used) = (began + Duration::from_secs(1), Duration::from_millis(10 * load));
        balancer.end_interval(loads, now, cpu + used);
    }

    #[test]
    fn only_small_requests_for_mostly_one_shard_make_it_a_connections_own() {
        assert_eq!(affinity(&[(3, 100), (3, 100), (1, 100)]).shard(), Some(3));
        assert_eq!(affinity(&[(3, 100), (1, 100)]).shard(), None);
        assert_eq!(affinity(&[(3, 1 << 20)]).shard(), None);
    }

    #[test]
    fn a_saturated_loop_gives_a_connection_away_and_gets_it_back_when_it_has_room() {
        let (loads, affinity) = (Loads::new(2), affinity(&[(0, 100)]));
        let (mut home, mut other) = (Balancer::new(0, true), Balancer::new(1, false));
        other.since = home.since;
        let mut connections = [(); 3].map(|()| Placement::default());
        let mut places = |balancer: &mut Balancer| {
            connections.each_mut().map(|one| balancer.place(&loads, one, &affinity))
        };
        assert_eq!(places(&mut other), [Some(0); 3]);
        run(&mut home, &loads, 90);
        assert_eq!((places(&mut home), places(&mut other)), ([None; 3], [None; 3]));
        run(&mut home, &loads, 99);
        assert_eq!(places(&mut home), [Some(1), None, None]);
        run(&mut home, &loads, 20);
        assert_eq!(places(&mut other), [None, Some(0), Some(0)], "the first one has just come");
        (0..4).for_each(|_| run(&mut other, &loads, 70));
        assert_eq!(places(&mut other), [Some(0); 3]);
        places(&mut home);
        run(&mut home, &loads, 99);
        assert_eq!(places(&mut home), [None; 3], "the other loop is busy too");
    }
}
