//! What the commands of one connection share, and what all connections share.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, atomic::AtomicUsize},
    time::Duration,
};

use node::{
    Node,
    requests::{blocking, read_barrier},
};
use replica::state;
use tokio::time::Instant;

use crate::{login::Guest, own::Own, refusal::Refusal};

/// The log has the same reason for the same access key once in this time, however often its client tries.
const TOLD_EACH_MS: u64 = 60_000;
/// And no more lines than this.
const TOLD_MAX: usize = 64;

/// What all connections share.
pub struct Door {
    pub node: Arc<Node>,
    /// How many ports were opened for files.
    pub ports: AtomicUsize,
    /// When the log last had a reason for an access key.
    told: Mutex<BTreeMap<(String, String), Instant>>,
}

pub struct Session {
    pub door: Arc<Door>,
    pub from: IpAddr,
    pub own: Mutex<Own>,
}

impl Door {
    pub fn new(node: Arc<Node>) -> Door {
        Door { node, ports: AtomicUsize::default(), told: Mutex::default() }
    }

    /// Logs why a client fails: a camera shows its replies to nobody.
    pub fn tell(&self, id: &str, from: IpAddr, why: &str) {
        let (mut told, now) = (self.told.lock().unwrap(), Instant::now());
        told.retain(|_, at| now - *at < Duration::from_millis(TOLD_EACH_MS));
        let line = (id.to_owned(), why.to_owned());
        if told.len() < TOLD_MAX && !told.contains_key(&line) {
            told.insert(line, now);
            log::warn!(access_key = id, address:% = from, reason = why; "an FTP client failed");
        }
    }
}

impl Session {
    pub fn new(door: Arc<Door>, from: IpAddr) -> Session {
        Session { door, from: from.to_canonical(), own: Mutex::default() }
    }

    /// An error if the access key is not the same any more. What is read next is not outdated.
    pub async fn admit(&self, guest: &Guest) -> Result<(), Refusal> {
        read_barrier(&self.door.node).await?;
        let (state, id) = (self.door.node.state(), guest.visitor.key.id.clone());
        let key = blocking(move || state::access_key(&*state, &id)).await?;
        match key.is_some_and(|key| key == guest.visitor.key) {
            true => Ok(()),
            false => Err(Refusal::new(550, "the access key was revoked")),
        }
    }
}
