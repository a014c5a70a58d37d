//! The page reports what became of each change, and *Undo* takes back that change and no other.

use std::fs;
use std::path::PathBuf;

use e2e::browser::keys;
use serde_json::json;

use super::camera_fixture::{CameraFixture, picture};
use super::faults::{inject, is_held, release};
use super::session::{COUNTS, screenshots};
use crate::pictures::png::view;

/// Makes the page's pauses between repetitions, and its patience, a hundred times shorter.
const HURRY: &str = "
    const [realTimeout, realNow] = [setTimeout, performance.now.bind(performance)];
    window.setTimeout = (run, ms, ...rest) => realTimeout(run, ms === 1000 ? 10 : ms, ...rest);
    performance.now = () => 100 * realNow();
";

impl CameraFixture {
    async fn begin_selection(&self) {
        self.open_day("").await;
        self.browser.click(".list-tools button", "Select").await;
    }

    async fn select(&self, minutes: impl IntoIterator<Item = u64>) {
        for minute in minutes {
            self.browser.click(&format!("[data-key='{}'] a", self.key(minute)), "").await;
        }
    }

    async fn delete_selected(&self) {
        self.browser.click(".selection button", "Delete").await;
        self.browser.click("dialog button", "Delete").await;
    }

    async fn move_selected(&self, album: &str) {
        self.browser.click(".selection button", "Move").await;
        self.browser.fill("#album-name", album).await;
        self.browser.click("dialog button", "Move").await;
    }

    /// Checks which of the camera's pictures exist.
    async fn assert_left(&self, minutes: impl IntoIterator<Item = u64>) {
        let left: Vec<_> = self.endpoint.list("cams", "").await.unwrap();
        let wanted: Vec<_> =
            minutes.into_iter().map(|minute| self.key(minute).replace("cams/", "")).collect();
        assert_eq!(left, wanted);
    }

    fn local_files(&self, names: &[&str]) -> Vec<PathBuf> {
        let write = |name: &&str| {
            let path = self.cluster.path().join(name);
            fs::write(&path, [picture(1), name.as_bytes().to_vec()].concat()).unwrap();
            path
        };
        names.iter().map(write).collect()
    }

    async fn upload(&self, names: &[&str], album: &str) {
        self.browser.choose("#files", &self.local_files(names)).await;
        self.browser.fill("#album-name", album).await;
        self.browser.click("dialog button", "Upload").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn undo_takes_back_the_change_beside_it() {
    let fixture = CameraFixture::with("pictures-undo", 600..608).await;
    let browser = &fixture.browser;
    // A value above 64 KiB, and one that the album has already.
    fixture.put(&fixture.key(602), view(12, 0)).await;
    fixture.cluster.bucket("photos").await;
    let duplicate = fixture.key(603).replace("cams/door/", "best/");
    fixture.put(&format!("photos/{duplicate}"), picture(603)).await;

    fixture.begin_selection().await;
    fixture.select([600, 601]).await;
    fixture.delete_selected().await;
    browser.has(".selection", "Deleted 2 files.").await;
    fixture.select([602, 603]).await;
    fixture.move_selected("best").await;
    browser.has(".selection", "Moved 2 files.").await;
    browser.screenshot(&screenshots().join("phone-moved.png")).await;
    fixture.assert_left(604..608).await;

    browser.click(".selection button", "Undo").await;
    browser.has("#undo", "Moved back 2 files.").await;
    fixture.assert_left(602..608).await;
    assert_eq!(fixture.endpoint.list("photos", "").await.unwrap(), [duplicate]);
    browser.wait_until("they are listed again", COUNTS, &[json!("[data-key]"), json!(6)]).await;

    // A second try continues the first.
    browser.click(".list-tools button", "Select").await;
    fixture.select(603..608).await;
    inject(browser, "/-/move-to-trash", &["pass", "pass", "pass", "refuse", "pass"]).await;
    fixture.delete_selected().await;
    browser.has(".selection", "Deleted 3 of 5 files: the disk is full.").await;
    fixture.delete_selected().await;
    browser.has(".selection", "Deleted 5 files.").await;
    browser.click(".selection button", "Undo").await;
    browser.has("#undo", "Restored 5 files.").await;
    fixture.assert_left(602..608).await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_lost_reply_is_found_out_or_called_unknown() {
    let fixture = CameraFixture::with("pictures-lost-reply", 600..604).await;
    let browser = &fixture.browser;

    fixture.begin_selection().await;
    fixture.select([600, 601]).await;
    inject(browser, "/-/move", &["lose-reply", "pass"]).await;
    fixture.move_selected("best").await;
    browser.has(".selection", "Moved 2 files.").await;

    browser.run(HURRY, &[]).await;
    fixture.select([602, 603]).await;
    inject(browser, "/-/move-to-trash", &["lose-reply", "lose-request"]).await;
    fixture.delete_selected().await;
    browser.has(".selection", "Deleted 0 of 2 files: there is no connection. It is unknown whether").await;
    browser.screenshot(&screenshots().join("phone-unknown.png")).await;
    fixture.assert_left([602]).await;
    browser.click(".selection button", "Undo").await;
    browser.has("#undo", "Restored 1 file.").await;
    fixture.assert_left([602, 603]).await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn reports_and_undo_hold_amid_random_faults() {
    /// Deletes or moves all files of the camera, in up to three tries, and presses *Undo* until it is done.
    const EXERCISE: &str = r"
        const { runChange } = await import('/-/page/changes.js');
        const { deleteStep, moveStep } = await import('/-/page/steps.js');
        let seed = arguments[0];
        const random = (below) => (seed = (seed * 48271 + 11) % 2147483647) % below;
        const KINDS = ['pass', 'pass', 'pass', 'lose-request', 'lose-reply', 'refuse'];
        const disturb = () => {
            for (const path of ['/-/move', '/-/prepare-move', '/-/move-to-trash', '/-/restore']) {
                faults[path] = Array.from({ length: 1 + random(8) }, () => KINDS[random(KINDS.length)]);
            }
        };
        const list = async (folder) => (await (await fetch(`/-/folder?in=${folder}`)).json()).entries;
        const report = () => document.querySelector('.report:not([aria-busy])');

        const album = ['cams/yard/', 'photos/best/', null][random(3)];
        const before = await list('cams/door/');
        for (let tries = 1 + random(3), left = before; tries > 0 && left.length; tries--) {
            disturb();
            const steps = left.map((file) => (album ? moveStep(file, album) : deleteStep(file, true)));
            await runChange({ verb: album ? 'Moved' : 'Deleted', steps });
            left = await list('cams/door/');
            const text = report().innerText;
            const [said, done] = [Number(text.match(/\d+/)), before.length - left.length];
            if (said > done || (said < done && !text.includes('unknown'))) return `${done} were changed: ${text}`;
        }

        for (let presses = 0; report().querySelector('.main:not([hidden])'); presses++) {
            if (presses < 2) disturb();
            else faults = {};
            await report().querySelector('.main').onclick();
        }
        const keys = (files) => files.map(({ key }) => key).join();
        const after = [...(await list('cams/door/')), ...(album ? await list(album) : [])];
        return keys(after) === keys(before) || `after Undo: ${keys(after)}`;
    ";

    let fixture = CameraFixture::with("pictures-random-changes", 600..604).await;
    fixture.put(&fixture.key(602), view(12, 0)).await;
    fixture.cluster.bucket("photos").await;
    inject(&fixture.browser, "/", &[]).await;
    fixture.browser.run(HURRY, &[]).await;
    for seed in 1..=30 {
        assert_eq!(fixture.browser.run(EXERCISE, &[json!(seed)]).await, true, "seed {seed}");
    }
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn uploads_are_counted_as_they_ended() {
    let fixture = CameraFixture::with("pictures-upload-counts", [600]).await;
    let browser = &fixture.browser;
    browser.has("button", "Upload").await;

    inject(browser, "/-/upload", &["lose-reply", "pass"]).await;
    fixture.upload(&["a.png"], "one").await;
    browser.has("#uploads h2", "1 of 1 file stored").await;
    browser.has("#uploads li", "Stored").await;

    // Three files are on their way at a time.
    inject(browser, "/-/upload", &["hold"]).await;
    fixture.upload(&["b.png", "c.png", "d.png", "e.png"], "two").await;
    browser.wait_until("three have arrived", "return held.length === 3", &[]).await;
    browser.click("#uploads button", "Cancel").await;
    browser.has("#uploads h2", "0 of 4 files stored, 3 unknown, 1 cancelled").await;
    browser.screenshot(&screenshots().join("phone-uploads-unknown.png")).await;

    release(browser).await;
    fixture.upload(&["f.png"], "three").await;
    browser.has("#uploads h2", "1 of 4 files stored, 3 unknown").await;
    browser.has("#uploads .album", "Albums photos/two, photos/three").await;
    browser.click("#uploads button", "Retry").await;
    browser.has("#uploads h2", "4 of 4 files stored").await;
    let stored = fixture.endpoint.list("photos", "").await.unwrap();
    assert_eq!(stored, ["one/a.png", "three/f.png", "two/b.png", "two/c.png", "two/d.png"]);
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_change_is_reported_after_its_view_was_left() {
    const BACK: &str = "history.back(); await new Promise((resolve) => (onpopstate = resolve));";
    let no_dialog = [json!("dialog"), json!(0)];

    let fixture = CameraFixture::with("pictures-left-views", 600..604).await;
    let browser = &fixture.browser;

    // Done stops a deletion after the file that is on its way.
    fixture.begin_selection().await;
    fixture.select(600..604).await;
    inject(browser, "/-/move-to-trash", &["pass", "hold"]).await;
    fixture.delete_selected().await;
    is_held(browser).await;
    browser.click(".selection button", "Done").await;
    release(browser).await;
    browser.has("#undo", "Deleted 2 of 4 files.").await;
    browser.screenshot(&screenshots().join("phone-report.png")).await;
    browser.click("#undo button", "Undo").await;
    browser.has("#undo", "Restored 2 files.").await;

    // A question ends with its view, and is not asked after it.
    for is_late in [false, true] {
        fixture.open("").await;
        browser.click("h2 a", "door").await;
        browser.click(".list-tools button", "Select").await;
        fixture.select([600]).await;
        inject(browser, "/-/trashes", &[if is_late { "hold" } else { "pass" }]).await;
        browser.click(".selection button", "Delete").await;
        if is_late {
            is_held(browser).await;
        } else {
            browser.has("dialog", "Delete 1 file?").await;
        }

        browser.run(BACK, &[]).await;
        release(browser).await;
        browser.click("h2 a", "door").await;
        browser.has("[data-key]", "").await;
        assert_eq!(browser.run(COUNTS, &no_dialog).await, true);
    }
    fixture.assert_left(600..604).await;
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn keep_shows_the_state_of_its_own_picture() {
    let no_report = [json!(".report"), json!(0)];

    let fixture = CameraFixture::with("pictures-keep-state", 600..603).await;
    let browser = &fixture.browser;
    fixture.open(&format!("file={}", fixture.key(600))).await;
    fixture.rests_at("10:00:00").await;

    inject(browser, "/-/keep", &["refuse", "pass", "refuse"]).await;
    browser.click(".tools button", "Keep").await;
    browser.has(".report", "Not kept: the disk is full.").await;
    browser.screenshot(&screenshots().join("phone-not-kept.png")).await;
    browser.click(".tools button", "Keep").await;
    browser.has(".tools a", "Kept").await;
    assert_eq!(browser.run(COUNTS, &no_report).await, true);

    browser.press(keys::RIGHT).await;
    fixture.rests_at("10:01:00").await;
    browser.click(".tools button", "Keep").await;
    browser.has(".report", "10-01-00.png · Not kept").await;
    browser.press(keys::LEFT).await;
    browser.has(".tools a", "Kept").await;
    assert_eq!(browser.run(COUNTS, &no_report).await, true);

    browser.reload().await;
    browser.has(".tools a", "Kept").await;
    fixture.ends().await;
}
