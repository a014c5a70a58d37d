//! Downloads of several files as one zip archive.
//!
//! `in=FOLDER/` alone asks for an album, with `since` and `until` for a day of it, and with `name=PATH&name=PATH` for
//! these files in it. `/-/download-size` fails as `/-/download` would, so that the page can show the reason.
//!
//! - The files are listed first, so a request beyond a limit fails before any byte is sent.
//! - A file that is deleted meanwhile is skipped, and listed in [`MISSING`]. Any other error aborts the response.
//! - Archives have their own permits, and read one file at a time. The listener disconnects clients that stall.

use std::{io, sync::Arc};

use bytes::Bytes;
use hyper::{
    Response,
    header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue},
};
use s3s::{Body, dto::StreamingBlob};
use serde_json::json as object;
use store::{
    Download, Handle, Key, View,
    folders::{self, Entry, File, Folder, Timeline, ZonedTime},
    keys::prefix_end,
    now, optional, visible,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::{StreamExt as _, wrappers::ReceiverStream};

use super::{
    archive::{Archive, Modified, Paths, safe_name},
    error::{PageError, Why},
    json::{for_own_page, json},
    params::Params,
};
use crate::parse::percent::encoded;

/// Archives that are sent at a time.
pub const ARCHIVES_MAX: usize = 3;
/// Of one archive. Its directory stays in memory until the end.
const FILES_MAX: usize = 20_000;
const KEYS_MAX_BYTES: usize = 2 << 20;
/// Entries of one listing.
const PAGE_ENTRIES: usize = 500;
const MISSING: &str = "MISSING.txt";

/// What an archive is to contain.
#[derive(Default)]
struct Contents {
    folder: String,
    /// The archive's name, without `.zip`.
    title: String,
    utc_offset_s: i64,
    files: Vec<Item>,
    bytes: u64,
    key_bytes: usize,
}

struct Item {
    key: String,
    modified: Option<Modified>,
}

pub async fn size(
    permits: &Arc<Semaphore>,
    store: &Handle,
    params: &Params<'_>,
) -> Result<Response<Body>, PageError> {
    drop(permit(permits)?);
    let contents = list(store, params).await?;
    Ok(json(&object!({ "files": contents.files.len(), "bytes": contents.bytes })))
}

pub async fn answer(
    permits: &Arc<Semaphore>,
    store: &Handle,
    params: &Params<'_>,
) -> Result<Response<Body>, PageError> {
    let permit = permit(permits)?;
    let contents = list(store, params).await?;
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

fn permit(permits: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, PageError> {
    let line = format!("this board is sending {ARCHIVES_MAX} archives already; try again when one is done");
    permits.clone().try_acquire_owned().map_err(|_| PageError::new(Why::Busy, line))
}

async fn list(store: &Handle, params: &Params<'_>) -> Result<Contents, PageError> {
    let folder = Some(params.text("in")?).filter(|name| name.ends_with('/')).ok_or_else(PageError::wrong)?;
    let (since, until, names) = (params.text("since")?, params.text("until")?, params.texts("name")?);
    let mut title = folder.trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned();
    let mut utc_offset_s = params.text("ahead")?.parse::<i16>().map_or(0, |minutes| i64::from(minutes) * 60);
    let mut span = None;
    if !since.is_empty() || !until.is_empty() {
        let read = |text| ZonedTime::read(text).ok_or_else(PageError::wrong);
        let [from, _] = span.insert([read(&since)?, read(&until)?]);
        utc_offset_s = from.utc_offset_s();
        title = format!("{title} {}", since.split('T').next().unwrap_or_default());
    }
    let named = names.iter().map(|name| Key::new(format!("{folder}{name}")).map_err(|_| PageError::wrong()));
    let keys = named.collect::<Result<Vec<_>, _>>()?;
    let mut contents = Contents { folder, title, utc_offset_s, ..Contents::default() };
    let listed = store.view(move |view| {
        let added =
            if keys.is_empty() { contents.add_album(view, span) } else { contents.add_keys(view, &keys) };
        Ok(added.map(|()| contents))
    });
    Some(listed.await??)
        .filter(|contents| !contents.files.is_empty())
        .ok_or_else(|| PageError::new(Why::Gone, "there is nothing to download here"))
}

impl Contents {
    /// The oldest file first, since retention deletes in that order.
    fn add_album(&mut self, view: View<'_>, span: Option<[ZonedTime; 2]>) -> Result<(), PageError> {
        let name = self.folder.clone();
        let folder = Folder::open(view, name.as_bytes())?;
        let timeline = Timeline::open(view, &name, self.utc_offset_s)?;
        if timeline.is_none() && span.is_some() {
            return Err(PageError::new(Why::Changed, "this folder is not sorted by day; reload the page"));
        }
        let mut before: Option<Vec<u8>> = None;
        loop {
            let page = if let Some(timeline) = &timeline {
                timeline.page(span.as_ref().map(<[_; 2]>::each_ref), before.as_deref(), PAGE_ENTRIES)?
            } else {
                let end = before.unwrap_or_else(|| prefix_end(folder.readable));
                folders::backwards(view, &folder, folder.readable, &end, PAGE_ENTRIES)?
            };
            for entry in page.entries {
                if let Entry::File(file) = entry {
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

    fn add_keys(&mut self, view: View<'_>, keys: &[Key]) -> Result<(), PageError> {
        for key in keys {
            match optional(view.head(key))? {
                Some(head) => {
                    self.add_file(File::of(view, key.as_bytes(), &head)?.ok_or_else(PageError::wrong)?)?
                }
                // To be listed as missing.
                None => self.add(Item {
                    key: String::from_utf8_lossy(key.as_bytes()).into_owned(),
                    modified: None,
                })?,
            }
        }
        Ok(())
    }

    fn add_file(&mut self, file: File) -> Result<(), PageError> {
        let modified = file.time.map(|time| Modified {
            local_s: time.local_ms(self.utc_offset_s).div_euclid(1_000),
            utc_s: time.is_utc.then(|| time.local_ms(0).div_euclid(1_000)),
        });
        self.bytes += file.size;
        self.add(Item { key: file.key, modified })
    }

    fn add(&mut self, item: Item) -> Result<(), PageError> {
        self.key_bytes += item.key.len();
        if self.files.len() == FILES_MAX || self.key_bytes > KEYS_MAX_BYTES {
            let line = format!(
                "these are more than {} files, too many for one archive; download single days, or use `rusty-kv download`",
                self.files.len()
            );
            return Err(PageError::new(Why::Wrong, line));
        }
        self.files.push(item);
        Ok(())
    }

    fn name<'a>(&self, item: &'a Item) -> &'a str {
        item.key.strip_prefix(&self.folder).unwrap_or(&item.key)
    }
}

async fn send(
    store: &Handle,
    contents: &Contents,
    chunks: &mpsc::Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    let emit = |bytes: Vec<u8>| async move {
        chunks.send(Ok(bytes.into())).await.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
    };
    let mut paths = Paths::new(contents.files.iter().map(|item| contents.name(item)));
    let (mut archive, mut missing) = (Archive::new(), String::new());
    for item in &contents.files {
        let Some((first, mut rest)) = open(store, &item.key).await.map_err(io::Error::other)? else {
            missing += &format!("{}\n", item.key.replace(char::is_control, "_"));
            continue;
        };
        let size = first.len() as u64 + rest.remaining();
        archive.start_file(&paths.assign(contents.name(item)), size, item.modified)?;
        emit(archive.write(&first)?).await?;
        while let Some(bytes) = rest.next().await {
            emit(archive.write(&bytes.map_err(io::Error::other)?)?).await?;
        }
    }
    if !missing.is_empty() {
        let text = format!("These files were deleted or moved before they could be downloaded:\n\n{missing}");
        let now_s = (now().ms / 1_000).cast_signed();
        let modified = Modified { local_s: now_s + contents.utc_offset_s, utc_s: Some(now_s) };
        archive.start_file(&paths.assign(MISSING), text.len() as u64, Some(modified))?;
        emit(archive.write(text.as_bytes())?).await?;
    }
    emit(archive.finish()?).await
}

/// The first bytes of a file and the rest, or `None` if it is gone.
async fn open(store: &Handle, key: &str) -> store::Result<Option<(Bytes, Download)>> {
    let key = Key::new(key).expect("it was listed as a key");
    let Some(object) = visible(store.find(&key).await)? else { return Ok(None) };
    let begun = async {
        let mut rest = store.stream(&object, 0).await?;
        Ok((rest.next().await.transpose()?.unwrap_or_default(), rest))
    };
    match begun.await {
        // Its bytes may have been freed since the lookup.
        Err(_) if visible(store.find(&key).await)?.is_none() => Ok(None),
        begun => begun.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_files_or_too_long_names_are_refused() {
        for (key_bytes, most) in [(10, FILES_MAX), (1_024, KEYS_MAX_BYTES / 1_024)] {
            let mut contents = Contents::default();
            let mut add = || contents.add(Item { key: "a".repeat(key_bytes), modified: None });
            (0..most).for_each(|_| add().unwrap());
            assert!(add().unwrap_err().line.contains(&format!("more than {most} files")));
        }
    }
}
