//! `mirror`: keeps copying new files to another site. We decide what to send, and rclone sends it.
//!
//! The *remote* is rclone's destination, and the *copy* is the mirror's files there. The *position* records
//! which revisions the copy has. A *marker* is a small file by which a board recognizes the copy.
//!
//! - `election` chooses the one process that sends, and `bucket` says whether it waits for its first file.
//! - `worker` chooses the next files to send, and advances the `position`.
//! - `batch` sends files without replacing any, under the `names` that each may have.
//! - `audit` checks that the copy is still there, by the rules of `proof`; `record` stores its findings.
//! - `remote` looks up names and markers, and `compare` reads files back.
//! - `rclone` runs the program; `config` and `rclone_log` interpret its settings and its log.
//! - `machine` holds files until they are sent, and `http_source` streams those that are too large for it.
//! - `session` reaches file servers and disks through an rclone `daemon`, and `parts` writes to them under
//!   temporary names. `turns` and `spares` limit its connections, and `disk` checks that a local destination
//!   is mounted.
//! - `adopt`, `check` and `list` are the subcommands; the first two reach the remote through `open`.

mod adopt;
mod args;
mod audit;
mod batch;
mod bucket;
mod check;
mod compare;
mod config;
mod daemon;
mod disk;
mod election;
mod http_source;
mod list;
mod machine;
mod names;
mod open;
mod parts;
mod position;
mod proof;
mod rclone;
mod rclone_log;
mod record;
mod remote;
mod session;
mod spares;
mod turns;
mod worker;

use serde_json::json;

pub use self::args::{Mirror, MirrorCommand};
use crate::{connect::connect, exit::Exit, settings::Settings, terminal::console::Console};
pub use bucket::has_files;
use client::Error;
pub use list::unmatched_prefix;

/// Runs a subcommand, or the mirror itself if none is given.
pub async fn run(args: Mirror, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match &args.command {
        None => election::run(args, settings, console).await,
        Some(MirrorCommand::List) => list::run(&connect(settings).await?, console).await,
        Some(MirrorCommand::Check(args)) => {
            check::run(args, &connect(settings).await?.for_transfer(), console).await
        }
        Some(MirrorCommand::Adopt(args)) => {
            adopt::run(args, &connect(settings).await?.for_transfer(), console).await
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
