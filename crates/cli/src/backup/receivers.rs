//! Receivers of notifications in a backup, and their restore. One that is known to be removed stays removed, and one
//! that exists stays as it is. Undelivered notifications are not saved.

use proto::v1::{self, Reason, ReceiverFormat};
use serde::{Deserialize, Serialize};

use crate::terminal::console::Console;
use client::{Client, Error, Kind};

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receiver {
    pub id: u64,
    /// May contain secrets.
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

impl From<&v1::Receiver> for Receiver {
    fn from(receiver: &v1::Receiver) -> Receiver {
        Receiver {
            id: receiver.id,
            url: receiver.url.clone(),
            format: receiver.format,
            after_s: receiver.after_s,
        }
    }
}

/// Returns how many came back. `is_removed`: whether one is not restored if the cluster lacks it.
pub async fn restore(
    client: &Client,
    saved: &[Receiver],
    is_removed: impl Fn(&Receiver) -> bool,
    console: &Console,
) -> Result<u64, Error> {
    if saved.is_empty() {
        return Ok(0);
    }
    let present = match client.list_receivers().await {
        Err(error) if matches!(error.reason, Reason::Busy | Reason::ProtocolVersion) => {
            console.warn(
                "the receivers of notifications were not restored, because some nodes run an older version or are \
                 off; upgrade or start them, and run this command again",
            );
            return Ok(0);
        }
        listed => listed?,
    };
    let mut done = 0;
    for receiver in saved.iter().filter(|receiver| present.iter().all(|known| known.url != receiver.url)) {
        let why = match ReceiverFormat::try_from(receiver.format) {
            _ if is_removed(receiver) => "it was removed; `rusty-kv notify add` adds it again".into(),
            Err(_) => "its format needs a newer version of this program".into(),
            Ok(format) => match client.add_receiver(&receiver.url, format, Some(receiver.after_s)).await {
                Ok(_) => {
                    done += 1;
                    continue;
                }
                Err(error) if error.kind == Kind::Rejected => error.message,
                Err(error) => return Err(error),
            },
        };
        console.warn(&format!("receiver {} of the backup was not restored: {why}", receiver.id));
    }
    Ok(done)
}
