//! A camera's pictures are stored and shown, however many slow transfers run beside them.

use std::time::Duration;

use bytes::Bytes;
use e2e::web::{Endpoint, PausedUpload};
use e2e::{Cluster, Discovery, Node, Noise, eventually, on_lan};
use proto::v1::upload_request::{End, Header, Part};
use proto::v1::{Reason, UploadRequest};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The default of `max_uploads`, and the limit on downloads.
const TRANSFERS_MAX: usize = 64;
const UPLOADS_PER_ADDRESS_MAX: usize = 32;
/// How many uploads are passed on to a peer while they arrive.
const STREAMS_MAX: usize = 8;
const VIDEO_BYTES: u64 = 900_000;
/// A node has begun the file of a video once this much has arrived.
const BEGUN_BYTES: usize = 800_000;
const LIMIT_S: u64 = 60;
/// How long a request is watched to see that it waits.
const A_WHILE: Duration = Duration::from_secs(1);

async fn with_bucket(cluster: Cluster) -> (Cluster, Vec<Endpoint>) {
    let cluster = cluster.formed().await;
    cluster.bucket("cams").await;
    let endpoints = cluster.endpoints(&cluster.access_key("house", &[]).await);
    (cluster, endpoints)
}

fn video(number: usize) -> Bytes {
    Noise::new(number as u64, VIDEO_BYTES).into_bytes()
}

/// Begins this many uploads, and waits until the node is writing all of them.
async fn begin_videos(endpoint: &Endpoint, node: &Node, count: usize) -> Vec<PausedUpload> {
    let mut uploads = Vec::new();
    for number in 0..count {
        uploads
            .push(endpoint.begin_put(&format!("cams/{number}"), video(number), BEGUN_BYTES).await.unwrap());
    }
    eventually(LIMIT_S, "the uploads run", async || node.unfinished_blobs(), |files| *files == count).await;
    uploads
}

async fn finish_all(uploads: Vec<PausedUpload>) {
    for response in JoinSet::from_iter(uploads.into_iter().map(PausedUpload::finish)).join_all().await {
        response.unwrap().expect("200");
    }
}

/// Uploads by plain gRPC, which is refused at the limit where HTTP waits.
async fn upload_by_grpc(node: &Node) -> Result<(), Reason> {
    let parts =
        [Part::Header(Header { key: "cams/grpc".into(), ..Default::default() }), Part::End(End::default())];
    let requests = tokio_stream::iter(parts.map(|part| UploadRequest { part: Some(part) }));
    let result = node.kv().service().upload(requests).await;
    result.map(drop).map_err(|status| e2e::Failure::from(status).reason)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn pictures_are_stored_beside_thirty_slow_uploads() {
    let cluster = Cluster::new("slow-uploads", 3, Discovery::Peers).with_slow_timing().serving_http();
    let (mut cluster, endpoints) = with_bucket(cluster).await;
    let leader = cluster.settled().await;
    let followers = cluster.followers(leader);

    let videos = begin_videos(&endpoints[followers[0]], &cluster.nodes[followers[0]], 30).await;
    assert!(cluster.nodes[leader].unfinished_blobs() <= STREAMS_MAX);
    for bytes in [30_000, 300_000, 3_000_000] {
        let picture = Noise::new(bytes, bytes).into_bytes();
        let request = endpoints[followers[0]].request("PUT", "cams/picture").body(picture.clone());
        request.signed(&endpoints[0].key).send().await.unwrap().expect("200");
        assert!(endpoints[leader].get("cams/picture").await.unwrap().expect("200").body == picture);
    }

    // A quorum has every acknowledged video, also those that went to the peers after their last byte.
    finish_all(videos).await;
    cluster.nodes[followers[0]].kill();
    for number in 0..30 {
        let stored = endpoints[followers[1]].get(&format!("cams/{number}")).await.unwrap().expect("200");
        assert!(stored.body == video(number), "video {number}");
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn an_upload_beyond_the_limit_waits_for_a_permit() {
    let (cluster, endpoints) =
        with_bucket(Cluster::new("upload-limit", 1, Discovery::Alone).serving_http()).await;
    let mut videos = begin_videos(&endpoints[0], &cluster.nodes[0], TRANSFERS_MAX).await;

    assert_eq!(upload_by_grpc(&cluster.nodes[0]).await, Err(Reason::Overloaded));
    endpoints[0].put("cams/small", vec![7; 30_000]).await.unwrap().expect("200");
    let mut picture = endpoints[0].begin_put("cams/large", vec![7; 100_000].into(), 100_000).await.unwrap();
    assert!(timeout(A_WHILE, picture.response()).await.is_err(), "it waits");

    finish_all(videos.split_off(TRANSFERS_MAX - 1)).await;
    picture.response().await.unwrap().expect("200");
    cluster.assert_no_panics();
}

#[test]
#[ignore = "end-to-end"]
fn one_machine_gets_half_of_the_permits_over_all_protocols() {
    on_lan(1, async |lan| {
        lan.use_large_frames();
        let (cluster, endpoints) = with_bucket(Cluster::open_on_lan("address-limit", &lan.boards)).await;
        let node = &cluster.nodes[0];
        let mut videos = begin_videos(&endpoints[0], node, UPLOADS_PER_ADDRESS_MAX).await;
        assert_eq!(upload_by_grpc(node).await, Err(Reason::Overloaded));

        let file = cluster.path().join("picture");
        std::fs::write(&file, video(99)).unwrap();
        let from_the_board = node.local_cli(&["upload", "cams/picture", file.to_str().unwrap()]);
        assert!(from_the_board.status.success(), "{from_the_board:?}");

        finish_all(videos.split_off(UPLOADS_PER_ADDRESS_MAX - 1)).await;
        assert_eq!(upload_by_grpc(node).await, Ok(()));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_picture_is_shown_until_slow_viewers_have_all_downloads() {
    let (cluster, endpoints) =
        with_bucket(Cluster::new("slow-viewers", 1, Discovery::Alone).serving_http()).await;
    let endpoint = &endpoints[0];
    // More than the buffers of a connection hold.
    endpoint.put("cams/video", vec![7; 24 << 20]).await.unwrap().expect("200");
    endpoint.put("cams/picture", vec![7; 100_000]).await.unwrap().expect("200");
    let begin_viewing = async || {
        let mut socket = TcpStream::connect(&endpoint.address).await.unwrap();
        let head = endpoint.request("GET", "cams/video").signed(&endpoint.key).head();
        socket.write_all(head.as_bytes()).await.unwrap();
        let mut status = [0; 12];
        socket.read_exact(&mut status).await.unwrap();
        assert_eq!(&status, b"HTTP/1.1 200");
        socket
    };

    let mut viewers = Vec::new();
    for _ in 0..TRANSFERS_MAX {
        viewers.push(begin_viewing().await);
    }
    let mut picture = Box::pin(endpoint.get("cams/picture"));
    assert!(timeout(A_WHILE, &mut picture).await.is_err(), "it waits");

    viewers.pop();
    picture.await.unwrap().expect("200");
    cluster.nodes[0].assert_little_memory();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn all_permits_of_all_boards_need_under_200_megabytes() {
    const CHUNKS: usize = 8;
    let cluster = Cluster::new("all-permits", 3, Discovery::Peers).with_slow_timing().serving_http();
    let (cluster, endpoints) = with_bucket(cluster).await;

    let filler = Noise::new(0, 1 << 20).into_bytes();
    let mut uploads = JoinSet::new();
    for number in 0..endpoints.len() * TRANSFERS_MAX {
        let endpoint = endpoints[number % endpoints.len()].clone();
        let mut request = endpoint.request("PUT", &format!("cams/{number}"));
        request.body = [vec![video(number)], vec![filler.clone(); CHUNKS]].concat();
        request.timeout = Duration::from_secs(10 * LIMIT_S);
        uploads.spawn(async move { request.signed(&endpoint.key).send().await });
    }

    for response in uploads.join_all().await {
        response.unwrap().expect("200");
    }
    cluster.nodes.iter().for_each(|node| node.assert_peak_memory_below(200_000_000));
    cluster.assert_no_panics();
}
