//! Deprecated aliases of `rules::names`, for code that was written against 0.3.0.
//!
//! These are wrappers, because the compiler does not warn about a deprecated re-export.

/// See [`rules::names::UNKNOWN_EXTENSION`].
pub const UNKNOWN_EXTENSION: &str = rules::names::UNKNOWN_EXTENSION;

/// See [`rules::names::stem`].
pub fn stem(ms_since_1970: u64) -> String {
    rules::names::stem(ms_since_1970)
}

/// See [`rules::names::numbered`].
pub fn numbered(stem: &str, number: usize, extension: &str) -> String {
    rules::names::numbered(stem, number, extension)
}

/// See [`rules::names::extension`].
pub fn extension(beginning: &[u8]) -> &'static str {
    rules::names::extension(beginning)
}
