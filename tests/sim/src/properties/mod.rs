//! The properties that must hold whatever faults occur, one file for each.
//!
//! A property examines only the changes of the current event. From time to time the world asks for a complete
//! recount. The properties share their knowledge of the committed log in [`Ledger`], which survives every
//! crash.

mod acked_is_durable;
mod blobs_are_held;
mod committed_is_immutable;
mod durable_on_a_quorum;
mod election_safety;
mod exactly_once;
mod honest_disks;
mod leader_append_only;
mod leader_completeness;
mod ledger;
mod linearizability;
mod locks;
mod log_matching;
mod monotonic;
mod one_cluster;
mod quorum_overlap;
mod reference;
mod retention;
mod state_machine_safety;
mod tokens;
mod trash;
mod uploads;
mod watches;

pub use blobs_are_held::{BlobsAreHeld, Hash, joined};
pub use committed_is_immutable::CommittedIsImmutable;
pub use durable_on_a_quorum::DurableOnAQuorum;
pub use election_safety::ElectionSafety;
pub use exactly_once::{BUCKET, ExactlyOnce};
pub use ledger::{CommittedEntry, Ledger, digest};
pub use linearizability::Linearizability;
pub use locks::Locks;
pub use log_matching::LogMatching;
pub use monotonic::Monotonic;
pub use one_cluster::OneCluster;
pub use retention::{Retention, is_in_bucket};
pub use state_machine_safety::StateMachineSafety;
pub use tokens::Tokens;
pub use trash::Trash;
pub use uploads::Uploads;
pub use {
    acked_is_durable::{AckedEntries, acked_is_durable, acked_is_the_leaders},
    honest_disks::{check_may_send, suspected},
    leader_append_only::leader_append_only,
    leader_completeness::LeaderCompleteness,
    quorum_overlap::{active_configuration, caught_up, quorum_overlap},
    watches::all_delivered,
};

use std::fmt;

/// Identifies a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    ElectionSafety,
    LeaderAppendOnly,
    LogMatching,
    LeaderCompleteness,
    StateMachineSafety,
    DurableOnAQuorum,
    CommittedIsImmutable,
    AckedIsDurable,
    Monotonic,
    QuorumOverlap,
    OneCluster,
    ExactlyOnce,
    Linearizability,
    /// A node whose disk has lost data is suspect, and no other node is.
    HonestDisks,
    BlobsAreHeld,
    Watches,
    Locks,
    Trash,
    /// Once a majority has recovered, the cluster elects a leader, commits and serves requests, and all
    /// members agree.
    Liveness,
    /// On slow and failing cards, clients wait no longer than necessary.
    Responsiveness,
    /// The assertions in the code itself.
    Asserts,
}

pub const ALL: [Property; 21] = [
    Property::ElectionSafety,
    Property::LeaderAppendOnly,
    Property::LogMatching,
    Property::LeaderCompleteness,
    Property::StateMachineSafety,
    Property::DurableOnAQuorum,
    Property::CommittedIsImmutable,
    Property::AckedIsDurable,
    Property::Monotonic,
    Property::QuorumOverlap,
    Property::OneCluster,
    Property::ExactlyOnce,
    Property::Linearizability,
    Property::HonestDisks,
    Property::BlobsAreHeld,
    Property::Watches,
    Property::Locks,
    Property::Trash,
    Property::Liveness,
    Property::Responsiveness,
    Property::Asserts,
];

/// The number of times that each property was checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckCounts([u64; ALL.len()]);

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub property: Property,
    /// A description of what went wrong.
    pub what: String,
}

/// The result of one check.
pub type Verdict = Result<(), Violation>;

impl Property {
    /// Returns `Ok` if `holds` is true, and otherwise a violation of this property that `what` describes.
    pub fn holds(self, holds: bool, what: impl FnOnce() -> String) -> Verdict {
        if holds { Ok(()) } else { Err(self.broken(what())) }
    }

    /// Creates a violation of this property.
    pub fn broken(self, what: impl Into<String>) -> Violation {
        Violation { property: self, what: what.into() }
    }
}

impl CheckCounts {
    pub fn increment(&mut self, property: Property) {
        self.0[property as usize] += 1;
    }

    pub fn of(&self, property: Property) -> u64 {
        self.0[property as usize]
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.property, self.what)
    }
}
