//! Cameras that speak only FTP, as real clients speak it, with an access key for one folder.

mod breaks;
mod pieces;
pub mod protocol;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use e2e::web::{AccessKey, Endpoint, Program};
use e2e::{Cluster, Discovery, Noise, client_ok, required};
use rustix::process::Signal;

use crate::http::failover::survives_leader_kill;

const CAMERA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/ftp_camera.py");
const BASIC_FTP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/basic_ftp.cjs");
/// Time for the camera to begin storing pictures.
const BEGINNING: Duration = Duration::from_secs(2);
/// Time for a transfer to begin, or for a faulty node to store an interrupted one.
const A_WHILE: Duration = Duration::from_secs(2);

/// Noise between JPEG start and end markers, without any marker inside.
pub fn picture(seed: u64, bytes: u64) -> Vec<u8> {
    let noise = Noise::new(seed, bytes).into_bytes();
    let scan: Vec<u8> = noise.iter().map(|byte| byte & 0x7f).collect();
    [&[0xff, 0xd8, 0xff, 0xda][..], &scan, &[0xff, 0xd9]].concat()
}

/// Noise in an MP4 box that states its length.
fn video(seed: u64, bytes: u64) -> Vec<u8> {
    let length = (bytes as u32 + 8).to_be_bytes();
    [&b"\0\0\0\x08ftyp\0\0\0\x08moov"[..], &length, b"mdat", &Noise::new(seed, bytes).into_bytes()].concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn camera_uploads_survive_leader_kill() {
    let cluster = Cluster::new("pictures-ftp", 3, Discovery::Peers).serving_http().serving_ftp();
    let home = cluster.path().join("camera");
    fs::create_dir(&home).unwrap();
    let python = Program::find("python", &home);
    let mut cluster = cluster.formed().await;
    let (endpoints, key) = prepared(&cluster).await;
    let camera = python.with("CAMERA_ID", &key.id).with("CAMERA_SECRET", &key.secret);
    let content = picture(1, 400_000);
    fs::write(home.join("picture.jpg"), &content).unwrap();

    let leader = cluster.settled().await;
    let beside = cluster.followers(leader)[0];
    let port = cluster.nodes[beside].ftp.expect("it serves FTP").to_string();
    let act = |mode: &'static str| [CAMERA, mode, "127.0.0.1", port.as_str(), "picture.jpg"];
    camera.run_ok(&act("once"));
    for endpoint in &endpoints {
        let stored = endpoint.get("cams/front/2026-12-20/101112.jpg").await.unwrap().expect("200");
        assert!(stored.body == content, "other bytes were stored");
    }

    camera.run_ok(&act("active"));
    camera.run_ok(&act("break"));
    tokio::time::sleep(A_WHILE).await;
    assert_eq!(
        endpoints[0].list("cams", "").await.unwrap(),
        ["front/2026-12-20/101112.jpg"],
        "half a picture"
    );

    let steady = camera.start(&act("steady"));
    tokio::time::sleep(BEGINNING).await;
    let output = survives_leader_kill(&mut cluster, leader, steady).await;
    let names: Vec<&str> = output.out.lines().collect();
    println!("{} pictures were stored, one after the other", names.len());
    assert!(!names.is_empty());

    cluster.settled().await;
    for name in names {
        let stored = endpoints[beside].get(&format!("cams/front/{name}")).await.unwrap().expect("200");
        assert!(stored.body == content, "{name} has other bytes");
    }

    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn curl_upload_list_rename_download() {
    let cluster = Cluster::new("pictures-curl", 3, Discovery::Peers).serving_http().serving_ftp();
    let home = cluster.path().join("user");
    fs::create_dir(&home).unwrap();
    let curl = Program::find("curl", &home);
    let cluster = cluster.formed().await;
    let (endpoints, camera) = prepared(&cluster).await;
    let user = cluster.access_key("user", &["--prefix", "cams/front/"]).await;
    let content = picture(2, 3_000_000);
    fs::write(home.join("picture.jpg"), &content).unwrap();

    let port = cluster.nodes[1].ftp.expect("it serves FTP");
    let at = |key: &AccessKey, path: &str| format!("ftp://{}:{}@127.0.0.1:{port}/{path}", key.id, key.secret);
    let quiet = ["--silent", "--show-error"];
    let run = |args: &[&str]| curl.run(&[&quiet, args].concat());

    // Old cameras support only PASV.
    run(&["--disable-epsv", "-T", "picture.jpg", &at(&camera, "old/1.jpg"), "--ftp-create-dirs"])
        .assert_success();
    run(&["-T", "picture.jpg", &at(&camera, "new/1.jpg"), "--ftp-create-dirs"]).assert_success();
    assert_eq!(endpoints[2].list("cams", "").await.unwrap(), ["front/new/1.jpg", "front/old/1.jpg"]);

    // Active mode, with EPRT and with PORT. The picture is there already.
    for flag in ["--eprt", "--disable-eprt"] {
        run(&["--ftp-port", "127.0.0.1", flag, "-T", "picture.jpg", &at(&camera, "new/1.jpg")])
            .assert_success();
    }

    // With the role add, nothing is replaced or read.
    fs::write(home.join("other.jpg"), picture(3, 3_000_000)).unwrap();
    run(&["-T", "other.jpg", &at(&camera, "old/1.jpg")]).assert_success();
    assert!(endpoints[0].get("cams/front/old/1.jpg").await.unwrap().body == content, "it was replaced");
    assert_eq!(endpoints[0].list("cams", "front/old/").await.unwrap().len(), 2, "it gets a free name");
    assert!(!run(&["-o", "stolen.jpg", &at(&camera, "old/1.jpg")]).status.success(), "it was read");

    let (from, to) = ("-RNFR new/1.jpg", "-RNTO new/2.jpg");
    run(&["--quote", from, "--quote", to, "--list-only", &at(&user, "")]).assert_success();
    let listed = run(&["--list-only", &at(&user, "new/")]).assert_success().out;
    assert_eq!(listed.lines().collect::<Vec<_>>(), ["2.jpg"]);
    run(&["-o", "back.jpg", &at(&user, "new/2.jpg")]).assert_success();
    assert!(fs::read(home.join("back.jpg")).unwrap() == content, "other bytes came back");

    let other = at(&AccessKey { secret: "guessed".into(), ..user.clone() }, "");
    run(&[&other]).assert_failure("Access denied");

    // Keys of other programs lie in no bucket, and no client of FTP reaches them.
    let everywhere = cluster.access_key("everywhere", &[]).await;
    client_ok(&home, &["--addr", &cluster.nodes[0].address(), "set", "app/password", "secret"]);
    assert!(!run(&["-o", "stolen.txt", &at(&everywhere, "app/password")]).status.success(), "it was read");
    let delete = run(&["--quote", "DELE app/password", "--list-only", &at(&everywhere, "")]);
    assert!(!delete.status.success(), "it was deleted");
    client_ok(&home, &["--addr", &cluster.nodes[0].address(), "get", "app/password"]);

    // A camera that loses its power while it sends.
    let slowly = ["--limit-rate", "500K", "-T", "picture.jpg"];
    let sending = curl.start(&[&quiet, &slowly[..], &[&at(&camera, "lost.jpg")]].concat());
    tokio::time::sleep(A_WHILE).await;
    sending.signal(Signal::KILL);
    assert!(!sending.end().status.success(), "it was to be interrupted");
    tokio::time::sleep(A_WHILE).await;
    endpoints[0].get("cams/front/lost.jpg").await.unwrap().expect("404 NoSuchKey");
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lftp_mirrors_and_removes() {
    let lftp = required("lftp");
    let (cluster, home, content) = with_picture("pictures-lftp").await;
    let (endpoints, camera) = prepared(&cluster).await;
    let user = cluster.access_key("user", &["--prefix", "cams/front/"]).await;
    fs::create_dir_all(home.join("out/day 1")).unwrap();
    fs::write(home.join("out/day 1/é.jpg"), &content).unwrap();

    let lftp = Program::at(lftp, &home);
    let run = |key: &AccessKey, script: &str| {
        let (id, secret, port) = (&key.id, &key.secret, port(&cluster));
        let settings = "set cmd:fail-exit yes; set net:max-retries 1";
        lftp.run_ok(&["-c", &format!("{settings}; open -u {id},{secret} -p {port} 127.0.0.1; {script}")])
    };

    // Without its sync mode, lftp sends commands before it has the replies to earlier ones.
    run(&camera, "set ftp:sync-mode off; set xfer:use-temp-file yes; put picture.jpg -o 1.jpg");
    run(&camera, "set ftp:passive-mode off; put picture.jpg -o 2.jpg");
    run(&user, "mirror --reverse --verbose out in; mirror in back");
    assert!(fs::read(home.join("back/day 1/é.jpg")).unwrap() == content, "other bytes came back");
    run(&user, "mv 2.jpg 3.jpg; rm -r in");
    assert_stored(&endpoints[0], &["front/1.jpg", "front/3.jpg"], &content).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn busybox_ftpput_stores_and_repeats() {
    let busybox = required("busybox");
    let (cluster, home, content) = with_picture("pictures-busybox").await;
    let (endpoints, camera) = prepared(&cluster).await;
    fs::write(home.join("other.jpg"), picture(5, 100)).unwrap();

    let (busybox, port) = (Program::at(busybox, &home), port(&cluster));
    let put = |file| {
        busybox.run(&[
            "ftpput",
            "-u",
            &camera.id,
            "-p",
            &camera.secret,
            "-P",
            &port,
            "127.0.0.1",
            "day/1.jpg",
            file,
        ])
    };

    put("picture.jpg").assert_success();
    put("picture.jpg").assert_success();
    assert_stored(&endpoints[0], &["front/day/1.jpg"], &content).await;
    put("other.jpg").assert_success();
    assert_eq!(endpoints[0].list("cams", "").await.unwrap().len(), 2, "other bytes get a free name");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn basic_ftp_uploads_appends_and_lists() {
    let (cluster, home, content) = with_picture("pictures-basic-ftp").await;
    let node = Program::node("ftp", "pictures", &home);
    let (endpoints, _) = prepared(&cluster).await;
    for role in ["add", "write"] {
        let key = cluster.access_key(role, &["--role", role, "--prefix", &format!("cams/{role}/")]).await;
        let node = node.clone().with("CAMERA_ID", &key.id).with("CAMERA_SECRET", &key.secret);
        node.run_ok(&[BASIC_FTP, &port(&cluster), role, "picture.jpg"]);
    }
    assert_stored(&endpoints[0], &["add/2026/12/1.jpg", "write/2026/12/1.jpg"], &content).await;
}

/// Starts one node, and creates a client's home with `picture.jpg`. Also returns the picture's bytes.
async fn with_picture(test: &str) -> (Cluster, PathBuf, Vec<u8>) {
    let cluster = Cluster::new(test, 1, Discovery::Alone).serving_http().serving_ftp().formed().await;
    let (home, content) = (cluster.path().join("user"), picture(4, 400_000));
    fs::create_dir(&home).unwrap();
    fs::write(home.join("picture.jpg"), &content).unwrap();
    (cluster, home, content)
}

fn port(cluster: &Cluster) -> String {
    cluster.nodes[0].ftp.expect("it serves FTP").to_string()
}

/// Asserts that the bucket `cams` has exactly these files, each with `content`.
async fn assert_stored(endpoint: &Endpoint, names: &[&str], content: &[u8]) {
    assert_eq!(endpoint.list("cams", "").await.unwrap(), names);
    for name in names {
        let stored = endpoint.get(&format!("cams/{name}")).await.unwrap().expect("200");
        assert!(stored.body == content, "{name} has other bytes");
    }
}

/// Creates the bucket `cams`. Returns an endpoint with full access for each node, and a camera's access key.
async fn prepared(cluster: &Cluster) -> (Vec<Endpoint>, AccessKey) {
    let owner = cluster.access_key("owner", &[]).await;
    cluster.bucket("cams").await;
    let camera = cluster.access_key("front", &["--role", "add", "--prefix", "cams/front/"]).await;
    (cluster.endpoints(&owner), camera)
}
