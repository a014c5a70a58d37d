//! The result of one check, and what to do about it.

use rules::health::Condition;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What was examined. Scripts identify the check by this name.
    pub check: &'static str,
    pub state: CheckState,
    /// What was found.
    pub detail: String,
    /// What that means for the store; empty if all is well.
    pub advice: String,
    /// The next step, a command or an action; empty if there is none.
    pub next: String,
    /// The board that it is about, unless that is this machine.
    pub node_id: Option<u64>,
    /// The name of the alert that it shows.
    pub alert: Option<String>,
    /// The condition that the nodes report for the same problem.
    pub condition: Option<Condition>,
    /// The alert for that condition says all that `detail` does.
    pub repeats_alert: bool,
}

/// A step of the guide that the cluster lacks. It is no fault, so it has no state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GuideStep {
    /// Scripts identify the step by this name.
    pub name: &'static str,
    /// What is missing.
    pub detail: String,
    pub next: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckState {
    Ok,
    /// It could not be examined, which is not a fault.
    Unknown,
    /// It works, but needs attention.
    Attention,
    /// It keeps the cluster, or this board, from working.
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

    pub fn about(self, node_id: u64) -> Finding {
        Finding { node_id: Some(node_id), ..self }
    }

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
