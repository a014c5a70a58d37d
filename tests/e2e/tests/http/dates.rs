//! Modification times, EXIF times and date conditions, from one client to another.

use std::fs;

use e2e::web::Program;
use e2e::{Cluster, Discovery};
use serde_json::Value;

use super::files::{assert_same, date, dates, write};
use super::rclone::configured;

/// Sizes of files that are empty, stored in the log, sent from memory, and streamed from the disk.
const SIZES: [u64; 4] = [0, 1_000, 100_000, 1_000_000];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn files_keep_their_modification_times() {
    let cluster = Cluster::new("http-mtime", 3, Discovery::Peers).serving_http().formed().await;
    let home = cluster.path().join("user");
    let path = |name: &str| home.join(name).to_str().unwrap().to_owned();
    let source = home.join("photos");
    for (seed, bytes) in (1..).zip(SIZES) {
        write(&source.join(format!("{bytes}.jpg")), seed, bytes);
        date(&source.join(format!("{bytes}.jpg")), seed);
    }

    let assert_restored = |folder: &str| {
        assert_same(&source, &home.join(folder));
        assert_eq!(dates(&home.join(folder)), dates(&source), "{folder}");
    };
    let assert_downloads = |folder: &str| {
        cluster.cli(&["download", &format!("photos/{folder}/"), &path(folder)], 0);
        assert_restored(folder);
    };

    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("photos").await;

    fs::create_dir(home.join("single")).unwrap();
    // A file with a second hard link is overwritten in place.
    fs::write(home.join("link"), "old").unwrap();
    fs::hard_link(home.join("link"), home.join("single/1000.jpg")).unwrap();
    for bytes in SIZES {
        let key = format!("single/{bytes}.jpg");
        cluster.cli(&["upload", &key, &path(&format!("photos/{bytes}.jpg"))], 0);
        cluster.cli(&["download", &key, &path(&key)], 0);
    }
    assert_restored("single");

    cluster.cli(&["upload", &path("photos/"), "--to", "photos/uploaded/"], 0);
    cluster.cli(&["sync", &path("photos"), "photos/synced/"], 0);
    cluster.cli(&["copy", "photos/synced/", "outside/"], 0);
    cluster.cli(&["move", "outside/", "photos/moved/"], 0);
    assert!(!cluster.cli(&["list", "--older-than", "1d"], 0).contains(".jpg"), "ages go by the write");
    assert!(cluster.cli(&["list", "--newer-than", "1d"], 0).contains("photos/moved/0.jpg"));

    cluster.cli(&["backup", &path("backup")], 0);
    cluster.cli(&["delete", "--prefix", "photos/moved/", "--yes"], 0);
    cluster.cli(&["restore", &path("backup")], 0);
    ["uploaded", "synced", "moved"].into_iter().for_each(assert_downloads);

    let rclone = Program::find("rclone", &home);
    let rclone = configured(&rclone, "Minio", &cluster.endpoints(&key)[0].address, &key);
    rclone.run_ok(&["copy", "there:photos/synced", "to-rclone"]);
    assert_restored("to-rclone");
    rclone.run_ok(&["copy", "photos", "there:photos/from-rclone"]);
    assert_downloads("from-rclone");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn exif_times_and_date_conditions() {
    let cluster = Cluster::new("http-dates", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("photos").await;
    let endpoint = &cluster.endpoints(&key)[0];

    let mut photograph = [
        &b"\xff\xd8\xff\xe1\0\x48Exif\0\0MM\0*\0\0\0\x08"[..],
        b"\0\x01\x87\x69\0\x04\0\0\0\x01\0\0\0\x1a\0\0\0\0",
        b"\0\x01\x90\x03\0\x02\0\0\0\x14\0\0\0\x2c\0\0\0\0",
        b"2025:07:13 10:15:42\0",
    ]
    .concat();

    // Small values take another path through the node than large ones.
    for bytes in [1_000, 100_000] {
        photograph.resize(bytes, 0);
        let file = cluster.path().join("1.jpg");
        fs::write(&file, &photograph).unwrap();
        cluster.cli(&["upload", "photos/1.jpg", file.to_str().unwrap()], 0);

        let request = endpoint.request("GET", "-/file").query("key", "photos/1.jpg");
        let response = request.with_password(&key).send().await.unwrap().expect("200");
        let shown: Value = serde_json::from_slice(&response.body).unwrap();
        assert_eq!(shown["file"]["time"], "2025-07-13T10:15:42", "{bytes} bytes");
    }

    let stored = endpoint.get("photos/1.jpg").await.unwrap().expect("200");
    assert_eq!(stored.header("exif-time"), None);
    for (since, status) in [(stored.header("last-modified").unwrap(), "304"), ("yesterday", "200")] {
        let request = endpoint.request("GET", "photos/1.jpg").header("if-modified-since", since);
        request.with_password(&key).send().await.unwrap().expect(status);
    }
    cluster.assert_no_panics();
}
