//! A quorum that answers within a tick: what the leader holds back, and that the next tick ends every wait.

use raft::{GATHERED_ENTRIES_MAX, Message, NodeId};

use crate::member::{Member, accepted, answered, read_id};

/// The receiver and the number of entries of each append since the last call.
fn appends(leader: &mut Member) -> Vec<(u64, usize)> {
    let said = leader.said().into_iter();
    said.filter_map(|(to, _, message)| match message {
        Message::Append(append) => Some((to, append.entries.len())),
        _ => None,
    })
    .collect()
}

/// A leader that has committed an entry with member 2, so many ticks after it was proposed; and its term.
fn after_a_write(ticks: u64) -> (Member, u64) {
    let mut leader = Member::of(3);
    let term = leader.lead();
    let index = leader.propose("first");
    assert_eq!(appends(&mut leader), [(2, 1), (3, 1)]);
    leader.sync();
    leader.ticks(ticks);
    leader.all_hold(&[2, 3]);
    assert_eq!(leader.node.commit(), index);
    (leader, term)
}

/// The same for a read.
fn after_a_read(ticks: u64) -> (Member, u64) {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(1);
    assert_eq!(appends(&mut leader), [(2, 0), (3, 0)]);
    leader.ticks(ticks);
    leader.hear(2, term, answered(1, 1, 1));
    assert_eq!(leader.reads.len(), 1);
    (leader, term)
}

#[test]
fn the_slower_peer_gets_the_entries_of_a_tick_in_one_message() {
    let (mut leader, term) = after_a_write(0);
    for _ in 0..5 {
        let index = leader.propose("more");
        assert_eq!(appends(&mut leader), [(2, 1)]);
        leader.sync();
        leader.hear(2, term, accepted(index));
        assert_eq!(leader.node.commit(), index);
    }
    leader.ticks(1);
    assert_eq!(appends(&mut leader), [(3, 5)]);
}

#[test]
fn a_quick_peer_that_fails_costs_a_write_one_tick() {
    let (mut leader, term) = after_a_write(0);
    let index = leader.propose("unanswered");
    leader.sync();
    assert_eq!(appends(&mut leader), [(2, 1)]);
    assert_eq!(leader.node.commit(), index - 1);
    leader.ticks(1);
    assert_eq!(appends(&mut leader), [(3, 1)]);
    leader.hear(3, term, accepted(index));
    assert_eq!(leader.node.commit(), index);
}

#[test]
fn a_quick_peer_that_fails_costs_a_read_one_tick() {
    let (mut leader, term) = after_a_read(0);
    leader.read(2);
    assert_eq!(appends(&mut leader), [(2, 0)]);
    leader.hear(3, term, answered(1, 1, 1));
    assert_eq!(leader.reads.len(), 1, "a late answer to the round before proves nothing");
    leader.ticks(1);
    assert_eq!(leader.appends_to(3)[0].round, 2);
    leader.hear(3, term, answered(1, 1, 2));
    assert_eq!(leader.reads.len(), 2);
}

#[test]
fn entries_gather_until_the_peer_answers_or_they_are_many_or_the_tick_ends() {
    let (mut leader, term) = after_a_write(0);
    let [first, ..] = ["a", "b", "c"].map(|command| leader.propose(command));
    assert_eq!(appends(&mut leader), [(2, 1)]);
    leader.hear(2, term, accepted(first));
    assert_eq!(appends(&mut leader), [(2, 2)]);
    let many = GATHERED_ENTRIES_MAX as usize;
    for _ in 0..=many {
        leader.propose("many");
    }
    assert_eq!(appends(&mut leader), [(2, many)]);
    leader.ticks(1);
    assert_eq!(appends(&mut leader), [(2, 1), (3, many + 4)]);
}

#[test]
fn nothing_is_held_back_where_answers_take_a_tick() {
    let (mut leader, _) = after_a_write(1);
    leader.propose("a");
    leader.propose("b");
    assert_eq!(appends(&mut leader), [(2, 1), (3, 1), (2, 1), (3, 1)]);

    let (mut leader, _) = after_a_read(1);
    leader.read(2);
    assert_eq!(appends(&mut leader), [(2, 0), (3, 0)]);
}

#[test]
fn a_peer_whose_clients_read_gets_entries_and_rounds_at_once() {
    let question = Message::ReadIndex { id: read_id(3, 1, 1) };
    let (mut leader, term) = after_a_write(0);
    leader.propose("held back");
    assert_eq!(appends(&mut leader), [(2, 1)]);
    leader.hear(3, term, question.clone());
    assert_eq!(appends(&mut leader), [(2, 0), (3, 0), (3, 1)]);

    let (mut leader, term) = after_a_read(0);
    leader.hear(3, term, question);
    assert_eq!(appends(&mut leader), [(2, 0), (3, 0)]);
}

#[test]
fn a_successor_gets_its_entries_at_once() {
    let (mut leader, _) = after_a_write(0);
    leader.propose("held back");
    assert_eq!(appends(&mut leader), [(2, 1)]);
    leader.node.transfer(Some(NodeId(3))).unwrap();
    leader.settle();
    assert_eq!(appends(&mut leader), [(3, 1)]);
}
