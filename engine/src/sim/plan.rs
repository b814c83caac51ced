//! What a simulated life is to do, and what it has seen.

#![forbid(unsafe_code)]

use crate::io::sim::Rng;

/// What a run does and what befalls it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) partitions: u32,
    /// Operations between two crashes.
    pub(super) operations: u32,
    /// Crashes in a row.
    pub(super) crashes: u32,
    /// Power cuts only.
    pub(super) power_only: bool,
    /// One call in so many fails, of a million; with an errno that fits it.
    pub(super) faults: u32,
    /// Retention, pins and changes of settings are among the work.
    pub(super) retention: bool,
    /// Records have keys, and the log is compacted now and then.
    pub(super) compacts: bool,
    /// Much of the work is truncation, and leases are held across it.
    pub(super) cuts: bool,
    /// Appends from descriptors are among the work.
    pub(super) copies: bool,
    /// Records handed over one by one are among the work.
    pub(super) gathers: bool,
    /// Partitions are parked often, not now and then.
    pub(super) parks: bool,
    /// Nearly all is durable appends, so that several frames are under way.
    pub(super) frames: bool,
    /// Durable appends are written directly wherever they can be.
    pub(super) direct: bool,
    /// Nearly all is appends and deletions, and the deleted segments are recycled.
    pub(super) recycles: bool,
    /// The directory is that of a broker in a cluster, which must never take a crash for a loss.
    pub(super) is_member: bool,
    /// The crash comes at this I/O of the life instead of a random one.
    pub(super) cut_at: Option<u64>,
    /// This I/O of the life fails with this errno.
    pub(super) fail_at: Option<(u64, i32)>,
}

impl Plan {
    pub(super) fn random(seed: u64) -> Plan {
        if seed % 13 == 12 { Plan::ordinary(seed).recycling() } else { Plan::ordinary(seed) }
    }

    /// A life that recycles no segments.
    pub(super) fn ordinary(seed: u64) -> Plan {
        let mut rng = Rng::new(seed);
        // One in three retains, one in three compacts.
        let kind = rng.below(3);
        Plan {
            seed,
            partitions: 1 + u32::try_from(rng.below(3)).unwrap(),
            operations: 8 + u32::try_from(rng.below(40)).unwrap(),
            crashes: 1 + u32::try_from(rng.below(3)).unwrap(),
            power_only: false,
            faults: if rng.below(4) == 0 { 2_000 } else { 0 },
            retention: kind == 0,
            compacts: kind == 1,
            cuts: rng.below(4) == 0,
            copies: seed.is_multiple_of(2),
            gathers: seed.is_multiple_of(3),
            parks: seed.is_multiple_of(5),
            frames: false,
            direct: seed % 11 < 4,
            recycles: false,
            is_member: seed % 7 == 6,
            cut_at: None,
            fail_at: None,
        }
    }

    /// The same life with the work of `recycle.rs`.
    pub(super) fn recycling(self) -> Plan {
        let partitions = self.partitions.div_ceil(2);
        let (retention, compacts, is_member) = (false, false, false);
        Plan { recycles: true, partitions, retention, compacts, is_member, ..self }
    }

    pub(super) fn segment_bytes(&self) -> u32 {
        match self.recycles {
            true => super::recycle::SEGMENT_BYTES,
            false => 1024 + u32::try_from(self.seed % 4).unwrap() * 700,
        }
    }
}

/// What a run saw.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Seen {
    pub(super) crashes: u64,
    pub(super) ios: u64,
    pub(super) acknowledged: u64,
    pub(super) recovered: u64,
    pub(super) replayed_bytes: u64,
    /// Segments that retention deleted.
    pub(super) deleted: u64,
    pub(super) compacted: u64,
    /// Appends from descriptors.
    pub(super) copied: u64,
    /// Records taken one by one.
    pub(super) handed_over: u64,
    /// Times that a partition was parked.
    pub(super) parked: u64,
    /// Operations on recycled segments.
    pub(super) recycled: u64,
    /// Reads of leases that a truncation had cut.
    pub(super) leases_cut: u64,
}
