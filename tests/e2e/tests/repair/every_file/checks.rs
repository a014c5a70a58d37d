//! What must hold after a rescue.

use std::fs;
use std::path::Path;

use e2e::{Scratch, client, copy_dir, expect_exit, files_below, output_text};

use super::original::{Recorded, Value};
use super::owner::{Owner, wait_until};
use super::{Cell, Layout};

/// Large enough for a blob.
const GARBAGE_BYTES: usize = 70_000;

/// The contents of the files at or below a path.
pub struct Files(Vec<Vec<u8>>);

impl Files {
    pub fn read(path: &Path) -> Files {
        let paths = files_below(path).into_iter().map(|(path, _)| path).chain([path.to_owned()]);
        // The reserve is large, and holds no data.
        Files(
            paths.filter(|path| !path.ends_with("reserve")).filter_map(|path| fs::read(path).ok()).collect(),
        )
    }

    /// Whether a file has an intact copy of the value.
    fn contain(&self, value: &Value) -> bool {
        let bytes = &value.bytes[..];
        let mut files: Vec<_> = self.0.iter().collect();
        files.sort_by_key(|file| file.len());
        files.iter().any(|file| file.windows(bytes.len()).any(|window| window == bytes))
    }
}

/// Checks that after a collection the cluster is still closed, and serves each value that it has no excuse for.
pub fn assert_values_kept(cell: &Cell, owner: &Owner, files_before: &Files) {
    collect_garbage(owner);

    for value in cell.original.values(cell.layout) {
        let key = &value.key;
        // A read of a damaged value fails only at its timeout, so the first attempt is short.
        let mut output = owner.run(&["get", key, "--timeout", "1s"]);
        if !output.status.success() {
            if may_be_lost(cell, owner, value, files_before) {
                continue;
            }
            output = owner.run(&["get", key, "--timeout", "20s"]);
        }

        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "{key} (revision {}) is lost: {error}The warnings were: {}",
            value.revision,
            owner.warnings
        );
        assert!(output.stdout == value.bytes, "{key} has wrong bytes");
    }

    if owner.board != 0 {
        assert_nothing_erased(cell, owner, files_before);
    }
    assert_closed(cell, owner);
}

/// Checks that the damaged board's files still have each value that they had before the first start.
pub fn assert_nothing_erased(cell: &Cell, owner: &Owner, files_before: &Files) {
    let files = Files::read(owner.nodes[0].data_dir());
    for value in cell.original.values(cell.layout).filter(|value| !neighbour_has(cell, value)) {
        assert!(
            files.contain(value) || !files_before.contain(value),
            "the last copy of {} is erased",
            value.key
        );
    }
}

/// Checks that no board has an intact database.
pub fn assert_backup_is_justified(cell: &Cell) {
    let is_alone = cell.original.cluster.nodes.len() == 1;
    assert!(
        is_alone && cell.damages("state."),
        "{} has an intact database, but needs the backup",
        cell.name()
    );
}

/// Whether no board had everything, and `recover` has named this loss or the fault has destroyed the last copy.
fn may_be_lost(cell: &Cell, owner: &Owner, value: &Value, files_before: &Files) -> bool {
    if cell.layout == Layout::IntactNeighbour {
        return false;
    }
    if owner.warnings.lines().any(|line| names_loss(line, cell, value)) {
        return true;
    }

    // Nobody can warn of damage that has not been read yet. But the key must stay, so that reads report it.
    let is_destroyed = !neighbour_has(cell, value) && !files_before.contain(value);
    is_destroyed && owner.run(&["stat", &value.key]).status.success()
}

fn neighbour_has(cell: &Cell, value: &Value) -> bool {
    match cell.layout {
        Layout::Alone | Layout::AloneAfterStop => false,
        Layout::IntactNeighbour => true,
        Layout::LaggingNeighbour => value.recorded != Recorded::InLog,
    }
}

/// Whether this line of `recover` names the loss of the value, and the cell's faults can have caused that loss.
fn names_loss(line: &str, cell: &Cell, value: &Value) -> bool {
    let numbers: Vec<u64> = line.split([' ', ',']).filter_map(|word| word.parse().ok()).collect();
    let is_entry_at_risk = cell.damages("raft") && value.recorded == Recorded::InLog;

    if line.starts_with("Lost: the log entries") {
        is_entry_at_risk && (numbers[0]..=numbers[1]).contains(&value.revision)
    } else if line.starts_with("Lost: any log entries after") {
        is_entry_at_risk && value.revision > numbers[0]
    } else if line.starts_with("Lost: the keys in the damaged part") {
        cell.damages("state.") && !neighbour_has(cell, value)
    } else if line.starts_with("Lost: ") && (line.contains("damaged value") || line.contains("large file")) {
        let data_dir = cell.original.data_dir(cell.layout);
        cell.faults.iter().any(|fault| Files::read(&data_dir.join(&fault.path)).contain(value))
    } else {
        line.starts_with("Data that only these nodes hold is lost")
            && line.contains("node1")
            && !neighbour_has(cell, value)
    }
}

/// Deletes a new blob's key, and waits for the collection that removes its file.
///
/// Blobs that have lost their keys may be collected later. The check counts them as lost already.
fn collect_garbage(owner: &Owner) {
    let contents = "x".repeat(GARBAGE_BYTES);
    let file = owner.node().blob_file(blake3::hash(contents.as_bytes()).as_bytes());
    expect_exit(&owner.run(&["set", "garbage", &contents]), 0);
    wait_until("the blob is stored", || file.exists());

    expect_exit(&owner.run(&["delete", "garbage"]), 0);
    wait_until("a collection", || !file.exists());
}

/// Checks that the administrator's old login can read, and that a client without a login cannot.
fn assert_closed(cell: &Cell, owner: &Owner) {
    let address = owner.node().address();
    let home = Scratch::new("login");
    let read = |timeout| client(home.path(), &["--addr", &address, "--timeout", timeout, "get", "probe"]);
    assert!(!read("2s").status.success(), "{address} serves without a login");

    copy_dir(&cell.original.cluster.path().join(".config"), &home.path().join(".config"));
    let output = read("60s");
    assert!(output.status.success(), "the old login fails: {}", output_text(&output));
}
