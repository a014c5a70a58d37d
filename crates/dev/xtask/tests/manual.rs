//! Checks the manual: that its index is complete, that its links and the pages named in messages exist, that
//! the names of modules lead to their files, and that Docker's build gets what the packages contain.

use std::fs;
use std::path::{Path, PathBuf};

/// The directories with the messages, help texts, units, alert rules and playbooks.
const SHIPPED: [&str; 5] = ["ansible", "crates", "packaging", "proto", "systemd"];
/// Markdown files that the sources name, but that are not in the repository: two are generated, and one is
/// test input.
const NOT_PAGES: [&str; 3] = ["NOTES.md", "rusty-kv-check.md", "docs/a.md"];

#[test]
fn index_links_every_page() {
    let index = fs::read_to_string(docs().join("README.md")).unwrap();
    for page in pages() {
        let name = page.strip_prefix(docs()).unwrap().to_str().unwrap();
        let is_linked = index.contains(&format!("]({name})"));
        assert!(is_linked || name == "README.md", "docs/README.md has no link to {name}");
    }
}

#[test]
fn links_and_anchors_resolve() {
    let others =
        ["README.md", "CHANGELOG.md", "SECURITY.md", "ansible/README.md", "tests/released/README.md"];

    let mut broken = Vec::new();
    for page in pages().into_iter().chain(others.map(|name| docs().join("..").join(name))) {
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

#[test]
fn module_names_lead_to_their_files() {
    let wrong: Vec<String> = pages().iter().flat_map(|page| wrong_module_links(&prose(page))).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The page is a tour of the code, and only a name with a link is checked against the code.
#[test]
fn architecture_links_every_module() {
    let unlinked = unlinked_modules(&prose(&docs().join("internals/architecture.md")));
    assert!(unlinked.is_empty(), "make these links to their files: {unlinked:#?}");
}

#[test]
fn faults_in_module_links_are_found() {
    let sound = "[`api_http::page`](../api-http/src/page/mod.rs), [`pool`](client/src/connection/pool.rs), \
        [`api-ftp`](api-ftp/src/lib.rs), [`Handle`](store/src/handle.rs), `Replica::handle`, `store`";
    assert!(wrong_module_links(sound).is_empty());
    assert!(unlinked_modules(sound).is_empty());

    for link in [
        "[`node::blobs`](node/src/blobs/upload.rs)",
        "[`node::blobs`](storage/src/blobs.rs)",
        "[`blobs::upload`](node/src/blobs/upload.rs)",
        "[`node::blobs`](safety.md#blobs)",
        "[`pool`](client/src/connection/retry.rs)",
    ] {
        assert_eq!(wrong_module_links(link), [link]);
    }
    assert_eq!(unlinked_modules("the fetcher (`node::blobs::fetcher`)"), ["node::blobs::fetcher"]);
}

#[test]
fn pages_named_in_messages_exist() {
    let root = docs().join("..");
    let mut checked = 0;
    let mut broken = Vec::new();
    for file in SHIPPED.iter().flat_map(|dir| source_files(&root.join(dir))) {
        let source = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
        for reference in references(&source) {
            checked += 1;
            if !resolves(&reference) {
                broken.push(format!("{}: {reference}", file.display()));
            }
        }
    }

    assert!(checked > 0, "the search found no references");
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn references_are_found_in_every_form() {
    let source = r#"See docs/one.md#a-b. Or (two.md in the manual), or \"A copied \
        card\" in three.md, or "Weak" in the manual's four.md, or "Any page" in the manual. Not docs/*.md."#;
    let expected = ["docs/one.md#a-b", "two.md", "three.md#a-copied-card", "four.md#weak", "#any-page"];
    assert_eq!(references(source), expected);
    for missing in ["missing.md", "guide.md#missing", "#missing"] {
        assert!(!resolves(missing), "{missing}");
    }
    for present in ["safety.md#sessions", "docs/internals/safety.md", "README.md#limits"] {
        assert!(resolves(present), "{present}");
    }
}

/// The examples are compiled or run, so their copies on the pages work too.
#[test]
fn pages_show_their_examples() {
    for (page, example) in [
        ("client-library.md", "../crates/clients/client/examples/login.rs"),
        ("python.md", "examples/worker.py"),
    ] {
        let source = fs::read_to_string(docs().join(example)).unwrap();
        let (_header, code) = source.split_once("\n\n").unwrap();
        assert!(
            fs::read_to_string(docs().join(page)).unwrap().contains(code),
            "{page} differs from {example}"
        );
    }
}

/// Otherwise a build in Docker fails at its very end, when it packs these files.
#[test]
fn docker_gets_every_packaged_file() {
    let read = |name: &str| fs::read_to_string(docs().join("..").join(name)).unwrap();
    let ignore_file = read(".dockerignore");
    let included: Vec<&str> = ignore_file.lines().filter_map(|line| line.strip_prefix('!')).collect();

    let manifests = read("crates/clients/cli/Cargo.toml") + &read("crates/daemon/server/Cargo.toml");
    let packaged: Vec<&str> =
        manifests.split("[\"../../../").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert!(packaged.contains(&"packaging/deb/copyright"), "the search missed a file: {packaged:?}");

    for file in packaged {
        let is_included = included.iter().any(|path| Path::new(file).starts_with(path));
        assert!(is_included, ".dockerignore leaves out {file}");
    }
}

/// All pages in `docs` and `docs/internals`.
fn pages() -> Vec<PathBuf> {
    let entries = [docs(), docs().join("internals")].into_iter().flat_map(|dir| fs::read_dir(dir).unwrap());
    let paths = entries.map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect()
}

/// Returns the links in `prose` that are named after one module, but lead to another file. A name with `::`
/// must be the module's whole path. A single name, as of a crate, may be the end of that path.
fn wrong_module_links(prose: &str) -> Vec<String> {
    let mut wrong = Vec::new();
    for (name, target) in prose.split("[`").skip(1).filter_map(code_link) {
        let module = module_in(target);
        let is_right = if is_module_path(name) {
            module.is_some_and(|module| module == name)
        } else if is_module_name(name) {
            module.is_none_or(|module| module.rsplit("::").next() == Some(&name.replace('-', "_")))
        } else {
            true
        };
        if !is_right {
            wrong.push(format!("[`{name}`]({target})"));
        }
    }
    wrong
}

/// Returns the text and the target of a link whose text is code. `rest` follows its bracket and backtick.
fn code_link(rest: &str) -> Option<(&str, &str)> {
    let (name, rest) = rest.split_once('`')?;
    Some((name, rest.strip_prefix("](")?.split_once(')')?.0))
}

/// Returns the paths of modules that `prose` names without a link.
fn unlinked_modules(prose: &str) -> Vec<String> {
    let mut unlinked = Vec::new();
    let mut parts = prose.split('`').skip(1);
    while let (Some(code), Some(after)) = (parts.next(), parts.next()) {
        if is_module_path(code) && !after.starts_with("](") {
            unlinked.push(code.to_owned());
        }
    }
    unlinked
}

/// Returns the path of the module in a source file, such as `api_http::page` for `api-http/src/page/mod.rs`.
/// It is `None` unless the file is in a crate's `src`.
fn module_in(file: &str) -> Option<String> {
    let (crate_dir, in_crate) = file.strip_suffix(".rs")?.split_once("/src/")?;
    let crate_name = crate_dir.rsplit('/').next()?.replace('-', "_");
    let modules = in_crate.split('/').filter(|name| !["lib", "main", "mod"].contains(name));
    Some([crate_name.as_str()].into_iter().chain(modules).collect::<Vec<_>>().join("::"))
}

fn is_module_path(code: &str) -> bool {
    code.contains("::") && code.split("::").all(is_module_name)
}

/// Returns whether `name` could be that of a module or a crate.
fn is_module_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '_' | '-'))
}

/// All files below `dir`, except for tests, hidden files and Markdown.
fn source_files(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        if name == "tests" || name.starts_with('.') || name.ends_with(".md") {
            continue;
        }

        let file_type = entry.file_type().unwrap();
        if file_type.is_dir() {
            files.extend(source_files(&entry.path()));
        } else if file_type.is_file() {
            files.push(entry.path());
        }
    }
    files
}

/// Finds the references to the manual in `source`. Each is returned as `PAGE`, `PAGE#ANCHOR`, or `#ANCHOR`
/// for a heading "in the manual".
fn references(source: &str) -> Vec<String> {
    // A message may escape its quotes, and continue on the next line.
    let unescaped = source.replace("\\n", " ").replace('\\', "");
    let text = unescaped.split_whitespace().collect::<Vec<_>>().join(" ").replace("the manual's ", "");
    let is_in_link = |c: char| c.is_ascii_alphanumeric() || "-_./#*".contains(c);

    let mut links = Vec::new();
    for (position, _) in text.match_indices(".md") {
        let before = text[..position].trim_end_matches(is_in_link);
        let word = text[before.len()..].split(|c| !is_in_link(c)).next().unwrap();
        let link = word.trim_start_matches("../").trim_end_matches('.');
        let page = link.split('#').next().unwrap();
        let is_url_or_glob = page.starts_with("//") || page.contains('*');
        if !page.ends_with(".md") || is_url_or_glob || NOT_PAGES.iter().any(|name| page.ends_with(name)) {
            continue;
        }
        links.push(match quoted_heading(before) {
            Some(heading) => format!("{page}#{}", anchor(heading)),
            None => link.to_owned(),
        });
    }

    for (position, _) in text.match_indices("the manual") {
        if let Some(heading) = quoted_heading(&text[..position]) {
            links.push(format!("#{}", anchor(heading)));
        }
    }
    links
}

/// The heading, if `text` ends with `"HEADING" in `.
fn quoted_heading(text: &str) -> Option<&str> {
    text.strip_suffix("\" in ")?.rsplit('"').next()
}

/// Returns whether the page and the heading of a reference exist. A bare `#ANCHOR` may be on any page.
fn resolves(reference: &str) -> bool {
    let (page, anchor) = reference.split_once('#').unwrap_or((reference, ""));
    let candidates = if page.is_empty() {
        pages()
    } else {
        [".", "internals", ".."].map(|dir| docs().join(dir).join(page)).to_vec()
    };
    let mut pages = candidates.iter().filter(|path| path.is_file());
    pages.any(|page| anchor.is_empty() || anchors(page).iter().any(|known| known == anchor))
}

/// Reads a page, and leaves out its code blocks.
fn prose(page: &Path) -> String {
    fs::read_to_string(page).unwrap().split("```").step_by(2).collect()
}

fn anchors(page: &Path) -> Vec<String> {
    prose(page).lines().filter(|line| line.starts_with('#')).map(anchor).collect()
}

/// Derives the anchor of a heading, as GitHub does.
fn anchor(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    words.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

fn docs() -> PathBuf {
    // Read at run time, because a build directory may outlive the source directory.
    PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests")).join("../../../docs")
}
