//! Marks a JPEG that lacks its end marker, so that `latest` need not open files.
//!
//! The node that receives the bytes adds a header, which copies and backups keep. No version serves it and apply does
//! not read it, so it needs no feature level.

use replica::Metadata;

const HEADER: &str = "jpeg-end";
const MISSING: &str = "missing";

pub(crate) fn mark(mut about: Metadata, lacks_end: bool) -> Metadata {
    about.set_header(HEADER, lacks_end.then(|| MISSING.to_owned()));
    about
}

pub(crate) fn is_marked(about: Option<&Metadata>) -> bool {
    about.is_some_and(|about| about.header(HEADER) == Some(MISSING))
}
