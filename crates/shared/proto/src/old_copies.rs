//! Finds the boards whose cards do not belong together, because one takes the other for an old copy.
//!
//! A refusal does not show which of the two is the copy. So the *odd* board is merely the one that the cluster can go on
//! without: the one that disagrees with the leader, or else the one that is refused.

use std::collections::{BTreeMap, BTreeSet};

use crate::v1::{Role, StatusResponse};

/// Returns the id of each odd board, with those of the boards that refuse it or that it refuses.
pub fn odd_boards<'a>(
    statuses: impl Iterator<Item = &'a StatusResponse> + Clone,
) -> BTreeMap<u64, BTreeSet<u64>> {
    let leaders = statuses.clone().filter(|status| status.role() == Role::Leader);
    let leader = leaders.max_by_key(|status| status.term).map(|status| status.node_id);
    let refusals_by = |witness: &'a StatusResponse| {
        witness
            .members
            .iter()
            .filter(|member| member.old_copy)
            .map(|refused| (witness.node_id, refused.node_id))
    };
    let refusals: BTreeSet<(u64, u64)> = statuses.flat_map(refusals_by).collect();

    let opponents = |id: u64| -> BTreeSet<u64> {
        let both_ways =
            refusals.iter().flat_map(|(witness, refused)| [(*witness, *refused), (*refused, *witness)]);
        both_ways.filter(|(one, _)| *one == id).map(|(_, other)| other).collect()
    };
    // Of two that disagree, the greater is the odd one. The id comes last, so that all boards name the same.
    let oddness = |id: u64, other: u64| {
        let opponents = opponents(id);
        let opposes_leader = leader.is_some_and(|leader| opponents.contains(&leader));
        (Some(id) != leader, opposes_leader, opponents.len(), refusals.contains(&(other, id)), id)
    };

    let odd = refusals
        .iter()
        .map(|&(one, other)| if oddness(one, other) > oddness(other, one) { one } else { other });
    odd.map(|id| (id, opponents(id))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::Member;

    /// Returns the odd ones of three boards. A `leader` of 0 means that there is none.
    fn odd(leader: u64, refusals: &[(u64, u64)]) -> Vec<u64> {
        let statuses = [1, 2, 3].map(|node_id| StatusResponse {
            node_id,
            role: if node_id == leader { Role::Leader } else { Role::Follower }.into(),
            members: Vec::from([1, 2, 3].map(|other| Member {
                node_id: other,
                old_copy: refusals.contains(&(node_id, other)),
                ..Member::default()
            })),
            ..StatusResponse::default()
        });
        odd_boards(statuses.iter()).into_keys().collect()
    }

    #[test]
    fn the_odd_board_is_one_that_the_cluster_can_do_without() {
        assert_eq!(odd(1, &[]), [0; 0]);
        assert_eq!(odd(1, &[(2, 3)]), [3], "the leader cannot tell");
        assert_eq!(odd(1, &[(2, 1)]), [2], "the leader is never odd");
        for leader in [0, 2] {
            assert_eq!(odd(leader, &[(1, 2), (1, 3)]), [1], "it returns after the others were restored");
            assert_eq!(odd(leader, &[(1, 2), (1, 3), (2, 1), (3, 1)]), [1], "a spare that was tried");
        }
        assert_eq!(odd(0, &[(1, 2), (2, 1)]), [2]);
    }
}
