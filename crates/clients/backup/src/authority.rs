//! The private keys of a closed cluster's certificate authorities, in a file of their own. Only `--authority`
//! writes it, because whoever has it can enter the cluster.

use std::{
    fs,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use proto::v1::SavedAuthority;
use serde::{Deserialize, Serialize};

use crate::{logins::Login, manifest::FORMAT, repository::Repository};

use client::{ClusterId, Error, Kind};

pub const FOLDER: &str = "authorities";
/// The format number of a file with logins. Older programs, which would drop the revocations, refuse it.
const FORMAT_LOGINS: u32 = 2;

/// The JSON form of a saved authority.
#[derive(Clone, Serialize, Deserialize)]
struct OnDisk {
    format: u32,
    cluster: String,
    /// Cluster time, in seconds since 1970.
    time_s: u64,
    /// The authority's certificate (X.509, DER), in base64.
    certificate: String,
    /// The authority's private key (PKCS#8), in base64.
    key: String,
    /// The certificates of the HTTPS authority, ending with the root; empty if there was no such authority.
    https_certificate: String,
    https_key: String,
    /// The cluster's logins, including the revoked ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    logins: Vec<Login>,
    /// BLAKE3 of this object with an empty hash. One wrong digit in the time could end all logins.
    hash: String,
}

impl OnDisk {
    fn with_hash(self) -> OnDisk {
        let without_hash = OnDisk { hash: String::new(), ..self };
        let bytes = serde_json::to_vec(&without_hash).expect("our own types are JSON");
        OnDisk { hash: blake3::hash(&bytes).to_string(), ..without_hash }
    }
}

/// Returns the file's path relative to the backup's folder. `id` is the cluster id in the certificates.
fn path(id: &[u8]) -> PathBuf {
    Path::new(FOLDER).join(format!("{}.json", hex::encode(id)))
}

/// Writes the file, which replaces that of an earlier backup of the same cluster. Returns its path.
pub fn write(repository: &Repository, saved: &SavedAuthority) -> Result<PathBuf, Error> {
    let id = trust::Authority::from_der(&saved.certificate, &saved.key)
        .map_err(|why| {
            Error::new(Kind::Verification, format!("the node returned an invalid authority: {why}"), "")
        })?
        .cluster_id();

    let disk = OnDisk {
        format: if saved.logins.is_empty() { FORMAT } else { FORMAT_LOGINS },
        cluster: saved.cluster_name.clone(),
        time_s: saved.time_s,
        certificate: STANDARD.encode(&saved.certificate),
        key: STANDARD.encode(&saved.key),
        https_certificate: STANDARD.encode(&saved.https_certificate),
        https_key: STANDARD.encode(&saved.https_key),
        logins: saved.logins.iter().map(Login::from).collect(),
        hash: String::new(),
    };
    let bytes = serde_json::to_vec_pretty(&disk.with_hash()).expect("our own types are JSON");
    repository.replace(&path(&id), &bytes)
}

/// Returns the path of this cluster's file if the authority in it has been replaced; `None` if that is still
/// in use, or cannot be read. `is_in_use` gets the hash of the saved certificate.
pub fn outdated(dir: &Path, id: ClusterId, is_in_use: impl Fn(&[u8]) -> bool) -> Option<PathBuf> {
    let file = dir.join(path(&id.0));
    let saved = decode(&fs::read(&file).ok()?).ok()?;
    (!is_in_use(&trust::hash_of(&saved.certificate))).then_some(file)
}

/// Returns the path and contents of each intact file that has an HTTPS authority.
pub fn with_https(dir: &Path) -> Vec<(PathBuf, SavedAuthority)> {
    let files = fs::read_dir(dir.join(FOLDER)).into_iter().flatten().flatten().map(|entry| entry.path());
    let saved = files.filter_map(|file| read(&file).ok().map(|saved| (file, saved)));
    saved.filter(|(_, saved)| !saved.https_key.is_empty()).collect()
}

/// Reads a saved authority, and verifies its hash.
pub fn read(file: &Path) -> Result<SavedAuthority, Error> {
    let bytes =
        fs::read(file).map_err(|error| Error::file(format!("cannot read {}", file.display()), error))?;
    decode(&bytes).map_err(|why| {
        let message = format!("{} contains no valid authority: {why}", file.display());
        Error::new(Kind::Verification, message, "name a file in DIR/authorities of a backup")
    })
}

fn decode(bytes: &[u8]) -> Result<SavedAuthority, String> {
    let disk: OnDisk = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    if ![FORMAT, FORMAT_LOGINS].contains(&disk.format) {
        return Err(format!("it has format {}, which requires a newer version", disk.format));
    }
    if disk.clone().with_hash().hash != disk.hash {
        return Err("it is damaged".into());
    }

    let bytes = |text: &String| STANDARD.decode(text).map_err(|error| error.to_string());
    Ok(SavedAuthority {
        time_s: disk.time_s,
        certificate: bytes(&disk.certificate)?.into(),
        key: bytes(&disk.key)?.into(),
        https_certificate: bytes(&disk.https_certificate)?.into(),
        https_key: bytes(&disk.https_key)?.into(),
        logins: disk.logins.iter().map(Login::to_wire).collect(),
        cluster_name: disk.cluster,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_changed_digit_is_damage() {
        let disk = OnDisk {
            format: FORMAT,
            cluster: "home".into(),
            time_s: 1_797_724_800,
            certificate: STANDARD.encode([1; 9]),
            key: STANDARD.encode([2; 9]),
            https_certificate: String::new(),
            https_key: String::new(),
            logins: Vec::new(),
            hash: String::new(),
        };
        let text = serde_json::to_string_pretty(&disk.with_hash()).unwrap();

        let saved = decode(text.as_bytes()).unwrap();
        assert_eq!(
            (&saved.cluster_name[..], saved.time_s, &saved.key[..]),
            ("home", 1_797_724_800, &[2; 9][..])
        );
        assert_eq!(decode(text.replace("1797724800", "2797724800").as_bytes()).unwrap_err(), "it is damaged");
    }
}
