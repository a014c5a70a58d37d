//! The manual is where `--help` says, and has every page that a message or a packaged file names.

use std::fs;
use std::path::Path;
use std::process::Command;

use e2e::{Scratch, binary, expect_exit};

use super::unpack_programs;

const MANUAL: &str = "usr/share/doc/rusty-kv-cli/docs";

#[test]
#[ignore = "end-to-end"]
fn packages_contain_the_manual() {
    let help = expect_exit(&Command::new(binary("client")).env_clear().arg("--help").output().unwrap(), 0);
    assert!(help.contains(&format!("/{MANUAL}")), "{help}");

    let scratch = Scratch::new("manual");
    unpack_programs(scratch.path());
    let manual = scratch.path().join(MANUAL);
    for file in [
        "README.md",
        "images/page.jpg",
        "examples/watch.py",
        "../ansible/README.md",
        "../packaging/prometheus/rusty-kv.rules.yml",
        "../proto/rustykv/v1/keys.proto",
    ] {
        assert!(manual.join(file).is_file(), "no package has {file}");
    }

    let pages: Vec<_> = fs::read_dir(manual).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    let named = named_pages(scratch.path());
    assert!(named.contains("recovery.md"), "the programs are searched: {named}");
    for name in named.lines() {
        assert!(pages.iter().any(|page| page == name), "{name} is named, but no package has it");
    }
}

/// Returns the pages that the packaged files name, one on each line. Messages write `docs/NAME.md` or
/// `NAME.md in the manual`.
fn named_pages(unpacked: &Path) -> String {
    let mut grep = Command::new("grep");
    grep.args(["--recursive", "--text", "--only-matching", "--no-filename", "--perl-regexp"]);
    grep.arg(r"docs/\K[a-z0-9-]+\.md|[ (]\K[a-z0-9-]+\.md(?= in the manual)");
    grep.args(["etc", "usr/bin", "usr/lib/systemd"]).current_dir(unpacked).env("LC_ALL", "C");
    expect_exit(&grep.output().unwrap(), 0)
}
