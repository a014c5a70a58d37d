//! `mirror adopt`: accepts the remote that this machine sees as the mirror's copy, without filling it.
//!
//! A mirror recognizes its copy by a *marker* file, and a board that does not find the marker is *stray*; see
//! `copy`. Only the owner may adopt a remote without one, because a mistyped password looks like an emptied
//! remote. While another board still finds the marker, the remote was not emptied, so the command refuses.

use std::io::{IsTerminal as _, stdin};

use proto::v1::Mirror;
use serde_json::json;

use super::{
    args::MirrorAdopt,
    copy::{
        audit::{Audit, board_name},
        batch::BatchSender,
        bucket::has_deletion_rule,
        proof::CopyIdentity,
        record,
    },
    machine::sync_disks,
    remote::{LocalDisk, RemoteAccess, remote_error},
};
use crate::{
    process::exit::Exit,
    terminal::{console::Console, prompt::ask_yes_no, text::clean},
};
use client::{Error, Kind};

const TEST_PASSWORD: &str = "A mistyped password looks like an emptied remote. Test the password first: get a new \
                                 picture back with the one that you wrote down (docs/mirror.md#get-everything-back).";

pub async fn run(
    args: &MirrorAdopt,
    audit: Audit<'_>,
    stored: Mirror,
    console: &Console,
) -> Result<Exit, Error> {
    audit.remote.check_key()?;
    let identity = audit.identify(&stored).await?;
    let is_new_copy = needs_marker(audit, identity);
    if is_new_copy {
        check_new_copy(audit, identity, console).await?;
        if !args.yes && stdin().is_terminal() {
            if !ask_yes_no("Adopt this copy?").await? {
                return Ok(console.declined("nothing was changed"));
            }
            // A board may have come back while the question was open.
            check_other_boards(audit, identity).await?;
        }
    }

    adopt(audit, stored, is_new_copy).await?;
    console.json(&json!({"result": "done", "name": args.name}))?;
    console.message(&format!(
        "the mirror {} continues with this copy as it is; to send the older files too: {}",
        audit.settings.name,
        audit.repair_command()
    ));
    Ok(Exit::Done)
}

/// Returns whether the remote needs a new marker to become the mirror's copy. That is never so if the
/// credential could not find one.
pub fn needs_marker(audit: Audit<'_>, identity: CopyIdentity) -> bool {
    identity != CopyIdentity::Same && audit.remote.access() != RemoteAccess::Blind
}

/// Fails if this machine's remote must not become the copy, because another board still finds the old copy,
/// or a local disk seems unmounted. Otherwise warns that the password may be mistyped.
pub async fn check_new_copy(
    audit: Audit<'_>,
    identity: CopyIdentity,
    console: &Console,
) -> Result<(), Error> {
    check_other_boards(audit, identity).await?;
    audit.remote.check_disk(LocalDisk::check_without_marker).await?;
    console.warn(TEST_PASSWORD);
    Ok(())
}

/// Fails if this board is stray, but another one found the copy at its last check.
async fn check_other_boards(audit: Audit<'_>, identity: CopyIdentity) -> Result<(), Error> {
    if identity != CopyIdentity::Other {
        return Ok(());
    }

    let stored = audit.stored().await?;
    let Some(board) = other_board_with_copy(&stored, &board_name()).map(clean) else { return Ok(()) };
    let name = &audit.settings.name;
    Err(Error::new(
        Kind::Rejected,
        format!(
            "this machine does not find the copy of the mirror {name}, but {board} did at its last check, so the \
             password or another setting may be wrong here"
        ),
        format!(
            "copy /etc/rusty-kv/mirror from {board}. If you have changed or emptied the remote deliberately, first \
             stop the mirror on {board}: sudo systemctl stop rusty-kv-mirror@{name}"
        ),
    ))
}

/// Returns the name of another board that finds the marker, if any. It is enough to look at the worker,
/// because a stray worker hands over to any such board.
fn other_board_with_copy<'a>(stored: &'a Mirror, this_board: &str) -> Option<&'a str> {
    let worker = &stored.worker;
    let is_stray = stored.proof.as_ref()?.stray_boards.contains(worker);
    (!worker.is_empty() && worker != this_board && !is_stray).then_some(worker)
}

/// Sends the files that the regular checks sample, and records the adoption in the cluster. A new copy also
/// gets a marker, and the backlog of unsent older files is dropped.
async fn adopt(audit: Audit<'_>, mut stored: Mirror, is_new_copy: bool) -> Result<(), Error> {
    if is_new_copy {
        stored.position.get_or_insert_default().gaps.clear();
    }

    // Without these one or two files, the next check would raise the alert again.
    let sampled = audit.sampled_files(&stored).await?;
    let sender = BatchSender::new(audit.client, audit.remote, &audit.settings.prefix);
    if let Some((_, why)) = sender.send(&sampled).await?.first() {
        return Err(remote_error(why));
    }
    sync_disks().await;

    let holds_albums = !has_deletion_rule(audit.client, &audit.settings.prefix).await?;
    let marker = if is_new_copy { Some(audit.write_marker(0).await?) } else { None };
    let position = if is_new_copy { stored.position.clone() } else { None };
    record::update(audit.client, &stored, position, |proof| {
        if let Some(marker) = marker {
            (proof.copy_id, proof.marked_ms) = marker;
        }
        proof.is_uncertain |= is_new_copy || proof.is_incomplete;
        // Albums never expire, so their alert lasts until the copy is filled.
        proof.is_incomplete = (is_new_copy || proof.is_incomplete) && holds_albums;
        // This forgets stray boards that no longer exist. The others will report themselves again.
        proof.stray_boards.clear();
    })
    .await
}

#[cfg(test)]
mod tests {
    use proto::v1::MirrorProof;

    use super::*;

    #[test]
    fn only_another_board_that_finds_the_marker_prevents_an_adoption() {
        let proof = Some(MirrorProof { stray_boards: vec!["stray".into()], ..Default::default() });
        for (worker, expected) in [("other", Some("other")), ("this", None), ("stray", None), ("", None)] {
            let stored = Mirror { worker: worker.into(), proof: proof.clone(), ..Default::default() };
            assert_eq!(other_board_with_copy(&stored, "this"), expected);
        }
    }
}
