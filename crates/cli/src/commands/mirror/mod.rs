//! `mirror`: keeps copying new files to another site. We decide what to send, and rclone sends it.
//!
//! - `election`: which process works;
//! - `worker`: what it sends next, and its position (`position`);
//! - `batch`: how files get to the remote without replacing any, under which `names`;
//! - `rclone`: one run of rclone; `stream` feeds it a file that is too large for memory.

mod batch;
mod election;
mod names;
mod position;
mod rclone;
mod stream;
mod worker;

use proto::v1;
use serde_json::json;

use crate::{
    args::{Mirror, MirrorCommand},
    connect::connect,
    exit::Exit,
    json_output,
    settings::Settings,
    terminal::{
        console::Console,
        text::{clean, span, table},
    },
};
use client::{Client, Error};

pub async fn run(args: Mirror, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match &args.command {
        None => election::run(args, settings, console).await,
        Some(MirrorCommand::List) => list(&connect(settings).await?, console).await,
        Some(MirrorCommand::Remove { name }) => {
            if !connect(settings).await?.remove_mirror(name).await? {
                return Ok(console.no(
                    "absent",
                    &format!("there is no mirror {}; `rusty-kv mirror list` shows all", clean(name)),
                ));
            }
            console.json(&json!({"result": "done", "name": name}))?;
            console.message(&format!("removed the mirror {name}; its files stay at the remote"));
            Ok(Exit::Done)
        }
    }
}

async fn list(client: &Client, console: &Console) -> Result<Exit, Error> {
    let mut rows = Vec::new();
    for v1::Mirror { settings, worker, behind_s, missed, .. } in client.list_mirrors().await? {
        let v1::MirrorSettings { name, prefix, remote, .. } = settings.unwrap_or_default();
        let worker = Some(worker).filter(|worker| !worker.is_empty());
        let mut facts = json!({"name": name, "to": remote, "behind_s": behind_s, "missed": missed});
        if let Some(worker) = &worker {
            facts["worker"] = json!(worker);
        }
        console.json(&json_output::with("prefix", &prefix, facts))?;
        let worker = worker.map_or("nobody".into(), |worker| clean(&worker));
        let behind = if behind_s == 0 { "-".into() } else { span(behind_s) };
        rows.push([clean(&name), console.key(&prefix), clean(&remote), worker, behind, missed.to_string()]);
    }
    if rows.is_empty() {
        console.message("there is no mirror; `rusty-kv mirror --help` shows how to start one");
    } else if !console.is_json() {
        console.data(table(["NAME", "PREFIX", "TO", "RUN BY", "BEHIND", "MISSED"], rows).as_bytes())?;
    }
    Ok(Exit::Done)
}
