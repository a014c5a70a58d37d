//! One member of the cluster, and what follows from its reports.

use proto::v1::{LearnerIntent, Member, MemberKind, StatusResponse};
use rules::health::{is_far_behind, is_hung, thresholds::CONTACT_FRESH_MS};

/// A member's part in the membership.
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
    Stay,
    Promote,
    /// It replaces the node with this id.
    Replace(u64),
}

/// A member, reachable or not.
#[derive(Clone, Debug)]
pub struct MemberView {
    pub node_id: u64,
    /// The last name reported for it by any node; empty if there never was one.
    pub name: String,
    /// The name, followed by the beginning of the id if another member has the same name. Without a name,
    /// only the beginning of the id.
    pub label: String,
    pub addresses: Vec<String>,
    /// Whether it counts towards a quorum, in either half.
    pub voter: bool,
    pub standing: Standing,
    /// Whether it counts in the old half while the voters are being changed.
    pub outgoing_voter: bool,
    /// Its own report; `None` if it does not answer.
    pub status: Option<StatusResponse>,
    /// Why it does not answer, if an attempt revealed the reason.
    pub why_silent: Option<String>,
    /// Entries that it has yet to apply or to make durable, whichever number is larger; `None` if unknown.
    pub lag: Option<u64>,
    /// Entries that it has yet to make durable, as far as it or the leader knows.
    pub behind: Option<u64>,
    /// The applied index through which it lacks no value.
    pub whole_index: Option<u64>,
    /// Whether it is fetching a snapshot.
    pub snapshot_under_way: bool,
    /// Milliseconds since the best-informed node heard from it; `None` if it never did.
    pub last_contact_ms: Option<u64>,
    /// The highest feature level that it understands; `None` if unknown.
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

    /// Whether it is a learner that is to become a voter.
    pub fn will_vote(self) -> bool {
        matches!(self, Standing::Learner(Intent::Promote | Intent::Replace(_)))
    }
}

impl MemberView {
    pub fn heard_lately(&self) -> bool {
        self.last_contact_ms.is_some_and(|ms| ms <= CONTACT_FRESH_MS)
    }

    /// Whether it neither answers here nor was heard lately by the best-informed node.
    pub fn is_silent(&self) -> bool {
        self.status.is_none() && !self.heard_lately()
    }

    /// How many entries it lacks, if these are too many for it to stand in for another voter.
    pub fn far_behind(&self) -> Option<u64> {
        self.behind.filter(|behind| is_far_behind(*behind))
    }

    /// How many entries it lacks, if the leader has seen it lag for long. On a slow link, a few can take minutes.
    pub(super) fn stays_behind(&self, leader: &MemberView) -> Option<u64> {
        let leader_report =
            leader.status.as_ref()?.members.iter().find(|member| member.node_id == self.node_id)?;
        self.behind.filter(|behind| leader_report.stays_behind && *behind > 0)
    }

    /// For how many seconds its disk has not finished a write, if that is longer than SD cards need.
    pub fn disk_hangs(&self) -> Option<u64> {
        self.status.as_ref().map(|status| status.disk_waits_ms).filter(|ms| is_hung(*ms)).map(|ms| ms / 1_000)
    }

    /// What it has yet to fetch, for display: `1800 files (40 % done, about 9 min left)`.
    #[doc(hidden)]
    pub fn files_to_fetch(&self) -> Option<String> {
        let status = self.status.as_ref()?;
        let files = match status.blobs_missing {
            0 => return None,
            1 => "1 file".to_owned(),
            missing => format!("{missing} files"),
        };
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

    /// Why it must not be counted, according to its own report.
    pub fn suspect(&self) -> Option<&str> {
        self.status.as_ref().map(|status| status.suspect.as_str()).filter(|why| !why.is_empty())
    }
}

/// The first half of an id, which is enough for display.
pub fn short_id(node_id: u64) -> String {
    format!("{:08x}", node_id >> 32)
}
