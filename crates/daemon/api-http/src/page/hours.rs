//! `/-/hours?in=FOLDER&at=TIME&at=...`: the first file of an album from each of these times on.
//!
//! That tells the page which hours of a day have pictures, at the same cost for any number of them. The
//! browser names the times, because only it knows when its clocks change.

use hyper::Response;
use s3s::Body;
use store::{
    Handle,
    gallery::{Timeline, ZonedTime},
};

use super::{error::PageError, json::json, params::Params};

/// The limit on times in one call: the hours of a day, and its end.
const TIMES_MAX: usize = 25;

/// Answers `/-/hours` with a file or `null` for each time. The list is empty if the folder has no timeline.
pub async fn first_files(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let album = params.text("in")?;
    let times: Option<Vec<_>> = params.texts("at")?.iter().map(|text| ZonedTime::read(text)).collect();
    let times = times.filter(|times| times.len() <= TIMES_MAX).ok_or_else(PageError::wrong)?;
    let zone = params.zone()?;

    let files = store.view(move |view| {
        let mut firsts = Vec::new();
        for time in &times {
            let zone = zone.clone().unwrap_or_else(|| time.zone());
            let Some(timeline) = Timeline::open(view, &album, zone)? else { break };
            let [_, first] = timeline.around([time, time])?;
            firsts.push(first);
        }
        Ok(firsts)
    });
    Ok(json(&files.await?))
}
