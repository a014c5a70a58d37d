//! Finds the node that an argument refers to, by its name or by a prefix of its id.
//!
//! - A name takes precedence over an id that begins the same way, because people choose names and nobody
//!   chooses ids.
//! - A removed node is found by its name only if no other node has that name: its board may have been wiped
//!   since, and may be pending under the same name.
//! - Two nodes with the same name are ambiguous, even if one of them is pending: a wiped board keeps its name
//!   and gets a new id.

use crate::{process::exit::Exit, terminal::console::Console};
use client::{
    Error, Kind,
    view::{ClusterView, short_id},
};

/// Shortest beginning of an id that is accepted.
const PREFIX_MIN_DIGITS: usize = 4;
const FULL_DIGITS: usize = 16;

/// The role shown for a node that was removed from the cluster.
pub const REMOVED: &str = "removed";

/// A node that a name or an id prefix is matched against.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCandidate {
    pub node_id: u64,
    pub name: String,
    /// The node's role: `voter`, `learner`, `pending` or [`REMOVED`].
    pub what: &'static str,
    pub address: Option<String>,
}

/// No node matches, or several do.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ResolveError {
    Unknown,
    Ambiguous(Vec<NodeCandidate>),
}

/// Finds the one candidate that `wanted` refers to, by the rules at the top of this module.
fn resolve(wanted: &str, among: &[NodeCandidate]) -> Result<NodeCandidate, ResolveError> {
    let mut by_name: Vec<&NodeCandidate> =
        among.iter().filter(|candidate| !wanted.is_empty() && candidate.name == wanted).collect();
    if by_name.iter().any(|candidate| candidate.what != REMOVED) {
        by_name.retain(|candidate| candidate.what != REMOVED);
    }

    let digits = wanted.to_ascii_lowercase();
    let long_enough = digits.len() >= PREFIX_MIN_DIGITS;
    let by_id = among
        .iter()
        .filter(|candidate| long_enough && format!("{:016x}", candidate.node_id).starts_with(&digits));

    let matching = if by_name.is_empty() { by_id.collect() } else { by_name };
    match matching[..] {
        [] => Err(ResolveError::Unknown),
        [one] => Ok(one.clone()),
        _ => Err(ResolveError::Ambiguous(matching.into_iter().cloned().collect())),
    }
}

/// Returns a candidate for every member.
pub fn members(view: &ClusterView) -> Vec<NodeCandidate> {
    let candidate = |member: &client::view::MemberView| NodeCandidate {
        node_id: member.node_id,
        name: member.name.clone(),
        what: if member.voter { "voter" } else { "learner" },
        address: member.addresses.first().cloned(),
    };
    view.members.iter().map(candidate).collect()
}

/// Returns a candidate for every node that belongs to no cluster.
pub fn pending(view: &ClusterView) -> Vec<NodeCandidate> {
    let candidate = |node: &client::view::PendingView| NodeCandidate {
        node_id: node.node_id,
        name: node.name.clone(),
        what: if node.removed { REMOVED } else { "pending" },
        address: Some(node.address.clone()).filter(|address| !address.is_empty()),
    };
    view.pending.iter().map(candidate).collect()
}

/// Formats candidates as in `pi1 (00000001, voter), pi2 (00000002, pending)`. Ids that begin alike are shown
/// in full.
pub fn list(candidates: &[NodeCandidate]) -> String {
    let labels = candidates.iter().map(|candidate| {
        let id = distinct_id(candidate.node_id, candidates.iter().map(|other| other.node_id));
        match &candidate.name {
            name if name.is_empty() => format!("{id} ({})", candidate.what),
            name => format!("{name} ({id}, {})", candidate.what),
        }
    });
    let labels: Vec<String> = labels.collect();
    if labels.is_empty() { "none".into() } else { labels.join(", ") }
}

/// Whether `text` has the form of a complete node id: 16 hex digits.
pub fn is_full_id(text: &str) -> bool {
    text.len() == FULL_DIGITS && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// The beginning of an id, or all of it if another node's id begins the same way.
pub fn distinct_id(node_id: u64, among: impl IntoIterator<Item = u64>) -> String {
    let shares_prefix =
        among.into_iter().any(|other| other != node_id && short_id(other) == short_id(node_id));
    if shares_prefix { format!("{node_id:016x}") } else { short_id(node_id) }
}

/// Returns the node that `wanted` refers to, or `None` if there is none. Several matches are a usage error.
pub fn find_node(wanted: &str, among: &[NodeCandidate]) -> Result<Option<NodeCandidate>, Error> {
    match resolve(wanted, among) {
        Ok(candidate) => Ok(Some(candidate)),
        Err(ResolveError::Unknown) => Ok(None),
        Err(ResolveError::Ambiguous(candidates)) => {
            let message = format!("\"{wanted}\" may be any of {}", list(&candidates));
            Err(Error::new(Kind::Usage, message, "give more digits of its id"))
        }
    }
}

/// Reports that no node has this name, and which nodes there are.
pub fn report_unknown_node(console: &Console, wanted: &str, among: &[NodeCandidate]) -> Exit {
    console.no("absent", &unknown_node_message(wanted, among))
}

pub fn unknown_node_message(wanted: &str, among: &[NodeCandidate]) -> String {
    format!("no node is called \"{wanted}\"; there are: {}", list(among))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(node_id: u64, name: &str, what: &'static str) -> NodeCandidate {
        NodeCandidate { node_id, name: name.into(), what, address: None }
    }

    fn board() -> Vec<NodeCandidate> {
        vec![
            candidate(0xabcd_0000_0000_0001, "pi1", "voter"),
            candidate(0xabcd_0000_0000_0002, "pi2", "voter"),
            candidate(0x1234_5678_0000_0003, "pi2", "pending"),
            candidate(0x7777_0000_0000_0004, "1234", "learner"),
        ]
    }

    fn resolved_id(wanted: &str) -> Result<u64, ResolveError> {
        resolve(wanted, &board()).map(|candidate| candidate.node_id & 0xf)
    }

    #[test]
    fn a_node_is_meant_by_name_or_by_the_beginning_of_its_id() {
        for (wanted, node) in [("pi1", 1), ("7777", 4), ("ABCD000000000002", 2), ("12345", 3)] {
            assert_eq!(resolved_id(wanted), Ok(node), "{wanted}");
        }
        assert_eq!(resolved_id("1234"), Ok(4), "a name wins over an id");
    }

    #[test]
    fn unknown_names_are_not_guessed() {
        for wanted in ["", "pi", "PI1", "777", "77770000000000040", "pi3"] {
            assert_eq!(resolved_id(wanted), Err(ResolveError::Unknown), "{wanted}");
        }
    }

    #[test]
    fn removed_node_yields_its_name() {
        let mut board = board();
        board[1].what = REMOVED;
        let resolved_id = |wanted: &str, board: &[NodeCandidate]| {
            resolve(wanted, board).map(|candidate| candidate.node_id & 0xf)
        };
        assert_eq!(resolved_id("pi2", &board), Ok(3), "the board was wiped and waits");
        assert_eq!(resolved_id("abcd000000000002", &board), Ok(2));
        board.remove(2);
        assert_eq!(resolved_id("pi2", &board), Ok(2), "nobody else has the name");
    }

    #[test]
    fn nameless_node_is_shown_by_id() {
        let nameless = [candidate(0xb661_e14b_0000_0001, "", "learner")];
        assert_eq!(list(&nameless), "b661e14b (learner)");
        assert_eq!(resolve("", &nameless), Err(ResolveError::Unknown));
    }

    #[test]
    fn only_all_its_digits_are_an_id_in_full() {
        assert!(is_full_id("abcd000000000002") && is_full_id("ABCD000000000002"));
        for text in ["", "abcd", "pi2", "abcd00000000000g", "abcd0000000000021"] {
            assert!(!is_full_id(text), "{text}");
        }
    }

    #[test]
    fn a_wiped_board_has_two_ids_under_one_name() {
        let Err(ResolveError::Ambiguous(both)) = resolve("pi2", &board()) else { panic!("one was taken") };
        assert_eq!(list(&both), "pi2 (abcd0000, voter), pi2 (12345678, pending)");
        let Err(ResolveError::Ambiguous(both)) = resolve("abcd", &board()) else { panic!("one was taken") };
        assert_eq!(list(&both), "pi1 (abcd000000000001, voter), pi2 (abcd000000000002, voter)");
    }
}
