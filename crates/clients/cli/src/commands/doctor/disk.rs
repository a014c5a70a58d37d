//! Measures how long the disk of a node takes to make a write durable, which is what every `set` waits for.
//!
//! - It makes a few small writes, each synced, to a file next to the data: 16 of them, or as many as fit into
//!   the given time, but at least one.
//! - The file loses its name before it is written, so nothing stays behind, however this ends.
//! - A separate process writes. On a disk that hangs it cannot even be killed, and any program that it were
//!   part of would hang with it.
//! - Not included: the cost of rare stalls, which such a short test misses. The node measures them, and
//!   raises the alert `disk-slow`. On btrfs a file without a name is hardly synced, so there only that alert is
//!   accurate.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::io::Errno;

use crate::commands::doctor::{
    facts::{Hidden, NoSyncs, Syncs},
    program::run_program_within,
};

const WRITES: usize = 16;
const WRITE_BYTES: usize = 4096;

/// No further write starts after this time. On a healthy card, all writes end long before it.
const WRITE_TIME_MAX: Duration = Duration::from_secs(2);
/// Environment variables of the measuring process: the directory, and the time in milliseconds.
const DIR_VARIABLE: &str = "RUSTY_KV_MEASURED_DIR";
const BUDGET_VARIABLE: &str = "RUSTY_KV_MEASURED_FOR_MS";

/// Times synced writes to `dir` in a child process, and waits for it no longer than `time_limit`.
pub fn measure(dir: &Path, time_limit: Duration) -> Result<Syncs, NoSyncs> {
    let budget = (time_limit / 4).min(WRITE_TIME_MAX);
    let hidden = |why: String| {
        Err(NoSyncs::Hidden(Hidden { why: format!("cannot measure the disk: {why}"), next: String::new() }))
    };
    let this_program = match std::env::current_exe() {
        Ok(this_program) => this_program,
        Err(error) => return hidden(error.to_string()),
    };

    let start = Instant::now();
    let mut command = Command::new(this_program);
    command.arg("doctor").env(DIR_VARIABLE, dir).env(BUDGET_VARIABLE, budget.as_millis().to_string());
    match run_program_within(time_limit, &mut command) {
        Some(answer) => serde_json::from_str(&answer.stdout).unwrap_or_else(|_| hidden(answer.stderr)),
        None if start.elapsed() >= time_limit => Err(NoSyncs::Hangs { waited_s: time_limit.as_secs() }),
        None => hidden("cannot start the measuring process".into()),
    }
}

/// If `measure` started this process, times the writes and returns the result. Otherwise returns `None`.
pub fn measured_for_parent() -> Option<Result<Syncs, NoSyncs>> {
    let dir = std::env::var_os(DIR_VARIABLE)?;
    let budget = Duration::from_millis(std::env::var(BUDGET_VARIABLE).ok()?.parse().ok()?);
    Some(measure_here(Path::new(&dir), budget))
}

/// Times the writes in this process, and tells a failing disk from one that merely cannot be measured. If the
/// disk hangs, this blocks regardless of `budget`.
fn measure_here(dir: &Path, budget: Duration) -> Result<Syncs, NoSyncs> {
    time_writes(dir, budget).map_err(|error| {
        let why = format!("cannot write to {}: {error}", dir.display());
        if error.raw_os_error() == Some(Errno::IO.raw_os_error()) {
            return NoSyncs::Refused(why);
        }
        match error.kind() {
            io::ErrorKind::PermissionDenied => NoSyncs::Hidden(Hidden {
                why: format!("only root may write to {}", dir.display()),
                next: "sudo rusty-kv doctor".into(),
            }),
            io::ErrorKind::ReadOnlyFilesystem => NoSyncs::Refused(why),
            _ => NoSyncs::Hidden(Hidden { why, next: String::new() }),
        }
    })
}

fn time_writes(dir: &Path, budget: Duration) -> io::Result<Syncs> {
    let mut file = create_unnamed_file(dir)?;
    let deadline = Instant::now() + budget;

    let mut times_ms = Vec::new();
    while times_ms.len() < WRITES && (times_ms.is_empty() || Instant::now() < deadline) {
        let start = Instant::now();
        file.write_all(&[times_ms.len() as u8; WRITE_BYTES])?;
        file.sync_data()?;
        times_ms.push(start.elapsed().as_millis() as u64);
    }

    times_ms.sort_unstable();
    Ok(Syncs { median_ms: times_ms[times_ms.len() / 2], longest_ms: times_ms[times_ms.len() - 1] })
}

fn create_unnamed_file(dir: &Path) -> io::Result<File> {
    let path = dir.join(format!(".doctor.{}", std::process::id()));
    let file = File::options().write(true).create_new(true).open(&path)?;
    fs::remove_file(&path)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUDGET: Duration = Duration::from_secs(2);

    #[test]
    fn measuring_leaves_nothing_behind() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        fs::create_dir(&dir).unwrap();

        let syncs = measure_here(&dir, BUDGET).unwrap();
        assert!(syncs.median_ms <= syncs.longest_ms);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);

        fs::remove_dir(&dir).unwrap();
        assert!(
            matches!(measure_here(&dir, BUDGET), Err(NoSyncs::Hidden(hidden)) if hidden.why.contains("cannot write to"))
        );
    }
}
