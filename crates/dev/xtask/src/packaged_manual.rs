//! Prepares the copy of the manual that the package `rusty-kv-cli` installs.
//!
//! The copy keeps the repository's layout and is not compressed, so that the links between its pages work. A
//! link to a file that is not packaged, such as source code, becomes plain text with that file's path. A URL
//! would need a published commit, but Docker's build has no history, and anybody can build a package.

use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use crate::shell;
use crate::workspace;

/// The pages, and the files that a reader needs with them, as patterns of the shell.
const FILES: [&str; 15] = [
    "CHANGELOG.md",
    "README.md",
    "SECURITY.md",
    "ansible/README.md",
    "ansible/inventories/five-mixed.yml",
    "ansible/inventories/three-boards.yml",
    "compose.yaml",
    "docs/*.md",
    "docs/examples/*.py",
    "docs/images/*",
    "docs/internals/*.md",
    "packaging/grafana/rusty-kv.json",
    "packaging/prometheus/rusty-kv.rules.yml",
    "packaging/rusty-kv.toml",
    "proto/rustykv/v1/*.proto",
];
/// Begins and ends a block of code in Markdown.
const FENCE: &str = "```";

/// Writes the copy into the directory `copy`, which must be an absolute path. It replaces an earlier copy.
pub fn write(copy: &Path) -> Result<(), String> {
    let in_copy = |error: io::Error| format!("{}: {error}", copy.display());
    if copy.exists() {
        fs::remove_dir_all(copy).map_err(in_copy)?;
    }
    fs::create_dir_all(copy).map_err(in_copy)?;

    let script = format!("cp --parents --no-preserve=mode {} \"$1\"", FILES.join(" "));
    shell::run(Command::new("sh").args(["-c", &script, "sh"]).arg(copy).current_dir(workspace::root()))?;
    rewrite_pages(copy, Path::new("")).map_err(in_copy)
}

/// Replaces the dead links of every page in or below `folder`, which is relative to `copy`.
fn rewrite_pages(copy: &Path, folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(copy.join(folder))? {
        let entry = entry?;
        let path = entry.path();
        if path.is_dir() {
            rewrite_pages(copy, &folder.join(entry.file_name()))?;
        } else if path.extension().is_some_and(|extension| extension == "md") {
            let page = fs::read_to_string(&path)?;
            fs::write(&path, without_dead_links(&page, folder, |file| copy.join(file).exists()))?;
        }
    }
    Ok(())
}

/// Returns a page of `folder` with plain text instead of its links to files that are not packaged.
fn without_dead_links(page: &str, folder: &Path, is_packaged: impl Fn(&Path) -> bool) -> String {
    let mut parts: Vec<String> = page.split(FENCE).map(String::from).collect();
    // Every second part is a block of code.
    for prose in parts.iter_mut().step_by(2) {
        let mut rewritten = String::new();
        let mut rest = prose.as_str();
        while let Some((link, after)) = next_link(rest) {
            let file = resolve(folder, link.target);
            rewritten.push_str(link.before);
            if link.target.contains("://") || is_packaged(&file) {
                rewritten.push_str(&format!("[{}]({})", link.text, link.target));
            } else {
                rewritten.push_str(&plain_text(link.text, &file));
            }
            rest = after;
        }
        *prose = rewritten + rest;
    }
    parts.join(FENCE)
}

/// `BEFORE[TEXT](TARGET)` in Markdown.
struct Link<'a> {
    before: &'a str,
    text: &'a str,
    target: &'a str,
}

/// Returns the first link in `prose`, and the text after it.
fn next_link(prose: &str) -> Option<(Link<'_>, &str)> {
    let (head, tail) = prose.split_once("](")?;
    let (before, text) = head.rsplit_once('[')?;
    let (target, after) = tail.split_once(')')?;
    Some((Link { before, text, target }, after))
}

/// Returns the path in the repository to which a link on a page of `folder` leads.
fn resolve(folder: &Path, target: &str) -> PathBuf {
    let file = target.split_once('#').map_or(target, |(file, _anchor)| file);
    let mut path = folder.to_path_buf();
    for component in Path::new(file).components() {
        if component == Component::ParentDir {
            path.pop();
        } else {
            path.push(component);
        }
    }
    path
}

/// Returns the text that stands for a link to `file`. If the link's text only names the file or its module,
/// the path replaces it.
fn plain_text(text: &str, file: &Path) -> String {
    let path = file.display();
    let is_only_a_name = file.ends_with(text.trim_matches('`')) || text.contains("::");
    if is_only_a_name { format!("`{path}`") } else { format!("{text} (`{path}`)") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewrite(page: &str) -> String {
        without_dead_links(page, Path::new("docs/internals"), |file| file.starts_with("docs"))
    }

    #[test]
    fn links_to_other_files_become_paths() {
        assert_eq!(
            rewrite("[1] See [the\ncore](../../crates/raft.rs#top), and [`deny.toml`](../../deny.toml)."),
            "[1] See the\ncore (`crates/raft.rs`), and `deny.toml`."
        );
        assert_eq!(rewrite("([`raft::log`](../../raft/src/log.rs))"), "(`raft/src/log.rs`)");
    }

    #[test]
    fn working_links_and_code_stay() {
        let page = "[a](../guide.md) [c](#d) [e](https://f.example/../../../..)\n```\n[g](../../h)\n```\n";
        assert_eq!(rewrite(page), page);
    }

    #[test]
    fn copy_links_its_pages_but_no_source_code() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path()).unwrap();

        let page = fs::read_to_string(dir.path().join("docs/internals/architecture.md")).unwrap();
        assert!(page.contains("](safety.md"));
        assert!(!page.contains("](../../crates/"));
    }

    /// Otherwise a build in Docker fails at its very end, when it packs the manual.
    #[test]
    fn docker_gets_every_file() {
        let ignore_file = fs::read_to_string(workspace::root().join(".dockerignore")).unwrap();
        let included: Vec<&str> = ignore_file.lines().filter_map(|line| line.strip_prefix('!')).collect();
        for file in FILES {
            let is_included = included.iter().any(|path| Path::new(file).starts_with(path));
            assert!(is_included, ".dockerignore leaves out {file}");
        }
    }
}
