//! `cargo xtask cross`: builds the programs for the boards (arm64, Debian 12 or newer) on a machine of
//! another architecture. A release builds those for amd64 in the same way, so that they too run on Debian 12.
//!
//! With docker, `cross` builds them in an image that is made once on this machine from Debian's packages.
//! Without docker, on Debian 12, the same packages are installed on the machine itself
//! (`packaging/cross/install`). In both cases:
//! - Debian's own Rust compiler is used. The machine's toolchains are not changed, because rustup is never
//!   run; see `packaging/cross/shim`.
//! - Nothing is downloaded during compilation.
//! - `.cargo/config.toml` selects `crates/xtask/compiler/cxx` for RocksDB. The `cc` crate recognizes clang in it
//!   and passes `--target`. Its cache is in the target directory, which the container mounts writable.

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::arch::Arch;
use crate::engine::Engine;
use crate::packages;
use crate::shell;
use crate::workspace;

const BUILD: [&str; 7] =
    ["build", "--release", "--locked", "--package", "rusty-kvd", "--package", "rusty-kv"];
/// The newest release. `packaging/cross/shim` is written for it.
const CROSS_VERSION: &str = "0.2.5";
/// Time to compile the programs and RocksDB for the boards on two cores, once the image and `cross` itself are
/// ready.
const FIRST_BUILD_MINUTES: u64 = 30;

pub fn run() -> Result<(), String> {
    println!("the programs for the boards are in {}", build(Arch::Arm64)?.display());
    Ok(())
}

/// Builds `rusty-kvd` and `rusty-kv` with their symbols, and returns the directory that contains them.
pub fn build(arch: Arch) -> Result<PathBuf, String> {
    if ARCH != "x86_64" {
        return Err("it works on amd64 only; on arm64, `cargo build --release` does the same".into());
    }
    let build = match Engine::is_available() {
        true => build_in_container,
        false if is_debian_12() => build_on_this_machine,
        false => return Err("it needs docker, or Debian 12".into()),
    };
    shell::run(workspace::cargo().args(["fetch", "--locked"]))?;
    build(arch)?;
    Ok(release_dir(arch))
}

/// Like cargo's target directory, but only for these builds.
pub fn target_dir() -> PathBuf {
    workspace::target_dir().join("cross")
}

/// How many minutes longer the first build takes than later ones.
pub fn first_build_minutes() -> u64 {
    if release_dir(Arch::Arm64).join("rusty-kvd").is_file() { 0 } else { FIRST_BUILD_MINUTES }
}

fn release_dir(arch: Arch) -> PathBuf {
    target_dir().join(arch.triple()).join("release")
}

fn build_in_container(arch: Arch) -> Result<(), String> {
    packages::install_missing(packages::IMAGES)?;
    let container = format!("rusty-kv-cross-{}", std::process::id());
    let engine = Engine::find_or_start(&container)?;
    let folder = folder();
    shell::run(engine.attach(&mut Command::new(folder.join("make-image"))))?;

    let tools = workspace::target_dir().join(format!("cross-{CROSS_VERSION}"));
    if !tools.join("bin/cross").is_file() {
        let mut install = workspace::cargo();
        install.args(["install", "cross", "--locked", "--version", CROSS_VERSION, "--root"]).arg(&tools);
        // With this variable set, cargo would put the build products of `cross` into our own target
        // directory.
        shell::run(install.env_remove("CARGO_TARGET_DIR"))?;
    }

    let mut cross = workspace::cargo_like(tools.join("bin/cross"));
    cross
        .args(BUILD)
        .args(["--target", arch.triple()])
        .args(workspace::AS_SHIPPED)
        .env("CARGO_TARGET_DIR", target_dir())
        .env("CARGO_NET_OFFLINE", "true");
    cross
        .env("PATH", workspace::path_with(&folder.join("shim")))
        .env("CROSS_CUSTOM_TOOLCHAIN", "1")
        .env("XARGO_HOME", tools.join("xargo"));
    cross.env("CROSS_CONTAINER_OPTS", format!("--network none --name {container}"));
    shell::run(engine.attach(&mut cross))
}

fn build_on_this_machine(arch: Arch) -> Result<(), String> {
    if !Path::new("/usr/lib/rustlib").join(Arch::Arm64.triple()).is_dir() {
        packages::as_root(&[&folder().join("install").to_string_lossy()])?;
    }
    let mut cargo = workspace::cargo_like("/usr/bin/cargo");
    cargo
        .args(BUILD)
        .args(["--target", arch.triple()])
        .args(workspace::AS_SHIPPED)
        .env("CARGO_TARGET_DIR", target_dir())
        .env("CARGO_NET_OFFLINE", "true");
    // The path leaves out rustup, which would use its own compiler. The linker is the one that
    // Cross.toml sets in a container.
    cargo.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    cargo.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", "aarch64-linux-gnu-gcc");
    shell::run(&mut cargo)
}

fn folder() -> PathBuf {
    workspace::root().join("packaging/cross")
}

pub fn is_debian_12() -> bool {
    fs::read_to_string("/etc/os-release").is_ok_and(|text| text.contains("VERSION_CODENAME=bookworm"))
}
