//! Whether the cluster serves, and what keeps it from being healthy.

use std::collections::BTreeMap;

use crate::view::{MemberView, Standing};

/// The state of the whole cluster, and the reasons for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All is well.
    Healthy { can_lose: usize },
    /// Serving, but something needs attention.
    Degraded { can_lose: usize, why: Vec<String> },
    /// Takes no writes, or does not serve at all.
    Unavailable { why: Vec<String> },
}

/// `leader` is the current leader.
pub fn verdict(members: &[MemberView], leader: Option<&MemberView>) -> Verdict {
    let voters: Vec<&MemberView> = members.iter().filter(|member| member.voter).collect();
    if voters.is_empty() {
        return Verdict::Unavailable { why: vec!["no cluster is formed yet".into()] };
    }
    let halves = halves(members);
    let silent: Vec<&&MemberView> = voters.iter().filter(|voter| voter.status.is_none()).collect();
    let mut why: Vec<String> =
        silent.iter().map(|voter| format!("{} does not answer", voter.label)).collect();
    why.extend(
        members
            .iter()
            .filter_map(|member| member.suspect().map(|why| format!("{} is suspect: {why}", member.label))),
    );
    let hanging = voters.iter().filter_map(|voter| Some((voter, voter.disk_hangs()?)));
    why.extend(hanging.map(|(voter, seconds)| {
        format!("the disk of {} has not finished a write for {seconds} s", voter.label)
    }));
    why.extend(alarms(members));
    why.extend(members.iter().filter_map(damage));
    why.extend(differing_states(members));
    let Some(leader) = leader else {
        why.insert(
            0,
            short_of_quorum(&halves, |voter| voter.status.is_some()).unwrap_or("no leader is elected".into()),
        );
        return Verdict::Unavailable { why };
    };
    let leads_here = leader.status.is_some();
    // Without the leader's own report, only the leader and the nodes that answer here are known to be up.
    let present = |voter: &MemberView| {
        let in_touch = voter.node_id == leader.node_id
            || if leads_here { voter.heard_lately() } else { voter.status.is_some() };
        in_touch && voter.suspect().is_none()
    };
    if let Some(short) = short_of_quorum(&halves, present) {
        why.insert(0, short);
        return Verdict::Unavailable { why };
    }
    if short_of_quorum(&halves, |voter| present(voter) && voter.disk_hangs().is_none()).is_some() {
        why.insert(0, "nothing can be written: fewer than a quorum of voters have a working disk".into());
        return Verdict::Unavailable { why };
    }
    let unheard =
        voters.iter().filter(|voter| voter.status.is_some() && voter.suspect().is_none() && !present(voter));
    why.extend(unheard.map(|voter| {
        format!("{} answers, but the leader {} has not heard it lately", voter.label, leader.label)
    }));
    let lagging =
        voters.iter().filter(|voter| present(voter)).filter_map(|voter| Some((voter, voter.far_behind()?)));
    why.extend(lagging.map(|(voter, entries)| format!("{} is {entries} entries behind", voter.label)));
    why.extend(low_space(&voters, leader, present));
    let spare = halves.iter().map(|half| {
        let works = |voter: &MemberView| {
            voter.far_behind().is_none() && voter.disk_hangs().is_none() && !voter.is_low_on_space()
        };
        let relied_on = |voter: &&&MemberView| present(voter) && voter.status.is_some() && works(voter);
        let up = half.iter().filter(relied_on).count();
        up.saturating_sub(quorum(half.len()))
    });
    let can_lose = spare.min().unwrap_or(0);
    if why.is_empty() { Verdict::Healthy { can_lose } } else { Verdict::Degraded { can_lose, why } }
}

/// The number of voters that must be up.
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// The voters in the groups that each need a quorum: all voters together, or the new and the old ones
/// separately while the voters are being changed.
pub fn halves(members: &[MemberView]) -> Vec<Vec<&MemberView>> {
    let new = members.iter().filter(|member| member.standing == Standing::Voter).collect();
    let old: Vec<&MemberView> = members.iter().filter(|member| member.outgoing_voter).collect();
    if old.is_empty() { vec![new] } else { vec![new, old] }
}

/// `1 of 3 voters is up, a quorum needs 2`, for the first half that lacks a quorum.
fn short_of_quorum(halves: &[Vec<&MemberView>], up: impl Fn(&MemberView) -> bool) -> Option<String> {
    let short = |(half, name): (&Vec<&MemberView>, &str)| {
        let (all, up) = (half.len(), half.iter().filter(|voter| up(voter)).count());
        let is = if up == 1 { "is" } else { "are" };
        (up < quorum(all)).then(|| format!("{up} of {all} {name} {is} up, a quorum needs {}", quorum(all)))
    };
    let names = if halves.len() == 1 { ["voters", ""] } else { ["new voters", "old voters"] };
    halves.iter().zip(names).find_map(short)
}

fn alarms(members: &[MemberView]) -> Vec<String> {
    let reported =
        members.iter().filter_map(|member| member.status.as_ref().map(|status| (member, &status.alarm)));
    reported
        .filter(|(_, alarm)| !alarm.is_empty())
        .map(|(member, alarm)| format!("{} raises an alarm: {alarm}", member.label))
        .collect()
}

fn damage(member: &MemberView) -> Option<String> {
    let (status, label) = (member.status.as_ref()?, &member.label);
    match status.values_damaged {
        _ if status.database_damaged => Some(format!(
            "the database of {label} is damaged; it fetches a copy from the leader once the others can do without it"
        )),
        0 => None,
        1 => Some(format!("{label} has 1 damaged value")),
        values => Some(format!("{label} has {values} damaged values")),
    }
}

fn low_space(
    voters: &[&MemberView],
    leader: &MemberView,
    is_present: impl Fn(&MemberView) -> bool,
) -> Vec<String> {
    let low: Vec<&str> =
        voters.iter().filter(|voter| voter.is_low_on_space()).map(|voter| voter.label.as_str()).collect();
    if low.is_empty() {
        return Vec::new();
    }
    let with_space = voters.iter().filter(|voter| is_present(voter) && !voter.is_low_on_space()).count();
    let refused = leader.is_low_on_space() || with_space < quorum(voters.len());
    let names = low.join(", ");
    let effect = if refused { "; new values are refused until space is freed (deletes work)" } else { "" };
    vec![format!("short of disk space: {names}{effect}")]
}

/// Equal logs must lead to equal states. Two hashes at one index mean a fault of memory, disk or program.
fn differing_states(members: &[MemberView]) -> Vec<String> {
    let answers = members
        .iter()
        .filter_map(|member| member.status.as_ref().map(|status| (member.label.as_str(), status)));
    let mut at_index: BTreeMap<u64, Vec<(&str, &[u8])>> = BTreeMap::new();
    for (label, status) in answers.filter(|(_, status)| !status.state_hash.is_empty()) {
        at_index.entry(status.applied_index).or_default().push((label, &status.state_hash));
    }
    let differing = at_index.into_iter().filter(|(_, same)| same.iter().any(|(_, hash)| *hash != same[0].1));
    let text = |(index, same): (u64, Vec<(&str, &[u8])>)| {
        let labels: Vec<&str> = same.into_iter().map(|(label, _)| label).collect();
        format!("the states of {} differ at index {index}; stop writing and report this", labels.join(", "))
    };
    differing.map(text).collect()
}
