//! Runs one seed to its end, or many seeds on several threads.

use std::{
    cell::RefCell,
    panic::{AssertUnwindSafe, catch_unwind, set_hook},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
};

use crate::{
    properties::{Property, Violation},
    run::{Plan, Report, World},
};

thread_local! {
    /// The message and location of this thread's last panic, as recorded by `catch_panics`.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunOutcome {
    pub report: Report,
    /// The violation that ended the run; `None` if the run passed.
    pub broken: Option<Violation>,
}

/// Records panics of the code under test instead of printing them. Each one counts as the violated property
/// of its run.
pub fn catch_panics() {
    set_hook(Box::new(|info| {
        let location = info.location().map(|at| format!("{}:{}", at.file(), at.line())).unwrap_or_default();
        let text = info.payload().downcast_ref::<String>().cloned();
        let text = text.or_else(|| info.payload().downcast_ref::<&str>().map(|text| (*text).to_owned()));
        PANIC.set(Some(format!("{} ({location})", text.unwrap_or_default())));
    }));
}

/// Runs one plan. The same plan always has the same result.
pub fn run(plan: Plan) -> RunOutcome {
    let mut world = World::new(plan);
    match catch_unwind(AssertUnwindSafe(|| world.run())) {
        Ok(Ok(report)) => RunOutcome { report, broken: None },
        Ok(Err(broken)) => RunOutcome { report: world.report(), broken: Some(broken) },
        Err(_) => {
            let what = PANIC.take().unwrap_or_else(|| "panicked".into());
            RunOutcome { report: world.report(), broken: Some(Property::Asserts.broken(what)) }
        }
    }
}

/// The number of runs that this machine can execute in parallel.
pub fn threads() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Runs the seeds on `threads` threads, until all are done or `each` returns false. Every thread calls
/// `on_start` first. `each` gets the outcomes as the runs end, including runs that were still in progress
/// when it returned false.
pub fn run_many(
    seeds: std::ops::Range<u64>,
    threads: usize,
    plan_of: impl Fn(u64) -> Plan + Sync,
    on_start: impl Fn() + Sync,
    each: impl FnMut(u64, RunOutcome) -> bool + Send,
) {
    let next = AtomicU64::new(seeds.start);
    let should_stop = AtomicBool::new(false);
    let each = Mutex::new(each);

    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                on_start();
                while !should_stop.load(Ordering::Relaxed) {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        break;
                    }

                    let outcome = run(plan_of(seed));
                    let mut each = each.lock().unwrap_or_else(PoisonError::into_inner);
                    if !each(seed, outcome) {
                        should_stop.store(true, Ordering::Relaxed);
                    }
                }
            });
        }
    });
}
