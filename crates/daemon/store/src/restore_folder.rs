//! Restores a folder from the trash in bounded steps, by the rules of [`rules::trash`]. Nothing is replaced, and a
//! second run restores nothing twice.

use rules::{
    TRASH_RESTORED_MAX,
    trash::{EntryChoice, EntryState, RestoreAction, RestorePass, last_lost, restore_action},
};

use crate::{error::Result, handle::Handle, keys::bucket_of, trash::RestoreOutcome, view::View};

/// The maximum number of entries that one step reads, including those that it leaves out.
const READ_ENTRIES_MAX: usize = 500;
/// The limit on the bytes that one step reads. An entry contains its key, its headers, and sometimes a small
/// value.
const READ_MAX_BYTES: usize = 1 << 20;

/// Where the next step continues. The default is the beginning.
#[derive(Debug, Default)]
pub struct RestorePosition {
    pass: RestorePass,
    /// The key and the id of the last entry that was read.
    key: Vec<u8>,
    id: u64,
    /// The entry that is chosen among those of `key` that were read so far, and what the pass does with it.
    chosen_id: u64,
    action: RestoreAction,
}

/// The result of one step.
#[derive(Debug, Default)]
pub struct RestoreStep {
    /// The number of files that this step has restored.
    pub restored: usize,
    /// How many of those files got another name, because their key has other contents.
    pub renamed: usize,
    /// The number of files that were skipped, because they were moved to another bucket.
    pub moved: usize,
    /// A reason for each file that stays in the trash.
    pub failures: Vec<&'static str>,
    /// Where to continue; `None` after the last step.
    pub next: Option<RestorePosition>,
}

/// The keys whose choice has become final in one step.
#[derive(Debug, Default, PartialEq, Eq)]
struct Chosen {
    /// The id and the key of each entry to restore.
    entries: Vec<(u64, Vec<u8>)>,
    moved: usize,
}

impl Chosen {
    /// Takes over the choice for the key of `position`, which is final.
    fn add(&mut self, position: &mut RestorePosition) {
        match std::mem::take(&mut position.action) {
            RestoreAction::Nothing => {}
            RestoreAction::Restore => self.entries.push((position.chosen_id, position.key.clone())),
            RestoreAction::CountAsMovedAway => self.moved += 1,
        }
    }
}

impl Handle {
    /// Runs one step of restoring `folder`. Begin with the default position, and repeat with `next` of each
    /// result.
    pub async fn restore_folder(&self, folder: String, from: RestorePosition) -> Result<RestoreStep> {
        let bucket = bucket_of(folder.as_bytes());
        let (chosen, next) = self.view(move |view| choose_entries(view, &folder, from)).await?;
        let (ids, keys): (Vec<_>, Vec<_>) = chosen.entries.into_iter().unzip();

        let mut step = RestoreStep { next, moved: chosen.moved, ..RestoreStep::default() };
        for (result, original_key) in self.restore_trashed(&bucket, &ids, false).await?.into_iter().zip(keys)
        {
            match result {
                RestoreOutcome::At { is_new: false, .. } => {}
                RestoreOutcome::At { key, .. } => {
                    step.restored += 1;
                    step.renamed += usize::from(key.as_bytes() != original_key);
                }
                RestoreOutcome::Failed(reason) => step.failures.push(reason),
            }
        }
        Ok(step)
    }
}

/// Reads one page of the trash. Returns the entries to restore, and the next position, which is `None` at the
/// end of the second pass.
fn choose_entries(
    view: View<'_>,
    folder: &str,
    mut position: RestorePosition,
) -> Result<(Chosen, Option<RestorePosition>)> {
    let after = position.key.starts_with(folder.as_bytes()).then_some((&position.key[..], position.id));
    let entries = view.trashed(folder.as_bytes(), after, READ_ENTRIES_MAX, READ_MAX_BYTES)?;
    let mut chosen = Chosen::default();
    if entries.is_empty() {
        // The pass is over, so the choice for its last key is final.
        chosen.add(&mut position);
        let second_pass = RestorePosition { pass: RestorePass::Second, ..Default::default() };
        return Ok((chosen, (position.pass == RestorePass::First).then_some(second_pass)));
    }

    for entry in entries {
        // Entries are sorted by key, so a new key makes the choice for the previous one final.
        if entry.key != position.key {
            chosen.add(&mut position);
            position.key = entry.key;
        }

        position.id = entry.id;
        let state = EntryState {
            is_hidden: entry.is_hidden,
            is_restored: entry.is_restored,
            is_moved: entry.is_moved,
            is_moved_away: entry.is_moved_away,
        };
        match last_lost(state) {
            EntryChoice::ThisEntry => {
                position.action = restore_action(state, position.pass);
                position.chosen_id = entry.id;
            }
            EntryChoice::Nothing => position.action = RestoreAction::Nothing,
            EntryChoice::AsBefore => {}
        }
        if chosen.entries.len() == TRASH_RESTORED_MAX {
            break;
        }
    }
    Ok((chosen, Some(position)))
}

impl RestorePosition {
    /// Encodes the position, so that a client can send it back with its next request.
    pub fn encode(&self) -> Vec<u8> {
        let flags = [self.pass as u8, self.action as u8];
        [&flags[..], &self.id.to_be_bytes(), &self.chosen_id.to_be_bytes(), &self.key].concat()
    }

    /// Reverses `encode`. Returns `None` if `bytes` is malformed.
    pub fn decode(bytes: &[u8]) -> Option<RestorePosition> {
        let (&[pass, action], rest) = bytes.split_first_chunk()?;
        let (id, rest) = rest.split_first_chunk()?;
        let (chosen_id, key) = rest.split_first_chunk()?;
        Some(RestorePosition {
            pass: *[RestorePass::First, RestorePass::Second].get(usize::from(pass))?,
            key: key.to_vec(),
            id: u64::from_be_bytes(*id),
            action: *[RestoreAction::Nothing, RestoreAction::Restore, RestoreAction::CountAsMovedAway]
                .get(usize::from(action))?,
            chosen_id: u64::from_be_bytes(*chosen_id),
        })
    }
}

#[cfg(test)]
mod tests {
    use replica::{
        Condition, Key, LEVEL, Metadata, Operation, Value, WallTime,
        state::{self, AccessRole, BucketChange},
    };

    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn step_that_has_read_enough_bytes_continues_within_a_key() {
        /// A value of this size would be stored apart from its entry, and not be read.
        const NAME_BYTES: usize = 3_500;
        const VERSIONS: usize = 400;
        const { assert!(VERSIONS < READ_ENTRIES_MAX && VERSIONS * NAME_BYTES > READ_MAX_BYTES) };

        let trash = BucketChange::SetTrash { name: "cams".into(), keep_s: 3_600, may_shorten: true };
        let fixture = Fixture::applying([Operation::Level(LEVEL), Operation::Bucket(trash)]);
        for version in 0..=VERSIONS {
            let key = Key::new(format!("cams/a/{}", "a".repeat(NAME_BYTES))).unwrap();
            let value = Value::Inline(version.to_string().into_bytes());
            fixture.apply([Operation::Put { key, value, condition: Condition::Always, expires: None }]);
        }
        let mut entries = fixture.view().trashed(b"cams/a/", None, READ_ENTRIES_MAX, usize::MAX).unwrap();
        assert_eq!(entries.len(), VERSIONS);
        let last = entries.pop().unwrap();

        let (_, next) = choose_entries(fixture.view(), "cams/a/", RestorePosition::default()).unwrap();
        assert!(next.unwrap().id < last.id, "the first step ends early");
        assert_eq!(choose_all(&fixture, "cams/a/").entries, [(last.id, last.key)]);
    }

    /// Runs all steps without restoring anything, and sums up their choices.
    fn choose_all(fixture: &Fixture, folder: &str) -> Chosen {
        let mut all = Chosen::default();
        let mut next = Some(RestorePosition::default());
        while let Some(position) = next {
            let position = RestorePosition::decode(&position.encode()).unwrap();
            let (chosen, after) = choose_entries(fixture.view(), folder, position).unwrap();
            all.entries.extend(chosen.entries);
            all.moved += chosen.moved;
            next = after;
        }
        all
    }

    fn key(name: &str) -> Key {
        Key::new(name).unwrap()
    }

    fn put(name: &str, value: &str) -> Operation {
        let value = Value::Inline(value.into());
        Operation::Put { key: key(name), value, condition: Condition::Always, expires: None }
    }

    fn delete_moved(from: &str, to: &str, target_condition: Condition) -> Operation {
        Operation::DeleteMoved {
            key: key(from),
            condition: Condition::Always,
            target: key(to),
            target_condition,
        }
    }

    fn move_away(from: &str, to: &str) -> [Operation; 2] {
        [put(to, "picture"), delete_moved(from, to, Condition::Always)]
    }

    /// Returns a state with the file `cams/a`, in which `cams` and `photos` have a trash.
    fn with_picture() -> Fixture {
        let photos = BucketChange::Make { name: "photos".into(), at: WallTime::default() };
        let trashes = ["cams", "photos"].map(|name| BucketChange::SetTrash {
            name: name.into(),
            keep_s: 3_600,
            may_shorten: true,
        });
        let buckets = [photos].into_iter().chain(trashes).map(Operation::Bucket);
        Fixture::applying(
            [Operation::Level(LEVEL)].into_iter().chain(buckets).chain([put("cams/a", "picture")]),
        )
    }

    /// Returns how many files a restore of `cams/` would bring back, and how many it would count as moved.
    fn restored_and_moved(fixture: &Fixture) -> (usize, usize) {
        let chosen = choose_all(fixture, "cams/");
        (chosen.entries.len(), chosen.moved)
    }

    #[test]
    fn moved_file_is_skipped_only_while_its_bytes_are_live() {
        let fixture = with_picture();
        fixture.apply(move_away("cams/a", "photos/a"));
        assert_eq!(restored_and_moved(&fixture), (0, 1));
        assert_eq!(fixture.view().trashes().unwrap()[0].files, 1, "it counts as any deleted file");

        fixture.apply(move_away("photos/a", "third/a"));
        assert_eq!(restored_and_moved(&fixture), (0, 1), "it was moved on");
        fixture.apply([put("third/a", "other")]);
        assert_eq!(restored_and_moved(&fixture), (1, 0), "it was replaced");
        fixture.apply([Operation::Delete { key: key("third/a"), condition: Condition::Always }]);
        assert_eq!(restored_and_moved(&fixture), (1, 0), "it was deleted");
    }

    #[test]
    fn file_that_was_moved_back_is_restored_nowhere() {
        let fixture = with_picture();
        fixture.apply(move_away("cams/a", "photos/a"));
        fixture.apply(move_away("photos/a", "cams/a"));
        assert_eq!(restored_and_moved(&fixture), (0, 0));
        assert_eq!(choose_all(&fixture, "photos/"), Chosen { entries: Vec::new(), moved: 1 });
    }

    #[test]
    fn file_that_was_renamed_first_is_skipped_under_both_names() {
        let fixture = with_picture();
        let from = key("cams/a");
        let revision = state::get(fixture.view().state, &from).unwrap().unwrap().modified;
        let metadata = Metadata::default();
        fixture.apply([Operation::Move {
            from,
            revision,
            key: key("cams/b"),
            condition: Condition::Absent,
            metadata,
        }]);
        fixture.apply(move_away("cams/b", "photos/b"));
        assert_eq!(restored_and_moved(&fixture), (0, 1));
    }

    #[test]
    fn restricted_key_learns_nothing_of_the_target() {
        let fixture = with_picture();
        fixture.apply(move_away("cams/a", "photos/a"));
        assert_eq!(restored_and_moved(&fixture.with_access_key(AccessRole::Write, "cams/")), (1, 0));
    }

    #[test]
    fn source_stays_if_its_copy_has_changed() {
        let fixture = with_picture();
        fixture.apply([put("photos/a", "other"), delete_moved("cams/a", "photos/a", Condition::Revision(1))]);
        assert!(state::get(fixture.view().state, &key("cams/a")).unwrap().is_some());
    }
}
