//! Fake nodes that pose as a cluster of three voters. In most tests, only the leader runs.

use super::fake::{Fake, member};
use proto::v1::{MemberKind, Pending, Role};

pub const PI2: u64 = 0x2222_0000_0000_0000;
pub const PI3: u64 = 0x3333_0000_0000_0000;
/// The id of pi4, the pending board.
pub const NEW: u64 = 0x4444_0000_0000_0000;

/// Starts a leader called pi1. It reports the voters pi2 and pi3 and a pending board pi4, none of which runs.
pub fn leader() -> Fake {
    let leader = Fake::start();
    let mut identity = leader.state.identity.lock().unwrap();
    identity.name = "pi1".into();
    identity.leader_id = identity.node_id;
    identity.set_role(Role::Leader);

    let pi1 = member(identity.node_id, "pi1", MemberKind::Voter, &leader.addr);
    identity.members =
        vec![pi1, member(PI2, "pi2", MemberKind::Voter, ""), member(PI3, "pi3", MemberKind::Voter, "")];
    identity.pending = vec![Pending {
        node_id: NEW,
        name: "pi4".into(),
        address: "10.0.0.4:50051".into(),
        why: "waits".into(),
        ..Pending::default()
    }];
    drop(identity);
    leader
}

/// Starts pi2 as a follower, and tells `leader` its address.
pub fn follower_of(leader: &Fake) -> Fake {
    let follower = Fake::start();
    let mut leader_identity = leader.state.identity.lock().unwrap();
    leader_identity.members[1].addresses = vec![follower.addr.clone()];

    let mut identity = leader_identity.clone();
    identity.node_id = PI2;
    identity.name = "pi2".into();
    identity.set_role(Role::Follower);
    *follower.state.identity.lock().unwrap() = identity;
    drop(leader_identity);
    follower
}

/// Starts the leader of a second cluster, which has this name and a different id.
pub fn another_cluster(name: &str) -> Fake {
    let other = leader();
    let mut identity = other.state.identity.lock().unwrap();
    identity.cluster_name = name.into();
    identity.cluster_id = vec![0xcd; 16].into();
    drop(identity);
    other
}
