//! How long a driver may wait before it reports the ticks that have passed.

use raft::{Message, RoleName};

use crate::member::{Member, heartbeat, id};

/// Sleeps as a driver does, and checks that nothing was due meanwhile. Returns the number of ticks that have
/// passed.
fn sleep(member: &mut Member) -> u64 {
    member.take_sent();
    let role = member.role();
    let idle_ticks = member.node.idle_ticks();
    member.ticks(idle_ticks);
    assert_eq!((member.role(), member.take_sent()), (role, vec![]));
    member.ticks(1);
    idle_ticks + 1
}

#[test]
fn a_leader_wakes_for_each_heartbeat_and_to_step_down() {
    for offset in 0..5 {
        let mut member = Member::of(3);
        member.lead();
        // The leader first announces the commit of its no-op.
        sleep(&mut member);
        sleep(&mut member);
        assert_eq!(sleep(&mut member), 5);
        assert_eq!(member.appends_to(2).len(), 1);

        member.ticks(offset);
        member.all_hold(&[2]);
        let mut silence = 0;
        while member.role() == RoleName::Leader {
            silence += sleep(&mut member);
        }
        assert_eq!(silence, 31);
    }
}

#[test]
fn a_commit_is_announced_at_the_next_tick_to_the_peers_that_have_the_entry() {
    let mut member = Member::of(3);
    member.lead();
    sleep(&mut member);
    let index = member.propose("a");
    member.sync();
    member.all_hold(&[2]);

    assert_eq!(sleep(&mut member), 1);
    let sent = member.take_sent();
    assert!(matches!(&sent[..], [(2, _, Message::Append(append))] if append.commit == index), "{sent:?}");
    assert!(sleep(&mut member) > 1, "it is announced only once");
}

#[test]
fn a_follower_wakes_for_its_election_timeout() {
    for seed in 0..50 {
        let mut member = Member::with(3, &[1], |config| config.seed = seed);
        member.hear(2, 1, heartbeat(id(1, 1), 1));
        assert_eq!(sleep(&mut member), 5);
        while member.role() == RoleName::Follower {
            sleep(&mut member);
        }
    }
}
