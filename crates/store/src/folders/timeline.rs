//! The pictures and videos of an album in the order of time, for a viewer in some time zone.
//!
//! The index has one list by local time and one by UTC. This merges them. A position is a sort key in the viewer's local
//! time, so it stays valid while files come and go.

use replica::state::{self, SortKey};
use serde::Serialize;

use super::{Entry, File, Kind, Page, ZonedTime, newest};
use crate::{error::Result, keys::successor, view::View};

const DAY_MS: i64 = 86_400_000;
/// How many files are examined for a cover.
const COVERS_MAX: usize = 8;
/// Beyond every time, with room for a time zone.
const FOREVER_MS: i64 = i64::MAX / 2;

pub struct Timeline<'a> {
    view: View<'a>,
    album: &'a str,
    utc_offset_s: i64,
}

/// The files of one day by the viewer's present offset from UTC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Day {
    pub first: File,
    /// The first picture after noon, when there is most to see.
    pub noon: File,
    pub last: File,
    /// The offset may have been another one then. With these, the ends of both lists are known, and so all days.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<File>,
}

/// Where a scan begins and ends, on the list by local time and on that by UTC.
#[derive(Clone)]
struct Range([[SortKey; 2]; 2]);

impl<'a> Timeline<'a> {
    /// `None` if the index cannot answer: it is incomplete, this is no album, or the principal may read only a part.
    pub fn open(view: View<'a>, album: &'a str, utc_offset_s: i64) -> Result<Option<Timeline<'a>>> {
        let is_listed = view.readable(album.as_bytes())? == album.as_bytes()
            && state::has_albums(view.state)?
            && state::album_size(view.state, album.as_bytes())? > 0;
        Ok(is_listed.then_some(Timeline { view, album, utc_offset_s }))
    }

    /// How many files it has.
    pub fn size(&self) -> Result<u64> {
        Ok(state::album_size(self.view.state, self.album.as_bytes())?)
    }

    /// The last files of a span of time, or of all, that come before a position.
    pub fn page(&self, span: Option<[&ZonedTime; 2]>, before: Option<&[u8]>, most: usize) -> Result<Page> {
        let range = span.map_or_else(|| self.between(-FOREVER_MS, FOREVER_MS), Range::of);
        let mut files = self.scan(&self.before(range, before.and_then(decode)), true, most + 1)?;
        let next = (files.len() > most).then(|| encode(&files[most - 1].0));
        files.truncate(most);
        Ok(Page { entries: files.into_iter().map(|(_, file)| Entry::File(file)).collect(), next })
    }

    /// The last file before a span of time, and the first one after it.
    pub fn around(&self, span: [&ZonedTime; 2]) -> Result<[Option<File>; 2]> {
        let Range(lists) = Range::of(span);
        let earlier = Range(lists.clone().map(|[from, _]| [(-FOREVER_MS, Vec::new()), from]));
        let later = Range(lists.map(|[_, end]| [end, (FOREVER_MS, Vec::new())]));
        Ok([self.first(&earlier, true)?, self.first(&later, false)?])
    }

    /// The files before and after this one, which need not be among them.
    pub fn beside(&self, file: &File) -> Result<[Option<File>; 2]> {
        let ms = file.time.map_or(0, |time| time.local_ms(self.utc_offset_s));
        let name = file.key.as_bytes().get(self.album.len()..).unwrap_or_default();
        let earlier = self.range((-FOREVER_MS, Vec::new()), (ms, name.to_vec()));
        let later = self.range((ms, successor(name)), (FOREVER_MS, Vec::new()));
        Ok([self.first(&earlier, true)?, self.first(&later, false)?])
    }

    /// The last days before a position, the last one first, and the position at which the next ones end.
    pub fn days(&self, before: Option<&[u8]>, most: usize) -> Result<(Vec<Day>, Option<Vec<u8>>)> {
        let (mut days, mut end_ms) = (Vec::new(), before.and_then(decode).map_or(FOREVER_MS, |(ms, _)| ms));
        loop {
            let mut lasts = self.scan(&self.between(-FOREVER_MS, end_ms), true, 1)?.into_iter();
            let Some(((last_ms, _), last)) = lasts.next() else { return Ok((days, None)) };
            if days.len() == most {
                return Ok((days, Some(encode(&(end_ms, Vec::new())))));
            }
            let midnight = last_ms.div_euclid(DAY_MS) * DAY_MS;
            let mut firsts = self.scan(&self.between(midnight, end_ms), false, 1)?.into_iter();
            let first = firsts.next().map_or_else(|| last.clone(), |(_, file)| file);
            let others =
                lasts.chain(firsts).filter(|((ms, _), _)| *ms >= midnight).map(|(_, file)| file).collect();
            let noon_ms = (midnight + DAY_MS / 2).min(end_ms);
            let noon = match self.picture(&self.between(noon_ms, end_ms), false)? {
                None => self.picture(&self.between(midnight, noon_ms), true)?,
                found => found,
            };
            days.push(Day { first, noon: noon.unwrap_or_else(|| last.clone()), last, others });
            end_ms = midnight;
        }
    }

    /// Of the last files, one that has a thumbnail, or else the last one.
    pub(super) fn cover(&self) -> Result<Option<File>> {
        let files = self.scan(&self.between(-FOREVER_MS, FOREVER_MS), true, COVERS_MAX)?;
        for (_, file) in files.iter().filter(|(_, file)| file.kind == Kind::Picture) {
            let key = file.key.as_bytes();
            if state::head(self.view.state, key)?
                .is_some_and(|head| newest::has_thumbnail(self.view, key, &head))
            {
                return Ok(Some(file.clone()));
            }
        }
        Ok(files.into_iter().next().map(|(_, file)| file))
    }

    fn picture(&self, range: &Range, is_reversed: bool) -> Result<Option<File>> {
        let mut files = self.scan(range, is_reversed, COVERS_MAX)?.into_iter().map(|(_, file)| file);
        Ok(files.find(|file| file.kind == Kind::Picture))
    }

    fn first(&self, range: &Range, is_reversed: bool) -> Result<Option<File>> {
        Ok(self.scan(range, is_reversed, 1)?.into_iter().next().map(|(_, file)| file))
    }

    /// Up to `most` files of each list, merged. So the first `most` of the result are complete.
    fn scan(&self, Range(lists): &Range, is_reversed: bool, most: usize) -> Result<Vec<(SortKey, File)>> {
        let mut files = Vec::new();
        for (is_utc, [from, end]) in [false, true].into_iter().zip(lists) {
            let list = (self.album.as_bytes(), is_utc);
            for item in state::timeline(self.view.state, list, [from, end], is_reversed, most)? {
                let (ms, name) = item.sort_key;
                let key = format!("{}{}", self.album, String::from_utf8_lossy(&name));
                let local_ms = ms + if is_utc { self.utc_offset_s * 1_000 } else { 0 };
                files.push(((local_ms, name), File::of_media(key, item.size, item.revision, &item.media)));
            }
        }
        files.sort_by(|(a, _), (b, _)| if is_reversed { b.cmp(a) } else { a.cmp(b) });
        Ok(files)
    }

    fn between(&self, from_ms: i64, end_ms: i64) -> Range {
        self.range((from_ms, Vec::new()), (end_ms, Vec::new()))
    }

    fn range(&self, from: SortKey, end: SortKey) -> Range {
        let in_utc = [&from, &end].map(|(ms, name)| (ms - self.utc_offset_s * 1_000, name.clone()));
        Range([[from, end], in_utc])
    }

    fn before(&self, Range(mut lists): Range, sort_key: Option<SortKey>) -> Range {
        if let Some(sort_key) = sort_key {
            for ([_, end], [_, limit]) in lists.iter_mut().zip(self.range(sort_key.clone(), sort_key).0) {
                *end = limit.min(end.clone());
            }
        }
        Range(lists)
    }
}

impl Range {
    fn of(span: [&ZonedTime; 2]) -> Range {
        let lists = [span.map(|at| at.local), span.map(|at| at.in_utc)];
        Range(lists.map(|ends| ends.map(|at| (at.as_utc().unix_timestamp() * 1_000, Vec::new()))))
    }
}

fn encode((ms, name): &SortKey) -> Vec<u8> {
    [&ms.to_be_bytes()[..], name].concat()
}

fn decode(position: &[u8]) -> Option<SortKey> {
    let (ms, name) = position.split_first_chunk()?;
    Some((i64::from_be_bytes(*ms).clamp(-FOREVER_MS, FOREVER_MS), name.to_vec()))
}
