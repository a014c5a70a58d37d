//! Runs the client under tokio's paused clock, so that hours pass in seconds.
//!
//! Only the network is replaced. The `link` is the client's Wi-Fi and TCP, and carries real HTTP/2 to the three
//! scripted boards of a `cluster`. A seeded `history` makes requests amid faults, and checks each result. The
//! `scenarios` script single situations.

mod cluster;
mod history;
mod link;
mod scenarios;
mod service;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::connection::pool::Pool;
use crate::{Client, Error, Options, Sink, Source, Written};
use cluster::{BOARDS, Cluster, address_of};
use link::Link;

/// A client, its link, and the boards.
struct World {
    client: Client,
    link: Arc<Link>,
    cluster: Arc<Cluster>,
}

impl World {
    /// Creates a healthy cluster, which board 0 leads, and a client with the default options.
    fn new(seed: u64) -> World {
        let cluster = Arc::new(Cluster::new());
        let link = Arc::new(Link::new(cluster.clone(), seed));
        let peers = (0..BOARDS).map(|board| address_of(board).parse().unwrap()).collect();

        let mut pool = Pool::new(peers, None, None, None, 1);
        pool.network = Arc::new(link.clone());
        World { client: Client::with_pool(Arc::new(pool), Options::default()), link, cluster }
    }

    /// Uploads `size` zeros.
    async fn upload(&self, key: &str, size: usize) -> Result<Written, Error> {
        self.client.put(key.as_bytes(), Source::Bytes(Bytes::from(vec![0; size])), None, &mut |_, _| {}).await
    }

    /// Downloads a value that exists. The client checks its hash.
    async fn download(&self, key: &str) -> Result<(), Error> {
        let mut sink = Sink::stream("nowhere", tokio::io::sink());
        let meta = self.client.download(key.as_bytes(), &mut sink, &mut |_, _| {}).await?;
        assert!(meta.is_some(), "{key} was stored");
        Ok(())
    }
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}
