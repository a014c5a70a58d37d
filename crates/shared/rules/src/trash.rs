//! Chooses the version of a key that a restore from the trash brings back, unless the user names a time.
//!
//! The choice is the last version that the key has lost. If that one has been restored already, nothing is
//! chosen, so that a second run does not bring back an older version. `trash restore` and the web page both
//! follow this rule.

/// Why a restricted login or access key cannot restore an entry.
pub const WITHHELD: &str =
    "somebody else has deleted or moved it, so restoring it needs a login or access key without a prefix";

/// The properties of a trash entry on which the choice depends.
#[derive(Clone, Copy, Debug)]
pub struct EntryState {
    /// Whether the entry's contents exist as a live file.
    pub is_hidden: bool,
    pub is_restored: bool,
}

/// How an entry changes the choice that was made among the older entries of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryChoice {
    /// Restore this entry instead.
    ThisEntry,
    /// Restore neither this entry nor an older one.
    Nothing,
    /// Keep the earlier choice.
    AsBefore,
}

/// Returns how `entry` changes the choice of the last lost version. Call it for each entry of a key, the
/// oldest first.
pub fn last_lost(entry: EntryState) -> EntryChoice {
    if !entry.is_hidden {
        EntryChoice::ThisEntry
    } else if entry.is_restored {
        EntryChoice::Nothing
    } else {
        EntryChoice::AsBefore
    }
}
