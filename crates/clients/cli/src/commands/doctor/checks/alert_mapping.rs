//! Ensures that each problem that `doctor` finds in the cluster is also an alert, or is declared as advice.
//!
//! The checks of the cluster return [`ClusterFinding`]s, and a problem becomes one only by naming its
//! [`AlertMapping`]. So no check can be added without deciding whether the owner's phone hears of it.

use rules::health::Condition;

use crate::commands::doctor::finding::Finding;

/// How a problem relates to the alerts that the nodes raise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlertMapping {
    /// The nodes raise this alert if the problem lasts.
    Alert(Condition),
    /// The problem is the verdict of `status`, each of whose reasons has an alert condition.
    Verdict,
    /// The problem deliberately raises no alert.
    Advice(Advice),
}

/// The problems that raise no alert, and why. `docs/monitoring.md` lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Advice {
    /// The nodes cannot know that this machine does not reach them, or does not hear their mDNS.
    ConnectionFromHere,
    /// The cluster does not need a node that it has removed.
    RemovedNode,
    /// Different versions work together, and are normal during an upgrade.
    MixedVersions,
    /// A node's certificate lasts 100 years and renews itself. Its end would raise `board-down`.
    NodeCertificate,
    /// A receiver that fails would not get the alert.
    FailingReceiver,
    /// An owner who needs no HTTPS at the shared address may well choose a public one.
    PublicAddress,
    /// No address is set, or the board that differs is a learner or too old to report.
    DifferentSettings,
    /// A mirror may be set up before the first picture.
    UnmatchedMirror,
}

/// A finding about the cluster that either is ok or has declared its `AlertMapping`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterFinding(Finding);

impl ClusterFinding {
    pub fn ok(check: &'static str, detail: impl Into<String>) -> ClusterFinding {
        ClusterFinding(Finding::ok(check, detail))
    }

    /// Returns a finding that is ok, but suggests an improvement.
    pub fn suggestion(check: &'static str, detail: &str, advice: &str, next: &str) -> ClusterFinding {
        ClusterFinding(Finding { advice: advice.into(), next: next.into(), ..Finding::ok(check, detail) })
    }

    pub fn into_finding(self) -> Finding {
        self.0
    }
}

impl Finding {
    /// Declares how this problem relates to the alerts, which makes it a `ClusterFinding`.
    pub(super) fn because(self, mapping: AlertMapping) -> ClusterFinding {
        let condition = match mapping {
            AlertMapping::Alert(condition) => Some(condition),
            AlertMapping::Verdict | AlertMapping::Advice(_) => None,
        };
        ClusterFinding(Finding { condition, ..self })
    }
}
