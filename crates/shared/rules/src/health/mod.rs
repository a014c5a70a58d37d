//! Declares the problems that a cluster can have. Each [`Condition`] is declared once, with its name, its
//! severity, its effect and its [`thresholds`].
//!
//! The crate `alerts` judges the conditions over time. The verdict of `status`, the findings of `doctor`, the
//! status line of the service and the ranking for the shared address look at one moment, but use the same
//! declarations.

mod conditions;

pub use conditions::{Condition, thresholds};

/// The fixed properties of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spec {
    /// The alert's name, such as `board-down`. Scripts and the replicated state contain it, so it never
    /// changes.
    pub name: &'static str,
    pub severity: Severity,
    pub scope: Scope,
    pub effect: Effect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Everything works, but something needs attention.
    Warning,
    /// Something does not work, or data is at risk.
    Critical,
}

/// What an alert is about, which decides who may see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Cluster,
    Board,
    Camera,
    Bucket,
    AllKeys,
}

/// What a condition means for the verdict on the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing can be read or written.
    StopsService,
    /// Cameras store nothing despite a quorum. The cluster is degraded, and receivers get no heartbeats.
    StopsUploads,
    /// While the condition is acute, the board cannot stand in for another voter, and does not count in
    /// "can lose".
    DisablesVoter,
    /// The cluster serves, and can lose as many boards as before.
    KeepsServing,
}

impl Condition {
    pub fn name(self) -> &'static str {
        self.spec().name
    }

    /// Looks a condition up by its name. Returns `None` for an unknown one, such as one of a later version.
    pub fn from_name(name: &str) -> Option<Condition> {
        Condition::ALL.into_iter().find(|condition| condition.name() == name)
    }

    pub fn severity(self) -> Severity {
        self.spec().severity
    }

    pub fn stops_uploads(self) -> bool {
        self.spec().effect == Effect::StopsUploads
    }
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Severity::Warning => "warning",
            Severity::Critical => "critical",
        }
    }
}

/// Whether a disk counts as hung when its current write has taken `waits_ms` so far.
pub fn is_hung(waits_ms: u64) -> bool {
    u128::from(waits_ms) >= thresholds::HUNG_WRITE.as_millis()
}

/// Whether a member that lacks this many log entries is far behind.
pub fn is_far_behind(entries: u64) -> bool {
    entries > thresholds::FAR_BEHIND_ENTRIES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declarations_are_consistent() {
        assert!(Condition::ALL.is_sorted_by(|first, second| first.severity() >= second.severity()));
        for condition in Condition::ALL {
            let Spec { name, severity, scope, effect } = condition.spec();
            assert_eq!(Condition::from_name(name), Some(condition), "{name} is declared twice");
            match effect {
                Effect::StopsService | Effect::StopsUploads => {
                    assert_eq!(severity, Severity::Critical, "{name}")
                }
                Effect::DisablesVoter => assert_eq!(scope, Scope::Board, "{name}"),
                Effect::KeepsServing => {}
            }
        }
    }
}
