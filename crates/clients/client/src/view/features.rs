//! Which members block new features. The nodes begin to use a feature only once all members understand it.
//!
//! [`levels`](super::levels) defines which nodes are *too old*.

use rules::floor;

use crate::view::MemberView;

/// The active feature level. It never decreases, and some nodes hear of a new one a moment later.
pub fn active_level(members: &[MemberView]) -> u32 {
    let statuses = members.iter().filter_map(|member| member.status.as_ref());
    statuses.map(|status| status.feature_level).max().unwrap_or(0)
}

/// Names the members that keep the active level below the floor, and says how to upgrade such a cluster. Returns
/// `None` if the floor is reached, or is about to be.
pub fn held_below_floor(members: &[MemberView]) -> Option<String> {
    let level = active_level(members);
    if level >= floor::LEVEL {
        return None;
    }

    // A leader of this version raises the level at once, but one of 0.11.0 waits for the silent members.
    let has_leader = super::members::leader(members).is_some();
    let holders = members.iter().filter(|member| member.is_too_old() || has_leader && member.is_silent());
    let describe = |member: &MemberView| {
        let version = member.status.as_ref().map_or("no answer", |status| &status.version);
        format!("{} ({version})", member.label)
    };
    let labels: Vec<String> = holders.map(describe).collect();
    (!labels.is_empty()).then(|| {
        format!(
            "the cluster stays at feature level {level} because of {}, so it cannot be upgraded board by board: {}",
            labels.join(", "),
            floor::UPGRADE_STEP
        )
    })
}

/// Returns a warning that names the members for which new features wait; `None` if they wait for nobody, or
/// only for the nodes to notice that all understand them. The levels up to the floor wait for nobody.
pub fn blocked_warning(members: &[MemberView]) -> Option<String> {
    let answering = members.iter().filter(|member| member.status.is_some());
    let newest = answering.filter_map(|member| member.feature_level).max()?;
    if newest <= active_level(members).max(floor::LEVEL) {
        return None;
    }

    let is_older = |member: &MemberView| member.feature_level.is_some_and(|level| level < newest);
    let is_offline = |member: &MemberView| member.is_silent() && !is_older(member);
    let step_for = |action: &str, includes: &dyn Fn(&MemberView) -> bool| {
        let labels: Vec<&str> =
            members.iter().filter(|member| includes(member)).map(|member| member.label.as_str()).collect();
        (!labels.is_empty()).then(|| format!("{action} {}", labels.join(", ")))
    };
    let steps: Vec<String> = [step_for("upgrade", &is_older), step_for("start or remove", &is_offline)]
        .into_iter()
        .flatten()
        .collect();

    (!steps.is_empty())
        .then(|| format!("new features wait until all members have the new version: {}", steps.join("; ")))
}

#[cfg(test)]
mod tests {
    use proto::v1::{Member, Role, StatusResponse};

    use super::*;
    use crate::Survey;
    use crate::view::ClusterView;

    const JUST_NOW: Option<u64> = Some(40);

    /// The status of pi1, the leader of three members. Each pair has a member's supported level, if known,
    /// and the milliseconds since it was heard. `active_level` is the cluster's level. All levels
    /// count from the floor.
    fn leader(active_level: u32, members: [(Option<u32>, Option<u64>); 3]) -> StatusResponse {
        let member = |(id, (level, last_contact_ms)): (u64, (Option<u32>, _))| Member {
            node_id: id,
            name: format!("pi{id}"),
            voter: true,
            last_contact_ms,
            feature_level: level.map(|level| floor::LEVEL + level),
            ..Member::default()
        };
        StatusResponse {
            node_id: 1,
            cluster_id: vec![7; 16].into(),
            role: Role::Leader.into(),
            leader_id: 1,
            members: (1..).zip(members).map(member).collect(),
            feature_level: floor::LEVEL + active_level,
            ..StatusResponse::default()
        }
    }

    fn view(statuses: Vec<StatusResponse>) -> ClusterView {
        let answers = statuses
            .into_iter()
            .map(|status| (format!("pi{}", status.node_id).parse().unwrap(), status))
            .collect();
        ClusterView::of(&Survey { answers, silent: Vec::new() })
    }

    /// The warning about new features if only the leader answers.
    fn warning(active_level: u32, members: [(Option<u32>, Option<u64>); 3]) -> Option<String> {
        let warnings = view(vec![leader(active_level, members)]).warnings;
        warnings.into_iter().find(|warning| warning.starts_with("new features"))
    }

    #[test]
    fn warning_names_old_and_offline_members() {
        let own = (Some(1), Some(0));
        let expected = "new features wait until all members have the new version: ";
        assert_eq!(
            warning(0, [own, (Some(0), JUST_NOW), (Some(0), None)]),
            Some(format!("{expected}upgrade pi2, pi3"))
        );
        assert_eq!(
            warning(0, [own, (Some(0), JUST_NOW), (None, None)]),
            Some(format!("{expected}upgrade pi2; start or remove pi3"))
        );
        assert_eq!(
            warning(0, [own, (Some(1), JUST_NOW), (Some(1), Some(60_000))]),
            Some(format!("{expected}start or remove pi3"))
        );
    }

    #[test]
    fn a_new_cluster_of_one_version_needs_nothing() {
        let own = (Some(1), Some(0));
        assert_eq!(warning(0, [own, (Some(1), JUST_NOW), (None, JUST_NOW)]), None);
    }

    #[test]
    fn active_features_cause_no_warning() {
        let own = (Some(1), Some(0));
        assert_eq!(warning(1, [own, (Some(1), Some(60_000)), (None, None)]), None);
        let old = (None, JUST_NOW);
        assert_eq!(warning(0, [old, old, (None, None)]), None, "no node that answers knows of any");
    }

    #[test]
    fn a_member_that_answers_knows_its_level_best() {
        let own = (Some(1), Some(0));
        let members = [own, (Some(0), JUST_NOW), (Some(1), JUST_NOW)];
        let upgraded = StatusResponse {
            node_id: 2,
            role: Role::Follower.into(),
            ..leader(0, [(Some(1), JUST_NOW), own, (None, JUST_NOW)])
        };
        let older = StatusResponse {
            node_id: 3,
            role: Role::Follower.into(),
            ..leader(0, [(None, JUST_NOW), (None, JUST_NOW), (Some(0), Some(0))])
        };

        let view = view(vec![leader(0, members), upgraded, older]);
        let levels: Vec<Option<u32>> = view.members.iter().map(|member| member.feature_level).collect();
        assert_eq!(levels, [1, 1, 0].map(|level| Some(floor::LEVEL + level)));
        assert!(
            view.warnings.iter().any(|warning| warning.ends_with(": upgrade pi3")),
            "{:?}",
            view.warnings
        );
    }
}
