//! A mirror to an S3 bucket with object lock, at which the lookup of one name fails.

use std::collections::HashMap;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use e2e::eventually;

use super::{Home, LIMIT_S, VIDEO_BYTES, assert_prints};

const FAILING: &str = "/locked/cams/failing.jpg";

#[derive(Default)]
struct Bucket {
    objects: HashMap<String, Vec<u8>>,
    parts: Vec<u8>,
}

impl Bucket {
    fn respond(&mut self, head: &str, body: Vec<u8>) -> (u16, Vec<u8>) {
        let words: Vec<_> = head.splitn(3, ' ').collect();
        let (path, query) = words[1].split_once('?').unwrap_or((words[1], ""));
        match words[0] {
            "head" if path == FAILING => return (500, Vec::new()),
            "head" | "get" => {
                return self.objects.get(path).map_or((404, Vec::new()), |found| (200, found.clone()));
            }
            "put" if !head.contains("\ncontent-md5:") => return (400, Vec::new()),
            "put" if query.contains("partnumber") => self.parts.extend(body),
            "put" => self.objects.extend([(path.into(), body)]),
            "post" if query.contains("uploadid") => {
                self.objects.extend([(path.into(), std::mem::take(&mut self.parts))])
            }
            _ => self.parts.clear(),
        }
        (200, b"<Result><UploadId>1</UploadId></Result>".into())
    }
}

fn serve(mut connection: &TcpStream, bucket: &Mutex<Bucket>) -> io::Result<()> {
    let mut reader = BufReader::new(connection);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    head.make_ascii_lowercase();

    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;

    let (status, body) = bucket.lock().unwrap().respond(&head, body);
    let headers = "etag: \"0-1\"\r\nlast-modified: Tue, 14 Nov 2023 22:13:20 GMT\r\nconnection: close";
    write!(connection, "HTTP/1.1 {status} -\r\n{headers}\r\ncontent-length: {}\r\n\r\n", body.len())?;
    if head.starts_with("head") { Ok(()) } else { connection.write_all(&body) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn video_passes_object_lock_and_failed_lookup_replaces_nothing() {
    let mut home = Home::new("mirror-locked", 1).await;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("endpoint=http://{}", listener.local_addr().unwrap());
    let bucket = Arc::new(Mutex::new(Bucket::default()));
    bucket.lock().unwrap().objects.insert(FAILING.into(), b"older".into());
    let served = bucket.clone();
    std::thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let served = served.clone();
            std::thread::spawn(move || serve(&connection, &served));
        }
    });

    home.rclone.run_ok(&[
        "config",
        "create",
        "s3",
        "s3",
        "provider=Other",
        &endpoint,
        "access_key_id=a",
        "secret_access_key=b",
    ]);

    // The backlog is sent newest first, so the failing file is tried both in a batch and alone before the
    // video.
    home.store("video.mp4", VIDEO_BYTES);
    home.store("other.jpg", 100);
    home.store("failing.jpg", 100);

    let mirror = home.mirror("s3:locked/cams", &[]);
    assert_prints(&mirror, "such as cams/failing.jpg").await;
    for file in &home.stored[..2] {
        let path = format!("/locked/cams/{}", file.name);
        let hash = async || bucket.lock().unwrap().objects.get(&path).map(|bytes| blake3::hash(bytes));
        eventually(LIMIT_S, &path, hash, |hash| *hash == Some(file.hash.into())).await;
    }
    assert_eq!(bucket.lock().unwrap().objects[FAILING], b"older");
}
