//! Limits the number of compilers that run at once to what the memory allows. Cargo itself starts one for each core,
//! which is too many for a Pi, or for the virtual machine of Docker Desktop.

use std::env;
use std::fs;
use std::thread;

/// What the largest crate needs. A unit of RocksDB needs less than half of it.
const COMPILE_BYTES: u64 = 2560 << 20;
/// The link-time optimization needs 7.4 GiB for the node and 4.9 GiB for the command line, so twice this fits both.
const LINK_BYTES: u64 = 7 << 30;
/// Memory and swap for the larger of these, and for the system.
const TOTAL_MIN_BYTES: u64 = 8 << 30;
/// A container's memory limit, in version 2 and version 1 of control groups.
const LIMIT_FILES: [&str; 2] = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];

struct Machine {
    cores: u64,
    memory_bytes: u64,
    swap_bytes: u64,
}

/// The value for cargo's `--jobs`. `CARGO_BUILD_JOBS` can lower it.
pub fn for_compiling() -> String {
    Machine::this().jobs(COMPILE_BYTES).to_string()
}

/// Like [`for_compiling`], but for link-time optimization.
pub fn for_linking() -> String {
    Machine::this().jobs(LINK_BYTES).to_string()
}

/// Refuses a build whose last step would be killed for lack of memory.
pub fn check_memory() -> Result<(), String> {
    Machine::this().check_memory()
}

impl Machine {
    fn this() -> Machine {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let cores = thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
        let chosen = env::var("CARGO_BUILD_JOBS").ok().and_then(|jobs| jobs.parse().ok());
        Machine::parse(cores.min(chosen.unwrap_or(cores)), &read("/proc/meminfo"), &LIMIT_FILES.map(read))
    }

    /// An unknown amount of memory limits nothing.
    fn parse(cores: u64, meminfo: &str, limits: &[String]) -> Machine {
        let limits = limits.iter().filter_map(|limit| limit.trim().parse().ok());
        Machine {
            cores,
            memory_bytes: limits.chain(bytes_of("MemTotal:", meminfo)).min().unwrap_or(u64::MAX),
            swap_bytes: bytes_of("SwapTotal:", meminfo).unwrap_or(0),
        }
    }

    fn jobs(&self, bytes_each: u64) -> u64 {
        (self.memory_bytes / bytes_each).min(self.cores).max(1)
    }

    fn check_memory(&self) -> Result<(), String> {
        let total = self.memory_bytes.saturating_add(self.swap_bytes);
        if total >= TOTAL_MIN_BYTES {
            return Ok(());
        }
        Err(format!(
            "the last step needs {} MiB of memory and swap together, and there are {} MiB. Nothing was built.\n\
             In Docker Desktop, raise the limits under Resources. On Linux, this adds swap until the next boot:\n  \
             sudo sh -c 'umask 077 && fallocate -l 8G /build.swap && mkswap /build.swap && swapon /build.swap'",
            TOTAL_MIN_BYTES >> 20,
            total >> 20
        ))
    }
}

fn bytes_of(field: &str, meminfo: &str) -> Option<u64> {
    let value = meminfo.lines().find_map(|line| line.strip_prefix(field))?;
    let kib: u64 = value.split_whitespace().next()?.parse().ok()?;
    Some(kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn four_cores(memory: u64, swap: u64, limit: &str) -> Machine {
        let meminfo =
            format!("MemTotal:  {} kB\nMemFree:  1 kB\nSwapTotal:  {} kB\n", memory >> 10, swap >> 10);
        Machine::parse(4, &meminfo, &[format!("{limit}\n"), String::new()])
    }

    #[test]
    fn memory_and_cores_limit_the_jobs() {
        for each in [COMPILE_BYTES, LINK_BYTES] {
            for (memory, jobs) in [(each / 2, 1), (2 * each - 1, 1), (2 * each, 2), (9 * each, 4)] {
                assert_eq!(four_cores(memory, 9 * each, "max").jobs(each), jobs, "{memory}");
            }
            assert_eq!(Machine::parse(4, "", &[]).jobs(each), 4);
        }
    }

    #[test]
    fn limit_of_a_container_counts_if_it_is_lower() {
        let limit = (3 * COMPILE_BYTES).to_string();
        assert_eq!(four_cores(9 * COMPILE_BYTES, 0, &limit).jobs(COMPILE_BYTES), 3);
        assert_eq!(four_cores(2 * COMPILE_BYTES, 0, &limit).jobs(COMPILE_BYTES), 2);
    }

    #[test]
    fn small_machine_needs_swap() {
        let half = TOTAL_MIN_BYTES / 2;
        assert!(four_cores(half, half - 1, "max").check_memory().unwrap_err().contains("swapon"));
        assert_eq!(four_cores(half, half, "max").check_memory(), Ok(()));
        assert_eq!(Machine::parse(4, "", &[]).check_memory(), Ok(()));
    }
}
