//! The output of `doctor -o json`. Fields are only ever added.

use serde::Serialize;

/// The whole report.
#[derive(Serialize)]
pub struct Examination {
    pub checks: Vec<Check>,
    /// The steps of the guide that the cluster is known to lack. They do not change the exit code.
    pub missing_steps: Vec<MissingStep>,
}

/// A step of `docs/guide.md` that has not been done.
#[derive(Serialize)]
pub struct MissingStep {
    /// `three boards`, `shared address`, `camera`, `phone`, `notification`, `heartbeat`, `backup` or
    /// `off-site copy`.
    pub name: &'static str,
    /// What is missing, as text for people.
    pub detail: String,
    /// What to do.
    pub next: &'static str,
}

/// One check. Checks that do not apply to a machine are absent.
#[derive(Serialize)]
pub struct Check {
    /// `machine`, `clock`, `system`, `processor`, `page size`, `power`, `wi-fi`, `reconnect`, `journal`,
    /// `configuration`, `service`, `port`, `firewall`, `node`, `disk`, `free space`, `inodes`, `uploads`,
    /// `login`, `cluster`, `member`, `reach`, `multicast`, `versions`, `backup`, `mirror`, `certificates`,
    /// `failover`, `notify`, `trash` or `alerts`.
    ///
    /// `wi-fi`, `firewall`, `reach`, `free space`, `backup`, `mirror`, `failover`, `notify`, `trash` and
    /// `alerts` may be present more than once.
    pub name: &'static str,
    /// `ok`, `unknown` (it could not be examined), `attention` (it works, but not well, or not for long) or
    /// `broken`.
    pub state: &'static str,
    /// The observation, as text for people.
    pub detail: String,
    /// The consequences, as text for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// The next step; a command if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// The name of the alert that the check shows, such as `board-down`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert: Option<String>,
}
