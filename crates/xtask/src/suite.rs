//! `cargo xtask test`: runs stages one after the other within a deadline, and reports the result of each.
//!
//! - A default stage always starts, so that a slow machine cannot pass without it. Any other starts only if its
//!   time budget fits into the remaining time, and otherwise counts as one skipped test.
//! - A stage that is still running at the deadline is killed and counts as failed.
//! - A stage fails if it names a test that does not exist.
//! - With `--no-skips`, the run fails if anything was skipped.
//! - The output ends with a report: each stage with its time and, below it, the tests that were skipped or
//!   failed; then the slowest tests, and the simulator's seeds and planted bugs. The very last line contains only
//!   the totals of the tests: `N passed, N failed, N skipped`.

use std::io::{BufRead, BufReader, Read};
use std::process::{ExitCode, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::args::{PROFILE_VARIABLE, TestArgs};
use crate::failures::Failures;
use crate::janitor::{self, Janitor};
use crate::packages;
use crate::shell;
use crate::stage::{self, Stage};
use crate::step::{Kind, RELEASE_VARIABLE, Step};
use crate::tally::Tally;
use crate::times::Times;

const POLL_MS: u64 = 50;

pub fn run(args: &TestArgs) -> ExitCode {
    let deadline = args.deadline.map(|allowed| Instant::now() + allowed);
    let start = Instant::now();
    let (mut total, mut times) = (Tally::default(), Times::default());
    let mut report = Vec::new();
    if let Err(message) = packages::install_missing(packages::BUILD) {
        println!("{message}");
        total.failed += 1;
        report.push(format!("install    FAILED: {message}"));
    } else {
        for stage in args.stages() {
            let (tally, lines) = run_stage(stage, args, deadline, &mut times);
            total.add(tally);
            report.extend(lines);
        }
    }
    println!();
    for line in report {
        println!("{line}");
    }
    println!("{:<11}{}", "in all", minutes_and_seconds(start.elapsed()));
    for line in times.lines() {
        println!("slowest    {line}");
    }
    if let Some(line) = total.simulation() {
        println!("simulator  {line}");
    }
    if args.no_skips && total.skipped > 0 {
        println!("FAILED: --no-skips allows no skipped test");
    }
    println!("{}", total.tests());
    if total.is_success(args.no_skips) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Returns the counts of the stage and its lines in the report.
fn run_stage(
    stage: &Stage,
    args: &TestArgs,
    deadline: Option<Instant>,
    times: &mut Times,
) -> (Tally, Vec<String>) {
    let profile = args.profile();
    let needed = stage.budget_minutes(profile);
    if let Some(left) = deadline.map(minutes_left).filter(|left| !should_start(stage.name, needed, *left)) {
        let line = format!("{:<11}skipped: needs {needed} min, {left:.1} min left", stage.name);
        println!("\n== {line}");
        return (Tally::one_skipped(), vec![line]);
    }
    println!("\n== stage {} (about {needed} min)", stage.name);
    let start = Instant::now();
    let mut tally = Tally::default();
    let mut notes = Vec::new();
    if let Err(message) = packages::install_missing(stage.packages) {
        // The tests check for what they need themselves, and report what they had to skip.
        println!("{message}");
        notes.push(format!("           install: {message}"));
    }
    for mut step in stage.steps(profile) {
        match &args.from {
            Some(_) if step.kind == Kind::Packaging => continue,
            Some(release) => step.command.env(RELEASE_VARIABLE, release),
            None => step.command.env_remove(RELEASE_VARIABLE),
        };
        let name = step.name;
        let outcome = run_step(step, deadline);
        tally.add(outcome.tally);
        times.add(outcome.times);
        notes.extend(outcome.notes.into_iter().map(|note| format!("           {name}: {note}")));
        if outcome.blocks_the_rest {
            break;
        }
    }
    let verdict = if tally.failed == 0 { "ok" } else { "FAILED" };
    let took = minutes_and_seconds(start.elapsed());
    let mut lines = vec![format!("{:<11}{verdict} in {took} ({})", stage.name, tally.tests())];
    lines.extend(notes);
    (tally, lines)
}

fn should_start(name: &str, minutes_needed: u64, minutes_left: f64) -> bool {
    stage::DEFAULT.contains(&name) || minutes_needed as f64 <= minutes_left
}

#[derive(Default)]
struct Outcome {
    tally: Tally,
    notes: Vec<String>,
    times: Times,
    /// The names of the tests that were started.
    tests: Vec<String>,
    /// The steps after this one cannot succeed.
    blocks_the_rest: bool,
}

fn run_step(mut step: Step, deadline: Option<Instant>) -> Outcome {
    if let Kind::Missing(reason) = step.kind {
        println!("-- {} skipped: {reason}", step.name);
        let tally = Tally::one_skipped();
        return Outcome { tally, notes: vec![format!("skipped: {reason}")], ..Outcome::default() };
    }
    println!("-- {}: {}", step.name, shell::command_line(&step.command));
    let mut outcome = Outcome::default();
    let success = match watch(&mut step, deadline, &mut outcome) {
        Ok(Ended::ByItself(status)) => status.success(),
        Ok(Ended::ByDeadline) => {
            outcome.notes.push("FAILED: ended by the deadline".into());
            outcome.tally.failed += 1;
            outcome.blocks_the_rest = true;
            return outcome;
        }
        Err(error) => {
            outcome.notes.push(format!("FAILED to run: {error}"));
            false
        }
    };
    match (step.kind, success) {
        (Kind::Check, true) => outcome.tally.passed += 1,
        (Kind::Tests(_), false) if outcome.tally.failed > 0 => {}
        (Kind::Tests(_), true) if outcome.tally.is_blank() => {
            outcome.tally.failed += 1;
            outcome.notes.push("FAILED: no test was run".into());
        }
        (_, false) => {
            outcome.tally.failed += 1;
            outcome.notes.push("FAILED".into());
            outcome.blocks_the_rest = matches!(step.kind, Kind::Preparation | Kind::Packaging);
        }
        _ => {}
    }
    if let Kind::Tests(filters) = step.kind
        && !outcome.tests.is_empty()
    {
        for filter in filters.iter().filter(|filter| !outcome.tests.iter().any(|test| test.contains(*filter)))
        {
            outcome.tally.failed += 1;
            outcome.notes.push(format!("FAILED: no test matches {filter}"));
        }
    }
    if outcome.tally.ignored > 0 && matches!(step.kind, Kind::Tests(_)) {
        outcome.notes.push(format!(
            "{} tests left out here: other stages, or other tests, run them",
            outcome.tally.ignored
        ));
    }
    outcome
}

enum Ended {
    ByItself(ExitStatus),
    ByDeadline,
}

/// Runs the step, prints its output as it arrives, and counts the tests.
fn watch(step: &mut Step, deadline: Option<Instant>, outcome: &mut Outcome) -> std::io::Result<Ended> {
    let mut janitor = Janitor::start(None)?;
    // The programs under test would read it as one of their own settings.
    step.command.env_remove(PROFILE_VARIABLE);
    let mut child = janitor.spawn(step.command.stdin(Stdio::null()).stdout(Stdio::piped()))?;
    let output = child.stdout.take().expect("piped");
    let reader = thread::spawn(move || read_output(output));
    let ended = loop {
        if let Some(status) = child.try_wait()? {
            break Ended::ByItself(status);
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            janitor::kill_group(&child);
            child.wait()?;
            break Ended::ByDeadline;
        }
        thread::sleep(Duration::from_millis(POLL_MS));
    };
    janitor.forget(&child);
    *outcome = reader.join().expect("the reader does not panic");
    Ok(ended)
}

/// Prints the output, and collects the tests with their results and times from it.
fn read_output(output: impl Read) -> Outcome {
    let (mut outcome, mut failures) = (Outcome::default(), Failures::default());
    for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        println!("{line}");
        let test = line.strip_prefix("test ").and_then(|rest| rest.split_once(" ... "));
        outcome.tests.extend(test.map(|(name, _)| name.to_owned()));
        outcome.notes.extend(outcome.tally.read(&line).map(|reason| format!("skipped: {reason}")));
        failures.read(&line);
        outcome.times.read(&line);
    }
    outcome.notes.extend(failures.lines());
    outcome
}

fn minutes_and_seconds(time: Duration) -> String {
    format!("{}m{:02}s", time.as_secs() / 60, time.as_secs() % 60)
}

fn minutes_left(deadline: Instant) -> f64 {
    deadline.saturating_duration_since(Instant::now()).as_secs_f64() / 60.0
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn outcome_with(filters: &'static [&'static str]) -> Outcome {
        let mut command = Command::new("printf");
        command.arg("test a::b ... ok <0.1s>\ntest a::c ... ok\ntest result: ok. 2 passed; 0 failed\n");
        run_step(Step { name: "test", command, kind: Kind::Tests(filters) }, None)
    }

    #[test]
    fn default_stages_start_however_little_time_is_left() {
        for name in stage::DEFAULT {
            assert!(should_start(name, 9, 0.0), "{name}");
        }
        assert!(should_start("pictures", 45, 45.0));
        assert!(!should_start("pictures", 45, 44.9));
    }

    #[test]
    fn missing_test_fails_the_step() {
        assert_eq!(outcome_with(&["a::", "a::c"]).tally.failed, 0);
        let outcome = outcome_with(&["a::b", "a::renamed"]);
        assert_eq!((outcome.tally.passed, outcome.tally.failed), (2, 1));
        assert_eq!(outcome.notes, ["FAILED: no test matches a::renamed"]);
    }
}
