//! The files of an album's archive. They are found by their keys, because the index has only pictures and videos.
//!
//! A file is in the archive of the nearest album above it. So a subfolder that is no album, such as one with videos of
//! an unknown type, is not left out.

use rules::media::is_sidecar;
use store::{
    View,
    gallery::{GalleryFile, Timeline, is_indexing},
    keys::prefix_end,
};

use super::error::PageError;

/// File managers leave these in the folders that they show.
const CLUTTER: [&str; 3] = [".DS_Store", "Thumbs.db", "desktop.ini"];

pub enum ArchiveEntry {
    File(GalleryFile),
    /// A key that HTTP cannot name, as text: it is not UTF-8, or too long.
    BadName(String),
    /// Clutter, or a file of another album.
    Skipped,
}

/// Calls `visit` for each key that it reads, in their order.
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
        // The album `2026/` cannot be skipped, because `2026/12/20/` belongs to the folder above it.
        if let Some(inner) = inner.filter(|inner| inner[folder.len()..].contains(char::is_alphabetic)) {
            keys = keys.starting_at(&prefix_end(inner.as_bytes()));
        }
        let is_wanted = inner.is_none() && !is_clutter(&file.key[folder.len()..], file.size);
        visit(if is_wanted { ArchiveEntry::File(file) } else { ArchiveEntry::Skipped })?;
    }
    Ok(())
}

/// The outermost album inside `folder` that contains the file. Without the index, any folder that could be one counts.
fn inner_album<'a>(
    view: View<'_>,
    folder: &str,
    file: &'a GalleryFile,
    is_indexed: bool,
) -> store::Result<Option<&'a str>> {
    for (slash, _) in file.album().match_indices('/').filter(|(slash, _)| *slash >= folder.len()) {
        let inner = &file.key[..=slash];
        if !is_indexed || Timeline::open(view, inner, 0)?.is_some() {
            return Ok(Some(inner));
        }
    }
    Ok(None)
}

fn is_clutter(path: &str, size: u64) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_folder_marker = name.is_empty() && size == 0;
    is_folder_marker || is_sidecar(path) || CLUTTER.contains(&name)
}
