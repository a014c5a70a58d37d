//! The manual is where `--help` says, has every page that a message or a packaged file names, and has no
//! dead links.

use std::fs;
use std::path::{Path, PathBuf};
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
        "internals/architecture.md",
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

#[test]
#[ignore = "end-to-end"]
fn packaged_pages_have_no_dead_links() {
    let scratch = Scratch::new("manual-links");
    unpack_programs(scratch.path());

    let mut checked = 0;
    let mut dead = Vec::new();
    for page in pages_below(&scratch.path().join("usr/share/doc")) {
        for file in linked_files(&page) {
            checked += 1;
            if !page.parent().unwrap().join(&file).exists() {
                dead.push(format!("{}: {file}", page.display()));
            }
        }
    }

    assert!(checked > 100, "the search found only {checked} links");
    assert!(dead.is_empty(), "{dead:#?}");
}

/// Returns the Markdown files in or below `dir`.
fn pages_below(dir: &Path) -> Vec<PathBuf> {
    let mut pages = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            pages.extend(pages_below(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            pages.push(path);
        }
    }
    pages
}

/// Returns the targets of a page's relative links, without their anchors. Blocks of code have no links.
fn linked_files(page: &Path) -> Vec<String> {
    let prose: String = fs::read_to_string(page).unwrap().split("```").step_by(2).collect();
    let targets = prose.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
    targets.filter(|file| !file.is_empty() && !file.contains("://")).map(String::from).collect()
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
