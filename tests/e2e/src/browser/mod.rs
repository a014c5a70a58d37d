//! A headless Chromium that a test drives like a user: it opens URLs, reads the page, clicks, types, and
//! takes screenshots.
//!
//! - It starts with an empty profile, and ends with the test, however the test ends.
//! - It reaches only loopback and the test's [LAN](crate::Lan). Other requests fail, and
//!   [`asked`](Browser::asked) lists them.
//! - Each call ends within a minute. Waiting for something on a page has a limit of its own.

mod driver;
pub mod keys;
mod phone;
mod webkit;

use std::fs;
use std::panic::Location;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::deadline::eventually;
use driver::Driver;
pub use webkit::WebKit;

/// The limit for something to appear on a page, whose node may have to find a new leader first.
const SHOW_LIMIT_S: u64 = 20;
/// How many times a screenshot checks whether the images have loaded.
const IMAGE_POLLS_MAX: u32 = 30;
const IMAGE_POLL_PERIOD: Duration = Duration::from_millis(100);
/// The JSON key under which WebDriver passes an element's id.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// The size of the window, and whether it is a phone's.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Screen {
    pub name: &'static str,
    pub width: u32,
    pub height: u32,
    pub is_phone: bool,
}

pub const PHONE: Screen = Screen { name: "phone", width: 390, height: 844, is_phone: true };
pub const DESKTOP: Screen = Screen { name: "desktop", width: 1_280, height: 800, is_phone: false };

#[derive(Debug)]
pub struct Browser {
    driver: Driver,
    downloads: PathBuf,
}

impl Browser {
    /// Starts a browser with its files in `home`.
    pub async fn open(home: &Path, screen: Screen) -> Browser {
        let downloads = home.join(format!("downloads-{}", screen.name));
        fs::create_dir_all(&downloads).expect("the scratch directory is writable");
        Browser { driver: Driver::start(home, screen, &downloads).await, downloads }
    }

    /// Opens a URL and waits until the page has loaded.
    pub async fn go(&self, address: &str) {
        self.driver.ask("POST", "url", json!({ "url": address })).await;
    }

    /// The URL of the current page.
    pub async fn address(&self) -> String {
        text(self.driver.ask("GET", "url", Value::Null).await)
    }

    pub async fn reload(&self) {
        self.driver.ask("POST", "refresh", json!({})).await;
    }

    pub async fn delete_cookies(&self) {
        let call = json!({ "cmd": "Network.clearBrowserCookies", "params": {} });
        self.driver.ask("POST", "goog/cdp/execute", call).await;
    }

    /// Overrides the user agent, from the next page load on.
    pub async fn set_user_agent(&self, agent: &str) {
        let call = json!({ "cmd": "Network.setUserAgentOverride", "params": { "userAgent": agent } });
        self.driver.ask("POST", "goog/cdp/execute", call).await;
    }

    /// Runs `script` in every page that is loaded from now on, before the page's own scripts.
    pub async fn run_on_each_load(&self, script: &str) {
        let call = json!({ "cmd": "Page.addScriptToEvaluateOnNewDocument", "params": { "source": script } });
        self.driver.ask("POST", "goog/cdp/execute", call).await;
    }

    /// Runs the body of a JavaScript function in the page, with `args` as its `arguments`. Returns the
    /// result.
    pub async fn run(&self, body: &str, args: &[Value]) -> Value {
        self.driver.ask("POST", "execute/sync", json!({ "script": body, "args": args })).await
    }

    /// All text that the page shows.
    pub async fn shown(&self) -> String {
        text(self.run("return document.body.innerText", &[]).await)
    }

    /// Waits until the page shows this text.
    #[track_caller]
    pub fn shows(&self, text: &str) -> impl Future<Output = ()> {
        let caller = Location::caller();
        async move {
            let what = format!("{caller}: the page shows {text:?}");
            eventually(SHOW_LIMIT_S, &what, || self.shown(), |shown| shown.contains(text)).await;
        }
    }

    /// Runs `body` in the page until it returns true. `what` describes the condition if the wait times out.
    #[track_caller]
    pub fn wait_until(&self, what: &str, body: &str, args: &[Value]) -> impl Future<Output = ()> {
        let caller = Location::caller();
        async move {
            let what = format!("{caller}: {what}");
            eventually(SHOW_LIMIT_S, &what, || self.run(body, args), |response| *response == json!(true))
                .await;
        }
    }

    /// Waits for a visible, enabled element that matches the CSS selector, and whose text or label contains
    /// `name`.
    #[track_caller]
    pub fn has(&self, selector: &str, name: &str) -> impl Future<Output = ()> {
        let caller = Location::caller();
        async move { drop(self.find(caller, selector, name).await) }
    }

    /// Waits for an element as `has` does, and clicks on the first match.
    #[track_caller]
    pub fn click(&self, selector: &str, name: &str) -> impl Future<Output = ()> {
        let caller = Location::caller();
        async move {
            let element = self.find(caller, selector, name).await;
            self.driver.ask("POST", &format!("element/{element}/click"), json!({})).await;
        }
    }

    /// Clears the field with the CSS selector `field`, and types the text key by key.
    #[track_caller]
    pub fn fill(&self, field: &str, typed: &str) -> impl Future<Output = ()> {
        let caller = Location::caller();
        async move {
            let element = self.find(caller, field, "").await;
            self.driver.ask("POST", &format!("element/{element}/clear"), json!({})).await;
            self.driver.ask("POST", &format!("element/{element}/value"), json!({ "text": typed })).await;
        }
    }

    /// Picks these files in a file field, which may be hidden.
    pub async fn choose(&self, field: &str, files: &[PathBuf]) {
        let reference = self.run("return document.querySelector(arguments[0])", &[json!(field)]).await;
        let element = text(reference[ELEMENT].clone());
        let paths: Vec<_> = files.iter().map(|path| path.to_string_lossy()).collect();
        let typed = json!({ "text": paths.join("\n") });
        self.driver.ask("POST", &format!("element/{element}/value"), typed).await;
    }

    /// Presses one key after the other, wherever the focus is.
    pub async fn press(&self, keys: &str) {
        let stroke = |key: char| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        let strokes: Vec<Value> = keys.chars().flat_map(stroke).collect();
        let actions = json!({ "actions": [{ "type": "key", "id": "keyboard", "actions": strokes }] });
        self.driver.ask("POST", "actions", actions).await;
    }

    /// Drags with the mouse from one point of the window to another.
    pub async fn drag_mouse(&self, from: [u32; 2], to: [u32; 2]) {
        let move_to = |[x, y]: [u32; 2]| json!({ "type": "pointerMove", "x": x, "y": y });
        let button = |kind: &str| json!({ "type": kind, "button": 0 });
        let steps = [move_to(from), button("pointerDown"), move_to(to), button("pointerUp")];
        let actions = json!({ "actions": [{ "type": "pointer", "id": "mouse", "actions": steps }] });
        self.driver.ask("POST", "actions", actions).await;
    }

    /// Waits for an element as `has` describes, and returns its WebDriver id.
    async fn find(&self, caller: &Location<'_>, selector: &str, name: &str) -> String {
        let what = format!("{caller}: the page has {selector} with {name:?}");
        let args = [json!(selector), json!(name)];
        let reference = eventually(SHOW_LIMIT_S, &what, || self.run(FIND, &args), Value::is_object).await;
        text(reference[ELEMENT].clone())
    }

    /// Selects the dark or the light colour scheme.
    pub async fn darken(&self, is_night: bool) {
        let scheme = if is_night { "dark" } else { "light" };
        let feature = json!({ "name": "prefers-color-scheme", "value": scheme });
        let call = json!({ "cmd": "Emulation.setEmulatedMedia", "params": { "features": [feature] } });
        self.driver.ask("POST", "goog/cdp/execute", call).await;
    }

    /// Saves a PNG screenshot, after waiting briefly for visible images to load.
    pub async fn screenshot(&self, path: &Path) {
        for _ in 0..IMAGE_POLLS_MAX {
            if self.run(IMAGES_ARE_LOADED, &[]).await == json!(true) {
                break;
            }
            tokio::time::sleep(IMAGE_POLL_PERIOD).await;
        }

        let picture = text(self.driver.ask("GET", "screenshot", Value::Null).await);
        let picture = STANDARD.decode(picture).expect("the browser encodes its pictures");
        fs::create_dir_all(path.parent().expect("it is in a folder"))
            .and_then(|()| fs::write(path, picture))
            .expect("the target directory is writable");
    }

    /// The files that were downloaded completely.
    pub fn downloaded(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.downloads).expect("it was made").flatten();
        // Unfinished downloads are hidden or have a special extension.
        let is_complete = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            !name.starts_with('.') && !name.ends_with(".crdownload")
        };
        entries.map(|entry| entry.path()).filter(is_complete).collect()
    }

    /// Script errors and policy violations since the last call. Failed requests are left out, because a test
    /// may kill the node that serves the page.
    pub async fn errors(&self) -> Vec<String> {
        let log = self.driver.ask("POST", "se/log", json!({ "type": "browser" })).await;
        let is_page_error = |entry: &&Value| entry["level"] == "SEVERE" && entry["source"] != "network";
        log.as_array()
            .into_iter()
            .flatten()
            .filter(is_page_error)
            .map(|entry| text(entry["message"].clone()))
            .collect()
    }

    /// The URLs that pages have requested since the last call, except for `chrome:`, `data:` and `blob:`
    /// URLs.
    pub async fn asked(&self) -> Vec<String> {
        let log = self.driver.ask("POST", "se/log", json!({ "type": "performance" })).await;
        let address = |entry: &Value| {
            let event: Value = serde_json::from_str(entry["message"].as_str()?).ok()?;
            let is_request = event["message"]["method"] == "Network.requestWillBeSent";
            let address = event["message"]["params"]["request"]["url"].as_str()?.to_owned();
            let is_own = ["chrome:", "data:", "blob:"].iter().any(|own| address.starts_with(own));
            (is_request && !is_own).then_some(address)
        };
        log.as_array().into_iter().flatten().filter_map(address).collect()
    }
}

/// A script that returns whether all images in the viewport have finished loading.
const IMAGES_ARE_LOADED: &str = "
    const isInSight = ({ top, bottom }) => bottom > 0 && top < innerHeight;
    const images = [...document.images].filter((image) => isInSight(image.getBoundingClientRect()));
    return images.every((image) => image.complete);
";

/// A script that finds the first visible, enabled element by its selector and its text or label.
const FIND: &str = r#"
    const [kind, name] = arguments;
    const isShown = (element) => element.checkVisibility({ visibilityProperty: true }) && !element.disabled;
    const names = (element) => [element.innerText, element.ariaLabel, element.title, element.alt];
    const isMeant = (element) => names(element).some((known) => (known ?? "").includes(name));
    const elements = [...document.querySelectorAll(kind)];
    return elements.find((element) => isShown(element) && isMeant(element)) ?? null;
"#;

fn text(response: Value) -> String {
    match response {
        Value::String(text) => text,
        other => panic!("the browser was to answer with text, not with {other}"),
    }
}
