//! Checks the structure of the repository: which crate may depend on which, that modules form no import
//! cycles, that the mirror keeps its layers, and that every test is run.

mod imports;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use serde_json::Value;

/// Each crate with all workspace crates that it may use. A line names only crates of the lines above it, so
/// the dependencies cannot form a cycle.
const LAYERS: &[(&str, &str)] = &[
    ("atomic-file", ""),
    ("raft", ""),
    ("storage", "atomic-file raft"),
    ("storage-rocks", "raft storage"),
    ("replica", "raft storage"),
    // Not for `replica`: these rules may change with a release, and what apply writes must not.
    ("rules", ""),
    ("proto", ""),
    ("discovery", ""),
    ("trust", ""),
    ("dial", "trust"),
    ("client", "atomic-file rules proto discovery trust dial"),
    ("transfer", "client proto rules"),
    ("backup", "atomic-file client proto rules transfer trust"),
    ("rusty-kv", "atomic-file rules proto discovery trust dial client transfer backup"),
    ("rusty-kv-python", "client trust"),
    ("config", "discovery"),
    ("thumbnails", "rules"),
    ("node", "atomic-file raft storage replica rules proto discovery trust dial config thumbnails"),
    ("store", "raft storage replica rules proto trust thumbnails node"),
    ("alerts", "atomic-file raft storage replica rules proto trust node store"),
    // The protocols are siblings: none uses another.
    ("api-grpc", "raft storage replica rules proto discovery trust dial config node store alerts"),
    ("api-http", "raft rules proto thumbnails node store alerts"),
    ("api-ftp", "rules proto thumbnails node store"),
    (
        "rusty-kvd",
        "atomic-file raft storage storage-rocks replica rules discovery trust config thumbnails node store alerts api-grpc api-http api-ftp",
    ),
    ("programs", "rusty-kv rusty-kvd"),
    ("bench-options", ""),
    ("xtask", "bench-options"),
    ("linearizability", ""),
    ("space-model", ""),
    ("samples", "storage replica"),
    ("sim", "raft storage replica linearizability samples"),
    ("fuzz", "raft storage replica proto discovery trust client config node store api-http api-ftp"),
    ("e2e", "client dial discovery linearizability proto rules thumbnails trust"),
    ("bench", "bench-options client e2e proto"),
];

const MIRROR: &str = "crates/clients/cli/src/commands/mirror";

/// Like `LAYERS`, for the modules in `MIRROR`. Those that are not listed are its commands, the top layer.
const MIRROR_LAYERS: &[(&str, &str)] = &[
    ("machine", ""),
    ("remote::common", "machine"),
    // The two ways to drive rclone are siblings: neither uses the other.
    ("remote::runs", "machine remote::common"),
    ("remote::rcd", "machine remote::common"),
    ("remote", "machine remote::common remote::runs remote::rcd"),
    ("copy", "machine remote"),
];

/// Third-party crates, by the prefix of their names, with the only crates that may use them. Asynchronous IO
/// stays in the outer crates, so that the simulator can run the code that keeps data safe.
const RESTRICTED: &[(&str, &str)] = &[
    (
        "tokio",
        "discovery dial client transfer backup rusty-kv rusty-kv-python node store alerts api-grpc api-http api-ftp rusty-kvd e2e bench",
    ),
    ("tonic", "proto discovery dial client rusty-kv node api-grpc e2e bench"),
    ("pyo3", "rusty-kv-python"),
    ("rocksdb", "storage-rocks"),
    ("librocksdb", "storage-rocks"),
];

/// Crates with all the third-party crates that they may use. For the others, only `RESTRICTED` applies.
const ALLOWED_THIRD_PARTY: &[(&str, &str)] = &[
    ("raft", ""),
    ("space-model", ""),
    // A third-party checker, with which the tests compare ours.
    ("linearizability", "fastrand stateright"),
    // These are compiled before clang and protoc are installed.
    ("xtask", "clap serde_json tempfile proc-macro2 png"),
    ("bench-options", "clap"),
];

/// The members of the workspace, as `cargo metadata` describes them.
static PACKAGES: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let output =
        cargo.args(["metadata", "--no-deps", "--format-version=1"]).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    list(&serde_json::from_slice::<Value>(&output.stdout).unwrap()["packages"]).to_vec()
});

#[test]
fn layers_list_every_crate_in_order() {
    for (index, (name, allowed)) in LAYERS.iter().enumerate() {
        for used in allowed.split_whitespace() {
            assert!(lookup(&LAYERS[..index], used).is_some(), "{name} -> {used} points downward in LAYERS");
        }
        assert!(PACKAGES.iter().any(|package| package["name"] == *name), "{name} is gone: remove its line");
    }

    for name in PACKAGES.iter().map(|package| text(&package["name"])) {
        assert!(lookup(LAYERS, name).is_some(), "{name} is a new crate: add it to LAYERS");
    }
}

/// Covers dependencies of every kind: normal ones, and those for tests, build scripts or a single target.
#[test]
fn crates_use_only_what_they_may() {
    let contains = |names: &str, name| names.split_whitespace().any(|listed| listed == name);
    let mut violations = Vec::new();

    for package in PACKAGES.iter() {
        let name = text(&package["name"]);
        for dependency in list(&package["dependencies"]) {
            let used = text(&dependency["name"]);
            let table = if dependency["source"].is_null() { LAYERS } else { ALLOWED_THIRD_PARTY };

            // A crate's tests may depend on the crate itself, to turn on one of its features.
            // Tests may also use the samples of the commands, and the model of an ideal store.
            let is_for_tests = ["samples", "space-model"].contains(&used) && dependency["kind"] == "dev";
            let listed = used == name
                || is_for_tests
                || lookup(table, name).is_none_or(|allowed| contains(allowed, used));
            let restricted =
                RESTRICTED.iter().any(|(prefix, users)| used.starts_with(prefix) && !contains(users, name));
            if !listed || restricted {
                violations.push(format!("{name} must not use {used}"));
            }
        }
    }

    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}

#[test]
fn modules_have_no_import_cycles() {
    let mut report = String::new();
    for target in PACKAGES.iter().flat_map(|package| list(&package["targets"])) {
        if target["kind"][0] == "lib" || target["kind"][0] == "bin" {
            let root_file = Path::new(text(&target["src_path"]));
            report.extend(
                imports::cycles(root_file).iter().map(|cycle| format!("\n{}: {cycle}", root_file.display())),
            );
        }
    }
    assert!(report.is_empty(), "{report}");
}

#[test]
fn large_modules_have_no_import_cycles() {
    for folder in [
        "crates/daemon/api-http/src/s3",
        "crates/daemon/node/src/access/auth",
        "crates/daemon/node/src/space/retention",
    ] {
        let cycles = imports::cycles_below(&root().join(folder));
        assert!(cycles.is_empty(), "{folder}:\n{}", cycles.join("\n"));
    }
}

#[test]
fn mirror_keeps_its_layers() {
    let mirror = root().join(MIRROR);
    let mut violations = imports::against_layers(&mirror, MIRROR_LAYERS);
    violations.extend(imports::cycles_below(&mirror));

    for (index, (name, allowed)) in MIRROR_LAYERS.iter().enumerate() {
        for used in allowed.split_whitespace() {
            assert!(lookup(&MIRROR_LAYERS[..index], used).is_some(), "{used} must be listed before {name}");
        }
        let path = mirror.join(name.replace("::", "/"));
        if path.is_dir() {
            violations.extend(imports::cycles_below(&path));
        } else {
            assert!(path.with_extension("rs").is_file(), "{name} is gone: remove its line");
        }
    }
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}

/// A build of the workspace unifies features, so a single dependency on `planted` would reach the server.
#[test]
fn planted_faults_are_opt_in() {
    for package in PACKAGES.iter() {
        let name = &package["name"];
        for (feature, enables) in package["features"].as_object().unwrap() {
            assert!(
                feature == "planted" || !enables.to_string().contains("planted"),
                "{name}: {feature} enables it"
            );
        }
        for dependency in list(&package["dependencies"]) {
            assert!(
                !dependency["features"].to_string().contains("planted"),
                "{name} enables it in {}",
                dependency["name"]
            );
        }
    }
}

/// The packages are built from their own crates alone, so they lack the fixtures. A build of the whole workspace must
/// have them, because `cargo test` would otherwise compile the crates again with other features.
#[test]
fn fixtures_are_in_workspace_builds_but_not_shipped() {
    let mut enabled = Vec::new();
    for package in PACKAGES.iter() {
        let name = text(&package["name"]);
        for (feature, enables) in package["features"].as_object().unwrap() {
            assert!(
                feature == "testing" || !enables.to_string().contains("testing"),
                "{name}: {feature} enables them"
            );
        }
        for dependency in list(&package["dependencies"]) {
            if dependency["kind"] != "dev" && dependency["features"].to_string().contains("testing") {
                let used = text(&dependency["name"]);
                assert!(["sim", "fuzz"].contains(&name), "{name} would ship the fixtures of {used}");
                enabled.push(used);
            }
        }
    }

    for package in PACKAGES.iter().filter(|package| package["features"].get("testing").is_some()) {
        let name = text(&package["name"]);
        assert!(enabled.contains(&name), "only tests enable {name}/testing, so it is compiled twice");
    }
}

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

/// Returns the space-separated crates that `table` lists for `name`, or `None` if it has no such line.
fn lookup<'a>(table: &[(&str, &'a str)], name: &str) -> Option<&'a str> {
    table.iter().find(|(listed, _)| *listed == name).map(|(_, names)| *names)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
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

fn root() -> PathBuf {
    // Read at run time, not at compile time, because a build directory may outlive the source directory.
    let manifest_dir = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests"));
    manifest_dir.ancestors().nth(3).unwrap().to_path_buf()
}
