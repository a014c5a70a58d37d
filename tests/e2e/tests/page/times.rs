//! The web page in a real browser: the ages and the times of pictures are right in every zone and season.

use std::time::{Duration, SystemTime};

use e2e::browser::{DESKTOP, PHONE, keys};
use e2e::eventually;
use e2e::web::utc;
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::macros::datetime;

use super::tiles::Board;
use crate::pictures::archives::entries;
use crate::pictures::png::view;

const HOUR: Duration = Duration::from_secs(3_600);
const WAIT_LIMIT_S: u64 = 20;
/// The seconds from the epoch of movie headers to the Unix epoch.
const FROM_1904_TO_1970_S: i64 = 2_082_844_800;
const MTIME: &str = "x-amz-meta-mtime";

/// Sets the page's clock ahead by this many hours, and makes the page catch up.
const PASS_HOURS: &str = "
    const ms = arguments[0] * 36e5;
    window.Date = class extends Date {
        constructor(...given) { super(...(given.length ? given : [new.target.now()])); }
        static now() { return super.now() + ms; }
    };
    document.dispatchEvent(new Event('visibilitychange'));
";
/// Returns the headings of an album and the time of day below each file, from the top.
const HEADINGS_AND_TIMES: &str = r"
    const texts = [...document.querySelectorAll('.view h2, [data-key] .label')].map(({ textContent }) => textContent);
    return texts.map((text) => text.match(/\d\d:\d\d|\d+ [A-Z]\w+/)[0]).join(', ');
";
const VISIBLE_HEADINGS: &str = "return [...document.querySelectorAll('.view h2')].filter((heading) => heading.checkVisibility()).length;";

/// Returns an MP4 file without frames, whose movie header has this time.
fn video(time: OffsetDateTime) -> Vec<u8> {
    let seconds = (time.unix_timestamp() + FROM_1904_TO_1970_S) as u32;
    [&b"\0\0\0\x0cftypisom\0\0\0\x1cmoov\0\0\0\x14mvhd\0\0\0\0"[..], &seconds.to_be_bytes(), &[0; 1_000]]
        .concat()
}

impl Board {
    async fn put_modified_at(&self, key: &str, time: OffsetDateTime) {
        let request = self.endpoint.request("PUT", key).header(MTIME, &time.unix_timestamp().to_string());
        self.endpoint.send(request.body(view(20, 40))).await.unwrap().expect("200");
    }

    async fn lists(&self, expected: &str) {
        let listed = || self.browser.run(HEADINGS_AND_TIMES, &[]);
        eventually(WAIT_LIMIT_S, expected, listed, |listed| listed == expected).await;
    }

    /// Moves the only file of the album `from` to the new album `to`, and opens that.
    async fn moves(&self, from: &str, to: &str) {
        self.open(&format!("folder=photos/{from}/")).await;
        self.browser.has("[data-key] a", "").await;
        self.browser.click(".list-tools button", "Select").await;
        self.browser.click("[data-key] a", "").await;
        self.browser.click(".selection button", "Move").await;
        self.browser.fill("dialog[open] input", to).await;
        self.browser.press(keys::ENTER).await;
        self.browser.shows("Moved 1 file").await;
        assert_eq!(self.browser.run(VISIBLE_HEADINGS, &[]).await, json!(0), "no day is left");
        self.open(&format!("folder=photos/{to}/")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn fresh_picture_has_its_age_in_every_zone() {
    let board = Board::start("page-times-age", PHONE).await;
    let now = SystemTime::now();
    for camera in ["berlin", "utc", "late", "old"] {
        board.add_camera(camera);
    }
    for (folder, time, zone) in [
        ("cams/berlin", now + HOUR, ""),
        ("cams/utc", now, ""),
        ("cams/late", now - 3 * HOUR, "Z"),
        ("cams/old", now - 15 * HOUR, ""),
        ("cams/album", now, ""),
    ] {
        board.put(&format!("{folder}/{}{zone}.png", utc(time).replace(':', "-")), view(12, 0)).await;
    }

    // Neither zone has summer time. Tokyo is 9 hours ahead of UTC, and Panama 5 behind.
    for (zone, hours_later, fresh, late, old, album) in [
        ("Asia/Tokyo", 0, "just now", "3 hours ago", "1 day ago", "9 hours ago"),
        ("America/Panama", 6, "6 hours ago", "9 hours ago", "16 hours ago", "1 hour ago"),
    ] {
        board.browser.set_time_zone(zone).await;
        board.open("").await;
        board.browser.has("[data-camera] time", "").await;
        board.browser.run(PASS_HOURS, &[json!(hours_later)]).await;

        for (camera, age) in [("berlin", fresh), ("utc", fresh), ("late", late), ("old", old)] {
            board.browser.has(&format!("[data-camera={camera}] time"), age).await;
        }
        board.browser.has(".albums time", album).await;
    }
    board.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn order_headings_labels_and_zip_agree() {
    let board = Board::start("page-times-album", DESKTOP).await;
    for time in ["0118_233000", "0718_140000", "0718_150000", "0718_235000", "0719_001000"] {
        board.put(&format!("photos/trip/2026{time}.png"), view(14, 0)).await;
    }
    // One video is from Berlin, and one from New York.
    board.put("photos/trip/VID_20260718_143200.mp4", video(datetime!(2026-07-18 12:32 UTC))).await;
    board.put("photos/trip/VID_20260718_213000.mp4", video(datetime!(2026-07-19 01:31:07 UTC))).await;
    // These have only a time in UTC. Whenever the test runs, one of them is from the other season.
    board.put_modified_at("photos/trip/summer.png", datetime!(2026-07-18 22:20 UTC)).await;
    board.put_modified_at("photos/trip/winter.png", datetime!(2026-01-18 22:20 UTC)).await;

    board.browser.set_time_zone("America/New_York").await;
    board.open("folder=photos/trip/").await;
    board
        .lists("19 July, 00:10, 18 July, 23:50, 21:30, 18:20, 15:00, 14:32, 14:00, 18 January, 23:30, 17:20")
        .await;

    board.browser.set_time_zone("Europe/Berlin").await;
    board.open("folder=photos/trip/").await;
    board
        .lists("19 July, 00:20, 00:10, 18 July, 23:50, 21:30, 15:00, 14:32, 14:00, 18 January, 23:30, 23:20")
        .await;
    board.screenshot("album-of-july").await;

    board.browser.click(".list-tools button", "Download").await;
    let downloaded = async || board.browser.downloaded().pop();
    let archive = eventually(WAIT_LIMIT_S, "it is downloaded", downloaded, Option::is_some).await.unwrap();
    let day_and_time = |entry: &Value| format!("{}. {}:{}", entry[2][2], entry[2][3], entry[2][4]);
    assert_eq!(
        Vec::from_iter(entries(&archive).iter().map(day_and_time)).join(", "),
        "18. 23:20, 18. 23:30, 18. 14:0, 18. 14:32, 18. 15:0, 18. 21:30, 18. 23:50, 19. 0:10, 19. 0:20"
    );

    // The viewer steps in the order of the list.
    for (name, link, neighbour) in [("summer", "Earlier", "00:10:00"), ("winter", "Later", "23:30:00")] {
        board.open(&format!("file=photos/trip/{name}.png")).await;
        board.browser.click("a[href]", link).await;
        board.browser.has("h1", neighbour).await;
    }

    // At 01:00 UTC on this day, Berlin's clocks went from 03:00 back to 02:00.
    board.put("photos/night/20251026_115000.png", view(11, 0)).await;
    board.put_modified_at("photos/night/noon.png", datetime!(2025-10-26 10:40 UTC)).await;
    board.open("folder=photos/night/&day=2025-10-26").await;
    board.lists("11:50, 11:40").await;
    board.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn moving_back_restores_the_time() {
    let board = Board::start("page-times-move", PHONE).await;
    board.browser.set_time_zone("Asia/Tokyo").await;
    board.put_modified_at("photos/Inbox/scan.png", datetime!(2025-07-13 10:15 UTC)).await;

    board.moves("Inbox", "2025-12-20 Trip").await;
    board.lists("20 December, 00:00").await;
    board.moves("2025-12-20 Trip", "Inbox").await;
    board.lists("13 July, 19:15").await;
    board.ends().await;
}
