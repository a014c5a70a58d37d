//! The page's calls that list albums, days, folders and files.
//!
//! An *album* is a folder of pictures or videos, such as a camera's, and its *timeline* orders them by time.
//! Listings come in pages: `next` is the position to continue from, or `None` on the last page.

use hyper::Response;
use s3s::Body;
use serde::Serialize;
use store::{
    Access, Error, Handle, KEPT, View,
    gallery::{
        self, Album, DaySummary, DisplayTime, FileType, Folder, GalleryFile, ListingEntry, ListingPage,
        Timeline, WrongClock, ZonedTime, parent,
    },
    keys::{prefix_end, successor},
    visible,
};

use super::{
    error::PageError,
    json::json,
    params::{Params, position},
};

/// The default number of entries in one response.
const PAGE_ENTRIES: usize = 60;
/// The most entries that `/-/day` may be asked for. A time lapse needs all files of its day.
const DAY_ENTRIES_MAX: usize = 500;
const PAGE_CAMERAS: usize = 50;
const PAGE_DAYS: usize = 30;
const SUBFOLDERS_MAX: usize = 100;
/// How many entries are searched for the picture next to a file, in a folder without a timeline.
const NEIGHBOUR_SCAN_MAX: usize = 50;

#[derive(Serialize)]
struct CameraPage {
    cameras: Vec<Album>,
    /// Whether there is any bucket that the viewer may see.
    has_buckets: bool,
    next: Option<String>,
}

/// The response of `/-/cameras`: one page of albums, and the other data of the start page.
#[derive(Serialize)]
struct StartPage {
    #[serde(flatten)]
    found: CameraPage,
    /// The cameras of `camera add`, also those without a picture.
    registered: Vec<RegisteredCamera>,
    /// The folders of the buckets whose rules delete files, for viewers who may upload.
    deleting: Vec<String>,
    /// Whether the index is still being built, so that files from before an upgrade may be missing.
    is_indexing: bool,
}

#[derive(Serialize)]
struct RegisteredCamera {
    name: String,
    folder: String,
}

/// Answers `/-/cameras` with the albums in the folder `in`, or else in all buckets except `kept`.
pub async fn cameras(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let mut from = params.position("from")?.unwrap_or_default();
    let folder = params.text("in")?;

    let page = store.view(move |view| {
        let mut cameras = Vec::new();
        let buckets = buckets(view)?;
        let mut folders = match &folder[..] {
            "" => buckets.iter().filter(|bucket| *bucket != KEPT).collect(),
            _ => Vec::from_iter(buckets.iter().any(|bucket| folder.starts_with(bucket)).then_some(&folder)),
        };
        // Positions follow key order, in which `a-b/` precedes `a/`, although the bucket `a` precedes `a-b`.
        folders.sort();

        for folder in folders {
            let Some(readable) = visible(view.readable(folder.as_bytes()))? else { continue };
            if from >= prefix_end(readable) {
                continue;
            }

            let page =
                gallery::albums(view, readable, &from, PAGE_CAMERAS.saturating_sub(cameras.len()).max(1))?;
            cameras.extend(page.albums);
            if let Some(next) = page.next {
                return Ok(CameraPage { cameras, has_buckets: true, next: Some(position(&next)) });
            }

            from = prefix_end(readable);
            if cameras.len() >= PAGE_CAMERAS {
                return Ok(CameraPage { cameras, has_buckets: true, next: Some(position(&from)) });
            }
        }
        Ok(CameraPage { cameras, has_buckets: !buckets.is_empty(), next: None })
    });
    let page = page.await?;

    let may_upload = store.principal().check_any(Access::Add).is_ok();
    let start = store.view(move |view| {
        let registered =
            view.camera_folders()?.into_iter().map(|(name, folder)| RegisteredCamera { name, folder });
        let deleting = view.buckets()?.into_iter().filter(|bucket| may_upload && bucket.rules.deletes());
        let deleting = deleting.map(|bucket| bucket.name + "/").collect();
        Ok(StartPage {
            found: page,
            registered: registered.collect(),
            deleting,
            is_indexing: gallery::is_indexing(view)?,
        })
    });
    Ok(json(&start.await?))
}

/// The response of `/-/days`.
#[derive(Default, Serialize)]
struct DayPage {
    days: Vec<DaySummary>,
    /// All pictures and videos of a small album, newest first. `days` is empty then.
    files: Vec<GalleryFile>,
    /// The subfolders that are albums or contain some; only on the first page.
    folders: Vec<String>,
    /// Whether `folders` was cut short. `/-/folder` lists them all.
    has_more_folders: bool,
    is_indexing: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    wrong_clock: Option<WrongClock>,
    next: Option<String>,
}

/// Answers `/-/days` with the days of an album, newest first. If the index has none, the page lists the
/// folder by name instead.
pub async fn days(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let name = folder_name(params)?;
    let before = params.position("before")?;
    let zone = params.zone()?.unwrap_or_default();

    let page = store.view(move |view| {
        let mut page = DayPage { is_indexing: gallery::is_indexing(view)?, ..DayPage::default() };
        if before.is_none() {
            let folder = Folder::open(view, name.as_bytes())?;
            (page.folders, page.has_more_folders) = gallery::subalbums(view, &folder, SUBFOLDERS_MAX)?;
            page.wrong_clock = gallery::wrong_clock(view, &name)?;
        }

        let Some(timeline) = Timeline::open(view, &name, zone)? else { return Ok(page) };
        if before.is_none() && !timeline.has_days()? {
            return Ok(DayPage { files: timeline.grid()?, ..page });
        }

        let (days, next) = timeline.days(before.as_deref(), PAGE_DAYS)?;
        Ok(DayPage { days, next: next.as_deref().map(position), ..page })
    });
    Ok(json(&page.await?))
}

/// One page of a folder or of a day.
#[derive(Default, Serialize)]
struct EntryPage {
    entries: Vec<ListingEntry>,
    next: Option<String>,
    /// The last file before the requested span of time.
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<GalleryFile>,
    /// The first file after that span.
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<GalleryFile>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wrong_clock: Option<WrongClock>,
}

impl From<ListingPage> for EntryPage {
    fn from(page: ListingPage) -> EntryPage {
        EntryPage { entries: page.entries, next: page.next.as_deref().map(position), ..EntryPage::default() }
    }
}

/// Answers `/-/day` with an album's files between `since` and `until`, newest first.
pub async fn day(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let name = folder_name(params)?;
    let datetime = |name| ZonedTime::read(&params.text(name)?).ok_or_else(PageError::wrong);
    let since = datetime("since")?;
    let until = datetime("until")?;
    let zone = params.zone()?.unwrap_or_else(|| since.zone());
    let before = params.position("from")?;
    let limit =
        params.text("most")?.parse().map_or(PAGE_ENTRIES, |limit: usize| limit.clamp(1, DAY_ENTRIES_MAX));

    let page = store.view(move |view| {
        let Some(timeline) = Timeline::open(view, &name, zone)? else { return Ok(EntryPage::default()) };

        let mut page = EntryPage::from(timeline.page(Some([&since, &until]), before.as_deref(), limit)?);
        [page.before, page.after] = timeline.around([&since, &until])?;
        if before.is_none() {
            page.wrong_clock = gallery::wrong_clock(view, &name)?;
        }
        Ok(page)
    });
    Ok(json(&page.await?))
}

/// Answers `/-/folder` with the files and subfolders of `in`, by name. Lists the buckets if `in` is empty.
///
/// Pages are in the order of the keys' bytes. With `whole`, a small folder comes in one page and in ascending
/// order, so that the browser can sort it as people expect.
pub async fn folder(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    if params.text("in")?.is_empty() {
        let buckets = store.view(buckets).await?;
        let entries = buckets.into_iter().map(|folder| ListingEntry::Folder { folder }).collect();
        return Ok(json(&EntryPage { entries, ..EntryPage::default() }));
    }

    let name = folder_name(params)?;
    let is_ascending = params.text("order")? == "up";
    let wants_whole = !params.text("whole")?.is_empty();
    let from = params.position("from")?;

    let page = store.view(move |view| {
        let folder = Folder::open(view, name.as_bytes())?;
        if wants_whole && let Some(page) = gallery::whole(view, &folder)? {
            return Ok(page);
        }

        let begin = folder.readable;
        let end = prefix_end(folder.readable);
        let from = from.as_deref();
        if is_ascending {
            gallery::forwards(view, &folder, from.map_or(begin, |from| from.max(begin)), &end, PAGE_ENTRIES)
        } else {
            gallery::backwards(view, &folder, begin, from.map_or(&end, |from| from.min(&end)), PAGE_ENTRIES)
        }
    });
    Ok(json(&EntryPage::from(page.await?)))
}

#[derive(Serialize)]
struct FileResponse {
    file: GalleryFile,
    /// The folder of the file's camera or album.
    folder: String,
    /// Whether the file appears on the page of a day.
    has_day: bool,
    /// The file's time, which identifies that day.
    day: Option<DisplayTime>,
    earlier: Option<GalleryFile>,
    later: Option<GalleryFile>,
    /// The longest time that the bucket's trash would keep the file; 0 if there is no trash.
    trash_s: u64,
}

/// Answers `/-/file` with one file, and the picture or video before and after it.
pub async fn file(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let key = params.text("key")?;
    let head = store.head(&params.key()?).await?;
    let zone = params.zone()?.unwrap_or_default();

    let response = store.view(move |view| {
        let file = GalleryFile::of(view, key.as_bytes(), &head)?.ok_or(Error::NotFound)?;
        let album = file.album().to_owned();

        let (has_day, [earlier, later]) = match Timeline::open(view, &album, zone)? {
            Some(timeline) => (
                timeline.has_days()? && file.kind != FileType::Other && file.size > 0,
                timeline.beside(&file)?,
            ),
            None => {
                let folder = Folder::open(view, parent(key.as_bytes()))?;
                let earlier = neighbour(view, &folder, key.as_bytes(), false)?;
                (false, [earlier, neighbour(view, &folder, &successor(key.as_bytes()), true)?])
            }
        };

        // A camera's tile shows the earlier picture if this one cannot be shown.
        let earlier = earlier.map(|earlier| earlier.with_arrival(view)).transpose()?;

        let bucket = view.bucket(key.split('/').next().unwrap_or_default())?;
        let trash_s = bucket.trash.map_or(0, |trash| trash.keep_s);
        Ok(FileResponse { day: file.time, file, folder: album, has_day, earlier, later, trash_s })
    });
    Ok(json(&response.await?))
}

/// Returns the nearest picture or video in key order: at or after `bound` if `is_later`, else before it.
/// Gives up with `None` after `NEIGHBOUR_SCAN_MAX` entries.
fn neighbour(
    view: View<'_>,
    folder: &Folder<'_>,
    bound: &[u8],
    is_later: bool,
) -> store::Result<Option<GalleryFile>> {
    let first = folder.readable;
    let end = prefix_end(folder.readable);

    let mut bound = bound.to_vec();
    let mut entries_read = 0;
    while entries_read < NEIGHBOUR_SCAN_MAX {
        let page = if is_later {
            gallery::forwards(view, folder, &bound, &end, 2)?
        } else {
            gallery::backwards(view, folder, first, &bound, 1)?
        };
        entries_read += page.entries.len().max(1);

        let nearest = page.entries.into_iter().find_map(|entry| match entry {
            ListingEntry::File(file) if file.kind != FileType::Other => Some(file),
            _ => None,
        });
        match (nearest, page.next) {
            (None, Some(next)) => bound = next,
            (nearest, _) => return Ok(nearest),
        }
    }
    Ok(None)
}

/// Returns the buckets that the viewer may see, each with a trailing slash.
fn buckets(view: View<'_>) -> store::Result<Vec<String>> {
    Ok(view.buckets()?.into_iter().map(|bucket| bucket.name + "/").collect())
}

/// Returns the parameter `in`, which must end with a slash.
fn folder_name(params: &Params<'_>) -> Result<String, PageError> {
    Some(params.text("in")?).filter(|name| name.ends_with('/')).ok_or_else(PageError::wrong)
}
