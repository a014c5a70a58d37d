//! A leader raises the feature level to the floor before anything else, and no read sees a state below it.

use raft::{Append, Entry, LogId, Message, Payload};
use replica::{
    Command, Condition, FLOOR, Failure, Input, Key, Limits, Metadata, Operation, Reply, Value,
    state::{self, Outcome},
};

use super::stage::{Stage, id, noops};

fn member() -> Stage {
    Stage::with_floor(&[1, 2, 3], Limits::default())
}

#[test]
fn leader_raises_the_level_once_while_a_member_is_off() {
    let mut stage = member();
    stage.silent.insert(3);
    stage.lead();

    assert_eq!(state::level(&stage.state).unwrap(), FLOOR);
    assert_eq!(stage.last().index, 2, "the no-op, and the level");
}

#[test]
fn write_follows_the_level_without_waiting_for_it() {
    let mut stage = member();
    stage.applies = false;
    stage.lead();
    assert_eq!(stage.replica.level(), 0);

    let key = Key::new("a").unwrap();
    let value = Value::Inline(b"1".to_vec());
    let metadata = Metadata::default();
    stage.write(1, Operation::Restore { key, value, condition: Condition::Always, metadata, expires: None });
    stage.peers_agree();
    assert_eq!(stage.last().index, 3, "the no-op, the level, and the write");

    stage.applies = true;
    stage.run_effects();
    assert!(matches!(stage.reply(1), Some(Reply::Written(Outcome::Done(_)))));
}

#[test]
fn follower_refuses_reads_until_it_has_applied_the_floor() {
    let mut stage = member();
    let read = |stage: &mut Stage, ticket, index| {
        stage.sent.clear();
        stage.give(Input::Read { ticket });
        let asked = stage.sent.iter().find_map(|envelope| match envelope.message {
            Message::ReadIndex { id } => Some(id),
            _ => None,
        });
        stage.hear(2, 1, Message::ReadIndexReply { id: asked.unwrap(), index: Some(index) });
    };

    // The first read waits for its index, and the second finds it applied.
    stage.hear(2, 1, noops(LogId::ZERO, &[1], 0));
    read(&mut stage, 1, 1);
    stage.hear(2, 1, noops(id(1, 1), &[], 1));
    read(&mut stage, 2, 1);
    for ticket in [1, 2] {
        assert_eq!(stage.reply(ticket), Some(Reply::NotExecuted(Failure::BelowFloor)));
    }

    let raise: Command = Command { session: None, operation: Operation::Level(FLOOR), origin: None };
    let entries = vec![Entry { id: id(1, 2), payload: Payload::Command(raise.encode().into()) }];
    let Message::Append(heartbeat) = noops(id(1, 1), &[], 2) else { unreachable!() };
    stage.hear(2, 1, Message::Append(Append { entries, ..heartbeat }));
    read(&mut stage, 3, 2);
    assert_eq!(stage.reply(3), Some(Reply::ReadNow));
}
