//! `stat`: the metadata of keys.

use client::{Error, Item};

use crate::{
    args::{Bytes, bytes},
    commands::list::time,
    connect::connect,
    exit::Exit,
    json_output,
    operands::{escaped_key::meant, missing::is_folder},
    settings::Settings,
    terminal::{
        console::Console,
        escape::escape,
        quote::quote,
        text::{counted, precise_size},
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
    let (mut exit, mut separator) = (Exit::Done, "");
    for key in args.keys {
        let key = meant(&client, key.0).await?;
        // Only a listing has the time. A key comes before all others that begin with it.
        let first = client.list(&key, b"", Some(1)).with_hashes().next_page().await?;
        match first.into_iter().flatten().find(|item| item.key == key) {
            Some(item) if console.is_json() => {
                let mut object =
                    serde_json::to_value(json_output::listed(&item)).expect("our own types are JSON");
                if let Some(hash) = item.hash {
                    object["hash"] = hex::encode(hash).into();
                }
                console.object(&object)?;
            }
            Some(item) => {
                console.data(format!("{separator}{}", report(&item, console.is_for_humans())).as_bytes())?;
                separator = "\n";
            }
            None => {
                let hint = match is_folder(&client, &key, console).await {
                    true => format!("; `rusty-kv du {}` shows the size of this folder", quote(&escape(&key))),
                    false => String::new(),
                };
                exit = console.no("absent", &format!("there is no key {}{hint}", escape(&key)));
            }
        }
    }
    Ok(exit)
}

fn report(item: &Item, has_units: bool) -> String {
    let bytes = item.meta.size;
    let size = match has_units {
        true if bytes >= 1024 => format!("{} ({bytes} bytes)", precise_size(bytes)),
        true => counted(bytes, "byte"),
        false => bytes.to_string(),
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
