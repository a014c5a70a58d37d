//! Finds import cycles between the top-level modules of a crate, or between the children of any module, and
//! imports that break the layers of a module.
//!
//! An import is a path that starts with `crate` or `super`, in a `use` or anywhere else. A name that the crate
//! root imports from a module counts as that module's. Code under `#[cfg(test)]` does not count. This reads
//! tokens and not a syntax tree, so it also sees the paths in macro calls.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// For each top-level module, the modules that it uses, each with the imports that refer to it.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, BTreeSet<String>>>;

/// Describes a shortest cycle through each module that is on one.
pub fn cycles(root_file: &Path) -> Vec<String> {
    cycles_in(&Source::read(root_file, Vec::new(), false))
}

/// Like [`cycles`], for the children of the module in this folder. Its `mod.rs` counts as the root.
pub fn cycles_below(folder: &Path) -> Vec<String> {
    cycles_in(&Source::read_folder(folder))
}

/// Describes each import within the module in `folder` that `layers` does not allow.
///
/// `layers` has the path of each layer below that module, with the other layers that it may use. A module
/// belongs to the innermost layer that contains it. The rest is the top layer, which no other may use.
pub fn against_layers(folder: &Path, layers: &[(&str, &str)]) -> Vec<String> {
    let layer_of = |path: &[String]| {
        (1..=path.len()).rev().find_map(|len| layers.iter().find(|(name, _)| *name == path[..len].join("::")))
    };

    let source = Source::read_folder(folder);
    let is_forbidden = |import: &&Import| match (layer_of(&import.module), layer_of(&import.path)) {
        (None, _) => false,
        (Some(_), None) => true,
        (Some((from, allowed)), Some((to, _))) => {
            from != to && !allowed.split_whitespace().any(|name| name == *to)
        }
    };
    source.imports.iter().filter(is_forbidden).map(|import| source.describe(import)).collect()
}

fn cycles_in(source: &Source) -> Vec<String> {
    let mut graph = Graph::new();
    for import in &source.imports {
        if let (Some(from), Some(to)) = (import.module.first(), source.owner(&import.path[0]))
            && from != to
        {
            graph.entry(from).or_default().entry(to).or_default().insert(source.describe(import));
        }
    }

    let describe = |cycle: Vec<&str>| {
        let imports = cycle.windows(2).flat_map(|pair| &graph[pair[0]][pair[1]]);
        imports.fold(cycle.join(" -> "), |text, import| text + "\n    " + import)
    };

    // Several modules of a cycle may find it, so report each set of modules once.
    let mut reported = BTreeSet::new();
    let cycles = graph.keys().filter_map(|module| shortest_cycle(&graph, module));
    cycles.filter(|cycle| reported.insert(BTreeSet::from_iter(cycle.clone()))).map(describe).collect()
}

/// All source files of the crate, including those for tests.
pub fn files(root_file: &Path) -> Vec<PathBuf> {
    Source::read(root_file, Vec::new(), true).files
}

/// Searches breadth-first for a path from `start` back to itself. The result has `start` at both ends.
fn shortest_cycle<'a>(graph: &Graph<'a>, start: &'a str) -> Option<Vec<&'a str>> {
    let mut queue = VecDeque::from([vec![start]]);
    let mut seen = BTreeSet::new();

    while let Some(path) = queue.pop_front() {
        for &next in graph.get(path.last()?).into_iter().flat_map(BTreeMap::keys) {
            let longer = [&path[..], &[next]].concat();
            if next == start {
                return Some(longer);
            }
            if seen.insert(next) {
                queue.push_back(longer);
            }
        }
    }
    None
}

struct Import {
    file: PathBuf,
    /// The module that contains the import.
    module: Vec<String>,
    /// The imported path, relative to the root.
    path: Vec<String>,
}

/// The files, modules and imports found by scanning a crate, or one of its modules.
#[derive(Default)]
struct Source {
    /// Whether code under `#[cfg(test)]` is scanned too.
    with_tests: bool,
    root_dir: PathBuf,
    /// The path of the module that counts as the root; empty for the whole crate.
    root_module: Vec<String>,
    files: Vec<PathBuf>,
    imports: Vec<Import>,
    /// Each top-level module with the identifiers in it that follow a keyword such as `struct`.
    modules: BTreeMap<String, BTreeSet<String>>,
    /// Each name that the crate root imports, with the first segment of its path.
    reexports: BTreeMap<String, String>,
    /// The first segments of the crate root's glob imports.
    globs: Vec<String>,
}

impl Source {
    fn read(root_file: &Path, root_module: Vec<String>, with_tests: bool) -> Source {
        let mut source = Source {
            with_tests,
            root_module,
            root_dir: root_file.parent().unwrap().into(),
            ..Source::default()
        };
        source.read_file(root_file, &[]);
        source
    }

    /// Scans the module in `folder`, which must be below its crate's `src`.
    fn read_folder(folder: &Path) -> Source {
        let src = folder.ancestors().find(|path| path.ends_with("src")).unwrap();
        let module = folder.strip_prefix(src).unwrap().iter().map(|name| name.to_string_lossy().into_owned());
        Source::read(&folder.join("mod.rs"), module.collect(), false)
    }

    fn describe(&self, import: &Import) -> String {
        let file = import.file.strip_prefix(&self.root_dir).unwrap();
        let path = [&self.root_module[..], &import.path].concat();
        format!("{} uses crate::{}", file.display(), path.join("::"))
    }

    /// Returns the top-level module that a name at the crate root belongs to: the module of that name, or the
    /// one that the root imports the name from. `None` if there is neither.
    fn owner(&self, name: &str) -> Option<&str> {
        let module = |name: &str| self.modules.get_key_value(name);
        let by_glob =
            || self.globs.iter().filter_map(|glob| module(glob)).find(|(_, items)| items.contains(name));
        let owner =
            module(name).or_else(|| self.reexports.get(name).map_or_else(by_glob, |first| module(first)));
        owner.map(|(name, _)| name.as_str())
    }

    fn read_file(&mut self, file: &Path, module: &[String]) {
        let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        self.files.push(file.into());
        self.scan(text.parse().unwrap(), file, module);
    }

    /// Records the imports and declarations in `stream`, which is part of `module`, and follows each `mod`.
    fn scan(&mut self, stream: TokenStream, file: &Path, module: &[String]) {
        let tokens: Vec<TokenTree> = stream.into_iter().collect();
        let mut rest = &tokens[..];
        while let [token, tail @ ..] = rest {
            let before = rest;
            rest = tail;

            match (token, tail) {
                (TokenTree::Group(group), _) => self.scan(group.stream(), file, module),
                // `#![cfg(test)]` hides the rest of the module, and `#[cfg(test)]` the next item.
                (_, [bang, attribute, ..]) if is(token, "#") && is(bang, "!") && self.skips(attribute) => {
                    return;
                }
                (_, [attribute, item @ ..]) if is(token, "#") && self.skips(attribute) => {
                    rest = after_item(item)
                }
                (_, [TokenTree::Ident(name), body, after @ ..]) if is(token, "mod") => {
                    self.scan_module(body, file, &[module, &[name.to_string()]].concat());
                    rest = after;
                }
                // A `use` in the root lets other modules reach the item as `crate::Name`.
                _ if is(token, "use") && module.is_empty() => {
                    for (path, name) in take_paths(&mut rest) {
                        let first = path.into_iter().find(|segment| segment != "crate" && segment != "self");
                        match name.as_str() {
                            "*" => self.globs.extend(first),
                            _ => self.reexports.extend(first.map(|first| (name, first))),
                        }
                    }
                }
                // An import. One that leads outside the root module is ignored.
                (_, [colon, ..]) if (is(token, "crate") || is(token, "super")) && is(colon, ":") => {
                    rest = before;
                    let root = self.root_module.as_slice();
                    for (path, _) in take_paths(&mut rest) {
                        let absolute = resolve(&path, &[root, module].concat());
                        let path = absolute.strip_prefix(root).unwrap_or_default().to_vec();
                        let import = Import { file: file.into(), module: module.into(), path };
                        if !import.path.is_empty() {
                            self.imports.push(import);
                        }
                    }
                }
                // A declaration, which the root may import with a glob.
                (_, [TokenTree::Ident(name), ..])
                    if DECLARATIONS.iter().any(|keyword| is(token, keyword)) =>
                {
                    if let Some(top) = module.first() {
                        self.modules.entry(top.clone()).or_default().insert(name.to_string());
                    }
                }
                _ => {}
            }
        }
    }

    /// Scans a module, inline or in its own file. `body` is the token after `mod NAME`: a block or `;`.
    fn scan_module(&mut self, body: &TokenTree, file: &Path, module: &[String]) {
        self.modules.entry(module[0].clone()).or_default();
        if let TokenTree::Group(inline) = body {
            return self.scan(inline.stream(), file, module);
        }

        let dir = self.root_dir.join(module.join("/"));
        let own_file = dir.with_extension("rs");
        self.read_file(&if own_file.is_file() { own_file } else { dir.join("mod.rs") }, module);
    }

    /// Returns whether `attribute` marks test code that this scan leaves out.
    fn skips(&self, attribute: &TokenTree) -> bool {
        let text = attribute.to_string().replace(' ', "");
        !self.with_tests && (text == "[cfg(test)]" || text.starts_with("[cfg(all(test,"))
    }
}

/// The keywords that precede the name of a new item.
const DECLARATIONS: [&str; 7] = ["struct", "enum", "trait", "type", "fn", "const", "static"];

/// Returns whether `token` is the identifier, keyword or punctuation character `text`.
fn is(token: &TokenTree, text: &str) -> bool {
    match token {
        TokenTree::Ident(ident) => ident == text,
        TokenTree::Punct(punct) => text.chars().eq([punct.as_char()]),
        _ => false,
    }
}

/// Skips the item, statement, field or match arm at the start of `tokens`.
fn after_item(tokens: &[TokenTree]) -> &[TokenTree] {
    // The commas in the head of an item, as in `impl<A, B>`, do not end it.
    let mut in_item = false;
    let end = tokens.iter().position(|token| {
        in_item |=
            is(token, "impl") || is(token, "let") || DECLARATIONS.iter().any(|keyword| is(token, keyword));
        let is_block = matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace);
        is_block || is(token, ";") || (is(token, ",") && !in_item)
    });
    end.map_or(&[], |end| &tokens[end + 1..])
}

/// Consumes a path or a `use` tree. Returns each path in it with the name that a `use` would give it.
fn take_paths(rest: &mut &[TokenTree]) -> Vec<(Vec<String>, String)> {
    let mut prefix: Vec<String> = Vec::new();
    while let [token, tail @ ..] = *rest {
        match token {
            TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => {
                *rest = tail;
                let tokens: Vec<TokenTree> = group.stream().into_iter().collect();
                let inner = tokens.split(|token| is(token, ",")).flat_map(|mut tree| take_paths(&mut tree));
                let parent = prefix.last().cloned().unwrap_or_default();
                let name = |name: String| if name == "self" { parent.clone() } else { name };
                return inner.map(|(path, last)| ([&prefix[..], &path].concat(), name(last))).collect();
            }
            _ if matches!(token, TokenTree::Ident(_)) || is(token, "*") => prefix.push(token.to_string()),
            _ => break,
        }

        *rest = tail;
        match tail {
            [first, second, after @ ..] if is(first, ":") && is(second, ":") => *rest = after,
            [keyword, alias, ..] if is(keyword, "as") => return vec![(prefix, alias.to_string())],
            _ => break,
        }
    }

    prefix.last().cloned().map(|name| (prefix, name)).into_iter().collect()
}

/// Makes a path that is written in `module` relative to the crate root.
fn resolve(path: &[String], module: &[String]) -> Vec<String> {
    let mut resolved = module.to_vec();
    for segment in path {
        match segment.as_str() {
            "crate" => resolved.clear(),
            "super" => drop(resolved.pop()),
            "self" => {}
            _ => resolved.push(segment.clone()),
        }
    }
    resolved
}

/// The cycles of a crate in which `a` uses `b`, and `b/inner.rs` has this text.
fn cycles_with(inner: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("b")).unwrap();
    for (file, text) in [
        ("lib.rs", "mod a; mod b; mod c { use crate::a::A; } pub use a::{A as Renamed, *}; pub struct Root;"),
        ("a.rs", "use crate::b::B; pub struct A; pub fn globbed() {}"),
        ("b/mod.rs", "mod inner; pub struct B;"),
        ("b/inner.rs", inner),
    ] {
        fs::write(dir.path().join(file), text).unwrap();
    }
    cycles(&dir.path().join("lib.rs"))
}

#[test]
fn reports_a_cycle_with_its_imports() {
    assert_eq!(
        cycles_with("use crate::{Root, a::A};"),
        ["a -> b -> a\n    a.rs uses crate::b::B\n    b/inner.rs uses crate::a::A"]
    );
    assert!(cycles_with("use crate::c;")[0].starts_with("a -> b -> c -> a\n"));
}

#[test]
fn finds_cycles_between_the_children_of_a_module() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("src/parent");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("mod.rs"), "mod a { use super::b::B; } mod b; pub use self::a::A;").unwrap();
    for (text, count) in [
        ("use super::a::A;", 1),
        ("use super::A;", 1),
        ("use crate::parent::a::A;", 1),
        ("use crate::a::A;", 0),
        ("use super::super::a::A;", 0),
    ] {
        fs::write(folder.join("b.rs"), text).unwrap();
        assert_eq!(cycles_below(&folder).len(), count, "{text}");
    }
}

#[test]
fn finds_imports_against_the_layers() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("src/outer/parent");
    fs::create_dir_all(folder.join("high")).unwrap();
    fs::write(
        folder.join("mod.rs"),
        "mod top { use super::high::H; } mod high { mod a; mod b {} } mod low {}",
    )
    .unwrap();
    let layers = [("low", ""), ("high::a", "low"), ("high::b", "low"), ("high", "low high::a high::b")];
    for (text, count) in [
        ("use super::super::low::L;", 0),
        ("use crate::outer::parent::high::a::A;", 0),
        ("use crate::top::T;", 0),
        ("use super::H;", 1),
        ("use super::b::B;", 1),
        ("use crate::outer::parent::top::T;", 1),
        ("fn f() { super::super::in_root() }", 1),
    ] {
        fs::write(folder.join("high/a.rs"), text).unwrap();
        assert_eq!(against_layers(&folder, &layers).len(), count, "{text}");
    }
}

#[test]
fn finds_every_form_of_import() {
    for inner in [
        "fn f() { let _ = crate::a::A; }",
        "fn f() { dbg!(crate::a::A); }",
        "use super::super::a::{self};",
        "mod deeper { use super::super::super::a::A; }",
        "use crate::Renamed;",
        "use crate::globbed;",
        "#[cfg(test)] mod tests {} use crate::a::A;",
        "struct S { #[cfg(test)] x: u8, y: crate::a::A }",
        "#[cfg(not(test))] use crate::a::A;",
    ] {
        assert_eq!(cycles_with(inner).len(), 1, "{inner}");
    }
}

#[test]
fn ignores_tests_comments_and_local_imports() {
    for inner in [
        "use super::B; use crate::Root; pub(crate) fn f() {}",
        "/// [`crate::a::A`]\nconst TEXT: &str = \"crate::a::A\";",
        "#[cfg(test)] mod tests { use crate::a::A; }",
        "#[cfg(test)] impl<X, Y> From<crate::a::A> for S<X, Y> {}",
        "#![cfg(test)] use crate::a::A;",
    ] {
        assert_eq!(cycles_with(inner), [""; 0], "{inner}");
    }
}
