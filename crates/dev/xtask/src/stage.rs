//! The stages of `cargo xtask test`. A *stage* is a named group of tests, and consists of *steps*: commands
//! that `suite` runs in order. `ALL` lists the stages, and the functions below it assemble their steps.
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
use crate::docker::DockerEngine;
use crate::emulators;
use crate::http_clients;
use crate::install;
use crate::lint;
use crate::nextest;
use crate::npm;
use crate::packages::{self, Package};
use crate::pictures;
use crate::python;
use crate::released;
use crate::selection::Selection;
use crate::step::{RELEASE_VARIABLE, Step, StepKind};
use crate::unpacked::UnpackedProgram;
use crate::workspace::{self, Profile};

#[derive(Debug)]
pub struct Stage {
    pub name: &'static str,
    /// The stage's description in `--help`.
    pub about: &'static str,
    /// The Debian packages that the stage needs in addition to those for the build.
    pub packages: &'static [Package],
    /// The name prefixes of the end-to-end tests that belong to this stage.
    test_prefixes: &'static [&'static str],
    steps: fn(Profile) -> Vec<Step>,
}

/// The stages that run when none is named.
pub const DEFAULT: [&str; 6] = ["unit", "lint", "sim", "stories", "robustness", "released"];

/// Every stage, in the order of `cargo xtask test all`. That command leaves out `stories`, which has no tests
/// of its own: it runs the light end-to-end tests of the other stages.
pub const ALL: &[Stage] = &[
    Stage {
        name: "unit",
        about: "the tests of plain `cargo test`: unit and doc tests, and clusters inside one process",
        packages: &[],
        test_prefixes: &[],
        steps: unit,
    },
    Stage {
        name: "lint",
        about: "rustfmt, clippy, rustdoc, ShellCheck, actionlint, Ruff and mypy; ESLint and strict `tsc \
                --checkJs` for the web page",
        packages: packages::LINT,
        test_prefixes: &[],
        steps: lint::steps,
    },
    Stage {
        name: "sim",
        about: "the simulator: thousands of seeds under every fault, planted bugs that must be found",
        packages: &[],
        test_prefixes: &[],
        steps: simulation,
    },
    Stage {
        name: "stories",
        about: "half of the end-to-end tests, side by side, with short rounds of power cuts; contained in the \
                stages that follow",
        packages: packages::STORIES,
        test_prefixes: &[],
        steps: light_tests,
    },
    Stage {
        name: "robustness",
        about: "cameras on three boards with full cards, under faults that a seed chooses, judged only by \
                the outcome; how much a full card keeps; needs root",
        packages: packages::ROBUSTNESS,
        test_prefixes: &["robustness::"],
        steps: robustness,
    },
    Stage {
        name: "released",
        about: "commands and requests, compared with the recorded answers of the latest release; a cluster \
                that serves while it is upgraded, which needs `cargo xtask build-released` first",
        packages: packages::RELEASED,
        test_prefixes: &[],
        steps: released,
    },
    Stage {
        name: "cluster",
        about: "real processes: kills, restarts, discovery, uploads, membership, snapshots, damaged disks, \
                bad input",
        packages: packages::CLUSTER,
        test_prefixes: &["cluster::"],
        steps: cluster,
    },
    Stage {
        name: "keys",
        about: "watches, transactions, keys that expire, locks, backups, mirrors, long-running commands and \
                damaged disks, while nodes die; the manual's commands, with OpenSSH, Garage and two versions \
                of rclone",
        packages: packages::KEYS,
        test_prefixes: &["backup::", "commands::", "keys::", "manual::", "mirror::", "repair::"],
        steps: keys,
    },
    Stage {
        name: "python",
        about: "the installed module `rusty_kv` against real nodes, with threads, a fork and a killed leader; its \
                stubs, with stubtest",
        packages: packages::PYTHON,
        test_prefixes: &["python::"],
        steps: python_module,
    },
    Stage {
        name: "http",
        about: "curl, rclone, restic, aws, boto3 and s3cmd while the leader dies; the AWS SDK for \
                JavaScript; forged requests, endless bodies, many writers of one key; six TLS libraries; the \
                manual's nginx configuration; downloads the S3 clients without installing them, and writes \
                30 GB",
        packages: packages::HTTP,
        test_prefixes: &["http::"],
        steps: http,
    },
    Stage {
        name: "pictures",
        about: "the web page (Chromium; a day and a shared video in WebKit), zip archives (unzip, Python, \
                Java, bsdtar), thumbnails, folder uploads, `capture` (curl, ffmpeg), FTP (lftp, curl, \
                ftplib, busybox, basic-ftp), full disks, retention; writes 60 GB, and needs root for its \
                disk images",
        packages: packages::PICTURES,
        test_prefixes: &["ftp::", "page::", "pictures::", "retention::"],
        steps: cameras,
    },
    Stage {
        name: "alerts",
        about: "notifications to a webhook and a real ntfy server, while boards and cameras fail",
        packages: packages::ALERTS,
        test_prefixes: &["alerts::"],
        steps: alerts,
    },
    Stage {
        name: "power",
        about: "power cuts of one node and of all, under load and while a board fetches its blobs; needs \
                root, for its disk images",
        packages: packages::POWER,
        test_prefixes: &["power::"],
        steps: power,
    },
    Stage {
        name: "lan",
        about: "boards on a network inside this machine: formation, partitions, stale reads, moving \
                addresses, the shared address, slow cards and links, attackers; needs root",
        packages: packages::LAN,
        test_prefixes: &["lan::", "stale_reads::"],
        steps: lan,
    },
    Stage {
        name: "package",
        about: "Debian packages: lintian, then install, upgrade, remove, purge on boards in containers; \
                needs root and a container engine",
        packages: packages::PACKAGE,
        test_prefixes: &["system::package::"],
        steps: package,
    },
    Stage {
        name: "board",
        about: "flashed boards, each a container with systemd: the guide's commands, apt install, mDNS, \
                power, addresses, the shared address, new cards, watchdog, cloud-init, NetworkManager; needs \
                root and a container engine",
        packages: packages::BOARDS,
        test_prefixes: &["system::board::"],
        steps: board,
    },
    Stage {
        name: "container",
        about: "the container image and compose.yaml: health, stopping, volumes, one node growing to three; \
                needs root and a container engine",
        packages: packages::CONTAINER,
        test_prefixes: &["system::container::"],
        steps: container,
    },
    Stage {
        name: "ansible",
        about: "the Ansible collection: lints, then blank boards in containers to a cluster; changes, \
                upgrades and new disks under load; the playbook `check`; needs root and a container engine",
        packages: packages::ANSIBLE,
        test_prefixes: &["system::ansible"],
        steps: ansible,
    },
    Stage {
        name: "install",
        about: "the archive and `cargo install --git` of the last commit, each with the README's example on \
                a minimal Debian 12; `pip install` of that commit; with --from, also the signature and the archive's checksum; compiles \
                both programs again; needs root and a container engine",
        packages: packages::INSTALL,
        test_prefixes: &["system::install::"],
        steps: without_packages,
    },
    Stage {
        name: "arm64",
        about: "the programs for the boards, cross-built: what they require of a board, and clusters of them \
                under QEMU, also without the crypto extension; needs root and docker",
        packages: packages::ARM64_TESTS,
        test_prefixes: &["system::arm64::"],
        steps: arm64,
    },
    Stage {
        name: "emulated",
        about: "the arm64 packages on whole boards in QEMU, with Debian 13's kernels: the README, the shared address, \
                power cuts, also during an upgrade; four parts of at most 45 minutes; needs root and docker",
        packages: packages::EMULATED,
        test_prefixes: &[],
        steps: emulated,
    },
];

/// The mDNS daemon that most boards run, with its libraries.
const AVAHI: UnpackedProgram = UnpackedProgram {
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

/// Prometheus's tool for checking the metrics, and the alerts that are based on them.
const PROMTOOL: UnpackedProgram =
    UnpackedProgram { dir: "prometheus", packages: &["prometheus"], program: "usr/bin/promtool" };

impl Stage {
    /// Returns whether the name of one of the stage's end-to-end tests could begin with `start`.
    pub fn has_tests_like(&self, start: &str) -> bool {
        self.test_prefixes.iter().any(|prefix| prefix.starts_with(start) || start.starts_with(prefix))
    }

    /// Fetches the third-party programs that the stage needs, and returns its steps without running them.
    pub fn steps(&self, profile: Profile) -> Vec<Step> {
        (self.steps)(profile)
    }
}

fn unit(profile: Profile) -> Vec<Step> {
    let mut tests = profile.cargo("test");
    tests.arg("--no-fail-fast");
    vec![Step { name: "test", command: tests, kind: StepKind::Tests }]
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
        Step { name: "build", command: simulator("build"), kind: StepKind::Preparation },
        Step { name: "simulate", command: run, kind: StepKind::Tests },
    ]
}

/// Number of power cuts in a short round. The test fails if they are too few to hit every kind of activity
/// in a cluster.
const SHORT_ROUND_CUTS: &str = "25";

/// The stage `stories`: the end-to-end tests that are neither heavy nor slow, and need no Docker.
fn light_tests(profile: Profile) -> Vec<Step> {
    fetch_for_cluster();
    fetch_for_http();
    http_clients::fetch_remotes();
    fetch_for_ftp();
    print_error(AVAHI.fetch());

    let mut tests = e2e_tests(profile, Selection::Light);
    tests.command.env("RUSTY_KV_POWER_CUTS_OF_ONE", SHORT_ROUND_CUTS);
    tests.command.env("RUSTY_KV_POWER_CUTS_OF_ALL", SHORT_ROUND_CUTS);
    let [control, copy] = control_build(profile);
    [control, copy, build(profile)]
        .into_iter()
        .chain(python::install_module(profile))
        .chain([tests])
        .collect()
}

fn robustness(profile: Profile) -> Vec<Step> {
    vec![build(profile), tests_of("robustness", profile)]
}

fn released(profile: Profile) -> Vec<Step> {
    let mut command = released::script("compare.py");
    command.args(["server", "client"].map(|program| profile.dir().join(program)));
    vec![build(profile), Step { name: "compare", command, kind: StepKind::Tests }]
}

/// Prints why a download failed, and carries on: the tests that need it fail, and the others still run.
fn print_error<T>(result: Result<T, String>) {
    if let Err(message) = result {
        println!("{message}");
    }
}

fn fetch_for_cluster() {
    print_error(PROMTOOL.fetch());
}

fn fetch_for_http() {
    http_clients::fetch();
    npm::fetch("s3", &http_clients::FROM_NPM);
}

fn fetch_for_ftp() {
    npm::fetch("ftp", &["basic-ftp@6.2.8"]);
}

fn cluster(profile: Profile) -> Vec<Step> {
    fetch_for_cluster();
    vec![build(profile), tests_of("cluster", profile)]
}

fn http(profile: Profile) -> Vec<Step> {
    fetch_for_http();
    vec![build(profile), tests_of("http", profile)]
}

/// The stage `keys`, which also tests backups, mirrors, repair, the commands and the manual's examples.
fn keys(profile: Profile) -> Vec<Step> {
    print_error(http_clients::python());
    http_clients::fetch_rclone();
    http_clients::fetch_remotes();
    vec![build(profile), tests_of("keys", profile)]
}

/// The stage `python`.
fn python_module(profile: Profile) -> Vec<Step> {
    let module = python::install_module(profile);
    [build(profile)].into_iter().chain(module).chain([tests_of("python", profile)]).collect()
}

/// The stage `pictures`.
fn cameras(profile: Profile) -> Vec<Step> {
    pictures::fetch();
    npm::fetch("axe", &["axe-core@4.14.2"]);
    fetch_for_ftp();
    vec![build(profile), tests_of("pictures", profile)]
}

fn alerts(profile: Profile) -> Vec<Step> {
    conda::program("ntfy", None);
    vec![build(profile), tests_of("alerts", profile)]
}

fn power(profile: Profile) -> Vec<Step> {
    let [control, copy] = control_build(profile);
    vec![control, copy, build(profile), tests_of("power", profile)]
}

fn lan(profile: Profile) -> Vec<Step> {
    print_error(http_clients::python());
    print_error(AVAHI.fetch());
    let [control, copy] = control_build(profile);
    vec![control, copy, build(profile), tests_of("lan", profile)]
}

fn package(profile: Profile) -> Vec<Step> {
    vec![
        build(profile),
        pack(profile),
        lintian(&dist::test_dir(profile), Arch::host()),
        tests_of("package", profile),
    ]
}

/// Returns the step that checks the packages of `arch` against Debian's policy. Warnings count as errors.
fn lintian(dir: &Path, arch: Arch) -> Step {
    // The packages of symbols have only function names, because no profile has debug information.
    let except = "--suppress-tags debug-file-with-no-debug-symbols";
    let script =
        format!("lintian --allow-root --info --fail-on error,warning {except} *_{}.deb", arch.name());
    Step { name: "lintian", command: in_packages_dir(dir, &script), kind: StepKind::Check }
}

/// Returns a command that runs `script` in the release directory under test, or else in `dir`. Further
/// arguments reach the script as `$1`, `$2` and so on.
fn in_packages_dir(dir: &Path, script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!(r#"cd "${{{RELEASE_VARIABLE}:-$0}}" && {script}"#)]).arg(dir);
    command
}

fn board(profile: Profile) -> Vec<Step> {
    http_clients::fetch_rclone();
    vec![build(profile), pack(profile), tests_of("board", profile)]
}

fn container(profile: Profile) -> Vec<Step> {
    // If docker-compose cannot be fetched, the test tries Docker's own plugin.
    conda::program("docker-compose", None);

    let mut image = Command::new(profile.dir().join("xtask"));
    image.args(["image", "--packages"]).arg(dist::test_dir(profile));
    vec![
        build(profile),
        pack(profile),
        Step { name: "image", command: image, kind: StepKind::Packaging },
        tests_of("container", profile),
    ]
}

/// The linters of the collection. They are pinned, because each version enables more rules.
const ANSIBLE_LINTERS: &str = "ansible-lint==26.11.0 yamllint==1.38.0";

fn ansible(profile: Profile) -> Vec<Step> {
    http_clients::fetch_rclone();
    let dir = collection::tools_dir();

    // Install the collection as its users do. The linter looks in the installed copy for the roles that
    // playbooks name.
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
        step("install", &install, StepKind::Preparation),
        step("yamllint", "yamllint --strict .", StepKind::Check),
        step("ansible-lint", "ansible-lint --strict --offline", StepKind::Check),
        step("modules", "python -B -m unittest discover --start-directory tests", StepKind::Check),
        build(profile),
        pack(profile),
        e2e_tests(
            profile,
            Selection::Prefixes(&[
                "system::ansible::",
                "system::ansible_boards::",
                "system::ansible_check::",
                "system::ansible_disks::",
            ]),
        ),
    ];
    steps.extend(install::with_previous(e2e_tests(
        profile,
        Selection::Prefixes(&["system::ansible_upgrade::"]),
    )));
    steps
}

/// The stage `install`: the ways to install without apt, from the archive and with `cargo install`.
fn without_packages(profile: Profile) -> Vec<Step> {
    vec![
        build(profile),
        pack(profile),
        install::archive(profile),
        install::with_cargo(profile),
        python::install_with_pip(),
        tests_of("install", profile),
    ]
}

/// Returns the step that makes Debian packages of the programs under test.
fn pack(profile: Profile) -> Step {
    dist_step(profile, ["--for-tests", profile.name()])
}

fn dist_step(profile: Profile, args: [&str; 2]) -> Step {
    let mut command = Command::new(profile.dir().join("xtask"));
    command.arg("dist").args(args);
    Step { name: "dist", command, kind: StepKind::Packaging }
}

/// Returns the step that cross-builds the boards' packages. Its kind is `Missing` without amd64 and Docker.
fn arm64_packages(profile: Profile) -> Step {
    let dist = dist_step(profile, ["--arch", Arch::Arm64.name()]);
    // Without docker, this would install two compilers on the machine, which a test must not do unasked.
    if ARCH == "x86_64" && DockerEngine::is_available() {
        return dist;
    }
    Step {
        kind: StepKind::Missing("it needs an amd64 machine with docker, running or to be started as root"),
        ..dist
    }
}

fn emulated(profile: Profile) -> Vec<Step> {
    let dist = arm64_packages(profile);
    if dist.kind != StepKind::Packaging {
        return vec![dist];
    }
    if !packages::is_root() {
        return vec![Step { kind: StepKind::Missing("the boards' card and network need root"), ..dist }];
    }

    let tests = workspace::root().join("tests/emulated");
    let images = workspace::target_dir().join("emulated");
    let mut card = Command::new(tests.join("make-card"));
    card.arg(&images);
    let mut steps =
        vec![build(profile), dist, Step { name: "card", command: card, kind: StepKind::Preparation }];

    for name in emulated_parts(&std::env::var(EMULATED_PARTS_VARIABLE).unwrap_or_default()) {
        let mut command = in_packages_dir(&dist::dir(), r#"exec python3 -B "$@""#);
        command.arg(tests.join("run.py")).arg(name).arg(&images).arg(".").arg(profile.dir().join("client"));
        steps.push(Step { name, command, kind: StepKind::Tests });
    }
    steps
}

/// The environment variable that limits the stage `emulated` to some of its parts.
pub const EMULATED_PARTS_VARIABLE: &str = "RUSTY_KV_EMULATED_PARTS";

/// Returns the parts of the stage `emulated` that the comma-separated `list` names. An empty list, as from a
/// workflow's unset input, selects all. Unknown names are ignored.
pub fn emulated_parts(list: &str) -> Vec<&'static str> {
    let is_wanted = |part: &&str| list.is_empty() || list.split(',').any(|name| name == *part);
    ["cluster", "power", "turns", "pi3"].into_iter().filter(is_wanted).collect()
}

fn arm64(profile: Profile) -> Vec<Step> {
    let dist = arm64_packages(profile);
    if dist.kind != StepKind::Packaging {
        return vec![dist];
    }

    print_error(emulators::fetch());
    // The tests run the packaged programs, and need their symbols.
    let mut unpack = in_packages_dir(&dist::dir(), r#""$1" . arm64 "$2""#);
    unpack
        .arg(workspace::root().join("packaging/unpack-with-symbols"))
        .arg(workspace::target_dir().join("arm64"));

    vec![
        build(profile),
        dist,
        Step { name: "unpack", command: unpack, kind: StepKind::Preparation },
        lintian(&dist::dir(), Arch::Arm64),
        tests_of("arm64", profile),
    ]
}

fn build(profile: Profile) -> Step {
    let mut command = profile.cargo("build");
    command.args(workspace::bin_args(&["server", "client", "xtask"]));
    Step { name: "build", command, kind: StepKind::Preparation }
}

/// Returns the steps that build the control server, in which faults can be switched on for tests that must
/// detect them. It is a separate binary, so it never replaces `server`, and it shares all third-party crates
/// with the ordinary build.
fn control_build(profile: Profile) -> [Step; 2] {
    let mut build = profile.cargo("build");
    build.args(["--features", "programs/planted", "--bin", "control-server"]);

    let mut copy = Command::new("install");
    copy.arg("-D")
        .arg(profile.dir().join("control-server"))
        .arg(workspace::target_dir().join("controls/server"));

    [
        Step { name: "control", command: build, kind: StepKind::Preparation },
        Step { name: "copy", command: copy, kind: StepKind::Preparation },
    ]
}

/// Returns the step that runs the end-to-end tests of the stage with this name.
fn tests_of(name: &str, profile: Profile) -> Step {
    let stage = ALL.iter().find(|stage| stage.name == name).expect("it is a stage");
    e2e_tests(profile, Selection::Prefixes(stage.test_prefixes))
}

fn e2e_tests(profile: Profile, selection: Selection) -> Step {
    Step { name: "test", command: nextest::command(profile), kind: StepKind::EndToEnd(selection) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_module_of_end_to_end_tests_is_in_a_stage() {
        for (file, parent) in [("main.rs", ""), ("system/mod.rs", "system::")] {
            let text = std::fs::read_to_string(workspace::root().join("tests/e2e/tests").join(file)).unwrap();
            for module in text.lines().filter_map(|line| line.strip_prefix("mod ")?.strip_suffix(';')) {
                assert!(
                    ALL.iter().any(|stage| stage.has_tests_like(&format!("{parent}{module}::"))),
                    "{module}"
                );
            }
        }
    }
}
