//! `cargo xtask image`: makes the container image of one architecture from its Debian packages, as an OCI archive.
//!
//! The recipe is `packaging/container/make-image`.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::arch::Arch;
use crate::args::ImageArgs;
use crate::dist;
use crate::packages;
use crate::shell;
use crate::workspace;

const VERSION: &str = env!("CARGO_PKG_VERSION");

pub fn run(args: ImageArgs) -> Result<(), String> {
    let packages_dir = args.packages.unwrap_or_else(dist::dir);
    let out = args.out.unwrap_or_else(|| path_in(&packages_dir, args.arch));
    build(args.arch, &packages_dir, &out)?;
    println!("docker load --input {}", out.display());
    Ok(())
}

/// The path of the archive in a directory of packages, or in that of a release.
pub fn path_in(dir: &Path, arch: Arch) -> PathBuf {
    dir.join(format!("rusty-kv-{VERSION}-{}.oci.tar", arch.name()))
}

/// Builds the image from the packages in `packages_dir`. Replaces the file `out` only once it is complete.
pub fn build(arch: Arch, packages_dir: &Path, out: &Path) -> Result<(), String> {
    packages::install_missing(packages::CONTAINER_IMAGE)?;
    let recipe = workspace::root().join("packaging/container/make-image");
    shell::run(Command::new(recipe).arg(arch.name()).arg(packages_dir).arg(out))
}
