//! Maps the paths of FTP clients to keys.
//!
//! A client sees the folder of its access key as `/`. With an access key for all buckets, the folders in `/`
//! are the buckets. Other folders exist only as prefixes of keys.
//!
//! Invariants:
//! - no path leads out of the root folder: `/..` is `/`;
//! - names with control characters are neither accepted nor shown, because a listing has one line per file;
//! - the same goes for U+FFFD: the parser substitutes it for invalid UTF-8, so two names could become one.

use store::Key;

/// Longest key, without its bucket, that S3 clients can name.
const NAME_MAX_BYTES: usize = 1_024;
/// Longest absolute path. It keeps the working directory from growing without end.
const PATH_MAX_BYTES: usize = 4 << 10;

/// The client's `/`: the deepest folder that contains all keys of an access key. It ends with a slash, or is
/// empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RootFolder(Vec<u8>);

/// A resolved path. It may name a file, a folder, or nothing yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FtpPath {
    /// The root folder, followed by `path` without its leading slash.
    key: Vec<u8>,
    /// The normalized absolute path, as the client sees it.
    path: String,
}

impl RootFolder {
    /// Returns the root folder of an access key with this prefix.
    pub fn of(prefix: &[u8]) -> RootFolder {
        let end = prefix.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
        RootFolder(prefix[..end].to_vec())
    }

    /// Resolves `path`, which is absolute or relative to `cwd`. Returns `None` if it contains an invalid
    /// name, or the result is too long.
    pub fn resolve(&self, cwd: &str, path: &str) -> Option<FtpPath> {
        let start = if path.starts_with('/') { "" } else { cwd };
        let mut names = Vec::new();
        for name in start.split('/').chain(path.split('/')) {
            match name {
                "" | "." => {}
                ".." => _ = names.pop(),
                name if is_name(name) => names.push(name),
                _ => return None,
            }
        }

        let path = names.join("/");
        let key = [&self.0[..], path.as_bytes()].concat();
        (path.len() < PATH_MAX_BYTES).then(|| FtpPath { key, path: format!("/{path}") })
    }
}

impl FtpPath {
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the last component of the path; `None` for the client's `/`.
    pub fn name(&self) -> Option<&str> {
        self.path.rsplit('/').next().filter(|name| !name.is_empty())
    }

    /// Returns the key of a file at this path. `None` if no file can be there: the path is `/`, is not inside
    /// a bucket, or is too long.
    pub fn file(&self) -> Option<Key> {
        let slash = self.key.iter().position(|byte| *byte == b'/')?;
        let is_short = self.key.len() - slash - 1 <= NAME_MAX_BYTES;
        if self.name().is_some() && is_short { Key::new(self.key.clone()).ok() } else { None }
    }

    /// Returns the prefix of the keys in a folder at this path.
    pub fn folder(&self) -> Vec<u8> {
        match self.name() {
            Some(_) => [&self.key[..], b"/"].concat(),
            None => self.key.clone(),
        }
    }

    /// The bucket's name, if the path names a bucket.
    pub fn bucket(&self) -> Option<&str> {
        if self.key.contains(&b'/') { None } else { self.name() }
    }
}

/// Returns whether `name` is valid for a file or a folder. Other names are neither accepted nor listed.
pub fn is_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && !name.contains(|c: char| c.is_control() || c == '\u{fffd}')
}

/// Returns the last component of the key `stored`, or `None` if that key is the requested one.
pub fn other_name(requested: &Key, stored: &[u8]) -> Option<String> {
    if stored == requested.as_bytes() {
        return None;
    }
    let name = stored.rsplit(|byte| *byte == b'/').next()?;
    Some(String::from_utf8_lossy(name).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(prefix: &str, path: &str) -> Option<String> {
        let file = RootFolder::of(prefix.as_bytes()).resolve("/", path)?.file()?;
        Some(String::from_utf8(file.as_bytes().to_vec()).unwrap())
    }

    #[test]
    fn the_folder_of_an_access_key_is_the_root() {
        for (prefix, path, expected) in [
            ("cams/front/", "/1.jpg", "cams/front/1.jpg"),
            ("cams/front/", "2026-12-21/1.jpg", "cams/front/2026-12-21/1.jpg"),
            ("cams/", "/front//./1.jpg/", "cams/front/1.jpg"),
            ("cams/front", "/front-yard/1.jpg", "cams/front-yard/1.jpg"),
            ("", "/cams/1.jpg", "cams/1.jpg"),
        ] {
            assert_eq!(key(prefix, path).as_deref(), Some(expected), "{prefix} {path}");
        }
    }

    #[test]
    fn relative_paths() {
        for (path, absolute) in
            [("", "/a/b"), ("c", "/a/b/c"), ("../c/", "/a/c"), ("/c", "/c"), ("../../..", "/")]
        {
            assert_eq!(RootFolder::of(b"cams/").resolve("/a/b", path).unwrap().path(), absolute);
        }
    }

    #[test]
    fn no_path_leads_out_of_it() {
        for path in ["/../1.jpg", "../../../1.jpg", "/a/../../b/../1.jpg", "/a/b/../../../1.jpg"] {
            assert_eq!(key("cams/front/", path).as_deref(), Some("cams/front/1.jpg"), "{path}");
        }
        assert_eq!(key("cams/front/", "/a/.."), None);
    }

    #[test]
    fn names_that_a_listing_could_not_show_are_refused() {
        for name in ["a\nb", "a\rb", "\u{7f}", "caf\u{fffd}.jpg", "a/\0"] {
            assert_eq!(key("cams/", name), None, "{name:?}");
        }
        for name in ["<script>.jpg", "\"'.jpg", "é 日本.jpg", "\u{202e}gpj.a"] {
            assert_eq!(key("cams/", name), Some(format!("cams/{name}")));
        }
        assert!(key("cams/", &"a".repeat(NAME_MAX_BYTES)).is_some());
        assert!(key("cams/", &"a".repeat(NAME_MAX_BYTES + 1)).is_none());
    }

    #[test]
    fn buckets_are_folders_and_no_files() {
        let target = |prefix: &[u8], path| RootFolder::of(prefix).resolve("/", path).unwrap();
        let cams = target(b"", "/cams");
        assert_eq!((cams.bucket(), cams.file(), cams.folder()), (Some("cams"), None, b"cams/".to_vec()));

        let root = target(b"", "/");
        assert_eq!((root.bucket(), root.name(), root.file(), root.folder()), (None, None, None, Vec::new()));

        let front = target(b"cams/", "/front");
        assert_eq!((front.bucket(), front.name()), (None, Some("front")));
        assert_eq!(front.folder(), b"cams/front/");
        assert_eq!(target(b"cams/", "/").folder(), b"cams/");
    }
}
