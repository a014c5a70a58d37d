//! `stat`, `du`, `df`, `version` and `completion`. They change nothing.

mod df;
mod du;
mod stat;

use client::Error;
use serde_json::json;

use crate::{
    args::{self, Inspect},
    exit::Exit,
    settings::Settings,
    terminal::console::Console,
};

const VERSION: &str = env!("CARGO_PKG_VERSION");

pub async fn run(command: Inspect, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let printed = match command {
        Inspect::Stat(args) => return stat::stat(args, settings, console).await,
        Inspect::Du(args) => return du::du(args, settings, console).await,
        Inspect::Df(args) => df::df(args, settings, console).await,
        Inspect::Version if console.is_json() => console.object(&json!({"version": VERSION})),
        Inspect::Version => console.data(format!("rusty-kv {VERSION}\n").as_bytes()),
        Inspect::Completion { shell } => {
            console.data(args::completion_script(&mut args::command(), shell).as_bytes())
        }
    };
    printed.map(|()| Exit::Done)
}
