//! The patterns of `--exclude`, which work like rsync's. Does no I/O.
//!
//! They apply to a name below the prefix, so a file and its key are always both excluded, or neither.

use std::{str::FromStr, sync::Arc};

use glob::MatchOptions;

use crate::terminal::quote::quote;

const OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

/// One pattern. It matches at any depth, unless it begins with `/` or `./`.
#[derive(Clone, Debug)]
pub struct Pattern {
    /// The pattern as the user typed it.
    typed: String,
    glob: glob::Pattern,
    /// Whether the pattern ends in a slash, and so matches only folders.
    is_for_folders: bool,
}

/// All patterns of a command. Cheap to clone.
#[derive(Clone, Default)]
pub struct Exclude(Arc<[Pattern]>);

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Pattern, String> {
        let path = text.trim_end_matches('/');
        if path.is_empty() {
            return Err("it names no file".into());
        }

        let glob = match path.strip_prefix('/').or(path.strip_prefix("./")) {
            Some(from_top) => from_top.into(),
            None => format!("**/{path}"),
        };
        let glob = glob::Pattern::new(&glob).map_err(|error| error.msg)?;
        Ok(Pattern { typed: text.into(), glob, is_for_folders: text.ends_with('/') })
    }
}

impl Exclude {
    pub fn new(patterns: &[Pattern]) -> Exclude {
        Exclude(patterns.into())
    }

    /// Formats the patterns as options, each with a leading space. A suggested command needs them, because it
    /// would otherwise delete the excluded keys.
    pub fn options(&self) -> String {
        self.0.iter().flat_map(|pattern| [" --exclude=".into(), quote(&pattern.typed)]).collect()
    }

    /// Returns whether a pattern matches this name or a folder above it. A folder's name must end in a slash.
    pub fn has(&self, name: &[u8]) -> bool {
        self.0.iter().any(|pattern| {
            let name = String::from_utf8_lossy(name);
            let folders = name.match_indices('/').map(|(slash, _)| &name[..slash]);
            let file = (!pattern.is_for_folders && !name.ends_with('/')).then_some(&name[..]);
            folders.chain(file).any(|path| pattern.glob.matches_with(path, OPTIONS))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_names_and_the_folders_around_them() {
        for (pattern, excluded, others) in [
            ("*.tmp", &["a.tmp", ".tmp", "x/y/a.tmp", "a.tmp/1"][..], &["a.tmp2", "a.TMP"][..]),
            (".*", &[".a", "x/.git/", "x/.git/config"], &["a.jpg", "x/a.b/c"]),
            ("raw/", &["raw/", "x/raw/1"], &["raw", "draw/1"]),
            ("/raw", &["raw", "raw/1"], &["x/raw/1"]),
            ("./raw", &["raw/1"], &["x/raw/1"]),
            ("a/*.jpg", &["a/1.jpg", "x/a/1.jpg"], &["a/b/1.jpg", "ba/1.jpg"]),
            ("/a/**/1", &["a/1", "a/b/c/1"], &["b/1"]),
        ] {
            let exclude = Exclude::new(&[pattern.parse().unwrap()]);
            excluded.iter().for_each(|name| assert!(exclude.has(name.as_bytes()), "{pattern} {name}"));
            others.iter().for_each(|name| assert!(!exclude.has(name.as_bytes()), "{pattern} {name}"));
        }

        assert!(Exclude::new(&["*.tmp".parse().unwrap()]).has(b"\xff.tmp"));
        assert!(["", "/", "[a", "a**"].iter().all(|text| text.parse::<Pattern>().is_err()));
    }
}
