//! Judges listings. A file keeps its name in every folder, so equal names stand for the same bytes.
//!
//! - Check A: a move, copy or restore loses no file. Beforehand, other files take all space above the
//!   eviction mark except 4 MiB, and 1 KiB for each file's records.
//! - Check B: after any operation, the album is complete, and the *history* (the cameras' distinct live
//!   bytes) is below the model's by at most the *slack*: 12 MiB, plus the largest file that only the model has.

use std::collections::BTreeMap;

use space_model::Model;

use super::plan::ALBUM;

/// Check A: the space that a move or a restore may take for the records of each file.
const RECORD_BYTES: u64 = 1 << 10;
/// Check A: the database's files grow in steps, and exist twice while they are compacted.
const DATABASE_STEP_BYTES: u64 = 4 << 20;
/// Check B: how far the boards may fall short of the model. It allows for the log, the records, what the
/// database has not compacted yet, and what is evicted ahead of need.
const SLACK_BYTES: u64 = 12 << 20;

/// The size of each key.
pub type Listing = BTreeMap<String, u64>;

/// Returns the space above its margin with which a node must move or restore `files` files without evicting
/// any.
pub fn room_for_records(files: usize) -> u64 {
    DATABASE_STEP_BYTES + files as u64 * RECORD_BYTES
}

/// Check A: every expected file is listed, with its size.
pub fn nothing_is_evicted(expected: &Listing, found: &Listing) -> Result<(), String> {
    let lost: Vec<_> = expected.iter().filter(|(key, bytes)| found.get(*key) != Some(bytes)).collect();
    let Some((example, _)) = lost.first() else { return Ok(()) };
    let bytes: u64 = lost.iter().map(|(_, bytes)| **bytes).sum();
    Err(format!(
        "check A: {} of {} files are gone, with {bytes} bytes, such as {example}",
        lost.len(),
        expected.len()
    ))
}

/// Check B: the album lacks no file, and the cameras keep as many bytes as in the model, less the slack. A
/// file is evicted whole, so the largest one that only the model has is added to the slack.
pub fn history_is_kept(model: &Model, found: &Listing) -> Result<(), String> {
    let lost: Vec<_> = model.files().filter(|(key, _)| !found.contains_key(*key)).collect();
    if let Some((key, _)) = lost.iter().find(|(key, _)| key.starts_with(ALBUM)) {
        return Err(format!("check B: {key} is gone, although its bucket deletes nothing"));
    }

    let slack = SLACK_BYTES + lost.iter().map(|(_, bytes)| *bytes).max().unwrap_or(0);
    let real = history_bytes(found);
    let ideal = model.history_bytes();
    if real + slack < ideal {
        return Err(format!(
            "check B: the history has {real} bytes, and the model's {ideal}; the slack is {slack}"
        ));
    }
    Ok(())
}

/// The distinct bytes that are live only in the cameras' buckets.
pub fn history_bytes(listing: &Listing) -> u64 {
    let mut distinct: BTreeMap<&str, u64> =
        listing.iter().map(|(key, bytes)| (file_name(key), *bytes)).collect();
    for key in listing.keys().filter(|key| key.starts_with(ALBUM)) {
        distinct.remove(file_name(key));
    }
    distinct.values().sum()
}

fn file_name(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use space_model::{Bucket, Card};

    use super::*;

    fn listing(files: &[(&str, u64)]) -> Listing {
        files.iter().map(|(key, bytes)| (key.to_string(), *bytes)).collect()
    }

    #[test]
    fn copies_add_nothing_to_the_history() {
        assert_eq!(
            history_bytes(&listing(&[("cams/a/1", 5), ("barn/1", 5), ("cams/2", 7), ("album/2", 7)])),
            5
        );
    }

    #[test]
    fn one_lost_file_violates_check_a() {
        let expected = listing(&[("cams/1", 5), ("cams/2", 5)]);
        assert!(nothing_is_evicted(&expected, &expected).is_ok());
        assert!(nothing_is_evicted(&expected, &listing(&[("cams/2", 5), ("cams/3", 5)])).is_err());
    }

    #[test]
    fn check_b_excuses_the_slack_and_one_file() {
        let mut model =
            Model::new(Card { bytes: 1 << 30, low_mark_bytes: 0, margin_bytes: 0, working_bytes: 0 });
        model.create_bucket("cams", Bucket { deletes_oldest: true, has_trash: true });
        for (key, bytes) in [("cams/1", 2 * SLACK_BYTES), ("cams/2", SLACK_BYTES), ("cams/3", 1)] {
            assert!(model.put(key, bytes));
        }
        assert!(history_is_kept(&model, &listing(&[("cams/3", 1)])).is_ok());
        assert!(history_is_kept(&model, &Listing::new()).is_err());
    }
}
