//! `backup --list DIR KEY`: which backups have which version of a file.

use std::path::{Path, PathBuf};

use tokio::task::spawn_blocking;

use super::json::BackupVersion;
use crate::{
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        program::program,
        quote::quote,
        text::{clean, size, table, timestamp},
    },
};
use backup::{
    record::{content_hash, size_of},
    repository::{OpenMode, Repository},
    versions::{KeyVersion, version_of},
};
use client::Error;

/// Digits of a hash that distinguish the versions of one file.
const VERSION_DIGITS: usize = 8;

/// Prints the key's version in each backup, and how to restore one.
pub async fn list(dir: PathBuf, key: Vec<u8>, console: &Console) -> Result<Exit, Error> {
    let shown_dir = quote(&dir.display().to_string());
    let shown_key = escape(&key);
    let result = spawn_blocking(move || read_versions(&dir, &key)).await;
    let (versions, warnings) = result.expect("reading files does not panic")?;

    warnings.iter().for_each(|warning| console.warn(warning));
    if console.is_json() {
        versions.iter().try_for_each(|version| console.object(version))?;
    } else if !versions.is_empty() {
        let head = ["NUMBER", "TIME", "VERSION", "SIZE", "WRITTEN", "STATE"];
        console.data(table(head, versions.iter().map(row).collect()).as_bytes())?;
    }

    if versions.iter().all(|version| version.state != "saved") {
        return Ok(console.no(
            "absent",
            &format!("no backup has a copy of the key {shown_key}; this takes a whole key, no prefix"),
        ));
    }
    console.message(&format!(
        "to get a version back: `{program} restore {shown_dir} --number NUMBER --prefix {}`; --overwrite replaces \
         the present one",
        quote(&shown_key),
        program = program()
    ));
    Ok(Exit::Done)
}

/// Returns the key's version in each backup whose prefix covers it, oldest first, and a warning for each
/// unreadable backup.
fn read_versions(dir: &Path, key: &[u8]) -> Result<(Vec<BackupVersion>, Vec<String>), Error> {
    let repository = Repository::open(dir, OpenMode::Read)?;
    let mut versions = Vec::new();
    let mut warnings = Vec::new();

    for name in repository.manifests()? {
        let manifest = match repository.manifest(&name)? {
            Ok(manifest) if key.starts_with(&manifest.prefix()) => manifest,
            Ok(_) => continue,
            Err(why) => {
                warnings.push(format!("backup {} cannot be used: {why}", name.number));
                continue;
            }
        };

        let (state, record) = match version_of(&repository, &manifest, key) {
            KeyVersion::Saved(record) => ("saved", Some(record)),
            KeyVersion::Unsaved(record) => ("unsaved", Some(record)),
            KeyVersion::Absent => ("absent", None),
            KeyVersion::Damaged => ("damaged", None),
        };
        let written = record.as_ref().and_then(|record| record.written).filter(|written| written.certain);
        versions.push(BackupVersion {
            number: name.number,
            time: manifest.time,
            cluster_id: manifest.cluster_id,
            state,
            size: record.as_ref().map(size_of),
            hash: record.as_ref().map(|record| content_hash(record).to_hex().to_string()),
            written: written.map(|written| timestamp(written.ms)),
        });
    }

    Ok((versions, warnings))
}

fn row(version: &BackupVersion) -> [String; 6] {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
    [
        version.number.to_string(),
        clean(&version.time),
        or_dash(version.hash.as_ref().map(|hash| hash[..VERSION_DIGITS].into())),
        or_dash(version.size.map(size)),
        or_dash(version.written.clone()),
        version.state.into(),
    ]
}
