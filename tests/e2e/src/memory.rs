//! The memory usage of a process, as the kernel reports it.

use std::fs;

/// A process's memory usage in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    pub resident: u64,
    /// The peak of `resident`. The kernel tracks it, so no short peak is missed.
    pub peak: u64,
    /// The part of `resident` that is mapped from files, which is the code of the program and its libraries.
    pub code: u64,
}

impl Memory {
    pub fn of(pid: u32) -> Memory {
        Memory::if_running(pid).expect("the process runs")
    }

    /// Reads the usage of a process; `None` if the process has ended.
    pub fn if_running(pid: u32) -> Option<Memory> {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let field = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name))?;
            let kib: u64 = line.trim_matches([':', ' ', '\t', 'k', 'B']).parse().expect("a number of kB");
            Some(kib * 1024)
        };
        Some(Memory { resident: field("VmRSS")?, peak: field("VmHWM")?, code: field("RssFile")? })
    }
}
