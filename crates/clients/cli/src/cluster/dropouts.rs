//! Lets the commands that move many bytes outlast a network that is down for some minutes.

use std::io::{Write as _, stderr};

use client::Client;

use crate::{input::settings::Settings, terminal::console::Console};

/// Returns to the beginning of the line, and erases the progress bar there. The bar draws itself again.
const ERASE_LINE: &str = "\r\x1b[2K";

/// Makes the client's transfers wait while no board can be reached, and say so. With `--timeout`, the user has
/// chosen how long to wait.
pub fn wait_out(client: &Client, settings: &Settings, console: &Console) {
    if settings.timeout.is_some() {
        return;
    }

    let console = Console::new(console.format, console.quiet);
    client.wait_out_dropouts(move |message| {
        if console.shows_progress() {
            let _stderr_closed = write!(stderr(), "{ERASE_LINE}");
        }
        console.message(&format!("rusty-kv: {message}"));
    });
}
