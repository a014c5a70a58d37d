//! WebKitGTK, which has the engine of Safari. It has no headless mode, so it gets an X server of its own.
//!
//! It supports only the standard calls of [`Browser`]: no logs, downloads or emulation. Its requests are not
//! restricted.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::{Browser, Driver};
use crate::prerequisites::required;

/// A WebKit browser with the X server that it draws on.
#[derive(Debug)]
pub struct WebKit {
    pub browser: Browser,
    _display: Display,
}

impl WebKit {
    /// Starts the browser with its files in `home`.
    pub async fn open(home: &Path) -> WebKit {
        let program = required("WebKitWebDriver");
        let (display, name) = Display::start();
        let mut driver = Driver::launch(&program, home, &[("DISPLAY", &name)]).await;
        driver.begin_session(json!({ "capabilities": {} })).await;
        WebKit { browser: Browser { driver, downloads: home.to_owned() }, _display: display }
    }
}

/// A virtual X server. Dropping it also ends the browser, which exits when its X server does.
#[derive(Debug)]
struct Display(Child);

impl Display {
    /// Starts the server, and returns it with the value for `DISPLAY`.
    fn start() -> (Display, String) {
        let mut command = Command::new(required("Xvfb"));
        command.args(["-displayfd", "1", "-nolisten", "tcp", "-noreset"]);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut display = Display(command.spawn().expect("an installed program starts"));

        // The server picks a free display number, and prints it when it is ready.
        let output = BufReader::new(display.0.stdout.as_mut().expect("it is piped"));
        let number = output.lines().next().and_then(Result::ok).expect("the X server starts");
        (display, format!(":{number}"))
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        // After SIGKILL the server's socket would stay behind.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}
