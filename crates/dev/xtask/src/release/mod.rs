//! `cargo xtask release`: builds everything that is published for a version into one directory.
//!
//! - The files are made from one commit, and all carry the same version.
//! - Whatever can be refused is refused before the long builds begin.
//! - The directory gets its name only when it is complete and signed. An existing one is never replaced.

mod checkout;
mod versions;

use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::process::Command;

use crate::arch::Arch;
use crate::args::ReleaseArgs;
use crate::collection;
use crate::dist;
use crate::image;
use crate::packages;
use crate::release_build::{self, ReleaseBuild};
use crate::repo;
use crate::shell;
use crate::signing_key::SigningKey;
use crate::workspace;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const CHECKSUMS: &str = "SHA256SUMS";

pub fn run(args: &ReleaseArgs) -> Result<(), String> {
    let root = workspace::root();
    let commit = checkout::clean_commit(&root)?;
    versions::check(&root, VERSION, args.tag.as_deref())?;
    let out = args.out.clone().unwrap_or_else(|| workspace::target_dir().join("releases").join(VERSION));
    if out.exists() {
        return Err(format!("{} exists; remove it, or name a new directory with --out", out.display()));
    }

    let _lock = lock(&workspace::target_dir())?;
    packages::install_missing(packages::REPOSITORY)?;
    packages::install_missing(packages::RELEASE)?;

    let open_key = if args.new_key { SigningKey::open_or_create } else { SigningKey::open };
    let key = open_key(args.keys.as_deref())?;
    // A trial signature reveals an expired or locked key now, not an hour later.
    key.sign(&root.join("Cargo.toml"))?;

    let dir = out.with_added_extension("unfinished");
    let removal = if dir.exists() { fs::remove_dir_all(&dir) } else { Ok(()) };
    removal.and_then(|()| fs::create_dir_all(&dir)).map_err(|error| format!("{}: {error}", dir.display()))?;

    if release_build::first_build_minutes() > 0 {
        println!("The first release takes over an hour on two cores.");
    }
    collection::build(&dir)?;
    // Most stages need only the packages for amd64, so those come first.
    for arch in [Arch::Amd64, Arch::Arm64] {
        dist::build_into(&ReleaseBuild::for_debian_12(arch)?, &dir)?;
        let mut archive = Command::new(root.join("packaging/make-archive"));
        shell::run(archive.arg(&dir).args([VERSION, arch.name()]))?;
        image::build(arch, &dir, &image::path_in(&dir, arch))?;
    }

    let url = args.url.clone().unwrap_or_else(|| format!("file://{}/apt", out.display()));
    repo::build(&dist::packages_in(&dir)?, &key, &url, &dir.join("apt"))?;
    write(&dir.join("compose.yaml"), &read(&root.join("compose.yaml"))?)?;
    write(&dir.join("NOTES.md"), &notes(&read(&root.join("CHANGELOG.md"))?, &commit))?;
    write(&dir.join("rusty-kv.asc"), &key.public()?)?;

    if checkout::commit_without_changes(&root)? != commit {
        return Err("another commit was checked out during the build; run it again".into());
    }
    sign(&dir, &key)?;
    fs::rename(&dir, &out).map_err(|error| format!("{}: {error}", out.display()))?;
    println!("\nrusty-kv {VERSION} is in {}; its apt repository expects to be at {url}", out.display());
    Ok(())
}

/// Locks out other release builds until the returned file is dropped. Releases share their build directories,
/// and each begins by deleting an unfinished one.
fn lock(target_dir: &Path) -> Result<File, String> {
    let path = target_dir.join("release.lock");
    let file = File::create(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err("another `cargo xtask release` is running; wait for it".into()),
        Err(TryLockError::Error(error)) => Err(format!("{}: {error}", path.display())),
    }
}

/// Writes the checksums of all files, and their signature.
fn sign(dir: &Path, key: &SigningKey) -> Result<(), String> {
    let script = "find . -type f -printf '%P\\0' | LC_ALL=C sort -z | xargs -0 sha256sum";
    let checksums = shell::output(Command::new("sh").args(["-c", script]).current_dir(dir))?;
    let file = dir.join(CHECKSUMS);
    write(&file, &checksums)?;
    write(&file.with_extension("asc"), &key.sign(&file)?)
}

/// Returns the release notes: the newest section of the changelog. Its links are rewritten to lead to the
/// manual of `commit`, because the notes are read outside the repository.
fn notes(changelog: &str, commit: &str) -> String {
    let section = changelog.split("\n## ").nth(1).and_then(|section| section.split_once('\n'));
    let mut parts = section.map_or("", |(_, text)| text.trim()).split("](");
    let mut notes = parts.next().unwrap_or_default().to_owned();
    let base = format!("{}/blob/{commit}/", repository());
    for link in parts {
        notes.extend(["](", if link.starts_with("https://") { "" } else { &base }, link]);
    }
    format!("{notes}\n\nBuilt from commit {commit}.\n")
}

/// The repository's URL. In a GitHub workflow it comes from the environment, so that a fork links to itself.
fn repository() -> String {
    match (std::env::var("GITHUB_SERVER_URL"), std::env::var("GITHUB_REPOSITORY")) {
        (Ok(server), Ok(name)) => format!("{server}/{name}"),
        _ => env!("CARGO_PKG_REPOSITORY").into(),
    }
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_runs_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        lock(dir.path()).unwrap().unlock().unwrap();
        let _running = lock(dir.path()).unwrap();
        assert!(lock(dir.path()).unwrap_err().contains("is running"));
    }

    #[test]
    fn notes_are_the_newest_section_with_absolute_links() {
        let changelog = "# Changelog\n\n## 2.0.0\n\n### New\n\n- [A](docs/a.md#b), [C](https://c.example)\n\n## 1.0.0\n\n- Old\n";
        let link = format!("{}/blob/abc/docs/a.md#b", repository());
        assert_eq!(
            notes(changelog, "abc"),
            format!("### New\n\n- [A]({link}), [C](https://c.example)\n\nBuilt from commit abc.\n")
        );
    }
}
