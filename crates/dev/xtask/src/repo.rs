//! `cargo xtask repo`: makes a signed apt repository of the packages in `dist`, for the boards of a home
//! network.
//!
//! - It consists of plain files, so any web server or a memory card can provide it.
//! - It is rebuilt each time from exactly the packages that are in `dist`. The signing key stays the same, so
//!   boards that trust it accept every new version.
//! - Its file `rusty-kv.sources` is all that a board needs: it contains the address and the public key.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::args::RepoArgs;
use crate::dist;
use crate::packages;
use crate::shell;
use crate::signing_key::SigningKey;
use crate::workspace;

const SUITE: &str = "stable";
/// The entries at the top of a repository that this command has made.
const CONTENTS: [&str; 4] = ["dists", "pool", "rusty-kv.asc", "rusty-kv.sources"];
/// reprepro's configuration file `conf/distributions`.
const DISTRIBUTIONS: &str = "\
Origin: rusty-kv
Label: rusty-kv
Codename: stable
Architectures: amd64 arm64
Components: main
Description: rusty-kv for small boards
SignWith: yes
";

pub fn run(args: &RepoArgs) -> Result<(), String> {
    let from = args.packages.clone().unwrap_or_else(dist::dir);
    let packages = if from.is_dir() { dist::packages_in(&from)? } else { Vec::new() };
    if packages.is_empty() {
        return Err(format!(
            "there are no packages in {}; make them first: cargo xtask dist",
            from.display()
        ));
    }

    packages::install_missing(packages::REPOSITORY)?;
    let repo = args.out.clone().unwrap_or_else(|| workspace::target_dir().join("repo"));
    let url = args.url.clone().unwrap_or_else(|| format!("file://{}", repo.display()));
    let sources = build(&packages, &SigningKey::open_or_create(args.keys.as_deref())?, &url, &repo)?;

    let repo = repo.display();
    println!(
        "\n{sources}\n\
         This is {repo}/rusty-kv.sources; on a board it belongs in /etc/apt/sources.list.d/. Then: sudo apt \
         update && sudo apt install rusty-kv\n\
         To serve it to others: python3 -m http.server --directory {repo} 8000, after `cargo xtask repo \
         --url http://THIS-MACHINE:8000`"
    );
    Ok(())
}

/// Makes the repository in `repo`. An earlier one is removed only when the new one is complete. Returns the
/// text of `rusty-kv.sources`.
pub fn build(packages: &[PathBuf], key: &SigningKey, url: &str, repo: &Path) -> Result<String, String> {
    check_replaceable(repo)?;
    let new = repo.with_added_extension("unfinished");
    remove(&new)?;

    // reprepro's database would only be needed to add packages later.
    let database = tempfile::tempdir().map_err(|error| format!("no temporary directory: {error}"))?;
    write(&database.path().join("conf/distributions"), DISTRIBUTIONS)?;
    let mut include = Command::new("reprepro");
    include.env("GNUPGHOME", key.dir()).arg("--basedir").arg(database.path()).arg("--outdir").arg(&new);
    shell::run(include.args(["includedeb", SUITE]).args(packages))?;

    let public = key.public()?;
    let sources = sources(url, &public);
    write(&new.join("rusty-kv.asc"), &public)?;
    write(&new.join("rusty-kv.sources"), &sources)?;

    remove(repo)?;
    fs::rename(&new, repo).map_err(|error| format!("{}: {error}", repo.display()))?;
    Ok(sources)
}

/// Fails if the directory `repo` contains anything but a repository of ours. `--out` may name a web server's
/// directory or another project's repository, which must not be deleted.
fn check_replaceable(repo: &Path) -> Result<(), String> {
    let is_ours = repo.join("rusty-kv.sources").is_file();
    let mut names = fs::read_dir(repo).into_iter().flatten().flatten().map(|entry| entry.file_name());
    match names.find(|name| !is_ours || !CONTENTS.iter().any(|own| name == own)) {
        Some(name) => Err(format!(
            "{} contains {}; give the repository a directory of its own",
            repo.display(),
            name.display()
        )),
        None => Ok(()),
    }
}

/// Returns the text of `rusty-kv.sources`: an apt source in the deb822 format, with the key embedded.
fn sources(url: &str, public_key: &str) -> String {
    // In this format an empty line within a value is written as a dot.
    let key: String =
        public_key.lines().map(|line| format!(" {}\n", if line.is_empty() { "." } else { line })).collect();
    format!("Types: deb\nURIs: {url}\nSuites: {SUITE}\nComponents: main\nSigned-By:\n{key}")
}

fn remove(dir: &Path) -> Result<(), String> {
    if !dir.exists() {
        return Ok(());
    }
    fs::remove_dir_all(dir).map_err(|error| format!("{}: {error}", dir.display()))
}

/// Writes a file, and creates its directory if necessary.
fn write(path: &Path, text: &str) -> Result<(), String> {
    let dir = path.parent().expect("files lie in directories");
    fs::create_dir_all(dir)
        .and_then(|()| fs::write(path, text))
        .map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_repository_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(check_replaceable(&dir.path().join("new")), Ok(()));
        write(&dir.path().join("dists/stable/InRelease"), "").unwrap();
        assert!(check_replaceable(dir.path()).unwrap_err().contains("dists"));
        write(&dir.path().join("rusty-kv.sources"), "").unwrap();
        assert_eq!(check_replaceable(dir.path()), Ok(()));
        write(&dir.path().join("index.html"), "").unwrap();
        assert!(check_replaceable(dir.path()).unwrap_err().contains("index.html"));
    }
}
