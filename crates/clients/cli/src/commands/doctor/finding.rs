//! The result of one check, and what to do about it.

use rules::health::Condition;

/// One entry of the report. A finding that is ok but has a next step is a *note*: it suggests an improvement,
/// and does not change the exit code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the check, by which scripts identify it.
    pub check: &'static str,
    pub state: CheckState,
    /// The observation, in one line.
    pub detail: String,
    /// The consequences for the store; empty if there is nothing to explain.
    pub advice: String,
    /// The next step, a command or an action; empty if there is none.
    pub next: String,
    /// The member that the finding is about; `None` for checks of this machine or of the whole cluster.
    pub node_id: Option<u64>,
    /// The name of the alert that the finding shows, if any.
    pub alert: Option<String>,
    /// The condition that the nodes report for the same problem.
    pub condition: Option<Condition>,
    /// Whether the alert for `condition` says all that `detail` does, so that its text can replace `detail`.
    pub repeats_alert: bool,
}

/// A step of `docs/guide.md` that the cluster lacks. That is not a fault, so a step has no state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GuideStep {
    /// Scripts identify the step by this name.
    pub name: &'static str,
    /// What is missing.
    pub detail: String,
    pub next: &'static str,
}

/// The severity of a finding, from best to worst. The worst one decides the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckState {
    Ok,
    /// The check could not be made, which is not a fault.
    Unknown,
    /// Something works, but not well, or not for long.
    Attention,
    /// A fault keeps the cluster, or this board, from working.
    Broken,
}

impl CheckState {
    pub fn name(self) -> &'static str {
        match self {
            CheckState::Ok => "ok",
            CheckState::Unknown => "unknown",
            CheckState::Attention => "attention",
            CheckState::Broken => "broken",
        }
    }
}

impl Finding {
    pub fn ok(check: &'static str, detail: impl Into<String>) -> Finding {
        Finding {
            check,
            state: CheckState::Ok,
            detail: detail.into(),
            advice: String::new(),
            next: String::new(),
            node_id: None,
            alert: None,
            condition: None,
            repeats_alert: false,
        }
    }

    /// Attributes the finding to one member of the cluster.
    pub fn about(self, node_id: u64) -> Finding {
        Finding { node_id: Some(node_id), ..self }
    }

    /// Lets the text of the matching alert replace `detail`, instead of being added to it.
    pub fn repeating_its_alert(self) -> Finding {
        Finding { repeats_alert: true, ..self }
    }

    pub fn unknown(check: &'static str, why: impl Into<String>, next: impl Into<String>) -> Finding {
        Finding { state: CheckState::Unknown, next: next.into(), ..Finding::ok(check, why) }
    }

    pub fn attention(
        check: &'static str,
        detail: impl Into<String>,
        advice: impl Into<String>,
        next: impl Into<String>,
    ) -> Finding {
        Finding {
            state: CheckState::Attention,
            advice: advice.into(),
            next: next.into(),
            ..Finding::ok(check, detail)
        }
    }

    pub fn broken(
        check: &'static str,
        detail: impl Into<String>,
        advice: impl Into<String>,
        next: impl Into<String>,
    ) -> Finding {
        Finding { state: CheckState::Broken, ..Finding::attention(check, detail, advice, next) }
    }
}
