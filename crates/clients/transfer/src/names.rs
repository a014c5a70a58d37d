//! Turns keys into paths below a download folder. Does no I/O.
//!
//! A key is a path below the folder, part by part. Some keys cannot be files there: those with an empty part
//! or with `..`, and those below a key that is a file itself.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

/// The file or folder that a key becomes, as a relative path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocalTarget {
    File(PathBuf),
    /// The key is empty or ends in a slash. S3 clients create such keys to show a folder that is still empty.
    Folder(PathBuf),
}

/// Returns the local path for `name`, a key without the folder's prefix. An error says why there is none.
pub fn target_of(name: &[u8]) -> Result<LocalTarget, &'static str> {
    if name.is_empty() {
        return Ok(LocalTarget::Folder(PathBuf::new()));
    }
    let (parts, is_folder) = match name.strip_suffix(b"/") {
        Some(parts) => (parts, true),
        None => (name, false),
    };

    let mut path = PathBuf::new();
    for part in parts.split(|byte| *byte == b'/') {
        match part {
            b"" => return Err("it has two slashes in a row, or one at its beginning"),
            b"." | b".." => return Err("a part of it is `.` or `..`"),
            _ if part.contains(&0) => return Err("it contains a zero byte"),
            _ => path.push(OsStr::from_bytes(part)),
        }
    }

    Ok(if is_folder { LocalTarget::Folder(path) } else { LocalTarget::File(path) })
}

/// The last part of a key, which is the name of its file.
pub fn last_part(key: &[u8]) -> &[u8] {
    key.rsplit(|byte| *byte == b'/').next().unwrap_or(key)
}

/// Finds keys that lie below another one, like `a/b` below `a`: a file cannot have files in it.
#[derive(Default)]
pub struct NestedKeyFilter {
    /// The accepted keys that later keys may lie below. Each is a prefix of the next.
    prefixes: Vec<Vec<u8>>,
}

impl NestedKeyFilter {
    /// Records that a key becomes a file. Returns false instead if it lies below an accepted key. Keys must
    /// come in byte order.
    pub fn accept(&mut self, key: &[u8]) -> bool {
        self.prefixes.retain(|file| key.starts_with(file));
        if self.prefixes.iter().any(|file| key.get(file.len()) == Some(&b'/')) {
            return false;
        }
        self.prefixes.push(key.to_vec());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_a_path_below_the_folder() {
        for (name, target) in [
            (&b"a.jpg"[..], LocalTarget::File("a.jpg".into())),
            (b"2026/12/a b.jpg", LocalTarget::File("2026/12/a b.jpg".into())),
            (b"..a/...", LocalTarget::File("..a/...".into())),
            (b"\xff\n", LocalTarget::File(OsStr::from_bytes(b"\xff\n").into())),
            (b"", LocalTarget::Folder("".into())),
            (b"2026/", LocalTarget::Folder("2026".into())),
        ] {
            assert_eq!(target_of(name), Ok(target));
        }
    }

    #[test]
    fn no_key_leads_out_of_the_folder_or_onto_another_ones_file() {
        for name in
            ["..", "../a", "a/../b", "a/..", "/etc/passwd", "//", "/", "a//b", "a//", "./a", "a/./b", "a\0b"]
        {
            assert!(target_of(name.as_bytes()).is_err(), "{name:?}");
        }
    }

    #[test]
    fn nothing_lies_below_a_file() {
        fn accepted<'a>(keys: &[&'a str]) -> Vec<&'a str> {
            let mut files = NestedKeyFilter::default();
            keys.iter().filter(|key| files.accept(key.as_bytes())).copied().collect()
        }
        assert_eq!(accepted(&["x/a", "x/a/b", "x/b", "x/b/c"]), ["x/a", "x/b"]);
    }

    #[test]
    fn names_are_parts_of_keys() {
        assert_eq!(last_part(b"cams/front/1.jpg"), b"1.jpg");
        assert_eq!(last_part(b"plain"), b"plain");
        assert_eq!(last_part(b"folder/"), b"");
    }
}
