//! Runs `cross` and other commands in the image that Cross.toml names, which is made once on this machine from
//! Debian 12's packages.
//!
//! - Debian's own Rust compiler is used. The machine's toolchains are not changed, because rustup is never
//!   run; see `packaging/cross/shim`.
//! - The containers have no network.
//! - `.cargo/config.toml` selects `crates/xtask/compiler/cxx` for RocksDB. The `cc` crate recognizes clang in it
//!   and passes `--target`. Its cache is in the target directory, which the container mounts writable.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cargo_tools::CROSS;
use crate::engine::Engine;
use crate::shell;
use crate::workspace;

pub struct Cross {
    engine: Engine,
    container: String,
    program: PathBuf,
}

impl Cross {
    /// Makes the image and installs `cross`, unless they exist.
    pub fn prepare() -> Result<Cross, String> {
        let container = format!("rusty-kv-cross-{}", std::process::id());
        let engine = Engine::find_or_start(&container)?;
        shell::run(engine.attach(&mut Command::new(folder().join("make-image"))))?;
        Ok(Cross { engine, container, program: CROSS.install()? })
    }

    /// A command that takes cargo's arguments.
    pub fn cargo(&self) -> Command {
        let mut cross = workspace::cargo_like(&self.program);
        cross.env("PATH", workspace::path_with(&folder().join("shim")));
        cross.env("CROSS_CUSTOM_TOOLCHAIN", "1").env("XARGO_HOME", CROSS.dir().join("xargo"));
        cross.env("CROSS_CONTAINER_OPTS", format!("--network none --name {}", self.container));
        self.engine.attach(&mut cross);
        cross
    }

    /// Runs a shell script in `dir`, as the owner of that directory.
    pub fn run_script(&self, script: &str, dir: &Path) -> Result<(), String> {
        let owner = fs::metadata(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let mut docker = Command::new("docker");
        docker.args(["run", "--rm", "--network", "none", "--userns", "host", "--name", &self.container]);
        docker.arg("--user").arg(format!("{}:{}", owner.uid(), owner.gid()));
        docker.arg("--volume").arg(format!("{}:/mnt:z", dir.display()));
        docker.args(["--workdir", "/mnt", image(), "sh", "-c", script]);
        shell::run(self.engine.attach(&mut docker))
    }
}

pub fn image() -> &'static str {
    let quoted = include_str!("../../../Cross.toml").lines().find_map(|line| line.strip_prefix("image = "));
    quoted.expect("Cross.toml names an image").trim_matches('"')
}

pub fn folder() -> PathBuf {
    workspace::root().join("packaging/cross")
}
