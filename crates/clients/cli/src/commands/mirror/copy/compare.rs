//! Compares the cluster's files with those of the same names at the remote. Two files are the same only if
//! their hashes are. See `names` for the names that a file can have.

use std::{fs::File, path::Path};

use proto::v1::WrittenFile;

use super::names::{NAMES_MAX, fallback_name, name_of_file, needs_fallback};
use crate::commands::mirror::{
    machine::temp_dir_in_memory,
    remote::{LOOKUP_NAMES_MAX, ReadOutcome, Remote, with_retries},
};
use client::Error;

/// The most bytes that one run of rclone fetches into memory. A larger file is streamed.
const FETCHED_MAX_BYTES: u64 = 4 << 20;

/// The result of comparing one file with the remote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// The remote's file has the same hash.
    Same,
    /// The size matches, but the remote withholds the content, as an archive tier does.
    SameSize,
    /// The remote has no file of this name.
    Nothing,
    /// The name belongs to another file, to a partial or damaged copy, or to a folder.
    Other,
    /// The lookup or the read has failed, for this reason.
    Failed(String),
}

/// Looks for each file under its possible names in turn, and returns one result per file, in order.
pub async fn find(remote: &Remote, prefix: &[u8], files: &[WrittenFile]) -> Result<Vec<Comparison>, Error> {
    let all = (0..files.len()).collect();
    let mut results =
        find_under(remote, files, all, |file, number| name_of_file(prefix, file, number)).await?;

    // A name that the remote rejects has no file.
    for (file, result) in files.iter().zip(&mut results) {
        if matches!(result, Comparison::Failed(why) if needs_fallback(prefix, file, why)) {
            *result = Comparison::Nothing;
        }
    }

    let is_missing = |at: &usize| matches!(results[*at], Comparison::Nothing | Comparison::Other);
    let missing = (0..files.len()).filter(is_missing).collect();
    let fallbacks =
        find_under(remote, files, missing, |file, number| fallback_name(prefix, file, number)).await?;
    for (result, fallback) in results.iter_mut().zip(fallbacks) {
        if fallback != Comparison::Nothing {
            *result = fallback;
        }
    }
    Ok(results)
}

/// Looks for the files at the indexes `undecided` under one series of numbered names. Returns a result for each
/// of `files`, which is `Nothing` for the others.
async fn find_under(
    remote: &Remote,
    files: &[WrittenFile],
    mut undecided: Vec<usize>,
    name_of: impl Fn(&WrittenFile, u32) -> Option<String>,
) -> Result<Vec<Comparison>, Error> {
    let mut results = vec![Comparison::Nothing; files.len()];
    for number in 0..=NAMES_MAX {
        let (indexes, named): (Vec<_>, Vec<_>) =
            undecided.iter().filter_map(|&at| Some((at, (name_of(&files[at], number)?, &files[at])))).unzip();

        for (at, comparison) in indexes.into_iter().zip(compare(remote, &named).await?) {
            // A file may have skipped its plain name, but it skips a later name only if that is taken.
            let may_be_later =
                comparison == Comparison::Other || number == 0 && comparison != Comparison::Same;
            if !may_be_later {
                undecided.retain(|other| *other != at);
            }
            if comparison != Comparison::Nothing {
                results[at] = comparison;
            }
        }
    }
    Ok(results)
}

/// Compares each file with the remote's file of the given name, and returns the results in order.
pub async fn compare(remote: &Remote, named: &[(String, &WrittenFile)]) -> Result<Vec<Comparison>, Error> {
    let names: Vec<_> = named.iter().map(|(name, _)| name.clone()).collect();
    let lookups = remote.look_up(&names).await?;
    let mut results: Vec<_> = named
        .iter()
        .map(|(name, file)| match lookups.get(name) {
            None => Comparison::Nothing,
            Some(Ok(size)) if u64::try_from(*size) == Ok(file.size) => Comparison::SameSize,
            Some(Ok(_)) => Comparison::Other,
            Some(Err(why)) if why.contains("is a directory") => Comparison::Other,
            Some(Err(why)) => Comparison::Failed(why.clone()),
        })
        .collect();

    // Only files of the right size need to be read.
    let mut unread: Vec<_> = (0..named.len()).filter(|at| results[*at] == Comparison::SameSize).collect();
    while !unread.is_empty() {
        let count = batch_len(unread.iter().map(|at| named[*at].1.size));
        let group: Vec<_> = unread.drain(..count).collect();
        let temp_dir = temp_dir_in_memory()?;
        let names: Vec<_> = group.iter().map(|at| names[*at].clone()).collect();
        remote.prefetch(&names, temp_dir.path()).await?;

        // A file that was not fetched, or whose hash differs, is read on its own.
        for at in group {
            let (name, file) = &named[at];
            let is_verified = hash_of(&temp_dir.path().join(name)).is_some_and(|hash| hash == file.hash[..]);
            results[at] = if is_verified { Comparison::Same } else { read(remote, name, file).await? };
        }
    }
    Ok(results)
}

/// Streams one file from the remote, and compares its hash.
async fn read(remote: &Remote, name: &str, file: &WrittenFile) -> Result<Comparison, Error> {
    Ok(match with_retries(async || remote.read(name, file.size).await).await? {
        ReadOutcome::Hash(hash) if hash == file.hash[..] => Comparison::Same,
        ReadOutcome::Hash(_) | ReadOutcome::Damaged => Comparison::Other,
        ReadOutcome::Withheld => Comparison::SameSize,
        ReadOutcome::Failed(why) => Comparison::Failed(why),
    })
}

/// Returns how many of the first files are fetched together; at least one.
fn batch_len(sizes: impl Iterator<Item = u64>) -> usize {
    let mut bytes = 0;
    let fits = |size: &u64| {
        bytes += size;
        bytes <= FETCHED_MAX_BYTES
    };
    sizes.take(LOOKUP_NAMES_MAX).take_while(fits).count().max(1)
}

fn hash_of(path: &Path) -> Option<blake3::Hash> {
    Some(blake3::Hasher::new().update_reader(File::open(path).ok()?).ok()?.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_read_together_is_bounded() {
        assert_eq!(batch_len([FETCHED_MAX_BYTES - 1, 1, 1].into_iter()), 2);
        assert_eq!(batch_len([FETCHED_MAX_BYTES + 1, 1].into_iter()), 1);
        assert_eq!(batch_len([0; LOOKUP_NAMES_MAX + 1].into_iter()), LOOKUP_NAMES_MAX);
    }
}
