//! Checks what actionlint cannot: that GitHub's workflows call xtask correctly, and leave out no stage.

use std::fs;

use clap::Parser;

use crate::args::Command;
use crate::stage;
use crate::workspace;

/// Needs a build of every released version, which takes too long for each push.
const NOT_ON_PUSH: &str = "released";

fn read(name: &str) -> String {
    fs::read_to_string(workspace::root().join(".github/workflows").join(name)).unwrap()
}

/// Parses each call in the workflow, once for each entry of the matrix in front of it.
fn calls(name: &str) -> Vec<Command> {
    let release = tempfile::tempdir().unwrap();
    fs::write(release.path().join("SHA256SUMS"), "").unwrap();
    let (text, mut matrix, mut calls) = (read(name), Vec::new(), Vec::new());
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        if let Some(list) = line.strip_prefix("stage: [") {
            matrix = list.trim_end_matches(']').split(", ").collect();
        }
        let Some(call) = line.strip_prefix("xtask: ").or_else(|| Some(line.split_once("cargo xtask ")?.1))
        else {
            continue;
        };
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
            calls.push(parsed.unwrap_or_else(|error| panic!("{name}: {call}: {error}")));
        }
    }
    calls
}

/// The stages that these calls run, none of which may pass by skipping tests.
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
    let mut expected = [&["lint"], &stage::DEFAULT[..]].concat();
    expected.retain(|name| *name != NOT_ON_PUSH);
    assert_eq!(stages(&calls("test.yml")), expected);
}

#[test]
fn tags_and_weekly_runs_have_every_stage() {
    let mut all = stages(&[Command::parse_from(["xtask", "test", "all", "--no-skips"])]);
    all.sort_unstable();
    for workflow in ["release.yml", "weekly.yml"] {
        let mut found = stages(&calls(workflow));
        found.sort_unstable();
        assert_eq!(found, all, "update the matrix in .github/workflows/{workflow}");
    }
}

#[test]
fn release_tests_its_files_and_creates_no_key() {
    let mut calls = calls("release.yml");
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
