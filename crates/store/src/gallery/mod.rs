//! Pictures as the web page and `latest` see them. They come from the index, with a bounded number of reads. Nothing here
//! decides what a file is or where it belongs: [`node::media`] did when it was written.
//!
//! - `albums`: the start page; `timeline`: the days and files of an album; `listing`: a folder by name;
//! - `newest`: the newest picture; `index`: its search in the index; `summary`: a camera's totals;
//! - `clock`: whether a camera's clock is wrong;
//! - `file`: what is shown of a file; `datetime`: times as the page reads and writes them.

mod albums;
mod clock;
mod datetime;
mod file;
mod index;
mod listing;
mod newest;
mod summary;
#[cfg(test)]
mod test_newest;
#[cfg(test)]
mod test_pages;
mod timeline;

pub use albums::{Album, AlbumPage, albums, is_indexing, subalbums};
pub use clock::{WrongClock, wrong_clock, wrong_clock_in_state};
pub use datetime::{DisplayTime, ZonedTime};
pub use file::{FileType, GalleryFile};
pub use listing::{ListingEntry, ListingPage, backwards, forwards};
pub use newest::newest;
pub use summary::{FolderSummary, summary};
pub use timeline::{DaySummary, Timeline};

use crate::{error::Result, folders::FolderIter, view::View};

/// The keys that begin with a name.
#[derive(Clone, Copy, Debug)]
pub struct Folder<'a> {
    /// With the slash at its end.
    pub name: &'a [u8],
    /// The prefix that the principal may read; it begins with `name`.
    pub readable: &'a [u8],
}

impl<'a> Folder<'a> {
    /// Fails if the principal may read nothing in it.
    pub fn open(view: View<'a>, name: &'a [u8]) -> Result<Folder<'a>> {
        Ok(Folder { name, readable: view.readable(name)? })
    }

    fn list(&self, view: View<'a>) -> Result<FolderIter<'a>> {
        view.list_dir(self.name, b"/")
    }
}

/// The folder that a key lies in directly, with the slash at its end; empty if there is none.
pub fn parent(key: &[u8]) -> &[u8] {
    &key[..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)]
}
