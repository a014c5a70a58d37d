//! `mirror`: keeps copying new files to another site. We decide what to send, and rclone sends it.
//!
//! - `election`: which process works; `bucket`: whether it waits for its first file;
//! - `worker`: what it sends next, and its position (`position`);
//! - `batch`: how files get to the remote without replacing any, under which `names`;
//! - `audit`: whether the copy is still there, by the rules of `proof`; `record` stores its findings;
//! - `remote`: lookups and markers; `compare` reads files back;
//! - `rclone`: one run of rclone, with its `config` and its `rclone_log`; `http_source` feeds it a file that is
//!   too large for `tmpfs`;
//! - `session`: the same for SFTP and disks, through a `daemon`; `parts`: temporary names there; `disk`: whether a
//!   local destination is mounted;
//! - `adopt`, `check` and `list`: the commands of these names; `open`: how the first two reach the remote.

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
mod tmpfs;
mod worker;

use serde_json::json;

pub use self::args::Mirror;
use self::args::MirrorCommand;
use crate::{
    connect::connect,
    exit::Exit,
    files::with_transfer_timeout,
    settings::Settings,
    terminal::{console::Console, text::clean},
};
pub use audit::has_files;
use client::Error;
pub use list::unmatched_prefix;

pub async fn run(args: Mirror, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match &args.command {
        None => election::run(args, settings, console).await,
        Some(MirrorCommand::List) => list::run(&connect(settings).await?, console).await,
        Some(MirrorCommand::Check(args)) => {
            check::run(args, &with_transfer_timeout(connect(settings).await?), console).await
        }
        Some(MirrorCommand::Adopt(args)) => {
            adopt::run(args, &with_transfer_timeout(connect(settings).await?), console).await
        }
        Some(MirrorCommand::Remove { name }) => {
            if !connect(settings).await?.remove_mirror(name).await? {
                return Ok(no_such_mirror(name, console));
            }
            console.json(&json!({"result": "done", "name": name}))?;
            console.message(&format!("removed the mirror {name}; its files stay at the remote"));
            Ok(Exit::Done)
        }
    }
}

fn no_such_mirror(name: &str, console: &Console) -> Exit {
    console.no("absent", &format!("there is no mirror {}; `rusty-kv mirror list` shows all", clean(name)))
}
