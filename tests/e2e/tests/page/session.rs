//! A browser session on the web page: user actions, and what the page must show after each.

use std::fs;
use std::path::{Path, PathBuf};

use e2e::browser::{Browser, Screen, keys};
use e2e::web::{AccessKey, Endpoint};
use e2e::{Cluster, client_ok, eventually, target_dir};
use serde_json::{Value, json};

use crate::pictures::png::view;

/// The days for which [`fill`] stores pictures.
pub const DAYS: [&str; 3] = ["2026-12-17", "2026-12-18", "2026-12-19"];
const FIRST_HOUR: u32 = 5;
const LAST_HOUR: u32 = 18;
const DOWNLOAD_LIMIT_S: u64 = 10;

/// Whether a selector matches exactly `count` images, all of which the browser has loaded and could read.
pub const ALL_SHOWN: &str = "
    const [selector, count] = arguments;
    const images = [...document.querySelectorAll(selector)];
    return images.length === count && images.every((image) => image.complete && image.naturalWidth > 0);
";
pub const COUNTS: &str = "return document.querySelectorAll(arguments[0]).length === arguments[1];";
const ENDS_WITH: &str = "return decodeURIComponent(location.search).endsWith(arguments[0]);";
const IS_NAMED: &str =
    "return [...document.querySelectorAll('bdi')].some((known) => known.textContent === arguments[0]);";

/// A browser with the page of one node.
pub struct PageSession {
    pub browser: Browser,
    screen: Screen,
    endpoint: Endpoint,
    screenshots: u32,
}

/// The directory for screenshots.
pub fn screenshots() -> PathBuf {
    target_dir().join("pictures/page")
}

/// Logs the browser in, without looking at anything.
pub async fn logged_in(browser: &Browser, endpoint: &Endpoint) {
    browser.go(&format!("http://{}/", endpoint.address)).await;
    browser.fill("input[name=id]", &endpoint.key.id).await;
    browser.fill("input[name=secret]", &endpoint.key.secret).await;
    browser.press(keys::ENTER).await;
    let is_start = "return /Cameras|Albums/.test(document.querySelector('h1')?.textContent);";
    browser.wait_until("the start page is shown", is_start, &[]).await;
}

fn path(day: &str, hour: u32) -> String {
    format!("cams/front/{day}T{hour:02}-00-00.000Z.png")
}

/// Stores three days of one camera, and an hour of another.
pub async fn fill(endpoint: &Endpoint) {
    for day in DAYS {
        for hour in FIRST_HOUR..=LAST_HOUR {
            endpoint.put(&path(day, hour), view(hour, 0)).await.unwrap().expect("200");
        }
    }
    endpoint.put("cams/yard/20261219_110000.png", view(11, 60)).await.unwrap().expect("200");
}

impl PageSession {
    pub async fn begin(cluster: &Cluster, screen: Screen, node: usize, key: &AccessKey) -> PageSession {
        let browser = Browser::open(cluster.path(), screen).await;
        let endpoint = cluster.endpoints(key).swap_remove(node);
        PageSession { browser, screen, endpoint, screenshots: 0 }
    }

    fn address(&self) -> String {
        format!("http://{}/", self.endpoint.address)
    }

    pub async fn screenshot(&mut self, what: &str) {
        self.screenshots += 1;
        let name = format!("{}-{:02}-{what}.png", self.screen.name, self.screenshots);
        self.browser.screenshot(&screenshots().join(name)).await;
    }

    pub async fn logs_in_by_key(&mut self) {
        self.browser.go(&self.address()).await;
        self.browser.has("h1", "Log in").await;
        self.screenshot("log-in").await;

        let AccessKey { id, secret } = self.endpoint.key.clone();
        self.browser.fill("input[name=id]", &id).await;
        self.browser.fill("input[name=secret]", "guessed").await;
        self.browser.press(keys::ENTER).await;
        self.browser.shows("the id or the secret is wrong").await;

        self.browser.fill("input[name=secret]", &secret).await;
        self.browser.click("button", "Log in").await;
        self.browser.has("h1", "Cameras").await;
    }

    /// Logs in with the link that `rusty-kv page` prints at a node.
    pub async fn logs_in_by_link(&mut self, cluster: &Cluster, node: usize) {
        let output =
            client_ok(cluster.path(), &["--addr", &cluster.nodes[node].address(), "page", "-o", "json"]);
        let output: Value = serde_json::from_slice(&output).expect("it is JSON");
        let link = output["links"][0].as_str().expect("there is a link");
        self.browser.go(link).await;
        self.browser.has("h1", "Cameras").await;
        assert!(!self.browser.address().await.contains("pass"), "the secret stays in the address");
    }

    pub async fn sees_the_cameras(&mut self) {
        let images = [json!("ul[aria-label=Cameras] img"), json!(2)];
        self.browser.wait_until("each camera shows its newest picture", ALL_SHOWN, &images).await;
        self.names("front").await;
        self.names("yard").await;
        self.screenshot("cameras").await;
    }

    pub async fn looks_at_a_day(&mut self, day: &str) {
        self.browser.click("h2 a", "front").await;
        self.browser
            .wait_until("each day is shown", ALL_SHOWN, &[json!(".days img"), json!(DAYS.len())])
            .await;
        self.screenshot("days").await;

        let number = day.rsplit('-').next().expect("a date ends with the day");
        self.browser.click(".days a", &format!("{number} Dec")).await;
        let pictures = LAST_HOUR - FIRST_HOUR + 1;
        self.browser.wait_until("the day is shown", COUNTS, &[json!("[data-key] a"), json!(pictures)]).await;
        self.browser.wait_until("none is broken", COUNTS, &[json!(".reason"), json!(0)]).await;
        self.screenshot("day").await;
    }

    /// Opens the picture of noon, steps to its neighbours with the arrow keys, and returns to the day.
    pub async fn steps_by_keys(&mut self, day: &str) {
        self.browser.click("[data-key] a", "12:00:00").await;
        for (key, hour) in [("", 12), (keys::RIGHT, 13), (keys::LEFT, 12), (keys::LEFT, 11)] {
            self.browser.press(key).await;
            self.sees_one(day, hour).await;
        }
        self.screenshot("picture").await;
        self.browser.press(keys::ESCAPE).await;
        self.browser.has(".day h1", " Dec").await;
        self.browser.has("[data-key] a", "12:00:00").await;
    }

    async fn sees_one(&self, day: &str, hour: u32) {
        let what = format!("the picture of {hour}:00 is shown");
        self.browser.wait_until(&what, ENDS_WITH, &[json!(path(day, hour))]).await;
        self.browser.wait_until(&what, ALL_SHOWN, &[json!("figure img"), json!(1)]).await;
        self.browser.has("h1", &format!("{hour:02}:00:00")).await;
    }

    pub async fn keeps_downloads_and_deletes(&mut self, day: &str, hour: u32) {
        let (path, picture) = (path(day, hour), view(hour, 0));
        self.browser.click("[data-key] a", &format!("{hour:02}:00:00")).await;
        self.sees_one(day, hour).await;
        self.browser.click(".tools button", "Keep").await;
        self.browser.has(".tools a", "Kept").await;
        let kept = self.endpoint.get(&format!("kept/{path}")).await.unwrap().expect("200");
        assert!(kept.body == picture, "other bytes were kept");

        self.browser.click(".tools a", "Download").await;
        let downloaded = async || self.browser.downloaded();
        let files =
            eventually(DOWNLOAD_LIMIT_S, "it is downloaded", downloaded, |files| !files.is_empty()).await;
        assert_eq!(files.len(), 1, "{files:?}");
        assert_eq!(files[0].file_name(), Path::new(&path).file_name());
        assert!(fs::read(&files[0]).unwrap() == picture, "other bytes were downloaded");

        self.browser.click(".tools button", "Delete").await;
        self.browser.has("dialog h2", "Delete").await;
        self.screenshot("delete").await;
        self.browser.click("dialog button", "Cancel").await;
        self.endpoint.get(&path).await.unwrap().expect("200");

        self.browser.press(keys::DELETE).await;
        self.browser.click("dialog button", "Delete").await;
        self.sees_one(day, hour - 1).await;
        self.endpoint.get(&path).await.unwrap().expect("404 NoSuchKey");
        self.endpoint.get(&format!("kept/{path}")).await.unwrap().expect("200");
    }

    /// Waits for this text in the line about the cluster, which a day and the viewer may hide.
    pub async fn knows(&self, text: &str) {
        let has_text = "return document.querySelector('#cluster').textContent.includes(arguments[0]);";
        self.browser.wait_until(text, has_text, &[json!(text)]).await;
    }

    async fn goes_to_the_start(&self) {
        if self.browser.run(COUNTS, &[json!(".viewer"), json!(1)]).await == true {
            self.browser.click("a", "Back to the list").await;
        }
        self.browser.click("nav a", "Pictures").await;
    }

    /// The start page shows a new picture without a reload.
    pub async fn sees_a_new_picture(&mut self) {
        self.goes_to_the_start().await;
        self.browser.has("h2 a", "yard").await;
        let name = "20261219_120000.png";
        self.endpoint.put(&format!("cams/yard/{name}"), view(12, 60)).await.unwrap().expect("200");
        let link = [json!(format!("a[href$='{name}']")), json!(1)];
        self.browser.wait_until("the new picture is shown", COUNTS, &link).await;
    }

    /// Logs out, and checks that the page had no script errors and sent requests only to the node.
    pub async fn ends(self) {
        self.goes_to_the_start().await;
        self.browser.click("button", "Log out").await;
        self.browser.has("h1", "Log in").await;
        assert_eq!(self.browser.errors().await, [""; 0]);
        let asked = self.browser.asked().await;
        let foreign: Vec<&String> =
            asked.iter().filter(|asked| !asked.starts_with(&self.address())).collect();
        assert!(!asked.is_empty() && foreign.is_empty(), "the page asked {foreign:?}");
    }

    /// Waits until the page shows exactly this name.
    pub async fn names(&self, name: &str) {
        self.browser.wait_until(&format!("the page names {name:?}"), IS_NAMED, &[json!(name)]).await;
    }

    pub async fn assert_no_script_ran(&self) {
        assert_eq!(
            self.browser.run("return window.struck ?? null", &[]).await,
            Value::Null,
            "a name ran as a script"
        );
    }
}
