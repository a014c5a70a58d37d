//! Receivers of notifications in a backup, and their restore. One that is known to be removed stays removed,
//! and one that exists stays as it is. Undelivered notifications are not saved.

use proto::v1::{self, ReceiverFormat};
use serde::{Deserialize, Serialize};

use super::table::{RecordTable, RestoreTarget, TableRecord};
use client::{Error, Kind};

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receiver {
    pub id: u64,
    /// The receiver's URL. It may contain secrets, so `Debug` omits it.
    pub url: String,
    /// As in `ReceiverFormat` of the protocol.
    format: i32,
    after_s: u64,
}

impl std::fmt::Debug for Receiver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Receiver").field("id", &self.id).finish_non_exhaustive()
    }
}

impl TableRecord for Receiver {
    fn save(snapshot: &v1::FreezeResponse) -> Vec<Receiver> {
        let save = |v1::Receiver { id, url, format, after_s, .. }| Receiver { id, url, format, after_s };
        snapshot.receivers.iter().cloned().map(save).collect()
    }

    fn id(&self) -> String {
        self.url.clone()
    }

    async fn restore(table: &RecordTable<Receiver>, target: &RestoreTarget<'_>) -> Result<u64, Error> {
        if table.records.is_empty() {
            return Ok(0);
        }

        let RestoreTarget { client, progress, .. } = target;
        let present = client.list_receivers().await?;

        let mut restored_count = 0;
        for saved in table.records.iter().filter(|saved| present.iter().all(|known| known.url != saved.url)) {
            let why = if table.is_removed(saved, target) {
                "it was removed; `rusty-kv notify add` adds it again".into()
            } else {
                match ReceiverFormat::try_from(saved.format) {
                    Err(_) => "its format needs a newer version of this program".into(),
                    Ok(format) => match client.add_receiver(&saved.url, format, Some(saved.after_s)).await {
                        Ok(_) => {
                            restored_count += 1;
                            continue;
                        }
                        Err(error) if error.kind == Kind::Rejected => error.message,
                        Err(error) => return Err(error),
                    },
                }
            };
            progress.warn(&format!("receiver {} of the backup was not restored: {why}", saved.id));
        }
        Ok(restored_count)
    }
}
