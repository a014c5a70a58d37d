//! Makes sure that the tag, and every file that names a version, agree with the workspace's version.

use std::path::Path;

use serde_json::Value;

use crate::shell;
use crate::workspace;

/// The files that name the version, each with the text in front of it. The first occurrence of that text
/// counts: in a changelog, the newest entry.
const FILES: [(&str, &str); 5] = [
    ("CHANGELOG.md", "\n## "),
    ("ansible/CHANGELOG.md", "\n## "),
    ("ansible/galaxy.yml", "\nversion: "),
    ("compose.yaml", "-rusty-kv:"),
    ("packaging/deb/changelog", "rusty-kv ("),
];

/// The path of a file, and the version that the file names.
type VersionInFile = (String, String);

pub fn check(root: &Path, version: &str, tag: Option<&str>) -> Result<(), String> {
    compare(version, tag, &[in_files(root)?, of_crates()?].concat())
}

/// Fails with a list of all mismatches, unless `tag` and all `versions` agree with `version`.
fn compare(version: &str, tag: Option<&str>, versions: &[VersionInFile]) -> Result<(), String> {
    let others = versions.iter().filter(|(_, other)| other != version);
    let mut mismatches: Vec<String> = others.map(|(file, other)| format!("{file} has \"{other}\"")).collect();
    let tag = tag.filter(|tag| tag.strip_prefix('v') != Some(version));
    mismatches.extend(tag.map(|tag| format!("the tag is {tag} instead of v{version}")));

    if mismatches.is_empty() {
        return Ok(());
    }
    Err(format!("the version in Cargo.toml is {version}, but:\n  {}", mismatches.join("\n  ")))
}

/// Reads the version from each of `FILES`.
fn in_files(root: &Path) -> Result<Vec<VersionInFile>, String> {
    let in_file = |(file, before): (&str, &str)| {
        Ok((file.to_owned(), version_after(before, &super::read(&root.join(file))?).to_owned()))
    };
    FILES.into_iter().map(in_file).collect()
}

/// Returns the version that follows the first `before` in `text`, or an empty string if there is none.
fn version_after<'a>(before: &str, text: &'a str) -> &'a str {
    let rest = text.split_once(before).map_or("", |(_, rest)| rest);
    // A space does not end the version, so that "1.2.3 (unreleased)" does not pass as 1.2.3.
    rest.split(['\n', ')', '}']).next().unwrap_or_default().trim()
}

/// Returns the manifest and the version of each crate in the workspace.
fn of_crates() -> Result<Vec<VersionInFile>, String> {
    let metadata =
        shell::output(workspace::cargo().args(["metadata", "--no-deps", "--format-version", "1"]))?;
    let metadata: Value =
        serde_json::from_str(&metadata).map_err(|error| format!("cargo metadata: {error}"))?;

    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let crates = metadata["packages"].as_array().into_iter().flatten();
    Ok(crates.map(|package| (text(&package["manifest_path"]), text(&package["version"]))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_disagreement_is_named() {
        let versions = |pairs: [(&str, &str); 2]| pairs.map(|(file, version)| (file.into(), version.into()));
        let same = versions([("a", "1.2.3"), ("b", "1.2.3")]);
        assert_eq!(compare("1.2.3", None, &same), Ok(()));
        assert_eq!(compare("1.2.3", Some("v1.2.3"), &same), Ok(()));
        assert!(compare("1.2.3", Some("1.2.3"), &same).is_err());
        assert_eq!(
            compare("1.2.3", Some("v1.2.4"), &versions([("a", "1.2.3"), ("b", "1.2.30")])).unwrap_err(),
            "the version in Cargo.toml is 1.2.3, but:\n  b has \"1.2.30\"\n  the tag is v1.2.4 instead of v1.2.3"
        );
    }

    #[test]
    fn the_newest_entry_of_a_changelog_counts() {
        assert_eq!(version_after("\n## ", "# Changelog\n\n## Unreleased\n\n## 1.2.3\n"), "Unreleased");
        assert_eq!(version_after("kv (", "kv (1.2.3-rc.1) stable\n\nkv (1.0.0) stable"), "1.2.3-rc.1");
        assert_ne!(version_after("\n## ", "\n## 1.2.3 (unreleased)\n"), "1.2.3");
        assert_eq!(version_after("\nversion: ", "name: cluster\n"), "");
    }

    /// A file that has changed its form would otherwise be noticed only on the day of a release.
    #[test]
    fn each_file_names_a_version() {
        for (file, version) in in_files(&workspace::root()).unwrap() {
            assert!(version == "Unreleased" || version.split('.').count() >= 3, "{file}: {version:?}");
        }
    }
}
