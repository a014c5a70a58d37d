//! Checks that every test is compiled and run, and that the versions in several files agree.

use std::fs;
use std::path::{Path, PathBuf};

use crate::{PACKAGES, imports, list, root, text};

/// The fuzzers are a workspace of their own, and must test the versions of the libraries that are shipped.
#[test]
fn fuzzers_lock_the_same_versions() {
    let shipped = fs::read_to_string(root().join("Cargo.lock")).unwrap();
    let fuzzed = fs::read_to_string(root().join("tests/fuzz/libfuzzer/Cargo.lock")).unwrap();
    for package in fuzzed.split("[[package]]\n").skip(1) {
        let mut lines = package.lines();
        let name = lines.next().unwrap();
        let version = lines.next().unwrap();
        assert!(
            !shipped.contains(name) || shipped.contains(&format!("{name}\n{version}")),
            "{name} differs: copy Cargo.lock to tests/fuzz/libfuzzer, and run `cargo update --workspace` there"
        );
    }
}

#[test]
fn debian_changelog_has_the_current_version() {
    let version = env!("CARGO_PKG_VERSION");
    let changelog = fs::read_to_string(root().join("packaging/deb/changelog")).unwrap();
    assert!(
        changelog.starts_with(&format!("rusty-kv ({version}) ")),
        "packaging/deb/changelog needs an entry for {version}"
    );
}

/// Ignored tests may exist only in `tests/e2e`, where a stage runs them, or in a file that runs them itself
/// with `--ignored`, in a separate process.
#[test]
fn no_test_is_ignored_for_good() {
    for path in ["crates", "tests"].iter().flat_map(|folder| rust_files(&root().join(folder))) {
        let source = fs::read_to_string(&path).unwrap();
        let is_run = path.starts_with(root().join("tests/e2e")) || source.contains("--ignored");
        assert!(is_run || !source.contains("#[ignore"), "{}", path.display());
    }
}

/// `cargo test` leaves the benchmarks out, so a test among them would never run.
#[test]
fn benchmarks_contain_no_tests() {
    for path in rust_files(&root().join("tests/bench")) {
        assert!(!fs::read_to_string(&path).unwrap().contains("test]"), "{}", path.display());
    }
}

#[test]
fn every_e2e_module_has_a_stage() {
    let stages = fs::read_to_string(root().join("crates/dev/xtask/src/stage.rs")).unwrap();
    for entry in fs::read_dir(root().join("tests/e2e/tests")).unwrap() {
        let path = entry.unwrap().path();
        let module = path.file_stem().unwrap().to_string_lossy();
        assert!(module == "main" || stages.contains(&format!("\"{module}::\"")), "no stage runs {module}");
    }
}

/// Where one binary contains all tests of a package, cargo does not notice a file that no `mod` names.
#[test]
fn every_test_file_is_compiled() {
    for package in PACKAGES.iter() {
        let folder = Path::new(text(&package["manifest_path"])).with_file_name("tests");
        let roots = list(&package["targets"]).iter().map(|target| Path::new(text(&target["src_path"])));
        let compiled: Vec<PathBuf> =
            roots.filter(|file| file.starts_with(&folder)).flat_map(imports::files).collect();
        for file in rust_files(&folder) {
            assert!(compiled.contains(&file), "{} is not part of any test binary", file.display());
        }
    }
}

/// Returns all Rust files below `folder`, without entering `target` or linked directories.
fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path()) {
        if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        } else if path.is_dir() && !path.is_symlink() && !path.ends_with("target") {
            files.extend(rust_files(&path));
        }
    }
    files
}
