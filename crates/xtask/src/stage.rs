//! The stages of `cargo xtask test`: what each one runs and how long it may take.
//!
//! All stages share one build with plain `cargo test`: they select the whole workspace, and set no RUSTFLAGS.
//! Only the simulator and the control server are built separately, because they need the feature `planted`.

use std::env::consts::ARCH;
use std::path::Path;
use std::process::Command;

use crate::arch::Arch;
use crate::collection;
use crate::conda;
use crate::dist;
use crate::emulators;
use crate::engine::Engine;
use crate::http_clients;
use crate::install;
use crate::lint;
use crate::npm;
use crate::packages::{self, Package};
use crate::pictures;
use crate::released;
use crate::shipped;
use crate::step::{Kind, RELEASE_VARIABLE, Step};
use crate::unpacked::Unpacked;
use crate::workspace::{self, Profile};

#[derive(Debug)]
pub struct Stage {
    pub name: &'static str,
    pub about: &'static str,
    /// Needed in addition to those for the build.
    pub packages: &'static [Package],
    /// On two cores, once the programs are built.
    minutes: u64,
    steps: fn(Profile) -> Vec<Step>,
}

/// The stages that run when none is named. They test each guarantee once.
pub const DEFAULT: [&str; 5] = ["unit", "sim", "stories", "robustness", "released"];

pub const ALL: &[Stage] = &[
    Stage {
        name: "unit",
        about: "rustfmt, clippy, and every test that needs no running cluster",
        packages: &[],
        minutes: 8,
        steps: unit,
    },
    Stage {
        name: "lint",
        about: "rustdoc, ShellCheck, actionlint, Ruff, mypy, ESLint and tsc",
        packages: packages::LINT,
        minutes: 2,
        steps: lint::steps,
    },
    Stage {
        name: "sim",
        about: "the simulator: thousands of seeds under every fault, planted bugs that must be found",
        packages: &[],
        minutes: 5,
        steps: simulation,
    },
    Stage {
        name: "stories",
        about: "one end-to-end test for each guarantee, with a short round of power cuts; contained in \
                the stages that follow",
        packages: packages::STORIES,
        minutes: 7,
        steps: smoke_tests,
    },
    Stage {
        name: "robustness",
        about: "cameras on three boards with full cards, under faults that a seed chooses, judged only by the \
                outcome; needs root",
        packages: packages::ROBUSTNESS,
        minutes: 9,
        steps: robustness,
    },
    Stage {
        name: "released",
        about: "the same commands and requests with each released version and with this one, compared; \
                needs `cargo xtask build-released` first",
        packages: packages::RELEASED,
        minutes: 3,
        steps: released,
    },
    Stage {
        name: "cluster",
        about: "real processes: kills, restarts, discovery, uploads, membership, snapshots, damaged disks, \
                bad input",
        packages: packages::CLUSTER,
        minutes: 7,
        steps: cluster,
    },
    Stage {
        name: "keys",
        about: "watches, transactions, keys that expire, locks, backups, mirrors and damaged disks, while nodes die",
        packages: packages::KEYS,
        minutes: 28,
        steps: keys,
    },
    Stage {
        name: "http",
        about: "S3 clients and malformed requests, while the leader \
                dies; writes 30 GB",
        packages: packages::HTTP,
        minutes: 15,
        steps: http,
    },
    Stage {
        name: "pictures",
        about: "cameras: the web page in a browser, real pictures, cards that fill, many \
                files, FTP, retention; writes 60 GB, and needs root for its disk images",
        packages: packages::PICTURES,
        minutes: 45,
        steps: cameras,
    },
    Stage {
        name: "alerts",
        about: "notifications to a webhook and a real ntfy server, while boards and cameras fail",
        packages: packages::ALERTS,
        minutes: 7,
        steps: alerts,
    },
    Stage {
        name: "power",
        about: "power cuts of one node and of all under load; needs root, for its disk images",
        packages: packages::POWER,
        minutes: 7,
        steps: power,
    },
    Stage {
        name: "lan",
        about: "boards on a network inside this machine: formation, partitions, moving addresses, the \
                shared address, slow cards, attackers; needs root",
        packages: packages::LAN,
        minutes: 20,
        steps: lan,
    },
    Stage {
        name: "package",
        about: "Debian packages: lintian, then install, upgrade, remove, purge on boards in containers; \
                needs root and a container engine",
        packages: packages::PACKAGE,
        minutes: 6,
        steps: package,
    },
    Stage {
        name: "board",
        about: "flashed boards, each a container with systemd: apt install, mDNS, power, addresses, \
                the shared address, watchdog, cloud-init; needs root and a container engine",
        packages: packages::BOARDS,
        minutes: 14,
        steps: board,
    },
    Stage {
        name: "container",
        about: "the container image and compose.yaml: health, stopping, volumes, one node growing to three; \
                needs root and a container engine",
        packages: packages::CONTAINER,
        minutes: 4,
        steps: container,
    },
    Stage {
        name: "ansible",
        about: "the Ansible collection: lints, then blank boards in containers to a cluster, changes and \
                upgrades under load; needs root and a container engine",
        packages: packages::ANSIBLE,
        minutes: 70,
        steps: ansible,
    },
    Stage {
        name: "install",
        about: "the archive and `cargo install --git`, each with the README's example on a minimal Debian 12; \
                compiles both programs again; needs root and a container engine",
        packages: packages::INSTALL,
        minutes: 20,
        steps: without_packages,
    },
    Stage {
        name: "arm64",
        about: "the programs for the boards, cross-built: what they require of a board, and clusters of them \
                under QEMU; needs docker",
        packages: packages::ARM64_TESTS,
        minutes: 12,
        steps: arm64,
    },
    Stage {
        name: "emulated",
        about: "the arm64 packages on whole boards in QEMU, with Debian 13's kernels: the README, the shared address, \
                power cuts, also during an upgrade; four parts of at most 45 minutes; needs root and docker",
        packages: packages::EMULATED,
        minutes: 90,
        steps: emulated,
    },
];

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
    pub fn budget_minutes(&self, profile: Profile) -> u64 {
        self.minutes
            + match self.name {
                "sim" => 0,
                "arm64" | "emulated" => profile.first_build_minutes() + shipped::first_build_minutes(),
                _ => profile.first_build_minutes(),
            }
    }

    pub fn steps(&self, profile: Profile) -> Vec<Step> {
        (self.steps)(profile)
    }
}

fn unit(profile: Profile) -> Vec<Step> {
    let mut fmt = workspace::cargo();
    fmt.args(["fmt", "--all", "--check"]);
    // Clippy generates no code, so the profile does not matter. It shares the checked dependencies with an
    // editor's `cargo check`. Its incremental cache would cost more to write than one run gains from it.
    let mut clippy = Profile::Dev.cargo("clippy");
    clippy.args(["--all-targets", "--", "-D", "warnings"]).env("CARGO_INCREMENTAL", "0");
    let mut doctests = profile.cargo("test");
    doctests.arg("--doc");
    vec![
        if_installed("cargo-fmt", Step { name: "fmt", command: fmt, kind: Kind::Check }),
        if_installed("cargo-clippy", Step { name: "clippy", command: clippy, kind: Kind::Check }),
        // `--all-targets` would also link a test binary without tests for each program and example.
        Step { name: "test", command: timed_tests(profile, &["--tests"]), kind: Kind::Tests(&[]) },
        Step { name: "examples", command: doctests, kind: Kind::Tests(&[]) },
    ]
}

/// A cargo command for the simulator. It is always optimized, because its seeds take longer than its build.
/// It needs few dependencies, and no RocksDB.
pub fn simulator(subcommand: &str) -> Command {
    let mut command = workspace::cargo();
    command.args([subcommand, "--release", "--package", "sim", "--features", "planted"]);
    command
}

fn simulation(_: Profile) -> Vec<Step> {
    let mut run = simulator("run");
    run.args(["--quiet", "--", "stage"]);
    vec![
        Step { name: "build", command: simulator("build"), kind: Kind::Preparation },
        Step { name: "simulate", command: run, kind: Kind::Tests(&[]) },
    ]
}

/// Number of power cuts in the short round. The test fails if they are too few to hit every kind of activity
/// in a cluster.
const SHORT_ROUND_CUTS: &str = "25";

fn smoke_tests(profile: Profile) -> Vec<Step> {
    let mut tests = e2e_tests(
        profile,
        &[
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
            // The control experiment: a harness that cannot detect a loss proves nothing.
            "power::missing_syncs_are_detected",
        ],
    );
    tests.command.env("RUSTY_KV_POWER_CUTS_OF_ONE", SHORT_ROUND_CUTS);
    vec![build(profile), tests]
}

fn robustness(profile: Profile) -> Vec<Step> {
    vec![build(profile), e2e_tests(profile, &["robustness::"])]
}

fn released(profile: Profile) -> Vec<Step> {
    let mut command = released::script("compare.py");
    command.args(["server", "client"].map(|program| profile.dir().join(program)));
    vec![build(profile), Step { name: "compare", command, kind: Kind::Tests(&[]) }]
}

fn cluster(profile: Profile) -> Vec<Step> {
    if let Err(message) = PROMTOOL.fetch() {
        // The tests that need promtool report that they were skipped.
        println!("{message}");
    }
    vec![build(profile), e2e_tests(profile, &["cluster::"])]
}

fn http(profile: Profile) -> Vec<Step> {
    // The tests report the programs that are missing as skipped.
    http_clients::fetch();
    npm::fetch("s3", &http_clients::IN_JAVASCRIPT);
    vec![build(profile), e2e_tests(profile, &["http::"])]
}

fn keys(profile: Profile) -> Vec<Step> {
    // The tests of the example in Python and of mirrors report what is missing as skipped.
    if let Err(message) = http_clients::python() {
        println!("{message}");
    }
    http_clients::fetch_rclone();
    http_clients::fetch_remotes();
    vec![build(profile), e2e_tests(profile, &["keys::"])]
}

fn cameras(profile: Profile) -> Vec<Step> {
    // The tests report what is missing as skipped.
    pictures::fetch();
    npm::fetch("axe", &["axe-core@4.14.1"]);
    npm::fetch("ftp", &["basic-ftp@6.2.8"]);
    vec![build(profile), e2e_tests(profile, &["pictures::"])]
}

fn alerts(profile: Profile) -> Vec<Step> {
    // Without it, the test that needs it reports that it was skipped.
    conda::program("ntfy", None);
    vec![build(profile), e2e_tests(profile, &["alerts::"])]
}

fn power(profile: Profile) -> Vec<Step> {
    let [control, copy] = control_build(profile);
    vec![control, copy, build(profile), e2e_tests(profile, &["power::"])]
}

fn lan(profile: Profile) -> Vec<Step> {
    if let Err(message) = http_clients::python() {
        println!("{message}");
    }
    if let Err(message) = AVAHI.fetch() {
        // The one test that needs avahi reports that it was skipped.
        println!("{message}");
    }
    let [control, copy] = control_build(profile);
    vec![control, copy, build(profile), e2e_tests(profile, &["stale_reads::", "lan::"])]
}

fn package(profile: Profile) -> Vec<Step> {
    vec![
        build(profile),
        pack(profile),
        lintian(&dist::test_dir(profile), Arch::host()),
        e2e_tests(profile, &["package::"]),
    ]
}

/// Treats Debian's warnings as errors.
fn lintian(dir: &Path, arch: Arch) -> Step {
    // The packages of symbols have only function names, because no profile has debug information.
    let except = "--suppress-tags debug-file-with-no-debug-symbols";
    let script =
        format!("lintian --allow-root --info --fail-on error,warning {except} *_{}.deb", arch.name());
    Step { name: "lintian", command: among_packages(dir, &script), kind: Kind::Check }
}

/// Runs the script in the release directory under test, or else in `dir`.
fn among_packages(dir: &Path, script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!(r#"cd "${{{RELEASE_VARIABLE}:-$0}}" && {script}"#)]).arg(dir);
    command
}

fn board(profile: Profile) -> Vec<Step> {
    // For rclone, without which the test of the mirror reports that it was skipped.
    http_clients::fetch_rclone();
    vec![build(profile), pack(profile), e2e_tests(profile, &["board::"])]
}

fn container(profile: Profile) -> Vec<Step> {
    // Without it, the test tries Docker's own plugin.
    conda::program("docker-compose", None);
    let mut image = Command::new(profile.dir().join("xtask"));
    image.args(["image", "--packages"]).arg(dist::test_dir(profile));
    vec![
        build(profile),
        pack(profile),
        Step { name: "image", command: image, kind: Kind::Packaging },
        e2e_tests(profile, &["container::"]),
    ]
}

/// Pinned, because each version enables more rules.
const ANSIBLE_LINTERS: &str = "ansible-lint==26.11.0 yamllint==1.38.0";

fn ansible(profile: Profile) -> Vec<Step> {
    http_clients::fetch_rclone();
    let dir = collection::tools_dir();
    // Installs the collection as its users do. The linter looks there for the roles that playbooks name.
    let install = format!(
        "set -e; test -d \"$DIR/venv\" || python3 -m venv \"$DIR/venv\"; pip install --quiet \
         {} {ANSIBLE_LINTERS}; rm -f \"$DIR\"/*.tar.gz; \
         ansible-galaxy collection build --force --output-path \"$DIR\"; \
         ansible-galaxy collection install --force --collections-path \"$ANSIBLE_COLLECTIONS_PATH\" \
         \"${{{RELEASE_VARIABLE}:-$DIR}}\"/rusty_kv-cluster-*.tar.gz",
        collection::ANSIBLE
    );
    let step = |name, line: &str, kind| {
        let mut command = Command::new("sh");
        command
            .args(["-c", line])
            .current_dir(workspace::root().join("ansible"))
            .env("DIR", &dir)
            .env("PATH", workspace::path_with(&dir.join("venv/bin")));
        command
            .env("ANSIBLE_HOME", dir.join("home"))
            .env("ANSIBLE_COLLECTIONS_PATH", dir.join("collections"));
        Step { name, command, kind }
    };
    let mut steps = vec![
        step("install", &install, Kind::Preparation),
        step("yamllint", "yamllint --strict .", Kind::Check),
        step("ansible-lint", "ansible-lint --strict --offline", Kind::Check),
        build(profile),
        pack(profile),
        e2e_tests(profile, &["ansible::", "ansible_boards::", "ansible_check::", "ansible_disks::"]),
    ];
    steps.extend(install::with_previous(e2e_tests(profile, &["ansible_upgrade::"])));
    steps
}

fn without_packages(profile: Profile) -> Vec<Step> {
    vec![
        build(profile),
        pack(profile),
        install::archive(profile),
        install::with_cargo(profile),
        e2e_tests(profile, &["install::"]),
    ]
}

/// Packs the programs under test.
fn pack(profile: Profile) -> Step {
    dist_step(profile, ["--for-tests", profile.name()])
}

fn dist_step(profile: Profile, args: [&str; 2]) -> Step {
    let mut command = Command::new(profile.dir().join("xtask"));
    command.arg("dist").args(args);
    Step { name: "dist", command, kind: Kind::Packaging }
}

/// Makes the packages for the boards.
fn arm64_packages(profile: Profile) -> Step {
    let dist = dist_step(profile, ["--arch", Arch::Arm64.name()]);
    // Without docker, this would install two compilers on the machine, which a test must not do unasked.
    if ARCH == "x86_64" && Engine::is_available() {
        return dist;
    }
    Step {
        kind: Kind::Missing("it needs an amd64 machine with docker, running or to be started as root"),
        ..dist
    }
}

fn emulated(profile: Profile) -> Vec<Step> {
    let dist = arm64_packages(profile);
    if dist.kind != Kind::Packaging {
        return vec![dist];
    }
    if !packages::is_root() {
        return vec![Step { kind: Kind::Missing("the boards' card and network need root"), ..dist }];
    }
    let (tests, images) =
        (workspace::root().join("tests/emulated"), workspace::target_dir().join("emulated"));
    let mut card = Command::new(tests.join("make-card"));
    card.arg(&images);
    let mut steps = vec![build(profile), dist, Step { name: "card", command: card, kind: Kind::Preparation }];
    for name in emulated_parts(&std::env::var(EMULATED_PARTS_VARIABLE).unwrap_or_default()) {
        let mut command = among_packages(&dist::dir(), r#"exec python3 -B "$@""#);
        command.arg(tests.join("run.py")).arg(name).arg(&images).arg(".").arg(profile.dir().join("client"));
        steps.push(Step { name, command, kind: Kind::Tests(&[]) });
    }
    steps
}

pub const EMULATED_PARTS_VARIABLE: &str = "RUSTY_KV_EMULATED_PARTS";

/// The parts that this list names, or all if it is empty, as a workflow's unset input is.
pub fn emulated_parts(list: &str) -> Vec<&'static str> {
    let is_wanted = |part: &&str| list.is_empty() || list.split(',').any(|name| name == *part);
    ["cluster", "power", "turns", "pi3"].into_iter().filter(is_wanted).collect()
}

fn arm64(profile: Profile) -> Vec<Step> {
    let dist = arm64_packages(profile);
    if dist.kind != Kind::Packaging {
        return vec![dist];
    }
    if let Err(message) = emulators::fetch() {
        // The tests that need the emulators report that they were skipped.
        println!("{message}");
    }
    // The tests run what is packaged, and need its symbols.
    let mut unpack = among_packages(&dist::dir(), r#""$1" . arm64 "$2""#);
    unpack
        .arg(workspace::root().join("packaging/unpack-with-symbols"))
        .arg(workspace::target_dir().join("arm64"));
    vec![
        build(profile),
        dist,
        Step { name: "unpack", command: unpack, kind: Kind::Preparation },
        lintian(&dist::dir(), Arch::Arm64),
        e2e_tests(profile, &["arm64::"]),
    ]
}

fn build(profile: Profile) -> Step {
    let mut command = profile.cargo("build");
    command.arg("--bins");
    Step { name: "build", command, kind: Kind::Preparation }
}

/// Builds a server in which faults can be switched on, for tests that must detect them. It is a separate
/// binary, so it never replaces `server`, and it shares all third-party crates with the ordinary build.
fn control_build(profile: Profile) -> [Step; 2] {
    let mut build = profile.cargo("build");
    build.args(["--features", "programs/planted", "--bin", "control-server"]);
    let mut copy = Command::new("install");
    copy.arg("-D")
        .arg(profile.dir().join("control-server"))
        .arg(workspace::target_dir().join("controls/server"));
    [
        Step { name: "control", command: build, kind: Kind::Preparation },
        Step { name: "copy", command: copy, kind: Kind::Preparation },
    ]
}

/// Runs the tests in `tests/e2e/tests` whose names contain one of the filters.
fn e2e_tests(profile: Profile, filters: &'static [&'static str]) -> Step {
    let mut command = timed_tests(profile, &["--test", "processes"]);
    // One test at a time, because each runs several nodes, and two clusters at once would slow each other
    // down on a small machine.
    command.args(["--ignored", "--test-threads", "1"]).args(filters);
    Step { name: "test", command, kind: Kind::Tests(filters) }
}

/// Runs the tests of these targets and makes each one report how long it took. Test binaries offer this only
/// as an unstable option, which RUSTC_BOOTSTRAP enables. It is set only for the test binaries: if the compiler
/// saw it, it would build everything again. Further arguments go to the test binaries.
fn timed_tests(profile: Profile, targets: &[&str]) -> Command {
    let mut tests = profile.cargo("test");
    tests.args(["--config", r#"target."cfg(all())".runner = ["env", "RUSTC_BOOTSTRAP=1"]"#]);
    tests.arg("--no-fail-fast").args(targets);
    // The output is shown because a test that cannot run on a machine says so there.
    tests.args(["--", "-Zunstable-options", "--report-time", "--show-output"]);
    tests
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
