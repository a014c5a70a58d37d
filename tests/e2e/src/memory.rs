//! The memory usage of a process, as the kernel reports it.

use std::fs;

#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// The peak of resident bytes, which the kernel tracks, so that no short peak is missed.
    pub peak: u64,
}

impl Memory {
    pub fn of(pid: u32) -> Memory {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process runs");
        let field = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("the kernel tells");
            let kib: u64 = line.trim_matches([':', ' ', '\t', 'k', 'B']).parse().expect("a number of kB");
            kib * 1024
        };
        Memory { peak: field("VmHWM") }
    }
}
