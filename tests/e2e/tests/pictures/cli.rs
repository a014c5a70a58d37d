//! Somebody who uses the command line and knows the addresses of all boards.

use std::path::Path;
use std::time::{Duration, Instant};

use e2e::Cluster;
use e2e::web::{Program, Running, Said};

/// For a second run, which only looks.
const LOOK_MAX: Duration = Duration::from_secs(15);

pub struct User {
    program: Program,
}

impl User {
    pub fn of(cluster: &Cluster, home: &Path) -> User {
        User { program: cluster.command_line(home) }
    }

    pub fn start(&self, args: &[&str]) -> Running {
        self.program.start(args)
    }

    #[track_caller]
    pub fn does(&self, args: &[&str]) -> Said {
        self.start(args).end().went_well()
    }

    /// Repeats a command that has nothing left to do. Returns what it says.
    #[track_caller]
    pub fn looks(&self, args: &[&str]) -> String {
        let start = Instant::now();
        let said = self.does(args).err;
        let took = start.elapsed();
        println!("{} again: {took:.1?}: {said}", args[0]);
        assert!(took < LOOK_MAX, "{args:?} took {took:?} though nothing was left to do");
        said
    }

    /// How many keys there are.
    pub fn count(&self, prefix: &str) -> usize {
        self.does(&["list", prefix]).out.lines().count()
    }

    pub fn has(&self, key: &str) -> bool {
        self.does(&["list", key]).out.lines().any(|known| known == key)
    }
}
