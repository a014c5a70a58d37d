//! What a node is doing, in words for the owner of the board. `systemctl status` shows them.

use std::fmt;

use raft::{Index, NodeId, RoleName};
use rules::health::{is_far_behind, thresholds::SILENT};

use crate::{Node, engine::EngineStatus};

/// A node's current activity. `Display` gives its status line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Opens the data directory.
    Opening,
    /// Waits for this port, which an outgoing connection of the board occupies.
    Port(u16),
    /// Has started, and does not know yet whether it belongs to a cluster.
    Starting,
    /// Belongs to no cluster yet; the text says why, and what to do.
    Outside(String),
    /// Waits for its owner; the text says what to do.
    Waiting(String),
    /// Is a member, but knows no leader.
    Leaderless {
        /// Names of the voters that do not answer.
        silent: Vec<String>,
        voters: usize,
    },
    Follower {
        leader: String,
        /// Entries in the log and not yet in the state.
        behind: Index,
    },
    Leader {
        members: usize,
        /// Names of the members that do not answer.
        silent: Vec<String>,
        /// Names of the peers that answer, and how many entries each lacks. Only those far behind are shown.
        behind: Vec<(String, Index)>,
    },
    /// Stopping: waits for the uploads in flight.
    Uploading,
    /// Stopping: hands over the leadership, if it leads.
    HandingOver,
    /// Stopping: finishes the requests in flight.
    Finishing,
    /// Stopping: writes the state to the disk.
    Flushing,
}

impl Phase {
    /// The phase of a running node.
    pub fn of(node: &Node) -> Phase {
        let Some(member) = node.member() else {
            let why = node.unformed.waits_for();
            return if why.is_empty() { Phase::Starting } else { Phase::Outside(why) };
        };

        let status = member.engine.status();
        if node.is_removed() {
            return Phase::Waiting(node.removed_message());
        }

        let name = |id: NodeId| node.book.nodes.name_of(id).unwrap_or_else(|| id.to_string());
        let is_silent = |id: &NodeId| {
            *id != node.id && node.since_two_way_contact(*id).is_none_or(|since| since >= SILENT)
        };
        match (status.role, status.leader) {
            (RoleName::Leader, _) => Phase::Leader {
                members: status.membership.members().count(),
                silent: status.membership.members().filter(is_silent).map(name).collect(),
                behind: behind(&status)
                    .filter(|(id, _)| !is_silent(id))
                    .map(|(id, entries)| (name(id), entries))
                    .collect(),
            },
            (_, Some(leader)) => Phase::Follower {
                leader: name(leader),
                behind: status.last.index.saturating_sub(status.applied),
            },
            (_, None) if !node.unformed.waits_for().is_empty() => Phase::Waiting(node.unformed.waits_for()),
            (_, None) => {
                let voters = &status.membership.voters;
                Phase::Leaderless {
                    silent: voters.iter().copied().filter(is_silent).map(name).collect(),
                    voters: voters.len(),
                }
            }
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Phase::Opening => write!(
                out,
                "opening the data directory; after a power cut, or on a slow card, this may take minutes"
            ),
            Phase::Port(port) => {
                write!(out, "waiting for port {port}, which an outgoing connection of this board has")
            }
            Phase::Starting => write!(out, "starting"),
            Phase::Outside(why) => write!(out, "in no cluster yet: {why}"),
            Phase::Waiting(why) => write!(out, "{why}"),
            Phase::Leaderless { silent, .. } if silent.is_empty() => {
                write!(out, "no leader yet: an election is running")
            }
            Phase::Leaderless { silent, voters } => {
                write!(
                    out,
                    "waiting for {}: {} of {voters} voters must be up",
                    silent.join(", "),
                    voters / 2 + 1
                )
            }
            Phase::Follower { leader, behind } => {
                write!(out, "follower of {leader}")?;
                if is_far_behind(*behind) { write!(out, ", {behind} entries behind") } else { Ok(()) }
            }
            Phase::Leader { members, silent, behind } => {
                match members {
                    1 => write!(out, "leader, and the only member: no other board has its data")?,
                    _ => write!(out, "leader of {members} members")?,
                }
                if !silent.is_empty() {
                    write!(out, "; no answer from {}", silent.join(", "))?;
                }
                for (name, entries) in behind.iter().filter(|(_, entries)| is_far_behind(*entries)) {
                    write!(out, "; {name} is {entries} entries behind")?;
                }
                Ok(())
            }
            Phase::Uploading => write!(out, "stopping: waiting for the uploads in flight"),
            Phase::HandingOver => write!(out, "stopping: another node takes the lead"),
            Phase::Finishing => write!(out, "stopping: finishing the requests in flight"),
            Phase::Flushing => write!(out, "stopping: the state is written to the disk"),
        }
    }
}

/// How many entries each peer of a leader lacks.
fn behind(status: &EngineStatus) -> impl Iterator<Item = (NodeId, Index)> {
    let last = status.last.index;
    status.peers.iter().filter_map(move |peer| Some((peer.id, last.saturating_sub(peer.durable?))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_phase_is_one_line() {
        let names = |names: &[&str]| names.iter().map(|name| name.to_string()).collect::<Vec<_>>();
        for (phase, expected) in [
            (Phase::Outside("sees 1 of 3 nodes".into()), "in no cluster yet: sees 1 of 3 nodes"),
            (Phase::Leaderless { silent: vec![], voters: 3 }, "no leader yet: an election is running"),
            (
                Phase::Leaderless { silent: names(&["pi2", "pi3"]), voters: 3 },
                "waiting for pi2, pi3: 2 of 3 voters must be up",
            ),
            (Phase::Follower { leader: "pi1".into(), behind: 1_000 }, "follower of pi1"),
            (
                Phase::Follower { leader: "pi1".into(), behind: 12_000 },
                "follower of pi1, 12000 entries behind",
            ),
            (
                Phase::Leader { members: 1, silent: vec![], behind: vec![] },
                "leader, and the only member: no other board has its data",
            ),
            (
                Phase::Leader { members: 3, silent: vec![], behind: vec![("pi2".into(), 3)] },
                "leader of 3 members",
            ),
            (
                Phase::Leader { members: 3, silent: names(&["pi3"]), behind: vec![("pi2".into(), 5_000)] },
                "leader of 3 members; no answer from pi3; pi2 is 5000 entries behind",
            ),
        ] {
            assert_eq!(phase.to_string(), expected);
        }
    }
}
