//! Finds the files for an album's zip archive. It scans the keys, because the index has only pictures and
//! videos.
//!
//! A file belongs to the archive of the nearest album above it. So a subfolder that is not an album, such as
//! one with videos of an unknown type, is included.

use rules::media::is_sidecar;
use store::{
    View,
    gallery::{GalleryFile, Timeline, Zone, is_indexing},
    keys::prefix_end,
};

use super::error::PageError;

/// Files that file managers leave in the folders that they show.
const CLUTTER: [&str; 3] = [".DS_Store", "Thumbs.db", "desktop.ini"];

/// The classification of one key below the album's folder.
pub enum ArchiveEntry {
    File(GalleryFile),
    /// A key that HTTP cannot name, as text: it is not UTF-8, or too long.
    BadName(String),
    /// Clutter, or a file of another album.
    Skipped,
}

/// Calls `visit` for the keys below `folder`, in key order. Most keys of nested albums are not read.
pub fn walk(
    view: View<'_>,
    folder: &str,
    mut visit: impl FnMut(ArchiveEntry) -> Result<(), PageError>,
) -> Result<(), PageError> {
    let is_indexed = !is_indexing(view)?;
    let mut keys = view.list_dir(folder.as_bytes(), b"")?;
    while let Some(entry) = keys.next().transpose()? {
        let Some(file) = GalleryFile::of(view, &entry.key, &entry.head)? else {
            let key = String::from_utf8_lossy(&entry.key).into_owned();
            let is_wanted = !is_clutter(&key[folder.len()..], entry.head.meta.size);
            visit(if is_wanted { ArchiveEntry::BadName(key) } else { ArchiveEntry::Skipped })?;
            continue;
        };

        let inner = inner_album(view, folder, &file, is_indexed)?;
        // Seek past a nested album, unless its name could be part of a date: even if `2026/` is an album,
        // `2026/12/20/` belongs to the folder above it.
        if let Some(inner) = inner.filter(|inner| inner[folder.len()..].contains(char::is_alphabetic)) {
            keys = keys.starting_at(&prefix_end(inner.as_bytes()));
        }

        let is_wanted = inner.is_none() && !is_clutter(&file.key[folder.len()..], file.size);
        visit(if is_wanted { ArchiveEntry::File(file) } else { ArchiveEntry::Skipped })?;
    }
    Ok(())
}

/// Returns the outermost album inside `folder` that contains the file, if any. While the index is incomplete,
/// any folder that could be an album counts as one.
fn inner_album<'a>(
    view: View<'_>,
    folder: &str,
    file: &'a GalleryFile,
    is_indexed: bool,
) -> store::Result<Option<&'a str>> {
    for (slash, _) in file.album().match_indices('/').filter(|(slash, _)| *slash >= folder.len()) {
        let inner = &file.key[..=slash];
        if !is_indexed || Timeline::open(view, inner, Zone::default())?.is_some() {
            return Ok(Some(inner));
        }
    }
    Ok(None)
}

/// Whether a file is an empty folder marker, or was made by another program for its own use.
fn is_clutter(path: &str, size: u64) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_folder_marker = name.is_empty() && size == 0;
    is_folder_marker || is_sidecar(path) || CLUTTER.contains(&name)
}
