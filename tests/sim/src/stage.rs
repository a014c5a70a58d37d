//! The requirements of the test stage: runs are deterministic, each planted bug is found, enough seeds and
//! events pass without a failure, and every class of faults takes effect.
//!
//! A *planted bug*, or *mutant*, is a deliberate defect that the properties must detect. The *canary* is the
//! one that falsifies every read.

use std::time::Instant;

use raft::planted::{Bug, plant as plant_here};
use sim::{mutants, run::Plan, runner, summary::Summary};

/// Each planted bug must be found within this many seeds.
pub const MUTANT_SEEDS: u64 = 500;
const SEEDS_MIN: u64 = 5_000;
const EVENTS_MIN: u64 = 30_000_000;
/// The number of seeds that run twice, to check determinism.
const TWICE_SEEDS: u64 = 100;

/// Plants the named bug, if any, on this thread. Fails if the name is unknown.
pub fn plant(name: Option<&str>) -> Result<(), String> {
    let Some(name) = name else { return Ok(()) };
    let known = mutants::ALL.iter().find(|mutant| format!("{:?}", mutant.bug) == name);
    plant_here(Some(known.ok_or(format!("unknown bug '{name}'"))?.bug));
    Ok(())
}

/// Plants each bug in turn, or `only` the named one, and runs up to `seeds` seeds to find it. Returns how
/// many bugs were found, and how many were missed.
pub fn mutants(seeds: u64, only: Option<&str>) -> (u64, u64) {
    runner::catch_panics();
    let (mut found, mut missed) = (0, 0);

    for mutant in
        mutants::ALL.iter().filter(|mutant| only.is_none_or(|name| format!("{:?}", mutant.bug) == name))
    {
        let mut runs = 0;
        let mut detection = None;
        // Counts the runs that violate an unexpected property. `u64::MAX` means that the canary was missed.
        let mut otherwise = 0_u64;
        let wants_all = mutant.bug == Bug::CanaryRead;
        runner::run_many(
            0..seeds,
            runner::threads(),
            Plan::of,
            || plant_here(Some(mutant.bug)),
            |seed, outcome| {
                runs += 1;
                match outcome.broken {
                    Some(broken) if mutant.found_by.contains(&broken.property) => {
                        detection.get_or_insert((seed, broken.property));
                    }
                    Some(_) => otherwise = otherwise.saturating_add(1),
                    // The canary must be detected in every run that has a read for it to falsify.
                    None if wants_all && outcome.report.answers.read > 0 => {
                        otherwise = u64::MAX;
                        return false;
                    }
                    None => {}
                }
                detection.is_none() || wants_all && runs < CANARY_SEEDS
            },
        );

        let name = format!("{:?}", mutant.bug);
        match detection {
            Some((seed, property)) if otherwise < u64::MAX => {
                found += 1;
                println!("  {name:<30}found by {property:?} in seed {seed} ({runs} runs)");
            }
            _ => {
                missed += 1;
                println!(
                    "  {name:<30}NOT FOUND in {runs} seeds by {:?} (failed otherwise: {otherwise})",
                    mutant.found_by
                );
            }
        }
    }

    (found, missed)
}

/// The canary runs for this many seeds, even after it was found.
const CANARY_SEEDS: u64 = 50;

/// Runs the whole stage, prints the results, and returns whether it passed. The amount of work is fixed
/// rather than the time, so that a slow or busy machine gets the same result.
pub fn run() -> bool {
    runner::catch_panics();
    let start = Instant::now();

    println!("the same seed twice, {TWICE_SEEDS} times");
    let same = runs_twice();

    println!("planted bugs, each within {MUTANT_SEEDS} seeds");
    let (found, missed) = mutants(MUTANT_SEEDS, None);

    println!("{} s so far; the code as it is", start.elapsed().as_secs());
    let began = Instant::now();
    let mut summary = Summary::default();
    runner::run_many(
        0..u64::MAX,
        runner::threads(),
        Plan::of,
        || plant_here(None),
        |seed, outcome| {
            summary.take(Plan::of(seed), &outcome);
            summary.seeds < SEEDS_MIN || summary.events < EVENTS_MIN
        },
    );
    super::report(&summary, began.elapsed());

    let enough = summary.seeds >= SEEDS_MIN && summary.events >= EVENTS_MIN;
    let gaps = summary.gaps();
    gaps.iter().for_each(|gap| println!("GAP {gap}"));
    if !enough {
        println!("TOO FEW: {SEEDS_MIN} seeds and {EVENTS_MIN} events are demanded");
    }
    println!("{} s in all", start.elapsed().as_secs());

    // `cargo xtask test` reads the lines from here on. Seeds and planted bugs do not count as tests.
    println!("simulator seeds: {} run, {} failed", summary.seeds, summary.failed);
    println!("planted bugs: {found} found, {missed} missed");
    let tests = [
        ("runs_are_deterministic", same),
        ("planted_bugs_are_found", missed == 0),
        ("no_seed_fails", summary.failed == 0),
        ("seeds_cover_all_faults_and_properties", enough && gaps.is_empty()),
    ];

    let verdict = |is_ok| if is_ok { "ok" } else { "FAILED" };
    for (name, is_ok) in tests {
        println!("test {name} ... {}", verdict(is_ok));
    }
    let failed = tests.iter().filter(|(_, is_ok)| !is_ok).count();
    println!(
        "test result: {}. {} passed; {failed} failed; 0 ignored; 0 measured; 0 filtered out",
        verdict(failed == 0),
        tests.len() - failed
    );
    failed == 0
}

/// Runs some seeds twice, and returns whether each had the same outcome both times.
fn runs_twice() -> bool {
    let mut first = std::collections::BTreeMap::new();
    let mut same = true;
    for _ in 0..2 {
        runner::run_many(
            0..TWICE_SEEDS,
            runner::threads(),
            Plan::of,
            || plant_here(None),
            |seed, outcome| {
                let before = first.entry(seed).or_insert_with(|| outcome.clone());
                if *before != outcome {
                    println!(
                        "FAILED seed {seed} ends with trace {:x} and with {:x}",
                        before.report.trace, outcome.report.trace
                    );
                    same = false;
                }
                true
            },
        );
    }
    same
}
