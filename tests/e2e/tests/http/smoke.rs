//! A short test of the HTTP listener that needs no external program.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use e2e::web::{AccessKey, Endpoint};
use e2e::{Cluster, Discovery, Noise, within};

/// How long writes continue before the leader dies, and after there is a new one.
const A_WHILE: Duration = Duration::from_millis(300);
/// The pause between two pictures, which keeps them few enough for one listing.
const PAUSE: Duration = Duration::from_millis(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn put_and_get_survive_leader_kill() {
    let mut cluster = Cluster::new("http-everyday", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    let endpoints = cluster.endpoints(&key);

    let picture = Noise::new(1, 300_000).into_bytes();
    endpoints[0].put("cams/front/1.jpg", picture.clone()).await.unwrap().expect("200");
    for endpoint in &endpoints {
        let full = endpoint.get("cams/front/1.jpg").await.unwrap().expect("200");
        assert!(full.body == picture, "other bytes than were stored: {full}");
        let request = endpoint.request("GET", "cams/front/1.jpg").header("range", "bytes=100000-100099");
        let range = endpoint.send(request).await.unwrap().expect("206");
        assert_eq!(range.body, picture[100_000..100_100], "{range}");
        assert_eq!(range.header("content-range"), Some("bytes 100000-100099/300000"), "{range}");
        assert_eq!(endpoint.list("cams", "front/").await.unwrap(), ["front/1.jpg"]);
    }

    let thief =
        Endpoint { key: AccessKey { secret: "guessed".into(), ..key.clone() }, ..endpoints[1].clone() };
    thief.get("cams/front/1.jpg").await.unwrap().expect("403 SignatureDoesNotMatch");
    thief.put("cams/front/2.jpg", "x").await.unwrap().expect("403 SignatureDoesNotMatch");
    endpoints[2].get("cams/front/2.jpg").await.unwrap().expect("404 NoSuchKey");

    let leader = cluster.settled().await;
    let followers = cluster.followers(leader);
    let stop = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = followers
        .iter()
        .map(|index| tokio::spawn(write(endpoints[*index].clone(), format!("by{index}/"), stop.clone())))
        .collect();

    tokio::time::sleep(A_WHILE).await;
    cluster.nodes[leader].kill();
    cluster.settled().await;
    tokio::time::sleep(A_WHILE).await;
    stop.store(true, Ordering::Relaxed);

    for (index, writer) in followers.iter().zip(writers) {
        let written = within(60, "the last write ends", writer).await.unwrap();
        assert!(!written.is_empty());
        for reader in &followers {
            let listed = endpoints[*reader].list("cams", &format!("by{index}/")).await.unwrap();
            assert_eq!(listed, written, "acknowledged by {index}, listed by {reader}");
        }
    }

    cluster.nodes[leader].start();
    cluster.converged().await;
    cluster.assert_no_panics();
}

/// Stores pictures until `stop` is set, and returns their names. Every write must succeed.
async fn write(endpoint: Endpoint, folder: String, stop: Arc<AtomicBool>) -> Vec<String> {
    let mut written = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        // Every fourth one is too large for the log.
        let bytes = if written.len() % 4 == 0 { 100_000 } else { 1_000 };
        let name = format!("{folder}{:04}.jpg", written.len());
        let picture = Noise::new(written.len() as u64, bytes).into_bytes();
        endpoint.put(&format!("cams/{name}"), picture).await.unwrap().expect("200");
        written.push(name);
        tokio::time::sleep(PAUSE).await;
    }
    written
}
