//! Combines the nodes' answers into one view of the cluster and one verdict. Pure.
//!
//! - The list of members is that of the best-informed node: the leader of the highest term, or without a
//!   leader the node with the highest term and the longest log.
//! - *Serving* means that a leader answers here, or that an answering node has heard from one recently, and
//!   that the leader has a quorum. A leader steps down by itself when it loses its quorum, so for a while its
//!   report proves that its followers are present. Nodes whose disks hang are present but do not count
//!   towards a quorum, because they can write nothing.
//! - *Healthy* requires more: every voter also answers here, none is suspect or lags far behind, no states
//!   differ or are damaged, and no voter is short of free space. A voter that lags far behind counts as up,
//!   because it catches up, but it cannot be relied on when another voter is lost.
//! - While the voters are being changed there are two halves, the old and the new voters, and everything that
//!   needs a quorum needs one in each half.

mod features;
mod stopping;
mod verdict;
mod warnings;

use std::collections::BTreeMap;

use discovery::Peer;
use proto::v1::{LearnerIntent, Member, MemberKind, Role, StatusResponse};

use crate::cluster_id::ClusterId;
use crate::survey::{Survey, is_shared};

pub use verdict::{Verdict, quorum};

/// A contact within this time counts as recent. A packaged cluster sends heartbeats every 200 ms and elects a
/// leader within 2 s.
const CONTACT_FRESH_MS: u64 = 2_000;
/// An SD card sometimes takes some seconds for a write. A write that takes longer delays everything that
/// waits for it.
const DISK_STALL_MS: u64 = 5_000;
/// A voter that lacks more committed entries than this is not up to date and must not be relied on.
const LAG_ENTRIES: u64 = 1_000;
pub const DAY_S: u64 = 86_400;
/// A board's certificate lasts 100 years and is renewed when about a third of that is left (`renew_at` in
/// crates/trust), so it should never come this close to expiry.
pub const CERTIFICATE_WARNING_S: u64 = 60 * DAY_S;

/// The cluster as seen from here.
#[derive(Clone, Debug)]
pub struct ClusterView {
    pub name: String,
    /// `None` while no node that answers belongs to a cluster.
    pub id: Option<ClusterId>,
    pub leader_id: Option<u64>,
    /// New nodes and users need a token.
    pub closed: bool,
    /// The active feature level; 0 as in the first release.
    pub feature_level: u32,
    /// By node id.
    pub members: Vec<MemberView>,
    /// Nodes that belong to no cluster.
    pub pending: Vec<PendingView>,
    pub verdict: Verdict,
    /// Text for the user, each item a sentence.
    pub warnings: Vec<String>,
    pub waits: Vec<Wait>,
    /// The membership change in progress, as text for the user.
    pub change: Option<String>,
    pub lost: Vec<LostView>,
}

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

/// A large value that no voter holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostView {
    pub hash: Vec<u8>,
    /// Some of the keys that refer to it.
    pub keys: Vec<Vec<u8>>,
    /// Some of the uploads that have it as a part and are not complete.
    pub uploads: Vec<UploadView>,
}

/// An upload in parts that is not complete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadView {
    /// Its id in S3 begins with this number.
    pub number: u64,
    /// What it is to be stored under.
    pub key: Vec<u8>,
}

impl UploadView {
    pub fn of(part: &proto::v1::LostPart) -> UploadView {
        UploadView { number: part.upload, key: part.key.to_vec() }
    }
}

/// What a node waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    pub node_id: u64,
    /// Text for the user: a sentence that names the node.
    pub text: String,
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

/// A node that belongs to no cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingView {
    pub node_id: u64,
    pub name: String,
    pub address: String,
    pub why: String,
    /// Whether it was a member and has been removed. Its id can never be a member again.
    pub removed: bool,
    /// The silent voter that most likely ran on this board before.
    pub earlier: Option<u64>,
}

impl ClusterView {
    pub fn of(survey: &Survey) -> ClusterView {
        let formed =
            || survey.answers.iter().map(|(_, status)| status).filter(|status| !status.cluster_id.is_empty());
        let best =
            formed().max_by_key(|status| (status.role() == Role::Leader, status.term, status.last_index));
        let members = best.map(|best| members(best, survey)).unwrap_or_default();
        let leader = leader(&members);
        ClusterView {
            name: best
                .or(survey.answers.first().map(|(_, status)| status))
                .map(|status| status.cluster_name.clone())
                .unwrap_or_default(),
            id: best.and_then(|best| ClusterId::from_wire(&best.cluster_id)),
            leader_id: leader.map(|leader| leader.node_id),
            closed: best.is_some_and(|best| best.closed),
            feature_level: features::active_level(&members),
            pending: pending(survey, &members),
            verdict: verdict::verdict(&members, leader),
            warnings: warnings::warnings(&members),
            waits: waits(survey, &members),
            change: best.map(|best| best.membership_change.clone()).filter(|change| !change.is_empty()),
            lost: lost(survey),
            members,
        }
    }

    pub fn voters(&self) -> impl Iterator<Item = &MemberView> {
        self.members.iter().filter(|member| member.voter)
    }

    pub fn member(&self, node_id: u64) -> Option<&MemberView> {
        self.members.iter().find(|member| member.node_id == node_id)
    }

    /// The leader, if it answers here. The list of members is then the leader's own.
    pub fn leader(&self) -> Option<&MemberView> {
        self.leader_id.and_then(|id| self.member(id)).filter(|leader| leader.status.is_some())
    }

    /// When a member went down, in milliseconds since 1970; `None` while it is up, or if no node knows. The
    /// leader's report counts, because the others may not have heard of its return yet.
    pub fn down_since_ms(&self, node_id: u64) -> Option<u64> {
        let reported_by = |witness: &MemberView| {
            let members = &witness.status.as_ref()?.members;
            members.iter().find(|member| member.node_id == node_id)?.down_since_ms
        };
        match self.leader() {
            Some(leader) => reported_by(leader),
            None if self.member(node_id)?.status.is_some() => None,
            None => self.members.iter().filter_map(reported_by).min(),
        }
    }

    /// Whether the old and the new voters each need a quorum of their own.
    pub fn is_joint(&self) -> bool {
        self.members.iter().any(|member| member.outgoing_voter)
    }

    /// The name to show for a node, whether it is a member or pending.
    pub fn label(&self, node_id: u64) -> String {
        let pending =
            || self.pending.iter().find(|node| node.node_id == node_id).map(|node| node.name.clone());
        let name = self.member(node_id).map(|member| member.label.clone()).or_else(pending);
        name.filter(|name| !name.is_empty()).unwrap_or_else(|| short_id(node_id))
    }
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
        self.behind.filter(|behind| *behind > LAG_ENTRIES)
    }

    /// For how many seconds its disk has not finished a write, if that is longer than SD cards need.
    pub fn disk_hangs(&self) -> Option<u64> {
        self.status
            .as_ref()
            .map(|status| status.disk_waits_ms)
            .filter(|ms| *ms > DISK_STALL_MS)
            .map(|ms| ms / 1_000)
    }

    fn is_low_on_space(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.room_low)
    }

    /// Why it must not be counted, according to its own report.
    pub fn suspect(&self) -> Option<&str> {
        self.status.as_ref().map(|status| status.suspect.as_str()).filter(|why| !why.is_empty())
    }
}

fn members(best: &StatusResponse, survey: &Survey) -> Vec<MemberView> {
    let own = Member {
        node_id: best.node_id,
        name: best.name.clone(),
        voter: true,
        last_contact_ms: Some(0),
        ..Member::default()
    };
    let alone = [own];
    let listed = if best.members.is_empty() { &alone[..] } else { &best.members };
    let mut views: Vec<MemberView> = listed
        .iter()
        .map(|member| {
            let answer = survey
                .answers
                .iter()
                .find(|(_, status)| status.node_id == member.node_id && status.cluster_id == best.cluster_id);
            view(member, answer, best, survey)
        })
        .collect();
    views.sort_by_key(|member| member.node_id);
    label(&mut views);
    views
}

fn label(views: &mut [MemberView]) {
    let names: Vec<String> = views.iter().map(|member| member.name.clone()).collect();
    for member in views {
        let alone = names.iter().filter(|name| **name == member.name).count() == 1;
        member.label = match (member.name.is_empty(), alone) {
            (true, _) => short_id(member.node_id),
            (false, true) => member.name.clone(),
            (false, false) => format!("{} ({})", member.name, short_id(member.node_id)),
        };
    }
}

/// The name that other nodes report for this one. If it died before it was heard from, only the nodes that it
/// had contacted know its name.
fn reported_name(node_id: u64, survey: &Survey) -> String {
    let statuses = || survey.answers.iter().map(|(_, status)| status);
    let as_member =
        statuses().flat_map(|status| &status.members).map(|member| (member.node_id, &member.name));
    let as_pending = statuses().flat_map(|status| &status.pending).map(|node| (node.node_id, &node.name));
    let reported = as_member.chain(as_pending).find(|(id, name)| *id == node_id && !name.is_empty());
    reported.map(|(_, name)| name.clone()).unwrap_or_default()
}

/// The first half of an id, which is enough for display.
pub fn short_id(node_id: u64) -> String {
    format!("{:08x}", node_id >> 32)
}

fn view(
    member: &Member,
    answer: Option<&(Peer, StatusResponse)>,
    best: &StatusResponse,
    survey: &Survey,
) -> MemberView {
    let status = answer.map(|(_, status)| status.clone());
    let mut addresses = member.addresses.clone();
    match answer {
        // It may lead to another node by now. A node does not list its own addresses, but the others do.
        Some((peer, status)) if is_shared(peer, status) => {
            let listed = survey.answers.iter().flat_map(|(_, other)| &other.members);
            let own = listed.filter(|listed| listed.node_id == member.node_id);
            addresses.extend(own.flat_map(|own| own.addresses.clone()).chain([peer.to_string()]));
        }
        Some((peer, _)) => addresses.insert(0, peer.to_string()),
        None => {}
    }
    let mut seen = Vec::new();
    addresses.retain(|address| {
        !seen.contains(address) && {
            seen.push(address.clone());
            true
        }
    });
    let own = status.as_ref().map(|status| best.commit_index.saturating_sub(status.durable_index));
    // The two answers were given at slightly different times, and a busy cluster writes much in between. The
    // smaller number is therefore closer to the truth.
    let behind = match (own, member.lag) {
        (Some(own), Some(reported)) => Some(own.min(reported)),
        (own, reported) => own.or(reported),
    };
    let name = status
        .as_ref()
        .map(|status| &status.name)
        .filter(|name| !name.is_empty())
        .unwrap_or(&member.name)
        .clone();
    let applied = status.as_ref().map(|status| best.commit_index.saturating_sub(status.applied_index));
    MemberView {
        node_id: member.node_id,
        name: if name.is_empty() { reported_name(member.node_id, survey) } else { name },
        label: String::new(),
        voter: member.voter,
        standing: Standing::of(member),
        outgoing_voter: member.outgoing_voter,
        behind,
        whole_index: member.whole_index,
        snapshot_under_way: member.snapshot_under_way,
        why_silent: answer
            .is_none()
            .then(|| survey.why_silent(&addresses).map(ToString::to_string))
            .flatten(),
        addresses,
        lag: applied
            .max(member.lag)
            .or(member.durable_index.map(|durable| best.last_index.saturating_sub(durable))),
        last_contact_ms: if member.node_id == best.node_id { Some(0) } else { member.last_contact_ms },
        feature_level: features::understood(member, status.as_ref()),
        status,
    }
}

/// The current leader: a node that answers as such, or else one that another node heard from recently.
fn leader(members: &[MemberView]) -> Option<&MemberView> {
    let answers =
        |member: &&MemberView| member.status.as_ref().is_some_and(|status| status.role() == Role::Leader);
    let by_itself =
        members.iter().filter(answers).max_by_key(|member| member.status.as_ref().map(|status| status.term));
    let reported = || {
        let statuses = members.iter().filter_map(|member| member.status.as_ref());
        let led = statuses.filter(|status| status.leader_id != 0).max_by_key(|status| status.term)?;
        let heard = led.members.iter().find(|member| member.node_id == led.leader_id)?.last_contact_ms?;
        let leader = members.iter().find(|member| member.node_id == led.leader_id)?;
        // If this node answers and does not lead, the other node's report is out of date.
        (heard <= CONTACT_FRESH_MS && leader.status.is_none()).then_some(leader)
    };
    by_itself.or_else(reported)
}

/// Lost values that at least one node reports. If the reports differ, the one with the most keys is used.
fn lost(survey: &Survey) -> Vec<LostView> {
    let mut lost: BTreeMap<Vec<u8>, Vec<Vec<u8>>> = BTreeMap::new();
    for blob in survey.answers.iter().flat_map(|(_, status)| &status.blobs_lost) {
        let keys = lost.entry(blob.hash.to_vec()).or_default();
        if blob.keys.len() > keys.len() {
            *keys = blob.keys.iter().map(|key| key.to_vec()).collect();
        }
    }
    let parts = survey.answers.iter().flat_map(|(_, status)| &status.parts_lost);
    let uploads = |hash: &[u8]| {
        let mut uploads: Vec<UploadView> =
            parts.clone().filter(|part| part.hash[..] == *hash).map(UploadView::of).collect();
        uploads.sort_by_key(|upload| upload.number);
        uploads.dedup();
        uploads
    };
    lost.into_iter().map(|(hash, keys)| LostView { uploads: uploads(&hash), hash, keys }).collect()
}

fn waits(survey: &Survey, members: &[MemberView]) -> Vec<Wait> {
    let label = |status: &StatusResponse| {
        let member = members.iter().find(|member| member.node_id == status.node_id);
        member.map_or_else(
            || format!("{} ({})", status.name, short_id(status.node_id)),
            |member| member.label.clone(),
        )
    };
    let waiting =
        survey.answers.iter().map(|(_, status)| status).filter(|status| !status.waits_for.is_empty());
    waiting
        .map(|status| Wait {
            node_id: status.node_id,
            text: format!("{} waits: {}", label(status), status.waits_for),
        })
        .collect()
}

fn pending(survey: &Survey, members: &[MemberView]) -> Vec<PendingView> {
    let mut pending: BTreeMap<u64, PendingView> = BTreeMap::new();
    for reported in survey.answers.iter().flat_map(|(_, status)| &status.pending) {
        let known = pending.get(&reported.node_id);
        // A node that knows of the removal is believed, even if other nodes do not know of it yet.
        if known.is_some_and(|known| known.removed) {
            continue;
        }
        let view = PendingView {
            node_id: reported.node_id,
            name: reported.name.clone(),
            address: reported.address.clone(),
            why: reported.why.clone(),
            removed: reported.removed,
            earlier: known
                .and_then(|known| known.earlier)
                .or(Some(reported.earlier_id).filter(|id| *id != 0)),
        };
        pending.insert(reported.node_id, view);
    }
    for (peer, status) in survey.answers.iter().filter(|(_, status)| status.cluster_id.is_empty()) {
        let why = if status.waits_for.is_empty() {
            "belongs to no cluster".into()
        } else {
            format!("waits: {}", status.waits_for)
        };
        let earlier = pending.get(&status.node_id).and_then(|known| known.earlier);
        let (node_id, name, address) = (status.node_id, status.name.clone(), peer.to_string());
        pending.insert(node_id, PendingView { node_id, name, address, why, removed: false, earlier });
    }
    pending.retain(|node_id, _| members.iter().all(|member| member.node_id != *node_id));
    let mut pending: Vec<PendingView> = pending.into_values().collect();
    for node in pending.iter_mut().filter(|node| !node.removed) {
        node.earlier = node
            .earlier
            .or_else(|| replaced_voter(&node.name, members))
            .filter(|old| members.iter().any(|member| member.node_id == *old));
    }
    pending
}

/// The silent voter that a board with this name was before it was wiped: the board keeps its name and gets a
/// new id. The nodes recognise a board by more than its name, so their answer counts first if there is one.
pub fn predecessor<'a>(name: &str, members: &'a [MemberView]) -> Option<&'a MemberView> {
    members.iter().find(|member| member.voter && member.name == name && member.is_silent())
}

/// The voter that a pending node should replace, judging by its name. The user is shown the command for
/// it, so there must be no doubt: no other member has the name, and the voter is not leaving already.
fn replaced_voter(name: &str, members: &[MemberView]) -> Option<u64> {
    let old = predecessor(name, members).filter(|old| old.standing == Standing::Voter)?;
    let is_sole = members.iter().filter(|member| member.name == name).count() == 1;
    (is_sole && !name.is_empty()).then_some(old.node_id)
}

#[deprecated(note = "renamed to `predecessor`")]
pub fn earlier_self<'a>(name: &str, members: &'a [MemberView]) -> Option<&'a MemberView> {
    predecessor(name, members)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &[u8] = &[7; 16];

    /// Node `n` of `voters`, which are named pi1 and so on. It is at index 10 and hears from all others.
    fn node(n: u64, voters: u64, leader: u64) -> StatusResponse {
        let member = |id| Member {
            node_id: id,
            name: format!("pi{id}"),
            addresses: vec![format!("pi{id}:50051")],
            voter: true,
            last_contact_ms: Some(if id == n { 0 } else { 40 }),
            durable_index: (n == leader).then_some(10),
            ..Member::default()
        };
        StatusResponse {
            node_id: n,
            name: format!("pi{n}"),
            cluster_name: "home".into(),
            cluster_id: ID.into(),
            role: if n == leader { Role::Leader } else { Role::Follower }.into(),
            term: 3,
            leader_id: leader,
            last_index: 10,
            durable_index: 10,
            commit_index: 10,
            applied_index: 10,
            state_hash: vec![1; 32].into(),
            members: (1..=voters).map(member).collect(),
            ..StatusResponse::default()
        }
    }

    fn survey(statuses: Vec<StatusResponse>) -> Survey {
        let answers = statuses
            .into_iter()
            .map(|status| (format!("pi{}", status.node_id).parse().unwrap(), status))
            .collect();
        Survey { answers, silent: Vec::new() }
    }

    fn lost(status: &mut StatusResponse, id: u64) {
        status.members.iter_mut().find(|member| member.node_id == id).unwrap().last_contact_ms = Some(60_000);
    }

    #[test]
    fn all_three_are_up() {
        let view = ClusterView::of(&survey(vec![node(1, 3, 2), node(2, 3, 2), node(3, 3, 2)]));
        assert_eq!(view.verdict, Verdict::Healthy { can_lose: 1 });
        assert_eq!((view.name.as_str(), view.leader_id, view.warnings.len()), ("home", Some(2), 0));
        assert!(view.members.iter().all(|member| member.lag == Some(0)));
    }

    #[test]
    fn one_of_three_lost_power_a_minute_ago() {
        let mut leader = node(2, 3, 2);
        lost(&mut leader, 3);
        leader.members[2].durable_index = Some(4);
        let view = ClusterView::of(&survey(vec![node(1, 3, 2), leader]));
        assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why: vec!["pi3 does not answer".into()] });
        assert_eq!(
            (view.members.len(), view.members[2].lag, view.members[2].last_contact_ms),
            (3, Some(6), Some(60_000))
        );
    }

    #[test]
    fn one_of_five_lost_power_just_now() {
        let view = ClusterView::of(&survey((1..=4).map(|n| node(n, 5, 1)).collect()));
        assert_eq!(view.verdict, Verdict::Degraded { can_lose: 1, why: vec!["pi5 does not answer".into()] });
    }

    #[test]
    fn only_one_of_three_is_left() {
        let mut last = node(1, 3, 0);
        last.role = Role::Candidate.into();
        let view = ClusterView::of(&survey(vec![last]));
        let Verdict::Unavailable { why } = view.verdict else { panic!("{:?}", view.verdict) };
        assert_eq!(
            why,
            ["1 of 3 voters is up, a quorum needs 2", "pi2 does not answer", "pi3 does not answer"]
        );
    }

    #[test]
    fn a_leader_that_lost_its_quorum_and_does_not_know_yet_serves_nobody() {
        let mut leader = node(2, 3, 2);
        lost(&mut leader, 1);
        lost(&mut leader, 3);
        assert!(matches!(ClusterView::of(&survey(vec![leader])).verdict, Verdict::Unavailable { .. }));
    }

    #[test]
    fn duplicate_names_get_id_suffixes() {
        let mut alone = node(1, 3, 0);
        for member in &mut alone.members[1..] {
            member.name = "pi".into();
            member.node_id <<= 32;
        }
        let Verdict::Unavailable { why } = ClusterView::of(&survey(vec![alone])).verdict else {
            panic!("it serves")
        };
        assert_eq!(why[1..], ["pi (00000002) does not answer", "pi (00000003) does not answer"]);
    }

    #[test]
    fn an_election_is_running() {
        let view = ClusterView::of(&survey((1..=3).map(|n| node(n, 3, 0)).collect()));
        assert_eq!(view.verdict, Verdict::Unavailable { why: vec!["no leader is elected".into()] });
    }

    #[test]
    fn the_leader_is_up_but_this_machine_does_not_reach_it() {
        let view = ClusterView::of(&survey(vec![node(1, 3, 2), node(3, 3, 2)]));
        assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why: vec!["pi2 does not answer".into()] });
        assert_eq!(view.leader_id, Some(2));
    }

    #[test]
    fn the_leader_died_a_while_ago_and_the_rest_still_name_it() {
        let (mut one, mut three) = (node(1, 3, 2), node(3, 3, 2));
        lost(&mut one, 2);
        lost(&mut three, 2);
        assert!(matches!(ClusterView::of(&survey(vec![one, three])).verdict, Verdict::Unavailable { .. }));
    }

    #[test]
    fn a_follower_cut_off_from_its_leader_counts_as_lost() {
        let mut leader = node(2, 3, 2);
        lost(&mut leader, 3);
        let view = ClusterView::of(&survey(vec![node(1, 3, 2), leader, node(3, 3, 2)]));
        let why = vec!["pi3 answers, but the leader pi2 has not heard it lately".into()];
        assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why });
    }

    #[test]
    fn the_old_leader_of_an_older_term_is_not_the_leader() {
        let mut old = node(1, 3, 1);
        old.term = 2;
        let view = ClusterView::of(&survey(vec![old, node(2, 3, 2), node(3, 3, 2)]));
        assert_eq!(view.leader_id, Some(2));
    }

    #[test]
    fn a_full_disk_degrades_and_says_what_is_refused() {
        let mut follower = node(3, 3, 2);
        follower.room_low = true;
        let view = ClusterView::of(&survey(vec![node(1, 3, 2), node(2, 3, 2), follower]));
        assert_eq!(
            view.verdict,
            Verdict::Degraded { can_lose: 0, why: vec!["short of disk space: pi3".into()] }
        );

        let mut leader = node(2, 3, 2);
        leader.room_low = true;
        let view = ClusterView::of(&survey(vec![node(1, 3, 2), leader, node(3, 3, 2)]));
        let Verdict::Degraded { why, .. } = view.verdict else { panic!("{:?}", view.verdict) };
        assert!(why[0].contains("new values are refused"), "{why:?}");
    }

    #[test]
    fn hung_disks_do_not_count_towards_quorum() {
        let hanging = |ids: &[usize], ms: u64| {
            let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 2)).collect();
            ids.iter().for_each(|index| nodes[*index].disk_waits_ms = ms);
            ClusterView::of(&survey(nodes)).verdict
        };
        assert_eq!(hanging(&[0, 2], DISK_STALL_MS), Verdict::Healthy { can_lose: 1 });
        let why = vec!["the disk of pi3 has not finished a write for 7 s".into()];
        assert_eq!(hanging(&[2], 7_100), Verdict::Degraded { can_lose: 0, why });
        let Verdict::Unavailable { why } = hanging(&[0, 2], 7_100) else { panic!("it is said to serve") };
        assert!(why.len() == 3 && why[0].contains("nothing can be written"), "{why:?}");
    }

    #[test]
    fn a_cluster_whose_states_differ_is_not_healthy() {
        let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 1)).collect();
        nodes[2].state_hash = vec![2; 32].into();
        let view = ClusterView::of(&survey(nodes));
        let Verdict::Degraded { why, .. } = view.verdict else { panic!("{:?}", view.verdict) };
        assert!(why[0].contains("differ at index 10"), "{why:?}");
    }

    #[test]
    fn warnings_do_not_change_the_verdict() {
        let mut nodes: Vec<StatusResponse> = (1..=4).map(|n| node(n, 4, 1)).collect();
        nodes[0].insecure = true;
        nodes[1].blobs_missing = 2;
        nodes[1].certificate_left_s = Some(9 * DAY_S);
        nodes[3].certificate_left_s = Some(CERTIFICATE_WARNING_S);
        nodes[3].authorities = vec![vec![1; 32].into(), vec![2; 32].into()];
        let view = ClusterView::of(&survey(nodes));
        assert_eq!(view.verdict, Verdict::Healthy { can_lose: 1 });
        assert!(
            !view.warnings.iter().any(|warning| warning.contains("of pi4 expires")),
            "{:?}",
            view.warnings
        );
        for part in [
            "of pi2 expires in 9 days",
            "two authorities",
            "4 voters survive the loss of 1, as 3 do",
            "--insecure",
            "pi2 has yet to fetch 2",
        ] {
            assert!(
                view.warnings.iter().any(|warning| warning.contains(part)),
                "{part}: {:?}",
                view.warnings
            );
        }
    }

    /// Voters 1 to 3 become 3 to 5; node 3 leads.
    fn changing() -> Vec<StatusResponse> {
        let mut nodes: Vec<StatusResponse> = (1..=5).map(|n| node(n, 5, 3)).collect();
        for member in nodes.iter_mut().flat_map(|status| &mut status.members) {
            let kind = if member.node_id < 3 { MemberKind::Outgoing } else { MemberKind::Voter };
            (member.kind, member.outgoing_voter) = (kind.into(), member.node_id <= 3);
        }
        nodes
    }

    #[test]
    fn while_voters_are_changed_each_half_needs_a_quorum_of_its_own() {
        assert_eq!(ClusterView::of(&survey(changing())).verdict, Verdict::Healthy { can_lose: 1 });
        // Three of five voters are up, but only one of the new three.
        let mut nodes = changing();
        nodes.truncate(3);
        [4, 5].into_iter().for_each(|id| lost(&mut nodes[2], id));
        let Verdict::Unavailable { why } = ClusterView::of(&survey(nodes)).verdict else {
            panic!("it serves")
        };
        assert_eq!(why[0], "1 of 3 new voters is up, a quorum needs 2");
    }

    #[test]
    fn suspect_voter_counts_as_lost() {
        let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 2)).collect();
        nodes[2].suspect = "its log ends at 4".into();
        let why = vec!["pi3 is suspect: its log ends at 4".into()];
        assert_eq!(ClusterView::of(&survey(nodes.clone())).verdict, Verdict::Degraded { can_lose: 0, why });
        nodes[0].suspect = "its log ends at 5".into();
        assert!(matches!(ClusterView::of(&survey(nodes)).verdict, Verdict::Unavailable { .. }));
    }

    #[test]
    fn lagging_voter_only_degrades() {
        let behind = |entries: u64, ids: &[usize]| {
            let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 2)).collect();
            for status in &mut nodes {
                (status.last_index, status.commit_index, status.durable_index) = (10_000, 10_000, 10_000);
            }
            for index in ids {
                nodes[*index].durable_index -= entries;
                nodes[1].members[*index].lag = Some(entries);
            }
            nodes
        };
        assert_eq!(ClusterView::of(&survey(behind(1_000, &[2]))).verdict, Verdict::Healthy { can_lose: 1 });
        let why = vec!["pi3 is 1001 entries behind".into()];
        assert_eq!(
            ClusterView::of(&survey(behind(1_001, &[2]))).verdict,
            Verdict::Degraded { can_lose: 0, why }
        );
        assert!(matches!(
            ClusterView::of(&survey(behind(5_000, &[0, 2]))).verdict,
            Verdict::Degraded { can_lose: 0, .. }
        ));
        // It was asked a moment before the leader was, and has received all entries since.
        let mut asked_early = behind(5_000, &[2]);
        asked_early[1].members[2].lag = Some(3);
        assert_eq!(ClusterView::of(&survey(asked_early)).verdict, Verdict::Healthy { can_lose: 1 });
    }

    #[test]
    fn label_falls_back_to_reported_name_or_id() {
        let mut nodes: Vec<StatusResponse> = (1..=2).map(|n| node(n, 3, 2)).collect();
        nodes[1].members[2].name.clear();
        assert_eq!(ClusterView::of(&survey(nodes.clone())).members[2].label, "pi3");
        nodes[0].members[2].name.clear();
        let view = ClusterView::of(&survey(nodes));
        assert_eq!(view.members[2].label, short_id(3));
        assert!(matches!(view.verdict, Verdict::Degraded { why, .. } if why == ["00000000 does not answer"]));
    }

    #[test]
    fn lost_value_is_reported_once() {
        let blob = |keys: &[&'static [u8]]| proto::v1::LostBlob {
            hash: vec![9; 32].into(),
            keys: keys.iter().map(|key| (*key).into()).collect(),
        };
        let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 2)).collect();
        nodes[0].blobs_lost = vec![blob(&[b"a"])];
        nodes[1].blobs_lost = vec![blob(&[b"a", b"b"])];
        let lost = ClusterView::of(&survey(nodes)).lost;
        let keys = vec![b"a".to_vec(), b"b".to_vec()];
        assert_eq!(lost, [LostView { hash: vec![9; 32], keys, uploads: Vec::new() }]);
    }

    #[test]
    fn nodes_that_wait_to_form_are_shown_with_what_they_wait_for() {
        let blank = |n: u64| StatusResponse {
            node_id: n,
            name: format!("pi{n}"),
            waits_for: "sees 2 of 3".into(),
            ..Default::default()
        };
        let mut first = blank(1);
        first.pending.push(proto::v1::Pending {
            node_id: 9,
            name: "pi9".into(),
            address: "pi9:50051".into(),
            why: "other name".into(),
            ..Default::default()
        });
        let view = ClusterView::of(&survey(vec![first, blank(2)]));
        assert_eq!(view.verdict, Verdict::Unavailable { why: vec!["no cluster is formed yet".into()] });
        assert_eq!(view.pending.iter().map(|node| node.node_id).collect::<Vec<_>>(), [1, 2, 9]);
        let waits: Vec<&str> = view.waits.iter().map(|wait| wait.text.as_str()).collect();
        assert_eq!(waits, ["pi1 (00000000) waits: sees 2 of 3", "pi2 (00000000) waits: sees 2 of 3"]);
    }

    #[test]
    fn nobody_answers() {
        let view = ClusterView::of(&Survey::default());
        assert!(matches!(view.verdict, Verdict::Unavailable { .. }));
        assert_eq!((view.id, view.members.len()), (None, 0));
    }
}
