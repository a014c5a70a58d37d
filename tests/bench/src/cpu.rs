//! Reads the CPU time of a process in nanoseconds instead of clock ticks.
//!
//! The kernel reports that precision only for threads that are alive. So each thread's last reading is kept, which
//! covers pool threads: they are idle for seconds before they exit. For threads that live only between two readings,
//! the coarse total of the process is a lower bound.

use std::{
    collections::HashMap,
    ffi::OsString,
    fs,
    time::{Duration, Instant},
};

use e2e::process::coarse_time;
use tokio::time::sleep;

/// The largest error of the coarse total, which is the sum of two times that are each rounded down to a tick.
const COARSE_ERROR: Duration = Duration::from_millis(20);
/// A process is idle when it uses under this share of a core for `IDLE_S` seconds in a row.
const IDLE_SHARE: f64 = 0.02;
const IDLE_S: u32 = 2;
const IDLE_LIMIT_S: u32 = 1_200;
/// How long the idle load is sampled: one period of the leader's check for alerts.
const BASELINE: Duration = Duration::from_secs(5);

pub struct CpuClock {
    pid: u32,
    /// The last CPU time seen for each thread id, including threads that have exited since.
    threads_ns: HashMap<OsString, u64>,
}

/// The CPU time that a process had used at one instant.
#[derive(Clone, Copy)]
pub struct Reading {
    at: Instant,
    /// The sum over the threads that the clock has seen, exact to the nanosecond.
    fine: Duration,
    /// The kernel's total for the process, exact to the tick.
    coarse: Duration,
}

impl Reading {
    /// Returns the reading of a process that starts now.
    pub fn zero() -> Reading {
        Reading { at: Instant::now(), fine: Duration::ZERO, coarse: Duration::ZERO }
    }

    /// Returns the CPU time used since an earlier reading, minus an idle load of `baseline` cores.
    pub fn since(self, earlier: Reading, baseline: f64) -> Duration {
        let at_least = self.coarse.saturating_sub(earlier.coarse + COARSE_ERROR);
        let used = self.fine.saturating_sub(earlier.fine).max(at_least);
        used.saturating_sub((self.at - earlier.at).mul_f64(baseline))
    }

    /// Returns the average share of a core used since an earlier reading.
    fn share_since(self, earlier: Reading) -> f64 {
        self.since(earlier, 0.0).div_duration_f64(self.at - earlier.at)
    }
}

impl CpuClock {
    pub fn of(pid: u32) -> CpuClock {
        CpuClock { pid, threads_ns: HashMap::new() }
    }

    pub fn read(&mut self) -> Reading {
        for thread in fs::read_dir(format!("/proc/{}/task", self.pid)).expect("the process runs").flatten() {
            let stat = fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
            if let Some(ns) = stat.split(' ').next().and_then(|ns| ns.parse().ok()) {
                self.threads_ns.insert(thread.file_name(), ns);
            }
        }
        assert!(!self.threads_ns.is_empty(), "this kernel has no /proc/PID/task/TID/schedstat");

        let fine = Duration::from_nanos(self.threads_ns.values().sum());
        Reading { at: Instant::now(), fine, coarse: coarse_time(self.pid) }
    }

    /// Waits until the process is idle, and returns the reading at that time.
    pub async fn read_when_idle(&mut self) -> Reading {
        let mut last = self.read();
        let mut idle_s = 0;
        for _ in 0..IDLE_LIMIT_S {
            sleep(Duration::from_secs(1)).await;
            let now = self.read();
            idle_s = if now.share_since(last) < IDLE_SHARE { idle_s + 1 } else { 0 };
            if idle_s == IDLE_S {
                return now;
            }
            last = now;
        }

        panic!("the node is not idle after {IDLE_LIMIT_S} s");
    }

    /// Measures the share of a core that the process uses while it is idle.
    pub async fn baseline(&mut self) -> f64 {
        let before = self.read_when_idle().await;
        sleep(BASELINE).await;
        self.read().share_since(before)
    }
}
