//! Protects the text of a node's `papers.toml` against damage.
//!
//! The last line is a comment with a copy of the text and its hash. A damaged bit in either part therefore
//! does not lock the node out, and older versions read the file as before.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};

/// The start of the last line, which holds the copy.
const COPY_PREFIX: &str = "# Copy:";

/// Appends a comment line with the hash of `text` and a copy of it, in Base64.
pub fn with_copy(text: &str) -> String {
    let copy = [blake3::hash(text.as_bytes()).as_bytes(), text.as_bytes()].concat();
    format!("{text}{COPY_PREFIX} {}\n", BASE64.encode(copy))
}

/// Returns the copy in a stored file; `None` if it is missing or damaged.
pub fn intact_copy(stored: &str) -> Option<String> {
    let copy = BASE64.decode(stored.split_whitespace().next_back()?).ok()?;
    let (hash, text) = copy.split_first_chunk::<{ blake3::OUT_LEN }>()?;
    if blake3::hash(text) == *hash { String::from_utf8(text.to_vec()).ok() } else { None }
}

/// Returns the TOML text of a stored file: the copy if that is intact, or else the text before the copy.
pub fn contents(stored: &str) -> String {
    intact_copy(stored).unwrap_or_else(|| stored.split(COPY_PREFIX).next().unwrap_or(stored).to_owned())
}
