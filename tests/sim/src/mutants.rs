//! Planted bugs, and the properties that must detect each one.
//!
//! `AbaCompletion`, `ReusedReadId` and `SnapshotCutsNewer` are not included, because too few seeds create the
//! conditions that they need; scripted tests of the core cover them, and a read request from a follower that has lost data. Bugs
//! that a server could have around the replica (the anchor, page cache, flushes, names of blobs) are simulated by the world itself.

use raft::planted::Bug;

use crate::properties::Property;

/// A bug that the feature `planted` can switch on, to prove that the simulator detects it.
#[derive(Clone, Copy, Debug)]
pub struct Mutant {
    pub bug: Bug,
    /// At least one of these properties must report the bug.
    pub found_by: &'static [Property],
}

pub const ALL: &[Mutant] = &[
    Mutant { bug: Bug::VoteBeforeSync, found_by: &[Property::AckedIsDurable] },
    Mutant { bug: Bug::TermBeforeSync, found_by: &[Property::AckedIsDurable] },
    Mutant { bug: Bug::OwnVoteBeforeSync, found_by: &[Property::ElectionSafety] },
    Mutant { bug: Bug::RestartWithoutVote, found_by: &[Property::ElectionSafety] },
    Mutant { bug: Bug::PriorTermByCounting, found_by: &[Property::LeaderCompleteness] },
    Mutant {
        bug: Bug::StaleAppendTruncates,
        found_by: &[Property::AckedIsDurable, Property::CommittedIsImmutable],
    },
    Mutant { bug: Bug::AckBeyondDurable, found_by: &[Property::AckedIsDurable] },
    Mutant { bug: Bug::AckBeyondMatched, found_by: &[Property::AckedIsDurable, Property::DurableOnAQuorum] },
    Mutant { bug: Bug::LeaderCountsUnsynced, found_by: &[Property::DurableOnAQuorum] },
    Mutant { bug: Bug::TruncationKeepsDurable, found_by: &[Property::AckedIsDurable] },
    Mutant { bug: Bug::StaleQuorumOrder, found_by: &[Property::DurableOnAQuorum] },
    Mutant { bug: Bug::CommitBeyondMatched, found_by: &[Property::CommittedIsImmutable] },
    Mutant { bug: Bug::ApplyBeyondDurable, found_by: &[Property::StateMachineSafety] },
    Mutant { bug: Bug::ReadIndexBeforeNoop, found_by: &[Property::Linearizability] },
    Mutant { bug: Bug::ReadJoinsOpenRound, found_by: &[Property::Linearizability] },
    Mutant { bug: Bug::ReadWithoutRound, found_by: &[Property::Linearizability] },
    Mutant { bug: Bug::AskerBeforeNoop, found_by: &[Property::Linearizability] },
    Mutant { bug: Bug::AskerIsNoQuorum, found_by: &[Property::Linearizability] },
    Mutant { bug: Bug::SingleStepMembership, found_by: &[Property::QuorumOverlap] },
    Mutant { bug: Bug::ConfigOnCommit, found_by: &[Property::QuorumOverlap] },
    Mutant { bug: Bug::JointNeedsOnlyNew, found_by: &[Property::DurableOnAQuorum] },
    Mutant { bug: Bug::LearnerPromotedEarly, found_by: &[Property::QuorumOverlap] },
    Mutant { bug: Bug::JointLeftIncomplete, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::StaleSuccessor, found_by: &[Property::LeaderCompleteness] },
    Mutant { bug: Bug::VotesOfEarlierTerm, found_by: &[Property::ElectionSafety] },
    Mutant { bug: Bug::LateVoteLost, found_by: &[Property::Responsiveness] },
    Mutant { bug: Bug::StallCountsWaiting, found_by: &[Property::Responsiveness] },
    Mutant { bug: Bug::HungLeaderStays, found_by: &[Property::Responsiveness] },
    Mutant { bug: Bug::SlowLearnerWaits, found_by: &[Property::Responsiveness] },
    Mutant { bug: Bug::NewcomerNeeded, found_by: &[Property::Responsiveness] },
    Mutant { bug: Bug::ReplacedLeaderLeaves, found_by: &[Property::Responsiveness] },
    Mutant { bug: Bug::SnapshotClearsVote, found_by: &[Property::ElectionSafety] },
    Mutant { bug: Bug::SnapshotWithoutMembership, found_by: &[Property::QuorumOverlap] },
    Mutant {
        bug: Bug::MembershipFromState,
        found_by: &[Property::QuorumOverlap, Property::DurableOnAQuorum],
    },
    Mutant { bug: Bug::CutPastFlushed, found_by: &[Property::HonestDisks] },
    Mutant { bug: Bug::AppliedNotAtomic, found_by: &[Property::StateMachineSafety, Property::ExactlyOnce] },
    Mutant { bug: Bug::RetryAppliedTwice, found_by: &[Property::ExactlyOnce] },
    Mutant { bug: Bug::SessionFloorForgotten, found_by: &[Property::ExactlyOnce] },
    Mutant { bug: Bug::SuspectCounted, found_by: &[Property::HonestDisks] },
    Mutant { bug: Bug::AnchorBeforeSync, found_by: &[Property::HonestDisks] },
    Mutant { bug: Bug::DirectoryNotSynced, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::FoundTakenForDurable, found_by: &[Property::AckedIsDurable] },
    Mutant { bug: Bug::ManifestBeforeQuorum, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::OldHaveCounted, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::AnswersRestamped, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::UnlinkBeforeFlush, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::ReleasedCountsAsUnreferenced, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::ReleasedPartForgotten, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::ArrivalForgotten, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::GarbageOverflowForgotten, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::KeptGarbageForgotten, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::SnapshotHidesGarbage, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::SnapshotKeepsChecks, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::CompleteBeforeCheck, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::MissingOverflowForgotten, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::StopHidesMissing, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::CopyWithoutReference, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::ReferenceStays, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::PartsWithoutReference, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::OversizedValueStored, found_by: &[Property::ExactlyOnce] },
    Mutant {
        bug: Bug::ReplacedStaysListed,
        found_by: &[Property::StateMachineSafety, Property::ExactlyOnce],
    },
    Mutant { bug: Bug::StaleUploadCompleted, found_by: &[Property::BlobsAreHeld, Property::ExactlyOnce] },
    Mutant { bug: Bug::ReplacedStillExpires, found_by: &[Property::StateMachineSafety] },
    Mutant {
        bug: Bug::KeyExpiresEarly,
        found_by: &[Property::Watches, Property::ExactlyOnce, Property::Linearizability],
    },
    Mutant {
        bug: Bug::HalfTransaction,
        found_by: &[Property::Watches, Property::ExactlyOnce, Property::Linearizability],
    },
    Mutant {
        bug: Bug::RefusedTransactionStays,
        found_by: &[Property::Watches, Property::ExactlyOnce, Property::Linearizability],
    },
    Mutant { bug: Bug::TrashDropsReference, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::TrashSharesReference, found_by: &[Property::BlobsAreHeld] },
    Mutant { bug: Bug::TrashPurgedEarly, found_by: &[Property::Trash, Property::ExactlyOnce] },
    Mutant { bug: Bug::TransactionBypassesTrash, found_by: &[Property::Trash] },
    Mutant { bug: Bug::LockTakenTwice, found_by: &[Property::Locks, Property::ExactlyOnce] },
    Mutant { bug: Bug::SnapshotHidesChanges, found_by: &[Property::Watches] },
    Mutant { bug: Bug::DeposedHidesChanges, found_by: &[Property::Watches] },
    Mutant { bug: Bug::PartOfRevisionCounts, found_by: &[Property::Watches] },
    Mutant { bug: Bug::ChangeReportedTwice, found_by: &[Property::Watches] },
    Mutant { bug: Bug::SecondPromise, found_by: &[Property::OneCluster] },
    Mutant { bug: Bug::PromiseNotDurable, found_by: &[Property::OneCluster] },
    Mutant { bug: Bug::OldCopyVotes, found_by: &[Property::LeaderCompleteness] },
    Mutant { bug: Bug::StartNotDurable, found_by: &[Property::HonestDisks] },
    Mutant { bug: Bug::DisownedVotes, found_by: &[Property::OneCluster] },
    Mutant { bug: Bug::VotesBeforeAnswers, found_by: &[Property::OneCluster] },
    Mutant { bug: Bug::ClaimStays, found_by: &[Property::Liveness] },
    Mutant { bug: Bug::CanaryRead, found_by: &[Property::Linearizability] },
];
