//! CPU time of processes, as the kernel counts it.

use std::{fs, time::Duration};

/// The unit of processor time in `/proc`: fixed for user space since Linux 2.6.
const TICKS_PER_SECOND: u64 = 100;

/// The processor time of the servers, and of this process, which runs the clients.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    pub servers: Duration,
    pub clients: Duration,
}

impl Usage {
    /// Reads the times so far. `pids` are the servers' processes.
    pub fn now(pids: &[u32]) -> Usage {
        let ticks: u64 = pids.iter().map(|pid| ticks(&pid.to_string())).sum();
        Usage { servers: ticks_to_duration(ticks), clients: ticks_to_duration(ticks_of_self()) }
    }

    pub fn since(self, earlier: Usage) -> Usage {
        Usage {
            servers: self.servers.saturating_sub(earlier.servers),
            clients: self.clients.saturating_sub(earlier.clients),
        }
    }
}

/// The processor time of one process, including the threads that have exited, to the last tick.
pub fn coarse_time(pid: u32) -> Duration {
    ticks_to_duration(ticks(&pid.to_string()))
}

fn ticks_of_self() -> u64 {
    ticks("self")
}

/// The processor time of the children that a process has waited for.
pub fn children_time(pid: u32) -> Duration {
    // The fields `cutime` and `cstime`.
    ticks_to_duration(sum_stat_fields(&pid.to_string(), &[13, 14]))
}

/// The minor page faults of the children that a process has waited for. Unlike their processor time, the
/// count grows with every child, however short its run.
pub fn children_page_faults(pid: u32) -> u64 {
    sum_stat_fields(&pid.to_string(), &[8])
}

/// Returns the user and system time (`utime` and `stime`) of `process`, which is a process id or `self`.
fn ticks(process: &str) -> u64 {
    sum_stat_fields(process, &[11, 12])
}

/// Adds up fields of `/proc/PID/stat`. Index 0 is the state, the first field after the name.
fn sum_stat_fields(process: &str, indexes: &[usize]) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("the process runs");
    // The name, in parentheses, may contain anything. The state and the numbers follow it.
    let fields = stat.rsplit_once(')').expect("the name is in parentheses").1;
    let field = |index: &usize| {
        fields.split_whitespace().nth(*index).and_then(|ticks| ticks.parse::<u64>().ok()).expect("a number")
    };
    indexes.iter().map(field).sum()
}

fn ticks_to_duration(ticks: u64) -> Duration {
    Duration::from_millis(ticks * 1_000 / TICKS_PER_SECOND)
}
