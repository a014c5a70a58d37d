//! Finds import cycles among the children of each module, and imports that break the layers of a module.
//!
//! An import is a path that starts with `crate` or `super`, in a `use` or anywhere else. It leads to the module
//! that declares the item, also through re-exports. Code under `#[cfg(test)]` does not count. This reads tokens
//! and not a syntax tree, so it also sees the paths in macro calls.

mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// The path of a module, or of an item, from the crate root.
type ItemPath = Vec<String>;

/// For each module, the modules that it uses, each with the imports that refer to it.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, BTreeSet<String>>>;

/// Finds the cycles among siblings, anywhere in a crate. Returns each with the file of the siblings' parent.
pub fn cycles(root_file: &Path) -> Vec<(PathBuf, String)> {
    let source = Source::read(root_file, false);
    let mut cycles = Vec::new();
    for (parent, Module { file, .. }) in &source.modules {
        let found = cycles_in(&source, |module| Some(module.strip_prefix(&parent[..])?.first()?.as_str()));
        cycles.extend(found.into_iter().map(|cycle| (file.clone(), cycle)));
    }
    cycles
}

/// Describes each import of a crate that leads to a later layer, and each cycle among the layers' modules.
///
/// Each of `layers` has the paths of its modules, separated by spaces. A module that is not listed belongs to the
/// innermost listed one that contains it. It is an error if there is none, or if a listed module does not exist.
pub fn against_order(root_file: &Path, layers: &[&str]) -> Vec<String> {
    let source = Source::read(root_file, false);
    let numbered = layers.iter().enumerate();
    let layer_of: BTreeMap<&str, usize> = numbered
        .flat_map(|(number, names)| names.split_whitespace().map(move |name| (name, number)))
        .collect();
    let listed_module = |module: &[String]| innermost(module, layer_of.keys().copied());

    let exists = |name: &str| source.modules.keys().any(|module| module.join("::") == name);
    let gone = layer_of.keys().filter(|name| !exists(name));
    let mut violations: Vec<String> =
        gone.map(|name| format!("{name} is gone: remove it from its layer")).collect();

    for import in source.imports.iter().filter(|import| !import.module.is_empty()) {
        match (listed_module(&import.module), listed_module(&import.target)) {
            (Some(from), Some(to)) if layer_of[from] >= layer_of[to] => {}
            (Some(_), Some(_)) => violations.push(format!("{}, of a later layer", source.describe(import))),
            _ => violations.push(format!("{}, but one of them has no layer", source.describe(import))),
        }
    }

    violations.extend(cycles_in(&source, listed_module));
    violations
}

/// Describes each import within the module `parent` of a crate that `layers` does not allow.
///
/// `layers` has the path of each layer below that module, with the other layers that it may use. A module
/// belongs to the innermost layer that contains it. The rest is the top layer, which no other may use.
pub fn against_layers(root_file: &Path, parent: &str, layers: &[(&str, &str)]) -> Vec<String> {
    let parent: ItemPath = parent.split("::").map(String::from).collect();
    let layer_of = |module: &[String]| innermost(module, layers.iter().map(|(name, _)| *name));
    let may_use = |from, to| {
        let allowed = crate::lookup(layers, from).expect("the layer is listed");
        from == to || allowed.split_whitespace().any(|name| name == to)
    };

    let is_forbidden = |import: &&Import| {
        let Some(from) = import.module.strip_prefix(&parent[..]).and_then(layer_of) else { return false };
        // The written path counts here, because a layer may offer the items of those below it.
        let Some(target) = import.path.strip_prefix(&parent[..]) else { return false };
        layer_of(target).is_none_or(|to| !may_use(from, to))
    };
    let source = Source::read(root_file, false);
    source.imports.iter().filter(is_forbidden).map(|import| source.describe(import)).collect()
}

/// All source files of the crate, including those for tests.
pub fn files(root_file: &Path) -> Vec<PathBuf> {
    Source::read(root_file, true).modules.into_values().map(|module| module.file).collect()
}

/// Returns the innermost of the `listed` modules that is `module` or contains it.
fn innermost<'a>(module: &[String], listed: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let contains = |name: &&str| name.split("::").eq(module.iter().take(name.split("::").count()));
    listed.filter(contains).max_by_key(|name| name.len())
}

/// Describes a shortest cycle through each module that is on one. `group_of` returns the name under which a
/// module counts, or `None` to leave it out.
fn cycles_in<'a>(source: &'a Source, group_of: impl Fn(&'a [String]) -> Option<&'a str>) -> Vec<String> {
    let mut graph = Graph::new();
    for import in &source.imports {
        if let (Some(from), Some(to)) = (group_of(&import.module), group_of(&import.target))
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
    /// The module that contains the import.
    module: ItemPath,
    path: ItemPath,
    /// The module that declares the imported item, or the imported module itself.
    target: ItemPath,
}

#[derive(Default)]
struct Module {
    file: PathBuf,
    /// The identifiers that follow a keyword such as `struct`.
    declared: BTreeSet<String>,
    /// Each name that a `use` brings into the module, with its path.
    used: BTreeMap<String, ItemPath>,
    /// The modules from which it imports with a glob.
    globs: Vec<ItemPath>,
}

/// The modules and imports found by scanning a crate.
struct Source {
    /// Whether code under `#[cfg(test)]` is scanned too.
    with_tests: bool,
    root_dir: PathBuf,
    modules: BTreeMap<ItemPath, Module>,
    imports: Vec<Import>,
}

impl Source {
    fn read(root_file: &Path, with_tests: bool) -> Source {
        let root_dir = root_file.parent().unwrap().into();
        let mut source = Source { with_tests, root_dir, modules: BTreeMap::new(), imports: Vec::new() };
        source.read_file(root_file, &[]);

        // Re-exports can be followed only once all modules are known.
        let imports = std::mem::take(&mut source.imports).into_iter();
        source.imports =
            imports.map(|import| Import { target: source.follow(&import.path, 0), ..import }).collect();
        source
    }

    fn describe(&self, import: &Import) -> String {
        let file = self.modules[&import.module].file.strip_prefix(&self.root_dir).unwrap();
        format!("{} uses crate::{}", file.display(), import.path.join("::"))
    }

    /// Returns the module that `path` leads to. An item of another crate counts for the module that imports it.
    /// `depth` is the number of re-exports that have led here.
    fn follow(&self, path: &[String], depth: usize) -> ItemPath {
        let mut current = ItemPath::new();
        for (position, name) in path.iter().enumerate() {
            let child = [&current[..], &path[position..=position]].concat();
            if self.modules.contains_key(&child) {
                current = child;
                continue;
            }

            let Module { declared, used, globs, .. } = &self.modules[&current];
            if depth == REEXPORTS_MAX {
                break;
            }
            if let Some(original) = used.get(name) {
                return self.follow(&[original, &path[position + 1..]].concat(), depth + 1);
            }
            if declared.contains(name) {
                break;
            }
            let mut by_glob = globs.iter().map(|glob| self.follow(glob, depth + 1));
            return by_glob.find(|module| self.modules[module].declared.contains(name)).unwrap_or(current);
        }
        current
    }

    fn read_file(&mut self, file: &Path, module: &[String]) {
        let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        self.module(module).file = file.into();
        self.scan(text.parse().unwrap(), file, module);
    }

    fn module(&mut self, path: &[String]) -> &mut Module {
        self.modules.entry(path.into()).or_default()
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
                // A `use` lets other modules reach the item through this one. The next arm sees its tokens again.
                _ if is(token, "use") => {
                    for (path, name) in take_paths(&mut { tail }) {
                        let path = resolve(&path, module);
                        match name.as_str() {
                            "*" => self.module(module).globs.push(path[..path.len() - 1].into()),
                            _ => drop(self.module(module).used.insert(name, path)),
                        }
                    }
                }
                (_, [colon, ..]) if (is(token, "crate") || is(token, "super")) && is(colon, ":") => {
                    rest = before;
                    for (path, _) in take_paths(&mut rest) {
                        let path = resolve(&path, module);
                        self.imports.push(Import { module: module.into(), path, target: ItemPath::new() });
                    }
                }
                (_, [TokenTree::Ident(name), ..])
                    if DECLARATIONS.iter().any(|keyword| is(token, keyword)) =>
                {
                    self.module(module).declared.insert(name.to_string());
                }
                _ => {}
            }
        }
    }

    /// Scans a module, inline or in its own file. `body` is the token after `mod NAME`: a block or `;`.
    fn scan_module(&mut self, body: &TokenTree, file: &Path, module: &[String]) {
        if let TokenTree::Group(inline) = body {
            self.module(module).file = file.into();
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

/// The longest chain of re-exports that is followed. `use name::name` of another crate would be an endless one.
const REEXPORTS_MAX: usize = 8;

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
