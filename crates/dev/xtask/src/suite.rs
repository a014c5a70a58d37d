//! `cargo xtask test`: runs stages one after the other, and reports the result of each.
//!
//! - A stage that has not ended by the deadline fails.
//! - The run fails if it has tested nothing, and with `--no-skips` if anything was skipped.
//! - The output ends with a report: each stage with its time and, below it, the steps that were skipped or failed.
//!   The very last line contains only the totals: `N passed, N failed, N skipped`.

use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::args::{PROFILE_VARIABLE, TestArgs};
use crate::nextest;
use crate::packages;
use crate::reaper::Reaper;
use crate::shell;
use crate::stage::Stage;
use crate::step::{DIST_VARIABLE, RELEASE_VARIABLE, Step, StepKind};
use crate::totals::TestTotals;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub fn run(args: &TestArgs) -> ExitCode {
    let deadline = args.deadline.map(|allowed| Instant::now() + allowed);
    let start = Instant::now();
    let mut totals = TestTotals::default();
    let mut report = Vec::new();

    // The build may succeed all the same: other distributions keep the tools in places that we do not search.
    if let Err(message) = packages::install_missing(packages::BUILD) {
        println!("{message}\nGoing on all the same, in case they are installed elsewhere.");
        report.push(format!("{:<11}{}", "install", message.replace('\n', " ")));
    }

    for stage in args.stages() {
        let start = Instant::now();
        let result = run_stage(stage, args, deadline);
        let verdict = if result.totals.failed == 0 { "ok" } else { "FAILED" };
        let took = minutes_and_seconds(start.elapsed());
        report.push(format!("{:<11}{verdict} in {took} ({})", stage.name, result.totals));
        report.extend(result.notes.iter().map(|note| format!("{:<11}{note}", "")));
        totals.add(result.totals);
    }

    println!("\n{}", report.join("\n"));
    println!("{:<11}{}", "in all", minutes_and_seconds(start.elapsed()));

    let has_forbidden_skips = args.no_skips && totals.skipped > 0;
    if has_forbidden_skips {
        println!("FAILED: --no-skips allows no skipped test");
    }
    let is_empty = totals == TestTotals::default();
    if is_empty {
        println!("FAILED: no test was selected; a name begins with its folder in tests/e2e/tests");
    }

    println!("{totals}");
    if totals.failed > 0 || has_forbidden_skips || is_empty { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

#[derive(Default)]
struct StageResult {
    totals: TestTotals,
    /// The lines below the stage in the report, about skips and failures.
    notes: Vec<String>,
}

impl StageResult {
    fn fail(&mut self, step: &str, reason: &str) {
        self.totals.failed += 1;
        self.notes.push(format!("{step}: FAILED: {reason}"));
    }

    fn skip(&mut self, step: &str, tests: usize, reason: &str) {
        self.totals.skipped += tests as u64;
        self.notes.push(format!("{step}: {tests} skipped: {reason}"));
    }
}

/// Installs the stage's packages and runs its steps. Failed tests do not end the stage, but a failed
/// preparation or the deadline does.
fn run_stage(stage: &Stage, args: &TestArgs, deadline: Option<Instant>) -> StageResult {
    println!("\n== stage {}", stage.name);
    let mut result = StageResult::default();
    if has_passed(deadline) {
        result.fail("start", "the deadline has passed");
        return result;
    }

    if let Err(message) = packages::install_missing(stage.packages) {
        // Carry on: only the tests that need the missing packages fail.
        println!("{message}");
        result.notes.push(format!("install: {message}"));
    }

    for step in stage.steps(args.profile()) {
        let Some(step) = with_release(step, args.from.as_deref()) else { continue };
        let name = step.name;
        if let Err(reason) = run_step(step, args, deadline, &mut result) {
            result.fail(name, &reason);
            break;
        }
    }
    result
}

/// Makes the step use the files of `--from`. Returns `None` for a step that would make such files.
fn with_release(mut step: Step, release: Option<&Path>) -> Option<Step> {
    if release.is_some() && step.kind == StepKind::Packaging {
        return None;
    }

    match release {
        Some(release) => step.command.env(RELEASE_VARIABLE, release).env(DIST_VARIABLE, release),
        None => step.command.env_remove(RELEASE_VARIABLE),
    };
    Some(step)
}

/// Runs one step, and adds its outcome to `result`. Returns an error, for the caller to record, if the steps
/// after this one cannot succeed.
fn run_step(
    step: Step,
    args: &TestArgs,
    deadline: Option<Instant>,
    result: &mut StageResult,
) -> Result<(), String> {
    let Step { name, mut command, kind } = step;
    if let StepKind::Missing(reason) = kind {
        result.skip(name, 1, reason);
        return Ok(());
    }

    println!("-- {name}: {}", shell::command_line(&command));
    if let StepKind::EndToEnd(selection) = kind {
        let only = args.only.as_deref().unwrap_or("");
        let (runnable, unrunnable) = nextest::add_tests(&mut command, args.profile(), selection, only)?;
        if unrunnable > 0 {
            result.skip(name, unrunnable, "they need root or Docker");
        }
        if runnable == 0 {
            return Ok(());
        }
    }

    let (is_success, output) = run_and_capture(command, deadline).map_err(|error| error.to_string())?;
    let totals = match kind {
        StepKind::EndToEnd(_) => TestTotals::of_nextest(&output),
        StepKind::Tests => TestTotals::of_cargo(&output),
        StepKind::Check => TestTotals { passed: is_success.into(), ..TestTotals::default() },
        StepKind::Preparation | StepKind::Packaging | StepKind::Missing(_) => {
            return if is_success { Ok(()) } else { Err("see its output".into()) };
        }
    };

    result.totals.add(totals);
    if totals.failed > 0 {
        result.notes.push(format!("{name}: FAILED: its output ends with the names of the tests"));
    } else if !is_success {
        result.fail(name, "see its output");
    } else if totals == TestTotals::default() {
        result.fail(name, "no test was run");
    }
    Ok(())
}

/// Runs the command, and prints its output as it arrives. Returns whether it succeeded, and its stdout and
/// stderr as one text. At the deadline, kills the command and returns an error.
fn run_and_capture(mut command: Command, deadline: Option<Instant>) -> io::Result<(bool, String)> {
    let mut reaper = Reaper::start(None)?;
    let (output, writer) = io::pipe()?;

    // The programs under test would read this variable as one of their own settings.
    command.env_remove(PROFILE_VARIABLE);
    // Colours would hide the summary lines.
    command.env("CARGO_TERM_COLOR", "never");
    let mut child = reaper.spawn(command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer))?;
    // `command` holds the pipe's write end, which would keep the reader from ever finishing.
    drop(command);

    let reader = thread::spawn(move || echo(output));
    while !has_passed(deadline) {
        if let Some(status) = child.try_wait()? {
            reaper.forget(&child);
            return Ok((status.success(), reader.join().expect("the reader does not panic")));
        }
        thread::sleep(POLL_INTERVAL);
    }

    // The deadline has passed. Dropping the reaper kills the command.
    drop(reaper);
    child.wait()?;
    Err(io::Error::other("ended by the deadline"))
}

/// Prints each line of `output` as it arrives, and returns the whole text.
fn echo(output: impl Read) -> String {
    let mut text = String::new();
    for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        println!("{line}");
        text.extend([&*line, "\n"]);
    }
    text
}

fn has_passed(deadline: Option<Instant>) -> bool {
    deadline.is_some_and(|deadline| Instant::now() >= deadline)
}

fn minutes_and_seconds(time: Duration) -> String {
    format!("{}m{:02}s", time.as_secs() / 60, time.as_secs() % 60)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args;

    /// Runs a shell script as a test step, and returns the number of failures that were counted.
    fn failures_of(script: &str, deadline: Option<Instant>) -> Result<u64, String> {
        let args::Command::Test(args) = args::Command::parse_from(["xtask", "test"]) else { unreachable!() };
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        let mut result = StageResult::default();
        run_step(Step { name: "test", command, kind: StepKind::Tests }, &args, deadline, &mut result)?;
        Ok(result.totals.failed)
    }

    #[test]
    fn a_release_replaces_the_packages_of_an_earlier_run() {
        let packages_with = |release| {
            let mut command = Command::new("printenv");
            command.arg(DIST_VARIABLE).env(DIST_VARIABLE, "debug/dist");
            let step = Step { name: "test", command, kind: StepKind::Tests };
            run_and_capture(with_release(step, release).unwrap().command, None).unwrap().1
        };
        assert_eq!(packages_with(None), "debug/dist\n");
        assert_eq!(packages_with(Some(Path::new("releases/1.0.0"))), "releases/1.0.0\n");
    }

    #[test]
    fn a_step_fails_if_it_crashes_runs_no_test_or_outlasts_the_deadline() {
        assert_eq!(failures_of("exit 3", None), Ok(1));
        assert_eq!(failures_of("true", None), Ok(1));
        assert_eq!(failures_of("sleep 600", Some(Instant::now())), Err("ended by the deadline".into()));
    }
}
