//! Where `download` and `backup` read from: the cluster, or with `--stale` only the node of this board.

use std::{
    io::{IsTerminal as _, stdout},
    path::Path,
    sync::Arc,
};

use bytes::Bytes;

use crate::{
    cluster::{connect::connect, dropouts, lost_blobs},
    input::settings::Settings,
    local_node::{socket, space::guard_for},
    terminal::{
        bar::TransferBar,
        console::Console,
        stall_notice,
        text::{clean, timestamp},
    },
};
use client::{Client, Error, Item, Kind, Listing, Meta, Progress, Sink, Snapshot};
use transfer::space_guard::SpaceGuard;

#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "a command has one, and a copy for each file in flight")]
pub enum ReadSource {
    Cluster(Client),
    /// A snapshot of this board's node, which may lack the latest writes.
    Board(Arc<Snapshot>),
}

/// A paged listing of the keys below a prefix, with their hashes.
pub enum KeyListing {
    Cluster(Box<Listing>),
    Board { snapshot: Arc<Snapshot>, prefix: Vec<u8>, after: Bytes },
}

impl ReadSource {
    /// Connects to the cluster. With `is_stale`, opens a snapshot of this board's node instead, and warns how
    /// old its data is.
    pub async fn open(is_stale: bool, settings: &Settings, console: &Console) -> Result<ReadSource, Error> {
        if !is_stale {
            let client = connect(settings).await?;
            dropouts::wait_out(&client, settings, console);
            return Ok(ReadSource::Cluster(client));
        }
        if settings.peers.is_some() {
            let message = "--stale reads only from the node of this board, not over the network";
            let next = "run it as root on that board, without --addr, RUSTY_KV_ADDR or `addr` in client.toml";
            return Err(Error::new(Kind::Usage, message, next));
        }

        let snapshot = Snapshot::stale(&socket::path(None)?, settings.options()).await?;
        let head = &snapshot.head;
        console.warn(&format!(
            "stale read: {} has the data as of revision {}{}; later writes are missing",
            clean(head.stale.as_ref().map_or("this board", |stale| &stale.node_name)),
            head.revision,
            head.time.map_or(String::new(), |time| format!(", last written {}", timestamp(time.ms))),
        ));
        Ok(ReadSource::Board(Arc::new(snapshot)))
    }

    pub fn for_transfer(self) -> ReadSource {
        match self {
            ReadSource::Cluster(client) => ReadSource::Cluster(client.for_transfer()),
            board => board,
        }
    }

    /// Returns the cluster's client, or `None` for a stale read, which must not wait for the cluster.
    pub fn cluster(&self) -> Option<&Client> {
        if let ReadSource::Cluster(client) = self { Some(client) } else { None }
    }

    /// Returns the guard for a job that writes what it reads from here to `target`, if it needs one.
    pub async fn space_guard(&self, target: &Path) -> Option<SpaceGuard> {
        guard_for(target, async || self.cluster().cloned()).await
    }

    pub fn list(&self, prefix: &[u8]) -> KeyListing {
        match self {
            ReadSource::Cluster(client) => {
                KeyListing::Cluster(Box::new(client.list(prefix, b"", None).with_hashes()))
            }
            ReadSource::Board(snapshot) => {
                KeyListing::Board { snapshot: snapshot.clone(), prefix: prefix.to_vec(), after: Bytes::new() }
            }
        }
    }

    /// Returns the size of a key's value; `None` if the key is absent.
    pub async fn size_of(&self, key: &[u8]) -> Result<Option<u64>, Error> {
        let first_items = match self {
            ReadSource::Cluster(client) => {
                client.list(key, b"", Some(1)).next_page().await?.unwrap_or_default()
            }
            ReadSource::Board(snapshot) => snapshot.items(key, &Bytes::new()).await?,
        };
        Ok(first_items.first().filter(|item| item.key == key).map(|item| item.meta.size))
    }

    /// Like `download`, but with a progress bar of its own.
    pub async fn fetch(
        &self,
        key: &[u8],
        sink: &mut Sink<'_>,
        console: &Console,
    ) -> Result<Option<Meta>, Error> {
        let mut bar = TransferBar::new(console);
        // A pager stops reading for as long as its user likes, and the notice would be drawn over its text.
        if stdout().is_terminal() {
            bar = bar.waiting_for(stall_notice::CLUSTER_OR_DISK);
        }
        let notify = |text: &str| bar.print_above(|| console.message(&format!("rusty-kv: {text}")));
        self.download(key, sink, &mut |done, total| bar.moved(done, total), &notify).await
    }

    /// Streams a key's value to `sink`. Returns `None` if the key is absent. For `notify`, see
    /// [`lost_blobs::download`].
    pub async fn download(
        &self,
        key: &[u8],
        sink: &mut Sink<'_>,
        progress: Progress<'_>,
        notify: &(dyn Fn(&str) + Sync),
    ) -> Result<Option<Meta>, Error> {
        match self {
            ReadSource::Cluster(client) => lost_blobs::download(client, key, sink, progress, notify).await,
            ReadSource::Board(snapshot) => snapshot.download_key(key, sink, progress).await,
        }
    }
}

impl KeyListing {
    /// Returns the next page, which has at least one key, or `None` at the end.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Item>>, Error> {
        match self {
            KeyListing::Cluster(listing) => listing.next_page().await,
            KeyListing::Board { snapshot, prefix, after } => {
                let page = snapshot.items(prefix, after).await?;
                let Some(last) = page.last() else { return Ok(None) };
                *after = last.key.clone();
                Ok(Some(page))
            }
        }
    }
}
