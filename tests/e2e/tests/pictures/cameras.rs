//! `rusty-kv camera`: what it prints works as it is pasted, and cameras survive a restore.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use e2e::web::Program;
use e2e::{Cluster, Discovery};
use serde_json::{Value, json};

const PICTURE: &[u8] = b"\xff\xd8\xff\xda\0\x02 a picture \xff\xd9";

/// Starts three nodes with HTTP and FTP, and returns once the cluster has its feature level.
async fn cluster(test: &str) -> Cluster {
    let cluster = Cluster::new(test, 3, Discovery::Peers).serving_http().serving_ftp().formed().await;
    cluster.bucket("other").await;
    cluster
}

#[track_caller]
fn objects(cluster: &Cluster, args: &[&str]) -> Vec<Value> {
    let printed = cluster.cli(&[args, &["-o", "json"]].concat(), 0);
    printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// One field of each camera.
#[track_caller]
fn listed(cluster: &Cluster, field: &str) -> Value {
    objects(cluster, &["camera", "list"]).iter().map(|camera| camera[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn printed_settings_work() {
    let cluster = cluster("pictures-camera").await;
    let home = cluster.path().join("camera");
    fs::create_dir(&home).unwrap();
    let curl = Program::find("curl", &home);
    fs::write(home.join("picture.jpg"), PICTURE).unwrap();
    fs::write(home.join("rpicam-still"), "#!/bin/sh\ncat picture.jpg\n").unwrap();
    fs::set_permissions(home.join("rpicam-still"), Permissions::from_mode(0o755)).unwrap();

    let printed = cluster.cli(&["camera", "add", "front", "--silent-after", "2h"], 0);
    assert!(printed.contains("created the bucket cams with delete-oldest"), "{printed}");
    let setting = |label: &str| {
        let value = printed.lines().find_map(|line| line.strip_prefix(label));
        value.unwrap_or_else(|| panic!("no {label}: {printed}")).trim()
    };
    assert_eq!(setting("password").len(), 16);
    cluster.cli(&["camera", "add", "front"], 1);
    cluster.cli(&["camera", "add", "../front"], 5);

    let login = format!("{}:{}", setting("user"), setting("password"));
    let ftp = format!("ftp://{}:{}/2026-12-20/1.jpg", setting("FTP server"), setting("FTP port"));
    let post = ["-fsS", "-F", "file=@picture.jpg", setting("upload URL")];
    curl.run_ok(&["-sS", "-u", &login, "--ftp-create-dirs", "-T", "picture.jpg", &ftp]);
    curl.run_ok(&post);
    let path = format!("{}:{}:/usr/bin:/bin", home.display(), curl.folder());
    Program::at("/bin/sh", &home).with("PATH", &path).run_ok(&["-ec", setting("Pi camera")]);

    let viewer = cluster.access_key("viewer", &["--role", "read", "--prefix", "cams/front/"]).await;
    let viewer = format!("{}:{}", viewer.id, viewer.secret);
    curl.run_ok(&["-fsS", "-u", &viewer, "-o", "latest.jpg", setting("latest")]);
    assert_eq!(fs::read(home.join("latest.jpg")).unwrap(), PICTURE);

    let front = objects(&cluster, &["camera", "list"]).remove(0);
    assert_eq!([&front["files"], &front["bytes"]], [3, 3 * PICTURE.len()]);
    assert_eq!(front["silent_after_s"], 7_200);

    // A truncated secret is logged once, and no listener accepts it.
    let cut = &login[..login.len() - 1];
    for url in [setting("latest"), setting("latest"), &ftp] {
        assert!(!curl.run(&["-fsS", "-u", cut, url]).status.success());
    }
    let logs: String = cluster.nodes.iter().map(|node| node.log_text()).collect();
    assert_eq!(logs.matches("truncated secret").count(), 1, "{logs}");
    assert!(!logs.contains(&setting("password")[..8]), "{logs}");

    cluster.cli(&["camera", "remove", "front"], 0);
    cluster.cli(&["camera", "remove", "front"], 1);
    curl.run(&post).assert_failure("401");
    assert_eq!(objects(&cluster, &["camera", "add", "front"])[0]["adopted"], true);
    assert_eq!(listed(&cluster, "files"), json!([3]));
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn removal_revokes_what_may_write_only_in_the_folder() {
    let cluster = Cluster::new("pictures-camera-stolen", 1, Discovery::Mdns).closed().await;
    let token = |name: &str, options: &[&str]| {
        let mut made = objects(&cluster, &[&["token", "new", "--client", "--name", name], options].concat());
        made.remove(0)
    };
    let log_in = |name: &str, options: &[&str]| {
        let home = cluster.path().join(name);
        fs::create_dir(&home).unwrap();
        let user = Program::cli(&cluster, &home);
        user.run_ok(&["login", token(name, options)["token"].as_str().unwrap()]);
        user
    };

    for camera in ["garden", "garden2"] {
        cluster.cli(&["camera", "add", camera], 0);
        cluster.cli(&["set", &format!("cams/{camera}/1"), "picture"], 0);
    }
    let pi = log_in("pi", &["--prefix", "cams/garden", "--uses", "1"]);
    let viewer = log_in("viewer", &["--prefix", "cams/garden", "--role", "read"]);
    let laptop = log_in("laptop", &["--prefix", "cams/garden", "--literal", "--uses", "1"]);
    assert_eq!(token("spare", &["--prefix", "cams/garden"])["prefix"], "cams/garden/");
    cluster.cli(&["key", "new", "webcam", "--prefix", "cams/garden/now"], 0);

    // Only the literal prefix reaches the neighbour, and `doctor` says so.
    assert_eq!(pi.run_ok(&["list"]).trim(), "cams/garden/1");
    assert_eq!(pi.run_ok(&["list", "cams/garden"]).trim(), "cams/garden/1");
    assert!(laptop.run_ok(&["du"]).contains("cams/garden2/"));
    pi.run_ok(&["trash", "list"]);
    assert!(!pi.run(&["get", "cams/garden2/1"]).status.success());
    laptop.run_ok(&["get", "cams/garden2/1"]);
    let report = String::from_utf8(cluster.command(&["doctor"]).stdout).unwrap();
    assert_eq!(report.matches("also reaches").count(), 1, "{report}");
    assert!(report.contains("the login laptop") && report.contains("cams/garden2/"), "{report}");

    cluster.cli(&["camera", "remove", "garde"], 1);
    let removal = objects(&cluster, &["camera", "remove", "garden"]).remove(0);
    let names = |field: &str| -> Vec<Value> {
        removal[field].as_array().unwrap().iter().map(|credential| credential["name"].clone()).collect()
    };
    assert_eq!(names("revoked"), ["spare", "pi", "webcam"]);
    assert!(names("wider").contains(&json!("laptop")), "{removal}");

    assert!(!pi.run(&["get", "cams/garden/1"]).status.success());
    for user in [viewer, laptop] {
        user.run_ok(&["get", "cams/garden/1"]);
    }
    assert_eq!(objects(&cluster, &["key", "list"]).len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restore_brings_back_all_but_removed_cameras() {
    let old = cluster("pictures-camera-old").await;
    let dir = old.path().join("backups").to_string_lossy().into_owned();
    for name in ["front", "revoked", "stolen"] {
        old.cli(&["camera", "add", name, "--silent-after", "1m"], 0);
    }
    old.cli(&["backup", &dir], 0);

    old.cli(&["key", "revoke", "revoked"], 0);
    old.cli(&["camera", "remove", "stolen"], 0);
    let restore = ["restore", &dir, "--number", "1", "--access-keys"];
    assert!(old.cli(&restore, 0).contains("the camera stolen was removed"));
    assert_eq!(listed(&old, "has_key"), json!([true, false]));
    old.cli(&["backup", &dir], 0);

    let new = cluster("pictures-camera-new").await;
    let without_pictures = new.cli(&[&restore[..4], &["--prefix", "cams/front/"]].concat(), 1);
    assert!(without_pictures.contains("1 camera restored"), "{without_pictures}");
    new.cli(&restore[..4], 0);
    assert_eq!(listed(&new, "has_key"), json!([false, false]));

    new.cli(&restore, 0);
    for field in ["name", "id", "has_key", "silent_after_s"] {
        assert_eq!(listed(&new, field), listed(&old, field), "{field}");
    }
    assert_eq!(objects(&new, &["key", "list"]).len(), 1);

    new.cli(&["camera", "add", "revoked"], 0);
    assert_eq!(listed(&new, "has_key"), json!([true, true]));
    new.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn time_of_an_edit_counts_only_outside_of_a_cameras_folder() {
    let cluster = Cluster::new("pictures-edit-time", 1, Discovery::Alone).serving_http().formed().await;
    cluster.cli(&["camera", "add", "door"], 0);
    let endpoint = cluster.endpoints(&cluster.access_key("owner", &[]).await).remove(0);
    // One directory of one entry, which has the offset of the time.
    let exif =
        b"\xff\xd8\xff\xe1\0\x36Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x32\0\x02\0\0\0\x14\0\0\0\x1a\0\0\0\0";
    let file = cluster.path().join("1.jpg");

    for padding_bytes in [0, 100_000] {
        let picture = [&exif[..], b"2025:07:13 10:15:42\0", &vec![0; padding_bytes], &PICTURE[2..]].concat();
        fs::write(&file, &picture).unwrap();
        for (folder, counts) in [("cams/album", true), ("cams/door", false)] {
            let [by_http, by_grpc] = ["a", "b"].map(|name| format!("{folder}/{name}{padding_bytes}.jpg"));
            endpoint.put(&by_http, picture.clone()).await.unwrap().expect("200");
            cluster.cli(&["upload", &by_grpc, file.to_str().unwrap()], 0);

            for key in [by_http, by_grpc] {
                let request =
                    endpoint.request("GET", "-/file").query("key", &key).with_password(&endpoint.key);
                let listed = request.send().await.unwrap().expect("200").text();
                assert_eq!(listed.contains("2025-07-13"), counts, "{listed}");
            }
        }
    }
}
