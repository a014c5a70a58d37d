//! `mirror`: keeps copying new files to another site. We decide what to send, and rclone sends it.
//!
//! The top layer is the commands: [`main_loop`] runs a mirror, whose [`election`] decides which board sends,
//! and `adopt`, `check` and `list` are subcommands. They may use every layer. [`copy`] decides what to send
//! and what counts as proof. Below it, [`remote`] stores, looks up and reads files, and hides the two ways to
//! drive rclone. [`machine`] is at the bottom. No import runs upward, which
//! `crates/dev/xtask/tests/architecture/modules.rs` checks.

mod adopt;
mod args;
mod check;
mod copy;
mod election;
mod list;
mod machine;
mod main_loop;
mod open;
mod remote;
mod settings;

use serde_json::json;

pub use self::args::{Mirror, MirrorCommand};
use self::{copy::audit::Audit, open::with_mirror};
use crate::{
    cluster::connect::connect, input::settings::Settings, process::exit::Exit, terminal::console::Console,
};
use client::Error;
pub use copy::bucket::has_files;
pub use list::unmatched_prefix;

/// Runs a subcommand, or the mirror itself if none is given.
pub async fn run(args: Mirror, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match &args.command {
        None => main_loop::run(args, settings, console).await,
        Some(MirrorCommand::List) => list::run(&connect(settings).await?, console).await,
        Some(MirrorCommand::Check(args)) => {
            let command = async |audit: Audit<'_>, stored| check::run(args, audit, stored, console).await;
            with_mirror(&args.name, args.to.as_ref(), settings, console, command).await
        }
        Some(MirrorCommand::Adopt(args)) => {
            let command = async |audit: Audit<'_>, stored| adopt::run(args, audit, stored, console).await;
            with_mirror(&args.name, args.to.as_ref(), settings, console, command).await
        }
        Some(MirrorCommand::Remove { name }) => {
            if !connect(settings).await?.remove_mirror(name).await? {
                return Ok(open::no_such_mirror(name, console));
            }
            console.json(&json!({"result": "done", "name": name}))?;
            console.message(&format!("removed the mirror {name}; its files stay at the remote"));
            Ok(Exit::Done)
        }
    }
}
