//! Calls of the page that show folders and files.

use std::sync::Arc;

use hyper::Response;
use node::{Node, objects::KEPT, requests::blocking};
use replica::state;
use s3s::Body;
use serde::Serialize;
use storage::StateStore;

use super::{
    answers::{Asked, json, position},
    changes::record,
    refusal::Refusal,
};
use crate::{
    Access, Visitor,
    folders::{
        self, Camera, Day, Entry, File, Folder, Kind, Page, Seen, Sorting, Span, Stamp, View, camera_of,
        parent, sorting,
    },
    keys::behind_all,
};

/// Entries of one answer.
const ENTRIES: usize = 60;
const CAMERAS: usize = 50;
const DAYS: usize = 30;
/// A folder with no more pictures than this is shown whole, without a page for each day.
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

/// The cameras in a folder, or in all buckets but that of kept pictures.
pub async fn cameras(
    node: &Arc<Node>,
    visitor: &Visitor,
    asked: &Asked<'_>,
) -> Result<Response<Body>, Refusal> {
    let (visitor, mut from) = (visitor.clone(), asked.position("from")?.unwrap_or_default());
    let folder = asked.text("in")?;
    let found = look(node, ahead_s(asked)?, move |view| {
        let (mut cameras, mut steps) = (Vec::new(), STEPS_MAX);
        let buckets = buckets(view.state, &visitor)?;
        let folders = match &folder[..] {
            "" => buckets.iter().filter(|bucket| *bucket != KEPT).collect(),
            _ => Vec::from_iter(buckets.iter().any(|bucket| folder.starts_with(bucket)).then_some(&folder)),
        };
        for folder in folders {
            let Some(readable) = visitor.readable(folder.as_bytes()) else { continue };
            if from >= behind_all(readable) {
                continue;
            }
            let most = CAMERAS - cameras.len();
            let begin = readable.max(&from[..]).to_vec();
            let page = folders::cameras(view, readable, &begin, most, &mut steps)?;
            cameras.extend(page.cameras);
            if let Some(next) = page.next {
                return Ok(Cameras { cameras, has_buckets: true, next: Some(position(&next)) });
            }
            from = behind_all(readable);
        }
        Ok(Cameras { cameras, has_buckets: !buckets.is_empty(), next: None })
    });
    Ok(json(&found.await?))
}

#[derive(Default, Serialize)]
struct Days {
    days: Vec<Day>,
    /// Instead of days, all pictures and videos, if they are few. The last one comes first.
    files: Vec<File>,
    folders: Vec<String>,
    /// The folder is too large to sort its files by time, and its names tell it in several forms or not at
    /// all.
    is_mixed: bool,
    /// There are files whose names have no date.
    has_others: bool,
    next: Option<String>,
}

/// The days of a camera, the last one first.
pub async fn days(node: &Arc<Node>, visitor: &Visitor, asked: &Asked<'_>) -> Result<Response<Body>, Refusal> {
    let (scope, before) = (Scope::of(visitor, &asked.text("in")?)?, asked.position("before")?);
    let found = look(node, ahead_s(asked)?, move |view| {
        let Some(folder) = scope.folder(view.state)? else { return Ok(None) };
        let folder = folder.of_camera(view.state)?;
        let is_mixed = match sorting(view, &folder)? {
            Sorting::ByName { is_mixed } => is_mixed,
            Sorting::ByTime { timeline, folders } => {
                // They are told once.
                let folders = if before.is_none() { folders } else { Vec::new() };
                if before.is_none()
                    && let Some(files) = timeline.all(FEW)
                {
                    return Ok(Some(Days { files, folders, ..Days::default() }));
                }
                let (days, next) = timeline.days(before.as_deref(), DAYS);
                let next = next.as_deref().map(position);
                return Ok(Some(Days { days, folders, next, ..Days::default() }));
            }
        };
        let end = before.unwrap_or_else(|| behind_all(folder.readable));
        let folders::Days { days, folders, has_others, next } =
            folders::days(view, &folder, &end, DAYS, is_mixed)?;
        let next = next.as_deref().map(position);
        Ok(Some(Days { days, folders, is_mixed, has_others, next, ..Days::default() }))
    });
    found.await?.map(|days| json(&days)).ok_or_else(Refusal::gone)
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

/// The files of a camera from one moment until another, the last one first.
pub async fn day(node: &Arc<Node>, visitor: &Visitor, asked: &Asked<'_>) -> Result<Response<Body>, Refusal> {
    let scope = Scope::of(visitor, &asked.text("in")?)?;
    let moment = |name| Seen::read(&asked.text(name)?).ok_or_else(Refusal::wrong);
    let (since, until, form) = (moment("since")?, moment("until")?, asked.text("form")?);
    let before = asked.position("from")?;
    let found = look(node, since.ahead_s(), move |view| {
        let Some(folder) = scope.folder(view.state)? else { return Ok(None) };
        let folder = folder.of_camera(view.state)?;
        if let Sorting::ByTime { timeline, .. } = sorting(view, &folder)? {
            return Ok(Some(timeline.span([&since, &until], before.as_deref(), ENTRIES).into()));
        }
        let span = folders::span(view, &folder, &form, [&since, &until])?;
        let Some([from, end]) = span else { return Ok(Some(Entries::default())) };
        let limit = before.as_ref().map_or(&end, |before| before.min(&end));
        let mut found = Entries::from(folders::backwards(view, &folder, &from, limit, ENTRIES)?);
        if before.is_none() {
            [found.before, found.after] = folders::beside(view, &folder, &since, [&from, &end])?;
        }
        Ok(Some(found))
    });
    found.await?.map(|entries| json(&entries)).ok_or_else(Refusal::gone)
}

/// The files and folders in a folder by name; of no folder, the buckets.
pub async fn folder(
    node: &Arc<Node>,
    visitor: &Visitor,
    asked: &Asked<'_>,
) -> Result<Response<Body>, Refusal> {
    let name = asked.text("in")?;
    if name.is_empty() {
        let visitor = visitor.clone();
        let buckets = look(node, 0, move |view| buckets(view.state, &visitor)).await?;
        let entries = buckets.into_iter().map(|folder| Entry::Folder { folder }).collect();
        return Ok(json(&Entries { entries, ..Entries::default() }));
    }
    let (scope, order) = (Scope::of(visitor, &name)?, Order::of(asked)?);
    let found = look(node, 0, move |view| {
        let Some(folder) = scope.folder(view.state)? else { return Ok(None) };
        order.page(view, &folder).map(Some)
    });
    found.await?.map(|page| json(&Entries::from(page))).ok_or_else(Refusal::gone)
}

#[derive(Serialize)]
struct One {
    file: File,
    /// The folder of the camera that has taken it.
    folder: String,
    /// It is on the page of its day.
    has_day: bool,
    /// See [`Day`].
    form: Option<String>,
    earlier: Option<File>,
    later: Option<File>,
}

/// One file, and the pictures and videos beside it.
pub async fn file(node: &Arc<Node>, visitor: &Visitor, asked: &Asked<'_>) -> Result<Response<Body>, Refusal> {
    let key = asked.text("key")?;
    if !visitor.may(Access::Read, key.as_bytes()) {
        return Err(visitor.refusal(Access::Read).into());
    }
    let head = record(node, &key).await?.into();
    let own = parent(key.as_bytes()).len();
    let camera = camera_of(&key.as_bytes()[..own]).len();
    let scope = Scope::of(visitor, &key[..camera])?;
    let found = look(node, ahead_s(asked)?, move |view| {
        let Some(file) = File::of(view, key.as_bytes(), &head) else { return Ok(None) };
        let folder = scope.all().of_camera(view.state)?;
        let folder = Folder { is_deep: folder.is_deep || camera != own, ..folder };
        let (has_day, form, [earlier, later]) = match sorting(view, &folder)? {
            Sorting::ByTime { timeline, .. } => {
                let has_day = timeline.all(FEW).is_none() && file.kind != Kind::Other && file.time.is_some();
                (has_day, None, timeline.beside(&file))
            }
            Sorting::ByName { is_mixed } => {
                let name = &key.as_bytes()[camera..];
                let stamp = Stamp::of(name);
                let form =
                    stamp.filter(|_| is_mixed).and_then(|stamp| String::from_utf8(stamp.form(name)).ok());
                let behind = [key.as_bytes(), &[0]].concat();
                let earlier = neighbour(view, &folder, key.as_bytes(), false)?;
                (stamp.is_some(), form, [earlier, neighbour(view, &folder, &behind, true)?])
            }
        };
        Ok(Some(One { file, folder: key[..camera].to_owned(), has_day, form, earlier, later }))
    });
    found.await?.map(|one| json(&one)).ok_or_else(Refusal::gone)
}

/// The next picture or video from a limit on, in one direction.
fn neighbour(
    view: &View<'_>,
    folder: &Folder<'_>,
    limit: &[u8],
    is_later: bool,
) -> Result<Option<File>, replica::Error> {
    let (first, end) = (folder.readable, behind_all(folder.readable));
    let (mut limit, mut passed) = (limit.to_vec(), 0);
    while passed < BETWEEN_MAX {
        let page = match is_later {
            true => folders::forwards(view, folder, &limit, &end, 2)?,
            false => folders::backwards(view, folder, first, &limit, 1)?,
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

/// In which order a folder is shown, and where the page begins that is asked for.
struct Order {
    is_up: bool,
    from: Option<Vec<u8>>,
}

impl Order {
    fn of(asked: &Asked<'_>) -> Result<Order, Refusal> {
        Ok(Order { is_up: asked.text("order")? == "up", from: asked.position("from")? })
    }

    fn page(&self, view: &View<'_>, folder: &Folder<'_>) -> Result<Page, replica::Error> {
        let (begin, end) = (folder.readable, behind_all(folder.readable));
        let from = self.from.as_deref();
        match self.is_up {
            true => {
                folders::forwards(view, folder, from.map_or(begin, |from| from.max(begin)), &end, ENTRIES)
            }
            false => {
                folders::backwards(view, folder, begin, from.map_or(&end, |from| from.min(&end)), ENTRIES)
            }
        }
    }
}

/// A folder, and what of it the visitor may read.
struct Scope {
    name: String,
    readable: Vec<u8>,
}

impl Scope {
    fn of(visitor: &Visitor, name: &str) -> Result<Scope, Refusal> {
        if !name.ends_with('/') {
            return Err(Refusal::wrong());
        }
        let readable = visitor.readable(name.as_bytes());
        let readable = readable.ok_or_else(|| visitor.refusal(Access::Read))?.to_vec();
        Ok(Scope { name: name.to_owned(), readable })
    }

    fn all(&self) -> Folder<'_> {
        Folder::new(self.name.as_bytes(), &self.readable)
    }

    /// `None` if it lies in no bucket.
    fn folder(&self, store: &dyn StateStore) -> Result<Option<Folder<'_>>, replica::Error> {
        Ok(state::has_bucket(store, self.name.as_bytes())?.then(|| self.all()))
    }
}

/// The folders of all buckets that the visitor may know.
fn buckets(store: &dyn StateStore, visitor: &Visitor) -> Result<Vec<String>, replica::Error> {
    let buckets = state::buckets(store)?.into_iter().filter(|bucket| visitor.knows_bucket(&bucket.name));
    Ok(buckets.map(|bucket| bucket.name + "/").collect())
}

/// By how much the viewer's clock is ahead of UTC. The page tells it in minutes.
fn ahead_s(asked: &Asked<'_>) -> Result<i64, Refusal> {
    match &asked.text("ahead")?[..] {
        // A page that has been open since before an upgrade of this node.
        "" => Ok(0),
        minutes => {
            minutes.parse::<i16>().map(|minutes| i64::from(minutes) * 60).map_err(|_| Refusal::wrong())
        }
    }
}

/// Reads folders on a thread that may block.
async fn look<T: Send + 'static>(
    node: &Arc<Node>,
    ahead_s: i64,
    read: impl FnOnce(&View<'_>) -> Result<T, replica::Error> + Send + 'static,
) -> Result<T, Refusal> {
    let (state, blobs) = (node.state(), node.blobs().files.clone());
    Ok(blocking(move || read(&View::new(&*state, Some(&blobs), ahead_s))).await?)
}
