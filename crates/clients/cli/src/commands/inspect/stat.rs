//! `stat`: shows the metadata of keys.

use std::time::Duration;

use client::{Client, Error, Item};

use crate::{
    cluster::connect::connect,
    commands::list::time,
    input::{
        args::{Bytes, bytes},
        settings::Settings,
    },
    json_output,
    operands::{did_you_mean::is_folder, escaped_key::resolve_key},
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        quote::quote,
        text::{counted, precise_size, span},
    },
};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv stat [OPTIONS] <KEY>...")]
pub struct Stat {
    /// The keys to show
    #[arg(value_parser = bytes(), required = true, value_name = "KEY")]
    pub keys: Vec<Bytes>,
}

pub async fn stat(args: Stat, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;

    let mut exit = Exit::Done;
    let mut separator = "";
    for key in args.keys {
        let key = resolve_key(&client, key.0).await?;

        // Only a listing reports the time of the last write. One item is enough, because a key sorts before
        // all others that begin with it.
        let first = client.list(&key, b"", Some(1)).with_hashes().next_page().await?;
        match first.into_iter().flatten().find(|item| item.key == key) {
            Some(item) if console.is_json() => {
                let mut object =
                    serde_json::to_value(json_output::listed(&item)).expect("our own types are JSON");
                if let Some(hash) = item.hash {
                    object["hash"] = hex::encode(hash).into();
                }
                if let Some(ttl_s) = time_to_live_s(&client, &item, console).await {
                    object["ttl_s"] = ttl_s.into();
                }
                console.object(&object)?;
            }
            Some(item) => {
                console.data(format!("{separator}{}", report(&item, console.is_for_humans())).as_bytes())?;
                if let Some(ttl_s) = time_to_live_s(&client, &item, console).await {
                    console.data(format!("expires:  in {}\n", span(ttl_s)).as_bytes())?;
                }
                separator = "\n";
            }
            None => {
                let hint = if is_folder(&client, &key, console).await {
                    format!("; `rusty-kv du {}` shows the size of this folder", quote(&escape(&key)))
                } else {
                    String::new()
                };
                exit = console.no("absent", &format!("there is no key {}{hint}", escape(&key)));
            }
        }
    }
    Ok(exit)
}

/// Returns the seconds until the key expires; `None` if it never does, or if that cannot be determined. A
/// failure is only a warning, because this call reads the value, which may be lost.
async fn time_to_live_s(client: &Client, item: &Item, console: &Console) -> Option<u64> {
    // Only small values expire, and those have no hash in `meta`.
    if item.meta.hash.is_some() {
        return None;
    }

    match client.time_to_live(&item.key).await {
        Ok(left) => left.as_ref().map(Duration::as_secs),
        Err(error) => {
            console.warn(&format!("cannot tell whether {} expires: {}", escape(&item.key), error.message));
            None
        }
    }
}

/// Formats a key's metadata, one field per line.
fn report(item: &Item, has_units: bool) -> String {
    let bytes = item.meta.size;
    let size = if !has_units {
        bytes.to_string()
    } else if bytes >= 1024 {
        format!("{} ({bytes} bytes)", precise_size(bytes))
    } else {
        counted(bytes, "byte")
    };

    let fields = [
        ("key:", escape(&item.key)),
        ("size:", size),
        ("written:", time(item.written)),
        ("revision:", item.meta.modify_revision.to_string()),
        ("created:", item.meta.create_revision.to_string()),
        ("blake3:", item.hash.map_or("-".into(), hex::encode)),
    ];
    fields.iter().map(|(name, value)| format!("{name:9} {value}\n")).collect()
}
