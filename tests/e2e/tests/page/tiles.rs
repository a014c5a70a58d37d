//! The web page in a real browser: which picture a tile shows, what it says about it, and the order of names.

use std::fs;
use std::time::{Duration, SystemTime};

use e2e::browser::{Browser, DESKTOP, PHONE, Screen, keys};
use e2e::web::{Endpoint, utc};
use e2e::{Cluster, Discovery};
use serde_json::json;

use super::session::{ALL_SHOWN, COUNTS, logged_in, screenshots};
use crate::pictures::png::view;

const HOUR: Duration = Duration::from_secs(3_600);
/// The most entries of a folder that the page sorts (`WHOLE_ENTRIES_MAX` in the gallery's listing.rs).
const SORTED_MAX: usize = 1_000;
const BEGINS_WITH: &str = "
    const names = [...document.querySelectorAll('.grid .label bdi')].map(({ textContent }) => textContent);
    return `${names.join(' ')} `.startsWith(`${arguments[0]} `);
";
const CATCH_UP: &str = "document.dispatchEvent(new Event('visibilitychange'))";

/// One board with the buckets `cams` and `photos`, and a browser that is logged in to it.
pub struct Board {
    pub browser: Browser,
    pub endpoint: Endpoint,
    cluster: Cluster,
    screen: Screen,
}

impl Board {
    pub async fn start(test: &str, screen: Screen) -> Board {
        let cluster = Cluster::new(test, 1, Discovery::Alone).serving_http().formed().await;
        let endpoint = cluster.endpoints(&cluster.access_key("owner", &[]).await).remove(0);
        cluster.bucket("cams").await;
        cluster.bucket("photos").await;

        let browser = Browser::open(cluster.path(), screen).await;
        logged_in(&browser, &endpoint).await;
        Board { browser, endpoint, cluster, screen }
    }

    pub fn add_camera(&self, name: &str) {
        self.cluster.cli(&["camera", "add", name, "--silent-after", "off"], 0);
    }

    pub async fn put(&self, key: &str, bytes: Vec<u8>) {
        self.endpoint.put(key, bytes).await.unwrap().expect("200");
    }

    pub async fn open(&self, query: &str) {
        self.browser.go(&format!("http://{}/?{query}", self.endpoint.address)).await;
    }

    pub async fn screenshot(&self, what: &str) {
        self.browser.screenshot(&screenshots().join(format!("{}-{what}.png", self.screen.name))).await;
    }

    pub async fn ends(self) {
        assert_eq!(self.browser.errors().await, [""; 0]);
        self.cluster.assert_no_panics();
    }

    /// Lets the start page catch up, and waits until its only tile has the picture whose key contains `part`.
    async fn tile_shows(&self, part: &str) {
        self.browser.run(CATCH_UP, &[]).await;
        let image = [json!(format!(".newest[href*='{part}'] img")), json!(1)];
        self.browser.wait_until(&format!("the tile shows {part}"), ALL_SHOWN, &image).await;
    }

    async fn names_begin_with(&self, names: &str) {
        self.browser.wait_until(names, BEGINS_WITH, &[json!(names)]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn test_picture_gives_way_to_those_in_a_subfolder() {
    let board = Board::start("page-tiles-serial", PHONE).await;
    board.add_camera("door");
    let post = board.endpoint.request("POST", "cams/door/").with_password(&board.endpoint.key);
    post.body(view(9, 0)).send().await.unwrap().expect_one_of(&["200", "201"]);
    board.tile_shows("Z.png").await;

    let path = utc(SystemTime::now() + HOUR).replace('T', "/001/jpg/").replace(':', "/");
    board.put(&format!("cams/door/4K0123/{path}[M].jpg"), view(12, 0)).await;
    board.put(&format!("cams/door/thumbs/{path}[M].jpg"), view(15, 0)).await;
    board.open("").await;
    board.tile_shows("door/4K0123/").await;

    let latest = board.endpoint.request("GET", "cams/door/latest").with_password(&board.endpoint.key);
    assert!(latest.send().await.unwrap().expect("200").body == view(12, 0));
    board.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn age_is_that_of_the_shown_picture() {
    for screen in [PHONE, DESKTOP] {
        let board = Board::start(&format!("page-tiles-age-{}", screen.name), screen).await;
        board.add_camera("door");
        let earlier = format!("cams/door/{}Z-earlier.png", utc(SystemTime::now() - 5 * HOUR));
        board.put(&earlier, view(9, 0)).await;
        // Only the decoder notices what is wrong with this one.
        board.put("cams/door/damaged.png", view(14, 0)[..20].to_vec()).await;

        board.open("").await;
        board.tile_shows("earlier").await;
        board.browser.has("[data-camera] time", "5 hours ago").await;
        board.browser.shows("The newest picture cannot be shown").await;
        board.screenshot("earlier-picture").await;

        // A camera that is added proves that the page has caught up, which must not change the age.
        board.add_camera("yard");
        board.browser.run(CATCH_UP, &[]).await;
        board.browser.has("[data-camera=yard]", "").await;
        board.browser.has("[data-camera=door] time", "5 hours ago").await;

        board.put("cams/door/whole.png", view(15, 0)).await;
        board.tile_shows("whole").await;
        board.browser.has("[data-camera=door] time", "just now").await;
        assert!(!board.browser.shown().await.contains("cannot be shown"));
        board.ends().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn kept_files_of_a_camera_are_one_album() {
    let board = Board::start("page-tiles-kept", PHONE).await;
    board.put("cams/yi/2025Y12M20D08H/1.png", view(8, 0)).await;
    board.put("cams/yi/2025Y12M20D09H/1.png", view(9, 0)).await;
    board.put("cams/yi/2025Y12M20D10H/clip.ts", vec![0x47; 100_000]).await;
    let select_all = async || {
        board.open("folder=cams/yi/").await;
        board.browser.has("[data-key] a", "clip.ts").await;
        board.browser.click(".list-tools button", "Select").await;
        board.browser.click(".selection button", "All shown").await;
    };
    let has_all = async || {
        board.browser.wait_until("all are listed", COUNTS, &[json!("[data-key]"), json!(3)]).await;
        board.browser.has("[data-key] a", "clip.ts").await;
    };

    select_all().await;
    board.browser.click(".selection button", "Keep").await;
    board.browser.shows("Kept 3 files").await;
    board.open("folder=kept/").await;
    board.browser.wait_until("there is one tile", COUNTS, &[json!("ul[aria-label=Kept] li"), json!(1)]).await;
    board.screenshot("kept").await;
    board.browser.click("h2 a", "cams/yi").await;
    has_all().await;

    // The clip also stays a video in any other album.
    select_all().await;
    board.browser.click(".selection button", "Move").await;
    board.browser.fill("dialog[open] input", "Fox").await;
    board.browser.press(keys::ENTER).await;
    board.browser.shows("Moved 3 files").await;
    board.open("folder=photos/Fox/").await;
    has_all().await;
    board.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn empty_start_page_and_emptied_camera_say_what_is_true() {
    for screen in [PHONE, DESKTOP] {
        let board = Board::start(&format!("page-tiles-empty-{}", screen.name), screen).await;
        board.browser.shows("from this device, press Upload").await;
        board.screenshot("empty-start").await;

        board.add_camera("door");
        board.put("cams/door/1.png", view(9, 0)).await;
        board.tile_shows("1.png").await;
        board.cluster.cli(&["delete", "cams/door/1.png"], 0);
        board.browser.run(CATCH_UP, &[]).await;
        board.browser.has("[data-camera] time", "No pictures").await;
        board.screenshot("emptied-camera").await;
        board.ends().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn names_are_sorted_as_people_expect_or_the_page_says_why_not() {
    let board = Board::start("page-tiles-names", PHONE).await;
    let folder = board.cluster.path().join("notes");
    fs::create_dir(&folder).unwrap();
    let fillers = (4..SORTED_MAX).map(|number| format!("other{number}"));
    for name in ["Zebra", "apple", "note10", "note2"].map(String::from).into_iter().chain(fillers) {
        fs::write(folder.join(name), "text").unwrap();
    }
    board.cluster.cli(&["sync", folder.to_str().unwrap(), "photos/notes/"], 0);

    board.open("folder=photos/notes/&order=down").await;
    board.names_begin_with("Zebra other999 other998").await;
    board.browser.click("a", "Sort A to Z").await;
    board.names_begin_with("apple note2 note10 other4").await;
    assert!(!board.browser.shown().await.contains("too large"));
    board.screenshot("sorted").await;

    board.put("photos/notes/one more", b"text".to_vec()).await;
    board.browser.run(CATCH_UP, &[]).await;
    board.names_begin_with("Zebra apple note10 note2").await;
    board.browser.shows("This folder is too large to sort").await;
    board.screenshot("too-large-to-sort").await;
    board.ends().await;
}
