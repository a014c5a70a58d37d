//! Files appear where the page says, the user keeps their place, and everything fits the screen.

use std::fs;

use e2e::browser::{Browser, DESKTOP, PHONE, Screen, keys};
use e2e::photos::photo;
use serde_json::json;

use super::camera_fixture::{CameraFixture, WATCH, picture};
use super::day::TOP;
use super::faults::{inject, is_held, release};
use super::session::{COUNTS, logged_in, screenshots};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn the_dialog_says_where_files_will_appear() {
    let fixture = CameraFixture::with("pictures-album-names", [600]).await;
    let browser = &fixture.browser;
    let file = [fixture.cluster.path().join("tree.png")];
    fs::write(&file[0], picture(1)).unwrap();
    browser.has("button", "Upload").await;
    browser.choose("#files", &file).await;

    for (name, reason) in [("#recycle", "are not shown"), ("a//b", "cannot have this name"), (" ", "cannot")]
    {
        browser.fill("#album-name", name).await;
        browser.press(keys::ENTER).await;
        browser.has("dialog[open] .problem", reason).await;
    }

    // A press that comes before the remark does not count.
    inject(browser, "/-/album", &["hold"]).await;
    browser.fill("#album-name", "2026-12-24").await;
    browser.press(keys::ENTER).await;
    is_held(browser).await;
    release(browser).await;
    browser.has("dialog[open]", "will appear in photos, and get no album of their own").await;
    browser.screenshot(&screenshots().join("phone-album-name.png")).await;
    assert_eq!(browser.run(COUNTS, &[json!("#uploads li"), json!(0)]).await, true);

    browser.click("dialog button", "Upload").await;
    browser.has("ul[aria-label=Albums] h2", "photos").await;
    assert_eq!(fixture.endpoint.list("photos", "").await.unwrap(), ["2026-12-24/tree.png"]);

    fixture.open_day("").await;
    browser.click(".list-tools button", "Select").await;
    browser.click("[data-key] a", "").await;
    browser.click(".selection button", "Move").await;
    browser.fill("#album-name", "@eaDir").await;
    browser.has("dialog[open] .problem", "are not shown").await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_reload_keeps_the_place_in_a_list_and_in_a_time_lapse() {
    /// Tiles get their height from their pictures, so a place is exact to half a tile.
    const IS_AT: &str = "
        const top = document.querySelector(arguments[0])?.getBoundingClientRect().top;
        return Math.abs(top - arguments[1] * innerHeight) < 50;
    ";

    let fixture = CameraFixture::with("pictures-reload", 600..900).await;
    let browser = &fixture.browser;
    let tile = json!(format!("[data-key='{}'] a", fixture.key(700)));
    fixture.open_day("").await;
    let scroll = "scrollTo(0, document.body.scrollHeight); return !!document.querySelector(arguments[0])";
    browser.wait_until("the list has been read that far", scroll, std::slice::from_ref(&tile)).await;
    browser.run("document.querySelector(arguments[0]).scrollIntoView()", std::slice::from_ref(&tile)).await;
    let top = browser.run(TOP, std::slice::from_ref(&tile)).await;

    fixture.put(&fixture.key(1_000), picture(1_000)).await;
    browser.reload().await;
    browser.wait_until("the picture is where it was", IS_AT, &[tile, top]).await;

    fixture.open_day("&lapse=play").await;
    browser.run(WATCH, &[]).await;
    let reached = *fixture.seen_until(620).await.last().unwrap();
    browser.reload().await;
    browser.run(WATCH, &[]).await;
    let seen = fixture.seen_until(reached + 10).await;
    assert!(seen[0] >= reached, "{seen:?}");
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn enlarging_keeps_the_original_and_the_mouse_pans() {
    const IS_ORIGINAL: &str = "return document.querySelector('figure img').naturalWidth === 2400";
    const SCROLLED: &str =
        "const stage = document.querySelector('.stage'); return [stage.scrollLeft, stage.scrollTop]";

    let fixture = CameraFixture::with("pictures-enlarge", [600]).await;
    fixture.put("cams/door/large.jpg", photo(2400, 1800)).await;
    let desktop = Browser::open(fixture.cluster.path(), DESKTOP).await;
    logged_in(&desktop, &fixture.endpoint).await;
    desktop.go(&format!("http://{}/?file=cams/door/large.jpg", fixture.endpoint.address)).await;
    desktop.click("button", "Show original").await;
    desktop.wait_until("the original is shown", IS_ORIGINAL, &[]).await;
    desktop.click("button", "Enlarge").await;
    assert_eq!(desktop.run(IS_ORIGINAL, &[]).await, true);

    let scrolled = async || serde_json::from_value::<[f64; 2]>(desktop.run(SCROLLED, &[]).await).unwrap();
    let [left, top] = scrolled().await;
    desktop.drag_mouse([600, 400], [550, 320]).await;
    assert_eq!(scrolled().await, [left + 50.0, top + 80.0]);
    assert_eq!(desktop.errors().await, [""; 0]);
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_day_of_clips_plays_and_seeking_is_no_swipe() {
    const RECORD_PLAYED: &str = "window.played = []; addEventListener('ended', ({ target }) => played.push(target.src.slice(-13, -8)), true);";
    const EDGES: &str = "const { top, bottom } = document.querySelector('video').getBoundingClientRect(); return [top, bottom]";

    let fixture = CameraFixture::with("pictures-clips", [600]).await;
    let browser = &fixture.browser;
    let clip = fixture.clip().await;
    for minute in [600, 700, 800] {
        fixture.put(&fixture.key(minute).replace("door", "yard").replace("png", "webm"), clip.clone()).await;
    }

    fixture.open(&format!("folder=cams/yard/&day={}", fixture.day)).await;
    browser.run(RECORD_PLAYED, &[]).await;
    browser.click("a", "Play the day").await;
    browser.wait_until("all have played", "return played.join() === '10-00,11-40,13-20'", &[]).await;

    let [top, bottom]: [f64; 2] = serde_json::from_value(browser.run(EDGES, &[]).await).unwrap();
    browser.swipe([100.0, bottom - 20.0], [300.0, bottom - 20.0]).await;
    browser.has("h1", "13:20:00").await;
    browser.swipe([100.0, top + 20.0], [300.0, top + 20.0]).await;
    browser.has("[data-mode=resting] h1", "11:40:00").await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_narrow_phone_has_room_for_everything() {
    const NARROW: Screen = Screen { name: "narrow", width: 320, height: 568, ..PHONE };
    const WIDTH: &str = "return document.documentElement.scrollWidth";
    const SMALLEST_SIDE: &str = "
        const boxes = [...document.querySelectorAll('.hours a')].map((link) => link.getBoundingClientRect());
        return Math.min(...boxes.flatMap(({ width, height }) => [width, height]));
    ";

    let fixture = CameraFixture::with("pictures-narrow", [600]).await;
    fixture.open_day("").await;
    fixture.browser.has(".hours a", "10:00").await;
    assert!(fixture.browser.run(SMALLEST_SIDE, &[]).await.as_f64().unwrap() >= 44.0);
    fixture.browser.screenshot(&screenshots().join("phone-hours.png")).await;

    fixture.cluster.bucket("documents-of-the-family").await;
    fixture.put("documents-of-the-family/one", vec![1]).await;
    fixture.put(&fixture.key(600), vec![0; 123_456]).await;
    fixture.cluster.cli(&["bucket", "set", "cams", "--max", "20GiB", "--yes"], 0);
    let narrow = Browser::open(fixture.cluster.path(), NARROW).await;
    logged_in(&narrow, &fixture.endpoint).await;
    narrow.click("nav a", "Cluster").await;
    narrow.has("[data-bucket=cams]", "At most 20.0 GiB").await;
    narrow.has("[data-bucket^=documents]", "1 byte\n").await;
    narrow.screenshot(&screenshots().join("narrow-cluster.png")).await;
    assert_eq!(narrow.run(WIDTH, &[]).await, NARROW.width);
    fixture.ends().await;
}
