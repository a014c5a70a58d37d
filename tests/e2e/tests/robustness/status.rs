//! The part of `rusty-kv status -o json` that a run judges.

use serde_json::Value;

/// The cluster's status. The default value stands for no answer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Status {
    pub verdict: String,
    pub why: Vec<String>,
    pub members: Vec<Member>,
    /// The name and the subject of each alert.
    pub alerts: Vec<(String, String)>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Member {
    pub name: String,
    pub is_working_voter: bool,
    pub applied_index: Option<u64>,
    pub state_hash: String,
    pub blobs_missing: u64,
}

impl Status {
    pub fn parse(json: &[u8]) -> Status {
        let status: Value = serde_json::from_slice(json).unwrap_or_default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let list = |field: &str| status[field].as_array().into_iter().flatten();
        let member = |member: &Value| Member {
            name: text(&member["name"]),
            is_working_voter: member["kind"] == "voter" && member["reachable"] == true,
            applied_index: member["applied_index"].as_u64(),
            state_hash: text(&member["state_hash"]),
            blobs_missing: member["blobs_missing"].as_u64().unwrap_or(0),
        };

        Status {
            verdict: text(&status["verdict"]),
            why: list("why").map(text).collect(),
            members: list("members").map(member).collect(),
            alerts: list("alerts").map(|alert| (text(&alert["alert"]), text(&alert["subject"]))).collect(),
        }
    }

    /// Whether the board votes, and no earlier node of it is still a member.
    pub fn has_voter(&self, name: &str) -> bool {
        let nodes: Vec<_> = self.members.iter().filter(|member| member.name == name).collect();
        self.verdict != "unavailable" && matches!(nodes[..], [node] if node.is_working_voter)
    }

    pub fn is_healthy(&self) -> bool {
        self.verdict == "healthy"
            && self.members.len() == super::plan::BOARDS
            && self.members.iter().all(|member| member.is_working_voter)
    }

    pub fn summary(&self) -> String {
        let voters = self.members.iter().filter(|member| member.is_working_voter).count();
        let alerts: Vec<_> = self.alerts.iter().map(|(name, subject)| format!("{name} {subject}")).collect();
        let verdict = if self.verdict.is_empty() { "no answer" } else { &self.verdict };
        format!("{verdict}, {voters} of {} members vote, alerts {alerts:?}", self.members.len())
    }
}
