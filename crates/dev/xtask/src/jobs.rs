//! Limits the number of compilers that run at once to what the memory allows. Cargo itself starts one for each core,
//! which is too many for a Pi, or for the virtual machine of Docker Desktop.

use std::env;
use std::fs;
use std::thread;

/// The memory needed to compile the largest crate. A compilation unit of RocksDB needs less.
const COMPILE_BYTES: u64 = 1536 << 20;
/// The files that hold a container's memory limit, in cgroup v2 and v1.
const LIMIT_FILES: [&str; 2] = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];

struct HostResources {
    cores: u64,
    memory_bytes: u64,
}

/// The value for cargo's `--jobs`. `CARGO_BUILD_JOBS` can lower it.
pub fn for_compiling() -> String {
    HostResources::detect().jobs().to_string()
}

impl HostResources {
    fn detect() -> HostResources {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let cores = thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
        let requested_jobs = env::var("CARGO_BUILD_JOBS").ok().and_then(|jobs| jobs.parse().ok());
        HostResources::parse(
            cores.min(requested_jobs.unwrap_or(cores)),
            &read("/proc/meminfo"),
            &LIMIT_FILES.map(read),
        )
    }

    /// Takes the memory as the lowest of `MemTotal` and the cgroup `limits`, or as unlimited if all are
    /// unknown.
    fn parse(cores: u64, meminfo: &str, limits: &[String]) -> HostResources {
        let limits = limits.iter().filter_map(|limit| limit.trim().parse().ok());
        HostResources {
            cores,
            memory_bytes: limits.chain(meminfo_bytes("MemTotal:", meminfo)).min().unwrap_or(u64::MAX),
        }
    }

    fn jobs(&self) -> u64 {
        (self.memory_bytes / COMPILE_BYTES).min(self.cores).max(1)
    }
}

/// Reads a field of `/proc/meminfo`, and converts it to bytes.
fn meminfo_bytes(field: &str, meminfo: &str) -> Option<u64> {
    let value = meminfo.lines().find_map(|line| line.strip_prefix(field))?;
    let kib: u64 = value.split_whitespace().next()?.parse().ok()?;
    Some(kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn four_cores(memory: u64, limit: &str) -> HostResources {
        let meminfo = format!("MemTotal:  {} kB\nMemFree:  1 kB\n", memory >> 10);
        HostResources::parse(4, &meminfo, &[format!("{limit}\n"), String::new()])
    }

    #[test]
    fn memory_and_cores_limit_the_jobs() {
        let each = COMPILE_BYTES;
        for (memory, jobs) in [(each / 2, 1), (2 * each - 1, 1), (2 * each, 2), (9 * each, 4)] {
            assert_eq!(four_cores(memory, "max").jobs(), jobs, "{memory}");
        }
        assert_eq!(HostResources::parse(4, "", &[]).jobs(), 4);
    }

    #[test]
    fn limit_of_a_container_counts_if_it_is_lower() {
        let limit = (3 * COMPILE_BYTES).to_string();
        assert_eq!(four_cores(9 * COMPILE_BYTES, &limit).jobs(), 3);
        assert_eq!(four_cores(2 * COMPILE_BYTES, &limit).jobs(), 2);
    }
}
