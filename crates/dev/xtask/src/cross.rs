//! Runs `cross` and other commands in the image that Cross.toml names, which is made once on this machine: from
//! Debian 12's image, or from its packages if that cannot be pulled.
//!
//! - Debian's own Rust compiler is used. The machine's toolchains are not changed, because rustup is never
//!   run; see `packaging/cross/shim`.
//! - That compiler, `rustc-web`, is version 1.96. So the packages are built with `--ignore-rust-version`, and
//!   the programs and xtask must compile with it, which clippy checks with the `msrv` in clippy.toml.
//! - It comes from Debian's security archive, which is maintained until 30 June 2028. After that, `cross` and
//!   the Dockerfile need an image of Debian 13, whose programs do not run on Debian 12.
//! - The containers have no network, and what they write belongs to the user, also with a rootless engine.
//! - `.cargo/config.toml` selects `crates/dev/xtask/compiler/cxx` for RocksDB. The `cc` crate recognizes clang in it
//!   and passes `--target`. Its cache is in the target directory, which the container mounts writable.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cargo_tools::CROSS;
use crate::docker::DockerEngine;
use crate::packages;
use crate::shell;
use crate::workspace;

/// The exit code of `make-image` if it has no base image.
const NO_BASE_IMAGE: i32 = 3;

/// A cross-compilation environment that is ready for use: the engine runs, and has the compilers' image.
pub struct Cross {
    engine: DockerEngine,
    /// The name that each of our containers gets, so that it can be removed when this program ends.
    container: String,
    user: ContainerUser,
    /// The path of the `cross` program.
    program: PathBuf,
}

/// The ids that this machine's user has inside a container.
struct ContainerUser {
    uid: String,
    gid: String,
}

impl Cross {
    /// Makes the image and installs `cross`, unless they exist. Fails if containers cannot use `target_dir`.
    pub fn prepare(target_dir: &Path) -> Result<Cross, String> {
        let container = format!("rusty-kv-cross-{}", std::process::id());
        let engine = DockerEngine::find_or_start(&container)?;
        make_image(&engine)?;

        let user = find_user(&engine, &container, target_dir).map_err(|reason| {
            format!(
                "a container cannot use {}: {reason}\n\
                 The programs were not built. This way mounts no folder: docker build --output dist .",
                target_dir.display()
            )
        })?;

        Ok(Cross { engine, container, user, program: CROSS.install()? })
    }

    /// Returns a `cross` command, to which the caller adds cargo's arguments.
    pub fn cargo(&self) -> Command {
        let mut cross = workspace::cargo_like(&self.program);
        cross.env("PATH", workspace::path_with(&folder().join("shim")));
        cross.env("CROSS_CUSTOM_TOOLCHAIN", "1").env("XARGO_HOME", CROSS.dir().join("xargo"));
        cross.env("CROSS_CONTAINER_OPTS", format!("--network none --name {}", self.container));

        // Otherwise cross guesses the user from the engine's name.
        cross.env("CROSS_ROOTLESS_CONTAINER_ENGINE", "0");
        cross.env("CROSS_CONTAINER_UID", &self.user.uid).env("CROSS_CONTAINER_GID", &self.user.gid);

        self.engine.attach(&mut cross);
        cross
    }

    /// Runs a shell script in a container, with `dir` mounted as its working directory.
    pub fn run_script(&self, script: &str, dir: &Path) -> Result<(), String> {
        let mut docker = docker_run(&self.engine, &self.container, dir);
        docker.arg("--user").arg(format!("{}:{}", self.user.uid, self.user.gid));
        shell::run(docker.args([image(), "sh", "-c", script]))
    }
}

/// Makes the image with the compilers, unless it exists.
fn make_image(engine: &DockerEngine) -> Result<(), String> {
    let status = engine.attach(&mut Command::new(folder().join("make-image"))).status();
    match status.map_err(|error| format!("make-image did not start: {error}"))?.code() {
        Some(0) => Ok(()),
        Some(NO_BASE_IMAGE) => {
            println!("No base image can be pulled, so the image is made of Debian's packages.");
            packages::install_missing(packages::CROSS_IMAGE)?;
            shell::run(engine.attach(Command::new(folder().join("bootstrap-image")).arg(image())))
        }
        _ => Err(format!("the image {} was not made; fix the error above, and try again", image())),
    }
}

/// Finds the user's ids inside a container, by asking one who owns a new file in `dir`. Fails with an engine
/// on another machine, which does not find the file.
fn find_user(engine: &DockerEngine, container: &str, dir: &Path) -> Result<ContainerUser, String> {
    // The host's ids will not do: rootless Docker and Podman map the user to root, and would map those ids to
    // a stranger, who cannot write to `dir`.
    let file = fs::create_dir_all(dir).and_then(|()| tempfile::NamedTempFile::new_in(dir));
    let file = file.map_err(|error| error.to_string())?;

    let mut stat = docker_run(engine, container, dir);
    stat.args([image(), "stat", "--format=%u:%g"]).args(file.path().file_name());
    let owner = shell::output(&mut stat)?;
    let (uid, gid) = owner.trim().split_once(':').ok_or_else(|| format!("stat printed {owner:?}"))?;
    Ok(ContainerUser { uid: uid.into(), gid: gid.into() })
}

/// Returns a `docker run` command that works in `dir`, with the same user namespace as `cross`. The caller
/// adds the image and the program.
fn docker_run(engine: &DockerEngine, container: &str, dir: &Path) -> Command {
    let mut docker = Command::new("docker");
    docker.args(["run", "--rm", "--network", "none", "--userns", "host", "--name", container]);
    docker.arg("--volume").arg(format!("{}:/mnt:z", dir.display())).args(["--workdir", "/mnt"]);
    engine.attach(&mut docker);
    docker
}

/// The name of the image with the compilers, from Cross.toml.
pub fn image() -> &'static str {
    let quoted =
        include_str!("../../../../Cross.toml").lines().find_map(|line| line.strip_prefix("image = "));
    quoted.expect("Cross.toml names an image").trim_matches('"')
}

/// The directory of the scripts that set up cross-compilation.
pub fn folder() -> PathBuf {
    workspace::root().join("packaging/cross")
}
