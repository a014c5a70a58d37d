//! Restores a folder from the trash in bounded steps, with the same choices as `trash restore`.
//!
//! - Each key gets back the last contents that it has lost, and nothing is replaced.
//! - A second run restores nothing twice.
//! - A file that was moved and then deleted comes back under its last name only. Restoring it hides the
//!   entries that its moves left behind, so the entries of moves wait for a second pass.

use rules::{
    TRASH_RESTORED_MAX,
    trash::{EntryChoice, EntryState, last_lost},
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
    /// The second pass restores the entries of moves; the first pass restores all others.
    is_second_pass: bool,
    /// The key and the id of the last entry that was read.
    key: Vec<u8>,
    id: u64,
    /// The id of the entry to restore, among the entries of `key` that were read so far.
    chosen: Option<u64>,
}

/// The result of one step.
#[derive(Debug, Default)]
pub struct RestoreStep {
    /// The number of files that this step has restored.
    pub restored: usize,
    /// How many of those files got another name, because their key has other contents.
    pub renamed: usize,
    /// A reason for each file that stays in the trash.
    pub failures: Vec<&'static str>,
    /// Where to continue; `None` after the last step.
    pub next: Option<RestorePosition>,
}

/// The id and the key of an entry to restore.
type ChosenEntry = (u64, Vec<u8>);

impl Handle {
    /// Runs one step of restoring `folder`. Begin with the default position, and repeat with `next` of each
    /// result.
    pub async fn restore_folder(&self, folder: String, from: RestorePosition) -> Result<RestoreStep> {
        let bucket = bucket_of(folder.as_bytes());
        let (chosen, next) = self.view(move |view| choose_entries(view, &folder, from)).await?;
        let (ids, keys): (Vec<_>, Vec<_>) = chosen.into_iter().unzip();

        let mut step = RestoreStep { next, ..RestoreStep::default() };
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
) -> Result<(Vec<ChosenEntry>, Option<RestorePosition>)> {
    let after = position.key.starts_with(folder.as_bytes()).then_some((&position.key[..], position.id));
    let entries = view.trashed(folder.as_bytes(), after, READ_ENTRIES_MAX, READ_MAX_BYTES)?;
    if entries.is_empty() {
        // The pass is over, so the choice for its last key is final.
        let next = (!position.is_second_pass)
            .then(|| RestorePosition { is_second_pass: true, ..Default::default() });
        return Ok((Vec::from_iter(position.chosen.map(|id| (id, position.key))), next));
    }

    let mut chosen = Vec::new();
    for entry in entries {
        // Entries are sorted by key, so a new key makes the choice for the previous one final.
        if entry.key != position.key {
            let previous_key = std::mem::replace(&mut position.key, entry.key);
            chosen.extend(position.chosen.take().map(|id| (id, previous_key)));
        }

        position.id = entry.id;
        match last_lost(EntryState { is_hidden: entry.is_hidden, is_restored: entry.is_restored }) {
            EntryChoice::ThisEntry => {
                position.chosen = (entry.is_moved == position.is_second_pass).then_some(entry.id)
            }
            EntryChoice::Nothing => position.chosen = None,
            EntryChoice::AsBefore => {}
        }
        if chosen.len() == TRASH_RESTORED_MAX {
            break;
        }
    }
    Ok((chosen, Some(position)))
}

impl RestorePosition {
    /// Encodes the position, so that a client can send it back with its next request.
    pub fn encode(&self) -> Vec<u8> {
        let flags = [self.is_second_pass, self.chosen.is_some()].map(u8::from);
        [&flags[..], &self.id.to_be_bytes(), &self.chosen.unwrap_or(0).to_be_bytes(), &self.key].concat()
    }

    /// Reverses `encode`. Returns `None` if `bytes` is too short.
    pub fn decode(bytes: &[u8]) -> Option<RestorePosition> {
        let (&[is_second_pass, has_chosen], rest) = bytes.split_first_chunk()?;
        let (id, rest) = rest.split_first_chunk()?;
        let (chosen, key) = rest.split_first_chunk()?;
        Some(RestorePosition {
            is_second_pass: is_second_pass != 0,
            key: key.to_vec(),
            id: u64::from_be_bytes(*id),
            chosen: (has_chosen != 0).then_some(u64::from_be_bytes(*chosen)),
        })
    }
}

#[cfg(test)]
mod tests {
    use replica::{Condition, Key, LEVEL, Operation, Value, state::BucketChange};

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

        let (mut chosen, mut next) =
            choose_entries(fixture.view(), "cams/a/", RestorePosition::default()).unwrap();
        assert!(next.as_ref().unwrap().id < last.id, "the first step ends early");
        while let Some(position) = next {
            let position = RestorePosition::decode(&position.encode()).unwrap();
            let (more, after) = choose_entries(fixture.view(), "cams/a/", position).unwrap();
            chosen.extend(more);
            next = after;
        }
        assert_eq!(chosen, [(last.id, last.key)]);
    }
}
