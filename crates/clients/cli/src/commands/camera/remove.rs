//! `camera remove`: removes a camera, and revokes all that lets the device write.
//!
//! A Pi camera has a login beside its access key, and a thief has both. The camera goes last, so that the same
//! command finishes an interrupted removal.

use client::{Client, Error};
use proto::v1;
use serde_json::{Value, json};

use super::{BUCKET, args::RemoveCamera, report_absent};
use crate::{
    cluster::{
        connect::connect,
        credentials::{Credential, CredentialKind},
    },
    input::settings::Settings,
    process::exit::Exit,
    terminal::{
        console::Console,
        text::{clean, first_few},
    },
};

/// The credentials that may write in a camera's folder, except for the camera's own access key.
#[derive(Default)]
struct Writers {
    /// Those that were restricted to the folder.
    revoked: Vec<Credential>,
    /// Those that reach more, and stay.
    wider: Vec<Credential>,
}

pub async fn remove(args: RemoveCamera, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let mut cameras = client.list_cameras().await?.cameras.into_iter().filter_map(|status| status.camera);
    let writers = match cameras.find(|camera| camera.name == args.name) {
        Some(camera) => revoke_writers(&client, &camera, console).await?,
        None => Writers::default(),
    };

    let was_there = client.remove_camera(&args.name).await?;
    console.json(&json!({
        "result": if was_there { "done" } else { "absent" },
        "name": args.name,
        "revoked": to_json(&writers.revoked),
        "wider": to_json(&writers.wider),
    }))?;
    if !was_there {
        return Ok(report_absent(&args.name, console));
    }

    let name = clean(&args.name);
    console.message(&format!(
        "removed the camera {name} and revoked its access key; its pictures stay in {BUCKET}/{name}/, but lose \
         their share: a full bucket now deletes them by age alone"
    ));
    if !writers.wider.is_empty() {
        let wider: Vec<String> = writers.wider.iter().map(Credential::describe).collect();
        console.message(&format!(
            "these reach more than that folder, and can still write there: {}\n  if the camera had one of them, \
             end it with `rusty-kv token revoke`, `login revoke` or `key revoke`",
            first_few(&wider, ", ")
        ));
    }
    Ok(Exit::Done)
}

/// Revokes the credentials that may write and are restricted to the camera's folder, and names each.
async fn revoke_writers(client: &Client, camera: &v1::Camera, console: &Console) -> Result<Writers, Error> {
    let folder = camera.prefix.as_bytes();
    let mut writers = Writers::default();

    // The logins are listed only once no token can make another.
    for kind in CredentialKind::ALL {
        for credential in kind.list(client).await? {
            if !credential.may_write || credential.id == camera.key_id {
                continue;
            }
            if credential.prefix.starts_with(folder) {
                credential.revoke(client).await?;
                console.message(&format!("revoked {}", credential.describe()));
                writers.revoked.push(credential);
            } else if folder.starts_with(&credential.prefix) {
                writers.wider.push(credential);
            }
        }
    }
    Ok(writers)
}

fn to_json(credentials: &[Credential]) -> Vec<Value> {
    let each = |Credential { kind, id, name, .. }: &Credential| json!({"kind": kind.command(), "id": id, "name": name});
    credentials.iter().map(each).collect()
}
