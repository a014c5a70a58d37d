//! Calls of the page that show folders and files.

use hyper::Response;
use s3s::Body;
use serde::Serialize;
use store::{
    Access, Error, Handle, KEPT, View,
    folders::{
        self, Browser, Camera, Day, Entry, File, Folder, Kind, Page, Sorting, Span, Stamp, Time, ZonedTime,
        camera_of, parent, sorting,
    },
    keys::{prefix_end, successor},
    visible,
};

use super::{
    error::PageError,
    json::json,
    params::{Params, position},
};

/// Entries of one answer.
const ENTRIES: usize = 60;
/// The most that a call for a day may ask for instead. A time lapse needs all files of its day.
const DAY_ENTRIES_MAX: usize = 500;
const CAMERAS: usize = 50;
const DAYS: usize = 30;
/// A folder with no more pictures than this is shown in full, without a page for each day.
const FEW: usize = 30;
/// How often one call reads while it looks for cameras.
const STEPS_MAX: usize = 1_000;
/// Files that are no pictures between a picture and its neighbour.
const BETWEEN_MAX: usize = 50;

#[derive(Serialize)]
struct Cameras {
    cameras: Vec<Camera>,
    /// Whether there is any bucket that the viewer may see.
    has_buckets: bool,
    next: Option<String>,
}

/// What the start page needs besides the folders.
#[derive(Serialize)]
struct Start {
    #[serde(flatten)]
    found: Cameras,
    /// The cameras of `camera add`, also those without a picture.
    registered: Vec<Registered>,
    /// The folders of the buckets whose rules delete files, for viewers who may upload.
    deleting: Vec<String>,
}

#[derive(Serialize)]
struct Registered {
    name: String,
    folder: String,
}

/// The folders with pictures in a folder, or in all buckets but that of kept pictures.
pub async fn cameras(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let mut from = params.position("from")?.unwrap_or_default();
    let folder = params.text("in")?;
    let found = browse(store, utc_offset_s(params)?, move |browser| {
        let (mut cameras, mut steps) = (Vec::new(), STEPS_MAX);
        let buckets = buckets(browser.view)?;
        let folders = match &folder[..] {
            "" => buckets.iter().filter(|bucket| *bucket != KEPT).collect(),
            _ => Vec::from_iter(buckets.iter().any(|bucket| folder.starts_with(bucket)).then_some(&folder)),
        };
        for folder in folders {
            let Some(readable) = visible(browser.view.readable(folder.as_bytes()))? else { continue };
            if from >= prefix_end(readable) {
                continue;
            }
            let most = CAMERAS - cameras.len();
            let begin = readable.max(&from[..]).to_vec();
            let page = folders::cameras(browser, readable, &begin, most, &mut steps)?;
            cameras.extend(page.cameras);
            if let Some(next) = page.next {
                return Ok(Cameras { cameras, has_buckets: true, next: Some(position(&next)) });
            }
            from = prefix_end(readable);
        }
        Ok(Cameras { cameras, has_buckets: !buckets.is_empty(), next: None })
    });
    let found = found.await?;
    let may_upload = store.principal().check_any(Access::Add).is_ok();
    let start = store.view(move |view| {
        let registered = view.camera_folders()?.into_iter().map(|(name, folder)| Registered { name, folder });
        let deleting = view.buckets()?.into_iter().filter(|bucket| may_upload && bucket.rules.deletes());
        let deleting = deleting.map(|bucket| bucket.name + "/").collect();
        Ok(Start { found, registered: registered.collect(), deleting })
    });
    Ok(json(&start.await?))
}

#[derive(Default, Serialize)]
struct Days {
    days: Vec<Day>,
    /// Instead of days, all pictures and videos, if they are few. The last one comes first.
    files: Vec<File>,
    folders: Vec<String>,
    /// The folder is too large to sort its files by time, and its names have timestamps in several forms or none at
    /// all.
    is_mixed: bool,
    /// There are files whose names have no date.
    has_others: bool,
    next: Option<String>,
}

/// The days of a camera, the last one first.
pub async fn days(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let (name, before) = (folder_name(params)?, params.position("before")?);
    let found = browse(store, utc_offset_s(params)?, move |browser| {
        let folder = Folder::open(browser.view, name.as_bytes())?.of_camera(browser.view)?;
        let is_mixed = match sorting(browser, &folder)? {
            Sorting::ByName { is_mixed } => is_mixed,
            Sorting::ByTime { timeline, folders } => {
                // Only the first page lists them.
                let folders = if before.is_none() { folders } else { Vec::new() };
                if before.is_none()
                    && let Some(files) = timeline.all(FEW)
                {
                    return Ok(Days { files, folders, ..Days::default() });
                }
                let (days, next) = timeline.days(before.as_deref(), DAYS);
                let next = next.as_deref().map(position);
                return Ok(Days { days, folders, next, ..Days::default() });
            }
        };
        let end = before.unwrap_or_else(|| prefix_end(folder.readable));
        let folders::Days { days, folders, has_others, next } =
            folders::days(browser, &folder, &end, DAYS, is_mixed)?;
        let next = next.as_deref().map(position);
        Ok(Days { days, folders, is_mixed, has_others, next, ..Days::default() })
    });
    Ok(json(&found.await?))
}

/// Some of the entries of a folder.
#[derive(Default, Serialize)]
struct Entries {
    entries: Vec<Entry>,
    next: Option<String>,
    /// The last file before and the first one after the time asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<File>,
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<File>,
}

impl From<Page> for Entries {
    fn from(page: Page) -> Entries {
        Entries { entries: page.entries, next: page.next.as_deref().map(position), ..Entries::default() }
    }
}

impl From<Span> for Entries {
    fn from(span: Span) -> Entries {
        Entries { before: span.before, after: span.after, ..Entries::from(span.page) }
    }
}

/// The files of a camera in a span of time, the last one first.
pub async fn day(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let name = folder_name(params)?;
    let datetime = |name| ZonedTime::read(&params.text(name)?).ok_or_else(PageError::wrong);
    let (since, until, form) = (datetime("since")?, datetime("until")?, params.text("form")?);
    let before = params.position("from")?;
    let most = params.text("most")?.parse().map_or(ENTRIES, |most: usize| most.clamp(1, DAY_ENTRIES_MAX));
    let found = browse(store, since.utc_offset_s(), move |browser| {
        let folder = Folder::open(browser.view, name.as_bytes())?.of_camera(browser.view)?;
        if let Sorting::ByTime { timeline, .. } = sorting(browser, &folder)? {
            return Ok(timeline.span([&since, &until], before.as_deref(), most).into());
        }
        let span = folders::span(browser, &folder, &form, [&since, &until])?;
        let Some([from, end]) = span else { return Ok(Entries::default()) };
        let limit = before.as_ref().map_or(&end, |before| before.min(&end));
        let mut found = Entries::from(folders::backwards(browser, &folder, &from, limit, most)?);
        if before.is_none() {
            [found.before, found.after] = folders::beside(browser, &folder, &since, [&from, &end])?;
        }
        Ok(found)
    });
    Ok(json(&found.await?))
}

/// The files and folders in a folder by name; of no folder, the buckets.
pub async fn folder(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    if params.text("in")?.is_empty() {
        let buckets = store.view(buckets).await?;
        let entries = buckets.into_iter().map(|folder| Entry::Folder { folder }).collect();
        return Ok(json(&Entries { entries, ..Entries::default() }));
    }
    let (name, is_up, from) = (folder_name(params)?, params.text("order")? == "up", params.position("from")?);
    let page = browse(store, 0, move |browser| {
        let folder = Folder::open(browser.view, name.as_bytes())?;
        let (begin, end, from) = (folder.readable, prefix_end(folder.readable), from.as_deref());
        if is_up {
            folders::forwards(browser, &folder, from.map_or(begin, |from| from.max(begin)), &end, ENTRIES)
        } else {
            folders::backwards(browser, &folder, begin, from.map_or(&end, |from| from.min(&end)), ENTRIES)
        }
    });
    Ok(json(&Entries::from(page.await?)))
}

#[derive(Serialize)]
struct One {
    file: File,
    /// The folder of the camera that has taken it.
    folder: String,
    /// It is on the page of its day.
    has_day: bool,
    /// A time on that day.
    day: Option<Time>,
    /// See [`Day`].
    form: Option<String>,
    earlier: Option<File>,
    later: Option<File>,
    /// How long the trash of its bucket would keep it, at most. 0 if there is none.
    trash_s: u64,
}

/// One file, and the pictures and videos beside it.
pub async fn file(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let key = params.text("key")?;
    let head = store.head(&params.key()?).await?;
    let own = parent(key.as_bytes()).len();
    let camera = camera_of(&key.as_bytes()[..own]).len();

    let found = browse(store, utc_offset_s(params)?, move |browser| {
        let file = File::of(browser, key.as_bytes(), &head).ok_or(Error::NotFound)?;
        let folder = Folder::open(browser.view, &key.as_bytes()[..camera])?.of_camera(browser.view)?;
        let folder = Folder { is_deep: folder.is_deep || camera != own, ..folder };
        let (has_day, day, form, [earlier, later]) = match sorting(browser, &folder)? {
            Sorting::ByTime { timeline, .. } => {
                let has_day = timeline.all(FEW).is_none() && file.kind != Kind::Other && file.time.is_some();
                (has_day, file.time, None, timeline.beside(&file))
            }
            Sorting::ByName { is_mixed } => {
                let name = &key.as_bytes()[camera..];
                let stamp = Stamp::of(name);
                let form =
                    stamp.filter(|_| is_mixed).and_then(|stamp| String::from_utf8(stamp.form(name)).ok());
                let after = successor(key.as_bytes());
                let earlier = neighbour(browser, &folder, key.as_bytes(), false)?;
                let day = file.clone().on_named_day().time;
                (stamp.is_some(), day, form, [earlier, neighbour(browser, &folder, &after, true)?])
            }
        };
        let bucket = browser.view.bucket(key.split('/').next().unwrap_or_default())?;
        let trash_s = bucket.trash.map_or(0, |trash| trash.keep_s);
        Ok(One { file, folder: key[..camera].to_owned(), has_day, day, form, earlier, later, trash_s })
    });
    Ok(json(&found.await?))
}

/// The next picture or video from a limit on, in one direction.
fn neighbour(
    browser: &Browser<'_>,
    folder: &Folder<'_>,
    limit: &[u8],
    is_later: bool,
) -> store::Result<Option<File>> {
    let (first, end) = (folder.readable, prefix_end(folder.readable));
    let (mut limit, mut passed) = (limit.to_vec(), 0);
    while passed < BETWEEN_MAX {
        let page = match is_later {
            true => folders::forwards(browser, folder, &limit, &end, 2)?,
            false => folders::backwards(browser, folder, first, &limit, 1)?,
        };
        passed += page.entries.len().max(1);
        let found = page.entries.into_iter().find_map(|entry| match entry {
            Entry::File(file) if file.kind != Kind::Other => Some(file),
            _ => None,
        });
        match (found, page.next) {
            (None, Some(next)) => limit = next,
            (found, _) => return Ok(found),
        }
    }
    Ok(None)
}

/// The folders of all buckets that the viewer may know of.
fn buckets(view: View<'_>) -> store::Result<Vec<String>> {
    Ok(view.buckets()?.into_iter().map(|bucket| bucket.name + "/").collect())
}

fn folder_name(params: &Params<'_>) -> Result<String, PageError> {
    Some(params.text("in")?).filter(|name| name.ends_with('/')).ok_or_else(PageError::wrong)
}

/// By how much the viewer's clock is ahead of UTC. The page sends it in minutes.
fn utc_offset_s(params: &Params<'_>) -> Result<i64, PageError> {
    match &params.text("ahead")?[..] {
        // A page that has been open since before an upgrade of this node.
        "" => Ok(0),
        minutes => {
            minutes.parse::<i16>().map(|minutes| i64::from(minutes) * 60).map_err(|_| PageError::wrong())
        }
    }
}

/// Reads folders on a thread that may block.
async fn browse<T: Send + 'static>(
    store: &Handle,
    utc_offset_s: i64,
    read: impl FnOnce(&Browser<'_>) -> store::Result<T> + Send + 'static,
) -> Result<T, PageError> {
    Ok(store.view(move |view| read(&Browser::new(view, utc_offset_s))).await?)
}
