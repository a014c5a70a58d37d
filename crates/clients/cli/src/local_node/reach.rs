//! How far a node's data reaches: the last log entry that a recovery from it would keep.

use std::fmt;

use proto::v1::StatusResponse;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// The node has the whole history up to this entry. An older node reports no `term`.
    To { term: Option<u64>, index: u64 },
    /// The node's data is not the whole history up to any entry.
    Nowhere,
    #[default]
    Unknown,
}

impl Reach {
    /// Returns the reach of a running node.
    pub fn of(status: &StatusResponse) -> Reach {
        if status.database_damaged || status.cluster_id.is_empty() {
            return Reach::Unknown;
        }
        let index = status.reach_index.unwrap_or(status.last_index.max(status.applied_index));
        Reach::To { term: status.reach_term, index }
    }

    pub fn index(self) -> Option<u64> {
        if let Reach::To { index, .. } = self { Some(index) } else { None }
    }

    pub fn term(self) -> Option<u64> {
        if let Reach::To { term, .. } = self { term } else { None }
    }

    /// Returns whether this reach is the better one to recover from. The term counts first, because a deposed
    /// leader may have many entries that nobody acknowledged.
    pub fn exceeds(self, other: Reach) -> bool {
        match (self.term(), other.term()) {
            (Some(term), Some(other_term)) if term != other_term => term > other_term,
            _ => self.index() > other.index(),
        }
    }
}

impl fmt::Display for Reach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reach::To { term: Some(term), index } => write!(f, "{index}@{term}"),
            Reach::To { term: None, index } => write!(f, "{index}"),
            Reach::Nowhere => f.write_str("nowhere"),
            Reach::Unknown => f.write_str("unknown"),
        }
    }
}
