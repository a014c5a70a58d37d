//! Checks which module may import which: siblings form no cycles, and the node and the mirror keep their layers.

use std::path::Path;

use crate::{PACKAGES, imports, list, lookup, root, text};

const NODE: &str = "crates/daemon/node/src/lib.rs";

/// The layers of the crate `node`, from the lowest on. A module imports only from its own layer and earlier ones.
/// Each name includes the modules below it that are not listed themselves.
const NODE_LAYERS: &[&str] = &[
    // The basics.
    "error fatal clock tasks shutdown convert net planted monitoring::events",
    // The components, which do not know the node.
    "engine engine::active_state peers::address_book peers::leader_contact peers::relay peers::relay_stream blobs::local blobs::lost_blob
     data::watch data::expiry_clock data::last_backup data::uploads space::disk space::thumbnail_cache
     cluster::live_settings cluster::removal cluster::starts cluster::unformed access::security access::recent_uses
     repair::damage monitoring::alerts monitoring::counters monitoring::hardware",
    // The node, which holds the components.
    "node",
    // Replication.
    "engine::requests peers blobs",
    // The features.
    "data::objects data::media data::locks data::backup space::retention cluster::membership cluster::settings
     cluster::newest_write access::auth access::web repair::snapshots",
    // Operation.
    "monitoring::status monitoring::metrics monitoring::systemd cluster::admin repair::scrub repair::state_repair
     repair::value_repair peers::service startup",
];

/// The only modules whose children may import each other.
const MAY_HAVE_CYCLES: &[&str] = &[
    // `NODE_LAYERS` orders the modules of the node's subjects instead.
    NODE,
    // These files hold the methods of one type, `World`, whose fields and events have their types.
    "tests/sim/src/run/mod.rs",
];

const CLI: &str = "crates/clients/cli/src";
const MIRROR: &str = "commands::mirror";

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

#[test]
fn siblings_have_no_import_cycles() {
    let targets = PACKAGES.iter().flat_map(|package| list(&package["targets"]));
    let mut report = String::new();

    for target in targets.filter(|target| target["kind"][0] != "test") {
        let root_file = Path::new(text(&target["src_path"]));
        for (parent, cycle) in imports::cycles(root_file) {
            if !MAY_HAVE_CYCLES.iter().any(|file| parent == root().join(file)) {
                report += &format!("\n{}: {cycle}", parent.display());
            }
        }
    }
    assert!(report.is_empty(), "{report}");
}

#[test]
fn node_keeps_its_layers() {
    let violations = imports::against_order(&root().join(NODE), NODE_LAYERS);
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}

#[test]
fn mirror_keeps_its_layers() {
    let cli = root().join(CLI);
    let violations = imports::against_layers(&cli.join("lib.rs"), MIRROR, MIRROR_LAYERS);

    for (index, (name, allowed)) in MIRROR_LAYERS.iter().enumerate() {
        for used in allowed.split_whitespace() {
            assert!(lookup(&MIRROR_LAYERS[..index], used).is_some(), "{used} must be listed before {name}");
        }
        let path = cli.join(format!("{MIRROR}::{name}").replace("::", "/"));
        assert!(path.is_dir() || path.with_extension("rs").is_file(), "{name} is gone: remove its line");
    }
    assert!(violations.is_empty(), "\n{}", violations.join("\n"));
}
