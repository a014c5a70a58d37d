//! Access to Debian suites other than the machine's own, for packages that are only unpacked. The machine's
//! apt configuration is not changed.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::shell;
use crate::workspace;

/// Writes an apt configuration for `suites` into `dir` below the target directory, and downloads their
/// package lists for amd64 and arm64 from this machine's mirror. Returns the path to set as `APT_CONFIG`.
pub fn config_for(dir: &str, suites: &[&str]) -> Result<PathBuf, String> {
    let dir = workspace::target_dir().join(dir);
    let with_path = |error: std::io::Error| format!("{}: {error}", dir.display());

    let mut query = Command::new("apt-get");
    query.args(["indextargets", "--format", "$(LABEL) $(REPO_URI)", "Created-By: Packages"]);
    let targets = query.output().map_err(|error| format!("apt-get does not start: {error}"))?;
    let targets = String::from_utf8_lossy(&targets.stdout);
    let mirror = targets
        .lines()
        .find_map(|line| line.strip_prefix("Debian "))
        .ok_or("apt knows no mirror of Debian here")?;

    let lists = dir.join("lists");
    fs::create_dir_all(&lists).map_err(with_path)?;
    let options = "[arch=amd64,arm64 signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]";
    let sources: String =
        suites.iter().map(|suite| format!("deb {options} {mirror} {suite} main\n")).collect();
    fs::write(dir.join("sources.list"), sources).map_err(with_path)?;

    let config = format!(
        "Dir::Etc::SourceList \"{}\";\nDir::Etc::SourceParts \"/dev/null\";\nDir::State::Lists \"{}\";\n\
         Dir::Cache::pkgcache \"\";\nDir::Cache::srcpkgcache \"\";\nAPT::Architectures {{ \"amd64\"; \
         \"arm64\"; }};\n",
        dir.join("sources.list").display(),
        lists.display()
    );
    let path = dir.join("apt.conf");
    fs::write(&path, config).map_err(with_path)?;

    shell::run(Command::new("apt-get").arg("update").env("APT_CONFIG", &path))?;
    Ok(path)
}
