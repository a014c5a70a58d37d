//! The stages of `cargo xtask test`: what each one runs and how long it may take.
//!
//! Everything is built with `--release --workspace`, so that all stages share one build of RocksDB. Another
//! selection of packages would enable other features and compile RocksDB again. For the same reason no stage
//! sets RUSTFLAGS.

use std::env::consts::ARCH;
use std::process::Command;

use crate::cross;
use crate::dist::{self, Arch};
use crate::emulators;
use crate::engine::Engine;
use crate::http_clients;
use crate::packages::{self, Package};
use crate::pictures;
use crate::unpacked::Unpacked;
use crate::workspace;

/// Time to compile RocksDB on two cores.
const ROCKSDB_MINUTES: u64 = 16;

#[derive(Debug)]
pub struct Stage {
    pub name: &'static str,
    pub about: &'static str,
    /// Needed in addition to those for the build.
    pub packages: &'static [Package],
    minutes: u64,
    /// Whether the stage also needs the programs for the boards.
    for_boards: bool,
    steps: fn() -> Vec<Step>,
}

impl PartialEq for Stage {
    fn eq(&self, other: &Stage) -> bool {
        self.name == other.name
    }
}

/// One command of a stage.
pub struct Step {
    pub name: &'static str,
    pub command: Command,
    pub kind: Kind,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// Prints the result lines of test binaries, which are counted.
    Tests,
    /// Counts as one test.
    Check,
    /// Is counted only if it fails.
    Preparation,
    /// Cannot run on this machine, for the given reason.
    Missing(&'static str),
}

/// The stages that run when none is named. They test each promise once.
pub const EVERYDAY: [&str; 3] = ["unit", "sim", "stories"];

pub const ALL: &[Stage] = &[
    Stage {
        name: "unit",
        about: "format, lints, documentation, and every test that needs no running cluster",
        packages: &[],
        minutes: 5,
        for_boards: false,
        steps: unit,
    },
    Stage {
        name: "sim",
        about: "the simulator: thousands of seeds under every fault, planted bugs that must be found",
        packages: &[],
        minutes: 9,
        for_boards: false,
        steps: simulation,
    },
    Stage {
        name: "stories",
        about: "one story of real processes for each promise, with a short round of power cuts; contained in \
                the stages that follow",
        packages: packages::POWER,
        minutes: 6,
        for_boards: false,
        steps: stories,
    },
    Stage {
        name: "cluster",
        about: "real processes: kills, restarts, discovery, uploads, membership, snapshots, damaged disks, \
                bad input",
        packages: &[],
        minutes: 6,
        for_boards: false,
        steps: cluster,
    },
    Stage {
        name: "keys",
        about: "watches, transactions, keys that expire, locks, backups and damaged disks, while nodes die",
        packages: packages::KEYS,
        minutes: 10,
        for_boards: false,
        steps: keys,
    },
    Stage {
        name: "http",
        about: "the programs that people use with S3, and requests that they would not send, while the leader \
                dies; writes 30 GB",
        packages: packages::HTTP,
        minutes: 15,
        for_boards: false,
        steps: http,
    },
    Stage {
        name: "pictures",
        about: "what people do with cameras: the page in a browser, real pictures, cards that fill, many \
                files, FTP, retention; writes 60 GB, and needs root for cards of its own",
        packages: packages::PICTURES,
        minutes: 20,
        for_boards: false,
        steps: pictures_of_cameras,
    },
    Stage {
        name: "power",
        about: "power cuts of one node and of all under load; needs root, for file systems of its own",
        packages: packages::POWER,
        minutes: 5,
        for_boards: false,
        steps: power,
    },
    Stage {
        name: "lan",
        about: "boards on a network inside this machine: formation, partitions, moving addresses, slow \
                cards, attackers; needs root",
        packages: packages::LAN,
        minutes: 5,
        for_boards: false,
        steps: lan,
    },
    Stage {
        name: "package",
        about: "Debian packages: lintian, then install, upgrade, remove, purge on boards in containers; \
                needs root and a container engine",
        packages: packages::PACKAGE,
        minutes: 6,
        for_boards: false,
        steps: package,
    },
    Stage {
        name: "board",
        about: "flashed boards, each a container with systemd: apt install, mDNS, power, addresses, \
                watchdog; needs root and a container engine",
        packages: packages::BOARDS,
        minutes: 5,
        for_boards: false,
        steps: board,
    },
    Stage {
        name: "ansible",
        about: "the Ansible collection: lints, then blank boards in containers to a cluster, changes and \
                upgrades under load; needs root and a container engine",
        packages: packages::ANSIBLE,
        minutes: 18,
        for_boards: false,
        steps: ansible,
    },
    Stage {
        name: "arm64",
        about: "the programs for the boards, cross-built: what they demand of a board, and clusters of them \
                under QEMU; needs docker",
        packages: packages::ARM64_TESTS,
        minutes: 12,
        for_boards: true,
        steps: arm64,
    },
];

pub fn named(name: &str) -> Option<&'static Stage> {
    ALL.iter().find(|stage| stage.name == name)
}

/// The mDNS daemon that most boards run, with its libraries.
const AVAHI: Unpacked = Unpacked {
    dir: "avahi",
    packages: &[
        "avahi-daemon",
        "libavahi-core7",
        "libavahi-common3",
        "libdaemon0",
        "libdbus-1-3",
        "libexpat1",
        "libcap2",
    ],
    program: "usr/sbin/avahi-daemon",
};

/// Checks the metrics and the alerts that are based on them.
const PROMTOOL: Unpacked =
    Unpacked { dir: "prometheus", packages: &["prometheus"], program: "usr/bin/promtool" };

impl Stage {
    /// The expected duration, given what the target directory already contains.
    pub fn budget_minutes(&self) -> u64 {
        let for_boards = if self.for_boards { cross::minutes_to_prepare() } else { 0 };
        self.minutes + for_boards + if workspace::rocksdb_is_built() { 0 } else { ROCKSDB_MINUTES }
    }

    pub fn steps(&self) -> Vec<Step> {
        (self.steps)()
    }
}

fn unit() -> Vec<Step> {
    let mut documentation = cargo(&["doc", "--release", "--workspace", "--no-deps", "--lib"]);
    documentation.env("RUSTDOCFLAGS", "-D warnings");
    vec![
        if_installed(
            "cargo-fmt",
            Step { name: "fmt", command: cargo(&["fmt", "--all", "--check"]), kind: Kind::Check },
        ),
        if_installed(
            "cargo-clippy",
            Step {
                name: "clippy",
                command: cargo(&[
                    "clippy",
                    "--release",
                    "--workspace",
                    "--all-targets",
                    "--",
                    "-D",
                    "warnings",
                ]),
                kind: Kind::Check,
            },
        ),
        Step { name: "doc", command: documentation, kind: Kind::Check },
        // The output is shown because a test that cannot run on a machine says so there.
        Step {
            name: "examples",
            command: cargo(&["test", "--release", "--workspace", "--doc"]),
            kind: Kind::Tests,
        },
        Step { name: "test", command: timed_tests(&["--all-targets"], &[]), kind: Kind::Tests },
    ]
}

/// The command that runs the simulator. The simulator does not need RocksDB, so this selection of packages is
/// the only one that does not build it.
pub fn simulator(args: &[&str]) -> Command {
    let mut command =
        cargo(&["run", "--release", "--quiet", "--package", "sim", "--features", "planted", "--"]);
    command.args(args);
    command
}

fn simulation() -> Vec<Step> {
    let build = cargo(&["build", "--release", "--package", "sim", "--features", "planted"]);
    let run = simulator(&["stage"]);
    vec![
        Step { name: "build", command: build, kind: Kind::Preparation },
        Step { name: "simulate", command: run, kind: Kind::Tests },
    ]
}

/// Number of power cuts in the short round. The test fails if they are too few to hit every kind of activity
/// in a cluster.
const SHORT_ROUND_CUTS: &str = "25";

fn stories() -> Vec<Step> {
    let mut stories = rig_tests(&[
        "cluster::kills::random_node_kills",
        "cluster::uploads::upload_survives_leader_kill",
        "cluster::blob_repair::damaged_blob_is_fetched_again",
        "cluster::closed::tokens_and_logins_control_access",
        "cluster::membership::replace_wiped_node",
        "cluster::snapshots::snapshot_survives_leader_kill",
        "cluster::data_loss::lost_tail_or_anchor_makes_a_new_node",
        "cluster::mdns::two_clusters_stay_apart",
        "cluster::reads::",
        "cluster::compatibility::",
        "keys::backup::backup_under_load_is_consistent",
        "keys::state_repair::damaged_tables_are_fetched_again",
        "keys::value_repair::damage_on_every_node_is_repaired",
        "keys::transactions::transfers_survive_leader_kills",
        "keys::watch::changes_arrive_once_and_in_order",
        "http::smoke::put_and_get_survive_leader_kill",
        "pictures::eviction::oversized_file_is_rejected_on_every_path",
        "pictures::eviction::old_files_do_not_evict_newer_ones",
        "pictures::folders::interrupted_transfers_resume",
        "power::single_node_power_cuts",
        // The control experiment: a rig that cannot detect a loss proves nothing.
        "power::missing_syncs_are_detected",
    ]);
    stories.command.env("RUSTY_KV_POWER_CUTS_OF_ONE", SHORT_ROUND_CUTS);
    vec![build(), stories]
}

fn cluster() -> Vec<Step> {
    if let Err(complaint) = PROMTOOL.fetch() {
        // The tests that need promtool report that they were skipped.
        println!("{complaint}");
    }
    vec![build(), rig_tests(&["cluster::"])]
}

fn http() -> Vec<Step> {
    // The tests report the programs that are missing as skipped.
    http_clients::fetch();
    vec![build(), rig_tests(&["http::"])]
}

fn keys() -> Vec<Step> {
    // The test of the example in Python reports what is missing as skipped.
    if let Err(complaint) = http_clients::python() {
        println!("{complaint}");
    }
    vec![build(), rig_tests(&["keys::"])]
}

fn pictures_of_cameras() -> Vec<Step> {
    // The tests report what is missing as skipped.
    pictures::fetch();
    vec![build(), rig_tests(&["pictures::"])]
}

fn power() -> Vec<Step> {
    // The ordinary build comes last, so that the binary in the release directory is never the control build.
    let [control, keep] = control_build();
    vec![control, keep, build(), rig_tests(&["power::"])]
}

fn lan() -> Vec<Step> {
    if let Err(complaint) = AVAHI.fetch() {
        // The one test that needs avahi reports that it was skipped.
        println!("{complaint}");
    }
    let [control, keep] = control_build();
    vec![control, keep, build(), rig_tests(&["stale_reads::", "lan::"])]
}

fn package() -> Vec<Step> {
    let arch = Arch::of_this_machine();
    vec![build(), pack(arch), lintian(arch), rig_tests(&["package::"])]
}

/// Treats Debian's warnings as errors.
fn lintian(arch: Arch) -> Step {
    let mut lintian = Command::new("sh");
    let look = format!("lintian --allow-root --info --fail-on error,warning *_{}.deb", arch.name());
    lintian.args(["-c", &look]).current_dir(dist::dir());
    Step { name: "lintian", command: lintian, kind: Kind::Check }
}

fn board() -> Vec<Step> {
    vec![build(), pack(Arch::of_this_machine()), rig_tests(&["board::"])]
}

/// The latest versions that the collection is known to work with.
const PYTHON_PACKAGES: &str = "ansible-core==2.19.15 ansible-lint==26.11.0 yamllint==1.38.0";

fn ansible() -> Vec<Step> {
    let dir = workspace::target_dir().join("ansible");
    // Installs the collection as its users do. The linter looks there for the roles that playbooks name.
    let install = format!(
        "set -e; test -d \"$DIR/venv\" || python3 -m venv \"$DIR/venv\"; pip install --quiet \
         {PYTHON_PACKAGES}; \
         ansible-galaxy collection build --force --output-path \"$DIR\"; \
         ansible-galaxy collection install --force --collections-path \"$ANSIBLE_COLLECTIONS_PATH\" \
         \"$DIR\"/rusty_kv-cluster-*.tar.gz"
    );
    let step = |name, line: &str, kind| {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let path =
            std::env::join_paths(std::iter::once(dir.join("venv/bin")).chain(std::env::split_paths(&path)));
        let mut command = Command::new("sh");
        command
            .args(["-c", line])
            .current_dir(workspace::root().join("ansible"))
            .env("DIR", &dir)
            .env("PATH", path.expect("they were joined before"));
        command
            .env("ANSIBLE_HOME", dir.join("home"))
            .env("ANSIBLE_COLLECTIONS_PATH", dir.join("collections"));
        Step { name, command, kind }
    };
    vec![
        step("install", &install, Kind::Preparation),
        step("yamllint", "yamllint --strict .", Kind::Check),
        step("ansible-lint", "ansible-lint --strict --offline", Kind::Check),
        build(),
        pack(Arch::of_this_machine()),
        rig_tests(&["ansible::", "ansible_boards::"]),
    ]
}

/// Makes the packages. Programs that are not built yet are built first.
fn pack(arch: Arch) -> Step {
    let mut dist = Command::new(workspace::binary("xtask"));
    dist.args(["dist", "--arch", arch.name()]);
    Step { name: "dist", command: dist, kind: Kind::Preparation }
}

fn arm64() -> Vec<Step> {
    let dist = pack(Arch::Arm64);
    // Without docker, this stage would install two compilers on the machine, which a test must not do
    // unasked.
    if ARCH != "x86_64" || !Engine::is_at_hand() {
        return vec![Step {
            kind: Kind::Missing("it needs an amd64 machine with docker, running or to be started as root"),
            ..dist
        }];
    }
    if let Err(complaint) = emulators::fetch() {
        // The tests that need the emulators report that they were skipped.
        println!("{complaint}");
    }
    vec![build(), dist, lintian(Arch::Arm64), rig_tests(&["arm64::"])]
}

fn build() -> Step {
    Step {
        name: "build",
        command: cargo(&["build", "--release", "--workspace", "--bins"]),
        kind: Kind::Preparation,
    }
}

/// Builds a server that can be told to have a fault, for tests that must detect the fault. The copy is put
/// where the next build does not overwrite it.
fn control_build() -> [Step; 2] {
    // This server does not have to be fast, and with less optimization it compiles in half the time.
    let quickly = "profile.release.package.node.opt-level=1";
    let build = cargo(&[
        "build",
        "--release",
        "--workspace",
        "--features",
        "rusty-kvd/planted",
        "--bin",
        "server",
        "--config",
        quickly,
    ]);
    // It must be a copy, not a link: cargo makes hard links to what it builds, so a link would change with
    // the original.
    let mut copy = Command::new("install");
    copy.arg("-D").arg(workspace::binary("server")).arg(workspace::target_dir().join("controls/server"));
    [
        Step { name: "control", command: build, kind: Kind::Preparation },
        Step { name: "keep", command: copy, kind: Kind::Preparation },
    ]
}

/// Runs the tests in `tests/e2e/tests` whose names contain one of these.
fn rig_tests(names: &[&str]) -> Step {
    // One test at a time, because each runs several nodes, and two clusters at once would slow each other
    // down on a small machine.
    let options = [&["--ignored", "--test-threads", "1"], names].concat();
    Step { name: "test", command: timed_tests(&["--test", "processes"], &options), kind: Kind::Tests }
}

/// Runs the tests of these targets and makes each one report how long it took. Test binaries offer this only
/// as an unstable option, which this variable enables. It is set only for the test binaries: if the compiler
/// saw it, it would build everything again.
fn timed_tests(targets: &[&str], options: &[&str]) -> Command {
    let mut tests = cargo(&["--config", r#"target."cfg(all())".runner = ["env", "RUSTC_BOOTSTRAP=1"]"#]);
    tests.args(["test", "--release", "--workspace", "--no-fail-fast"]).args(targets);
    // The output is shown because a test that cannot run on a machine says so there.
    tests.args(["--", "-Zunstable-options", "--report-time", "--show-output"]).args(options);
    tests
}

fn cargo(args: &[&str]) -> Command {
    let mut command = workspace::cargo();
    command.args(args);
    command
}

/// Marks the step as missing if the toolchain lacks this cargo subcommand, as a minimal one does. The tool
/// has to be run to find out, because rustup installs a proxy for it in any case.
fn if_installed(tool: &'static str, step: Step) -> Step {
    let answers = || Command::new(tool).arg("--version").output().is_ok_and(|output| output.status.success());
    if packages::has_tool(tool) && answers() {
        return step;
    }
    Step { kind: Kind::Missing("this toolchain lacks it: rustup component add rustfmt clippy"), ..step }
}
