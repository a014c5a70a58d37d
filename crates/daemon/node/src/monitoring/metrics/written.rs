//! How much the threads of this process have written to the disk, as counted by the kernel. The
//! count is in whole pages, which are what wears out a card, and includes everything that a database
//! writes to compact its tables.

use std::{fs, path::Path};

const THREADS: &str = "/proc/self/task";

/// Bytes written by all threads whose names start with `prefix`; `None` if the kernel does not count them.
pub fn by_threads(prefix: &str) -> Option<u64> {
    by_threads_in(Path::new(THREADS), prefix)
}

fn by_threads_in(threads: &Path, prefix: &str) -> Option<u64> {
    let mut sum = None;
    for thread in fs::read_dir(threads).ok()?.flatten() {
        // A thread that has just exited cannot be read. It is not one of the requested threads, which live as
        // long as the process.
        let read = |file| fs::read_to_string(thread.path().join(file)).unwrap_or_default();
        if read("comm").starts_with(prefix) {
            let bytes: Option<u64> =
                read("io").lines().find_map(|line| line.strip_prefix("write_bytes: ")?.parse().ok());
            sum = Some(sum.unwrap_or(0) + bytes?);
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threads_writes_are_counted_by_its_name() {
        let dir = tempfile::tempdir().unwrap();
        let io = |bytes| format!("wchar: 7\ncancelled_write_bytes: 1\nwrite_bytes: {bytes}\n");
        for (name, io) in
            [("apply:1", io(4_096)), ("apply:2", io(8_192)), ("persist", io(512)), ("old", "".into())]
        {
            fs::create_dir_all(dir.path().join(name)).unwrap();
            fs::write(dir.path().join(name).join("comm"), format!("{name}\n")).unwrap();
            fs::write(dir.path().join(name).join("io"), io).unwrap();
        }

        let counts = ["apply", "persist", "old", "nobody"].map(|prefix| by_threads_in(dir.path(), prefix));
        assert_eq!(counts, [Some(12_288), Some(512), None, None]);
    }
}
