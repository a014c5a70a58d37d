//! `cargo xtask repo`: makes a signed apt repository of the packages in `dist`, for the boards of a home
//! network.
//!
//! - It consists of plain files, so any web server or a memory card can provide it.
//! - It is rebuilt each time from exactly the packages that are in `dist`. The signing key stays the same, so
//!   boards that trust it accept every new version.
//! - Its file `rusty-kv.sources` is all that a board needs: it contains the address and the public key.

use std::env;
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::args::RepoArgs;
use crate::dist;
use crate::packages;
use crate::shell;
use crate::workspace;

const SUITE: &str = "stable";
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
    let key = Key::in_dir(args.keys.clone().map_or_else(keys_of_user, Ok)?)?;

    let notes = repo.with_extension("notes");
    remove(&repo)?;
    remove(&notes)?;
    write(&notes.join("conf/distributions"), DISTRIBUTIONS)?;
    let mut include = Command::new("reprepro");
    include.env("GNUPGHOME", &key.dir).arg("--basedir").arg(&notes).arg("--outdir").arg(&repo);
    shell::run(include.args(["includedeb", SUITE]).args(&packages))?;
    // These files would only be needed to add packages later.
    remove(&notes)?;

    let public = key.public()?;
    let sources = sources(&url, &public);
    write(&repo.join("rusty-kv.asc"), &public)?;
    write(&repo.join("rusty-kv.sources"), &sources)?;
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

/// Unlike build products, the key must survive a `cargo clean`, because boards trust no other key.
fn keys_of_user() -> Result<PathBuf, String> {
    let absolute = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let config = absolute("XDG_CONFIG_HOME").or_else(|| absolute("HOME").map(|home| home.join(".config")));
    config
        .map(|config| config.join("rusty-kv/repo-key"))
        .ok_or_else(|| "there is no home directory; say where the key is with --keys".into())
}

fn sources(url: &str, public_key: &str) -> String {
    // In this format an empty line within a value is written as a dot.
    let key: String =
        public_key.lines().map(|line| format!(" {}\n", if line.is_empty() { "." } else { line })).collect();
    format!("Types: deb\nURIs: {url}\nSuites: {SUITE}\nComponents: main\nSigned-By:\n{key}")
}

fn remove(dir: &Path) -> Result<(), String> {
    let removed = if dir.exists() { fs::remove_dir_all(dir) } else { Ok(()) };
    removed.map_err(|error| format!("{}: {error}", dir.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    let dir = path.parent().expect("files lie in directories");
    fs::create_dir_all(dir)
        .and_then(|()| fs::write(path, text))
        .map_err(|error| format!("{}: {error}", path.display()))
}

/// The signing key. It has no passphrase, so anybody who can read its directory can sign.
struct Key {
    dir: PathBuf,
}

impl Key {
    /// Opens the key in this directory, or creates it if there is none.
    fn in_dir(dir: PathBuf) -> Result<Key, String> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&dir)
            .map_err(|error| format!("{}: {error}", dir.display()))?;
        let key = Key { dir };
        if key.gpg(&["--list-secret-keys", "--with-colons"])?.is_empty() {
            println!("making a key to sign with, in {}: keep it, boards trust no other", key.dir.display());
            key.gpg(&[
                "--passphrase",
                "",
                "--quick-generate-key",
                "rusty-kv packages",
                "ed25519",
                "sign",
                "never",
            ])?;
        }
        Ok(key)
    }

    fn public(&self) -> Result<String, String> {
        self.gpg(&["--armor", "--export"])
    }

    fn gpg(&self, args: &[&str]) -> Result<String, String> {
        shell::output(
            Command::new("gpg").arg("--homedir").arg(&self.dir).args(["--batch", "--quiet"]).args(args),
        )
    }
}

impl Drop for Key {
    /// Stops the agent that gpg leaves running.
    fn drop(&mut self) {
        let _ = Command::new("gpgconf").arg("--homedir").arg(&self.dir).args(["--kill", "all"]).status();
    }
}
