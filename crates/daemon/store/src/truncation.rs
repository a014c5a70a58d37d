//! Marks a JPEG that lacks its end marker, so that `latest` need not open files.
//!
//! The node that receives the bytes adds a header, which copies and backups keep. No version serves it and
//! apply does not read it, so it needs no feature level.

use replica::Metadata;

const HEADER: &str = "jpeg-end";
const MISSING: &str = "missing";

/// Sets the mark if `lacks_end` is true, and removes it otherwise.
pub(crate) fn mark(mut metadata: Metadata, lacks_end: bool) -> Metadata {
    metadata.set_header(HEADER, lacks_end.then(|| MISSING.to_owned()));
    metadata
}

pub(crate) fn is_marked(metadata: Option<&Metadata>) -> bool {
    metadata.is_some_and(|metadata| metadata.header(HEADER) == Some(MISSING))
}
