//! No protocol completes a read with the bytes of a damaged blob.

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::process::Command;

use bytes::Bytes;
use e2e::web::Endpoint;
use e2e::{Cluster, Discovery, Node, Noise};
use proto::v1::DownloadRequest;
use proto::v1::download_response::Part;

use super::cross_protocol::{PART_BYTES, put_in_parts};

const KEY: &str = "cams/clips/1.mp4";

#[derive(Clone, Copy, Debug)]
enum Reader {
    Http,
    PartCopy,
    Grpc,
    Ftp,
    Zip,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn every_protocol_fails_on_a_damaged_range() {
    let cluster =
        Cluster::new("http-damage", 1, Discovery::Alone).serving_http().serving_ftp().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    let endpoints = cluster.endpoints(&key);
    let node = &cluster.nodes[0];

    // The range spans two parts, and only the first is large enough to have its checksums on the disk.
    let range = PART_BYTES - 400_000..PART_BYTES + 400_000;
    let mut seeds = 1..;
    for reader in [Reader::Http, Reader::PartCopy, Reader::Grpc, Reader::Ftp, Reader::Zip] {
        for (damaged, has_cache) in [(range.start, true), (range.start, false), (range.end - 1, true)] {
            let value = Noise::new(seeds.next().unwrap(), PART_BYTES as u64 + 900_000).into_bytes();
            put_in_parts(&endpoints, KEY, &value).await;
            let part = value.chunks(PART_BYTES).nth(damaged / PART_BYTES).unwrap();
            let file =
                File::options().write(true).open(node.blob_file(blake3::hash(part).as_bytes())).unwrap();

            if has_cache {
                let bytes = reader.read(node, &endpoints[0], &range).await;
                assert!(bytes == Some(value.slice(range.clone())), "{reader:?} cannot read an intact file");
            } else {
                fs::remove_dir_all(node.data_dir().join("blobs/checksums")).unwrap();
            }

            file.write_all_at(&[!value[damaged]], (damaged % PART_BYTES) as u64).unwrap();
            let bytes = reader.read(node, &endpoints[0], &range).await;
            assert!(bytes.is_none(), "{reader:?} succeeds with damage at {damaged}; cache: {has_cache}");
        }
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn scrub_brings_the_checksums_up_to_date() {
    let cluster = Cluster::new("http-checksums", 1, Discovery::Alone).formed().await;
    let video = Noise::new(1, PART_BYTES as u64);
    video.clone().store(&cluster.client(std::time::Duration::from_secs(30)).await, KEY).await;
    let dir = cluster.nodes[0].data_dir().join("blobs/checksums");
    let file = dir.join(blake3::Hash::from(video.hash()).to_string());
    let on_receipt = fs::read(&file).unwrap();

    // As if an older version had deleted one video and received another.
    let orphan = dir.join(blake3::hash(b"deleted").to_string());
    fs::rename(&file, &orphan).unwrap();
    cluster.cli(&["scrub"], 0);
    assert_eq!(fs::read(&file).unwrap(), on_receipt);
    assert!(!orphan.exists());
}

impl Reader {
    /// Reads a range of `KEY` with this protocol. Returns `None` if the client sees an error.
    async fn read(self, node: &Node, endpoint: &Endpoint, range: &Range<usize>) -> Option<Bytes> {
        let span = format!("{}-{}", range.start, range.end - 1);
        match self {
            Reader::Http => {
                let request = endpoint.request("GET", KEY).header("range", &format!("bytes={span}"));
                let response = request.signed(&endpoint.key).send().await.ok()?;
                (response.status == 206).then_some(response.body)
            }
            Reader::PartCopy => copy_part(endpoint, &span).await,
            Reader::Grpc => download(node, range).await,
            // curl hangs up at the end of the range, and ignores the reply.
            Reader::Ftp => {
                let key = &endpoint.key;
                let url = format!("ftp://{}:{}@127.0.0.1:{}/{KEY}", key.id, key.secret, node.ftp.unwrap());
                let mut curl = Command::new("curl");
                let output =
                    curl.args(["-s", "--noproxy", "*", "-m", "60", "-r", &span, &url]).output().unwrap();
                output.status.success().then(|| output.stdout.into())
            }
            Reader::Zip => {
                let request = endpoint.request("GET", "-/download").query("in", "cams/clips/");
                let archive = request.with_password(&endpoint.key).send().await.ok()?.expect("200").body;
                // The file follows a header of 30 bytes, its name, and extra fields.
                let length_at = |at: usize| usize::from(u16::from_le_bytes([archive[at], archive[at + 1]]));
                let blocks = archive[30 + length_at(26) + length_at(28)..].chunks(5 + 65_535);
                // Each uncompressed deflate block has a header of 5 bytes.
                let file: Bytes = blocks.flat_map(|block| block.iter().skip(5)).copied().collect();
                (!archive[30..].starts_with(b"MISSING.txt")).then(|| file.slice(range.clone()))
            }
        }
    }
}

async fn copy_part(endpoint: &Endpoint, span: &str) -> Option<Bytes> {
    const COPY: &str = "cams/copy";
    let begun = endpoint.send(endpoint.request("POST", COPY).query("uploads", "")).await.unwrap();
    let upload = begun.elements("UploadId").remove(0);

    let copy = endpoint.request("PUT", COPY).query("partNumber", "1").query("uploadId", &upload);
    let copy =
        copy.header("x-amz-copy-source", KEY).header("x-amz-copy-source-range", &format!("bytes={span}"));
    let etag = copy.signed(&endpoint.key).send().await.unwrap().elements("ETag").pop()?;

    let part = format!("<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>");
    let list = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
    endpoint.send(endpoint.request("POST", COPY).query("uploadId", &upload).body(list)).await.unwrap();
    Some(endpoint.get(COPY).await.unwrap().expect("200").body)
}

async fn download(node: &Node, range: &Range<usize>) -> Option<Bytes> {
    let request = DownloadRequest {
        key: KEY.into(),
        offset: range.start as u64,
        length: range.len() as u64,
        revision: 0,
    };

    let mut stream = node.kv().service().download(request).await.ok()?.into_inner();
    let mut bytes = Vec::new();
    while let Some(message) = stream.message().await.ok()? {
        if let Some(Part::Chunk(chunk)) = message.part {
            bytes.extend_from_slice(&chunk);
        }
    }
    Some(bytes.into())
}
