//! One command of a test stage, and how its result counts.

use std::process::Command;

use crate::selection::Selection;

/// Passes the directory of `--from` to the steps of a stage.
pub const RELEASE_VARIABLE: &str = "RUSTY_KV_TEST_RELEASE";
/// Names the directory of the packages, images and archives that the end-to-end tests install.
pub const DIST_VARIABLE: &str = "RUSTY_KV_TEST_DIST";

pub struct Step {
    pub name: &'static str,
    pub command: Command,
    pub kind: StepKind,
}

#[derive(Clone, Copy, PartialEq)]
pub enum StepKind {
    /// Prints the result lines of test binaries, which are counted.
    Tests,
    /// nextest, to be given these tests.
    EndToEnd(Selection),
    /// Counts as one test.
    Check,
    /// Is counted only if it fails.
    Preparation,
    /// A preparation that makes packages. It is left out if those of a release are tested.
    Packaging,
    /// Cannot run on this machine, for the given reason.
    Missing(&'static str),
}
