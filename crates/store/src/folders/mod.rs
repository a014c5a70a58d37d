//! Folders of pictures, browsed with a bounded number of reads.
//!
//! A camera may have 200,000 pictures in one folder, so only small folders are read in full. Large ones are
//! navigated by key.
//!
//! - `sorting`: whether a folder is ordered by time or by name; `timeline`: a small folder; `days`: a large one;
//! - `newest`: the newest picture; `index`: the same from the index; `summary`: a camera's totals;
//! - `cameras`: all folders with pictures; `listing`: one page by name;
//! - `file`: what is shown of a file; `stamp`, `datetime`: timestamps in names; `browser`: the state of one request.

mod browser;
mod cameras;
mod datetime;
mod days;
mod file;
mod index;
mod listing;
mod newest;
mod sorting;
mod stamp;
mod summary;
#[cfg(test)]
mod test_newest;
mod timeline;

pub use browser::Browser;
pub use cameras::{Camera, cameras};
pub use datetime::{DateTime, Time, ZonedTime};
pub use days::{Day, Days, beside, days, span};
pub use file::{File, Kind};
pub use listing::{Entry, Page, backwards, forwards};
pub use newest::{last_by_name, newest};
pub use replica::state::camera_of;
pub use sorting::{Sorting, sorting};
pub use stamp::{Stamp, is_date_folder};
pub use summary::{Summary, summary};
pub use timeline::{Span, Timeline};

use crate::{
    dir::Dir,
    error::Result,
    keys::{common_prefix, prefix_end},
    view::View,
};

/// Small values are read with their keys, so this limits what is read at a time.
const SCAN_BYTES: usize = 256 << 10;

/// The keys that begin with a name.
#[derive(Clone, Copy, Debug)]
pub struct Folder<'a> {
    /// With the slash at its end.
    pub name: &'a [u8],
    /// The prefix that the principal may read; it begins with `name`.
    pub readable: &'a [u8],
    /// The files of all folders below count as files of this one. So it is with cameras that begin a new
    /// folder each day.
    pub is_deep: bool,
}

impl<'a> Folder<'a> {
    pub(crate) fn new(name: &'a [u8], readable: &'a [u8]) -> Folder<'a> {
        Folder { name, readable, is_deep: false }
    }

    /// Fails if the principal may read nothing in it.
    pub fn open(view: View<'a>, name: &'a [u8]) -> Result<Folder<'a>> {
        Ok(Folder::new(name, view.readable(name)?))
    }

    /// The same folder as that of a camera. It is deep if the camera creates folders by date.
    pub fn of_camera(self, view: View<'_>) -> Result<Folder<'a>> {
        let first = view.list(self.readable, &self.first_dated_key(), 1, SCAN_BYTES)?;
        let below = first.first().and_then(|(key, _)| self.below(key));
        let is_deep = below.is_some_and(|below| is_date_folder(&below[self.name.len()..below.len() - 1]));
        Ok(Folder { is_deep, ..self })
    }

    /// The folder below this one that a key lies in, with the slash at its end.
    pub fn below<'k>(&self, key: &'k [u8]) -> Option<&'k [u8]> {
        common_prefix(key, self.name, self.delimiter())
    }

    fn list<'d>(&self, view: View<'d>) -> Result<Dir<'d>>
    where
        'a: 'd,
    {
        Ok(view
            .list_dir(self.name, self.delimiter())?
            .starting_at(self.readable)
            .before(&prefix_end(self.readable)))
    }

    fn delimiter(&self) -> &'static [u8] {
        if self.is_deep { b"" } else { b"/" }
    }

    /// No folder or file that is named by a time comes before.
    fn first_dated_key(&self) -> Vec<u8> {
        [self.name, b"20"].concat()
    }
}

/// The folder that a key lies in directly, with the slash at its end; empty if there is none.
pub fn parent(key: &[u8]) -> &[u8] {
    &key[..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)]
}

#[cfg(test)]
mod samples {

    /// A picture for each minute of these days in December.
    pub fn minutes(folder: &str, days: std::ops::RangeInclusive<u32>) -> Vec<String> {
        let minutes = days.flat_map(|day| (0..24 * 60).map(move |minute| (day, minute)));
        let name = |(day, minute)| {
            format!("{folder}2026-12-{day:02}T{:02}-{:02}-00.000Z.jpg", minute / 60, minute % 60)
        };
        minutes.map(name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn folders_that_a_camera_begins_each_day_belong_to_it() {
        let camera = |folder: &'static str| str::from_utf8(camera_of(folder.as_bytes())).unwrap();
        assert_eq!(camera("cams/back/2026/12/20/"), "cams/back/");
        assert_eq!(camera("cams/2026-12-20/"), "cams/");
        assert_eq!(camera("cams/front/"), "cams/front/");
        assert_eq!(camera("2026/front/"), "2026/front/", "a bucket may have such a name");
    }

    #[test]
    fn a_folder_is_deep_if_it_has_folders_for_each_day() {
        let is_deep = |keys: &[&str]| {
            let store = Fixture::named(keys.iter().copied());
            Folder::new(b"cams/", b"cams/").of_camera(store.view()).unwrap().is_deep
        };
        assert!(is_deep(&["cams/2026/12/20/1.jpg"]));
        assert!(is_deep(&["cams/1/1.jpg", "cams/2026-12-20/1.jpg", "cams/thumbs/1.jpg"]));
        assert!(!is_deep(&["cams/2026-12-20.jpg"]));
        assert!(!is_deep(&["cams/20th/1.jpg"]) && !is_deep(&["cams/front/2026/1.jpg"]) && !is_deep(&[]));
    }
}
