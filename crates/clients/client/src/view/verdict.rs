//! Decides whether the cluster serves, and what keeps it from being healthy.
//!
//! Each reason is a [`Condition`] as it shows at this moment. The condition's declaration decides whether an
//! affected voter can still be relied on. A *half* is a group of voters that needs a quorum of its own.

use std::collections::BTreeMap;

use rules::health::{Condition, Effect};

use crate::view::links::broken_links;
use crate::view::{MemberView, Standing, features, old_copies};

/// The state of the whole cluster. `can_lose` is how many more voters may fail without the loss of the
/// quorum, and `why` has the reasons as sentences for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All is well.
    Healthy { can_lose: usize },
    /// Serving, but something needs attention.
    Degraded { can_lose: usize, why: Vec<String> },
    /// Takes no writes, or does not serve at all.
    Unavailable { why: Vec<String> },
}

/// A reason why the cluster is not healthy.
struct HealthFault {
    condition: Condition,
    /// The affected members; empty if the fault cannot be attributed to any.
    node_ids: Vec<u64>,
    text: String,
}

impl HealthFault {
    /// Whether this fault keeps `voter` from counting towards `can_lose`.
    fn disables(&self, voter: &MemberView) -> bool {
        self.condition.spec().effect == Effect::DisablesVoter && self.node_ids.contains(&voter.node_id)
    }
}

/// Judges the cluster by the reports of its members. `leader` is the current leader, if one is known.
pub fn verdict(members: &[MemberView], leader: Option<&MemberView>) -> Verdict {
    let voters: Vec<&MemberView> = members.iter().filter(|member| member.voter).collect();
    if voters.is_empty() {
        return Verdict::Unavailable { why: vec!["no cluster is formed yet".into()] };
    }

    let halves = halves(members);
    let mut faults = own_faults(members, &voters);
    faults.extend(floor_faults(members, leader));
    // Until the owner has chosen a side, no voter can be relied on.
    faults.extend(old_copies::disputes(members).into_iter().map(|(_, text)| HealthFault {
        condition: Condition::MemberSuspect,
        node_ids: voters.iter().map(|voter| voter.node_id).collect(),
        text,
    }));

    // To serve, the cluster needs a leader, and a quorum of voters that are present and can write.
    let Some(leader) = leader else {
        let shortfall = short_of_quorum(&halves, |voter| voter.status.is_some());
        return unavailable(shortfall.unwrap_or("no leader is elected".into()), faults);
    };
    if let Some(shortfall) = short_of_quorum(&halves, |voter| is_present(voter, leader)) {
        return unavailable(shortfall, faults);
    }
    let can_write = |voter: &MemberView| is_present(voter, leader) && voter.disk_hangs().is_none();
    if short_of_quorum(&halves, can_write).is_some() {
        let why = "nothing can be written: fewer than a quorum of voters have a working disk";
        return unavailable(why.into(), faults);
    }

    // A voter that needs a snapshot takes no entries, not even deletions.
    if short_of_quorum(&halves, |voter| can_write(voter) && !voter.snapshot_under_way).is_some() {
        faults.extend(faults_where(Condition::MemberBehind, &voters, missing_snapshot));
        let why = "writes and deletes fail until more boards have caught up, so switch all boards on";
        return unavailable(why.into(), faults);
    }

    // The cluster serves, so further faults only degrade it.
    faults.extend(faults_where(Condition::BoardDown, &voters, |voter| unheard(voter, leader)));
    faults.extend(faults_where(Condition::MemberBehind, &voters, |voter| lagging(voter, leader)));
    faults.extend(low_space(&voters, leader));
    // A quorum can use either of two voters that are cut off from each other, so only one of them is discounted.
    faults.extend(broken_links(members, leader).into_iter().map(|link| HealthFault {
        condition: Condition::BoardDown,
        node_ids: vec![link.node_ids[1]],
        text: link.text,
    }));

    let spare = halves.iter().map(|half| {
        let reliable = half.iter().filter(|voter| !faults.iter().any(|fault| fault.disables(voter)));
        reliable.count().saturating_sub(quorum(half.len()))
    });
    let can_lose = spare.min().unwrap_or(0);

    let why: Vec<String> = faults.into_iter().map(|fault| fault.text).collect();
    if why.is_empty() { Verdict::Healthy { can_lose } } else { Verdict::Degraded { can_lose, why } }
}

/// Builds an `Unavailable` verdict with `why` as its first reason, followed by the faults.
fn unavailable(why: String, faults: Vec<HealthFault>) -> Verdict {
    let others = faults.into_iter().map(|fault| fault.text);
    Verdict::Unavailable { why: std::iter::once(why).chain(others).collect() }
}

/// Returns the faults that can be detected without a leader.
fn own_faults(members: &[MemberView], voters: &[&MemberView]) -> Vec<HealthFault> {
    let all: Vec<&MemberView> = members.iter().collect();
    let faults = [
        faults_where(Condition::BoardDown, voters, silence),
        faults_where(Condition::MemberSuspect, &all, suspicion),
        faults_where(Condition::DiskSlow, voters, hung_disk),
        faults_where(Condition::StatesDiffer, &all, alarm),
        faults_where(Condition::DiskDamaged, &all, damage),
        differing_states(members),
    ];
    faults.into_iter().flatten().collect()
}

/// Returns one fault for a cluster that is held below the floor, or else one for each member that is too old.
fn floor_faults(members: &[MemberView], leader: Option<&MemberView>) -> Vec<HealthFault> {
    let Some(text) = features::held_below_floor(members) else {
        return faults_where(Condition::BoardDown, &Vec::from_iter(members), MemberView::why_too_old);
    };

    // Old and new nodes refuse each other, so those of the other kind than the leader are as good as down.
    let is_leader_old = leader.is_some_and(MemberView::is_too_old);
    let cut_off = members.iter().filter(|member| member.is_too_old() != is_leader_old);
    let node_ids = cut_off.map(|member| member.node_id).collect();
    vec![HealthFault { condition: Condition::BoardDown, node_ids, text }]
}

/// One fault for each member for which `check` returns a text.
fn faults_where(
    condition: Condition,
    members: &[&MemberView],
    check: impl Fn(&MemberView) -> Option<String>,
) -> Vec<HealthFault> {
    let fault = |member: &&MemberView| {
        Some(HealthFault { condition, node_ids: vec![member.node_id], text: check(member)? })
    };
    members.iter().filter_map(fault).collect()
}

/// Whether the voter is in touch with the leader, and not suspect. Without the leader's own report, only the
/// leader and the nodes that answer this client are known to be up.
fn is_present(voter: &MemberView, leader: &MemberView) -> bool {
    let is_in_touch = if leader.status.is_some() { voter.heard_lately() } else { voter.status.is_some() };
    (is_in_touch || voter.node_id == leader.node_id) && voter.suspect().is_none()
}

/// Returns how many of `voters` must be up: a majority.
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// Splits the voters into the groups that each need a quorum: all voters together, or the new and the old
/// ones separately while the voters are being changed.
pub fn halves(members: &[MemberView]) -> Vec<Vec<&MemberView>> {
    let new = members.iter().filter(|member| member.standing == Standing::Voter).collect();
    let old: Vec<&MemberView> = members.iter().filter(|member| member.outgoing_voter).collect();
    if old.is_empty() { vec![new] } else { vec![new, old] }
}

/// Describes the first half that lacks a quorum, as in `1 of 3 voters is up, a quorum needs 2`. Returns
/// `None` if every half has one.
fn short_of_quorum(halves: &[Vec<&MemberView>], is_up: impl Fn(&MemberView) -> bool) -> Option<String> {
    let shortfall = |(half, name): (&Vec<&MemberView>, &str)| {
        let total = half.len();
        let up = half.iter().filter(|voter| is_up(voter)).count();
        let verb = if up == 1 { "is" } else { "are" };
        (up < quorum(total))
            .then(|| format!("{up} of {total} {name} {verb} up, a quorum needs {}", quorum(total)))
    };
    let names = if halves.len() == 1 { ["voters", ""] } else { ["new voters", "old voters"] };
    halves.iter().zip(names).find_map(shortfall)
}

fn silence(voter: &MemberView) -> Option<String> {
    voter.status.is_none().then(|| format!("{} does not answer", voter.label))
}

fn suspicion(member: &MemberView) -> Option<String> {
    Some(format!("{} is suspect: {}", member.label, member.suspect()?))
}

fn hung_disk(voter: &MemberView) -> Option<String> {
    Some(format!("the disk of {} has not finished a write for {} s", voter.label, voter.disk_hangs()?))
}

fn unheard(voter: &MemberView, leader: &MemberView) -> Option<String> {
    let is_unheard = voter.status.is_some()
        && voter.suspect().is_none()
        && voter.is_too_old() == leader.is_too_old()
        && !is_present(voter, leader);
    is_unheard
        .then(|| format!("{} answers, but the leader {} has lost contact with it", voter.label, leader.label))
}

fn lagging(voter: &MemberView, leader: &MemberView) -> Option<String> {
    let entries = voter.far_behind().or(voter.stays_behind(leader))?;
    is_present(voter, leader).then(|| format!("{} is {entries} entries behind", voter.label))
}

fn missing_snapshot(voter: &MemberView) -> Option<String> {
    let does_not_fit = voter.status.as_ref()?.space.as_ref().is_some_and(|space| space.snapshot_does_not_fit);
    let obstacle = if does_not_fit || voter.is_low_on_space() { ", but is short of disk space" } else { "" };
    voter.snapshot_under_way.then(|| format!("{} needs a snapshot{obstacle}", voter.label))
}

fn alarm(member: &MemberView) -> Option<String> {
    let alarm = &member.status.as_ref()?.alarm;
    (!alarm.is_empty()).then(|| format!("{} raises an alarm: {alarm}", member.label))
}

fn damage(member: &MemberView) -> Option<String> {
    let status = member.status.as_ref()?;
    let label = &member.label;

    if status.database_damaged {
        return Some(format!(
            "the database of {label} is damaged; it fetches a copy from the leader once the others can do without it"
        ));
    }
    match status.values_damaged {
        0 => None,
        1 => Some(format!("{label} has 1 damaged value")),
        values => Some(format!("{label} has {values} damaged values")),
    }
}

/// Returns one fault for all voters that are short of disk space, or `None` if none is.
fn low_space(voters: &[&MemberView], leader: &MemberView) -> Option<HealthFault> {
    let (node_ids, labels): (Vec<u64>, Vec<&str>) = voters
        .iter()
        .filter(|voter| voter.is_low_on_space())
        .map(|voter| (voter.node_id, voter.label.as_str()))
        .unzip();
    if labels.is_empty() {
        return None;
    }

    let with_space =
        voters.iter().filter(|voter| is_present(voter, leader) && !voter.is_low_on_space()).count();
    let refuses_values = leader.is_low_on_space() || with_space < quorum(voters.len());
    let names = labels.join(", ");

    let effect =
        if refuses_values { "; new values are refused until space is freed (deletes work)" } else { "" };
    Some(HealthFault {
        condition: Condition::DiskFull,
        node_ids,
        text: format!("short of disk space: {names}{effect}"),
    })
}

/// Returns a fault for each applied index at which members report different state hashes. Equal logs must
/// lead to equal states, so that means a fault of memory, disk or program.
fn differing_states(members: &[MemberView]) -> Vec<HealthFault> {
    let answers = members
        .iter()
        .filter_map(|member| member.status.as_ref().map(|status| (member.label.as_str(), status)));
    let mut at_index: BTreeMap<u64, Vec<(&str, &[u8])>> = BTreeMap::new();
    for (label, status) in answers.filter(|(_, status)| !status.state_hash.is_empty()) {
        at_index.entry(status.applied_index).or_default().push((label, &status.state_hash));
    }

    let differing =
        at_index.into_iter().filter(|(_, states)| states.iter().any(|(_, hash)| *hash != states[0].1));
    let text = |(index, states): (u64, Vec<(&str, &[u8])>)| {
        let labels: Vec<&str> = states.into_iter().map(|(label, _)| label).collect();
        format!("the states of {} differ at index {index}; stop writing and report this", labels.join(", "))
    };
    differing
        .map(text)
        .map(|text| HealthFault { condition: Condition::StatesDiffer, node_ids: Vec::new(), text })
        .collect()
}
