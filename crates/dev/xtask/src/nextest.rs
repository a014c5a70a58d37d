//! Runs end-to-end tests side by side with cargo-nextest. `.config/nextest.toml` says what may run together.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

use crate::cargo_tools::NEXTEST;
use crate::conda;
use crate::dist;
use crate::docker::DockerEngine;
use crate::packages;
use crate::selection::{self, HostCapabilities, Selection};
use crate::shell;
use crate::step::DIST_VARIABLE;
use crate::workspace::{self, Profile};

const PROGRAM: &str = "cargo-nextest";
/// How many tests run at once on each core. Most of them spend most of their time waiting for timeouts.
const TESTS_PER_CORE: usize = 2;

/// Returns the `nextest run` command without test names, which are known only once the tests are built.
/// [`add_tests`] adds them.
pub fn command(profile: Profile) -> Command {
    let mut run = subcommand("run", profile);
    for program in ["server", "client", "xtask"] {
        let variable = format!("RUSTY_KV_TEST_{}", program.to_uppercase());
        if env::var_os(&variable).is_none() {
            run.env(variable, profile.dir().join(program));
        }
    }
    run.env("RUSTY_KV_TEST_TARGET", workspace::target_dir());
    run.env(DIST_VARIABLE, dist::test_dir(profile));

    if env::var_os("NEXTEST_TEST_THREADS").is_none() {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        // Without namespaces, tests that run at once would share one network.
        let threads = if has_namespaces() { TESTS_PER_CORE * cores } else { 1 };
        run.arg(format!("--test-threads={threads}"));
    }
    run
}

/// Adds to `run` the selected tests whose names begin with `only`, and that this machine can run. Returns how
/// many were added, and how many were left out for lack of root or Docker.
pub fn add_tests(
    run: &mut Command,
    profile: Profile,
    selection: Selection,
    only: &str,
) -> Result<(usize, usize), String> {
    if has_namespaces() {
        packages::install_missing(packages::ISOLATION)?;
    }

    let all = list(profile)?;
    let selected = selection.among(&all, only)?;
    let machine = HostCapabilities { has_root: has_namespaces(), has_docker: DockerEngine::is_available() };
    let runnable: Vec<_> = selected.iter().filter(|test| selection::can_run(test, machine)).collect();

    run.args(["--", "--exact"]).args(&runnable);
    Ok((runnable.len(), selected.len() - runnable.len()))
}

/// Builds the end-to-end tests, and returns their names.
fn list(profile: Profile) -> Result<Vec<String>, String> {
    let mut list = subcommand("list", profile);
    list.args(["--message-format", "oneline", "--color", "never"]).stderr(Stdio::inherit());
    let output = list.output().ok().filter(|output| output.status.success());
    let output = output.ok_or_else(|| format!("`{}` failed", shell::command_line(&list)))?;

    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.lines().filter_map(|line| Some(line.split_once(' ')?.1.to_owned())).collect())
}

/// Returns the command `nextest NAME` for all end-to-end tests, including the ignored ones.
fn subcommand(name: &str, profile: Profile) -> Command {
    let mut command = workspace::cargo_like(program());
    command.args(["nextest", name, "--workspace", "--test", "processes", "--run-ignored", "all"]);
    command.args((profile == Profile::Release).then_some("--release"));
    command
}

/// Finds a nextest that is recent enough: on `PATH`, or else from conda-forge. Compiling it is the last
/// resort, because that takes minutes.
fn program() -> PathBuf {
    let installed = Some(PathBuf::from(PROGRAM)).filter(|program| is_recent(program));
    let fetched = || conda::program(PROGRAM, None).filter(|program| is_recent(program));
    let compiled = || NEXTEST.install().inspect_err(|message| println!("{message}")).ok();
    installed.or_else(fetched).or_else(compiled).unwrap_or_else(|| PROGRAM.into())
}

/// Returns whether this nextest meets the version that `.config/nextest.toml` asks for.
fn is_recent(program: &Path) -> bool {
    let output = workspace::cargo_like(program).args(["nextest", "show-config", "version"]).output();
    output.is_ok_and(|output| output.status.success())
}

/// Returns whether we are root and can create network, mount and PID namespaces. Root in an unprivileged
/// container cannot.
fn has_namespaces() -> bool {
    let output = Command::new("unshare").args(["--net", "--mount", "--pid", "--fork", "true"]).output();
    packages::is_root() && output.is_ok_and(|output| output.status.success())
}
