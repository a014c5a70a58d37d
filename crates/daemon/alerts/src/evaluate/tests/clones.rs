//! Which of two boards with copies of one card the owner is told to stop.

use proto::v1::ClonedCard;

use super::*;

const POLLED_IS_IDLE: &str = "the one at polled:1 is idle";
const OTHER_IS_IDLE: &str = "the one at other:1 is idle";
const NEITHER: &str = "stop neither";

/// Returns a cluster in which pi3 is dead, the others have ten entries, and board `id` has found its copy.
fn cloned(id: u64) -> ClusterFacts {
    let mut facts = healthy();
    facts.unplug(3, None);
    for status in facts.statuses.values_mut() {
        status.last_index = 10;
        status.commit_index = 10;
    }
    facts.of(1).members[1].durable_index = Some(10);
    facts.of(id).cloned_card =
        Some(ClonedCard { own_address: "polled:1".into(), other_address: "other:1".into() });
    facts
}

/// Asserts that the message of `card-cloned` contains `words`, and that its advice leaves no choice.
#[track_caller]
fn assert_says(facts: &ClusterFacts, words: &str) {
    let alert = evaluate(facts).alerts.into_iter().find(|alert| alert.condition == CardCloned).unwrap();
    assert!(alert.message.contains(words), "{}", alert.message);
    assert!(!alert.advice.to_lowercase().contains("choose"), "{}", alert.advice);
    assert!(alert.incident().fits());
}

#[test]
fn idle_copy_is_named_whichever_copy_responds() {
    for id in [1, 2] {
        let mut facts = cloned(id);
        assert_says(&facts, OTHER_IS_IDLE);

        // With all entries, it may be the working copy, which has only just lost contact.
        facts.of(id).leader_id = 0;
        facts.of(id).set_role(Role::Candidate);
        assert_says(&facts, NEITHER);

        facts.of(id).last_index = 9;
        assert_says(&facts, POLLED_IS_IDLE);
    }
}

#[test]
fn neither_is_named_without_confirmation() {
    type Change = fn(&mut ClusterFacts);
    let cases: [(u64, Change); 7] = [
        (2, ClusterFacts::lose_leader),
        (2, |facts| facts.of(1).term += 1),
        (2, |facts| facts.of(1).members[1].last_contact_ms = Some(HOUR_S * 1_000)),
        (2, |facts| {
            facts.statuses.insert(NodeId(3), StatusResponse { term: 1, ..healthy().of(3).clone() });
        }),
        (1, |facts| facts.unplug(2, Some(50))),
        (1, |facts| facts.of(2).leader_id = 0),
        (1, |facts| facts.of(1).members.truncate(1)),
    ];

    for (id, change) in cases {
        let mut facts = cloned(id);
        change(&mut facts);
        assert_says(&facts, NEITHER);
    }
}

#[test]
fn recorded_choice_is_withdrawn_when_the_board_stops_responding() {
    let mut facts = cloned(2);
    facts.recorded = evaluate(&facts).alerts;
    facts.unplug(2, Some(50));
    assert_says(&facts, NEITHER);
}

#[test]
fn copies_of_the_only_voter_leave_the_choice() {
    let mut facts = cloned(1);
    facts.membership = Membership::of_voters([NodeId(1)]);
    facts.unplug(2, None);
    assert_says(&facts, "choose one");
}
