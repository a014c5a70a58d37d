//! Decides which existing keys and bucket rules a restore replaces.
//!
//! The prefix `photos/ann` also matches `photos/anna/`. What is missing there is restored, but only the named
//! key and the named folder are replaced.

/// What a restore replaces where it differs from the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overwrite<'a> {
    Nothing,
    /// The key with this name, and the folder with this name.
    Named(&'a [u8]),
    /// All that the restore's prefix matches.
    Everything,
}

impl Overwrite<'_> {
    /// Returns whether this key, which the restore's prefix matches, is replaced.
    pub fn covers(self, key: &[u8]) -> bool {
        match self {
            Overwrite::Nothing => false,
            Overwrite::Named(name) => matches!(key.strip_prefix(name), Some([] | [b'/', ..])),
            Overwrite::Everything => true,
        }
    }

    /// Returns whether the rules of this bucket are replaced, provided that all of it is restored.
    pub fn covers_bucket(self, name: &str) -> bool {
        self.covers(format!("{name}/").as_bytes())
    }

    /// Returns what to tell the user about keys or rules that differ and were kept.
    pub fn advice(self) -> &'static str {
        match self {
            Overwrite::Named(_) => "--overwrite replaces only the key and the folder that --prefix names",
            _ => "--overwrite replaces them",
        }
    }
}
