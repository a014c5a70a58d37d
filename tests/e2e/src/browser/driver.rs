//! Starts the browser through its driver, and sends the driver the calls of the W3C WebDriver protocol, which
//! are HTTP requests with JSON bodies.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::Screen;
use crate::deadline::eventually;
use crate::ports::free_port;
use crate::prerequisites::required;
use crate::web::Request;

const START_LIMIT_S: u64 = 20;
/// How long the browser may outlive its driver before it is killed.
const END_LIMIT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(20);
/// The device pixel ratio of a phone.
const PHONE_DENSITY: f64 = 2.0;

/// Flags that run Chromium without a window, and keep it from making network requests of its own.
const QUIET_FLAGS: [&str; 8] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1 , EXCLUDE 10.77.0.*",
];

/// A WebDriver process with one browser session. The process is killed when this is dropped.
#[derive(Debug)]
pub struct Driver {
    process: Child,
    address: String,
    /// The session's id; empty until `begin_session`.
    session: String,
    /// Chromium's process; `None` for WebKit, or if the driver did not report it.
    browser: Option<Pid>,
}

impl Driver {
    /// Starts chromedriver, and through it a Chromium with its profile in `home`.
    pub async fn start(home: &Path, screen: Screen, downloads: &Path) -> Driver {
        let (browser, driver) = (required("chromium"), required("chromedriver"));
        let mut driver = Driver::launch(&driver, home, &[]).await;

        let mut args: Vec<String> = QUIET_FLAGS.map(String::from).into();
        args.push(format!("--user-data-dir={}", home.join(format!("profile-{}", screen.name)).display()));
        args.push(format!("--window-size={},{}", screen.width, screen.height));
        // The browser ends when this pipe does, and so with its driver.
        args.push("--remote-debugging-pipe".into());
        if rustix::process::geteuid().is_root() {
            // Chromium refuses to run as root with its sandbox.
            args.push("--no-sandbox".into());
        }

        let mut options = json!({
            "binary": browser,
            "args": args,
            "prefs": { "download.default_directory": downloads },
        });
        if screen.is_phone {
            let (width, height) = (screen.width, screen.height);
            options["mobileEmulation"] = json!({ "deviceMetrics": {
                "width": width, "height": height, "pixelRatio": PHONE_DENSITY, "touch": true, "mobile": true,
            }});
        }
        let capabilities = json!({ "capabilities": { "alwaysMatch": {
            "browserName": "chrome",
            // The browser does not know the cluster's certificate authority.
            "acceptInsecureCerts": true,
            "goog:loggingPrefs": { "browser": "ALL", "performance": "ALL" },
            "goog:chromeOptions": options,
        }}});

        let session = driver.begin_session(capabilities).await;
        let pid = session["capabilities"]["goog:processID"].as_i64().and_then(|pid| i32::try_from(pid).ok());
        driver.browser = pid.and_then(Pid::from_raw);
        driver
    }

    /// Starts a driver with these additional environment variables, and waits until it answers.
    pub async fn launch(program: &Path, home: &Path, variables: &[(&str, &str)]) -> Driver {
        let port = free_port();
        let mut command = Command::new(program);
        command.arg(format!("--port={port}")).current_dir(home).env_clear().env("HOME", home);
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("LC_ALL", "C.UTF-8");
        // The page shows local time.
        command.env("TZ", "UTC");
        command.envs(variables.iter().copied());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

        let process = command.spawn().expect("an installed program starts");
        let driver =
            Driver { process, address: format!("127.0.0.1:{port}"), session: String::new(), browser: None };
        let is_ready = async || Request::new(&driver.address, "GET", "status").send().await.is_ok();
        eventually(START_LIMIT_S, "the browser's driver answers", is_ready, |ready| *ready).await;
        driver
    }

    /// Starts the browser, and returns the driver's description of it.
    pub async fn begin_session(&mut self, capabilities: Value) -> Value {
        let session = self.call("POST", "session", capabilities).await;
        self.session = session["sessionId"].as_str().expect("a session has an id").into();
        session
    }

    /// Makes a call within the session, and returns the reply's `value`. Panics if the call fails.
    pub async fn ask(&self, method: &'static str, call: &str, params: Value) -> Value {
        self.call(method, &format!("session/{}/{call}", self.session), params).await
    }

    async fn call(&self, method: &'static str, path: &str, params: Value) -> Value {
        let mut request = Request::new(&self.address, method, path);
        if method == "POST" {
            request = request.header("content-type", "application/json").body(params.to_string());
        }
        let response = request.send().await.unwrap_or_else(|error| panic!("the browser's driver: {error}"));

        let mut reply: Value = serde_json::from_slice(&response.body)
            .unwrap_or_else(|error| panic!("the browser's driver: {error}: {response}"));
        let value = reply["value"].take();
        assert_eq!(response.status, 200, "{path} with {params}: {}: {}", value["error"], value["message"]);
        value
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();

        // Wait for the browser to exit, because its files are removed next and it must not write any more.
        let Some(browser) = self.browser else { return };
        let is_running = || Path::new(&format!("/proc/{}", browser.as_raw_nonzero())).exists();
        let end = Instant::now() + END_LIMIT;
        while is_running() {
            if Instant::now() >= end {
                let _ = kill_process(browser, Signal::KILL);
                break;
            }
            std::thread::sleep(POLL);
        }
    }
}
