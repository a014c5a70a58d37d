//! Which version of a key a restore from the trash brings back, unless the user names a time.
//!
//! It is the last one that the key has lost. If that one has been restored already, it is none, so that a second
//! run does not bring back an older version. `trash restore` and the web page both follow this rule.

/// What the choice needs to know of an entry in the trash.
#[derive(Clone, Copy, Debug)]
pub struct EntryState {
    /// Its contents exist as a live file.
    pub is_hidden: bool,
    pub is_restored: bool,
}

/// What an entry does to the choice among the older entries of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryChoice {
    ThisEntry,
    Nothing,
    AsBefore,
}

/// Call it for each entry of a key, the oldest first.
pub fn last_lost(entry: EntryState) -> EntryChoice {
    if !entry.is_hidden {
        EntryChoice::ThisEntry
    } else if entry.is_restored {
        EntryChoice::Nothing
    } else {
        EntryChoice::AsBefore
    }
}
