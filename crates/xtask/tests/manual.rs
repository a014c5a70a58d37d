//! Checks the shape of the manual.

use std::fs;
use std::path::{Path, PathBuf};

const GUIDE_MAX_LINES: usize = 150;

#[test]
fn guide_is_short() {
    let lines = fs::read_to_string(docs().join("guide.md")).unwrap().lines().count();
    assert!(lines <= GUIDE_MAX_LINES, "docs/guide.md has {lines} lines: move details to other pages");
}

#[test]
fn index_links_every_page() {
    let index = fs::read_to_string(docs().join("README.md")).unwrap();
    for entry in fs::read_dir(docs()).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if name.ends_with(".md") && name != "README.md" {
            assert!(index.contains(&format!("]({name})")), "docs/README.md has no link to {name}");
        }
    }
}

#[test]
fn links_and_anchors_resolve() {
    let others =
        ["README.md", "CHANGELOG.md", "SECURITY.md", "ansible/README.md", "tests/released/README.md"];
    let pages =
        fs::read_dir(docs()).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
    let mut broken = Vec::new();
    for page in pages.chain(others.map(|name| docs().join("..").join(name))) {
        let text = prose(&page);
        let links = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.parent().unwrap().join(file) };
            if !target.exists() || !anchor.is_empty() && !anchors(&target).iter().any(|known| known == anchor)
            {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// Otherwise a build in Docker fails at its very end, when it packs the manual.
#[test]
fn docker_gets_every_packaged_file() {
    let read = |name: &str| fs::read_to_string(docs().join("..").join(name)).unwrap();
    let ignore_file = read(".dockerignore");
    let included: Vec<&str> = ignore_file.lines().filter_map(|line| line.strip_prefix('!')).collect();
    let manifests = read("crates/cli/Cargo.toml") + &read("crates/server/Cargo.toml");
    let packaged: Vec<&str> =
        manifests.split("[\"../../").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert!(packaged.contains(&"docs/*.md"), "the manual is in no package: {packaged:?}");
    for file in packaged {
        let is_included = included.iter().any(|path| Path::new(file).starts_with(path));
        assert!(is_included, ".dockerignore leaves out {file}");
    }
}

/// A page without its code blocks.
fn prose(page: &Path) -> String {
    fs::read_to_string(page).unwrap().split("```").step_by(2).collect()
}

/// As GitHub derives them from the headings.
fn anchors(page: &Path) -> Vec<String> {
    let anchor = |heading: &str| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
    };
    prose(page).lines().filter(|line| line.starts_with('#')).map(anchor).collect()
}

fn docs() -> PathBuf {
    // Read at run time, because a build directory may outlive the source directory.
    PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests")).join("../../docs")
}
