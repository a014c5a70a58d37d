//! Downloads of several files as one zip archive.
//!
//! `in=FOLDER/` alone asks for an album, with `since` and `until` for a day of it, and with
//! `name=PATH&name=PATH` for these files in it. With `revisions=7.9`, the request fails if one of them has
//! been replaced. `/-/download-size` fails as `/-/download` would, so that the page can show the reason.
//!
//! - The files are listed first, so a request beyond a limit fails before any byte is sent.
//! - A file that is deleted meanwhile, is known to have no intact copy, or has a key that HTTP cannot name,
//!   is skipped and listed in [`MISSING`]. Any other error aborts the response.
//! - Archives have their own permits, and read one file at a time. The listener disconnects clients that
//!   stall.

use std::{collections::BTreeMap, io, sync::Arc};

use bytes::Bytes;
use hyper::{
    Response,
    header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue},
};
use proto::v1::Reason;
use s3s::{Body, dto::StreamingBlob};
use serde::Serialize;
use store::{
    Download, Error, Handle, Key, View,
    gallery::{DisplayTime, GalleryFile, ListingEntry, Timeline, Zone, ZonedTime},
    now, optional, visible,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::{StreamExt as _, wrappers::ReceiverStream};

use super::{
    album_files::{self, ArchiveEntry},
    archive::{ArchivePaths, safe_name},
    error::{ErrorCode, PageError},
    json::{for_own_page, json},
    params::Params,
    zip_writer::{ModifiedTime, ZipWriter},
};
use crate::parse::percent::encoded;

/// How many archives a node sends at a time.
pub const ARCHIVES_MAX: usize = 3;
/// The limit on files in one archive, whose central directory stays in memory until the end.
const FILES_MAX: usize = 20_000;
/// The limit on the total length of one archive's keys.
const KEYS_MAX_BYTES: usize = 2 << 20;
/// How many keys the listing of an album may read and leave out before it fails.
const SKIPPED_MAX: usize = 200_000;
/// How many entries are read from a timeline at a time.
const PAGE_ENTRIES: usize = 500;
const MISSING: &str = "MISSING.txt";

/// The list of an archive's files, which is made before any of them is sent.
#[derive(Default)]
struct ArchiveContents {
    folder: String,
    /// The archive's name, without `.zip`.
    title: String,
    /// The viewer's time zone.
    zone: Zone,
    files: Vec<ArchiveFile>,
    /// Keys that HTTP cannot name. They are only listed in `MISSING`.
    bad_names: Vec<String>,
    /// The total size of `files`.
    bytes: u64,
    key_bytes: usize,
    skipped: usize,
}

struct ArchiveFile {
    key: String,
    modified: Option<ModifiedTime>,
}

enum OpenResult {
    /// The first bytes of a file, and the rest.
    File(Bytes, Download),
    Missing(MissingCause),
}

/// Why a file is left out. The sections of `MISSING` are in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MissingCause {
    Damaged,
    Deleted,
    BadName,
}

#[derive(Serialize)]
struct DownloadSize {
    files: usize,
    bytes: u64,
}

/// Answers `/-/download-size` with the number and the total size of the files.
pub async fn size(
    permits: &Arc<Semaphore>,
    store: &Handle,
    params: &Params<'_>,
) -> Result<Response<Body>, PageError> {
    // Fail now if the download would get no permit.
    drop(try_acquire_permit(permits)?);
    let contents = list_contents(store, params).await?;
    Ok(json(&DownloadSize { files: contents.files.len(), bytes: contents.bytes }))
}

/// Answers `/-/download`. A spawned task streams the archive, and holds the permit meanwhile.
pub async fn respond(
    permits: &Arc<Semaphore>,
    store: &Handle,
    params: &Params<'_>,
) -> Result<Response<Body>, PageError> {
    let permit = try_acquire_permit(permits)?;
    let contents = list_contents(store, params).await?;

    let (chunks, queue) = mpsc::channel(1);
    let mut response = Response::new(Body::from(StreamingBlob::wrap(ReceiverStream::new(queue))));
    let disposition = format!("attachment; filename*=UTF-8''{}.zip", encoded(&safe_name(&contents.title)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/zip"));
    headers
        .insert(CONTENT_DISPOSITION, HeaderValue::try_from(disposition).expect("an encoded name is ASCII"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for_own_page(headers);

    let store = store.clone();
    tokio::spawn(async move {
        let _permit = permit;
        if let Err(error) = send(&store, &contents, &chunks).await
            && !chunks.is_closed()
        {
            log::warn!(error:%, folder:? = contents.folder; "aborted the download of an archive");
            let _ = chunks.send(Err(error)).await;
        }
    });
    Ok(response)
}

fn try_acquire_permit(permits: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, PageError> {
    let line = format!("this board is sending {ARCHIVES_MAX} archives already; try again when one is done");
    permits.clone().try_acquire_owned().map_err(|_| PageError::new(ErrorCode::Busy, line))
}

/// Lists the files that the parameters select. Fails if there are none, or too many.
async fn list_contents(store: &Handle, params: &Params<'_>) -> Result<ArchiveContents, PageError> {
    let folder = Some(params.text("in")?).filter(|name| name.ends_with('/')).ok_or_else(PageError::wrong)?;
    let since = params.text("since")?;
    let until = params.text("until")?;
    let names = params.texts("name")?;

    let mut title = folder.trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned();
    let mut zone = params.zone()?;
    let mut span = None;
    if !since.is_empty() || !until.is_empty() {
        let read = |text| ZonedTime::read(text).ok_or_else(PageError::wrong);
        let [from, _] = span.insert([read(&since)?, read(&until)?]);
        zone.get_or_insert_with(|| from.zone());
        title = format!("{title} {}", since.split('T').next().unwrap_or_default());
    }

    let keys = names.iter().map(|name| Key::new(format!("{folder}{name}")).map_err(|_| PageError::wrong()));
    let keys = keys.collect::<Result<Vec<_>, _>>()?;
    let revisions = params.numbers("revisions")?;

    let zone = zone.unwrap_or_default();
    let mut contents = ArchiveContents { folder, title, zone, ..ArchiveContents::default() };
    let listing = store.view(move |view| {
        let result = if !keys.is_empty() {
            contents.add_keys(view, &keys, &revisions)
        } else if let Some(span) = span {
            contents.add_day(view, &span)
        } else {
            contents.add_album(view)
        };
        Ok(result.map(|()| contents))
    });

    let contents = listing.await??;
    if contents.files.is_empty() && contents.bad_names.is_empty() {
        return Err(PageError::new(ErrorCode::Gone, "there is nothing to download here"));
    }
    Ok(contents)
}

impl ArchiveContents {
    /// Adds the whole album, oldest file first, since retention deletes in that order.
    fn add_album(&mut self, view: View<'_>) -> Result<(), PageError> {
        album_files::walk(view, &self.folder.clone(), |entry| match entry {
            ArchiveEntry::File(file) => self.add_file(file),
            ArchiveEntry::BadName(key) => self.add_bad_name(key),
            ArchiveEntry::Skipped => self.skip(),
        })?;
        self.files.sort_by_key(|item| item.modified.map(|time| time.local_s));
        Ok(())
    }

    /// Adds the files that the page shows for the day `span`, oldest first.
    fn add_day(&mut self, view: View<'_>, span: &[ZonedTime; 2]) -> Result<(), PageError> {
        let name = self.folder.clone();
        let Some(timeline) = Timeline::open(view, &name, self.zone.clone())? else {
            return Err(PageError::new(
                ErrorCode::Changed,
                "this folder is not sorted by day; reload the page",
            ));
        };

        let mut before: Option<Vec<u8>> = None;
        loop {
            let page = timeline.page(Some(span.each_ref()), before.as_deref(), PAGE_ENTRIES)?;
            for entry in page.entries {
                if let ListingEntry::File(file) = entry {
                    self.add_file(file)?;
                }
            }

            before = page.next;
            if before.is_none() {
                self.files.reverse();
                return Ok(());
            }
        }
    }

    /// Adds the selected files. Fails if one no longer has the revision at the same index of `revisions`.
    fn add_keys(&mut self, view: View<'_>, keys: &[Key], revisions: &[u64]) -> Result<(), PageError> {
        for (index, key) in keys.iter().enumerate() {
            match optional(view.head(key))? {
                Some(head) if revisions.get(index).is_some_and(|shown| *shown != head.meta.modified) => {
                    let line = format!("{} was replaced meanwhile", String::from_utf8_lossy(key.as_bytes()));
                    return Err(PageError::new(ErrorCode::Changed, line));
                }
                Some(head) => self
                    .add_file(GalleryFile::of(view, key.as_bytes(), &head)?.ok_or_else(PageError::wrong)?)?,
                // Keep the key, so that `send` lists it as missing.
                None => self.add(ArchiveFile {
                    key: String::from_utf8_lossy(key.as_bytes()).into_owned(),
                    modified: None,
                })?,
            }
        }
        Ok(())
    }

    fn add_file(&mut self, file: GalleryFile) -> Result<(), PageError> {
        let modified = file.time.map(|time| self.modified_time(time));
        self.bytes += file.size;
        self.add(ArchiveFile { key: file.key, modified })
    }

    fn modified_time(&self, time: DisplayTime) -> ModifiedTime {
        ModifiedTime {
            local_s: self.zone.local_ms(time).div_euclid(1_000),
            utc_s: time.is_utc.then(|| time.as_utc_ms().div_euclid(1_000)),
        }
    }

    fn add(&mut self, item: ArchiveFile) -> Result<(), PageError> {
        self.reserve(&item.key)?;
        self.files.push(item);
        Ok(())
    }

    fn add_bad_name(&mut self, key: String) -> Result<(), PageError> {
        self.reserve(&key)?;
        self.bad_names.push(key);
        Ok(())
    }

    /// Counts one more key against the archive's limits, and fails if it does not fit.
    fn reserve(&mut self, key: &str) -> Result<(), PageError> {
        self.key_bytes += key.len();
        let count = self.files.len() + self.bad_names.len();
        if count == FILES_MAX || self.key_bytes > KEYS_MAX_BYTES { Err(too_many(count)) } else { Ok(()) }
    }

    /// Counts a key that is left out, and fails beyond `SKIPPED_MAX`.
    fn skip(&mut self) -> Result<(), PageError> {
        self.skipped += 1;
        if self.skipped > SKIPPED_MAX { Err(too_many(SKIPPED_MAX)) } else { Ok(()) }
    }

    fn relative_path<'a>(&self, item: &'a ArchiveFile) -> &'a str {
        item.key.strip_prefix(&self.folder).unwrap_or(&item.key)
    }
}

fn too_many(files: usize) -> PageError {
    let line = format!(
        "these are more than {files} files, too many for one archive; download single days, or use `rusty-kv download`"
    );
    PageError::new(ErrorCode::Wrong, line)
}

/// Streams the archive into `chunks`: the files, then `MISSING` if any were left out.
async fn send(
    store: &Handle,
    contents: &ArchiveContents,
    chunks: &mpsc::Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    let emit = |bytes: Vec<u8>| async move {
        chunks.send(Ok(bytes.into())).await.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
    };
    let mut paths = ArchivePaths::new(contents.files.iter().map(|item| contents.relative_path(item)));
    let mut archive = ZipWriter::default();

    let mut missing = BTreeMap::<MissingCause, Vec<&str>>::new();
    for key in &contents.bad_names {
        missing.entry(MissingCause::BadName).or_default().push(key);
    }

    for item in &contents.files {
        let (first, mut rest) = match open(store, &item.key).await.map_err(io::Error::other)? {
            OpenResult::File(first, rest) => (first, rest),
            OpenResult::Missing(cause) => {
                missing.entry(cause).or_default().push(&item.key);
                continue;
            }
        };

        let size = first.len() as u64 + rest.remaining();
        archive.start_file(paths.assign(contents.relative_path(item)), size, item.modified)?;
        emit(archive.write(&first)?).await?;
        while let Some(bytes) = rest.next().await {
            emit(archive.write(&bytes.map_err(io::Error::other)?)?).await?;
        }
    }

    if !missing.is_empty() {
        let sections: Vec<_> = missing.iter().map(|(cause, keys)| missing_section(*cause, keys)).collect();
        let text = sections.join("\n");
        let modified =
            DisplayTime::of_unix_ms(now().ms.cast_signed()).map(|time| contents.modified_time(time));
        archive.start_file(paths.assign(MISSING), text.len() as u64, modified)?;
        emit(archive.write(text.as_bytes())?).await?;
    }

    emit(archive.finish()?).await
}

/// Formats the section of `MISSING` for one cause.
fn missing_section(cause: MissingCause, keys: &[&str]) -> String {
    let heading = match cause {
        MissingCause::Damaged => "These files are damaged, and no board that responds has an intact copy:",
        MissingCause::Deleted => "These files were deleted or moved before they could be downloaded:",
        MissingCause::BadName => "The names of these files are too long, or not UTF-8; use `rusty-kv get`:",
    };
    let lines: String = keys.iter().map(|key| key.replace(char::is_control, "_") + "\n").collect();
    format!("{heading}\n\n{lines}")
}

/// Starts to read a file, or finds out why it must be left out.
async fn open(store: &Handle, key: &str) -> store::Result<OpenResult> {
    let key = Key::new(key).expect("it was listed as a key");
    let object = match visible(store.find(&key).await) {
        Ok(Some(object)) => object,
        Ok(None) => return Ok(OpenResult::Missing(MissingCause::Deleted)),
        // A small value is read with its key, and the peers have been asked for their copies.
        Err(Error::Node(error)) if error.reason() == Reason::BlobMissing => {
            return Ok(OpenResult::Missing(MissingCause::Damaged));
        }
        Err(error) => return Err(error),
    };

    let start_reading = async {
        // Check for lost parts first: once a file has begun in the archive, it cannot be left out.
        if store.is_lost(&object).await? {
            return Ok(OpenResult::Missing(MissingCause::Damaged));
        }
        let mut rest = store.stream(&object, 0).await?;
        let first = rest.next().await.transpose()?.unwrap_or_default();
        Ok(OpenResult::File(first, rest))
    };

    match start_reading.await {
        // If the file was deleted since the lookup, its bytes may have been freed. That is not damage.
        Err(_) | Ok(OpenResult::Missing(_)) if visible(store.find(&key).await)?.is_none() => {
            Ok(OpenResult::Missing(MissingCause::Deleted))
        }
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_http_cannot_name_are_reported() {
        let keys: [&[u8]; 3] = [b"cams/a/1.jpg", b"cams/a/caf\xe9.jpg", b"cams/a/._caf\xe9.jpg"];
        let fixture = store::fixture::Fixture::named(keys);
        let mut contents = ArchiveContents { folder: "cams/a/".into(), ..ArchiveContents::default() };
        contents.add_album(fixture.view()).unwrap();
        assert_eq!(contents.files.len(), 1);
        assert_eq!(contents.bad_names, ["cams/a/caf\u{fffd}.jpg"]);
    }

    #[test]
    fn a_listing_ends_after_too_many_skipped_keys() {
        let mut contents = ArchiveContents::default();
        (0..SKIPPED_MAX).for_each(|_| contents.skip().unwrap());
        assert!(contents.skip().is_err());
    }

    #[test]
    fn too_many_files_or_too_long_names_are_refused() {
        for (key_bytes, most) in [(10, FILES_MAX), (1_024, KEYS_MAX_BYTES / 1_024)] {
            let mut contents = ArchiveContents::default();
            let mut add = || contents.add(ArchiveFile { key: "a".repeat(key_bytes), modified: None });
            (0..most).for_each(|_| add().unwrap());
            assert!(add().unwrap_err().line.contains(&format!("more than {most} files")));
        }
    }
}
