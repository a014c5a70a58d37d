//! Finds the largest files that share a disk with the node and are not the store's.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use crate::commands::doctor::program::ask;

const SHOWN_MAX: usize = 3;
/// The search ends after two seconds with what it has found, so it begins where such files usually are. Each
/// `stat` prints at once, which `find` itself would not.
const SEARCH: &str = r#"
    disk=$(stat -c %m "$1") || exit
    [ "$(stat -c %m /var/log)" = "$disk" ] && logs=/var/log || logs=
    timeout 2 find "$1/" $logs "$disk" -xdev \
        \( -samefile "$1/blobs" -o -samefile "$1/raft" -o -path "$1/state.*" -o -path "$1/reserve" \) -prune \
        -o -type f -size +4M -exec stat -c '%b %B %n' {} \; 2>/dev/null | sort -rn | head -n 20
"#;

/// Their sizes on the disk and their paths, the largest first.
pub fn beside(data_dir: &Path) -> Vec<(u64, String)> {
    let Ok(data_dir) = std::path::absolute(data_dir) else { return Vec::new() };
    let found = ask(Command::new("sh").args(["-c", SEARCH, "sh"]).arg(data_dir));
    parse(&found.map(|found| found.stdout).unwrap_or_default())
}

fn parse(lines: &str) -> Vec<(u64, String)> {
    let file = |line: &str| {
        let mut columns = line.splitn(3, ' ');
        let (blocks, block_bytes): (u64, u64) =
            (columns.next()?.parse().ok()?, columns.next()?.parse().ok()?);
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
        let found = parse("8 512 /var/log/a b.log\n20 512 /x\n20 512 /x\nnoise\n");
        assert_eq!(found, [(10_240, "/x".into()), (4_096, "/var/log/a b.log".into())]);
    }
}
