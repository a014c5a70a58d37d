//! Programs from Debian packages that are run from the directory into which they are unpacked. They are never
//! installed, because an installed daemon would start by itself and keep running.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::packages;
use crate::workspace;

/// Debian packages, and the one file in them that is needed.
pub struct UnpackedProgram {
    /// The directory to download into, relative to the target directory.
    pub dir: &'static str,
    /// The packages, as `apt-get download` takes them.
    pub packages: &'static [&'static str],
    /// The path that the file would have if the package were installed.
    pub program: &'static str,
}

impl UnpackedProgram {
    /// Downloads and unpacks the packages unless that was done before. Returns the path of the program.
    pub fn fetch(&self) -> Result<PathBuf, String> {
        // A newly installed machine has no package lists yet.
        let update_and_retry = |message| {
            if !packages::has_tool("apt-get") {
                return Err(message);
            }
            packages::update_lists()?;
            self.fetch_with(None)
        };
        self.fetch_with(None).or_else(update_and_retry)
    }

    /// Like [`fetch`](Self::fetch), but with another apt configuration than the machine's, and without
    /// updating the package lists.
    pub fn fetch_with(&self, apt_config: Option<&Path>) -> Result<PathBuf, String> {
        let dir = self.dir();
        let program = self.program();
        if program.is_file() {
            return Ok(program);
        }

        fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        // The directory gets its final name only when it is complete, because the user may interrupt the
        // download.
        let script = format!(
            "rm -rf *.deb unpacking unpacked && apt-get download {} && for package in *.deb; do dpkg -x \
             \"$package\" unpacking; done \
             && rm *.deb && mv unpacking unpacked",
            self.packages.join(" ")
        );
        println!("+ cd {} && {script}", dir.display());

        let mut command = Command::new("sh");
        command.args(["-c", &script]).current_dir(&dir).envs(apt_config.map(|path| ("APT_CONFIG", path)));
        let is_unpacked = command.status().is_ok_and(|status| status.success()) && program.is_file();
        if is_unpacked { Ok(program) } else { Err(format!("{} could not be fetched", self.packages[0])) }
    }

    /// The path of the program, which exists after a successful fetch.
    pub fn program(&self) -> PathBuf {
        self.dir().join("unpacked").join(self.program)
    }

    fn dir(&self) -> PathBuf {
        workspace::target_dir().join(self.dir)
    }
}
