//! The logins and access keys that were used at this node, until `auth::last_used` has handled them.

use std::{collections::BTreeMap, sync::Mutex};

use replica::state::{Credential, UsedCredential};
use tokio::sync::Notify;

/// The most credentials that are pending. Further uses are dropped; a later use will be recorded.
const PENDING_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub struct PendingUses {
    pending: Mutex<BTreeMap<Credential, UsedCredential>>,
    pub(crate) wake: Notify,
    /// Held while the leader decides on a use and writes it.
    pub(crate) appending: tokio::sync::Mutex<()>,
}

impl PendingUses {
    /// Records that this access key has authenticated a request. Never waits.
    pub fn record_key(&self, id: &str) {
        self.record(UsedCredential::AccessKey(id.into()));
    }

    pub(crate) fn record(&self, used: UsedCredential) {
        let mut pending = self.pending.lock().unwrap();
        if pending.len() < PENDING_MAX {
            pending.insert(used.credential(), used);
            self.wake.notify_one();
        }
    }

    pub(crate) fn take(&self) -> Vec<UsedCredential> {
        std::mem::take(&mut *self.pending.lock().unwrap()).into_values().collect()
    }
}
