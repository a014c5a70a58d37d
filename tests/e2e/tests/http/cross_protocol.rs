//! An object that is written with one protocol reads the same with every other: bytes, size, hash, type and
//! time.

use std::fs;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use client::Source;
use e2e::web::{Endpoint, Response, utc};
use e2e::{Cluster, Discovery, Noise};

/// A size that is stored in the log, and one that is stored as a blob.
const SIZES: [u64; 2] = [1_000, 300_000];
/// S3 allows no smaller parts, except for the last one.
pub const PART_BYTES: usize = 5 << 20;
/// The objects without a known MD5, whose ETag is a hash.
const HASHED_KEYS: [&str; 2] = ["cams/command line/300000.jpg", "cams/library/300000.jpg"];
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

struct Stored {
    key: String,
    value: Bytes,
    /// The time before and after the write.
    between: [String; 2],
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn all_clients_see_the_same_objects() {
    let cluster = Cluster::new("http-cross-protocol", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    let endpoints = cluster.endpoints(&key);
    let client = cluster.client(CALL_TIMEOUT).await;
    let file = cluster.path().join("picture.jpg");

    let mut all = Vec::new();
    for (seed, bytes) in (1..).zip(SIZES) {
        for writer in ["command line", "library", "password", "signature"] {
            let key = format!("cams/{writer}/{bytes}.jpg");
            // Each object has different bytes.
            let value = Noise::new(seed << 8 | all.len() as u64, bytes).into_bytes();
            let before = utc(SystemTime::now());
            match writer {
                "command line" => {
                    fs::write(&file, &value).unwrap();
                    cluster.cli(&["upload", &key, &file.to_string_lossy()], 0);
                }
                "library" => {
                    let source = Source::Bytes(value.clone());
                    client.put(key.as_bytes(), source, None, &mut |_, _| {}).await.unwrap();
                }
                "password" => {
                    let request = endpoints[0].request("PUT", &key).body(value.clone());
                    let response = request.with_password(&endpoints[0].key).send().await.unwrap();
                    response.expect_one_of(&["200", "201", "204"]);
                }
                _ => drop(endpoints[1].put(&key, value.clone()).await.unwrap().expect("200")),
            }
            all.push(Stored { key, value, between: [before, utc(SystemTime::now())] });
        }
    }

    let key = "cams/parts/11.jpg".to_owned();
    let value = Noise::new(100, 2 * PART_BYTES as u64 + 11).into_bytes();
    let before = utc(SystemTime::now());
    put_in_parts(&endpoints, &key, &value).await;
    all.push(Stored { key, value, between: [before, utc(SystemTime::now())] });

    for stored in &all {
        let Stored { key, value, .. } = stored;
        fs::remove_file(&file).unwrap_or_default();
        cluster.cli(&["download", key, &file.to_string_lossy()], 0);
        assert!(fs::read(&file).unwrap() == **value, "the command line has other bytes of {key}");
        let digest = Some((value.len() as u64, *blake3::hash(value).as_bytes()));
        for node in &cluster.nodes {
            assert_eq!(node.kv().digest(key.as_bytes()).await.unwrap(), digest, "{key} at {}", node.name);
        }

        let mut headers = Vec::new();
        for endpoint in &endpoints {
            let by_password = endpoint.request("GET", key).with_password(&endpoint.key).send().await.unwrap();
            let responses = [by_password, endpoint.get(key).await.unwrap()];
            let is_hash = responses[0].header("etag").unwrap().trim_matches('"').len() == 64;
            assert_eq!(is_hash, HASHED_KEYS.contains(&key.as_str()), "{key}");
            for response in responses {
                assert!(response.body == *value, "other bytes of {key}: {response}");
                headers.push(describe(&response.expect("200")));
            }
            headers
                .push(describe(&endpoint.send(endpoint.request("HEAD", key)).await.unwrap().expect("200")));
        }
        assert!(
            headers.iter().all(|other| *other == headers[0]),
            "the endpoints return different headers for {key}: {headers:#?}"
        );
        assert_eq!(headers[0][..2], [Some(value.len().to_string()), Some("image/jpeg".into())], "{key}");

        let [before, after] = &stored.between;
        let time = listed_time(&endpoints[2], key).await;
        assert!(*before <= time && time <= *after, "{key}, written from {before} to {after}, says {time}");
    }

    check_both_forms_of_a_hash(&endpoints[0], HASHED_KEYS[0]).await;
    cluster.assert_no_panics();
}

/// Checks that signed requests get a hash with a hyphen, and that conditions accept it with and without.
async fn check_both_forms_of_a_hash(endpoint: &Endpoint, key: &str) {
    let hash = blake3::hash(&endpoint.get(key).await.unwrap().body).to_hex();
    let suffixed = format!("{hash}-1");

    let head = endpoint.send(endpoint.request("HEAD", key)).await.unwrap();
    assert_eq!(head.header("etag").unwrap().trim_matches('"'), suffixed);
    let source = format!("/{}", key.replace(' ', "%20"));
    let copy = || endpoint.request("PUT", "cams/copy.jpg").header("x-amz-copy-source", &source);
    let list = || endpoint.request("GET", "cams").query("prefix", "copy.jpg");
    for request in [copy(), list(), list().query("list-type", "2")] {
        let response = endpoint.send(request).await.unwrap().expect("200");
        assert!(response.elements("ETag")[0].contains(&suffixed), "{response}");
    }

    for etag in [format!("\"{hash}\""), format!("\"{suffixed}\"")] {
        let get = || endpoint.request("GET", key).header("range", "bytes=0-9");
        for (request, status) in [
            (get().header("if-match", &etag), "206"),
            (get().header("if-range", &etag), "206"),
            (get().header("if-none-match", &etag), "304"),
            (copy().header("x-amz-copy-source-if-match", &etag).header("if-match", &etag), "200"),
        ] {
            endpoint.send(request).await.unwrap().expect(status);
        }
        let by_password = get().header("if-range", &etag).with_password(&endpoint.key);
        by_password.send().await.unwrap().expect("206");
    }
}

/// Length, type, ETag without the suffix of a hash, time, and the headers that sandbox a stored page.
fn describe(response: &Response) -> [Option<String>; 6] {
    let headers = [
        "content-length",
        "content-type",
        "etag",
        "last-modified",
        "x-content-type-options",
        "content-security-policy",
    ]
    .map(|name| response.header(name).map(|value| value.replace("-1\"", "\"")));
    assert!(headers.iter().all(Option::is_some), "something is missing: {headers:?}: {response}");
    assert_eq!(headers[4..], [Some("nosniff".into()), Some("sandbox".into())], "{response}");
    headers
}

/// Returns the key's `LastModified` in a listing, without the fraction of a second.
async fn listed_time(endpoint: &Endpoint, key: &str) -> String {
    let (bucket, name) = key.split_once('/').unwrap();
    let request = endpoint.request("GET", bucket).query("list-type", "2").query("prefix", name);
    let response = endpoint.send(request).await.unwrap().expect("200");
    let times = response.elements("LastModified");
    assert_eq!(times.len(), 1, "{response}");
    times[0].chars().take("2026-12-20T09:38:12".len()).collect()
}

/// Stores `value` with a multipart upload, sending the parts to the endpoints in turn.
pub async fn put_in_parts(endpoints: &[Endpoint], key: &str, value: &Bytes) {
    let begin = endpoints[0].request("POST", key).query("uploads", "");
    let begun = endpoints[0].send(begin).await.unwrap().expect("200");
    let upload = begun.elements("UploadId").pop().unwrap_or_else(|| panic!("no upload began: {begun}"));

    let mut list = String::new();
    for (at, part) in value.chunks(PART_BYTES).enumerate() {
        let (endpoint, number) = (&endpoints[at % endpoints.len()], (at + 1).to_string());
        let request = endpoint.request("PUT", key).query("partNumber", &number).query("uploadId", &upload);
        let taken = endpoint.send(request.body(value.slice_ref(part))).await.unwrap().expect("200");
        let etag = taken.header("etag").expect("each part has an ETag");
        list += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
    }

    let endpoint = &endpoints[endpoints.len() - 1];
    let request = endpoint.request("POST", key).query("uploadId", &upload);
    let list = format!("<CompleteMultipartUpload>{list}</CompleteMultipartUpload>");
    let done = endpoint.send(request.body(list)).await.unwrap().expect("200");
    // The status is sent before the parts are read, so the body may still report an error.
    assert_eq!(done.elements("ETag").len(), 1, "the parts were not put together: {done}");
}
