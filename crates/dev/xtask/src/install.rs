//! Prepares what the tests install besides the packages under test: an archive, the result of `cargo install`, and
//! the packages of the previous release.

use std::env;
use std::path::PathBuf;
use std::process::Command;

use crate::arch::Arch;
use crate::cargo_tools::CARGO_DEB;
use crate::dist;
use crate::released;
use crate::step::{Step, StepKind};
use crate::workspace::{self, Profile};

/// The commit of the previous release.
pub const PREVIOUS: &str = "0d907b6";
/// The environment variable that names a directory with the previous release's packages.
const PREVIOUS_VARIABLE: &str = "RUSTY_KV_TEST_PREVIOUS";

/// Returns the step that makes an archive next to the packages under test.
pub fn archive(profile: Profile) -> Step {
    let mut command = Command::new(workspace::root().join("packaging/make-archive"));
    command.arg(dist::test_dir(profile)).args([env!("CARGO_PKG_VERSION"), Arch::host().name()]);
    Step { name: "archive", command, kind: StepKind::Packaging }
}

/// Returns the step that runs `cargo install` on HEAD, without uncommitted changes. The programs go into
/// `install/dest` in the target directory.
pub fn with_cargo(profile: Profile) -> Step {
    let root = workspace::root();
    let dir = workspace::target_dir().join("install");

    let mut command = workspace::cargo();
    command.current_dir("/").args(["install", "--locked", "--force", "--git"]);
    command.arg(format!("file://{}", root.display())).args(["rusty-kv", "rusty-kvd"]);
    command.arg("--root").arg(dir.join("dest")).arg("--target-dir").arg(dir.join("build"));
    command.args((profile == Profile::Dev).then_some("--debug"));
    workspace::share_rocksdb(&mut command);
    Step { name: "install", command, kind: StepKind::Preparation }
}

/// Returns the steps that run `tests` with the previous release's packages: those that the user has named, or
/// else ones made from its programs. Without either, the tests are skipped, which `--no-skips` forbids.
pub fn with_previous(mut tests: Step) -> Vec<Step> {
    if let Some(packages_dir) = env::var_os(PREVIOUS_VARIABLE).and_then(|dir| std::path::absolute(dir).ok()) {
        // The path is absolute, because the tests run in another directory.
        tests.command.env(PREVIOUS_VARIABLE, packages_dir);
        return vec![tests];
    }
    with_packages_of(released::dir().join(PREVIOUS), tests)
}

/// Returns the steps that make packages of the previous release's `programs`, and run `tests` with them.
pub fn with_packages_of(programs: PathBuf, mut tests: Step) -> Vec<Step> {
    if !programs.is_dir() || Arch::host() != Arch::Amd64 {
        let reason = "the upgrade needs the previous release: run `cargo xtask build-released` on amd64, \
                      or set RUSTY_KV_TEST_PREVIOUS to a directory with its packages";
        return vec![Step { kind: StepKind::Missing(reason), ..tests }];
    }

    // If cargo-deb cannot be installed, its path is empty, and the step fails.
    let cargo_deb = CARGO_DEB.install().inspect_err(|message| println!("{message}")).unwrap_or_default();
    let packages = workspace::target_dir().join("previous").join(PREVIOUS);
    tests.command.env(PREVIOUS_VARIABLE, &packages);

    let mut command = Command::new(workspace::root().join("tests/released/make-packages"));
    command.arg(PREVIOUS).args([programs, cargo_deb, packages]);
    vec![Step { name: "previous", command, kind: StepKind::Preparation }, tests]
}
