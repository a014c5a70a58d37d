//! When `cluster-split` begins and ends, and which boards it tells to join.

use proto::v1::{SplitBoard, split_board::Side};
use rules::health::thresholds::SPLIT_SEARCH_S;

use super::*;
use crate::evaluate::split::NAMED_BOARDS_MAX;

fn board(id: u64, side: Side, may_lead: bool) -> SplitBoard {
    SplitBoard {
        node_id: id,
        name: format!("pi{id}"),
        address: format!("host:{id}"),
        side: side.into(),
        may_lead,
    }
}

fn split_alert(facts: &ClusterFacts) -> Option<Alert> {
    evaluate(facts).alerts.into_iter().find(|alert| alert.condition == ClusterSplit)
}

#[track_caller]
fn assert_says(facts: &ClusterFacts, words: &str) {
    let message = split_alert(facts).unwrap().message;
    assert!(message.contains(words), "{message}");
}

#[test]
fn both_sides_tell_the_old_boards_to_join() {
    // pi2 was recovered. pi1 joined later, so the old boards do not know it.
    let mut recovered = healthy();
    recovered.of(1).split_boards = vec![board(7, Side::Unspecified, true)];
    recovered.of(2).split_boards = vec![board(7, Side::Old, true), board(8, Side::Old, false)];
    assert_eq!(recovered.alerts(), ["cluster-split home"]);
    assert_says(&recovered, "(pi7 at host:7, pi8 at host:8) must join the recovered cluster (pi1, pi2, pi3)");

    let mut old = healthy();
    old.unplug(3, None);
    old.of(2).split_boards = vec![board(3, Side::Recovered, true), board(4, Side::Unspecified, true)];
    assert_says(&old, "(pi1, pi2) must join the recovered cluster (pi3 at host:3, pi4 at host:4)");
    old.of(2).split_boards.pop();
    assert_says(&old, "To keep the old cluster instead, switch pi3 at host:3 off");
}

#[test]
fn owner_chooses_if_the_sides_are_unknown() {
    let mut facts = healthy();
    facts.of(1).split_boards = vec![board(7, Side::Unspecified, true)];
    assert_says(&facts, "choose");
    facts.of(1).split_boards.push(board(8, Side::Old, false));
    assert_says(&facts, "choose");
}

#[test]
fn begins_with_two_leaders_and_ends_with_the_last_board() {
    let mut facts = healthy();
    facts.of(1).split_boards = vec![board(7, Side::Old, false)];
    assert_eq!(facts.alerts(), NONE);

    facts.of(1).split_boards = vec![board(7, Side::Old, true)];
    facts.of(1).role = Role::Follower.into();
    assert!(split_alert(&facts).is_none());
    facts.of(1).role = Role::Leader.into();
    facts.recorded = vec![split_alert(&facts).unwrap()];

    facts.of(1).split_boards = vec![board(8, Side::Old, false)];
    assert_says(&facts, "(pi8 at host:8)");

    facts.of(1).split_boards.clear();
    health(facts.of(1)).uptime_s = SPLIT_SEARCH_S - 1;
    assert!(split_alert(&facts).is_some());
    health(facts.of(1)).uptime_s = SPLIT_SEARCH_S;
    assert!(split_alert(&facts).is_none());
}

#[test]
fn message_fits_however_many_boards_there_are() {
    let mut facts = healthy();
    let long_named = |id| SplitBoard { name: "n".repeat(255), ..board(id, Side::Old, true) };
    facts.of(1).split_boards = (10..42).map(long_named).collect();

    let alert = split_alert(&facts).unwrap();
    assert_eq!(alert.message.matches(" at host:").count(), NAMED_BOARDS_MAX);
    assert!(alert.incident().fits());
}
