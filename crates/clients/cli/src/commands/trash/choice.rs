//! Chooses the entry of a key that `trash restore` brings back. Does no I/O.
//!
//! An entry is *hidden* if its contents are live, under its own key or another one. A *gap* is a run of
//! versions that were purged from the trash for lack of space.

use proto::v1::{TrashEntry, WallTime};
use rules::trash::{EntryChoice, EntryState, last_lost};

use super::entries::{deleted_ms, written_ms};

/// A time on the command line may have whole seconds, and then stands for all of that second.
const SECOND_MS: u64 = 1_000;

/// Selects which version a key gets back. Times are in milliseconds since 1970.
#[derive(Clone, Copy, Debug)]
pub enum VersionSelector {
    /// The last contents that the key has lost. This is the default.
    Last,
    /// The first contents that the key has lost since this time, for `--since`.
    FirstSince(u64),
    /// Like `FirstSince`, but hidden entries count too, which undoes moves. For `--since` with `--overwrite`.
    AsAt(u64),
}

/// The best choice among the entries of one key that have been considered so far.
#[derive(Debug, Default)]
pub struct VersionChoice {
    entry: Option<TrashEntry>,
    /// Whether the choice is settled, so that later entries are ignored.
    is_final: bool,
    /// The end of the last gap between the wanted time and the chosen entry.
    gap_until: Option<WallTime>,
}

impl VersionChoice {
    /// Returns the entry to restore, if any. Its `gap_until` is set only if a purged version would have been
    /// chosen instead.
    pub fn chosen(self) -> Option<TrashEntry> {
        self.entry.map(|entry| TrashEntry { gap_until: self.gap_until, ..entry })
    }

    /// Updates the choice with the key's next entry. Entries must come oldest first.
    pub fn consider(&mut self, entry: TrashEntry, selector: VersionSelector) {
        if self.is_final {
            return;
        }
        if let VersionSelector::FirstSince(ms) | VersionSelector::AsAt(ms) = selector {
            self.gap_until = entry.gap_until.filter(|until| until.ms >= ms).or(self.gap_until);
        }

        match selector {
            VersionSelector::Last => match last_lost(state_of(&entry)) {
                EntryChoice::ThisEntry => self.entry = Some(entry),
                EntryChoice::Nothing => self.entry = None,
                EntryChoice::AsBefore => {}
            },
            VersionSelector::FirstSince(ms) | VersionSelector::AsAt(ms) if deleted_ms(&entry) < ms => {}
            // If an earlier run has restored this entry, the next version must not come back as well.
            VersionSelector::FirstSince(_) if entry.hidden => self.is_final = entry.restored,
            // The file was written after that time and then moved away, like an upload under a temporary
            // name. The key had no value at that time.
            VersionSelector::AsAt(ms)
                if entry.hidden && entry.moved && written_ms(&entry) >= ms + SECOND_MS => {}
            VersionSelector::FirstSince(_) | VersionSelector::AsAt(_) => {
                self.entry = Some(entry);
                self.is_final = true;
            }
        }
    }
}

pub fn state_of(entry: &TrashEntry) -> EntryState {
    EntryState {
        is_hidden: entry.hidden,
        is_restored: entry.restored,
        is_moved: entry.moved,
        is_moved_away: entry.moved_away,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of the chosen entry, from 1. Entry `n` was written at second `2n - 1` and deleted
    /// at second `2n`. Its flags are `h` for hidden, `m` for moved, and `r` for restored.
    fn chosen(entries: &[&str], wanted: VersionSelector) -> Option<u64> {
        let mut choice = VersionChoice::default();
        for (id, flags) in (1..).zip(entries) {
            let at = |seconds: u64| Some(WallTime { ms: seconds * 1_000, certain: true });
            let [hidden, moved, restored] = ['h', 'm', 'r'].map(|flag| flags.contains(flag));
            let written = at(2 * id - 1);
            let deleted = at(2 * id);
            choice.consider(
                TrashEntry { id, written, deleted, hidden, moved, restored, ..Default::default() },
                wanted,
            );
        }
        choice.entry.map(|entry| entry.id)
    }

    #[test]
    fn last_lost_contents_come_back_once() {
        assert_eq!(chosen(&["", "", "hm"], VersionSelector::Last), Some(2));
        assert_eq!(chosen(&["", "hr"], VersionSelector::Last), None);
        assert_eq!(chosen(&["hr", ""], VersionSelector::Last), Some(2));
    }

    #[test]
    fn since_chooses_the_first_contents_that_were_lost() {
        assert_eq!(chosen(&["", "h", "", ""], VersionSelector::FirstSince(3_000)), Some(3));
        assert_eq!(chosen(&["", "hr", ""], VersionSelector::FirstSince(3_000)), None);
        assert_eq!(chosen(&["", ""], VersionSelector::FirstSince(4_001)), None);
    }

    #[test]
    fn overwrite_undoes_moves_but_not_itself() {
        assert_eq!(chosen(&["", "hm", ""], VersionSelector::AsAt(3_000)), Some(2));
        assert_eq!(
            chosen(&["hr", ""], VersionSelector::AsAt(1_500)),
            Some(1),
            "the second one is what the restore replaced"
        );
        assert_eq!(chosen(&["hm", "hm"], VersionSelector::AsAt(0)), None, "temporary names");
    }
}
