//! The paths of the workspace, and commands that call cargo.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::ValueEnum;

use crate::jobs;
use crate::shell;

/// The environment variable that overrides where `crates/dev/xtask/compiler/cxx` caches RocksDB.
pub const ROCKSDB_CACHE_VARIABLE: &str = "RUSTY_KV_ROCKSDB_CACHE";
/// Time to compile RocksDB on two cores.
const ROCKSDB_MINUTES: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Profile {
    Dev,
    Release,
}

impl Profile {
    pub fn name(self) -> &'static str {
        match self {
            Profile::Dev => "dev",
            Profile::Release => "release",
        }
    }

    /// The directory in which cargo puts this profile's programs. Cargo promises a stable place for nothing
    /// else in the target directory.
    pub fn dir(self) -> PathBuf {
        target_dir().join(if self == Profile::Dev { "debug" } else { "release" })
    }

    /// A cargo command for the whole workspace, which is also what plain `cargo build` and `cargo test` select.
    /// Another selection of packages would enable other features, and compile dependencies again.
    pub fn cargo(self, subcommand: &str) -> Command {
        let mut command = cargo();
        command.args([subcommand, "--workspace"]).args((self == Profile::Release).then_some("--release"));
        command
    }

    /// How many minutes longer than usual the next build takes on two cores; 0 unless it is the first.
    fn first_build_minutes(self) -> u64 {
        if self.dir().join("server").is_file() {
            return 0;
        }
        let crate_minutes = if self == Profile::Dev { 9 } else { 18 };
        crate_minutes + if rocksdb_is_cached() { 0 } else { ROCKSDB_MINUTES }
    }

    /// Builds these binaries of the workspace. Before a first build, prints how long it will take.
    pub fn build(self, programs: &[&str]) -> Result<(), String> {
        let minutes = self.first_build_minutes();
        if minutes > 0 {
            println!("The first build takes about {minutes} minutes on two cores.");
        }
        shell::run(self.cargo("build").args(bin_args(programs)))
    }
}

/// The repository's top directory.
pub fn root() -> PathBuf {
    let manifest_dir = env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    Path::new(&manifest_dir).ancestors().nth(3).expect("xtask lives three levels below the top").to_path_buf()
}

/// `CARGO_TARGET_DIR` if it is set, otherwise `target` in the top directory.
pub fn target_dir() -> PathBuf {
    env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), |dir| root().join(dir))
}

/// A command for the cargo that runs this program, in the top directory of the repository. It starts no more
/// compilers than the memory allows.
pub fn cargo() -> Command {
    cargo_like(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// The value of `PATH` with this directory in front.
pub fn path_with(first: &Path) -> OsString {
    let path = env::var_os("PATH").unwrap_or_default();
    env::join_paths(std::iter::once(first.to_path_buf()).chain(env::split_paths(&path)))
        .expect("no directory contains a colon")
}

/// Like [`cargo`], but for another cargo, or a program that calls one.
pub fn cargo_like(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);

    // The variables that cargo sets for this program must not reach the crates that the inner cargo builds.
    // Some build scripts watch them, and would run again each time the outer command changes.
    for (name, _) in env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        {
            command.env_remove(name);
        }
    }

    command.env("CARGO_BUILD_JOBS", jobs::for_compiling()).current_dir(root());
    command
}

pub fn bin_args<'a>(programs: &[&'a str]) -> impl Iterator<Item = &'a str> {
    programs.iter().flat_map(|program| ["--bin", program])
}

/// Makes `build` use the caching C++ wrapper, so that it does not compile RocksDB again. This is for builds
/// that do not read this checkout's `.cargo/config.toml`.
pub fn share_rocksdb(build: &mut Command) {
    let compiler = format!("CXX_{}_unknown_linux_gnu", env::consts::ARCH);
    build.env(compiler, root().join("crates/dev/xtask/compiler/cxx"));
    build.env(ROCKSDB_CACHE_VARIABLE, rocksdb_cache());
}

pub fn rocksdb_cache() -> PathBuf {
    env::var_os(ROCKSDB_CACHE_VARIABLE).map_or_else(|| target_dir().join("rocksdb"), PathBuf::from)
}

fn rocksdb_is_cached() -> bool {
    let mut builds = fs::read_dir(rocksdb_cache()).into_iter().flatten().flatten();
    builds.any(|build| build.path().join("1.o").is_file())
}
