//! A tab that stays open while files come and go: it catches up, and keeps what the user is looking at.

use std::time::Duration;

use serde_json::json;

use super::camera_fixture::{CameraFixture, picture};
use super::day::{HAS_HOURS, TOP};
use super::session::COUNTS;
use crate::pictures::png::view;

/// Longer than the page's interval between polls.
const A_POLL: Duration = Duration::from_secs(17);
const SET_VISIBILITY: &str = "
    Object.defineProperty(document, 'visibilityState', { value: arguments[0], configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
";
/// Advances the page's clock by a day. The node's clock is unchanged.
const PASS_A_DAY: &str = "
    const Real = Date;
    window.Date = class extends Real {
        constructor(...given) { super(...(given.length ? given : [Real.now() + 864e5])); }
    };
";

impl CameraFixture {
    async fn set_visibility(&self, state: &str) {
        self.browser.run(SET_VISIBILITY, &[json!(state)]).await;
    }

    fn tile(&self, minute: u64) -> String {
        format!("[data-key='{}'] a", self.key(minute))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_day_catches_up_in_place_and_a_hidden_tab_is_silent() {
    let fixture = CameraFixture::with("pictures-open-day", 600..700).await;
    let browser = &fixture.browser;
    fixture.open_day("").await;
    browser.click(".list-tools button", "Select").await;
    browser.run("scrollTo(0, document.body.scrollHeight)", &[]).await;
    browser.click(&fixture.tile(640), "").await;
    browser.has(&fixture.tile(600), "").await;
    let top = async || browser.run(TOP, &[json!(fixture.tile(640))]).await.as_f64().unwrap();

    fixture.set_visibility("hidden").await;
    for minute in 1_320..1_400 {
        fixture.put(&fixture.key(minute), picture(minute)).await;
    }
    fixture.put(&fixture.key(640), view(12, 0)).await;
    fixture.cluster.cli(&["delete", &fixture.key(601)], 0);
    // Discard the requests so far.
    browser.asked().await;
    tokio::time::sleep(A_POLL).await;
    let asked = browser.asked().await;
    assert!(asked.iter().all(|url| url.contains("/-/thumbnail")), "{asked:?}");

    let before = top().await;
    browser.run(PASS_A_DAY, &[]).await;
    fixture.set_visibility("visible").await;
    browser.wait_until("the evening is there", HAS_HOURS, &[json!("10 11 22 23")]).await;
    browser.wait_until("the list is current", COUNTS, &[json!("[data-key]"), json!(179)]).await;
    assert!(!browser.shown().await.contains("Yesterday"));
    assert!((top().await - before).abs() < 0.01, "the list has jumped");

    for (button, outcome) in
        [("Keep", "Kept 0 of 1 file: this file was replaced"), ("Download", ".png was replaced")]
    {
        browser.click(".selection button", button).await;
        browser.has(".selection", outcome).await;
    }

    // A file that somebody else has deleted does not stop the rest.
    for minute in [645, 644] {
        browser.click(&fixture.tile(minute), "").await;
    }
    fixture.cluster.cli(&["delete", &fixture.key(645)], 0);
    browser.click(".selection button", "Delete").await;
    browser.click("dialog button", "Delete").await;
    browser.has(".selection", "Deleted 1 of 3 files").await;

    // The page polls for new pictures on the camera's last day, although that day is not today.
    fixture.put(&fixture.key(1_439), picture(1_439)).await;
    tokio::time::sleep(A_POLL).await;
    browser.has(&fixture.tile(1_439), "").await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn time_goes_on_without_a_connection() {
    const DISCONNECT: &str = "window.fetch = () => Promise.reject(new TypeError('offline'))";
    const NAMES_AN_EARLIER_DAY: &str =
        r"return /No connection since \w{3} \d\d:\d\d/.test(document.querySelector('#trouble').innerText)";
    const LACKS: &str = "return !document.querySelector('#content').innerText.includes(arguments[0])";

    let fixture = CameraFixture::with("pictures-open-offline", 600..640).await;
    let browser = &fixture.browser;
    // A folder with few pictures lists them below headings, and a replaced picture is in the trash.
    fixture.put(&fixture.key(600).replace("/door/", "/yard/"), picture(1)).await;
    fixture.put(&fixture.key(600), picture(1)).await;

    for (query, selector, words) in [
        ("", ".cameras time", "ago"),
        ("folder=cams/door/", ".days .label", "Yesterday"),
        ("folder=cams/yard/", "#content h2", "Yesterday"),
        ("trash", "[data-trashed] time", ""),
    ] {
        fixture.open(query).await;
        browser.has(selector, words).await;
        let before =
            browser.run("return document.querySelector(arguments[0]).innerText", &[json!(selector)]).await;

        browser.run(DISCONNECT, &[]).await;
        browser.has("#trouble", "No connection since").await;
        browser.run(PASS_A_DAY, &[]).await;
        fixture.set_visibility("visible").await;
        browser.wait_until("the label has aged", LACKS, &[before]).await;
        browser.wait_until("the banner keeps its time", NAMES_AN_EARLIER_DAY, &[]).await;
    }
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn every_list_catches_up() {
    let fixture = CameraFixture::with("pictures-open-lists", 600..640).await;
    for (query, before, key, selector, after) in [
        ("folder=cams/door/", "Yesterday", "cams/door/20250302_090000.png", ".days a", "2 Mar"),
        ("folder=cams/door/&order=down", "10-39", "cams/door/z.png", "[data-key]", "z.png"),
        ("folder=cams/yard/", "nothing in here", "cams/yard/20250302_090000.png", "h2", "2 March"),
        ("trash", "The trash is empty", &fixture.key(600), "[data-trashed]", "10-00"),
    ] {
        fixture.open(query).await;
        fixture.browser.shows(before).await;
        fixture.put(key, picture(1)).await;
        fixture.set_visibility("visible").await;
        fixture.browser.has(selector, after).await;
    }

    fixture.open_day("").await;
    fixture.browser.has("[data-key]", "").await;
    fixture.cluster.cli(&["rm", "-r", "cams/", "--yes"], 0);
    fixture.cluster.cli(&["bucket", "delete", "cams"], 0);
    fixture.set_visibility("visible").await;
    fixture.browser.wait_until("no old tile stays", COUNTS, &[json!("[data-key]"), json!(0)]).await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_list_equals_its_source_after_random_changes_and_reads_a_bounded_part() {
    /// Rows are numbers, the highest first. Returns the pages read by a poll, and by a catch-up that is too far behind.
    const EXERCISE: &str = "
        const { descending, grid, PagedList } = await import('/-/page/list.js');
        let seed = 1, pages = 0;
        const random = (below) => (seed = (seed * 48271) % 2147483647) % below;
        let source = Array.from({ length: 600 }, (_, at) => 60_000 - 100 * at);
        const render = (id) => () => Object.assign(document.createElement('li'), { textContent: id });
        const list = new PagedList({}, {
            moreLabel: 'More',
            hasReached: descending,
            async read(from = Infinity) {
                pages++;
                const rest = source.filter((id) => id < from);
                const rows = rest.slice(0, 20).map((id) => ({ id, version: 0, group: grid(`${id >> 12}`), render: render(id) }));
                return { rows, next: rest.length > 20 ? rest[19] : null };
            },
        });
        document.querySelector('main').replaceChildren(list.root);
        const settle = () => new Promise((resolve) => setTimeout(resolve));
        const shown = () => [...list.root.querySelectorAll('li')];
        const refresh = async (isReturn) => {
            pages = 0;
            list.refresh(isReturn);
            await settle();
            if (shown().some((row, at) => row.textContent != source[at])) throw new Error(`wrong rows, seed ${seed}`);
            return pages;
        };
        while (shown().length < 400) await settle(list.root.querySelector('button').click());
        shown()[250].scrollIntoView();
        for (let round = 0; round < 40; round++) {
            const anchor = shown().find((row) => row.getBoundingClientRect().bottom > 0);
            const { top } = anchor.getBoundingClientRect();
            const start = random(70_000), step = 1 + random(2) * random(999);
            const added = Array.from({ length: random(70) }, (_, at) => start + at * step);
            const kept = source.filter((id) => id == anchor.textContent || random(30));
            source = [...new Set([...kept, ...added])].sort((a, b) => b - a);
            await refresh(true);
            if (!anchor.isConnected || Math.abs(anchor.getBoundingClientRect().top - top) > 1) throw new Error(`jump ${round}`);
        }
        const polled = await refresh(false);
        source = [...Array.from({ length: 7_000 }, (_, at) => 900_000 - at), ...source];
        return [polled, await refresh(true)];
    ";

    let fixture = CameraFixture::with("pictures-list-model", [600]).await;
    assert_eq!(fixture.browser.run(EXERCISE, &[]).await, json!([9, 300]));
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn the_viewer_keeps_its_picture_and_says_that_it_was_replaced() {
    let fixture = CameraFixture::with("pictures-open-viewer", 600..640).await;
    let browser = &fixture.browser;
    fixture.open(&format!("file={}", fixture.key(610))).await;
    fixture.rests_at("Yesterday, 10:10:00").await;
    browser.has(".track input[max='39']", "").await;

    fixture.put(&fixture.key(610), view(12, 0)).await;
    fixture.put(&fixture.key(1_320), picture(1_320)).await;
    browser.run(PASS_A_DAY, &[]).await;
    fixture.set_visibility("visible").await;
    browser.wait_until("the evening is there", HAS_HOURS, &[json!("10 22")]).await;
    browser.has(".track input[max='40']", "").await;
    browser.has(".outdated", "has been replaced").await;
    fixture.rests_at("10:10:00").await;
    assert_eq!(browser.run("return document.title.includes('Yesterday')", &[]).await, false);

    for (button, outcome) in [
        ("Keep", "Not kept: this file was replaced"),
        ("Download", "Not downloaded: this file was replaced"),
        ("Show original", "Replaced since"),
    ] {
        browser.click(".viewer :is(a, button)", button).await;
        browser.shows(outcome).await;
    }
    assert!(browser.downloaded().is_empty());

    browser.click("button", "Show the new one").await;
    browser.click("button", "Show original").await;
    browser.has("button", "Original").await;
    browser.click(".tools button", "Keep").await;
    browser.has(".tools a", "Kept").await;
    assert!(fixture.endpoint.get(&format!("kept/{}", fixture.key(610))).await.unwrap().body == view(12, 0));

    fixture.put(&fixture.key(1_321), picture(1_321)).await;
    tokio::time::sleep(A_POLL).await;
    browser.has(".track input[max='41']", "").await;

    fixture.cluster.cli(&["mv", &fixture.key(610), "cams/yard/"], 0);
    browser.click(".tools button", "Delete").await;
    browser.click("dialog button", "Delete").await;
    browser.has(".outdated", "deleted or moved").await;
    fixture.ends().await;
}
