//! Recognizes a camera whose clock is so far behind that its new pictures are listed under a past day.
//!
//! Old times alone prove nothing, because a *backlog* (pictures that are uploaded late) has them too. The
//! times must also advance at the pace of the arrivals. A backlog on a slow link can even do that, so one
//! more fact is needed: the times have jumped back, the names contradict them, or no backlog is that old.

use node::access::security::caller::{Caller, ProvenIdentity};
use replica::state::{self, CAMERA_BUCKET, CaptureTime, IndexEntry, Picture, PictureList, camera_of};
use serde::Serialize;
use storage::StateStore;

use super::{
    DisplayTime, Folder,
    index::{self, PictureSearch, is_same_pace},
    newest::EXAMINED_MAX,
};
use crate::{error::Result, principal::Principal, view::View};

const DAY_MS: u64 = 86_400_000;
/// How far a correct clock can appear to be behind, because of a time zone or the end of summer time.
const BEHIND_MAX_MS: u64 = DAY_MS;
/// The longest time for which a camera is assumed to keep a picture before it sends it.
const BACKLOG_MAX_MS: u64 = 365 * DAY_MS;

/// The finding that a camera's clock is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct WrongClock {
    /// The time under which the camera's newest picture is listed.
    pub time: DisplayTime,
}

/// Checks the clock of the camera with this folder. Returns `None` if the clock seems right, if the folder is
/// not a camera's, or if the index cannot answer, as for a principal that may read only a part of the folder.
pub fn wrong_clock(view: View<'_>, folder: &str) -> Result<Option<WrongClock>> {
    let is_camera = matches!(Vec::from_iter(folder.split('/'))[..], [CAMERA_BUCKET, _, ""]);
    if !is_camera || !index::covers(view, &Folder::open(view, folder.as_bytes())?)? {
        return Ok(None);
    }

    let search = PictureSearch { view, is_wanted: &|_, _| true, examined_max: EXAMINED_MAX };
    let Some((picture, file)) = search.in_folder(folder.as_bytes())?.newest else { return Ok(None) };
    let Some(time) = file.time else { return Ok(None) };
    let listed_ms = time.as_utc_ms();
    if gap_ms(listed_ms, picture.written.ms) <= BEHIND_MAX_MS {
        return Ok(None);
    }

    // The newest picture is listed too far in the past. Find out whether a backlog explains that.
    let camera = camera_of(file.key.as_bytes());
    let list =
        if picture.taken == CaptureTime::Unknown { PictureList::Undated } else { PictureList::Arrivals };
    let keeps_pace = |earlier: &IndexEntry, later: &IndexEntry| stays_behind(view, earlier, later);
    let is_wrong = search.in_camera(camera)?.is_set_back
        || cannot_be_backlog(&picture, listed_ms)
            && search.last_at_pace(camera, list, 0, &keeps_pace)?.is_some();

    Ok(is_wrong.then_some(WrongClock { time }))
}

/// Like [`wrong_clock`], for the node's own checks, which may read everything.
pub fn wrong_clock_in_state(state: &dyn StateStore, folder: &str) -> Result<Option<WrongClock>> {
    let principal = Principal::Caller(Caller { remote: None, proven: ProvenIdentity::Open });
    wrong_clock(View { state, blobs: None, principal: &principal }, folder)
}

/// Returns whether a late upload cannot explain that the picture is listed at `listed_ms`.
fn cannot_be_backlog(picture: &Picture, listed_ms: i64) -> bool {
    // In this case a board or `capture` has named the picture, and only its EXIF time is from the camera.
    let has_later_name =
        matches!(picture.taken, CaptureTime::Utc(ms) if gap_ms(listed_ms, ms) > BEHIND_MAX_MS);
    has_later_name || picture.written.is_certain && gap_ms(listed_ms, picture.written.ms) > BACKLOG_MAX_MS
}

/// Returns whether two pictures are listed about equally far in the past, the later one by more than
/// `BEHIND_MAX_MS`.
fn stays_behind(view: View<'_>, earlier: &IndexEntry, later: &IndexEntry) -> Result<bool> {
    let Some(from) = state::media(view.state, &earlier.key)? else { return Ok(false) };
    let Some(to) = state::media(view.state, &later.key)? else { return Ok(false) };
    let advance_ms = to.time.ms().saturating_sub(from.time.ms()).try_into().unwrap_or(0);
    Ok(gap_ms(to.time.ms(), later.picture.written.ms) > BEHIND_MAX_MS
        && is_same_pace(advance_ms, &earlier.picture, &later.picture))
}

/// Returns how far `listed_ms` lies before `later_ms`; 0 if it lies after.
fn gap_ms(listed_ms: i64, later_ms: u64) -> u64 {
    later_ms.saturating_add_signed(listed_ms.saturating_neg())
}

#[cfg(test)]
mod tests {
    use replica::{
        Condition, Key, LEVEL, Metadata, Operation, Value, WallTime,
        state::{AccessRole, EXIF_TIME},
    };

    use super::*;
    use crate::{
        fixture::Fixture,
        gallery::{albums, datetime},
    };

    /// 2026-12-20T09:38:12Z
    const NOW_S: i64 = 1_797_759_492;
    const DAY_S: i64 = 86_400;

    /// Formats a time. All times in these tests are seconds after `NOW_S`.
    fn text(seconds: i64) -> String {
        datetime::text(datetime::of_unix(NOW_S + seconds).unwrap())
    }

    fn write(fixture: &Fixture, name: String, written_s: i64, exif: Option<String>) {
        let mut metadata =
            Metadata::written(WallTime { ms: (NOW_S + written_s) as u64 * 1_000, is_certain: true });
        metadata.set_header(EXIF_TIME, exif);
        let key = Key::new(name).unwrap();
        let value = Value::Inline(b"GIF89a".to_vec());
        fixture.apply([Operation::Store {
            key,
            value,
            condition: Condition::Always,
            metadata,
            in_bucket: false,
        }]);
    }

    /// Creates a state with pictures in `folder`. Each pair says when a picture is written, and how far the
    /// time in its name is behind.
    fn with_pictures(folder: &str, pictures: &[(i64, i64)]) -> Fixture {
        let fixture = Fixture::applying([Operation::Level(LEVEL)]);
        for (written_s, behind_s) in pictures {
            write(&fixture, format!("{folder}{}.jpg", text(written_s - behind_s)), *written_s, None);
        }
        fixture
    }

    fn is_wrong(pictures: &[(i64, i64)]) -> bool {
        wrong_clock_in_state(with_pictures("cams/a/", pictures).view().state, "cams/a/").unwrap().is_some()
    }

    #[test]
    fn clock_is_wrong_from_its_second_picture_until_it_is_set() {
        let far = DAY_S + 1;
        let pictures = [(0, 0), (60, far), (120, far), (150, far + 999), (180, 0)];
        assert_eq!(
            [1, 2, 3, 4, 5].map(|count| is_wrong(&pictures[..count])),
            [false, false, true, true, false]
        );

        for behind_s in [3_600, DAY_S] {
            assert!(!is_wrong(&[(0, 0), (60, behind_s), (120, behind_s)]));
        }
    }

    #[test]
    fn backlog_is_no_wrong_clock() {
        let week = 7 * DAY_S;
        let backlog =
            |pause_s: i64| (1..99).map(move |number| (number * pause_s, week + number * (pause_s - 60)));

        for pause_s in [2, 60, 90] {
            assert!(
                !is_wrong(&Vec::from_iter([(-week, 0)].into_iter().chain(backlog(pause_s)))),
                "oldest first"
            );
            let mixed = backlog(pause_s).flat_map(|old| [(old.0 - 1, 0), old]);
            assert!(!is_wrong(&Vec::from_iter(mixed)), "between new pictures");
        }
        assert!(!is_wrong(&Vec::from_iter([(0, 0)].into_iter().chain(backlog(2)))), "after a new picture");
    }

    #[test]
    fn clock_that_was_never_right_must_be_a_year_behind() {
        let year = BACKLOG_MAX_MS as i64 / 1_000;
        assert!(is_wrong(&[(0, year + 1), (60, year + 1)]));
        assert!(!is_wrong(&[(0, year), (60, year)]));
        assert!(!is_wrong(&[(0, 3 * year), (60, 2 * year)]), "an archive is uploaded");
    }

    #[test]
    fn exif_time_counts_because_the_page_goes_by_it() {
        // The second one is in the year 2000, which `latest` takes for no time.
        for (has_name, behind_s) in [(true, 9 * DAY_S), (false, 9_800 * DAY_S)] {
            let fixture = with_pictures("cams/a/", &[]);
            for at_s in [0, 60] {
                let stem = if has_name { text(at_s) + "Z" } else { at_s.to_string() };
                write(&fixture, format!("cams/a/{stem}.jpg"), at_s, Some(text(at_s - behind_s)));
            }

            let clock = wrong_clock(fixture.view(), "cams/a/").unwrap().unwrap();
            assert_eq!(clock.time.to_string(), text(60 - behind_s));
        }
    }

    #[test]
    fn tile_has_both_times_for_those_who_may_read_the_camera() {
        let pictures = [(0, 0), (60, 9 * DAY_S), (120, 9 * DAY_S)];
        let fixture = with_pictures("cams/a/4K01/", &pictures);
        let tile = albums(fixture.view(), b"cams/", b"", 9).unwrap().albums.remove(0);
        assert_eq!(tile.wrong_clock.unwrap().time.to_string(), text(120 - 9 * DAY_S));
        assert_eq!(tile.newest.time.unwrap().to_string(), text(120) + "Z");

        let restricted = fixture.with_access_key(AccessRole::Read, "cams/a/other/");
        assert_eq!(wrong_clock(restricted.view(), "cams/a/").unwrap(), None);
        assert_eq!(wrong_clock(with_pictures("cams/", &pictures).view(), "cams/").unwrap(), None);
    }
}
