//! The key that signs the apt repository and a release's checksums, in a GnuPG home directory.

use std::env;
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::shell;

pub struct SigningKey {
    dir: PathBuf,
}

impl SigningKey {
    /// Opens the key in `dir`, or in the user's default directory if `dir` is `None`.
    pub fn open(dir: Option<&Path>) -> Result<SigningKey, String> {
        let key = SigningKey::at(dir)?;
        if !key.dir.is_dir() || key.fingerprints()?.is_empty() {
            return Err(format!(
                "there is no signing key in {}; name its directory with --keys, or create one with --new-key",
                key.dir.display()
            ));
        }
        Ok(key)
    }

    /// Like [`open`](Self::open), but creates a missing key. It has no passphrase, so anybody who can read its
    /// directory can sign.
    pub fn open_or_create(dir: Option<&Path>) -> Result<SigningKey, String> {
        let key = SigningKey::at(dir)?;
        let result = fs::DirBuilder::new().recursive(true).mode(0o700).create(&key.dir);
        result.map_err(|error| format!("{}: {error}", key.dir.display()))?;

        if key.fingerprints()?.is_empty() {
            println!("making a key to sign with, in {}: keep it, boards trust no other", key.dir.display());
            let generate = ["--quick-generate-key", "rusty-kv packages", "ed25519", "sign", "never"];
            shell::output(key.gpg().args(["--passphrase", ""]).args(generate))?;
        }
        Ok(key)
    }

    /// Chooses the directory, without checking that it contains a key.
    fn at(dir: Option<&Path>) -> Result<SigningKey, String> {
        Ok(SigningKey { dir: dir.map_or_else(default_dir, |dir| Ok(dir.to_owned()))? })
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Exports the public key in ASCII armor. Other people's keys in the directory are left out, because
    /// boards would trust them too.
    pub fn public(&self) -> Result<String, String> {
        shell::output(self.gpg().args(["--armor", "--export"]).args(self.fingerprints()?))
    }

    /// Returns a detached signature of the file, in ASCII armor.
    pub fn sign(&self, file: &Path) -> Result<String, String> {
        let signature =
            shell::output(self.gpg().args(["--armor", "--output", "-", "--detach-sign"]).arg(file));

        // gpg reports an expired key as "No secret key".
        let list = format!("gpg --homedir {} --list-keys", self.dir.display());
        signature
            .map_err(|error| format!("{error}\nIf the key has expired or is revoked, `{list}` shows it."))
    }

    /// Returns the fingerprints of all secret keys in the directory, including expired ones.
    fn fingerprints(&self) -> Result<Vec<String>, String> {
        let listing = shell::output(self.gpg().args(["--list-secret-keys", "--with-colons"]))?;
        let fingerprint = |line: &str| Some(line.strip_prefix("fpr:")?.trim_matches(':').to_owned());
        Ok(listing.lines().filter_map(fingerprint).collect())
    }

    fn gpg(&self) -> Command {
        let mut gpg = Command::new("gpg");
        gpg.arg("--homedir").arg(&self.dir).args(["--batch", "--quiet"]);
        gpg
    }
}

impl Drop for SigningKey {
    /// Stops the agent that gpg leaves running.
    fn drop(&mut self) {
        let _ = Command::new("gpgconf").arg("--homedir").arg(&self.dir).args(["--kill", "all"]).status();
    }
}

/// The key's default directory, in the user's configuration. Unlike build products, the key must survive a
/// `cargo clean`, because boards trust no other key.
fn default_dir() -> Result<PathBuf, String> {
    let absolute = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let config = absolute("XDG_CONFIG_HOME").or_else(|| absolute("HOME").map(|home| home.join(".config")));
    config
        .map(|config| config.join("rusty-kv/repo-key"))
        .ok_or_else(|| "there is no home directory; say where the key is with --keys".into())
}
