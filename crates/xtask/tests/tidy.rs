//! Checks the structure of the repository: which crate may depend on which, and which words no file may
//! contain.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Each crate with all workspace crates that it may use. A line names only crates of the lines above it, so
/// the dependencies cannot form a cycle.
const ARROWS: &[(&str, &[&str])] = &[
    ("raft", &[]),
    ("storage", &["raft"]),
    ("storage-rocks", &["raft", "storage"]),
    ("replica", &["raft", "storage"]),
    ("proto", &[]),
    ("discovery", &[]),
    ("trust", &[]),
    ("dial", &["trust"]),
    ("client", &["proto", "discovery", "trust", "dial"]),
    ("rusty-kv", &["proto", "discovery", "trust", "dial", "client"]),
    ("config", &["discovery"]),
    ("convert", &["raft", "storage", "replica", "proto", "discovery"]),
    ("credentials", &["raft", "proto", "trust", "convert"]),
    ("web", &[]),
    ("thumbnails", &[]),
    (
        "node",
        &[
            "raft",
            "storage",
            "replica",
            "proto",
            "discovery",
            "trust",
            "dial",
            "config",
            "convert",
            "credentials",
            "thumbnails",
        ],
    ),
    ("api-http", &["raft", "storage", "replica", "proto", "config", "convert", "web", "thumbnails", "node"]),
    ("api-ftp", &["raft", "storage", "replica", "proto", "node", "api-http"]),
    (
        "rusty-kvd",
        &[
            "raft",
            "storage",
            "storage-rocks",
            "replica",
            "discovery",
            "config",
            "thumbnails",
            "node",
            "api-http",
            "api-ftp",
        ],
    ),
    ("programs", &["rusty-kv", "rusty-kvd"]),
    ("xtask", &[]),
    ("check", &[]),
    ("sim", &["raft", "storage", "replica", "check"]),
    (
        "fuzz",
        &[
            "raft",
            "storage",
            "replica",
            "proto",
            "discovery",
            "trust",
            "client",
            "config",
            "convert",
            "credentials",
            "web",
        ],
    ),
    ("rigs", &["proto", "discovery", "trust", "dial", "client", "check"]),
];

/// Crates that may not use any other crate, whether from the workspace or not.
const ALONE: &[&str] = &["raft", "xtask", "check"];
/// An exception for a third-party checker, with which the tests compare our own.
const SECOND_OPINION: (&str, &str) = ("check", "stateright");

/// Only the outer crates use asynchronous IO, so that the simulator can run the code that keeps data safe.
const MAY_USE_TOKIO: &[&str] =
    &["node", "api-http", "api-ftp", "rusty-kvd", "rusty-kv", "client", "discovery", "dial", "rigs"];
const MAY_USE_TONIC: &[&str] =
    &["node", "api-http", "api-ftp", "rusty-kv", "client", "discovery", "dial", "rigs", "proto"];

#[test]
fn arrows_between_crates_point_one_way() {
    for (place, (name, uses)) in ARROWS.iter().enumerate() {
        for used in *uses {
            assert!(
                ARROWS[..place].iter().any(|(above, _)| above == used),
                "{name} -> {used} points downward in the table"
            );
        }
    }
    let manifests = manifests();
    for name in manifests.keys() {
        assert!(
            ARROWS.iter().any(|(known, _)| known == name),
            "{name} is a new crate: give it a line in this table"
        );
    }
    for (name, allowed) in ARROWS {
        let manifest = manifests.get(*name).unwrap_or_else(|| panic!("{name} is gone: remove its line"));
        for used in &manifest.dependencies {
            let known = ARROWS.iter().any(|(known, _)| known == used);
            assert!(
                !known || allowed.contains(&used.as_str()),
                "{name} must not use {used} ({})",
                manifest.path.display()
            );
        }
    }
}

#[test]
fn the_core_and_the_tools_stand_alone_and_async_io_stays_at_the_rim() {
    for (name, manifest) in manifests() {
        let allowed = |rule: &[&str]| rule.contains(&name.as_str());
        for used in &manifest.dependencies {
            let where_ = manifest.path.display();
            let second_opinion = (name.as_str(), used.as_str()) == SECOND_OPINION;
            assert!(
                !allowed(ALONE) || second_opinion,
                "{name} must use no crate, not even {used} ({where_})"
            );
            assert!(
                !used.starts_with("tokio") || allowed(MAY_USE_TOKIO),
                "{name} must not use {used} ({where_})"
            );
            assert!(
                !used.starts_with("tonic") || allowed(MAY_USE_TONIC),
                "{name} must not use {used} ({where_})"
            );
        }
    }
}

#[test]
fn binaries_are_built_without_test_features() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    assert!(manifest.contains("\ndefault-members = [\"crates/programs\"]\n"));
    for (name, manifest) in manifests() {
        assert!(!manifest.default_features.contains("planted"), "{name}'s default features plant a fault");
    }
}

#[test]
fn the_packages_tell_of_the_version_that_they_have() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let version =
        manifest.lines().find_map(|line| line.strip_prefix("version = ")).unwrap().trim_matches('"');
    let changelog = fs::read_to_string(root().join("packaging/deb/changelog")).unwrap();
    assert!(
        changelog.starts_with(&format!("rusty-kv ({version}) ")),
        "packaging/deb/changelog needs an entry for {version}"
    );
}

/// Ignored tests may exist only in `tests/e2e`, where a stage runs them, or in a file that runs them itself
/// by name, in a separate process.
#[test]
fn no_test_is_left_out_for_good() {
    let mark = ["#[", "ignore"].concat();
    for (path, text) in texts() {
        let runs_its_own = text.contains("--ignored");
        if path.extension().is_some_and(|kind| kind == "rs")
            && !path.starts_with(root().join("tests/e2e"))
            && !runs_its_own
        {
            assert!(!text.contains(&mark), "{}", path.display());
        }
    }
}

#[test]
fn every_story_of_the_rigs_is_run_by_a_stage() {
    let stages = fs::read_to_string(root().join("crates/xtask/src/stage.rs")).unwrap();
    for module in modules(&root().join("tests/e2e/tests"), "main.rs") {
        assert!(stages.contains(&format!("\"{module}::\"")), "no stage runs {module}");
    }
}

/// If one program contains all tests of a package, cargo does not look for other test files.
#[test]
fn every_test_file_belongs_to_its_program() {
    let rigs = root().join("tests/e2e/tests");
    for (folder, list) in [
        (root().join("crates/cli/tests"), "main.rs"),
        (rigs.clone(), "main.rs"),
        (rigs.join("cluster"), "mod.rs"),
        (rigs.join("http"), "mod.rs"),
        (rigs.join("keys"), "mod.rs"),
        (rigs.join("lan"), "mod.rs"),
        (rigs.join("pictures"), "mod.rs"),
    ] {
        let named = fs::read_to_string(folder.join(list)).unwrap();
        for module in modules(&folder, list) {
            let is_named =
                ["mod", "pub mod"].iter().any(|word| named.contains(&format!("\n{word} {module};")));
            assert!(is_named, "{module} is no part of {}", folder.display());
        }
    }
}

/// The files and folders next to the file `list`, which should name them.
fn modules(folder: &Path, list: &str) -> Vec<String> {
    let paths =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).filter(|path| !path.ends_with(list));
    paths.map(|path| path.file_stem().unwrap().to_string_lossy().into_owned()).collect()
}

/// The repository mentions only the project itself. The words are split in two here, so that this file passes
/// its own test.
#[test]
fn no_file_speaks_of_the_places_and_papers_it_was_made_with() {
    let papers =
        [("DESIGN", ".md"), ("DESIGN", " section"), ("SAFETY", ".md"), ("SAFETY", " rule"), ("CLI", ".md")];
    let hosts = [
        ("crates", ".io"),
        ("pypi", ".org"),
        ("npmjs", ".com"),
        ("npmjs", ".org"),
        ("deb.debian", ".org"),
        ("ghcr", ".io"),
        // Addresses of the registry. Without the slash or dot, this is the name of the Debian package.
        ("docker", ".io/"),
        ("/docker", ".io"),
        (".docker", ".io"),
    ];
    let places = [("/wo", "rk/"), ("/ro", "ot/"), ("/home", "/user"), ("/tmp/", "helper")];
    let phrases = [("this ", "session"), ("sub", "agent"), ("coding ", "agent")];
    let forbidden: Vec<String> = papers
        .iter()
        .chain(&hosts)
        .chain(&places)
        .chain(&phrases)
        .map(|(start, end)| format!("{start}{end}"))
        .collect();
    let mut found = Vec::new();
    for (path, text) in texts() {
        for (number, line) in text.lines().enumerate() {
            let named = forbidden
                .iter()
                .find(|word| line.contains(word.as_str()))
                .cloned()
                .or_else(|| issue_number(line));
            found.extend(named.map(|word| format!("{}:{}: {word}", path.display(), number + 1)));
        }
    }
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

/// Finds the word followed by a number, or a number sign in brackets. These refer to a tracker that readers
/// of the file do not have.
fn issue_number(line: &str) -> Option<String> {
    let lower = line.to_lowercase();
    let numbered = |at: usize, word: &str| {
        let behind = lower[at + word.len()..].trim_start().trim_start_matches('#');
        behind.starts_with(|c: char| c.is_ascii_digit())
    };
    let word = "issue";
    let in_words = lower.match_indices(word).any(|(at, _)| numbered(at, word));
    let in_brackets = lower.match_indices("(#").any(|(at, _)| numbered(at, "(#"));
    (in_words || in_brackets).then(|| "a number in a tracker".into())
}

struct Manifest {
    path: PathBuf,
    /// Dependencies of every kind: normal ones, and those for tests, build scripts or a single target.
    dependencies: Vec<String>,
    default_features: String,
}

fn manifests() -> BTreeMap<String, Manifest> {
    let mut found = BTreeMap::new();
    for folder in ["crates", "tests"] {
        for entry in fs::read_dir(root().join(folder)).unwrap() {
            let path = entry.unwrap().path().join("Cargo.toml");
            if let Ok(text) = fs::read_to_string(&path) {
                let (name, manifest) = read_manifest(path, &text);
                found.insert(name, manifest);
            }
        }
    }
    assert!(found.len() > 5, "the crates are not where this test looks for them");
    found
}

/// Reads only the lines that matter here. Cargo has already checked the rest.
fn read_manifest(path: PathBuf, text: &str) -> (String, Manifest) {
    let mut section = String::new();
    let mut name = None;
    let mut manifest = Manifest { path, dependencies: Vec::new(), default_features: String::new() };
    for line in text.lines().map(|line| line.split('#').next().unwrap_or("").trim()) {
        if let Some(header) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            section = header.trim_matches(['[', ']']).to_owned();
            // `[dependencies.name]`
            if let Some((kind, dependency)) = section.rsplit_once('.')
                && kind.ends_with("dependencies")
            {
                manifest.dependencies.push(dependency.to_owned());
            }
            continue;
        }
        let Some((key, value)) = line.split_once('=') else { continue };
        let key = key.trim();
        if section.ends_with("dependencies") {
            let renamed =
                value.split_once("package").map(|(_, rest)| rest.split('"').nth(1).unwrap_or("").to_owned());
            manifest
                .dependencies
                .push(renamed.unwrap_or_else(|| key.split('.').next().unwrap_or(key).to_owned()));
        } else if section == "package" && key == "name" {
            name = Some(value.trim().trim_matches('"').to_owned());
        } else if section == "features" && key == "default" {
            manifest.default_features = value.to_owned();
        }
    }
    (name.expect("a package has a name"), manifest)
}

/// Every text file of the repository, except for Cargo.lock.
fn texts() -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut folders = vec![root()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if path.is_symlink() || matches!(name.as_str(), ".git" | "target" | "Cargo.lock") {
                continue;
            } else if path.is_dir() {
                folders.push(path);
            } else if let Ok(text) = fs::read_to_string(&path) {
                found.push((path, text));
            }
        }
    }
    found
}

fn root() -> PathBuf {
    // Read at run time, not at compile time, because a build directory may outlive the source directory.
    let own = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests"));
    own.ancestors().nth(2).unwrap().to_path_buf()
}
