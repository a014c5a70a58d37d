//! Collects the licences of all crates that are built into a program, because their terms require them to be
//! distributed with it.
//!
//! Two kinds of text are left out: those that every Debian system has (Apache), and the GPL where the authors
//! offer another licence as well and that one is chosen. The package's copyright file says which is chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::arch::Arch;
use crate::shell;
use crate::workspace;

/// How the names of licence files begin, in lower case.
const LICENCE_FILE_PREFIXES: [&str; 5] = ["licen", "copying", "notice", "copyright", "unlicense"];
/// Phrases that identify the texts that are left out: Apache 2.0, the GPL and the AGPL.
const OMITTED_LICENCE_MARKERS: [&str; 3] =
    ["Version 2.0, January 2004", "GNU GENERAL PUBLIC LICENSE", "GNU AFFERO GENERAL PUBLIC LICENSE"];

/// The notices for the binary of a workspace crate: each text once, with the crates that it covers.
pub fn of(package: &str, arch: Arch) -> Result<String, String> {
    let tree = [
        "tree",
        "--package",
        package,
        "--all-features",
        "--target",
        arch.triple(),
        "--edges",
        "normal,no-proc-macro",
        "--prefix",
        "none",
        "--format",
        "{p}",
    ];
    let linked_crates: BTreeSet<String> =
        cargo(&tree)?.lines().filter_map(|line| Some(line.split_once(' ')?.0.to_owned())).collect();

    let metadata =
        serde_json::from_str::<Value>(&cargo(&["metadata", "--all-features", "--format-version", "1"])?)
            .map_err(|error| format!("cargo metadata: {error}"))?;
    let mut crates_by_text: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for dependency in metadata["packages"].as_array().into_iter().flatten() {
        let field = |name: &str| dependency[name].as_str();
        let (Some(name), Some(version), Some(manifest)) =
            (field("name"), field("version"), field("manifest_path"))
        else {
            continue;
        };

        let is_third_party = !dependency["source"].is_null();
        if is_third_party && linked_crates.contains(name) {
            for text in texts_below(Path::new(manifest).parent().ok_or("a manifest lies in a directory")?)? {
                crates_by_text.entry(text).or_default().insert(format!("{name} {version}"));
            }
        }
    }

    let paragraph = |(text, crates): (&String, &BTreeSet<String>)| {
        let crates: Vec<&str> = crates.iter().map(String::as_str).collect();
        format!("==== {}\n\n{text}\n", crates.join(", "))
    };
    Ok(crates_by_text.iter().map(paragraph).collect::<Vec<_>>().join("\n"))
}

fn cargo(args: &[&str]) -> Result<String, String> {
    shell::output(workspace::cargo().args(args))
}

/// Reads the licence texts below `dir`, except the omitted ones. The search is recursive, to include the
/// licences of C sources that a crate contains.
fn texts_below(dir: &Path) -> Result<Vec<String>, String> {
    let with_path = |path: &Path, error| format!("{}: {error}", path.display());
    let mut texts = Vec::new();
    let mut dirs: Vec<PathBuf> = vec![dir.to_owned()];

    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(&dir).map_err(|error| with_path(&dir, error))? {
            let path = entry.map_err(|error| with_path(&dir, error))?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
            let is_source = [".rs", ".h", ".py"].iter().any(|suffix| name.ends_with(suffix));
            if path.is_dir() {
                dirs.push(path);
            } else if !is_source && LICENCE_FILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
                let bytes = fs::read(&path).map_err(|error| with_path(&path, error))?;
                texts.push(String::from_utf8_lossy(&bytes).trim().to_owned());
            }
        }
    }

    texts.retain(|text| !OMITTED_LICENCE_MARKERS.iter().any(|words| text.contains(words)));
    Ok(texts)
}
