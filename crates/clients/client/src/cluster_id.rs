//! A cluster's identity.

use std::fmt;

/// Identifies a cluster: 16 random or derived bytes, fixed when the cluster forms. It is shown in hex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub [u8; 16]);

/// Shortest prefix of an id that is accepted for the whole id.
const PREFIX_DIGITS: usize = 4;

impl ClusterId {
    /// Reads an id from a message. Returns `None` unless there are exactly 16 bytes; a node that belongs to
    /// no cluster sends none.
    pub fn from_wire(bytes: &[u8]) -> Option<ClusterId> {
        bytes.try_into().ok().map(ClusterId)
    }

    /// Reads 32 hex digits.
    pub fn from_hex(text: &str) -> Option<ClusterId> {
        hex::FromHex::from_hex(text).ok().map(ClusterId)
    }

    /// Returns the first 8 hex digits, which are enough for display.
    pub fn short(&self) -> String {
        self.to_string()[..8].to_string()
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// Returns whether `wanted`, a name or at least 4 leading digits of an id, matches the cluster with this name
/// and id. `None` matches every cluster.
pub fn matches_cluster(wanted: Option<&str>, name: &str, id: Option<ClusterId>) -> bool {
    let Some(wanted) = wanted else { return true };
    let by_id = wanted.len() >= PREFIX_DIGITS
        && id.is_some_and(|id| id.to_string().starts_with(&wanted.to_ascii_lowercase()));
    wanted == name || by_id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_reads_back_as_it_is_shown() {
        let id = ClusterId([0x0a; 16]);
        assert_eq!(ClusterId::from_hex(&id.to_string()), Some(id));
        for bad in ["", "0a0a", &"+".repeat(32), &"0".repeat(33)] {
            assert_eq!(ClusterId::from_hex(bad), None, "{bad}");
        }
        assert_eq!(ClusterId::from_wire(&[]), None);
    }

    #[test]
    fn a_cluster_is_meant_by_name_or_by_the_beginning_of_its_id() {
        let id = Some(ClusterId([0xab; 16]));
        for wanted in [None, Some("home"), Some("abab"), Some("ABABab")] {
            assert!(matches_cluster(wanted, "home", id), "{wanted:?}");
        }
        for wanted in [Some("hom"), Some(""), Some("aba"), Some("abac")] {
            assert!(!matches_cluster(wanted, "home", id), "{wanted:?}");
        }
        assert!(!matches_cluster(Some("abab"), "home", None));
    }
}
