//! Finds running boards that take each other for old copies of their cards.
//!
//! The cluster may serve, but a refused board holds back the next election, and one side may lack writes. So no voter can be
//! spared until the owner has chosen.

use proto::old_copies::odd_boards;

use crate::view::MemberView;

/// Returns the id of each odd board that answers, and a sentence for the user.
pub fn disputes(members: &[MemberView]) -> Vec<(u64, String)> {
    let odd_boards = odd_boards(members.iter().filter_map(|member| member.status.as_ref()));
    let dispute = |odd: &MemberView| {
        let opponents = odd_boards.get(&odd.node_id)?;
        let others = members.iter().filter(|member| opponents.contains(&member.node_id));
        let others = Vec::from_iter(others.map(|member| member.label.as_str())).join(", ");
        let text = format!(
            "the cards of {} and of {others} do not belong together: one side is an old copy",
            odd.label
        );
        Some((odd.node_id, text))
    };
    members.iter().filter(|member| member.status.is_some()).filter_map(dispute).collect()
}
