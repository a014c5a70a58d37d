//! Checks which crate may depend on which, and that test features reach no shipped program.
//!
//! A crate's *group* is its folder below `crates`. The crates below `tests` have none, and may use all groups.

use std::path::Path;

use crate::{PACKAGES, list, lookup, root, text};

/// Each group with the other groups that its crates may use. So no client contains code of the daemon.
const GROUPS: &[(&str, &str)] = &[
    ("shared", ""),
    ("consensus", "shared"),
    ("daemon", "shared consensus"),
    ("clients", "shared"),
    ("dev", "shared consensus daemon clients"),
];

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

#[test]
fn groups_use_only_what_they_may() {
    let crates = root().join("crates");
    let group_of =
        |path: &str| Some(Path::new(path).strip_prefix(&crates).ok()?.iter().next()?.to_str()?.to_owned());
    let mut violations = Vec::new();
    let mut checked = 0;

    for package in PACKAGES.iter() {
        let name = text(&package["name"]);
        let Some(group) = group_of(text(&package["manifest_path"])) else { continue };
        let allowed = lookup(GROUPS, &group).unwrap_or_else(|| panic!("{name} is in no group of GROUPS"));

        for dependency in list(&package["dependencies"]) {
            let Some(used) = dependency["path"].as_str().and_then(group_of) else { continue };
            checked += 1;
            if used != group && !allowed.split_whitespace().any(|listed| listed == used) {
                violations.push(format!("{name} of {group} must not use {} of {used}", dependency["name"]));
            }
        }
    }

    assert!(checked > 0, "no dependency has a group");
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}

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
