//! Builds the programs that are shipped, with their manuals, and the Python module.
//!
//! Whichever compilers a machine uses, cargo gets the same arguments. So RocksDB and the workspace
//! are compiled once, with the plain release profile.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::arch::Arch;
use crate::cargo_tools::CROSS;
use crate::cross::{self, Cross};
use crate::docker::DockerEngine;
use crate::jobs;
use crate::manuals;
use crate::packages::{self, Package};
use crate::python;
use crate::shell;
use crate::workspace;

/// The programs that are shipped. Each has the name of its crate.
pub const PROGRAMS: [&str; 2] = ["rusty-kvd", "rusty-kv"];
/// The time from an empty target directory to the packages, on two cores of a PC.
pub const FIRST_BUILD_MINUTES: u64 = 45;
/// The command that builds the packages with the Dockerfile. If Docker had to create `dist`, only root could
/// read it after sudo.
pub const DOCKER_BUILD: &str = "mkdir -p dist && sudo docker build --output dist .";

/// The toolchain that builds the programs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Compilers {
    /// Debian 12's compilers, in a container.
    Container,
    /// Debian 12's compilers, installed on this machine, which runs Debian 12.
    Debian12,
    /// The compilers of a plain `cargo build`. The programs may need libraries as new as this machine's.
    Native,
}

/// The plan for an optimized build of the programs. Nothing is compiled until `run`.
pub struct ReleaseBuild {
    pub arch: Arch,
    pub compilers: Compilers,
}

/// Runs `cargo xtask cross`, which builds the arm64 programs without packing them.
pub fn cross_build() -> Result<(), String> {
    let build = ReleaseBuild::new(Arch::Arm64)?;
    build.run()?;
    println!("the programs for the boards are in {}", build.programs_dir().display());
    Ok(())
}

/// How many minutes longer than usual the next cross-build takes; 0 unless it is the first.
pub fn first_build_minutes() -> u64 {
    let build = ReleaseBuild { arch: Arch::Arm64, compilers: Compilers::Container };
    if build.is_first() { FIRST_BUILD_MINUTES } else { 0 }
}

impl ReleaseBuild {
    /// Plans a build with the machine's own compilers if `arch` is its architecture, or else with Debian
    /// 12's.
    pub fn new(arch: Arch) -> Result<ReleaseBuild, String> {
        if arch.is_foreign() {
            return ReleaseBuild::for_debian_12(arch);
        }
        Ok(ReleaseBuild { arch, compilers: Compilers::Native })
    }

    /// Plans a build whose programs run on Debian 12. This needs an amd64 machine with Docker or Debian 12.
    pub fn for_debian_12(arch: Arch) -> Result<ReleaseBuild, String> {
        if Arch::host() != Arch::Amd64 {
            return Err(
                "this needs an amd64 machine; `cargo xtask dist` builds the arm64 packages here".into()
            );
        }

        if DockerEngine::is_available() {
            return Ok(ReleaseBuild { arch, compilers: Compilers::Container });
        }
        if is_debian_12() {
            return Ok(ReleaseBuild { arch, compilers: Compilers::Debian12 });
        }
        Err(format!(
            "this needs Debian 12, or a `docker version` that works without sudo; for Podman, install podman-docker. \
             Nothing was built.\nThis works without either: {DOCKER_BUILD}"
        ))
    }

    /// The Debian packages that this machine needs.
    pub fn packages(&self) -> &'static [Package] {
        match self.compilers {
            Compilers::Container | Compilers::Debian12 => &[],
            Compilers::Native => packages::BUILD,
        }
    }

    /// Describes the tools that [`run`](Self::run) would install in addition to `packages`.
    pub fn missing_tools(&self) -> Vec<String> {
        match self.compilers {
            Compilers::Container => {
                let image = format!(
                    "the Docker image {} (2.5 GB), unless it exists; without a registry, also mmdebstrap",
                    cross::image()
                );
                [image].into_iter().chain(CROSS.missing()).collect()
            }
            Compilers::Debian12 if !has_debian_compilers() => {
                vec!["with apt: the compilers and arm64 libraries in packaging/cross/install (2 GB)".into()]
            }
            Compilers::Debian12 | Compilers::Native => Vec::new(),
        }
    }

    /// Returns whether no earlier build has left a server program in `programs_dir`.
    pub fn is_first(&self) -> bool {
        !self.programs_dir().join("rusty-kvd").is_file()
    }

    /// Cargo's target directory for this build. It is separate, so that the ordinary release build is not
    /// replaced.
    pub fn target_dir(&self) -> PathBuf {
        let name = if self.compilers == Compilers::Native { "shipped" } else { "cross" };
        let dir = workspace::target_dir().join(name);
        // The programs contain this path. The Dockerfile links it to the one that `cross` uses.
        dir.canonicalize().unwrap_or(dir)
    }

    pub fn programs_dir(&self) -> PathBuf {
        self.target_dir().join(self.arch.triple()).join("release")
    }

    /// Installs the build's Debian packages. Call this before the long build, after which nobody may be there
    /// to answer sudo.
    pub fn install_packages(&self) -> Result<(), String> {
        if self.compilers == Compilers::Debian12 && !has_debian_compilers() {
            packages::as_root(&[&cross::folder().join("install").to_string_lossy()])?;
        }
        packages::install_missing(self.packages())
    }

    /// Installs the missing tools, then builds the programs and their manuals into `programs_dir`.
    pub fn run(&self) -> Result<(), String> {
        self.install_packages()?;
        // The build itself runs offline.
        shell::run(workspace::cargo().args(["fetch", "--locked"]))?;

        match self.compilers {
            Compilers::Container => {
                let cross = Cross::prepare(&self.target_dir())?;
                self.compile(cross.cargo())?;
                cross.run_script(&manuals::script(self.arch), &self.programs_dir())
            }
            Compilers::Debian12 => {
                self.compile(debian_cargo())?;
                manuals::write(self.arch, &self.programs_dir())
            }
            Compilers::Native => {
                self.compile(native_cargo())?;
                manuals::write(self.arch, &self.programs_dir())
            }
        }
    }

    fn compile(&self, mut cargo: Command) -> Result<(), String> {
        cargo.args(["build", "--release", "--locked", "--timings", "--target", self.arch.triple()]);
        // Debian's compiler is a few releases behind the one that Cargo.toml asks for.
        cargo.arg("--ignore-rust-version");
        cargo.args(PROGRAMS.iter().flat_map(|program| ["--package", program]));
        cargo.args(["--package", python::CRATE, "--features", python::FEATURE]);
        cargo.arg("--jobs").arg(jobs::for_compiling());
        shell::run(cargo.env("CARGO_TARGET_DIR", self.target_dir()).env("CARGO_NET_OFFLINE", "true"))
    }
}

/// Returns the user's cargo, set up to share the RocksDB cache with ordinary builds.
fn native_cargo() -> Command {
    let mut cargo = workspace::cargo();
    cargo.env(workspace::ROCKSDB_CACHE_VARIABLE, workspace::rocksdb_cache());
    cargo
}

/// Returns Debian's own cargo, set up to link for arm64.
fn debian_cargo() -> Command {
    let mut cargo = workspace::cargo_like("/usr/bin/cargo");
    // The path leaves out rustup, which would use its own compiler.
    cargo.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    // As in Cross.toml.
    cargo.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", "aarch64-linux-gnu-gcc");
    cargo
}

/// Returns whether Debian's Rust library for arm64 and QEMU are installed.
fn has_debian_compilers() -> bool {
    Path::new("/usr/lib/rustlib").join(Arch::Arm64.triple()).is_dir() && packages::has_tool("qemu-aarch64")
}

pub fn is_debian_12() -> bool {
    fs::read_to_string("/etc/os-release").is_ok_and(|text| text.contains("VERSION_CODENAME=bookworm"))
}
