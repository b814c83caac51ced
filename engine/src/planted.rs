//! Bugs that a test plants, to see that the simulation catches them. Outside of tests there are none.

#![forbid(unsafe_code)]

/// A way to lose what was acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Bug {
    /// A durable append is answered when it is in the page cache.
    AckBeforeSync,
    /// A new segment's name is not synced before it has records.
    NoDirectorySync,
    /// A frame counts though one before it has not completed.
    FramesOutOfOrder,
    /// After a failed fdatasync the same file is synced again, and the answer believed.
    SyncAgain,
    /// A direct write makes the unsynced records before it count as durable.
    DirectWritePastUnsynced,
    /// Only their offsets tell the old batches of a recycled segment from its own.
    RecycledTimestampsIgnored,
    /// A recycled segment takes a batch that is not later than its old ones.
    RecycledTakesOldTimestamp,
    /// The removal of a recycled segment's marker is not synced.
    RecycledMarkerComesBack,
    /// A sync is believed though the file system may have stopped writing.
    SyncBelieved,
    /// Retention deletes records that the high watermark has not reached.
    RetentionPassesHighWatermark,
    /// Retention deletes what is pinned.
    RetentionIgnoresPins,
    /// The state file takes its name before its bytes are on disk.
    StateRenamedUnsynced,
    /// A journal file is begun again though the changes of values in it are not in a synced file.
    StateRecycledEarly,
    /// A change of values is answered as durable though appends before it are not.
    ChangeBeforeAppends,
    /// An append is answered as durable though changes of values before it are not.
    AppendBeforeChanges,
    /// What a failed write would have told of producers is kept.
    KeepStagedProducers,
    /// A producer snapshot is believed though the log ends before it.
    SnapshotPastLogEnd,
    /// After a power cut a producer snapshot is believed though it is past what was synced.
    SnapshotPastSynced,
    /// A producer snapshot has the last batch of each producer only.
    SnapshotOfLastBatches,
    /// An aborted transaction gets no entry in the transaction index.
    ForgetAborted,
    /// A compacted segment takes its place before its bytes are on disk.
    SwapBeforeSync,
    /// Compaction drops tombstones as soon as it sees them.
    TombstonesAtOnce,
    /// Batches from a descriptor are written and count unchecked.
    CopyInUnchecked,
    /// Batches from a descriptor keep the offsets that they had in their source.
    CopyInUnstamped,
    /// A scrub reports damage, and fetches go on believing what was checked before.
    ScrubOnlyReports,
    /// The names of a compacted segment are not synced before its sources go.
    SourcesBeforeNames,
    /// A restart removes the sources of a compacted segment whose names only the page cache may have.
    RestartBelievesNames,
    /// A compaction makes files beside the names of an earlier swap that only the page cache may have.
    CompactionBelievesNames,
    /// A truncation begins before what it is about to do is on disk.
    IntentUnsynced,
    /// What a truncation was about to do is taken back before it is done.
    IntentClearedEarly,
    /// A truncation is answered though a restart would carry it out once more.
    IntentClearUnsynced,
    /// An intent that the page cache has cleared is not cleared on disk by a restart.
    ClearedIntentBelieved,
    /// After a restart a transaction counts as decided though its marker is past the high watermark.
    UnreplicatedForgotten,
    /// Journals keep what a truncation deletes.
    CutNotJournalled,
    /// Journals of earlier sessions keep what a truncation deletes.
    OldJournalsNotVoided,
    /// A journal file with a cut is begun again before those that have what it undoes.
    RecycledOutOfOrder,
    /// A truncation inside a batch ends the log at the offset instead of where the batch began.
    CutInsideBatch,
    /// A lease reads on though a truncation has cut its bytes.
    LeaseIgnoresCut,
    /// A lease below one truncation of its segment does not notice the next.
    SecondCutUnnoticed,
    /// A file is cut in place though a host reads those bytes by its descriptor.
    LentFileCut,
    /// A reset is answered though the disk has the recovery point and log start of before.
    ResetPointsNotStored,
    /// A journal file is begun again though the disk does not say that a host's logs are synced so far.
    HostedUnstated,
    /// A host's new journal begins in files that still say what the one before it had.
    JournalNotBlank,
    /// What is appended after a host's truncation is journalled before that is on disk.
    HostedCutUnsynced,
    /// A durable deletion of records is answered before the log start is on disk.
    LogStartNotStored,
    /// After a crash the epoch of a log that had one only is not looked for.
    OnlyEpochForgotten,
    /// What an appender gathered after a failed write is taken all the same.
    TakePastFailure,
    /// A partition is parked before its records are synced.
    ParkedUnsynced,
    /// A log start inside a segment is forgotten when the partition is parked.
    ParkedWithoutLogStart,
    /// Nothing keeps the look at who watches behind the offset that has moved.
    NotifyWithoutFence,
    /// Nothing keeps a watcher's own look at the offset behind its entry in the list.
    WatchWithoutFence,
    /// Checkpoint files keep the offsets of a deleted partition when one of the same name is made.
    DeletedRemembered,
    /// A view passes over a compacted segment that has not got its name yet, though what it replaces is gone.
    SwapPassedOver,
    /// A view leaves out what is durable in journals only.
    JournalsOverlooked,
    /// An engine does not find out that another program has taken its directory.
    LockNotCompared,
    /// Partitions of a topic are made, or deleted, before what is about to happen is on disk.
    TopicIntentUnsynced,
    /// That a topic is being made, or deleted, is taken back before its folders are on disk.
    TopicIntentClearedEarly,
    /// A backup takes each log as far as it goes when its turn comes.
    BackupOfManyMoments,
    /// A backup does not find out that a log was truncated while it was copied.
    BackupMissesTruncation,
    /// A backup does not find out that compaction has removed records in favour of later ones, which the backup lacks.
    BackupMissesCompaction,
    /// A backup begins before the mark that it is incomplete is on disk.
    BackupMarkUnsynced,
}

#[cfg(test)]
impl Bug {
    /// True if it shows in truncations.
    pub(crate) fn is_of_truncation(self) -> bool {
        matches!(
            self,
            Bug::IntentUnsynced
                | Bug::IntentClearedEarly
                | Bug::IntentClearUnsynced
                | Bug::CutNotJournalled
                | Bug::OldJournalsNotVoided
                | Bug::CutInsideBatch
                | Bug::LeaseIgnoresCut
                | Bug::SecondCutUnnoticed
                | Bug::LentFileCut
                | Bug::ResetPointsNotStored
                | Bug::LogStartNotStored
        )
    }

    /// True if it shows only in the lives that recycle, whose segments have several blocks.
    pub(crate) fn is_of_recycling(self) -> bool {
        matches!(
            self,
            Bug::DirectWritePastUnsynced
                | Bug::RecycledTimestampsIgnored
                | Bug::RecycledTakesOldTimestamp
                | Bug::RecycledMarkerComesBack
        )
    }

    /// True if it shows in lives with retention only.
    pub(crate) fn is_of_retention(self) -> bool {
        matches!(self, Bug::RetentionPassesHighWatermark | Bug::RetentionIgnoresPins)
    }
}

/// True if this bug is planted on this thread.
#[cfg(not(test))]
pub(crate) const fn planted(_bug: Bug) -> bool {
    false
}

#[cfg(test)]
thread_local! {
    static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub(crate) fn planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

/// Plants a bug for the rest of this thread, or pulls it out.
#[cfg(test)]
pub(crate) fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
}
