//! The names of the files in an archive. They are distinct, and safe to unpack on Linux, macOS and Windows.

use std::{
    collections::HashSet,
    hash::{DefaultHasher, Hash, Hasher},
};

/// The length limit of one path component. File systems allow 255 bytes, and a number may be added.
const NAME_MAX_BYTES: usize = 240;
const EXTENSION_MAX_BYTES: usize = 16;

/// Gives each file a path that stays inside the target directory and replaces no other file, also on file
/// systems that ignore case.
pub struct ArchivePaths {
    /// Hashes of the paths in use. They save memory, since a path can have hundreds of folders. A collision
    /// only adds a number to a name.
    taken: HashSet<u64>,
    /// The number that was last appended to make a path unique. All names share this counter.
    last_suffix: usize,
}

impl ArchivePaths {
    /// Reserves the paths of all folders in `names`, so that no file gets the path of a folder.
    pub fn new<'a>(names: impl Iterator<Item = &'a str>) -> ArchivePaths {
        let mut taken = HashSet::new();
        for path in names.map(safe_path) {
            taken.extend(path.match_indices('/').map(|(slash, _)| hash(&path[..slash])));
        }
        ArchivePaths { taken, last_suffix: 1 }
    }

    /// Returns a safe, unused path for the file `name`, and reserves it.
    pub fn assign(&mut self, name: &str) -> String {
        let safe = safe_path(name);
        let (stem, extension) = split_extension(&safe);
        let mut path = safe.clone();
        while !self.taken.insert(hash(&path)) {
            self.last_suffix += 1;
            path = format!("{stem}-{}{extension}", self.last_suffix);
        }
        path
    }
}

/// Hashes a path, ignoring case.
fn hash(path: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    path.to_lowercase().hash(&mut hasher);
    hasher.finish()
}

fn safe_path(name: &str) -> String {
    name.split('/').map(safe_name).collect::<Vec<_>>().join("/")
}

/// Turns `name` into a file name that Linux, macOS and Windows accept.
pub fn safe_name(name: &str) -> String {
    let name = name.replace(|letter: char| letter.is_control() || r#"/\:*?"<>|"#.contains(letter), "_");
    let (stem, extension) = split_extension(&name);
    let mut name =
        format!("{}{extension}", &stem[..stem.floor_char_boundary(NAME_MAX_BYTES - extension.len())]);

    // Windows drops dots and spaces at the end. This also covers `.` and `..`.
    if name.is_empty() || name.ends_with(['.', ' ']) {
        name.push('_');
    }

    // Windows reserves the names of devices, with any extension.
    let base = name.split('.').next().unwrap_or_default().trim_end().to_ascii_lowercase();
    if matches!(
        base.as_bytes(),
        b"con" | b"prn" | b"aux" | b"nul" | [b'c', b'o', b'm', b'0'..=b'9'] | [b'l', b'p', b't', b'0'..=b'9']
    ) {
        name.insert(0, '_');
    }
    name
}

/// Splits a path before the dot of its extension. An overlong extension counts as part of the stem.
fn split_extension(path: &str) -> (&str, &str) {
    let is_extension = |dot: &usize| path.len() - dot <= EXTENSION_MAX_BYTES && !path[*dot..].contains('/');
    path.split_at(path.rfind('.').filter(is_extension).unwrap_or(path.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_change_only_where_they_must() {
        let names = ["Rom\u{e4} & 1.jpg", "a/1.jpg", "A/1.JPG", "../x", "/x", "c:\\x", "nul.jpg", "a"];
        let mut paths = ArchivePaths::new(names.into_iter());
        assert_eq!(
            names.map(|name| paths.assign(name)),
            ["Rom\u{e4} & 1.jpg", "a/1.jpg", "A/1-2.JPG", ".._/x", "_/x", "c__x", "_nul.jpg", "a-3"]
        );
    }

    #[test]
    fn random_names_get_safe_and_distinct_paths() {
        let long = "\u{e4}".repeat(100);
        let pieces = ["/", "/", ".", "..", "a", "A", "\\", " ", "\0", ":", "_", "-2", ".jpg", &long];
        for seed in 0..50 {
            let name = |index: u8| -> String {
                let random = *blake3::hash(&[seed, index]).as_bytes();
                let picks = &random[1..=usize::from(random[0] % 6)];
                picks.iter().map(|pick| pieces[usize::from(*pick) % pieces.len()]).collect()
            };
            let names: Vec<String> = (0..200).map(name).collect();

            let mut paths = ArchivePaths::new(names.iter().map(String::as_str));
            let all: HashSet<String> = names.iter().map(|name| paths.assign(name).to_lowercase()).collect();

            assert_eq!(all.len(), names.len(), "seed {seed}");
            for path in &all {
                assert!(!path.contains(['\\', ':', '\0']), "{path:?}");
                let is_safe = |part: &str| (1..=255).contains(&part.len()) && !part.ends_with(['.', ' ']);
                assert!(path.split('/').all(is_safe), "{path:?}");
                assert!(path.match_indices('/').all(|(slash, _)| !all.contains(&path[..slash])), "{path:?}");
            }
        }
    }
}
