//! Notes in the timeline when this machine was overloaded, which can cause a gap too. It excuses no violation.

use std::time::Duration;

use super::history::Recorder;

const PERIOD: Duration = Duration::from_secs(5);
const RUNNABLE_PER_CORE_MAX: usize = 10;

pub fn watch(recorder: &Recorder) {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut was_overloaded = false;
    recorder.every(PERIOD, || {
        let Some(runnable) = runnable_threads() else { return };
        let is_overloaded = runnable > RUNNABLE_PER_CORE_MAX * cores;
        if is_overloaded != std::mem::replace(&mut was_overloaded, is_overloaded) {
            let state = if is_overloaded { "overloaded" } else { "no longer overloaded" };
            recorder.note(format!("this machine is {state}: {runnable} threads want its {cores} cores"));
        }
    });
}

fn runnable_threads() -> Option<usize> {
    std::fs::read_to_string("/proc/loadavg").ok()?.split([' ', '/']).nth(3)?.parse().ok()
}
