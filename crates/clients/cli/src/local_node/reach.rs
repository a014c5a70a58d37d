//! How far a node's data reaches: the last log entry that a recovery from it would keep.

use std::fmt;

use proto::v1::StatusResponse;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// The node has the whole history up to this entry.
    To { term: u64, index: u64 },
    /// The node's data is not the whole history up to any entry.
    Nowhere,
    #[default]
    Unknown,
}

impl Reach {
    /// Returns the reach of a running node.
    pub fn of(status: &StatusResponse) -> Reach {
        Reach::reported(status.reach_term, status.reach_index)
    }

    /// Returns the reach that a node reports with these fields, which are absent if it does not know.
    pub fn reported(term: Option<u64>, index: Option<u64>) -> Reach {
        term.zip(index).map_or(Reach::Unknown, |(term, index)| Reach::To { term, index })
    }

    pub fn index(self) -> Option<u64> {
        if let Reach::To { index, .. } = self { Some(index) } else { None }
    }

    pub fn term(self) -> Option<u64> {
        if let Reach::To { term, .. } = self { Some(term) } else { None }
    }

    /// Returns whether this reach is the better one to recover from. The term counts first, because a deposed
    /// leader may have many entries that nobody acknowledged.
    pub fn exceeds(self, other: Reach) -> bool {
        (self.term(), self.index()) > (other.term(), other.index())
    }
}

impl fmt::Display for Reach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reach::To { term, index } => write!(f, "{index}@{term}"),
            Reach::Nowhere => f.write_str("nowhere"),
            Reach::Unknown => f.write_str("unknown"),
        }
    }
}
