//! Whether the cluster continues to serve while one node is stopped.
//!
//! This judges by what every node reports about itself, so that it need not trust any single node. "Yes"
//! requires more than the verdict's `can_lose`: the user is about to stop a node on purpose, and another one
//! may fail meanwhile for any other reason. The conditions are:
//! - A leader answers. Every other voter answers, has been heard by the leader recently, is not suspect,
//!   raises no alarm, has free disk space, has a disk that finishes its writes, and holds nearly all
//!   committed entries.
//! - The other voters reach each other, and no other boards take each other for old copies.
//! - All of them know the same membership, and no membership change is in progress or waits for a learner.
//! - The other voters form a quorum: among both the old and the new voters, if these are being changed.
//!
//! A node that does not vote may be stopped whenever a leader answers, and no membership change is in
//! progress or waits for a learner.
//!
//! No running member may be stopped while the cluster is held below the [floor](rules::floor): if it came back with
//! this version, it would be cut off from the others. Once the floor is reached, a member that is too old is of no
//! use to the quorum, and may always be stopped.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::StatusResponse;
use rules::floor;

use crate::view::links::broken_links;
use crate::view::verdict::{halves, quorum};
use crate::view::{ClusterView, MemberView, Standing, features, old_copies};

impl ClusterView {
    /// Returns the reasons not to stop this node now, as sentences for the user; empty if it may be stopped.
    pub fn why_not_stop(&self, node_id: u64) -> Vec<String> {
        let member = self.member(node_id);
        if self.feature_level >= floor::LEVEL && member.is_some_and(MemberView::is_too_old) {
            return Vec::new();
        }

        let mut why = self.why_needed(node_id);
        if member.is_some_and(|member| !member.is_silent()) {
            why.extend(features::held_below_floor(&self.members));
        }
        why
    }

    /// Returns the reasons why the cluster may not be able to serve without this node.
    fn why_needed(&self, node_id: u64) -> Vec<String> {
        let Some(leader) = self.leader() else { return vec!["no leader answers".into()] };
        let mut why = pending_changes(self);
        if !self.member(node_id).is_some_and(|member| member.voter) {
            return why;
        }

        let others = || self.voters().filter(|voter| voter.node_id != node_id);
        why.extend(others().filter_map(|voter| why_unreliable(voter, leader, self.feature_level)));
        why.extend(others().filter(|voter| !agrees_on_membership(voter, leader)).map(|voter| {
            let voter = &voter.label;
            let leader = &leader.label;
            format!("{voter} knows another membership than the leader {leader}")
        }));
        let links = broken_links(&self.members, leader).into_iter();
        why.extend(links.filter(|link| !link.node_ids.contains(&node_id)).map(|link| link.text));
        let disputes = old_copies::disputes(&self.members).into_iter();
        why.extend(disputes.filter(|(odd, _)| *odd != node_id).map(|(_, text)| text));

        for half in halves(&self.members) {
            let remaining = half.iter().filter(|voter| voter.node_id != node_id).count();
            if remaining < quorum(half.len()) {
                why.push(format!(
                    "{remaining} of {} voters would be left, a quorum needs {}",
                    half.len(),
                    quorum(half.len())
                ));
            }
        }
        why
    }
}

/// Describes each membership change that is in progress, or that waits for a learner to catch up.
fn pending_changes(view: &ClusterView) -> Vec<String> {
    let reported: BTreeSet<&str> = view
        .members
        .iter()
        .filter_map(|member| Some(member.status.as_ref()?.membership_change.as_str()))
        .filter(|change| !change.is_empty())
        .collect();
    let mut why: Vec<String> =
        reported.into_iter().map(|change| format!("the membership is being changed: {change}")).collect();
    if why.is_empty() && view.is_joint() {
        why.push("the membership is being changed".into());
    }

    let waiting = view.members.iter().filter(|member| member.standing.will_vote());
    why.extend(waiting.map(|learner| format!("{} is about to become a voter", learner.label)));
    why
}

/// Returns the first reason why this voter cannot be relied on, or `None` if it can.
fn why_unreliable(voter: &MemberView, leader: &MemberView, active_level: u32) -> Option<String> {
    if active_level >= floor::LEVEL
        && let Some(why) = voter.why_too_old()
    {
        return Some(why);
    }

    let label = &voter.label;
    let Some(status) = &voter.status else { return Some(format!("{label} does not answer")) };

    if let Some(why) = voter.suspect() {
        return Some(format!("{label} is suspect: {why}"));
    }
    if !status.alarm.is_empty() {
        return Some(format!("{label} raises an alarm: {}", status.alarm));
    }
    if let Some(seconds) = voter.disk_hangs() {
        return Some(format!("the disk of {label} has not finished a write for {seconds} s"));
    }
    if status.room_low {
        return Some(format!("{label} is short of disk space"));
    }

    if voter.node_id != leader.node_id && !voter.heard_lately() {
        return Some(format!("the leader {} has lost contact with {label}", leader.label));
    }
    if let Some(entries) = voter.stays_behind(leader) {
        return Some(format!("{label} is {entries} entries behind"));
    }

    // Unlike `far_behind`, this goes by the voter's own report, even if the leader reports a smaller lag.
    let committed = leader.status.as_ref().map_or(0, |status| status.commit_index);
    let lag = committed.saturating_sub(status.durable_index);
    rules::health::is_far_behind(lag).then(|| format!("{label} is {lag} entries behind"))
}

/// Whether the voter reports the same membership as the leader. True if either does not answer, which is
/// reported separately.
fn agrees_on_membership(voter: &MemberView, leader: &MemberView) -> bool {
    match (&voter.status, &leader.status) {
        (Some(voter), Some(leader)) => membership(voter) == membership(leader),
        _ => true,
    }
}

/// Returns, by node id, each member's standing and whether it is one of the old voters.
fn membership(status: &StatusResponse) -> BTreeMap<u64, (Standing, bool)> {
    status
        .members
        .iter()
        .map(|member| (member.node_id, (Standing::of(member), member.outgoing_voter)))
        .collect()
}

#[cfg(test)]
mod tests {
    use proto::v1::{LearnerIntent, Member, MemberKind, Role};

    use super::*;
    use crate::survey::Survey;

    fn objections(survey: &Survey, node_id: u64) -> Vec<String> {
        ClusterView::of(survey).why_not_stop(node_id)
    }

    /// Nodes pi1 to pi`voters`, led by pi1, all healthy.
    fn all_well(voters: u64) -> Survey {
        let member = |node_id| Member {
            node_id,
            name: format!("pi{node_id}"),
            voter: true,
            kind: MemberKind::Voter.into(),
            last_contact_ms: Some(40),
            feature_level: Some(floor::LEVEL),
            ..Member::default()
        };
        let status = |node_id| StatusResponse {
            node_id,
            name: format!("pi{node_id}"),
            cluster_id: vec![7; 16].into(),
            role: if node_id == 1 { Role::Leader } else { Role::Follower }.into(),
            leader_id: 1,
            term: 3,
            last_index: 5_000,
            durable_index: 5_000,
            commit_index: 5_000,
            feature_level: floor::LEVEL,
            members: (1..=voters).map(member).collect(),
            ..StatusResponse::default()
        };

        let answers = (1..=voters).map(|node_id| (format!("pi{node_id}").parse().unwrap(), status(node_id)));
        Survey { answers: answers.collect(), silent: Vec::new() }
    }

    /// The report of node `n`.
    fn status_of(survey: &mut Survey, n: usize) -> &mut StatusResponse {
        &mut survey.answers[n - 1].1
    }

    fn change_all(survey: &mut Survey, mut change: impl FnMut(&mut StatusResponse)) {
        survey.answers.iter_mut().for_each(|(_, status)| change(status));
    }

    fn learner(node_id: u64, intent: LearnerIntent) -> Member {
        let kind = MemberKind::Learner.into();
        Member { node_id, name: format!("pi{node_id}"), kind, intent: intent.into(), ..Member::default() }
    }

    #[test]
    fn any_node_of_three_that_are_well_may_be_stopped_the_leader_too() {
        for node_id in 1..=3 {
            assert_eq!(objections(&all_well(3), node_id), [""; 0], "pi{node_id}");
        }
    }

    #[test]
    fn one_or_two_voters_have_none_to_spare() {
        assert_eq!(objections(&all_well(1), 1), ["0 of 1 voters would be left, a quorum needs 1"]);
        assert_eq!(objections(&all_well(2), 2), ["1 of 2 voters would be left, a quorum needs 2"]);
    }

    #[test]
    fn each_trouble_of_another_voter_forbids_it() {
        type Trouble = fn(&mut Survey);
        let table: [(Trouble, &str); 11] = [
            (|all| drop(all.answers.pop()), "pi3 does not answer"),
            (
                |all| status_of(all, 3).suspect = "its log ends at 7".into(),
                "pi3 is suspect: its log ends at 7",
            ),
            (
                |all| status_of(all, 3).alarm = "its state differs".into(),
                "pi3 raises an alarm: its state differs",
            ),
            (
                |all| status_of(all, 3).disk_waits_ms = 7_000,
                "the disk of pi3 has not finished a write for 7 s",
            ),
            (|all| status_of(all, 3).room_low = true, "pi3 is short of disk space"),
            (
                |all| status_of(all, 1).members[2].last_contact_ms = Some(9_000),
                "the leader pi1 has lost contact with pi3",
            ),
            (
                |all| status_of(all, 1).members[2].last_contact_ms = None,
                "the leader pi1 has lost contact with pi3",
            ),
            (|all| status_of(all, 3).durable_index = 3_999, "pi3 is 1001 entries behind"),
            (|all| drop(status_of(all, 3).members.pop()), "pi3 knows another membership than the leader pi1"),
            (
                |all| status_of(all, 3).membership_change = "pi4 becomes a voter".into(),
                "the membership is being changed: pi4 becomes a voter",
            ),
            (|all| change_all(all, |status| status.role = Role::Follower.into()), "no leader answers"),
        ];

        for (trouble, why) in table {
            let mut survey = all_well(3);
            trouble(&mut survey);
            assert_eq!(objections(&survey, 2), [why]);
        }
    }

    #[test]
    fn small_lag_allows_a_stop() {
        let mut survey = all_well(3);
        status_of(&mut survey, 3).durable_index = 4_000;
        assert_eq!(objections(&survey, 2), [""; 0]);
    }

    #[test]
    fn faulty_node_may_be_stopped() {
        let mut survey = all_well(3);
        status_of(&mut survey, 2).suspect = "forgot".into();
        assert_eq!(objections(&survey, 2), [""; 0]);
        survey.answers.remove(1);
        assert_eq!(objections(&survey, 2), [""; 0]);
    }

    #[test]
    fn no_stop_while_one_of_five_is_down() {
        let mut survey = all_well(5);
        survey.answers.pop();
        assert_eq!(objections(&survey, 2), ["pi5 does not answer"]);
    }

    #[test]
    fn a_learner_that_is_to_become_a_voter_forbids_it_one_that_stays_does_not() {
        for (intent, why) in [
            (LearnerIntent::Stay, &[][..]),
            (LearnerIntent::Promote, &["pi9 is about to become a voter"]),
            (LearnerIntent::Replace, &["pi9 is about to become a voter"]),
        ] {
            let mut survey = all_well(3);
            change_all(&mut survey, |status| status.members.push(learner(9, intent)));
            assert_eq!(objections(&survey, 2), why);
            assert_eq!(objections(&survey, 9), why);
        }
    }

    #[test]
    fn while_voters_are_changed_nobody_may_be_stopped() {
        let mut survey = all_well(4);
        change_all(&mut survey, |status| {
            status.members.iter_mut().take(3).for_each(|member| member.outgoing_voter = true)
        });
        assert_eq!(objections(&survey, 2), ["the membership is being changed"]);
    }

    #[test]
    fn a_learner_may_be_stopped_also_while_a_voter_is_down() {
        let mut survey = all_well(3);
        change_all(&mut survey, |status| status.members.push(learner(9, LearnerIntent::Stay)));
        survey.answers.pop();
        assert_eq!(objections(&survey, 9), [""; 0]);
    }

    /// Makes node `n` one of 0.5.0, in its own report and in those of the others.
    fn make_old(survey: &mut Survey, n: usize) {
        change_all(survey, |status| status.members[n - 1].feature_level = Some(9));
        status_of(survey, n).version = "0.5.0".into();
        status_of(survey, n).feature_level = 9;
    }

    #[test]
    fn cluster_below_the_floor_is_not_upgraded_board_by_board() {
        let mut one_is_old = all_well(3);
        make_old(&mut one_is_old, 3);
        let mut one_is_dead = all_well(3);
        one_is_dead.answers.pop();
        status_of(&mut one_is_dead, 1).members[2].last_contact_ms = None;
        let mut alone = all_well(1);
        make_old(&mut alone, 1);

        let table = [(one_is_old, "pi3 (0.5.0)"), (one_is_dead, "pi3 (no answer)"), (alone, "pi1 (0.5.0)")];
        for (mut survey, holder) in table {
            change_all(&mut survey, |status| status.feature_level = 9);
            for (_, status) in &survey.answers {
                let why = objections(&survey, status.node_id).join("\n");
                assert!(!why.contains("cannot work beside"), "{why}");
                assert!(why.contains(&format!("level 9 because of {holder},")), "{why}");
                assert!(why.ends_with(floor::UPGRADE_STEP), "{why}");
            }
        }
    }

    #[test]
    fn new_cluster_need_not_have_reached_the_floor() {
        let mut survey = all_well(3);
        change_all(&mut survey, |status| status.feature_level = 0);
        assert_eq!(objections(&survey, 2), [""; 0]);
    }

    #[test]
    fn only_the_old_board_of_an_upgraded_cluster_may_be_stopped() {
        let mut survey = all_well(3);
        make_old(&mut survey, 3);
        assert_eq!(objections(&survey, 3), [""; 0]);
        assert_eq!(objections(&survey, 2), [floor::too_old("pi3", "0.5.0")]);

        // The restart of pi3 ends this outage.
        survey.answers.remove(0);
        change_all(&mut survey, |status| status.leader_id = 0);
        assert_eq!(objections(&survey, 3), [""; 0]);
        assert_eq!(objections(&survey, 2), ["no leader answers"]);
    }

    #[test]
    fn old_cluster_can_lose_only_old_boards() {
        for (old_boards, expected) in [(3, 1), (2, 0)] {
            let mut survey = all_well(3);
            (1..=old_boards).for_each(|n| make_old(&mut survey, n));
            change_all(&mut survey, |status| status.feature_level = 9);

            let view = ClusterView::of(&survey);
            let why = Vec::from_iter(features::held_below_floor(&view.members));
            assert_eq!(view.verdict, crate::view::Verdict::Degraded { can_lose: expected, why });
            assert_eq!(view.warnings, [""; 0]);
        }
    }

    #[test]
    fn nobody_answers() {
        assert_eq!(objections(&Survey::default(), 1), ["no leader answers"]);
    }
}
