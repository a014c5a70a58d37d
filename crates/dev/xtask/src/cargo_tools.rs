//! Tools that cargo compiles into the target directory, when they are first needed.

use std::path::PathBuf;

use crate::shell;
use crate::workspace;

/// A program from crates.io, in a pinned version.
pub struct CargoTool {
    name: &'static str,
    version: &'static str,
}

/// Makes the Debian packages.
pub const CARGO_DEB: CargoTool = CargoTool { name: "cargo-deb", version: "3.8.0" };
/// Cross-compiles in a container. `packaging/cross/shim` is written for this version, the newest release.
pub const CROSS: CargoTool = CargoTool { name: "cross", version: "0.2.5" };
/// Runs the end-to-end tests.
pub const NEXTEST: CargoTool = CargoTool { name: "cargo-nextest", version: "0.9.143" };

impl CargoTool {
    /// Compiles the tool unless it is already installed, and returns the path of its program.
    pub fn install(&self) -> Result<PathBuf, String> {
        if !self.program().is_file() {
            let mut install = workspace::cargo();
            install.args(["install", self.name, "--locked", "--version", self.version]);
            // Optimizing these tools would take longer than they run.
            install.arg("--debug").env("CARGO_PROFILE_DEV_DEBUG", "false");
            install.arg("--root").arg(self.dir());
            // With its own target directory, this build and one of the workspace do not wait for each other.
            install.arg("--target-dir").arg(workspace::target_dir().join("tools"));
            shell::run(&mut install)?;
        }

        Ok(self.program())
    }

    /// Describes the tool and its destination for the user. Returns `None` if it is already installed.
    pub fn missing(&self) -> Option<String> {
        (!self.program().is_file()).then(|| format!("{} in {}", self.name, self.dir().display()))
    }

    /// The directory into which this version of the tool is installed.
    pub fn dir(&self) -> PathBuf {
        workspace::target_dir().join(self.name).join(self.version)
    }

    fn program(&self) -> PathBuf {
        self.dir().join("bin").join(self.name)
    }
}
