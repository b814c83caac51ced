//! Bugs that a test plants, to see that the simulation catches them. Outside of tests there are none.

#![forbid(unsafe_code)]

/// A way to break a promise of replication.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Bug {
    /// `acks=all` is answered as `acks=1` is.
    AcksAllAsOne,
    /// The fetch offset of a follower whose log diverges counts for the high watermark.
    DivergingFetchCounts,
    /// A leader commits records that are not on its own disk.
    LogEndAsDurable,
    /// A Fetch response lacks the diverging epoch.
    NoDivergingEpoch,
    /// A follower does not truncate a log that is longer than the leader's.
    LongerLogKept,
    /// A fetch that has waited through an election is served.
    DeposedLeaderServes,
    /// A new leader names its high watermark as the end, before it has reached that of the last leader.
    EndOffsetGoesBack,
    /// A broker names no previous epoch after a crash, and one with an empty disk leads when it is elected.
    WipedBrokerLeads,
    /// A damaged replica stays in the ISR.
    DamageIgnored,
    /// A broker with a full disk keeps its partitions.
    FullDiskKeepsLeading,
    /// A replica that was moved away while its broker was down stays in use.
    StrayKept,
    /// A coordinator that has resigned answers with an error that ends a producer.
    ResignedCoordinatorRefuses,
    /// A leader trusts its epochs where compaction has removed the records.
    GapHidesDivergence,
    /// A request waits for a silent controller though another one leads.
    SilentControllerAwaited,
    /// A coordinator keeps a change in memory that it could not store.
    RefusedChangeKept,
}

/// True if this bug is planted on this thread.
#[cfg(not(test))]
pub(crate) const fn planted(_: Bug) -> bool {
    false
}

#[cfg(test)]
thread_local! {
    pub(crate) static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub(crate) fn planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}
