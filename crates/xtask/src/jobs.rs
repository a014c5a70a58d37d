//! Limits the number of compilers that run at once to what the memory allows. Cargo itself starts one for each core,
//! which is too many for a Pi, or for the virtual machine of Docker Desktop.

use std::env;
use std::fs;
use std::thread;

/// The largest jobs are the units of RocksDB and the link-time optimization.
const JOB_BYTES: u64 = 1792 << 20;
/// A container's memory limit, in version 2 and version 1 of control groups.
const LIMIT_FILES: [&str; 2] = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];

/// The value for cargo's `--jobs`. `CARGO_BUILD_JOBS` overrides it.
pub fn count() -> String {
    if let Ok(chosen) = env::var("CARGO_BUILD_JOBS") {
        return chosen;
    }
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    fitting(cores, &read("/proc/meminfo"), &LIMIT_FILES.map(read)).to_string()
}

fn fitting(cores: u64, meminfo: &str, limits: &[String]) -> u64 {
    let limits = limits.iter().filter_map(|limit| limit.trim().parse().ok());
    let bytes = limits.chain(total_bytes(meminfo)).min();
    bytes.map_or(cores, |bytes| (bytes / JOB_BYTES).clamp(1, cores))
}

fn total_bytes(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = total.split_whitespace().next()?.parse().ok()?;
    Some(kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meminfo(bytes: u64) -> String {
        format!("MemTotal:    {} kB\nMemFree:    1 kB\n", bytes >> 10)
    }

    #[test]
    fn memory_and_cores_limit_the_jobs() {
        for (bytes, jobs) in
            [(JOB_BYTES / 2, 1), (2 * JOB_BYTES - 1, 1), (2 * JOB_BYTES, 2), (9 * JOB_BYTES, 4)]
        {
            assert_eq!(fitting(4, &meminfo(bytes), &["max\n".into(), String::new()]), jobs, "{bytes}");
        }
        assert_eq!(fitting(4, "", &[]), 4);
    }

    #[test]
    fn limit_of_a_container_counts_if_it_is_lower() {
        let limit = [format!("{}\n", 3 * JOB_BYTES)];
        assert_eq!(fitting(16, &meminfo(9 * JOB_BYTES), &limit), 3);
        assert_eq!(fitting(16, &meminfo(2 * JOB_BYTES), &limit), 2);
    }
}
