//! All folders that directly hold pictures or videos, each with its newest one.
//!
//! Files between two folders are passed by what their names have in common. So a folder is missed if it lies
//! among many files and its name begins as theirs do. A listing of the folder above shows it.

use std::collections::BTreeSet;

use replica::state::Head;
use serde::Serialize;

use super::{
    Browser, File, Folder, Kind, SCAN_BYTES, camera_of,
    newest::{cover, last_by_name},
    parent,
};
use crate::{
    error::Result,
    keys::{prefix_end, successor},
};

/// Files of a folder that are read one after the other. If none of them is a picture or a video, the folder is taken to
/// have none.
const RUN_FILES: usize = 32;
/// Of files that only their bytes can identify, the first ones stand for all that follow.
const SNIFFED_MAX: usize = 2;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Camera {
    /// With the slash at its end.
    pub folder: String,
    /// Or one shortly before, if the newest cannot be shown. In a folder without pictures, the last video by name.
    pub newest: File,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Cameras {
    pub cameras: Vec<Camera>,
    /// Where the search goes on; `None` at the end.
    pub next: Option<Vec<u8>>,
}

/// Files of one folder that follow each other.
struct Run {
    first: Vec<u8>,
    files: usize,
}

/// Looks for cameras among the keys that begin with `readable`, from the key `from` on. `steps`: how often it
/// may read, which is counted down. A camera may be found twice, by two calls that follow each other.
pub fn cameras(
    browser: &Browser<'_>,
    readable: &[u8],
    from: &[u8],
    most: usize,
    steps: &mut usize,
) -> Result<Cameras> {
    let (mut found, mut from) = (Cameras::default(), from.to_vec());
    let (mut seen, mut run) = (BTreeSet::new(), None::<Run>);
    while *steps > 0 {
        *steps -= 1;
        let is_passing = run.as_ref().is_some_and(|run| run.files >= RUN_FILES);
        let files = if is_passing { 1 } else { RUN_FILES };
        let heads = browser.view.list(readable, &from, files, SCAN_BYTES)?;
        if heads.is_empty() {
            return Ok(found);
        }
        let mut rest = &heads[..];
        while let Some((first, _)) = rest.first() {
            let folder = parent(first);
            let camera = camera_of(folder);
            let (own, after) =
                rest.split_at(rest.iter().take_while(|(key, _)| parent(key) == folder).count());
            rest = after;
            if !seen.contains(camera) && has_media(browser, own) {
                if found.cameras.len() == most {
                    found.next = Some(first.clone());
                    return Ok(found);
                }
                seen.insert(camera.to_vec());
                let reads = browser.reads.get();
                found.cameras.extend(look(browser, readable, camera, camera != folder)?);
                *steps = steps.saturating_sub(browser.reads.get() - reads);
            }
            if camera != folder && seen.contains(camera) {
                // All folders that the camera has begun in this century.
                from = prefix_end(&folder[..camera.len() + "20".len()]);
                run = None;
                break;
            }
            if let Some((next, _)) = after.first() {
                from.clone_from(next);
                run = None;
                continue;
            }
            let (last, _) = own.last().expect("the first file is one of its folder");
            let current = match run.take() {
                Some(run) if parent(&run.first) == folder => Run { files: run.files + own.len(), ..run },
                _ => Run { first: first.clone(), files: own.len() },
            };
            let shared = current.first.iter().zip(last).take_while(|(a, b)| a == b).count();
            let is_long = current.files >= RUN_FILES;
            from =
                if is_long && shared > folder.len() { prefix_end(&last[..shared]) } else { successor(last) };
            run = Some(current).filter(|_| !is_long || shared > folder.len());
        }
    }
    found.next = Some(from);
    Ok(found)
}

/// The camera with its newest picture.
fn look(browser: &Browser<'_>, readable: &[u8], camera: &[u8], is_deep: bool) -> Result<Option<Camera>> {
    let folder = Folder { is_deep, ..Folder::new(camera, readable.max(camera)) };
    let newest = match cover(browser, &folder)? {
        None => last_by_name(browser, &folder, is_video)?,
        picture => picture,
    };
    Ok(newest.zip(String::from_utf8(camera.to_vec()).ok()).map(|(newest, folder)| Camera { folder, newest }))
}

fn has_media(browser: &Browser<'_>, files: &[(Vec<u8>, Head)]) -> bool {
    let mut files = files.iter().filter_map(|(key, head)| File::of(browser, key, head));
    browser.with_sniff_limit(SNIFFED_MAX, || files.any(|file| file.kind == Kind::Picture || is_video(&file)))
}

fn is_video(file: &File) -> bool {
    file.kind == Kind::Video && !rules::media::is_ambiguous(&file.key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;
    use crate::folders::samples;

    /// The cameras in `cams/`, and in how many steps they are found.
    fn found(keys: &[String], most: usize) -> (Vec<(String, String)>, usize) {
        let store = Fixture::named(keys.iter().map(String::as_str));
        let browser = Browser::new(store.view(), 0);
        let (mut all, mut from, mut steps) = (Vec::new(), Some(b"cams/".to_vec()), 1_000);
        while let Some(next) = from {
            let page = cameras(&browser, b"cams/", &next, most, &mut steps).unwrap();
            all.extend(page.cameras.into_iter().map(|camera| (camera.folder, camera.newest.key)));
            all.dedup();
            assert!(steps > 0);
            from = page.next;
        }
        (all, 1_000 - steps)
    }

    fn pair(folder: &str, newest: &str) -> (String, String) {
        (folder.into(), format!("{folder}{newest}"))
    }

    #[test]
    fn cameras_are_the_folders_that_hold_pictures() {
        let mut keys = samples::minutes("cams/front/", 1..=10);
        keys.extend(samples::minutes("cams/yard/", 1..=2));
        keys.extend((0..2_000).map(|number| format!("cams/data/{number:02x}/{number}")));
        keys.extend((0..500).map(|number| format!("cams/album/IMG_{number:04}.jpg")));
        keys.extend(["cams/album/Rome/1.jpg", "cams/note.txt", "other/1.jpg"].map(str::to_owned));
        let expected = [
            pair("cams/album/", "IMG_0499.jpg"),
            pair("cams/album/Rome/", "1.jpg"),
            pair("cams/front/", "2026-12-10T23-59-00.000Z.jpg"),
            pair("cams/yard/", "2026-12-02T23-59-00.000Z.jpg"),
        ];
        for most in [1, 2, 50] {
            let (found, _) = found(&keys, most);
            assert_eq!(found, expected, "{most}");
        }
    }

    #[test]
    fn a_camera_with_a_folder_for_each_day_is_one_camera() {
        let day =
            |day| [format!("cams/back/2026/12/{day:02}/1.jpg"), format!("cams/back/2026/12/{day:02}/2.jpg")];
        let mut keys: Vec<String> = (1..=31).flat_map(day).collect();
        keys.push("cams/side/1.jpg".into());
        let (found, steps) = found(&keys, 50);
        assert_eq!(found, [pair("cams/back/", "2026/12/31/2.jpg"), pair("cams/side/", "1.jpg")]);
        assert!(steps < 10, "{steps}");
    }

    #[test]
    fn folder_of_videos_is_found() {
        let keys = ["both/1.mp4", "both/2.jpg", "both/3.mp4", "clips/1.mov", "clips/2.mov", "code/main.ts"];
        let (found, _) = found(&keys.map(|key| format!("cams/{key}")), 50);
        assert_eq!(found, [pair("cams/both/", "2.jpg"), pair("cams/clips/", "2.mov")]);
    }

    #[test]
    fn a_large_folder_takes_few_steps() {
        let (found, steps) = found(&samples::minutes("cams/front/", 1..=28), 50);
        assert_eq!(found.len(), 1);
        assert!(steps < 60, "{steps}");
    }
}
