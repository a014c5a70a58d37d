//! The simulator's command line: runs many seeds, replays one, plants bugs, runs the whole test stage, or
//! runs until a time limit.

#[cfg(feature = "planted")]
mod stage;

use std::{
    ops::Range,
    process::ExitCode,
    time::{Duration, Instant},
};

use clap::{CommandFactory, Parser, error::ErrorKind};
use sim::{
    cards::Scenario,
    run::{Faults, Plan},
    runner,
    shrink::replay_line,
    summary::Summary,
};

#[cfg(feature = "planted")]
use stage::plant;

#[cfg(not(feature = "planted"))]
const NOT_PLANTED: &str = "this build plants no bugs: build it with --features planted";

/// The deterministic simulator of rusty-kv
#[derive(Parser)]
enum Command {
    /// Run a range of seeds
    Run {
        /// The first seed
        #[arg(long, default_value_t = 0)]
        seed: u64,
        /// How many seeds to run
        #[arg(long, value_name = "N", default_value_t = 500)]
        seeds: u64,
    },
    /// Run seeds until the time is up
    Soak {
        /// How long to run
        #[arg(long, value_name = "N", default_value_t = 10)]
        minutes: u64,
        /// The first seed
        #[arg(long, default_value_t = 1_000_000)]
        seed: u64,
    },
    /// Print what slow cards cost, as a table
    Cards {
        /// Run scenarios with slow cards instead, from this seed on
        #[arg(long)]
        seed: Option<u64>,
        /// How many scenarios to run
        #[arg(long, value_name = "N", default_value_t = 1)]
        seeds: u64,
        /// Plant this bug (feature `planted`)
        #[arg(long, value_name = "NAME", requires = "seed")]
        bug: Option<String>,
    },
    /// Run one seed, and print its plan and its report
    Replay {
        seed: u64,
        /// The classes of faults [default: the seed's own]
        #[arg(long, value_name = "BITS")]
        faults: Option<u32>,
        /// The limit of events; 0 keeps the seed's own
        #[arg(long, value_name = "N", default_value_t = 0)]
        events: u64,
        /// Plant this bug (feature `planted`)
        #[arg(long, value_name = "NAME")]
        bug: Option<String>,
    },
    /// Plant each bug, and check that it is found (feature `planted`)
    Mutants {
        /// The most seeds to try for each bug [default: as in the stage]
        #[arg(long, value_name = "N")]
        seeds: Option<u64>,
        /// Plant only this bug
        #[arg(long, value_name = "NAME")]
        bug: Option<String>,
    },
    /// Run everything that the test stage requires (feature `planted`)
    Stage,
}

fn main() -> ExitCode {
    match run(Command::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(message) => Command::command().error(ErrorKind::InvalidValue, message).exit(),
    }
}

/// Runs the command, and returns true if nothing failed. An error is a mistake in the arguments.
fn run(command: Command) -> Result<bool, String> {
    match command {
        Command::Run { seed, seeds } => {
            let (summary, elapsed) = run_seeds(seed..seed.saturating_add(seeds), None);
            Ok(report(&summary, elapsed))
        }
        Command::Soak { minutes, seed } => {
            let until = Instant::now() + Duration::from_secs(60 * minutes);
            let (summary, elapsed) = run_seeds(seed..u64::MAX, Some(until));
            Ok(report(&summary, elapsed))
        }
        Command::Cards { seed: None, .. } => {
            println!("{}", sim::cards::table());
            Ok(true)
        }
        Command::Cards { seed: Some(first), seeds, bug } => {
            plant(bug.as_deref())?;
            Ok(run_card_scenarios(first..first.saturating_add(seeds)))
        }
        Command::Replay { seed, faults, events, bug } => {
            plant(bug.as_deref())?;
            Ok(replay(seed, faults, events))
        }
        #[cfg(feature = "planted")]
        Command::Mutants { seeds, bug } => {
            let (_, missed) = stage::mutants(seeds.unwrap_or(stage::MUTANT_SEEDS), bug.as_deref());
            Ok(missed == 0)
        }
        #[cfg(feature = "planted")]
        Command::Stage => Ok(stage::run()),
        #[cfg(not(feature = "planted"))]
        Command::Mutants { .. } | Command::Stage => Err(NOT_PLANTED.into()),
    }
}

#[cfg(not(feature = "planted"))]
fn plant(bug: Option<&str>) -> Result<(), String> {
    if bug.is_some() { Err(NOT_PLANTED.into()) } else { Ok(()) }
}

/// Runs the slow-card scenario of each seed, and prints the failures. Returns true if there were none.
fn run_card_scenarios(seeds: Range<u64>) -> bool {
    let mut all_passed = true;
    for seed in seeds {
        if let Err(what) = Scenario::of_seed(seed) {
            println!("FAILED seed {seed}: {what}");
            all_passed = false;
        }
    }
    all_passed
}

/// Runs one seed, and returns true if it passes. `faults` and `events` override the seed's plan, unless they
/// are `None` and 0.
fn replay(seed: u64, faults: Option<u32>, events: u64) -> bool {
    let mut plan = Plan::of(seed);
    if let Some(bits) = faults {
        plan.faults = Faults::of_bits(bits);
    }
    if events > 0 {
        plan.events_max = events;
    }
    println!("{plan:?}");

    let line = replay_line(&plan);
    let outcome = runner::run(plan);
    println!("{:?}", outcome.report);
    match &outcome.broken {
        Some(broken) => println!("FAILED {broken}\n{line}"),
        None => println!("ok"),
    }
    outcome.broken.is_none()
}

/// Runs the seeds in parallel until all are done or `until` has passed. Returns the results and the time
/// taken.
fn run_seeds(seeds: Range<u64>, until: Option<Instant>) -> (Summary, Duration) {
    runner::catch_panics();
    let start = Instant::now();
    let mut summary = Summary::default();
    let threads = runner::threads();

    runner::run_many(
        seeds,
        threads,
        Plan::of,
        || {},
        |seed, outcome| {
            summary.take(Plan::of(seed), &outcome);
            until.is_none_or(|until| Instant::now() < until)
        },
    );
    (summary, start.elapsed())
}

/// Prints the results. Returns true if nothing failed.
fn report(summary: &Summary, elapsed: Duration) -> bool {
    let seconds = elapsed.as_secs_f64().max(0.001);
    println!("{}", summary.table());
    println!(
        "{} seeds, {} failed, {} events, {} entries committed in {seconds:.0} s: {:.0} seeds/s, {:.0} \
         events/s",
        summary.seeds,
        summary.failed,
        summary.events,
        summary.committed,
        summary.seeds as f64 / seconds,
        summary.events as f64 / seconds
    );
    summary.failed == 0
}
