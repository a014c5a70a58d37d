//! Receivers of notifications (feature level 7): their URLs, the alerts announced to each, and the
//! notifications that are still to be delivered.
//!
//! Invariants:
//! - a URL belongs to one receiver, and an id is never used again;
//! - a receiver's [`Progress`] is advanced only by an entry that names its current version, so a retry or a
//!   deposed leader changes nothing;
//! - `Debug` shows no URL.
//!
//! The leader decides what to send and when; see the `alerts` crate.

use std::fmt;

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{ApplyBatch, ObjectOutcome, Table, encode, layout};
use crate::{Error, WallTime};

/// How many receivers a cluster can have.
pub const RECEIVERS_MAX: usize = 8;
pub const RECEIVER_URL_MAX_BYTES: usize = 2 << 10;
/// The size limit of one encoded receiver, including its progress.
const RECORD_MAX_BYTES: usize = 256 << 10;

const RECEIVERS: Table<u64, Receiver> = Table::new(layout::RECEIVERS, "receiver");
const LAST_ID: Table<(), u64> = Table::new(layout::LAST_RECEIVER, "id of a receiver");

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotifyChange {
    /// Adds a receiver, or changes the settings of the one that has this URL.
    Add {
        settings: ReceiverSettings,
        at: WallTime,
    },
    Remove {
        id: u64,
    },
    /// Replaces a receiver's progress, if the receiver still has this version.
    Advance {
        id: u64,
        version: u64,
        progress: Progress,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receiver {
    pub id: u64,
    pub settings: ReceiverSettings,
    pub added: WallTime,
    /// Counts the changes of this record.
    pub version: u64,
    pub progress: Progress,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceiverSettings {
    /// The URL to notify. It may contain secrets.
    pub url: String,
    pub format: ReceiverFormat,
    /// How long a condition lasts before it is announced.
    pub after_s: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReceiverFormat {
    Json,
    Ntfy,
    Heartbeat,
    // From level 8 on.
    Slack,
    Discord,
    Telegram,
}

/// The state of the deliveries to one receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The alerts whose last notification, delivered or not, says that they are firing.
    pub announced: Vec<SentAlert>,
    /// The notifications that are not delivered yet, the oldest first.
    pub outbox: Vec<Notification>,
    /// How many notifications have entered the outbox.
    pub enqueued: u64,
    /// How many notifications have left the outbox undelivered.
    pub dropped: u64,
    pub last_success: Option<WallTime>,
    /// Set while deliveries fail.
    pub failure: Option<DeliveryFailure>,
}

/// An alert that was announced to a receiver as firing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentAlert {
    pub alert: String,
    pub subject: String,
    pub since_ms: u64,
    /// How long the condition must be over before the alert counts as resolved.
    pub hold_s: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// The sequence number: the value of [`Progress::enqueued`] once this notification was counted.
    pub number: u64,
    pub alert: String,
    pub subject: String,
    pub is_firing: bool,
    pub message: String,
    /// When the condition began, in milliseconds since 1970.
    pub since_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryFailure {
    /// The error message, without the URL.
    pub error: String,
    pub since: WallTime,
}

impl fmt::Debug for ReceiverSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReceiverSettings")
            .field("format", &self.format)
            .field("after_s", &self.after_s)
            .finish_non_exhaustive()
    }
}

/// All receivers, in order of their ids.
pub fn receivers(store: &dyn StateStore) -> Result<Vec<Receiver>, Error> {
    RECEIVERS.list(store, RECEIVERS_MAX)
}

pub fn receiver(store: &dyn StateStore, id: u64) -> Result<Option<Receiver>, Error> {
    RECEIVERS.get(store, &id)
}

impl ApplyBatch<'_> {
    pub(super) fn change_receivers(&mut self, change: NotifyChange) -> Result<ObjectOutcome, Error> {
        match change {
            NotifyChange::Add { settings, at } => self.add_receiver(settings, at),
            NotifyChange::Remove { id } if receiver(self.store, id)?.is_some() => {
                self.writes.push(RECEIVERS.delete(&id));
                Ok(ObjectOutcome::Changed)
            }
            NotifyChange::Remove { .. } => Ok(ObjectOutcome::Unchanged),
            NotifyChange::Advance { id, version, progress } => Ok(match receiver(self.store, id)? {
                Some(existing) if existing.version == version => {
                    self.put_receiver(Receiver { progress, ..existing })
                }
                _ => ObjectOutcome::SourceChanged,
            }),
        }
    }

    fn add_receiver(&mut self, settings: ReceiverSettings, at: WallTime) -> Result<ObjectOutcome, Error> {
        let all = receivers(self.store)?;
        let is_full = all.len() >= RECEIVERS_MAX;

        if let Some(mut existing) = all.into_iter().find(|existing| existing.settings.url == settings.url) {
            if existing.settings == settings {
                return Ok(ObjectOutcome::Unchanged);
            }
            if settings.format == ReceiverFormat::Heartbeat {
                existing.progress = Progress { enqueued: existing.progress.enqueued, ..Progress::default() };
            }
            return Ok(self.put_receiver(Receiver { settings, ..existing }));
        }

        if is_full || settings.url.len() > RECEIVER_URL_MAX_BYTES {
            return Ok(ObjectOutcome::TooMany);
        }
        let id = LAST_ID.get(self.store, &())?.unwrap_or(0).saturating_add(1);
        self.writes.push(LAST_ID.put(&(), &id));
        Ok(self.put_receiver(Receiver { id, settings, added: at, version: 0, progress: Progress::default() }))
    }

    /// Saves a receiver with its next version. Returns `TooMany` if the record is too large.
    fn put_receiver(&mut self, mut receiver: Receiver) -> ObjectOutcome {
        receiver.version = receiver.version.wrapping_add(1);
        if encode(&receiver).len() > RECORD_MAX_BYTES {
            return ObjectOutcome::TooMany;
        }
        self.writes.push(RECEIVERS.put(&receiver.id, &receiver));
        ObjectOutcome::Changed
    }
}
