//! Resolves a mirror's destination in rclone's configuration, through remotes that wrap others, such as
//! `crypt` and `alias`. Does no I/O.

use std::{collections::HashMap, path::PathBuf};

/// The most remotes that are followed, because they can refer to each other in a circle.
const WRAPPERS_MAX: usize = 16;
/// rclone stores a password in base64, after a nonce of this size.
const NONCE_BYTES: usize = 16;
/// Anybody can try all passwords that are shorter than this.
const PASSWORD_MIN_BYTES: usize = 5;
const PASSWORD_ADVISED_BYTES: usize = 8;

/// The output of `rclone config dump`: the settings of each remote, by its name.
pub type Remotes = HashMap<String, HashMap<String, String>>;

/// The protocol of a file server, where a file is visible under its name while it is being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileServer {
    Sftp,
    Smb,
    Ftp,
}

/// The facts about a destination that affect how a mirror treats it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Destination {
    /// Where the files end up, if that is on this machine.
    pub local_folder: Option<PathBuf>,
    /// The name of a `crypt` remote with a *weak key*, which anybody has or can find by trying all.
    pub weak_remote: Option<String>,
    /// The name of a `crypt` remote whose password is longer than that, but may be guessed.
    pub short_password_remote: Option<String>,
    /// The protocol of the innermost remote; `None` if that is no file server.
    pub file_server: Option<FileServer>,
}

impl Destination {
    /// Follows `to`, a `REMOTE:PATH` or a local path, to the place where the files are stored.
    pub fn of(to: &str, remotes: &Remotes) -> Destination {
        let mut destination = Destination::default();
        let mut to = to.to_owned();
        for _ in 0..WRAPPERS_MAX {
            let Some((remote, path)) = split_remote(&to) else {
                destination.local_folder = Some(to.into());
                break;
            };

            // The parameters of a connection string override the configuration.
            let (name, parameters) = remote.split_once(',').unwrap_or((remote, ""));
            let setting = |key: &str| {
                parameter(parameters, key).or_else(|| Some(remotes.get(name)?.get(key)?.as_str()))
            };
            let backend = name.strip_prefix(':').or_else(|| setting("type"));
            destination.file_server = match backend {
                Some("sftp") => Some(FileServer::Sftp),
                Some("smb") => Some(FileServer::Smb),
                Some("ftp") => Some(FileServer::Ftp),
                _ => None,
            };
            if backend == Some("crypt") {
                match secret_bytes(setting("password"), setting("password2")) {
                    Some(..PASSWORD_MIN_BYTES) => destination.weak_remote = Some(name.into()),
                    Some(PASSWORD_MIN_BYTES..PASSWORD_ADVISED_BYTES) => {
                        destination.short_password_remote = Some(name.into());
                    }
                    _ => {}
                }
            }

            to = if backend == Some("local") {
                path.into()
            } else if let Some(wrapped) = setting("remote") {
                join(wrapped, path)
            } else {
                break;
            };
        }
        destination
    }
}

/// Splits `REMOTE:PATH` into the remote's name with its parameters, and the path. Returns `None` for a local
/// path.
pub fn split_remote(to: &str) -> Option<(&str, &str)> {
    let colon = unquoted(to, ':').find(|at| *at > 0)?;
    let name = to[..colon].split(',').next()?;
    (!name.contains('/')).then(|| (&to[..colon], &to[colon + 1..]))
}

/// Returns the value of `key` in the parameters of a connection string, such as
/// `remote='away:photos',suffix=none`.
fn parameter<'a>(parameters: &'a str, key: &str) -> Option<&'a str> {
    let mut start = 0;
    for end in unquoted(parameters, ',').chain([parameters.len()]) {
        match parameters[start..end].split_once('=') {
            Some((name, value)) if name == key => return Some(value.trim_matches(['\'', '"'])),
            _ => start = end + 1,
        }
    }
    None
}

/// Returns the byte offsets at which `wanted` occurs outside of quotes.
fn unquoted(text: &str, wanted: char) -> impl Iterator<Item = usize> {
    let mut quote = None;
    text.char_indices().filter_map(move |(at, letter)| {
        if quote == Some(letter) {
            quote = None;
        } else if quote.is_none() && matches!(letter, '\'' | '"') {
            quote = Some(letter);
        }
        (quote.is_none() && letter == wanted).then_some(at)
    })
}

/// Appends `path` to a destination, with a slash unless that ends in one or is a bare `REMOTE:`.
pub fn join(to: &str, path: &str) -> String {
    let is_root = split_remote(to).is_some() && to.ends_with(':');
    if is_root || to.ends_with('/') { format!("{to}{path}") } else { format!("{to}/{path}") }
}

/// Returns from how many secret bytes `crypt` derives its key, given its stored password and salt. `None`
/// means that rclone has no usable password in these settings.
///
/// A long password can leave few: without `--obscure`, rclone takes 22 or more letters for the stored form,
/// and most of them for the nonce.
fn secret_bytes(password: Option<&str>, salt: Option<&str>) -> Option<usize> {
    let decoded_bytes = |stored: &str| (stored.len() * 6 / 8).checked_sub(NONCE_BYTES);
    match password.and_then(decoded_bytes)? {
        // The key of an empty password is all zeros, whatever the salt.
        0 => Some(0),
        bytes => Some(bytes + salt.and_then(decoded_bytes).unwrap_or(0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn destination(to: &str, password_letters: usize) -> Destination {
        let remotes = serde_json::json!({
            "outer": {"type": "alias", "remote": "secret:"},
            "secret": {"type": "crypt", "remote": "disk:/mnt/usb", "password": "x".repeat(password_letters)},
            "disk": {"type": "local"},
            "circle": {"type": "alias", "remote": "circle:"},
        });
        Destination::of(to, &serde_json::from_value(remotes).unwrap())
    }

    #[test]
    fn weak_key_and_local_folder_are_found_behind_wrappers() {
        let secret = || Some("secret".to_owned());
        let findings = [22, 27, 28, 31, 32]
            .map(|letters| destination("outer:cams", letters))
            .map(|found| (found.weak_remote, found.short_password_remote));
        assert_eq!(
            findings,
            [(secret(), None), (secret(), None), (None, secret()), (None, secret()), (None, None)]
        );
        assert_eq!(destination("outer:cams", 32).local_folder, Some("/mnt/usb/cams".into()));
        assert_eq!(destination(":local:/mnt/usb", 32).local_folder, Some("/mnt/usb".into()));
        assert_eq!(destination("circle:", 22), Destination::default());
        assert_eq!(destination("unknown:", 22), Destination::default());
    }

    #[test]
    fn salt_helps_only_a_password_that_is_not_empty() {
        let is_weak = |password_letters, salt_letters| {
            let [password, salt] = [password_letters, salt_letters].map(|letters| "x".repeat(letters));
            let to = format!(":crypt,remote=/mnt,password={password},password2={salt}:");
            Destination::of(&to, &Remotes::new()).weak_remote.is_some()
        };
        assert_eq!([is_weak(22, 40), is_weak(23, 22), is_weak(23, 40)], [true, true, false]);
    }

    #[test]
    fn a_connection_string_leads_to_another_place() {
        let remotes = serde_json::from_value(serde_json::json!({
            "away": {"type": "sftp"},
            "offsite": {"type": "crypt", "remote": "/mnt/cams"},
            "photos": {"type": "alias", "remote": "offsite,remote='away:a,b/photos/':"},
        }))
        .unwrap();
        assert_eq!(
            Destination::of("photos:", &remotes),
            Destination { file_server: Some(FileServer::Sftp), ..Destination::default() }
        );
        assert_eq!(Destination::of("offsite:", &remotes).file_server, None);
    }

    #[test]
    fn file_servers_are_recognized_by_their_backend() {
        for (backend, expected) in [
            ("sftp", Some(FileServer::Sftp)),
            ("smb", Some(FileServer::Smb)),
            ("ftp", Some(FileServer::Ftp)),
            ("s3", None),
        ] {
            let remotes: Remotes = serde_json::from_value(serde_json::json!({
                "away": {"type": backend},
                "offsite": {"type": "crypt", "remote": "away:cams"},
            }))
            .unwrap();
            let connection_string = format!(":{backend},host=nas:cams");
            for to in ["away:cams", "offsite:", connection_string.as_str()] {
                assert_eq!(Destination::of(to, &remotes).file_server, expected, "{backend}: {to}");
            }
        }
    }
}
