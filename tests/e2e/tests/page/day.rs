//! A camera's day on a phone, with real touch events: the row of hours, dragging, and the time lapse.

use std::fs;
use std::process::Command;

use e2e::browser::keys;
use e2e::{fetched, required};
use serde_json::{Value, json};

use super::camera_fixture::{CameraFixture, WATCH, picture};
use super::lists::OVERRIDE;
use super::session::{ALL_SHOWN, COUNTS, screenshots};

const IS_AT_THE_SLIDER: &str = "return seen.at(-1) === document.querySelector('.track input').valueAsNumber;";
pub const HAS_HOURS: &str = "return [...document.querySelectorAll('.hours [href]')].map(({ text }) => text).join(' ') === arguments[0];";
pub const TOP: &str =
    "return document.querySelector(arguments[0]).getBoundingClientRect().top / innerHeight;";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn four_taps_play_every_picture_of_an_hour() {
    const IS_AFTERNOON_IN_REACH: &str = "
        return [...document.querySelectorAll('.hours [href]')].slice(12).filter((link) => {
            const { left, top, width, height } = link.getBoundingClientRect();
            return Math.min(width, height) >= 24 && document.elementFromPoint(left + width / 2, top + height / 2) === link;
        }).length === 12;
    ";

    let fixture = CameraFixture::with("pictures-four-taps", 0..1_440).await;
    let browser = &fixture.browser;
    browser.run(WATCH, &[]).await;
    browser.wait_until("the tile has its size", ALL_SHOWN, &[json!(".newest img"), json!(1)]).await;

    browser.tap("h2 a", "door").await;
    browser.tap(".days a", "Yesterday").await;
    browser.wait_until("every afternoon hour is a tap away", IS_AFTERNOON_IN_REACH, &[]).await;
    browser.tap(".hours [href]", "15:00").await;
    browser.has("[data-key]", "15:59:00").await;
    assert_eq!(browser.run("return document.title", &[]).await, "Yesterday, door – rusty-kv");
    assert!(browser.run(TOP, &[json!("[data-key]")]).await.as_f64().unwrap() < 1.0 / 3.0);
    browser.screenshot(&screenshots().join("phone-hours.png")).await;

    browser.tap("a", "Play from 15:00").await;
    assert_eq!(fixture.seen_until(960).await[..60], Vec::from_iter(900..960));
    browser.tap(".stage", "").await;
    fixture.rests_at("Yesterday").await;

    // While a finger drags the slider, the viewer shows tiles. Only lifting it requests a sharp picture.
    browser.asked().await;
    browser.drag(".track", &[0.1, 0.2, 0.3, 0.4]).await;
    browser.has("[data-mode=dragging] h1", "Yesterday, 09:").await;
    browser.wait_until("the picture is that under the finger", IS_AT_THE_SLIDER, &[]).await;
    let asked = browser.asked().await;
    // A poll for new pictures may fall into this time.
    let reads_names = |url: &str| url.contains("/-/day") && !url.contains("T23%3A59");
    assert!(!asked.iter().any(|url| url.contains("size=") || reads_names(url)), "{asked:?}");
    browser.lift().await;
    fixture.rests_at("Yesterday, 09:").await;

    browser.tap(".hours [href]", "12:00").await;
    fixture.rests_at("12:00:00").await;
    for (element, path, time) in
        [(".strip", [0.5, 0.4, 0.36], "12:03:00"), (".stage", [0.8, 0.6, 0.4], "12:04:00")]
    {
        browser.drag(element, &path).await;
        browser.lift().await;
        fixture.rests_at(time).await;
    }
    browser.reload().await;
    fixture.rests_at("12:04:00").await;

    browser.tap("button", "Enlarge").await;
    browser.has(".zoomed img[src*='size=1920']", "").await;
    let can_pan = "return document.querySelector('.stage').scrollLeft > 0";
    assert_eq!(browser.run(can_pan, &[]).await, true);
    browser.press(keys::ESCAPE).await;
    browser.has(".day [data-key] a:focus", "12:04:00").await;

    // A link as an earlier version wrote it. The row of hours stays in view, and follows the list's
    // scrolling.
    fixture.open_day("&until=09:30").await;
    browser.has("[data-key]:first-child", "09:30:00").await;
    let scroll = "document.querySelector('[data-key*=_08-45]').scrollIntoView(); return !!document.querySelector('.play[href$=\"hour=8\"]');";
    browser.wait_until("the hour before is chosen", scroll, &[]).await;
    assert_eq!(browser.run(TOP, &[json!(".hours")]).await, 0);
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn the_time_lapse_says_what_it_leaves_out() {
    /// Makes the listing of the whole day endless, and leaves the listings of single hours unchanged.
    const OVERFILL: &str = "
        const real = fetch;
        window.pages = 0;
        window.fetch = async (url, options) => {
            if (!/since=[^&]*T00.*most=500/.test(url)) return real(url, options);
            pages++;
            return Response.json({ entries: Array(500).fill({ key: 'other' }), next: '00' });
        };
    ";

    let minutes = Vec::from_iter((590..610).chain(840..855));
    let fixture = CameraFixture::with("pictures-left-out", minutes.clone()).await;
    let browser = &fixture.browser;
    for name in ["09-55-30.png", "10-05-30.mp4"] {
        let key = format!("cams/door/{}_{name}", fixture.day);
        fixture.endpoint.put(&key, picture(0)[..20].to_vec()).await.unwrap().expect("200");
    }

    for is_overfull in [true, false] {
        fixture.open_day("").await;
        browser.wait_until("the hours with pictures are links", HAS_HOURS, &[json!("9 10 14")]).await;
        browser.run(WATCH, &[]).await;
        if is_overfull {
            browser.run(OVERFILL, &[]).await;
        }

        browser.tap("a", "Play the day").await;
        assert_eq!(fixture.seen_until(854).await, minutes);
        fixture.rests_at("14:14:00").await;
        browser.has(".omissions", "Left out: 1 video and 1 picture that cannot be shown.").await;
        if is_overfull {
            browser.has(".omissions", "the slider covers one hour").await;
            assert_eq!(browser.run("return pages", &[]).await, 20);
        }
    }

    browser.run("document.querySelector('.player select').focus()", &[]).await;
    browser.press("12").await;
    browser.has(".omissions", "This speed shows 1 picture in 4.").await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn the_buttons_act_on_the_picture_that_is_shown() {
    /// Makes the time lapse wait for ever for the picture of 10:02.
    const STALL: &str = "
        const { decode } = Image.prototype;
        Image.prototype.decode = function () {
            return this.src.includes('_10-02') ? new Promise(() => {}) : decode.call(this);
        };
    ";

    let fixture = CameraFixture::with("pictures-shown", [600, 602]).await;
    let browser = &fixture.browser;
    let older = "cams/door/20200401090000.png";
    let video = format!("cams/door/{}_10-01-00.mp4", fixture.day);
    fixture.endpoint.put(older, picture(1)).await.unwrap().expect("200");
    fixture.endpoint.put(&video, picture(0)[..20].to_vec()).await.unwrap().expect("200");

    // An old link may name a time after the last picture.
    fixture.open_day("&until=22:30").await;
    browser.run(STALL, &[]).await;
    browser.tap("a", "Play from 22:00").await;
    browser.has(".omissions", "Left out: 1 video.").await;
    browser.has("[data-mode=playing] h1", "10:00:00").await;

    // The time lapse stops when a finger comes down, not when it is lifted.
    for element in [".stage", ".tools"] {
        browser.drag(element, &[0.4, 0.5]).await;
        fixture.rests_at("10:00:00").await;
        browser.lift().await;
        browser.click(".player button", "Play").await;
        browser.has("[data-mode=playing] .omissions", "Left out: 1 video.").await;
    }

    browser.click(".player a", "Earlier").await;
    fixture.rests_at("09:00:00").await;
    let omissions = browser.run("return document.querySelector('.omissions').textContent", &[]).await;
    assert_eq!(omissions, "", "the video belongs to another day");

    fixture.cluster.cli(&["delete", older], 0);
    browser.click(".tools button", "Keep").await;
    browser.has(".report", "Not kept").await;

    browser.click(".tools button", "Delete").await;
    browser.has("dialog", "09:00:00").await;
    browser.run("history.back()", &[]).await;
    browser
        .wait_until("the question has gone with its picture", COUNTS, &[json!("dialog[open]"), json!(0)])
        .await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn requests_and_memory_are_bounded() {
    /// Wants 300 tiles, 10 at a time. Returns the most that were loading at once, and how many are held.
    const LOAD: &str = "
        const { src } = document.querySelector('.newest img');
        const urls = Array.from({ length: 300 }, (_, number) => `${src}#${number}`);
        const { decode } = Image.prototype;
        let open = 0, most = 0, wake;
        Image.prototype.decode = function () {
            most = Math.max(most, ++open);
            return decode.call(this).finally(() => open--);
        };
        const frames = new (await import('/-/page/frames.js')).Frames(() => wake());
        for (const [at, url] of urls.entries()) {
            frames.want(urls.slice(at, at + 10));
            while (!frames.get(url)) await new Promise((resolve) => (wake = resolve));
        }
        return [most, urls.filter((url) => frames.get(url)).length];
    ";

    let fixture = CameraFixture::with("pictures-frames", [600]).await;
    fixture.browser.has(".newest img", "").await;
    assert_eq!(fixture.browser.run(LOAD, &[]).await, json!([4, 200]));

    let hours = async |count: usize, key| {
        let request = fixture.endpoint.request("GET", "-/hours").query("in", "cams/door/");
        let request = (0..count).fold(request, |request, _| request.query("at", "2020-01-01T00:00:00+00:00"));
        request.with_password(key).send().await.unwrap().status
    };
    let outsider = fixture.cluster.access_key("outsider", &["--prefix", "cams/yard/"]).await;
    assert_eq!(hours(25, &fixture.endpoint.key).await, 200);
    assert_eq!(hours(26, &fixture.endpoint.key).await, 400);
    assert_eq!(hours(1, &outsider).await, 403);
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_wrong_clock_leads_to_its_pictures() {
    let fixture = CameraFixture::with("pictures-page-clock", [600]).await;
    let browser = &fixture.browser;
    fixture.endpoint.put("cams/door/20200401100103.png", picture(1)).await.unwrap().expect("200");

    // Fake the node's response, because the node needs a minute of uploads to detect a wrong clock.
    let clock = json!({ "time": "2020-04-01T10:01:03" });
    let mut start: Value = browser.run("return (await fetch('/-/cameras')).json()", &[]).await;
    start["cameras"][0]["wrong_clock"] = clock.clone();
    browser.run(OVERRIDE, &[json!("/-/cameras"), start]).await;

    browser.click("nav a", "Pictures").await;
    browser.has("[data-camera=door]", "clock is wrong").await;
    browser.screenshot(&screenshots().join("phone-wrong-clock.png")).await;
    browser.click("h2 a", "door").await;
    browser.has(".day [data-key]", "10:01:03").await;

    for (call, link) in [("/-/day", "Day after"), ("/-/days", "All days")] {
        browser.run(OVERRIDE, &[json!(call), json!({ "wrong_clock": clock })]).await;
        browser.click("a[href]", link).await;
        browser.click(".notice a", "1 April 2020").await;
        browser.has(".day [data-key]", "10:01:03").await;
        browser.wait_until("the notice has done its job", COUNTS, &[json!(".notice"), json!(0)]).await;
    }
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn play_does_not_wait_for_the_names_of_the_whole_day() {
    const HOLD_THE_DAY: &str = "
        const real = fetch;
        const released = new Promise((resolve) => (window.release = resolve));
        window.fetch = async (url, options) => {
            if (/since=[^&]*T00.*most=500/.test(url)) await released;
            return real(url, options);
        };
    ";

    let fixture = CameraFixture::with("pictures-early-play", 600..720).await;
    fixture.open_day("").await;
    fixture.browser.run(WATCH, &[]).await;
    fixture.browser.run(HOLD_THE_DAY, &[]).await;

    fixture.browser.tap("a", "Play the day").await;
    fixture.seen_until(635).await;
    fixture.browser.run("release()", &[]).await;
    assert_eq!(fixture.seen_until(719).await, Vec::from_iter(600..720));
    fixture.browser.has(".track input[max='119']", "").await;
    fixture.rests_at("11:59:00").await;

    // This picture is far down in the day's list, so going back must scroll to it.
    fixture.browser.tap(".hours [href]", "11:00").await;
    fixture.rests_at("11:00:00").await;
    fixture.browser.tap("a", "Back to the list").await;
    fixture.browser.has("[data-key] a:focus", "11:00:00").await;
    let top = fixture.browser.run(TOP, &[json!(":focus")]).await.as_f64().unwrap();
    assert!((0.0..1.0).contains(&top), "{top}");
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn play_below_a_video_plays_that_video() {
    let ffmpeg = required("ffmpeg");
    let fixture = CameraFixture::with("pictures-play-video", [600, 602]).await;
    let clip = fixture.cluster.path().join("clip.webm");
    let arguments = "-v error -nostdin -f lavfi -i testsrc=d=120:s=64x48:r=1 -c:v libvpx";
    assert!(Command::new(ffmpeg).args(arguments.split(' ')).arg(&clip).status().unwrap().success());
    let key = fixture.key(601).replace(".png", ".webm");
    fixture.put(&key, fs::read(clip).unwrap()).await;

    fixture.open(&format!("file={key}")).await;
    for (button, is_paused) in [("Play", false), ("Pause", true)] {
        fixture.browser.click(".player button", button).await;
        let follows = "return document.querySelector('video')?.paused === arguments[0]";
        fixture.browser.wait_until("the video follows the button", follows, &[json!(is_paused)]).await;
    }
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn the_hours_pass_axe_and_keep_the_focus() {
    const VIOLATIONS: &str = "
        const { violations } = await axe.run('.hours', { preload: false });
        return violations.map(({ nodes }) => nodes[0].failureSummary);
    ";

    let axe = fs::read_to_string(fetched("npm/axe/node_modules/axe-core/axe.min.js", "pictures")).unwrap();
    let fixture = CameraFixture::with("pictures-axe", 580..620).await;
    let browser = &fixture.browser;

    for view in ["", "&lapse=paused"] {
        fixture.open_day(view).await;
        browser.has(".hours [href]", "9:00").await;
        browser.run("document.querySelector('.hours [href]').focus()", &[]).await;
        browser.press(&[keys::TAB, keys::ENTER].concat()).await;
        browser.has(".hours [aria-current=true]:focus", "10:00").await;

        browser.run(&axe, &[]).await;
        for is_dark in [false, true] {
            browser.darken(is_dark).await;
            assert_eq!(browser.run(VIOLATIONS, &[]).await, json!([]), "{view} {is_dark}");
        }
    }
    fixture.ends().await;
}
