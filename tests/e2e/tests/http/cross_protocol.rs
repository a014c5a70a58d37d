//! What is stored through one door comes out of every other: the same bytes, size, hash, type and time.

use std::fs;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use client::Source;
use e2e::web::{Answer, Door, utc};
use e2e::{Cluster, Noise, Way};

/// The first is part of the log, the second a blob.
const SIZES: [u64; 2] = [1_000, 300_000];
/// S3 allows no smaller parts, except for the last one.
const PART_BYTES: usize = 5 << 20;
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

struct Stored {
    key: String,
    value: Bytes,
    /// The time before and after the write.
    between: [String; 2],
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `http`"]
async fn all_clients_see_the_same_objects() {
    let cluster = Cluster::new("http-doors", 3, Way::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    let doors = cluster.doors(&key);
    let client = cluster.client(CALL_TIMEOUT).await;
    let file = cluster.path().join("picture.jpg");

    let mut all = Vec::new();
    for (seed, bytes) in (1..).zip(SIZES) {
        for writer in ["command line", "library", "password", "signature"] {
            let key = format!("cams/{writer}/{bytes}.jpg");
            // Each has bytes of its own.
            let value = Noise::new(seed << 8 | all.len() as u64, bytes).into_bytes();
            let before = utc(SystemTime::now());
            match writer {
                "command line" => {
                    fs::write(&file, &value).unwrap();
                    cluster.told(&["upload", &key, &file.to_string_lossy()], 0);
                }
                "library" => {
                    let source = Source::Bytes(value.clone());
                    client.put(key.as_bytes(), source, None, &mut |_, _| {}).await.unwrap();
                }
                "password" => {
                    let request = doors[0].request("PUT", &key).body(value.clone());
                    let answer = request.with_password(&doors[0].key).send().await.unwrap();
                    answer.expect_one_of(&["200", "201", "204"]);
                }
                _ => drop(doors[1].put(&key, value.clone()).await.unwrap().expect("200")),
            }
            all.push(Stored { key, value, between: [before, utc(SystemTime::now())] });
        }
    }
    let key = "cams/parts/11.jpg".to_owned();
    let value = Noise::new(100, 2 * PART_BYTES as u64 + 11).into_bytes();
    let before = utc(SystemTime::now());
    put_in_parts(&doors, &key, &value).await;
    all.push(Stored { key, value, between: [before, utc(SystemTime::now())] });

    for stored in &all {
        let Stored { key, value, .. } = stored;
        fs::remove_file(&file).unwrap_or_default();
        cluster.told(&["download", key, &file.to_string_lossy()], 0);
        assert!(fs::read(&file).unwrap() == **value, "the command line has other bytes of {key}");
        let digest = Some((value.len() as u64, *blake3::hash(value).as_bytes()));
        for node in &cluster.nodes {
            assert_eq!(node.kv().digest(key.as_bytes()).await.unwrap(), digest, "{key} at {}", node.name);
        }
        let mut told = Vec::new();
        for door in &doors {
            let by_password = door.request("GET", key).with_password(&door.key).send().await.unwrap();
            let whole = [by_password, door.get(key).await.unwrap()];
            for answer in whole {
                assert!(answer.body == *value, "other bytes of {key}: {answer}");
                told.push(describe(&answer.expect("200")));
            }
            told.push(describe(&door.ask(door.request("HEAD", key)).await.unwrap().expect("200")));
        }
        assert!(
            told.iter().all(|other| *other == told[0]),
            "the doors tell different things of {key}: {told:#?}"
        );
        assert_eq!(told[0][..2], [Some(value.len().to_string()), Some("image/jpeg".into())], "{key}");
        let [before, after] = &stored.between;
        let time = listed_time(&doors[2], key).await;
        assert!(*before <= time && time <= *after, "{key}, written from {before} to {after}, says {time}");
    }
    cluster.assert_no_panics();
}

/// Length, type, ETag and time, and what keeps a stored page from acting for its viewer.
fn describe(answer: &Answer) -> [Option<String>; 6] {
    let told = [
        "content-length",
        "content-type",
        "etag",
        "last-modified",
        "x-content-type-options",
        "content-security-policy",
    ]
    .map(|name| answer.header(name).map(str::to_owned));
    assert!(told.iter().all(Option::is_some), "something is missing: {told:?}: {answer}");
    assert_eq!(told[4..], [Some("nosniff".into()), Some("sandbox".into())], "{answer}");
    told
}

/// Without the fraction of a second.
async fn listed_time(door: &Door, key: &str) -> String {
    let (bucket, name) = key.split_once('/').unwrap();
    let request = door.request("GET", bucket).query("list-type", "2").query("prefix", name);
    let answer = door.ask(request).await.unwrap().expect("200");
    let times = answer.elements("LastModified");
    assert_eq!(times.len(), 1, "{answer}");
    times[0].chars().take("2026-12-20T09:38:12".len()).collect()
}

/// Each part goes to another node.
async fn put_in_parts(doors: &[Door], key: &str, value: &Bytes) {
    let begin = doors[0].request("POST", key).query("uploads", "");
    let begun = doors[0].ask(begin).await.unwrap().expect("200");
    let upload = begun.elements("UploadId").pop().unwrap_or_else(|| panic!("no upload began: {begun}"));
    let mut list = String::new();
    for (at, part) in value.chunks(PART_BYTES).enumerate() {
        let (door, number) = (&doors[at % doors.len()], (at + 1).to_string());
        let request = door.request("PUT", key).query("partNumber", &number).query("uploadId", &upload);
        let taken = door.ask(request.body(value.slice_ref(part))).await.unwrap().expect("200");
        let etag = taken.header("etag").expect("each part has an ETag");
        list += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
    }
    let door = &doors[doors.len() - 1];
    let request = door.request("POST", key).query("uploadId", &upload);
    let list = format!("<CompleteMultipartUpload>{list}</CompleteMultipartUpload>");
    let done = door.ask(request.body(list)).await.unwrap().expect("200");
    // The status is sent before the parts are read, so an error may stand in the body.
    assert_eq!(done.elements("ETag").len(), 1, "the parts were not put together: {done}");
}
