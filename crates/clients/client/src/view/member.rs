//! One member of the cluster, and what follows from its reports.

use proto::v1::{LearnerIntent, Member, MemberKind, StatusResponse};
use rules::health::{is_far_behind, is_hung, thresholds::CONTACT_FRESH_MS};

use super::levels;

/// A member's role in the membership: voter, learner, or outgoing voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    Voter,
    Learner(Intent),
    /// A voter until the membership change in progress is done.
    Outgoing,
}

/// What happens to a learner once it has caught up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// It stays a learner.
    Stay,
    /// It becomes a voter.
    Promote,
    /// It replaces the node with this id.
    Replace(u64),
}

/// A member, reachable or not.
#[derive(Clone, Debug)]
pub struct MemberView {
    pub node_id: u64,
    /// The last name that any node reported for the member; empty if there never was one.
    pub name: String,
    /// The name to display, followed by the beginning of the id if another member has the same name. Without
    /// a name, only the beginning of the id.
    pub label: String,
    pub addresses: Vec<String>,
    /// Whether the member counts towards a quorum, of the old voters or of the new ones.
    pub voter: bool,
    pub standing: Standing,
    /// Whether the member is one of the old voters while the voters are being changed.
    pub outgoing_voter: bool,
    /// The member's own report; `None` if it does not answer.
    pub status: Option<StatusResponse>,
    /// Why the member does not answer, if an attempt revealed the reason.
    pub why_silent: Option<String>,
    /// How many entries the member has yet to apply or to make durable, whichever is more; `None` if unknown.
    pub lag: Option<u64>,
    /// How many entries the member has yet to make durable; `None` if neither it nor the leader says.
    pub behind: Option<u64>,
    /// The applied index up to which the member has every blob; `None` if unknown.
    pub whole_index: Option<u64>,
    /// Whether the member is fetching a snapshot.
    pub snapshot_under_way: bool,
    /// Milliseconds since the best-informed node, usually the leader, heard from the member; `None` if it
    /// never did.
    pub last_contact_ms: Option<u64>,
    /// The highest feature level that the member understands; `None` if unknown.
    pub feature_level: Option<u32>,
}

impl Standing {
    /// The standing of a member, as reported by a node of any version.
    pub fn of(member: &Member) -> Standing {
        match (member.kind(), member.intent()) {
            (MemberKind::Voter, _) => Standing::Voter,
            (MemberKind::Outgoing, _) => Standing::Outgoing,
            (MemberKind::Learner, LearnerIntent::Promote) => Standing::Learner(Intent::Promote),
            (MemberKind::Learner, LearnerIntent::Replace) => {
                Standing::Learner(Intent::Replace(member.replaces))
            }
            (MemberKind::Unspecified, _) if member.voter => Standing::Voter,
            _ => Standing::Learner(Intent::Stay),
        }
    }

    /// Whether the member is a learner that is to become a voter.
    pub fn will_vote(self) -> bool {
        matches!(self, Standing::Learner(Intent::Promote | Intent::Replace(_)))
    }
}

impl MemberView {
    /// Whether the best-informed node has heard from the member recently enough to rely on it.
    pub fn heard_lately(&self) -> bool {
        self.last_contact_ms.is_some_and(|ms| ms <= CONTACT_FRESH_MS)
    }

    /// Whether the member neither answers this client nor was heard lately by the best-informed node.
    pub fn is_silent(&self) -> bool {
        self.status.is_none() && !self.heard_lately()
    }

    /// Whether the member is known to run a version that cannot work beside this one.
    #[doc(hidden)]
    pub fn is_too_old(&self) -> bool {
        levels::is_below_floor(self.feature_level)
    }

    /// Names the member's version and the remedy, if the member is too old. That remedy suits only a cluster that
    /// has reached the floor.
    #[doc(hidden)]
    pub fn why_too_old(&self) -> Option<String> {
        self.is_too_old().then(|| match &self.status {
            Some(status) => rules::floor::too_old(&self.label, &status.version),
            None => format!(
                "{} last ran a version that cannot work beside {own}; install {own} there, and run \
                 `sudo systemctl restart rusty-kv`",
                self.label,
                own = env!("CARGO_PKG_VERSION")
            ),
        })
    }

    /// Returns how many entries the member lacks, if these are too many for it to stand in for another voter.
    pub fn far_behind(&self) -> Option<u64> {
        self.behind.filter(|behind| is_far_behind(*behind))
    }

    /// Returns how many entries the member lacks, if the leader has seen it lag for long. On a slow link,
    /// even a few entries can take minutes.
    pub(super) fn stays_behind(&self, leader: &MemberView) -> Option<u64> {
        let leader_report =
            leader.status.as_ref()?.members.iter().find(|member| member.node_id == self.node_id)?;
        self.behind.filter(|behind| leader_report.stays_behind && *behind > 0)
    }

    /// Returns how many seconds the member's current disk write has taken, if that is longer than SD cards
    /// need.
    pub fn disk_hangs(&self) -> Option<u64> {
        self.status.as_ref().map(|status| status.disk_waits_ms).filter(|ms| is_hung(*ms)).map(|ms| ms / 1_000)
    }

    /// Describes the blobs that the member has yet to fetch: `1800 files (40 % done, about 9 min left)`.
    /// Returns `None` if it lacks none, or does not answer.
    #[doc(hidden)]
    pub fn files_to_fetch(&self) -> Option<String> {
        let status = self.status.as_ref()?;
        let files = match status.blobs_missing {
            0 => return None,
            1 => "1 file".to_owned(),
            missing => format!("{missing} files"),
        };

        // If the fetch cannot continue, name the cause instead of a time.
        if status.room_low {
            return Some(format!("{files}, but its disk is full"));
        }
        if status.blobs_lost.len() as u64 >= status.blobs_missing {
            return Some(format!("{files}, of which no board has an intact copy"));
        }

        let Some(refill) = status.refill else { return Some(files) };
        let percent = refill.fetched.saturating_mul(100) / refill.total.max(1);
        let time_left = match refill.left_s {
            None => String::new(),
            Some(seconds @ 0..120) => format!(", about {seconds} s left"),
            Some(seconds @ 120..7_200) => format!(", about {} min left", seconds / 60),
            Some(seconds) => format!(", about {:.1} h left", seconds as f64 / 3_600.0),
        };
        Some(format!("{files} ({percent} % done{time_left})"))
    }

    pub(super) fn is_low_on_space(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.room_low)
    }

    /// Returns why the member reports itself as suspect, if it does. A suspect node has lost synced data, or
    /// its state has diverged, so it must not be counted.
    pub fn suspect(&self) -> Option<&str> {
        self.status.as_ref().map(|status| status.suspect.as_str()).filter(|why| !why.is_empty())
    }
}

/// Formats the first half of a node id as eight hex digits, which is enough for display.
pub fn short_id(node_id: u64) -> String {
    format!("{:08x}", node_id >> 32)
}
