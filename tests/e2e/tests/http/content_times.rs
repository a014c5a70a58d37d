//! A time far inside a file is found however the file arrives, and stays when it is moved, copied or restored.

use std::fs;

use e2e::{Cluster, Discovery, web::Endpoint};
use serde_json::Value;

use crate::ftp::protocol::Ftp;

const SHOWN: &str = "2025-07-13T10:15:42";
const EXIF: &[u8] = b"MM\0*\0\0\0\x08\
    \0\x01\x87\x69\0\x04\0\0\0\x01\0\0\0\x1a\0\0\0\0\
    \0\x01\x90\x03\0\x02\0\0\0\x14\0\0\0\x2c\0\0\0\0\
    2025:07:13 10:15:42\0";
/// S3's smallest part.
const PART_BYTES: usize = 5 << 20;

/// Encodes a box, the building block of HEIC and QuickTime files.
fn boxed(kind: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&(body.len() as u32 + 8).to_be_bytes()[..], kind, &body].concat()
}

/// Returns the extension, content type and bytes of three files whose time comes at the end, after
/// `pixel_bytes` of pixels.
fn files(pixel_bytes: usize) -> [(&'static str, &'static str, Vec<u8>); 3] {
    let pixels = vec![0; pixel_bytes];

    let heic_head = |offset: usize| {
        let iinf = boxed(b"iinf", &[b"\0\0\0\0\0\x01", &boxed(b"infe", &[b"\x02\0\0\0\0\x01\0\0Exif\0"])]);
        let iloc = boxed(b"iloc", &[b"\0\0\0\0\x40\0\0\x01\0\x01\0\0\0\x01", &(offset as u32).to_be_bytes()]);
        [boxed(b"ftyp", &[b"heic"]), boxed(b"meta", &[&[0; 4], &iinf, &iloc])].concat()
    };
    let heic = [heic_head(heic_head(0).len() + 8 + pixel_bytes), boxed(b"mdat", &[&pixels, &[0; 4], EXIF])];

    let chunk = |kind: &[u8], body: &[u8]| [kind, &(body.len() as u32).to_le_bytes(), body].concat();
    let webp = chunk(b"RIFF", &[b"WEBP".to_vec(), chunk(b"VP8 ", &pixels), chunk(b"EXIF", EXIF)].concat());

    let keys =
        boxed(b"keys", &[&1_u64.to_be_bytes(), &boxed(b"mdta", &[b"com.apple.quicktime.creationdate"])]);
    let date = boxed(&[0, 0, 0, 1], &[&boxed(b"data", &[&[0; 8], SHOWN.as_bytes(), b"+0200"])]);
    let exported = boxed(b"mvhd", &[&[0; 4], &3_840_000_000_u32.to_be_bytes()]);
    let movie = boxed(b"moov", &[&exported, &boxed(b"meta", &[&keys, &boxed(b"ilst", &[&date])])]);
    let video = [boxed(b"ftyp", &[b"qt  "]), boxed(b"mdat", &[&pixels]), movie];

    [
        ("heic", "image/heic", heic.concat()),
        ("webp", "image/webp", webp),
        ("mov", "video/quicktime", video.concat()),
    ]
}

/// Uploads `file` in two parts. The second begins in the middle of the embedded time.
async fn put_in_parts(endpoint: &Endpoint, key: &str, file: &[u8]) {
    let send = async |request| endpoint.send(request).await.unwrap().expect("200");
    let id = send(endpoint.request("POST", key).query("uploads", "")).await.elements("UploadId").remove(0);

    let mut parts = String::new();
    for (number, part) in ["1", "2"].into_iter().zip(file.chunks(file.len() - 10)) {
        let request = endpoint.request("PUT", key).query("partNumber", number).query("uploadId", &id);
        let stored = send(request.body(part.to_vec())).await;
        let etag = stored.header("etag").unwrap();
        parts += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
    }

    let list = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
    send(endpoint.request("POST", key).query("uploadId", &id).body(list)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn time_is_the_same_on_every_path() {
    let cluster = Cluster::new("http-content-times", 3, Discovery::Peers).serving_http().serving_ftp();
    let cluster = cluster.with_slow_timing().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    cluster.bucket("photos").await;
    let endpoint = &cluster.endpoints(&key)[1];
    let path = |name: &str| cluster.path().join(name).to_str().unwrap().to_owned();

    for bytes in [1_000, 441_000] {
        for (extension, content_type, file) in files(bytes) {
            let name = |protocol: &str| format!("cams/a/{protocol}-{bytes}.{extension}");
            fs::write(path("file"), &file).unwrap();
            cluster.cli(&["upload", &name("grpc"), &path("file")], 0);
            endpoint.put(&name("s3"), file.clone()).await.unwrap().expect("200");

            let mut ftp = Ftp::login(&cluster, &key);
            ftp.upload("STOR /cams/a/upload.tmp", &file);
            ftp.command("RNFR /cams/a/upload.tmp", 350);
            ftp.command(&format!("RNTO /{}", name("ftp")), 250);

            let post = endpoint.request("POST", "cams/a/").header("content-type", content_type).body(file);
            post.with_password(&key).send().await.unwrap().expect("201");
        }
    }

    for (extension, _, file) in files(PART_BYTES) {
        put_in_parts(endpoint, &format!("cams/a/20250101_000000.{extension}"), &file).await;
    }

    // This file has its time only in the name under which it is first stored.
    endpoint.put("cams/b/2025-07-13/10-15-42.gif", "GIF89a").await.unwrap().expect("200");
    cluster.cli(&["move", "cams/b/2025-07-13/", "cams/a/"], 0);

    let assert_dated = async |bucket: &str, folder: &str| {
        let names = endpoint.list(bucket, folder).await.unwrap();
        assert_eq!(names.len(), 2 * 3 * 4 + 3 + 1, "{names:?}");
        for name in names {
            let request = endpoint.request("GET", "-/file").query("key", &format!("{bucket}/{name}"));
            let response = request.with_password(&key).send().await.unwrap().expect("200");
            let shown: Value = serde_json::from_slice(&response.body).unwrap();
            assert_eq!(shown["file"]["time"], SHOWN, "{name}");
        }
    };
    assert_dated("cams", "a/").await;

    cluster.cli(&["copy", "cams/a/", "photos/inbox/"], 0);
    assert_dated("photos", "inbox/").await;
    let album = "photos/party-2025-08-01/";
    cluster.cli(&["move", "photos/inbox/", album], 0);
    assert_dated("photos", "party").await;

    cluster.cli(&["backup", &path("backup")], 0);
    cluster.cli(&["bucket", "set", "photos", "--trash", "7d"], 0);
    for restore in [&["trash", "restore", album][..], &["restore", &path("backup")]] {
        cluster.cli(&["delete", "--prefix", album, "--yes"], 0);
        cluster.cli(restore, 0);
        assert_dated("photos", "party").await;
    }
    cluster.assert_no_panics();
}
