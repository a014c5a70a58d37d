//! Deliberate bugs, one at a time, so that simulations can prove that they would find them.
//!
//! A bug is chosen at run time and for one thread, in builds with the feature `planted` only; in all other
//! builds the checks are compiled away. There is one list for all crates, because a simulation plants one bug
//! in the whole stack of a member.

/// Mistakes that implementations of this protocol have made or could make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// A vote is sent before it is on the disk.
    VoteBeforeSync,
    /// Messages of a new term are sent before the term is on the disk.
    TermBeforeSync,
    /// A candidate counts its own vote before it is on the disk.
    OwnVoteBeforeSync,
    /// A restart forgets the vote.
    RestartWithoutVote,
    /// A leader commits an entry of an earlier term by counting its copies.
    PriorTermByCounting,
    /// A late append truncates entries that newer appends added.
    StaleAppendTruncates,
    /// An acknowledgement covers entries that are not on the disk.
    AckBeyondDurable,
    /// An acknowledgement covers entries that were never compared with the leader's log.
    AckBeyondMatched,
    /// A leader counts its own entries before they are synced.
    LeaderCountsUnsynced,
    /// A truncation does not lower the durable index.
    TruncationKeepsDurable,
    /// The completion of a write also counts for entries that have replaced the written ones since.
    AbaCompletion,
    /// Half of an even number of voters counts as a majority.
    StaleQuorumOrder,
    /// A follower applies the leader's commit index to entries that may differ from the leader's log.
    CommitBeyondMatched,
    /// Entries are applied before they are durable here.
    ApplyBeyondDurable,
    /// Reads are confirmed before the leader knows what is committed.
    ReadIndexBeforeNoop,
    /// A read joins a round that began before the read arrived.
    ReadJoinsOpenRound,
    /// Answers to the reads of an earlier boot are accepted.
    ReusedReadId,
    /// A leader answers reads without a heartbeat round.
    ReadWithoutRound,
    /// A leader answers a follower's read at once, before it knows what is committed.
    AskerBeforeNoop,
    /// A leader answers a follower's read at once, although the two are no quorum.
    AskerIsNoQuorum,
    /// The voters change in one step, without a joint phase.
    SingleStepMembership,
    /// A configuration takes effect only once it is committed.
    ConfigOnCommit,
    /// In a joint phase the new voters decide alone.
    JointNeedsOnlyNew,
    /// A learner becomes a voter before it has caught up.
    LearnerPromotedEarly,
    /// A joint phase ends although the new voters lack blobs.
    JointLeftIncomplete,
    /// A leadership transfer completes before the successor has the complete log.
    StaleSuccessor,
    /// Votes of a lost candidacy count for the next one, in a later term.
    VotesOfEarlierTerm,
    /// A vote that arrives after the candidate's timer has run out is discarded.
    LateVoteLost,
    /// A leader's disk counts as stalled although it is as fast as the others, because the time spent waiting
    /// for the previous sync is included.
    StallCountsWaiting,
    /// A leader whose disk hangs steps down only if the voters that it reaches commit without it.
    HungLeaderStays,
    /// A learner counts as caught up only if it lags by less than an election timeout.
    SlowLearnerWaits,
    /// A learner becomes a voter although the cluster, with one voter down, would then depend on it.
    NewcomerNeeded,
    /// A leader that is replaced leads until the end and does not transfer leadership.
    ReplacedLeaderLeaves,
    /// Installing a snapshot drops the entries after it.
    SnapshotCutsNewer,
    /// Installing a snapshot clears the vote.
    SnapshotClearsVote,
    /// Installing a snapshot keeps the old configuration.
    SnapshotWithoutMembership,
    /// At start, the configuration is taken from the state alone and not from the log.
    MembershipFromState,
    /// The log is cut at the applied position, even if the state is not flushed up to there.
    CutPastFlushed,
    /// A flush saves the applied position without the data that belongs to it.
    AppliedNotAtomic,
    /// A retried write is executed again.
    RetryAppliedTwice,
    /// Forgetting a session does not raise the floor.
    SessionFloorForgotten,
    /// A member whose disk has lost acknowledged entries still counts.
    SuspectCounted,
    /// The anchor is raised before the sync that it records has completed.
    AnchorBeforeSync,
    /// A member reports that it has a blob before the blob's file name is on the disk.
    DirectoryNotSynced,
    /// Data that a killed process left in the page cache is assumed to be durable.
    FoundTakenForDurable,
    /// A manifest enters the log before a quorum has the blob.
    ManifestBeforeQuorum,
    /// A report that a member has a blob counts although a collection has happened since.
    OldHaveCounted,
    /// A node that passes on the others' reports of a blob stamps them again, as if it had just asked.
    AnswersRestamped,
    /// Blobs are unlinked before the state that dropped them is flushed.
    UnlinkBeforeFlush,
    /// A collection unlinks a released blob without asking whether another key refers to it.
    ReleasedCountsAsUnreferenced,
    /// Apply does not report the blobs of the parts that it deletes.
    ReleasedPartForgotten,
    /// A blob that arrives and never gets a key is not remembered.
    ArrivalForgotten,
    /// A released blob is forgotten if the list of them is full.
    GarbageOverflowForgotten,
    /// A blob that a collection had to keep is forgotten.
    KeptGarbageForgotten,
    /// The blobs that only the state before a snapshot referred to are not looked for.
    SnapshotHidesGarbage,
    /// What was checked for the state before a snapshot counts for the new one.
    SnapshotKeepsChecks,
    /// A member reports that it is complete before it has checked every folder.
    CompleteBeforeCheck,
    /// A missing blob is forgotten if the list of them is full.
    MissingOverflowForgotten,
    /// A clean stop records a folder as complete although one of its blobs is missing.
    StopHidesMissing,
    /// The copy of a large value does not refer to its blob.
    CopyWithoutReference,
    /// A value that is replaced or deleted still refers to its blob.
    ReferenceStays,
    /// The value that uploaded parts become does not refer to their blobs.
    PartsWithoutReference,
    /// A value that is replaced or deleted stays on the list of its bucket's values by age.
    ReplacedStaysListed,
    /// A value is stored that is larger than its bucket, whose rules then delete all others.
    OversizedValueStored,
    /// An upload is completed although its parts have changed since they were read.
    StaleUploadCompleted,
    /// A value that is replaced or deleted stays on the list of those that expire.
    ReplacedStillExpires,
    /// A key is deleted one step of the clock before its time is over.
    KeyExpiresEarly,
    /// Only the first write of a transaction takes effect.
    HalfTransaction,
    /// A transaction that a full bucket refuses takes effect all the same.
    RefusedTransactionStays,
    /// A value enters the trash without a reference to its blob.
    TrashDropsReference,
    /// The entries of one key and one blob in a trash have one reference together.
    TrashSharesReference,
    /// An entry leaves the trash before its time is over.
    TrashPurgedEarly,
    /// What a transaction deletes or replaces does not enter the trash.
    TransactionBypassesTrash,
    /// A lock is given to somebody else while it is held.
    LockTakenTwice,
    /// A member that was given a snapshot claims to know the changes that led to it.
    SnapshotHidesChanges,
    /// A member that ceases to lead does not report the changes that it applies next.
    DeposedHidesChanges,
    /// A watcher resumes after the last change that it received, although the entry made further ones.
    PartOfRevisionCounts,
    /// A watcher that moves to another member receives the changes of its last entry again.
    ChangeReportedTwice,
    /// A node promises to form a second cluster.
    SecondPromise,
    /// Other nodes learn of a promise before it is on the disk.
    PromiseNotDurable,
    /// A node that runs on an old copy of its data is not refused.
    OldCopyVotes,
    /// A member retires when a single peer refuses it as an old copy.
    OneRefusalRetires,
    /// A member that is refused as an old copy votes at once.
    RefusedVotes,
    /// A refused member votes at once with a voter that has only just come up.
    DelayNotRenewed,
    /// A refused member abstains for as long as it is refused.
    EachRefusalDelays,
    /// Other nodes learn of a start that is not on the disk.
    StartNotDurable,
    /// A member votes although a voter says that it was removed.
    DisownedVotes,
    /// A member that has just started votes before the others can say that it was removed.
    VotesBeforeAnswers,
    /// A claim that a member was removed never ends.
    ClaimStays,
    /// Changes nothing in Raft. The simulator falsifies its reads instead, which every run must detect.
    CanaryRead,
}

#[cfg(feature = "planted")]
mod chosen {
    use std::cell::Cell;

    use super::Bug;

    thread_local! {
        static CHOSEN: Cell<Option<Bug>> = const { Cell::new(None) };
    }

    /// Plants this bug in the members that run on this thread, or none.
    pub fn plant(bug: Option<Bug>) {
        CHOSEN.set(bug);
    }

    pub fn is_planted(bug: Bug) -> bool {
        CHOSEN.get() == Some(bug)
    }
}

#[cfg(feature = "planted")]
pub use chosen::{is_planted, plant};

/// Always false in this build.
#[cfg(not(feature = "planted"))]
#[inline(always)]
pub const fn is_planted(_: Bug) -> bool {
    false
}
