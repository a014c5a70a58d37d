//! Checks what actionlint cannot: that GitHub's workflows call xtask correctly, and leave out no stage.

use std::fs;

use clap::Parser;

use crate::args::Command;
use crate::install;
use crate::stage;
use crate::step::{Step, StepKind};
use crate::workspace;

/// The default stage that pushes leave out. It needs a build of the latest release, which takes too long.
const NOT_ON_PUSH: &str = "released";

fn read(name: &str) -> String {
    fs::read_to_string(workspace::root().join(".github/workflows").join(name)).unwrap()
}

/// The lines of one job of the workflow, below its name.
fn job(workflow: &str, name: &str) -> String {
    let text = read(workflow);
    let (_, rest) = text.split_once(&format!("\n  {name}:\n")).expect("the workflow has this job");
    rest.lines().take_while(|line| line.starts_with("    ")).collect::<Vec<_>>().join("\n")
}

/// Parses each xtask call in the text of a workflow or job, and panics if one is invalid. A call that uses
/// `matrix.stage` is parsed once for each entry of the matrix above it.
fn calls(text: &str) -> Vec<Command> {
    // `--from` accepts only a directory that looks like a release.
    let release = tempfile::tempdir().unwrap();
    fs::write(release.path().join("SHA256SUMS"), "").unwrap();

    let mut matrix = Vec::new();
    let mut calls = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        if let Some(list) = line.strip_prefix("stage: [") {
            matrix = list.trim_end_matches(']').split(", ").collect();
        }
        let Some(call) = line.strip_prefix("xtask: ").or_else(|| Some(line.split_once("cargo xtask ")?.1))
        else {
            continue;
        };

        // Put sample values in place of the workflow's variables.
        let stages = if call.contains("matrix.stage") { matrix.as_slice() } else { &[""] };
        for stage in stages {
            let call = call.replace("${{ matrix.stage }}", stage).replace("${{ github.run_number }}", "7");
            let words = call.split_whitespace().map(|word| match word.trim_matches('"') {
                "target/candidate" => release.path().to_str().unwrap(),
                "$NEWEST" => "false",
                "$REGISTRY/$IMAGE_NAME" => "registry.example/Owner/name",
                word => word,
            });
            let parsed = Command::try_parse_from(std::iter::once("xtask").chain(words));
            calls.push(parsed.unwrap_or_else(|error| panic!("{call}: {error}")));
        }
    }
    calls
}

/// Returns the stages that these calls run, and asserts that each `test` call has `--no-skips`.
fn stages(calls: &[Command]) -> Vec<&'static str> {
    let mut names = Vec::new();
    for call in calls {
        if let Command::Test(args) = call {
            assert!(args.no_skips, "{args:?}");
            names.extend(args.stages().iter().map(|stage| stage.name));
        }
    }
    names
}

#[test]
fn pushes_run_the_default_stages() {
    let mut expected = stage::DEFAULT.to_vec();
    expected.retain(|name| *name != NOT_ON_PUSH);
    assert_eq!(stages(&calls(&read("test.yml"))), expected);
}

#[test]
fn forks_can_build_the_packages() {
    let workflow = read("packages.yml");
    for setting in ["secrets.", "vars.", "environment:", ": write"] {
        assert!(!workflow.contains(setting), "a fork would have to set up `{setting}`");
    }

    let packages = job("packages.yml", "packages");
    assert!(packages.contains("arch: [arm64, amd64]"));
    // Docker ignores an argument that the Dockerfile does not declare.
    assert!(packages.contains("--build-arg ARCH=${{ matrix.arch }}"));
    let dockerfile = fs::read_to_string(workspace::root().join("Dockerfile")).unwrap();
    assert!(dockerfile.contains("\nARG ARCH="));
}

#[test]
fn tags_and_weekly_runs_have_every_stage() {
    let mut all = stages(&[Command::parse_from(["xtask", "test", "all", "--no-skips"])]);
    all.sort_unstable();
    let repeated = job("weekly.yml", "newest-rust");
    for workflow in ["release.yml", "weekly.yml"] {
        let mut found = stages(&calls(&read(workflow).replace(&repeated, "")));
        found.sort_unstable();
        assert_eq!(found, all, "update the matrix in .github/workflows/{workflow}");
    }
}

#[test]
fn tags_and_weekly_runs_build_the_latest_release() {
    for workflow in ["release.yml", "weekly.yml"] {
        assert!(job(workflow, "released").contains("build-released: true"), "{workflow}");
        let matrix = job(workflow, "stage");
        assert!(stages(&calls(&matrix)).contains(&"ansible"), "{workflow}");
        assert!(matrix.contains("build-released: ${{ matrix.stage == 'ansible' }}"), "{workflow}");
    }
    assert!(read("xtask.yml").contains("inputs.build-released\n        run: cargo xtask build-released\n"));
}

#[test]
fn publishing_waits_for_the_mixed_clusters_and_the_upgrade() {
    assert!(job("release.yml", "build").contains("needs: [test, released, deny]"));
    assert!(job("release.yml", "stage").contains("needs: build"));
    assert!(job("release.yml", "files").contains("needs: stage"));
}

/// `--no-skips` fails a missing step, but cannot notice one that was left out.
#[test]
fn upgrade_without_the_previous_release_is_missing() {
    let empty = tempfile::tempdir().unwrap();
    let tests = Step { name: "upgrade", command: std::process::Command::new("true"), kind: StepKind::Check };
    let steps = install::with_packages_of(empty.path().join(install::PREVIOUS), tests);
    assert!(matches!(steps[..], [Step { kind: StepKind::Missing(_), .. }]));
}

/// `build-released` builds the release that the comparison names.
#[test]
fn upgrade_starts_from_the_last_release() {
    let script = fs::read_to_string(workspace::root().join("tests/released/comparison/compare.py")).unwrap();
    let release = script.lines().find(|line| line.starts_with("RELEASE = ")).unwrap();
    assert!(release.contains(install::PREVIOUS), "set PREVIOUS in install.rs to the commit of {release}");
}

#[test]
fn weekly_run_uses_the_newest_rust() {
    let newest = job("weekly.yml", "newest-rust");
    assert!(newest.contains("newest-rust: true"));
    assert_eq!(stages(&calls(&newest)), ["unit", "lint", "stories"]);
    for file in ["rust-toolchain", "rust-toolchain.toml"] {
        assert!(!workspace::root().join(file).exists(), "{file} would override the job's choice of Rust");
    }
}

#[test]
fn release_tests_its_files_and_creates_no_key() {
    let mut calls = calls(&read("release.yml"));
    assert!(
        calls
            .iter()
            .any(|call| matches!(call, Command::Release(args) if args.tag.is_some() && !args.new_key))
    );
    calls.retain(|call| matches!(call, Command::Test(args) if args.from.is_some()));
    let tested = stages(&calls);
    for stage in ["package", "board", "ansible", "arm64", "emulated"] {
        assert!(tested.contains(&stage), "{stage}");
    }
}

#[test]
fn only_the_emulated_cluster_gates_a_release() {
    let parts = |name| {
        let text = read(name);
        let list = text.lines().find_map(|line| line.trim().strip_prefix("emulated-parts: "));
        stage::emulated_parts(list.unwrap_or_default())
    };
    assert_eq!(parts("release.yml"), ["cluster"]);
    assert_eq!(parts("weekly.yml"), ["cluster", "power", "turns", "pi3"]);
    let passed_on = [stage::EMULATED_PARTS_VARIABLE, ": ${{ inputs.emulated-parts }}"].concat();
    assert!(read("xtask.yml").contains(&passed_on));
}

#[test]
fn release_is_built_in_the_container_of_the_tests() {
    let container = |name| {
        let is_setting = |line: &&str| line.starts_with("image:") || line.contains("--volume");
        read(name).lines().map(str::trim).filter(is_setting).map(String::from).collect::<Vec<_>>()
    };
    assert_eq!(container("release.yml"), container("xtask.yml"));
    let image = concat!("image: rust:", env!("CARGO_PKG_RUST_VERSION"));
    assert!(container("xtask.yml")[0].starts_with(image));
}
