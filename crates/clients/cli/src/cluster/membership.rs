//! Decides whether a membership change has reached its goal, and describes its progress. Pure.
//!
//! Only a leader that answers is believed: its list is the current configuration, while the lists of other
//! nodes may be old.

use crate::terminal::{program::program, text::clean};
use client::view::{ClusterView, Intent, MemberView, Standing, predecessor, short_id};
use rules::cli_values::{unfit_disk_finding, unfit_disk_message};

/// The intended result of a membership change. The numbers are node ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipGoal {
    /// The node is a member, which receives all data.
    Member(u64),
    /// The node is a voter, and the joint phase is over.
    Voter(u64),
    /// `new` is a voter, and `old` is not a member.
    Replaced { old: u64, new: u64 },
    /// The node is not a member.
    Gone(u64),
}

/// How far the change has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeProgress {
    Done,
    /// The change is in progress, or no leader answers. The text is for the user.
    Running(String),
    /// No change in progress leads to the goal.
    NotStarted,
}

impl MembershipGoal {
    pub fn progress(self, view: &ClusterView) -> ChangeProgress {
        if view.leader().is_none() {
            return ChangeProgress::Running("no leader answers".into());
        }

        let is_reached = match self {
            MembershipGoal::Member(id) => view.member(id).is_some(),
            MembershipGoal::Voter(id) => is_voter(view, id) && !view.is_joint(),
            MembershipGoal::Replaced { old, new } => is_voter(view, new) && view.member(old).is_none(),
            MembershipGoal::Gone(id) => view.member(id).is_none(),
        };
        if is_reached {
            return ChangeProgress::Done;
        }

        let learner = match self {
            MembershipGoal::Voter(id) => view.member(id).filter(|member| member.standing.will_vote()),
            MembershipGoal::Replaced { old, new } => {
                view.member(new).filter(|member| member.standing == Standing::Learner(Intent::Replace(old)))
            }
            MembershipGoal::Member(_) | MembershipGoal::Gone(_) => None,
        };
        match learner {
            Some(learner) => ChangeProgress::Running(describe_catch_up(learner)),
            None if view.is_joint() => {
                ChangeProgress::Running("old and new voters agree on the change".into())
            }
            None => ChangeProgress::NotStarted,
        }
    }
}

/// The best that a learner has shown so far, to tell whether it advances.
#[derive(Debug, Default)]
pub struct CatchUp {
    least_lag: Option<u64>,
    fetched_files: u64,
}

impl CatchUp {
    /// Records the learner's latest state, and returns whether it has advanced.
    ///
    /// Applied entries do not count: while cameras upload, they grow even if a file can never be fetched.
    pub fn has_advanced(&mut self, learner: &MemberView) -> bool {
        let Some(status) = &learner.status else { return false };
        let least_lag = learner.lag.into_iter().chain(self.least_lag).min();
        // The count starts again when the learner restarts.
        let fetched_files = status.refill.map_or(0, |refill| refill.fetched);

        let before = std::mem::replace(self, CatchUp { least_lag, fetched_files });
        learner.snapshot_under_way || least_lag != before.least_lag || fetched_files > before.fetched_files
    }
}

/// Describes how far a learner has caught up, as in `pi4 catches up (120 entries to go)`.
pub fn describe_catch_up(learner: &MemberView) -> String {
    let label = &learner.label;
    // Missing files come first: while cameras upload, a learner always lacks a few entries too, but the files
    // take the time.
    let is_refilling = learner.status.as_ref().is_some_and(|status| status.refill.is_some());
    if let Some(files) = learner.files_to_fetch()
        && is_refilling
        && !learner.snapshot_under_way
    {
        return format!("{label} has yet to fetch {files}");
    }

    match (learner.is_silent(), learner.snapshot_under_way, learner.lag) {
        (true, ..) => format!("{label} does not answer; it catches up once it does"),
        (_, true, _) => format!("{label} fetches a snapshot"),
        (_, _, Some(0)) => format!("{label} has all entries and is fetching files"),
        (_, _, Some(1)) => format!("{label} catches up (1 entry to go)"),
        (_, _, Some(lag)) => format!("{label} catches up ({lag} entries to go)"),
        (_, _, None) => format!("{label} catches up"),
    }
}

/// Returns advice for the user if the leader has found that this learner's disk cannot hold all files.
pub fn small_disk_advice(view: &ClusterView, node_id: u64) -> Option<String> {
    let learner = view.member(node_id).filter(|member| matches!(member.standing, Standing::Learner(_)))?;
    let findings = view.leader()?.status.as_ref()?.space.as_ref()?;
    let disk = findings.unfit_disks.iter().find(|disk| disk.node_id == node_id)?;
    Some(unfit_disk_message(&unfit_disk_finding(&learner.label, disk.needed_bytes), &disk.remedy))
}

/// Describes for the user how a member's role will change, or how to remove a silent learner. Returns `None`
/// for other members that keep their role.
pub fn future_role(member: &MemberView, view: &ClusterView) -> Option<String> {
    match member.standing {
        Standing::Learner(Intent::Promote) => Some("becomes a voter once it has caught up".into()),
        Standing::Learner(Intent::Replace(old)) => {
            Some(format!("replaces {} once it has caught up", clean(&view.label(old))))
        }
        Standing::Outgoing => Some("stops voting once the change is done".into()),
        // A board that was wiped while it was joining leaves such a learner behind.
        Standing::Learner(Intent::Stay) if member.is_silent() => Some(format!(
            "stays a learner; if it is gone for good: {program} member remove {}",
            short_id(member.node_id),
            program = program()
        )),
        Standing::Learner(Intent::Stay) => predecessor(&member.name, &view.members).map(|old| {
            let old = short_id(old.node_id);
            let new = short_id(member.node_id);
            format!(
                "replaces {old} automatically once that has been unreachable for ten minutes; to do it \
                 now: {program} member replace {old} {new}",
                program = program()
            )
        }),
        Standing::Voter => None,
    }
}

fn is_voter(view: &ClusterView, id: u64) -> bool {
    view.member(id).is_some_and(|member| member.standing == Standing::Voter)
}

#[cfg(test)]
mod tests {
    use proto::v1::{LearnerIntent, Member, MemberKind, Refill, Role, StatusResponse};

    use super::*;
    use client::Survey;

    /// The cluster as the leader pi1 reports it.
    fn view(members: Vec<Member>) -> ClusterView {
        let status = StatusResponse {
            node_id: 1,
            cluster_id: vec![7; 16].into(),
            role: Role::Leader.into(),
            leader_id: 1,
            members,
            ..StatusResponse::default()
        };
        ClusterView::of(&Survey { answers: vec![("pi1".parse().unwrap(), status)], silent: Vec::new() })
    }

    fn voter(node_id: u64) -> Member {
        let kind = MemberKind::Voter.into();
        Member {
            node_id,
            name: format!("pi{node_id}"),
            voter: true,
            kind,
            last_contact_ms: Some(0),
            ..Member::default()
        }
    }

    fn learner(node_id: u64, intent: LearnerIntent, replaces: u64) -> Member {
        let kind = MemberKind::Learner.into();
        Member { kind, voter: false, intent: intent.into(), replaces, lag: Some(120), ..voter(node_id) }
    }

    fn old_half(member: Member) -> Member {
        Member { outgoing_voter: true, ..member }
    }

    #[test]
    fn a_learner_advances_by_files_and_by_catching_up_but_not_by_keeping_up() {
        let mut learner = view(vec![learner(4, LearnerIntent::Promote, 0)]).members.remove(0);
        let mut catch_up = CatchUp::default();
        assert!(!catch_up.has_advanced(&learner), "it does not answer");

        let mut advances = |(lag, fetched)| {
            let refill = Some(Refill { fetched, ..Refill::default() });
            learner.lag = Some(lag);
            learner.status = Some(StatusResponse { refill, ..StatusResponse::default() });
            catch_up.has_advanced(&learner)
        };
        assert_eq!([(9, 0), (0, 0), (3, 0), (0, 0)].map(&mut advances), [true, true, false, false]);
        assert_eq!([(0, 7), (0, 7), (0, 0), (0, 1)].map(&mut advances), [true, false, false, true]);
    }

    #[test]
    fn addition_is_done_after_joint_consensus() {
        let goal = MembershipGoal::Voter(4);
        assert_eq!(goal.progress(&view(vec![voter(1)])), ChangeProgress::NotStarted);
        assert_eq!(
            goal.progress(&view(vec![voter(1), learner(4, LearnerIntent::Stay, 0)])),
            ChangeProgress::NotStarted
        );

        let going = goal.progress(&view(vec![voter(1), learner(4, LearnerIntent::Promote, 0)]));
        assert_eq!(going, ChangeProgress::Running("pi4 catches up (120 entries to go)".into()));
        assert!(matches!(
            goal.progress(&view(vec![old_half(voter(1)), voter(4)])),
            ChangeProgress::Running(_)
        ));
        assert_eq!(goal.progress(&view(vec![voter(1), voter(4)])), ChangeProgress::Done);
    }

    #[test]
    fn a_replacement_has_arrived_when_the_old_one_is_gone() {
        let goal = MembershipGoal::Replaced { old: 2, new: 4 };
        assert!(matches!(
            goal.progress(&view(vec![voter(1), voter(2), learner(4, LearnerIntent::Replace, 2)])),
            ChangeProgress::Running(_)
        ));
        assert_eq!(
            goal.progress(&view(vec![voter(1), voter(2), learner(4, LearnerIntent::Replace, 1)])),
            ChangeProgress::NotStarted
        );

        let leaving = Member { kind: MemberKind::Outgoing.into(), ..old_half(voter(2)) };
        assert!(matches!(
            goal.progress(&view(vec![old_half(voter(1)), leaving, voter(4)])),
            ChangeProgress::Running(_)
        ));
        assert_eq!(goal.progress(&view(vec![voter(1), voter(4)])), ChangeProgress::Done);
    }

    #[test]
    fn silent_learner_is_to_be_removed_and_replaces_nobody() {
        let silent = |member| Member { name: "pi2".into(), last_contact_ms: None, ..member };
        let view = view(vec![voter(1), silent(voter(2)), silent(learner(4, LearnerIntent::Stay, 0))]);
        let text = future_role(view.member(4).unwrap(), &view).unwrap();
        assert!(text.contains("member remove") && !text.contains("replace"), "{text}");
    }

    #[test]
    fn only_the_leader_is_trusted() {
        assert!(matches!(
            MembershipGoal::Gone(4).progress(&ClusterView::of(&Survey::default())),
            ChangeProgress::Running(_)
        ));
        assert_eq!(MembershipGoal::Gone(4).progress(&view(vec![voter(1)])), ChangeProgress::Done);
    }

    #[test]
    fn a_refill_shows_its_progress_and_the_time_left() {
        let view = view(vec![voter(1), learner(4, LearnerIntent::Promote, 0)]);
        let mut learner = view.member(4).unwrap().clone();
        for (left_s, left) in [
            (None, ""),
            (Some(119), ", about 119 s left"),
            (Some(540), ", about 9 min left"),
            (Some(9_000), ", about 2.5 h left"),
        ] {
            let refill = Some(Refill { fetched: 1_200, total: 3_000, left_s });
            learner.status =
                Some(StatusResponse { blobs_missing: 1_800, refill, ..StatusResponse::default() });
            assert_eq!(
                describe_catch_up(&learner),
                format!("pi4 has yet to fetch 1800 files (40 % done{left})")
            );
        }
    }

    #[test]
    fn a_learner_says_what_it_lacks() {
        let text = |change: fn(&mut Member)| {
            let mut learner = learner(4, LearnerIntent::Promote, 0);
            change(&mut learner);
            describe_catch_up(view(vec![voter(1), learner]).member(4).unwrap())
        };
        assert_eq!(text(|learner| learner.snapshot_under_way = true), "pi4 fetches a snapshot");
        assert_eq!(text(|learner| learner.lag = Some(0)), "pi4 has all entries and is fetching files");
        assert_eq!(
            text(|learner| learner.last_contact_ms = None),
            "pi4 does not answer; it catches up once it does"
        );
    }
}
