//! Deliberate bugs, which prove that the property tests of `retention` would find them. Only tests can plant one.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Values are deleted for a disk that stays full without them.
    DeletesInVain,
    /// The newest value of a bucket is deleted for space.
    NewestEvicted,
    /// Each deletion lowers the protected bytes.
    PeakFollowsDeletions,
    /// A restart forgets the protected bytes.
    PeakNotSaved,
    /// More bytes are protected than the buckets hold, so a new value cannot replace an old one.
    ProtectsMoreThanHeld,
    /// Other buckets may take all space that is or can be made free.
    NoWorkingSpace,
    /// Eviction goes on below the limit.
    EvictsProtected,
    /// The limit follows a whole file that was evicted across it.
    OvershootForgotten,
    /// An entry in a trash counts as a safe copy of a file.
    EntryPassesForCopy,
    /// Files and trash entries count as deletable even if they free nothing.
    SharedBytesCountTwice,
    /// Short-lived versions wait for their turn like other entries.
    OldFramesStay,
    /// Pictures are evicted while a collection would free enough.
    GarbageIgnored,
    /// Deleting seems to help a disk that will fill up again with the files that it lacks.
    MissingFilesIgnored,
    /// The files that a disk lacks hide the other files on it.
    CrowdedByCurrentUse,
    /// A learner may cost as much as a voter.
    NoLearnerBudget,
    /// A voter below its floor counts, although no deletion reaches it.
    FloorIgnored,
    /// A voter below its floor is stalled even while the leader sends it deletions.
    FloorAlwaysStalls,
    /// A voter counts while it fetches a snapshot.
    FetchingVoterCounts,
    /// Pictures are evicted again for a voter that has yet to reclaim the deletions that it missed.
    MissedDeletionsForgotten,
    /// A new leader ignores the higher peak of another member.
    LeaderAdoptsNoPeak,
    /// A follower ignores the leader's peak.
    FollowerAdoptsNoPeak,
    /// Pictures are evicted ahead for short-lived versions that were just purged.
    TargetNotLowered,
    /// The chooser stays past the trash entries that a failed write did not purge.
    ChooserKeptAfterFailure,
    /// Uploads of unknown size may evict as much as others.
    NoBudget,
    /// The budget is a tenth of the pictures that are left, so each failed attempt takes another tenth.
    BudgetFollowsEviction,
    /// A new leader does not learn the claims of the other boards.
    ClaimsNotReported,
    /// The bytes of running uploads count on the disks, and again with their grants.
    RunningCountsTwice,
    /// The bytes of an upload count as incoming data when they are written, whatever becomes of it.
    #[cfg(test)]
    DroppedBytesAreInflow,
    /// A blob that got no key is not reported as garbage.
    #[cfg(test)]
    RefusedBlobsUncounted,
    /// Other buckets may take the space of a released reserve.
    ReleasedReserveIsFree,
    /// All cameras share one order of age.
    NoShares,
    /// A camera that holds its share at the start of a deletion may lose all of that deletion's files.
    ShareJudgedOnce,
    /// A skipped file is not found again after it was moved to another folder.
    MovesIgnored,
    /// Tiny trash entries count as freed space, and all of them are purged before any picture is evicted.
    TinyEntriesCount,
}

#[cfg(test)]
thread_local! {
    /// The bug that is active on this thread, if any.
    pub static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

#[cfg(not(test))]
pub const fn is_planted(_: Bug) -> bool {
    false
}
