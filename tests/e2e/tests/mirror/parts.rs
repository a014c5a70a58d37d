//! On a disk or a file server, a file gets its name only when it is complete, and never at the cost of another.

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use e2e::web::{Program, Running};
use e2e::{eventually, fetched, files_below, free_ports};

use super::{Home, LIMIT_S};

pub const PARTS: &str = ".rusty-kv-mirror-parts";
/// With this limit, the picture takes half a minute.
const SLOW: [&str; 2] = ["--bwlimit", "100k"];
const PICTURE_BYTES: u64 = 3 << 20;
/// A file above this size is the picture, because the mirror's marker files are smaller.
const BEGUN_BYTES: u64 = 1_000;

async fn transfer_begins(remote: &Path) {
    let largest = async || files_below(remote).iter().map(|(_, meta)| meta.len()).max();
    eventually(LIMIT_S, "the picture is on its way", largest, |bytes| *bytes > Some(BEGUN_BYTES)).await;
}

/// Serves `folder` by FTP, as the remote `nas:`. Returns the server and its port.
pub async fn serve_ftp(home: &Home, folder: &Path) -> (Running, u16) {
    let [port] = free_ports();
    let address = format!("127.0.0.1:{port}");
    // Debian's rclone has no FTP server.
    let rclone = Program::at(fetched("rclone-recent/bin/rclone", "keys"), home.cluster.path());
    let server = rclone.start(&["serve", "ftp", folder.to_str().unwrap(), "--addr", &address]);
    let connect = async || TcpStream::connect(&address).is_ok();
    eventually(LIMIT_S, "the FTP server listens", connect, |is_connected| *is_connected).await;

    let port_setting = format!("port={port}");
    home.rclone.run_ok(&[
        "config",
        "create",
        "nas",
        "ftp",
        "host=127.0.0.1",
        &port_setting,
        "user=anonymous",
        "pass=any",
    ]);
    (server, port)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn interrupted_ftp_transfer_leaves_nothing_under_the_real_name() {
    let mut home = Home::new("mirror-ftp", 1).await;
    let remote = home.empty_folder();
    let _server = serve_ftp(&home, &remote).await;
    home.store("rome/1.jpg", PICTURE_BYTES);
    let mirror = home.mirror("nas:", &SLOW);
    transfer_begins(&remote).await;
    mirror.kill_with_children();

    let picture = remote.join("rome/1.jpg");
    assert!(!picture.exists());

    // This server keeps no modification times, which `assert_arrives` would compare.
    let _mirror = home.mirror("nas:", &[]);
    eventually(LIMIT_S, "the picture has its name", async || picture.exists(), |exists| *exists).await;
    assert_eq!(*blake3::hash(&fs::read(&picture).unwrap()).as_bytes(), home.stored[0].hash);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn interrupted_picture_comes_back_whole_under_its_name() {
    let mut home = Home::new("mirror-cut", 1).await;
    let remote = home.empty_folder();
    home.encrypt(remote.to_str().unwrap());
    home.store("rome/1.jpg", PICTURE_BYTES);
    let mirror = home.mirror("secret:", &SLOW);
    transfer_begins(&remote).await;
    mirror.kill_with_children();

    let _mirror = home.mirror("secret:", &[]);
    assert_eq!(home.assert_arrives("secret:").await, ["rome/1.jpg"]);
    assert_eq!(home.rclone.run_ok(&["lsf", &format!("secret:{PARTS}")]).lines().count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn rename_replaces_neither_a_new_file_nor_a_folder() {
    let mut home = Home::new("mirror-taken", 1).await;
    let remote = home.empty_folder();
    let to = remote.to_str().unwrap();
    home.store("1.jpg", PICTURE_BYTES);
    let _mirror = home.mirror(to, &SLOW);
    transfer_begins(&remote).await;

    File::create_new(remote.join("1.jpg")).unwrap();
    fs::create_dir(remote.join("2.jpg")).unwrap();
    File::create_new(remote.join("2.jpg/inside")).unwrap();
    home.store("2.jpg", 100);

    assert_eq!(home.assert_arrives(to).await.len(), 4);
    assert_eq!(fs::read(remote.join("1.jpg")).unwrap(), b"");
    assert_eq!(files_below(&remote.join(PARTS)).len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn only_stale_parts_are_deleted() {
    let mut home = Home::new("mirror-stale", 1).await;
    let remote = home.empty_folder();
    fs::create_dir(remote.join(PARTS)).unwrap();
    let create = |name: &str, modified| {
        let path = remote.join(PARTS).join(name);
        File::create(&path).unwrap().set_modified(modified).unwrap();
        path
    };
    let now_ms = UNIX_EPOCH.elapsed().unwrap().as_millis();
    let stale = create("1-0123456789abcdef.part", UNIX_EPOCH);
    let growing = create("2-0123456789abcdef.part", SystemTime::now());
    let just_finished = create(&format!("{now_ms}-0123456789abcdef.part"), UNIX_EPOCH);
    let foreign = create("video.part", UNIX_EPOCH);

    home.store("1.jpg", 100);
    let _mirror = home.mirror(remote.to_str().unwrap(), &[]);
    home.assert_arrives(remote.to_str().unwrap()).await;
    assert_eq!([stale, growing, just_finished, foreign].map(|path| path.exists()), [false, true, true, true]);
}
