//! Lists the albums, each with a cover.
//!
//! An album is a folder with pictures or videos, including its date folders. A camera's folder is one album
//! with all of its subfolders.

use node::data::media::album_of;
use replica::state;
use serde::Serialize;

use super::{
    DisplayTime, FileType, Folder, GalleryFile, Timeline, WrongClock, Zone, newest, parent, wrong_clock,
};
use crate::{
    error::Result,
    keys::{common_prefix, prefix_end},
    view::View,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Album {
    /// The album's folder, including the trailing slash.
    pub folder: String,
    /// The cover: the newest picture, or one shortly before if the newest cannot be shown. In an album
    /// without pictures, it is the last video.
    pub newest: GalleryFile,
    /// Set if the camera's clock is wrong. `newest` then has the time of its write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wrong_clock: Option<WrongClock>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct AlbumPage {
    pub albums: Vec<Album>,
    /// The `from` argument for the next page; `None` after the last page.
    pub next: Option<Vec<u8>>,
}

/// Whether files from before an upgrade may still be missing from the albums.
pub fn is_indexing(view: View<'_>) -> Result<bool> {
    Ok(!state::has_albums(view.state)?)
}

/// Returns one page of the albums among the keys that begin with `readable`, starting at the folder `from`.
pub fn albums(view: View<'_>, readable: &[u8], from: &[u8], max_items: usize) -> Result<AlbumPage> {
    let mut folders = state::albums(view.state, readable, from, max_items + 1)?;
    let next = folders.drain(max_items.min(folders.len())..).next();

    let mut albums = Vec::new();
    // An access key may open only a part of an album. The scan above misses that album, and its cover must
    // come from the readable part.
    let enclosing_album = album_of(str::from_utf8(readable).unwrap_or_default());
    if enclosing_album.len() < readable.len()
        && from <= readable
        && folders.first().is_none_or(|first| first != readable)
    {
        let newest = newest::by_reading(view, &Folder { name: parent(readable), readable }, &is_media)?;
        if let Some(newest) = newest {
            let newest = newest.with_arrival(view)?;
            albums.push(Album { folder: enclosing_album.to_owned(), newest, wrong_clock: None });
        }
    }

    for folder in folders.into_iter().filter_map(|folder| String::from_utf8(folder).ok()) {
        let Some(mut newest) = cover(view, &folder)? else { continue };
        let wrong_clock = wrong_clock(view, &folder)?;
        if wrong_clock.is_some() {
            newest.time = DisplayTime::of_unix_ms(newest.metadata(view)?.written.ms.cast_signed());
        }
        albums.push(Album { folder, newest: newest.with_arrival(view)?, wrong_clock });
    }
    Ok(AlbumPage { albums, next })
}

/// Returns up to `max_items` direct subfolders that are albums or contain some, and whether there are more.
pub fn subalbums(view: View<'_>, folder: &Folder<'_>, max_items: usize) -> Result<(Vec<String>, bool)> {
    let mut subfolders = Vec::new();
    let mut from = [folder.name, &[0]].concat();
    while let Some(album) = state::albums(view.state, folder.readable, &from, 1)?.pop() {
        if subfolders.len() == max_items {
            return Ok((subfolders, true));
        }
        let subfolder = common_prefix(&album, folder.name, b"/").unwrap_or(&album);
        subfolders.push(String::from_utf8_lossy(subfolder).into_owned());
        from = prefix_end(subfolder);
    }
    Ok((subfolders, false))
}

/// Chooses an album's cover. A camera's cover follows the order of `latest`, if that picture is in this
/// album. Other albums use their timeline, because the order of `latest` ignores times before 2001.
fn cover(view: View<'_>, name: &str) -> Result<Option<GalleryFile>> {
    let folder = Folder::open(view, name.as_bytes())?;
    let timeline = Timeline::open(view, name, Zone::default())?;
    if let Some(timeline) = timeline.as_ref().filter(|timeline| !timeline.is_camera()) {
        return newest::unless_truncated(view, &folder, timeline.cover()?, |_| {
            Ok(newest::cover(view, &folder)?.filter(|file| file.album() == name))
        });
    }

    match (newest::cover(view, &folder)?, timeline) {
        (Some(file), timeline) if timeline.is_none() || file.album() == name => Ok(Some(file)),
        (_, Some(timeline)) => timeline.cover(),
        (_, None) => newest::by_reading(view, &folder, &is_media),
    }
}

fn is_media(file: &GalleryFile) -> bool {
    file.kind != FileType::Other
}
