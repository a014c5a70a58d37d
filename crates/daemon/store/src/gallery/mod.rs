//! Pictures as the web page and `latest` see them. They come from the index, with a bounded number of reads.
//! The rules for a file's type, album and time are in [`node::data::media`], which applies them when the file is
//! written.
//!
//! - `albums` lists the albums for the start page.
//! - `timeline` lists the days and files of an album by time.
//! - `listing` lists a folder by name.
//! - `newest` finds a folder's newest picture, for which `index` searches the picture index.
//! - `summary` computes a camera's totals.
//! - `clock` detects that a camera's clock is wrong.
//! - `file` describes a file for the page.
//! - `datetime` formats the page's times, and `zone` relates them to the viewer's clock.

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
mod zone;

pub use albums::{Album, AlbumPage, albums, is_indexing, subalbums};
pub use clock::{WrongClock, wrong_clock, wrong_clock_in_state};
pub use datetime::DisplayTime;
pub use file::{FileType, GalleryFile};
pub use listing::{ListingEntry, ListingPage, backwards, forwards, whole};
pub use newest::newest;
pub use summary::{FolderSummary, oldest_write, summary};
pub use timeline::{DaySummary, Timeline};
pub use zone::{Zone, ZonedTime};

use crate::{error::Result, folders::FolderIter, view::View};

/// A folder, and the part of it that the principal may read.
#[derive(Clone, Copy, Debug)]
pub struct Folder<'a> {
    /// The common prefix of the folder's keys, including the trailing slash.
    pub name: &'a [u8],
    /// The prefix that the principal may read; it begins with `name`.
    pub readable: &'a [u8],
}

impl<'a> Folder<'a> {
    /// Opens a folder for the view's principal. Fails if the principal may read nothing in it.
    pub fn open(view: View<'a>, name: &'a [u8]) -> Result<Folder<'a>> {
        Ok(Folder { name, readable: view.readable(name)? })
    }

    fn list(&self, view: View<'a>) -> Result<FolderIter<'a>> {
        view.list_dir(self.name, b"/")
    }
}

/// Returns the folder that directly contains `key`, including the trailing slash; empty if there is none.
pub fn parent(key: &[u8]) -> &[u8] {
    &key[..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)]
}
