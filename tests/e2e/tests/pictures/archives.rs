//! Zip archives of days, albums and selected files, as `unzip` and Python read them from a file, and Java and `bsdtar`
//! from a stream.

use std::fs::{self, File};
use std::io::{BufReader, Read, Seek, SeekFrom, Write};
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use e2e::web::{Endpoint, Request};
use e2e::{Cluster, Discovery, Noise, eventually, required};
use serde_json::{Value, json};

use crate::http::cross_protocol::{PART_BYTES, put_in_parts};

const UNZIP_JAVA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/Unzip.java");
const LIST: &str = "
import json, sys, zipfile
archive = zipfile.ZipFile(sys.argv[1])
assert archive.testzip() is None
def text(entry): return archive.read(entry).decode() if entry.file_size < 400 else entry.file_size
print(json.dumps([[entry.filename, text(entry), entry.date_time] for entry in archive.infolist()]))
";
const ARCHIVES_MAX: usize = 3;
/// More than the buffers between the node and a client that does not read.
const LARGE_BYTES: u64 = 32 << 20;

pub fn require_readers() {
    for program in ["unzip", "python3", "bsdtar", "javac"] {
        required(program);
    }
}

fn unzip_accepts(path: &Path) -> bool {
    Command::new("unzip").arg("-tq").arg(path).output().unwrap().status.success()
}

/// The size of each file; `None` if Java rejects the archive.
fn streamed_sizes(path: &Path) -> Option<Vec<u64>> {
    let output = Command::new("java").arg(UNZIP_JAVA).stdin(File::open(path).unwrap()).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    output.status.success().then(|| printed.lines().map(|line| line.parse().unwrap()).collect())
}

/// Returns whether `bsdtar` can extract the archive from a pipe, in which it cannot seek.
fn bsdtar_accepts(path: &Path) -> bool {
    let script = r#"cat "$0" | bsdtar -xOf - >/dev/null"#;
    Command::new("sh").args(["-c", script]).arg(path).env("LC_ALL", "C.UTF-8").status().unwrap().success()
}

/// Checks the archive with `unzip`, `bsdtar` and Python. Returns each file's name, its text (or its size,
/// from 400 bytes on), and its time.
pub fn entries(path: &Path) -> Vec<Value> {
    assert!(unzip_accepts(path));
    assert!(bsdtar_accepts(path));
    let output = Command::new("python3").args(["-c", LIST]).arg(path).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

pub fn names(entries: &[Value]) -> Vec<&str> {
    entries.iter().map(|entry| entry[0].as_str().unwrap()).collect()
}

fn request(endpoint: &Endpoint, query: &[(&str, &str)]) -> Request {
    let request = endpoint.request("GET", "-/download").with_password(&endpoint.key);
    query.iter().fold(request, |request, (name, value)| request.query(name, value))
}

/// Reads the head of the response and no more. With HTTP/1.0, the rest is the archive itself.
fn begin(request: &Request) -> TcpStream {
    let mut socket = TcpStream::connect(&request.address).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    socket.write_all(request.head().replacen("HTTP/1.1", "HTTP/1.0", 1).as_bytes()).unwrap();

    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        socket.read_exact(&mut byte).unwrap();
        head.extend(byte);
    }
    assert!(head.starts_with(b"HTTP/1.0 200"), "{}", String::from_utf8_lossy(&head));
    socket
}

/// Saves the rest of a response as a sparse file.
fn save(socket: TcpStream, path: &Path) {
    const BLOCK_BYTES: usize = 4 << 10;
    let mut socket = BufReader::with_capacity(1 << 20, socket);
    let (mut file, mut block, zeros) = (File::create(path).unwrap(), Vec::new(), vec![0; BLOCK_BYTES]);
    while socket.by_ref().take(BLOCK_BYTES as u64).read_to_end(&mut block).unwrap() > 0 {
        if block == zeros {
            file.seek(SeekFrom::Current(BLOCK_BYTES as i64)).unwrap();
        } else {
            file.write_all(&block).unwrap();
        }
        block.clear();
    }
}

async fn board(test: &str) -> (Cluster, Endpoint) {
    let cluster = Cluster::new(test, 1, Discovery::Alone).serving_http().formed().await;
    let key = cluster.access_key("phone", &[]).await;
    cluster.bucket("cams").await;
    cluster.bucket("photos").await;
    let endpoint = cluster.endpoints(&key).remove(0);
    (cluster, endpoint)
}

async fn copy(endpoint: &Endpoint, from: &str, to: &str) {
    endpoint.send(endpoint.request("PUT", to).header("x-amz-copy-source", from)).await.unwrap().expect("200");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn every_file_is_in_the_archive_of_its_album() {
    require_readers();
    let (cluster, endpoint) = board("pictures-archive-keys").await;
    let path = cluster.path().join("download.zip");

    let albums: [(&str, &[&str]); 5] = [
        ("photos/a/", &["1.jpg", "2.MPG", "2025/03/02/3.jpg", "2025/03/02/3.xmp", "inner0", "tapes/4.mts"]),
        ("photos/a/2025/", &["0.jpg", "03/02/3.jpg", "03/02/3.xmp", "notes.txt"]),
        ("photos/a/inner/", &["0.txt", "1.jpg", "more/2.wmv"]),
        ("photos/tapes/", &["1.wmv", "disc2/2.wmv"]),
        ("cams/door/", &["2025-03-02/10/1.jpg", "log/1.txt"]),
    ];
    for (album, files) in albums {
        for name in files.iter().chain(&["._1.jpg", "@eaDir/1.jpg/small.jpg", ".DS_Store"]) {
            endpoint.put(&format!("{album}{name}"), *name).await.unwrap().expect("200");
        }
        endpoint.put(&format!("{album}marker/"), "").await.unwrap().expect("200");
    }

    for (album, files) in albums {
        save(begin(&request(&endpoint, &[("in", album)])), &path);
        let found = entries(&path);
        let mut found = names(&found);
        found.sort_unstable();
        assert_eq!(found, files);
    }

    let too_long = format!("photos/tapes/{}", "a".repeat(1_024));
    cluster.cli(&["put", &too_long, "value"], 0);
    save(begin(&request(&endpoint, &[("in", "photos/tapes/")])), &path);
    assert_eq!(names(&entries(&path))[2..], ["MISSING.txt"]);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn streaming_readers_accept_files_of_any_size() {
    require_readers();
    let (cluster, endpoint) = board("pictures-archive-streams").await;
    let path = cluster.path().join("download.zip");
    let sizes = [0, 1_000, 65_534, 65_535, 65_536, 2 * 65_535, 1 << 20];
    let files = sizes.map(|size| Noise::new(size, size).into_bytes());
    for (number, file) in files.iter().enumerate() {
        endpoint.put(&format!("photos/a/{number}.jpg"), file.clone()).await.unwrap().expect("200");
    }

    save(begin(&request(&endpoint, &[("in", "photos/a/")])), &path);
    assert_eq!(streamed_sizes(&path), Some(sizes.to_vec()));
    assert_eq!(entries(&path).len(), sizes.len());
    assert!(Command::new("unzip").arg("-p").arg(&path).output().unwrap().stdout == files.concat());
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn only_files_that_no_board_has_are_listed_as_damaged() {
    require_readers();
    let mut cluster =
        Cluster::new("pictures-archive-lost", 3, Discovery::Peers).serving_http().formed().await;
    cluster.bucket("photos").await;
    let endpoints = cluster.endpoints(&cluster.access_key("phone", &[]).await);
    let path = cluster.path().join("download.zip");

    let [at_peers, lost] = [1, 2].map(|seed| Noise::new(seed, 100_000).into_bytes());
    let video = Noise::new(3, PART_BYTES as u64 + 100_000).into_bytes();
    endpoints[0].put("photos/a/1.jpg", at_peers.clone()).await.unwrap().expect("200");
    endpoints[0].put("photos/a/2.jpg", lost.clone()).await.unwrap().expect("200");
    put_in_parts(&endpoints, "photos/a/3.mp4", &video).await;
    let copies = async || cluster.nodes.iter().map(|node| node.blobs().len()).sum::<usize>();
    eventually(60, "each board has the four blobs", copies, |copies| *copies == 12).await;

    for (bytes, boards) in [(&at_peers[..], 1), (&lost[..], 3), (&video[PART_BYTES..], 3)] {
        for node in &cluster.nodes[..boards] {
            fs::remove_file(node.blob_file(blake3::hash(bytes).as_bytes())).unwrap();
        }
    }

    let album = request(&endpoints[0], &[("in", "photos/a/")]);
    save(begin(&album), &path);
    let found = entries(&path);
    assert_eq!(names(&found), ["1.jpg", "MISSING.txt"]);
    assert!(found[1][1].as_str().unwrap().ends_with("intact copy:\n\nphotos/a/2.jpg\nphotos/a/3.mp4\n"));

    // A board that is off might have the missing blobs, so the download must abort instead of listing them.
    cluster.nodes[2].kill();
    let is_aborted = async || {
        let response = album.send().await;
        assert!(!response.as_ref().is_ok_and(|response| response.status == 200), "it looks complete");
        response.is_err()
    };
    eventually(30, "the others have a leader, and abort", is_aborted, |is_aborted| *is_aborted).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn days_albums_and_selections() {
    require_readers();
    let (cluster, endpoint) = board("pictures-archives").await;
    let path = cluster.path().join("download.zip");
    let download = async |endpoint: &Endpoint, query: &[(&str, &str)]| {
        fs::write(&path, request(endpoint, query).send().await.unwrap().expect("200").body).unwrap();
        entries(&path)
    };

    for name in
        ["2025-03-01T22-30-00Z", "2025-03-01T23-30-00Z", "2025-03-02/20250302_101112", "2025-03-02T23-30-00Z"]
    {
        endpoint.put(&format!("cams/front/{name}.jpg"), name).await.unwrap().expect("200");
    }
    let day = [
        ("in", "cams/front/"),
        ("since", "2025-03-02T00:00:00+01:00"),
        ("until", "2025-03-03T00:00:00+01:00"),
    ];
    let expected = [
        json!(["2025-03-01T23-30-00Z.jpg", "2025-03-01T23-30-00Z", [2025, 3, 2, 0, 30, 0]]),
        json!(["2025-03-02/20250302_101112.jpg", "2025-03-02/20250302_101112", [2025, 3, 2, 10, 11, 12]]),
    ];
    assert_eq!(download(&endpoint, &day).await, expected);

    // More files than one listing returns.
    let album: Vec<String> = (0..501).map(|number| format!("\u{e4}\u{1F4F7} {number:03}.jpg")).collect();
    for name in &album {
        endpoint.put(&format!("photos/Rome/{name}"), name.clone()).await.unwrap().expect("200");
    }
    let found = download(&endpoint, &[("in", "photos/Rome/")]).await;
    assert_eq!(names(&found), album);
    assert!(found.iter().all(|entry| entry[0] == entry[1]));

    for (name, text) in [("../up.jpg", "up"), ("empty.txt", ""), ("EMPTY.txt", "not")] {
        endpoint.put(&format!("photos/odd/{name}"), text).await.unwrap().expect("200");
    }
    let chosen = ["../up.jpg", "gone.jpg", "empty.txt", "EMPTY.txt"].map(|name| ("name", name));
    let found = download(&endpoint, &[&[("in", "photos/odd/")], &chosen[..]].concat()).await;
    assert_eq!(names(&found), [".._/up.jpg", "empty.txt", "EMPTY-2.txt", "MISSING.txt"]);
    assert!(found[3][1].as_str().unwrap().ends_with("\n\nphotos/odd/gone.jpg\n"));

    let key = cluster
        .access_key("family", &["--role", "read", "--prefix", "photos/Rome/\u{e4}\u{1F4F7} 00", "--literal"])
        .await;
    let family = cluster.endpoints(&key).remove(0);
    let found = download(&family, &[("in", "photos/Rome/")]).await;
    assert_eq!(names(&found), album[..10]);

    let camera = cluster.endpoints(&cluster.access_key("camera", &["--role", "add"]).await).remove(0);
    for (refused, status) in [
        (request(&family, &day), 403),
        (request(&family, &[("in", "photos/Rome/"), ("name", &album[10])]), 403),
        (request(&camera, &day), 403),
        (endpoint.request("GET", "-/download").query("in", "photos/Rome/"), 401),
        (request(&endpoint, &[("in", "photos/none/")]), 404),
        (request(&endpoint, &day[..2]), 400),
    ] {
        assert_eq!(refused.send().await.unwrap().status, status, "{:?}", refused.query);
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn slow_clients_deletions_and_errors() {
    require_readers();
    let (cluster, endpoint) = board("pictures-archive-faults").await;
    let path = cluster.path().join("download.zip");
    let [first, last] = [1, 3].map(|seed| Noise::new(seed, LARGE_BYTES).into_bytes());
    endpoint.put("photos/a/1.mp4", first.clone()).await.unwrap().expect("200");
    endpoint.put("photos/a/2.jpg", "two").await.unwrap().expect("200");
    endpoint.put("photos/a/3.mp4", last.clone()).await.unwrap().expect("200");
    let album = request(&endpoint, &[("in", "photos/a/")]);

    let mut stalled: Vec<_> = (0..ARCHIVES_MAX).map(|_| begin(&album)).collect();
    assert_eq!(album.send().await.unwrap().status, 503);
    endpoint.put("cams/front/1.jpg", Noise::new(4, 1 << 20).into_bytes()).await.unwrap().expect("200");
    assert!(endpoint.get("photos/a/1.mp4").await.unwrap().expect("200").body == first);
    endpoint.send(endpoint.request("DELETE", "photos/a/2.jpg")).await.unwrap().expect("204");
    save(stalled.remove(0), &path);
    let found = entries(&path);
    assert_eq!(names(&found), ["1.mp4", "3.mp4", "MISSING.txt"]);
    assert!(found[2][1].as_str().unwrap().ends_with("\n\nphotos/a/2.jpg\n"));

    // Clients that hang up return their permits.
    let failing = begin(&album);
    drop(stalled);
    let size = Request { path: "/-/download-size".into(), ..album.clone() };
    eventually(20, "a permit is free", async || size.send().await.unwrap().status, |status| *status == 200)
        .await;

    // Nobody knows of this damage until the file is read.
    let blob = File::options().write(true).open(cluster.nodes[0].blob_file(blake3::hash(&last).as_bytes()));
    blob.unwrap().write_all_at(b"damage", LARGE_BYTES / 2).unwrap();
    save(failing, &path);
    assert!(fs::metadata(&path).unwrap().len() > LARGE_BYTES / 2 && !unzip_accepts(&path));
    assert_eq!(streamed_sizes(&path), None);

    save(begin(&album), &path);
    assert_eq!(names(&entries(&path)), ["1.mp4", "MISSING.txt"]);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn five_gigabytes_need_little_memory() {
    const COPIES: usize = 150;
    require_readers();
    let (cluster, endpoint) = board("pictures-archive-large").await;

    // Copies share their bytes, and the archive is saved as a sparse file.
    endpoint.put("photos/zeros", vec![0; LARGE_BYTES as usize]).await.unwrap().expect("200");
    for number in 0..COPIES {
        copy(&endpoint, "photos/zeros", &format!("photos/a/{number:03}.mp4")).await;
    }

    let path = cluster.path().join("download.zip");
    save(begin(&request(&endpoint, &[("in", "photos/a/")])), &path);
    cluster.nodes[0].assert_little_memory();
    let found = entries(&path);
    assert!(found.len() == COPIES && found.iter().all(|entry| entry[1] == LARGE_BYTES), "{found:?}");
    cluster.assert_no_panics();
}
