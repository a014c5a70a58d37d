//! `mirror adopt`: makes what this machine sees the mirror's copy, without filling it.
//!
//! Only the owner decides that, because a mistyped password looks like an emptied remote.

use std::io::{IsTerminal as _, stdin};

use proto::v1::Mirror;
use serde_json::json;

use super::{
    args::MirrorAdopt,
    audit::Audit,
    batch::Sender,
    disk::LocalDisk,
    open::with_mirror,
    proof::Identity,
    record,
    remote::{Access, sync_disks},
    report::remote_fails,
};
use crate::{
    exit::Exit,
    terminal::{ask::ask, console::Console},
};
use client::{Client, Error};

pub const TEST_PASSWORD: &str = "A mistyped password looks like an emptied remote. Test the password first: get a new \
                                 picture back with the one that you wrote down (docs/mirror.md#get-everything-back).";

pub async fn run(args: &MirrorAdopt, client: &Client, console: &Console) -> Result<Exit, Error> {
    with_mirror(&args.name, args.to.as_ref(), client, console, async |audit, stored| {
        confirm_and_adopt(args, audit, stored, console).await
    })
    .await
}

async fn confirm_and_adopt(
    args: &MirrorAdopt,
    audit: Audit<'_>,
    stored: Mirror,
    console: &Console,
) -> Result<Exit, Error> {
    let is_new = needs_marker(audit, &stored, audit.identify(&stored).await?);
    if is_new {
        audit.remote.rclone.check_disk(LocalDisk::check_without_marker).await?;
        console.warn(TEST_PASSWORD);
        if !args.yes && stdin().is_terminal() && !ask("Adopt this copy?").await? {
            return Ok(Exit::Done);
        }
    }
    adopt(audit, stored, is_new).await?;
    console.json(&json!({"result": "done", "name": args.name}))?;
    console.message(&format!(
        "the mirror {} continues with this copy as it is; to send the older files too: {}",
        audit.settings.name,
        audit.repair_command()
    ));
    Ok(Exit::Done)
}

pub fn needs_marker(audit: Audit<'_>, stored: &Mirror, identity: Identity) -> bool {
    identity != Identity::Same && stored.proof.is_some() && audit.remote.access() != Access::Blind
}

async fn adopt(audit: Audit<'_>, mut stored: Mirror, is_new: bool) -> Result<(), Error> {
    if is_new {
        stored.position.get_or_insert_default().gaps.clear();
    }
    // Without these one or two files, the next check would raise the alert again.
    let sampled = audit.sampled_files(&stored).await?;
    let sender = Sender::new(audit.client, audit.remote, &audit.settings.prefix);
    if let Some((_, why)) = sender.send(&sampled).await?.first() {
        return Err(remote_fails(why));
    }
    sync_disks().await;
    let marked = if is_new { Some(audit.write_marker(0).await?) } else { None };
    record::update(audit.client, &stored, stored.position.clone().filter(|_| is_new), |proof| {
        if let Some(marked) = marked {
            (proof.copy_id, proof.marked_ms) = marked;
        }
        proof.is_uncertain |= is_new || proof.is_incomplete;
        // Nothing expires among the albums, so their alert lasts until the copy is filled.
        proof.is_incomplete =
            (is_new || proof.is_incomplete) && super::is_album_prefix(&audit.settings.prefix);
        // This forgets boards that are gone. The others report again.
        proof.stray_boards.clear();
    })
    .await
}
