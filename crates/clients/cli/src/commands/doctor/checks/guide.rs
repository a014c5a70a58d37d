//! Lists the steps of `docs/guide.md` that the cluster still lacks, in the guide's order.
//!
//! A step is listed only if it is certainly missing. So none is listed without a quorum, or if it depends on
//! something that this user may not list or a board does not report.

use client::view::{ClusterView, Verdict};

use crate::{
    commands::doctor::{facts::Facts, finding::GuideStep},
    json_output::FailoverStatus,
    terminal::text::{counted, first_few},
};

/// The smallest cluster that can lose a board.
const VOTERS_MIN: usize = 3;

pub fn missing_steps(facts: &Facts) -> Vec<GuideStep> {
    let cluster = &facts.cluster;
    let Ok(survey) = &cluster.survey else { return Vec::new() };
    let view = ClusterView::of(survey);
    if view.leader().is_none() || matches!(view.verdict, Verdict::Unavailable { .. }) {
        return Vec::new();
    }

    let have_all_answered = view.members.iter().all(|member| member.status.is_some());
    let has_backup = survey.answers.iter().any(|(_, status)| status.backup_age_s.is_some());
    let step_if = |is_missing: bool, name, detail: &str, next| {
        is_missing.then(|| GuideStep { name, detail: detail.into(), next })
    };
    let uncopied = match &cluster.uncopied_buckets[..] {
        [] => String::new(),
        buckets => format!(" of {}", first_few(buckets, " or ")),
    };

    let steps = [
        three_boards_step(&view),
        step_if(
            have_all_answered && FailoverStatus::of(&view).is_none(),
            "shared address",
            "cameras and phones depend on one board",
            "sudo rusty-kv cluster set --shared-address IP --ftp 50021",
        ),
        step_if(
            cluster.has_cameras == Some(false),
            "camera",
            "none was added",
            "sudo rusty-kv camera add NAME",
        ),
        step_if(
            cluster.has_viewer_key == Some(false),
            "phone",
            "none can log in to the web page",
            "sudo rusty-kv page --device NAME",
        ),
        step_if(
            cluster.has_receivers == Some(false),
            "notification",
            "the cluster sends its alerts to nobody",
            "sudo rusty-kv notify add https://ntfy.sh/TOPIC --format ntfy",
        ),
        step_if(
            cluster.has_heartbeat == Some(false),
            "heartbeat",
            "nobody is told if all boards are stolen or lose power",
            "sudo rusty-kv notify heartbeat https://hc-ping.com/UUID",
        ),
        step_if(
            have_all_answered && !has_backup,
            "backup",
            "no complete one is recorded, from any board or computer; a timer counts after its first run",
            "sudo rusty-kv backup DIR",
        ),
        step_if(
            cluster.has_mirrors == Some(false) || !uncopied.is_empty(),
            "off-site copy",
            &format!(
                "there is no mirror{uncopied}, and a burglar or a fire takes a backup disk along with the boards"
            ),
            "set up a mirror (mirror.md in the manual)",
        ),
    ];
    steps.into_iter().flatten().collect()
}

/// Returns the step of growing to three voters, with the command that fits; `None` if there are enough.
fn three_boards_step(view: &ClusterView) -> Option<GuideStep> {
    let voters = view.members.iter().filter(|member| member.voter).count();
    let is_closed = view.leader()?.status.as_ref()?.closed;
    let next = if view.members.len() > voters {
        "sudo rusty-kv member promote NODE"
    } else if !is_closed || view.pending.iter().any(|node| !node.removed) {
        "sudo rusty-kv member add NODE"
    } else {
        "sudo rusty-kv token new, then run the printed command on each new board"
    };

    let detail = format!("with {}, the cluster stops when one fails", counted(voters as u64, "voting board"));
    (voters < VOTERS_MIN).then_some(GuideStep { name: "three boards", detail, next })
}

#[cfg(test)]
mod tests {
    use proto::v1::{SharedEndpoint, StatusResponse};

    use super::*;
    use crate::commands::doctor::checks::fixtures::{board, pi4};

    /// Applies `change` to the status of every node.
    fn change(facts: &mut Facts, change: impl Fn(&mut StatusResponse)) {
        facts.cluster.survey.as_mut().unwrap().answers.iter_mut().for_each(|(_, status)| change(status));
    }

    /// Three boards that have just formed a cluster, as root sees them.
    fn new_cluster() -> Facts {
        let mut facts = board(pi4());
        change(&mut facts, |status| status.shared = Some(SharedEndpoint::default()));
        let cluster = &mut facts.cluster;
        [cluster.has_cameras, cluster.has_receivers, cluster.has_viewer_key] = [Some(false); 3];
        facts
    }

    fn names(facts: &Facts) -> Vec<&'static str> {
        missing_steps(facts).iter().map(|step| step.name).collect()
    }

    #[test]
    fn steps_go_away_as_they_are_done() {
        let mut facts = new_cluster();
        assert_eq!(names(&facts), ["shared address", "camera", "phone", "notification", "backup"]);

        change(&mut facts, |status| status.shared.as_mut().unwrap().address = "10.0.0.50".into());
        facts.cluster.has_viewer_key = Some(true);
        assert_eq!(names(&facts), ["camera", "notification", "backup"]);

        change(&mut facts, |status| status.backup_age_s = Some(5));
        [facts.cluster.has_cameras, facts.cluster.has_receivers] = [Some(true); 2];
        assert_eq!(missing_steps(&facts), []);
    }

    #[test]
    fn burglary_needs_a_heartbeat_and_a_mirror() {
        let mut facts = new_cluster();
        facts.cluster.has_heartbeat = Some(false);
        facts.cluster.has_mirrors = Some(false);
        assert_eq!(names(&facts)[3..], ["notification", "heartbeat", "backup", "off-site copy"]);

        facts.cluster.has_heartbeat = Some(true);
        assert_eq!(names(&facts)[3..], ["notification", "backup", "off-site copy"]);

        facts.cluster.has_mirrors = Some(true);
        assert_eq!(names(&facts)[3..], ["notification", "backup"]);

        facts.cluster.uncopied_buckets = vec!["photos/".into(), "kept/".into()];
        assert!(missing_steps(&facts)[5].detail.contains("no mirror of photos/ or kept/"));

        facts.cluster.uncopied_buckets = vec!["a/".into(); 989];
        assert!(missing_steps(&facts)[5].detail.contains("or a/ and 979 more,"));
    }

    #[test]
    fn a_third_board_joins_or_is_promoted() {
        let mut facts = new_cluster();
        change(&mut facts, |status| status.members[2].voter = false);
        assert!(missing_steps(&facts)[0].next.contains("member promote"));

        facts.cluster.survey.as_mut().unwrap().answers.pop();
        change(&mut facts, |status| status.members.truncate(2));
        let first = &missing_steps(&facts)[0];
        assert!(first.name == "three boards" && first.next.contains("token new"), "{first:?}");
    }

    #[test]
    fn what_cannot_be_known_is_left_out() {
        let mut facts = new_cluster();
        [facts.cluster.has_receivers, facts.cluster.has_viewer_key] = [None; 2];
        assert_eq!(names(&facts), ["shared address", "camera", "backup"]);

        facts.cluster.survey.as_mut().unwrap().answers.pop();
        assert_eq!(names(&facts), ["camera"], "the board that is down may have a shared address");

        facts.cluster.survey.as_mut().unwrap().answers.pop();
        change(&mut facts, |status| status.leader_id = 0);
        assert_eq!(missing_steps(&facts), []);
    }
}
