//! Chooses what a restore from the trash brings back. `trash restore` and the web page both follow these rules.
//!
//! - Unless the user names a time, each key gets the last version that it has lost. If that one has been restored
//!   already, nothing is chosen, so that a second run does not bring back an older version.
//! - A file that was moved and then deleted comes back under its last name only.
//! - A file that was moved to another bucket, and is still there, is skipped.

/// Why a restricted login or access key cannot restore an entry.
pub const WITHHELD: &str =
    "somebody else has deleted or moved it, so restoring it needs a login or access key without a prefix";

/// The properties of a trash entry on which the choice depends.
#[derive(Clone, Copy, Debug)]
pub struct EntryState {
    /// Whether the entry's contents exist as a live file.
    pub is_hidden: bool,
    pub is_restored: bool,
    /// Whether a move within the bucket has created the entry.
    pub is_moved: bool,
    /// Whether a move has taken the entry's contents to another bucket, where they are live.
    pub is_moved_away: bool,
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

/// A restore reads the entries twice, because the first pass changes which entries of moves are hidden: restoring a
/// file under its last name hides them, and overwriting that file reveals them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestorePass {
    /// Restores the entries that no move has created.
    #[default]
    First,
    /// Restores the entries of moves.
    Second,
}

/// What a pass does with the entry that was chosen for a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestoreAction {
    #[default]
    Nothing,
    Restore,
    /// Skip the entry, and count it as a file that was moved to another bucket.
    CountAsMovedAway,
}

/// Returns what `pass` does with the chosen entry of a key.
pub fn restore_action(chosen: EntryState, pass: RestorePass) -> RestoreAction {
    let own_pass = if chosen.is_moved { RestorePass::Second } else { RestorePass::First };
    if pass != own_pass {
        RestoreAction::Nothing
    } else if !chosen.is_moved_away {
        RestoreAction::Restore
    } else if chosen.is_moved {
        // A file that was renamed before it left the bucket counts under its last name only.
        RestoreAction::Nothing
    } else {
        RestoreAction::CountAsMovedAway
    }
}
