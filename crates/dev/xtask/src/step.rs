//! One command of a test stage, and how its result counts.

use std::process::Command;

use crate::selection::Selection;

/// The environment variable that passes the directory of `--from` to the steps of a stage.
pub const RELEASE_VARIABLE: &str = "RUSTY_KV_TEST_RELEASE";
/// The environment variable that tells the end-to-end tests where the packages, images and archives are.
pub const DIST_VARIABLE: &str = "RUSTY_KV_TEST_DIST";

pub struct Step {
    pub name: &'static str,
    pub command: Command,
    pub kind: StepKind,
}

/// How a step counts in the totals of its stage.
#[derive(Clone, Copy, PartialEq)]
pub enum StepKind {
    /// Runs tests, and prints result lines like those of `cargo test`, which are added up.
    Tests,
    /// Runs these end-to-end tests with nextest. Their names are added to the command just before it starts.
    EndToEnd(Selection),
    /// Counts as one test, which passes if the command succeeds.
    Check,
    /// Prepares later steps. It counts only if it fails, which also ends the stage.
    Preparation,
    /// A preparation that makes packages. It is left out if those of a release are tested.
    Packaging,
    /// Cannot run on this machine, for the given reason. Counts as one skipped test.
    Missing(&'static str),
}
