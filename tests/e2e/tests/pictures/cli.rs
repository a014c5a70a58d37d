//! The command line, configured with the addresses of all boards.

use std::path::Path;

use e2e::Cluster;
use e2e::web::{Finished, Program, Running};

pub struct User {
    program: Program,
}

impl User {
    pub fn of(cluster: &Cluster, home: &Path) -> User {
        User { program: Program::cli(cluster, home) }
    }

    pub fn start(&self, args: &[&str]) -> Running {
        self.program.start(args)
    }

    #[track_caller]
    pub fn run_ok(&self, args: &[&str]) -> Finished {
        self.start(args).end().assert_success()
    }

    /// How many keys there are.
    pub fn count(&self, prefix: &str) -> usize {
        self.run_ok(&["list", prefix]).out.lines().count()
    }

    pub fn has(&self, key: &str) -> bool {
        self.run_ok(&["list", key]).out.lines().any(|known| known == key)
    }
}
