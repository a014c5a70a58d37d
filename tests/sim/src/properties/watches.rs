//! A watcher receives each committed change once, and in order, whichever members it follows.

use raft::Index;
use replica::state::Change;

use super::{ExactlyOnce, Property, Verdict};

/// Checks that `received` has exactly the changes of the entries after `after`, up to and including
/// `through`. Within an entry, any order will do.
pub fn all_delivered(model: &ExactlyOnce, after: Index, through: Index, received: &[Change]) -> Verdict {
    let mut left = received;
    for index in after + 1..=through {
        let count = left.iter().take_while(|change| change.revision == index).count();
        let (actual, later) = left.split_at(count);
        let mut actual: Vec<&Change> = actual.iter().collect();
        actual.sort_by_key(|change| &change.key);

        let expected: Vec<Change> = model.changes_at(index).collect();
        Property::Watches.holds(actual.iter().copied().eq(&expected), || {
            format!("a watcher receives {actual:?} of entry {index}, which made the changes {expected:?}")
        })?;
        left = later;
    }

    Property::Watches.holds(left.is_empty(), || {
        format!("a watcher that knows everything up to {after} receives {left:?} when {through} is complete")
    })
}
