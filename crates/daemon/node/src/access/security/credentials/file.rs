//! Stores a node's credentials in the file `papers.toml` in its data directory.
//!
//! Invariants:
//! - the file is replaced through a temporary file, a sync, a rename and a sync of the directory, so that a
//!   power cut leaves either the old credentials or the new ones;
//! - only the user that the node runs as can read the file. If others can, for example because it was copied,
//!   it is made private again and the log reports it. The node does not refuse to start, because nobody may
//!   be near the board to fix it;
//! - a damaged bit does not lock the node out, see [`trust::credentials_file`];
//! - `Debug` shows no key.

use std::{fmt, fs, io, os::unix::fs::PermissionsExt as _, path::Path};

use atomic_file::{FileSync, Options, replace_file};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use serde::{Deserialize, Serialize};
use trust::{
    Credentials,
    credentials_file::{contents, intact_copy, with_copy},
};

/// The size limit for reading. This program never writes a larger file.
const FILE_MAX_BYTES: u64 = 64 << 10;
const MODE: u32 = 0o600;
/// Permission bits of the group and of all others.
const GROUP_AND_OTHERS: u32 = 0o077;
const PREAMBLE: &str =
    "# This node's key and certificate. They never leave the board; whoever copies them is this node.\n";

/// The credentials that prove this node's identity.
#[derive(Clone)]
pub struct NodeCredentials {
    pub tls: Credentials,
    /// The id of the cluster that the node belongs to or is joining.
    pub formed_id: [u8; 16],
    /// Cluster time when these credentials were written.
    pub time_s: u64,
    /// The data that the cluster's founder still has to write to the log; `None` on all other nodes.
    pub founding: Option<FounderKeys>,
}

/// The authority's key and the wanted number of voters, with which a node has created a cluster.
#[derive(Clone)]
pub struct FounderKeys {
    /// The authority's key, PKCS#8.
    pub authority_key: Vec<u8>,
    pub voters: u8,
}

#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("{path}: {error}")]
    File { path: String, error: io::Error },
    #[error("{path} is damaged: {why}. {advice}", advice = storage::DAMAGE_ADVICE)]
    Damaged { path: String, why: String },
    #[error(transparent)]
    Trust(#[from] trust::Error),
}

/// The layout of the file. Binary values are in Base64.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct OnDisk {
    format: u32,
    formed_id: String,
    time_s: u64,
    key: String,
    leaf: String,
    authorities: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    founding: Option<FoundingOnDisk>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FoundingOnDisk {
    authority_key: String,
    voters: u8,
}

const FORMAT: u32 = 1;

impl NodeCredentials {
    /// Reads the credentials, and repairs the file and its permissions; `None` if there is no such file.
    pub fn read(path: &Path) -> Result<Option<NodeCredentials>, CredentialsError> {
        let Some(stored) = read_text(path)? else { return Ok(None) };

        let meta = fs::metadata(path).map_err(|error| file_error(path, error))?;
        if meta.permissions().mode() & GROUP_AND_OTHERS != 0 {
            fs::set_permissions(path, fs::Permissions::from_mode(MODE))
                .map_err(|error| file_error(path, error))?;
            log::warn!(
                path:% = path.display();
                "its key was readable by other users; the permissions are fixed now. If someone may have \
                 read it: `rusty-kv ca rotate`, and its --finish at once"
            );
        }

        if let Some(intact) = intact_copy(&stored).map(|text| with_copy(&text))
            && stored != intact
        {
            let is_repaired = replace(path, intact.as_bytes()).is_ok();
            log::warn!(path:% = path.display(), is_repaired; "the credentials were changed or damaged; using their copy");
        }
        NodeCredentials::parse(&stored, path).map(Some)
    }

    /// Like `read`, but repairs nothing.
    pub fn read_only(path: &Path) -> Result<Option<NodeCredentials>, CredentialsError> {
        read_text(path)?.map(|stored| NodeCredentials::parse(&stored, path)).transpose()
    }

    fn parse(stored: &str, path: &Path) -> Result<NodeCredentials, CredentialsError> {
        let disk: OnDisk =
            toml::from_str(&contents(stored)).map_err(|error| damaged(path, error.message()))?;
        if disk.format != FORMAT {
            return Err(damaged(path, "it is of a later version of this program"));
        }

        let decode = |text: &String| BASE64.decode(text).map_err(|error| damaged(path, &error.to_string()));
        let founding = disk.founding.as_ref().map(|founding| {
            Ok::<_, CredentialsError>(FounderKeys {
                authority_key: decode(&founding.authority_key)?,
                voters: founding.voters,
            })
        });
        Ok(NodeCredentials {
            tls: Credentials {
                leaf: decode(&disk.leaf)?,
                key: decode(&disk.key)?,
                authorities: disk.authorities.iter().map(decode).collect::<Result<_, _>>()?,
            },
            formed_id: decode(&disk.formed_id)?
                .try_into()
                .map_err(|_| damaged(path, "its cluster id is invalid"))?,
            time_s: disk.time_s,
            founding: founding.transpose()?,
        })
    }

    /// Replaces the file atomically and durably.
    pub fn write(&self, path: &Path) -> Result<(), CredentialsError> {
        replace(path, self.to_text().as_bytes()).map_err(|error| file_error(path, error))
    }

    /// Returns the contents of the file.
    pub fn to_text(&self) -> String {
        let encode = |bytes: &Vec<u8>| BASE64.encode(bytes);
        let disk = OnDisk {
            format: FORMAT,
            formed_id: BASE64.encode(self.formed_id),
            time_s: self.time_s,
            key: encode(&self.tls.key),
            leaf: encode(&self.tls.leaf),
            authorities: self.tls.authorities.iter().map(encode).collect(),
            founding: self.founding.as_ref().map(|founding| FoundingOnDisk {
                authority_key: encode(&founding.authority_key),
                voters: founding.voters,
            }),
        };

        let body = toml::to_string(&disk).expect("credentials always serialize");
        with_copy(&format!("{PREAMBLE}{body}"))
    }
}

impl fmt::Debug for NodeCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeCredentials")
            .field("time_s", &self.time_s)
            .field("founding", &self.founding.is_some())
            .finish_non_exhaustive()
    }
}

/// Reads the file, whatever bytes it has; `None` if it is missing.
fn read_text(path: &Path) -> Result<Option<String>, CredentialsError> {
    let meta = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result.map_err(|error| file_error(path, error))?,
    };
    if meta.len() > FILE_MAX_BYTES {
        return Err(damaged(path, "it is far too large"));
    }

    let stored = fs::read(path).map_err(|error| file_error(path, error))?;
    Ok(Some(String::from_utf8_lossy(&stored).into_owned()))
}

fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let options = Options {
        temporary: &temporary,
        mode: MODE,
        owner: None,
        sync_file: FileSync::All,
        sync_directory: true,
    };
    Ok(replace_file(path, bytes, options)?)
}

fn file_error(path: &Path, error: io::Error) -> CredentialsError {
    CredentialsError::File { path: path.display().to_string(), error }
}

fn damaged(path: &Path, why: &str) -> CredentialsError {
    CredentialsError::Damaged { path: path.display().to_string(), why: why.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_single_bit_changes_the_credentials() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("papers.toml");
        let tls = Credentials { leaf: vec![1; 9], key: vec![2; 9], authorities: vec![vec![3; 9]] };
        NodeCredentials { tls, formed_id: [4; 16], time_s: 5, founding: None }.write(&path).unwrap();
        let intact = fs::read(&path).unwrap();
        assert!(toml::from_slice::<OnDisk>(&intact).is_ok(), "as older versions read it");

        for at in 0..intact.len() {
            let mut bytes = intact.clone();
            bytes[at] ^= 1 << (at % 8);
            fs::write(&path, bytes).unwrap();

            let read =
                NodeCredentials::read(&path).unwrap_or_else(|error| panic!("byte {at}: {error}")).unwrap();
            let Credentials { leaf, key, authorities } = &read.tls;
            let is_same = *leaf == [1; 9] && *key == [2; 9] && *authorities == [[3; 9]];
            assert!(is_same && read.formed_id == [4; 16] && read.time_s == 5, "byte {at}");
        }
    }
}
