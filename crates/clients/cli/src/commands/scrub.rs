//! `scrub`: each board reads all its blobs and its database, and replaces damaged copies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use proto::v1::ScrubNowResponse;
use serde::Serialize;
use tokio::task::JoinSet;

use crate::{
    cluster::{connect::connect, survey::formed_cluster},
    commands::status::describe_unfinished_upload,
    input::settings::Settings,
    json_output::{self, LostBlob},
    process::exit::Exit,
    terminal::{
        bar::TransferBar,
        console::Console,
        escape::escape,
        stall_notice,
        text::{counted, size},
    },
};
use client::{
    Client, Error, Kind,
    view::{ClusterView, LostView, MemberView, UploadView},
};

/// The most blobs without an intact copy that are printed.
const LOST_MAX: usize = 20;

/// One node's result with `-o json`: what its scrub has found, or the error that prevented it.
#[derive(Serialize)]
pub struct ScrubReport {
    pub node_id: String,
    pub name: String,
    /// Number of blobs that were read.
    pub images: u64,
    pub bytes: u64,
    /// Bytes that were read of the node's database; absent if its version does not verify the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database_bytes: Option<u64>,
    /// Whether the tables of its database are damaged.
    pub database_damaged: bool,
    pub damaged: u64,
    pub repaired: u64,
    /// Blobs of which the node has no intact copy.
    pub not_repaired: u64,
    /// Some of these blobs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<LostBlob>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

pub async fn scrub(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let view = formed_cluster(&client).await?;
    let mut results = scrub_all(&client, &view, console).await;

    let mut exit = Exit::Done;
    // For the hash of each blob without an intact copy, the keys and uploads that need it.
    let mut lost = BTreeMap::new();
    for member in &view.members {
        let result = results.remove(&member.node_id).unwrap_or_else(|| Err(unreachable_error(member)));
        console.json(&to_json(member, &result))?;
        match result {
            Ok(response) => {
                console.message(&format!("{}: {}", member.label, summary(&response)));
                if response.not_repaired > 0 {
                    exit = Exit::Verification;
                }

                for blob in response.named {
                    let names: &mut BTreeSet<String> = lost.entry(blob.hash).or_default();
                    names.extend(blob.keys.iter().map(|key| escape(key)));
                }
                for part in &response.parts {
                    let names = lost.entry(part.hash.clone()).or_default();
                    names.insert(format!("a part of {}", describe_unfinished_upload(&UploadView::of(part))));
                }
            }
            Err(error) => {
                let failure_exit =
                    console.fail(&Error { message: format!("{}: {}", member.label, error.message), ..error });
                if exit == Exit::Done {
                    exit = failure_exit;
                }
            }
        }
    }

    if !lost.is_empty() && !console.is_json() {
        console.warn(
            "no board that answers has an intact copy of these files. If a board is off, start it. \
             Otherwise upload them again, restore them from a backup (`rusty-kv restore DIR`), or delete \
             them; until then their damaged copies are kept:",
        );
        for (hash, names) in lost.iter().take(LOST_MAX) {
            let names: Vec<&str> = names.iter().map(|name| &name[..]).collect();
            let names = if names.is_empty() { hex::encode(hash) } else { names.join(", ") };
            console.warn(&format!("  {names}"));
        }
        if lost.len() > LOST_MAX {
            console.warn(&format!("  and {} more", lost.len() - LOST_MAX));
        }
    }
    Ok(exit)
}

/// Scrubs all members that answer, concurrently, and returns their results by node id.
async fn scrub_all(
    client: &Client,
    view: &ClusterView,
    console: &Console,
) -> BTreeMap<u64, Result<ScrubNowResponse, Error>> {
    // Bytes read and bytes to read, of each member.
    let progress: Arc<Mutex<BTreeMap<u64, (u64, u64)>>> = Arc::default();
    let bar = Arc::new(TransferBar::new(console).waiting_for(stall_notice::CLUSTER));

    let mut tasks = JoinSet::new();
    for member in view.members.iter().filter(|member| member.status.is_some()) {
        let client = client.clone();
        let addresses = member.addresses.clone();
        let node_id = member.node_id;
        let progress = progress.clone();
        let bar = bar.clone();
        tasks.spawn(async move {
            let on_progress = |update: &ScrubNowResponse| {
                let mut all = progress.lock().unwrap();
                all.insert(node_id, (update.read_bytes, update.bytes));
                bar.moved(
                    all.values().map(|(read, _)| read).sum(),
                    Some(all.values().map(|(_, bytes)| bytes).sum()),
                );
            };
            (node_id, client.scrub(&addresses, on_progress).await)
        });
    }

    tasks.join_all().await.into_iter().collect()
}

fn unreachable_error(member: &MemberView) -> Error {
    let why = member.why_silent.as_deref().unwrap_or("it does not answer");
    Error::new(Kind::NotExecuted, format!("not asked: {why}"), "start it, then run this again")
}

/// Describes a board's findings in one line.
fn summary(response: &ScrubNowResponse) -> String {
    let database = response.database_bytes.map(|bytes| format!(" and the database ({})", size(bytes)));
    let read = format!(
        "{} read ({}){}",
        counted(response.images, "file"),
        size(response.bytes),
        database.unwrap_or_default()
    );

    if response.database_damaged {
        return format!(
            "{read}: the database is damaged; the board fetches a copy from the leader once the others can \
             do without it. Run this again when `rusty-kv status` says healthy"
        );
    }

    let repaired = match (response.damaged, response.repaired) {
        (0, _) => String::new(),
        (damaged, repaired) if damaged == repaired => format!(", {damaged} damaged and repaired"),
        (damaged, repaired) => format!(", {damaged} damaged, {repaired} of them repaired"),
    };
    match response.not_repaired {
        0 if repaired.is_empty() => format!("{read}, all intact"),
        0 => format!("{read}{repaired}"),
        left => format!("{read}{repaired}, {left} without an intact copy"),
    }
}

fn to_json(member: &MemberView, result: &Result<ScrubNowResponse, Error>) -> ScrubReport {
    let response = result.as_ref().cloned().unwrap_or_default();
    let lost = response.named.iter().map(|lost| {
        let keys = lost.keys.iter().map(|key| key.to_vec()).collect();
        let parts = response.parts.iter().filter(|part| part.hash == lost.hash);
        let uploads = parts.map(UploadView::of).collect();
        json_output::LostBlob::from(&LostView { hash: lost.hash.to_vec(), keys, uploads })
    });

    ScrubReport {
        node_id: json_output::node_id(member.node_id),
        name: member.name.clone(),
        images: response.images,
        bytes: response.bytes,
        database_bytes: response.database_bytes,
        database_damaged: response.database_damaged,
        damaged: response.damaged,
        repaired: response.repaired,
        not_repaired: response.not_repaired,
        lost: lost.collect(),
        error: result.as_ref().err().map(Error::to_string),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_whether_all_is_well() {
        let found = |damaged, repaired, not_repaired| {
            let all = ScrubNowResponse { images: 3, bytes: 3 << 20, ..Default::default() };
            summary(&ScrubNowResponse { damaged, repaired, not_repaired, ..all })
        };
        assert_eq!(found(0, 0, 0), "3 files read (3 MiB), all intact");
        assert_eq!(found(2, 2, 0), "3 files read (3 MiB), 2 damaged and repaired");
        // Another copy had been found damaged before.
        assert_eq!(
            found(2, 1, 2),
            "3 files read (3 MiB), 2 damaged, 1 of them repaired, 2 without an intact copy"
        );
    }
}
