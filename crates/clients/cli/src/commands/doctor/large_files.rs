//! Finds the largest files that share a disk with the node and are not the store's, and measures the
//! cache of thumbnails.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use crate::commands::doctor::program::run_program;

const SHOWN_MAX: usize = 3;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;
/// Prints `BLOCKS BLOCK_SIZE PATH` for large files on the disk of the data directory `$1`.
///
/// The search is cut off after two seconds, so it begins where such files usually are. Each `stat` prints at
/// once, which `find` itself would not.
const SEARCH_SCRIPT: &str = r#"
    disk=$(stat -c %m "$1") || exit
    [ "$(stat -c %m /var/log)" = "$disk" ] && logs=/var/log || logs=
    timeout 2 find "$1/" $logs "$disk" -xdev \
        \( -samefile "$1/blobs" -o -samefile "$1/raft" -o -path "$1/state.*" -o -path "$1/reserve" \) -prune \
        -o -type f -size +4M -exec stat -c '%b %B %n' {} \; 2>/dev/null | sort -rn | head -n 20
"#;

/// Returns the size on disk and the path of the largest files found outside the store, the largest first.
pub fn find_on_same_disk(data_dir: &Path) -> Vec<(u64, String)> {
    let Ok(data_dir) = std::path::absolute(data_dir) else { return Vec::new() };
    let output = run_program(Command::new("sh").args(["-c", SEARCH_SCRIPT, "sh"]).arg(data_dir));
    parse(&output.map(|output| output.stdout).unwrap_or_default())
}

/// Returns the disk space that the thumbnail cache takes, or 0 if it cannot be read. Its few files are
/// allocated in advance, so it can take more space than the pictures do.
pub fn thumbnail_bytes(data_dir: &Path) -> u64 {
    let files = std::fs::read_dir(data_dir.join("thumbnails")).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|meta| meta.blocks() * BLOCK_BYTES).sum()
}

/// Picks the largest files from the script's output, in which a file may appear more than once.
fn parse(lines: &str) -> Vec<(u64, String)> {
    let file = |line: &str| {
        let mut columns = line.splitn(3, ' ');
        let blocks: u64 = columns.next()?.parse().ok()?;
        let block_bytes: u64 = columns.next()?.parse().ok()?;
        Some((blocks.checked_mul(block_bytes)?, columns.next()?.to_owned()))
    };
    let files: BTreeSet<(u64, String)> = lines.lines().filter_map(file).collect();
    files.into_iter().rev().take(SHOWN_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_files_come_first_and_once() {
        let files = parse("8 512 /var/log/a b.log\n20 512 /x\n20 512 /x\nnoise\n");
        assert_eq!(files, [(10_240, "/x".into()), (4_096, "/var/log/a b.log".into())]);
    }
}
