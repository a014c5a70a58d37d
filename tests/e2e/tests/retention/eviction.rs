//! A bucket with `delete-oldest` deletes only for a reason that holds: not for a file that can never fit, not for
//! old files that come back, and not for other files that fill the disk.

use std::fs::{self, File};
use std::io::{BufRead as _, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use e2e::{Cluster, Discovery, Noise, SmallDisk, client_command, eventually, required};
use rustix::process::Signal;

use crate::ftp::protocol::Ftp;

const MB: u64 = 1_000_000;
const LIMIT_S: u64 = 90;

async fn with_rule(cluster: Cluster, max: &[&str]) -> Cluster {
    let cluster = cluster.formed().await;
    cluster.bucket("cams").await;
    let rule =
        async || cluster.command(&[&["bucket", "set", "cams", "--when-full", "delete-oldest"], max].concat());
    eventually(LIMIT_S, "the rule is set", rule, |output| output.status.success()).await;
    cluster
}

fn keys(cluster: &Cluster) -> Vec<String> {
    let listed = cluster.command(&["list", "cams/"]).stdout;
    String::from_utf8(listed).unwrap().lines().map(|key| key["cams/".len()..].to_owned()).collect()
}

async fn settles_at(cluster: &Cluster, wanted: &[&str]) {
    eventually(LIMIT_S, "the rule has deleted", async || keys(cluster), |keys| keys == wanted).await;
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Writes a picture that is dated `10 - day` days ago.
fn shoot(folder: &Path, day: u64) {
    let mut file = File::create(folder.join(format!("{day}.jpg"))).unwrap();
    file.write_all(&Noise::new(day, MB).into_bytes()).unwrap();
    file.set_modified(SystemTime::now() - Duration::from_secs((10 - day) * 86_400)).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn oversized_file_is_rejected_on_every_path() {
    let cluster = Cluster::new("eviction-size", 1, Discovery::Alone).serving_http().serving_ftp();
    let cluster = with_rule(cluster, &["--max", "3MB"]).await;
    let key = cluster.access_key("camera", &[]).await;
    let http = &cluster.endpoints(&key)[0];

    cluster.bucket("films").await;
    let (film, path) = (Noise::new(0, 3 * MB + 1).into_bytes(), cluster.path().join("film"));
    fs::write(&path, &film).unwrap();
    http.put("films/1", film.clone()).await.unwrap().expect("200");
    for name in ["cams/1.jpg", "cams/2.jpg"] {
        http.put(name, Noise::new(1, MB).into_bytes()).await.unwrap().expect("200");
    }

    assert!(cluster.cli(&["upload", "cams/film", text(&path)], 5).contains("larger than its whole bucket"));
    let mut piped =
        client_command(cluster.path(), &["--addr", &cluster.addresses(), "upload", "cams/film", "-"]);
    let mut piped = piped.stdin(Stdio::piped()).spawn().unwrap();
    let _rejected_early = piped.stdin.take().unwrap().write_all(&film);
    assert_eq!(piped.wait().unwrap().code(), Some(5));
    cluster.cli(&["cp", "films/1", "cams/film"], 5);

    let ftp = format!("ftp://127.0.0.1:{}/cams/film", cluster.nodes[0].ftp.unwrap());
    let url = |path: &str| format!("http://{}/{path}", cluster.nodes[0].http_address());
    let data = format!("@{}", text(&path));
    for (request, code) in [
        (["-T", text(&path), &url("cams/film")], 22),
        (["--data-binary", &data, &url("cams/")], 22),
        (["-T", text(&path), &ftp], 70),
    ] {
        let mut curl = std::process::Command::new(required("curl"));
        let curl =
            curl.args(["-fsS", "--noproxy", "*", "-u", &format!("{}:{}", key.id, key.secret)]).args(request);
        let ended = curl.status().unwrap();
        assert_eq!(ended.code(), Some(code), "{request:?}");
    }

    let begun =
        http.send(http.request("POST", "cams/film").query("uploads", "")).await.unwrap().expect("200");
    for (number, verdict) in [("1", "200"), ("2", "400 EntityTooLarge")] {
        let part = http.request("PUT", "cams/film").query("partNumber", number);
        let part = part.query("uploadId", &begun.elements("UploadId")[0]).body(film.slice(..1_600_000));
        // The node may close the connection before the body is sent.
        match http.send(part).await {
            Ok(response) => drop(response.expect(verdict)),
            Err(error) => assert_ne!(verdict, "200", "{error}"),
        }
    }
    assert_eq!(keys(&cluster), ["1.jpg", "2.jpg"]);

    // A folder that fits only file by file is rejected, too.
    for name in ["films/parts/1", "films/parts/2"] {
        http.put(name, film.slice(..2_000_000)).await.unwrap().expect("200");
    }
    assert!(cluster.cli(&["move", "films/parts/", "cams/"], 5).contains("nothing was moved"));

    // A file of exactly the bucket's maximum size fits, and stays.
    http.put("cams/film", film.slice(1..)).await.unwrap().expect("200");
    settles_at(&cluster, &["film"]).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn old_files_do_not_evict_newer_ones() {
    let cluster = with_rule(Cluster::new("eviction-old", 1, Discovery::Alone), &["--max", "3500kB"]).await;
    let (folder, backup) = (cluster.path().join("camera"), cluster.path().join("backup"));
    fs::create_dir(&folder).unwrap();
    let sync = ["sync", text(&folder), "cams/"];
    (1..=3).for_each(|day| shoot(&folder, day));
    cluster.cli(&sync, 0);
    cluster.cli(&["set", "settings", "1"], 0);
    cluster.cli(&["backup", text(&backup)], 0);

    // These pictures are dated before the upload of the first three, but after the dates of those three.
    (4..=6).for_each(|day| shoot(&folder, day));
    cluster.cli(&sync, 0);
    let newest = ["4.jpg", "5.jpg", "6.jpg"];
    settles_at(&cluster, &newest).await;

    cluster.cli(&["delete", "settings"], 0);
    let contents = format!("{}/", text(&folder));
    for command in [&sync[..], &["upload", &contents, "--to", "cams/"], &["restore", text(&backup)]] {
        assert!(cluster.cli(command, 1).contains("skipped 3 old files"), "{command:?}");
        assert_eq!(keys(&cluster), newest, "{command:?}");
    }
    assert_eq!(cluster.command(&["get", "settings"]).stdout, b"1");

    // Files that fit are restored, and the user can force the rest.
    cluster.cli(&["bucket", "set", "cams", "--max", "4500kB"], 0);
    assert!(cluster.cli(&sync, 1).contains("skipped 2 old files"));
    assert_eq!(keys(&cluster), ["3.jpg", "4.jpg", "5.jpg", "6.jpg"]);

    // The bucket's smaller maximum in the backup is not restored, because it would evict one of these files.
    cluster.cli(&["restore", text(&backup), "--overwrite"], 1);
    let buckets = String::from_utf8(cluster.command(&["bucket", "list", "-o", "json"]).stdout).unwrap();
    assert!(buckets.contains("4500000"), "{buckets}");
    cluster.cli(&["restore", text(&backup), "--evict-newer"], 0);
    assert!(keys(&cluster).starts_with(&["1.jpg".into(), "2.jpg".into()]));
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn moved_files_keep_their_age_within_a_bucket() {
    let cluster = Cluster::new("eviction-move", 1, Discovery::Alone).serving_http().serving_ftp();
    let cluster = with_rule(cluster, &["--max", "4500kB"]).await;
    let key = cluster.access_key("camera", &[]).await;
    let http = &cluster.endpoints(&key)[0];
    cluster.bucket("album").await;

    let put = async |name: &str, seed| {
        http.put(name, Noise::new(seed, MB).into_bytes()).await.unwrap().expect("200")
    };
    for (name, seed) in ["album/0", "cams/old/2", "cams/old/1", "cams/3", "cams/4"].into_iter().zip(0..) {
        put(name, seed).await;
    }

    let mut curl = std::process::Command::new(required("curl"));
    curl.args(["-fsS", "--noproxy", "*", "-u", &format!("{}:{}", key.id, key.secret)]);
    curl.args(["-Q", "RNFR /cams/3", "-Q", "RNTO /cams/renamed"]);
    let renamed = curl.arg(format!("ftp://127.0.0.1:{}/", cluster.nodes[0].ftp.unwrap())).output().unwrap();
    assert!(renamed.status.success(), "{renamed:?}");
    cluster.cli(&["move", "cams/old/", "cams/moved/"], 0);

    cluster.cli(&["move", "album/0", "cams/0"], 0);
    settles_at(&cluster, &["0", "4", "moved/1", "renamed"]).await;
    put("cams/5", 5).await;
    put("cams/6", 6).await;
    settles_at(&cluster, &["0", "4", "5", "6"]).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn growing_log_file_leaves_the_newest_half() {
    const PICTURES: u64 = 100;
    let mut cluster = Cluster::new("eviction-log", 1, Discovery::Alone).with_usual_marks();
    let card = SmallDisk::mount(cluster.path(), "card", 512 << 20);
    cluster.nodes[0].set_data_dir(&card.path().join("data"));
    let mut cluster = with_rule(cluster, &[]).await;

    let client = cluster.client(Duration::from_secs(30)).await;
    for number in 0..PICTURES {
        Noise::new(number, MB).store(&client, &format!("cams/{number:03}.jpg")).await;
    }
    let counted = async || cluster.kv(0).status().await.unwrap();
    let status = eventually(LIMIT_S, "all are counted", counted, |status| {
        status.buckets.iter().any(|bucket| bucket.objects == PICTURES)
    })
    .await;

    let film = cluster.path().join("film");
    File::create(&film).unwrap().set_len(450 * MB).unwrap();
    assert!(cluster.cli(&["upload", "cams/film", text(&film)], 3).contains("does not fit on the disks"));
    assert_eq!(keys(&cluster).len() as u64, PICTURES);

    // A runaway log file takes whatever space becomes free, also after the node restarts.
    let mut log = File::create(card.path().join("runaway.log")).unwrap();
    let mut grow = |free_bytes: u64| {
        log.write_all(&vec![b'x'; card.free_bytes().saturating_sub(free_bytes) as usize]).unwrap();
        log.sync_all().unwrap();
    };
    for second in 0..60 {
        grow(status.low_mark_bytes - MB);
        if second == 40 {
            assert!(cluster.nodes[0].stop(Signal::TERM).status.success());
            cluster.start();
            cluster.settled().await;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }

    let left = keys(&cluster);
    assert!((45..PICTURES as usize).contains(&left.len()), "{} are left", left.len());
    assert_eq!(left[0], format!("{:03}.jpg", PICTURES as usize - left.len()), "they are the newest");

    let status = async || String::from_utf8(cluster.command(&["status"]).stdout).unwrap();
    eventually(LIMIT_S, "status says what fills the disk", status, |output| {
        output.contains("other files take")
    })
    .await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn video_in_pieces_evicts_nothing_if_it_fits() {
    const PICTURES: u64 = 200;
    let mut cluster = Cluster::new("eviction-pieces", 1, Discovery::Alone).with_usual_marks().serving_ftp();
    let card = SmallDisk::mount(cluster.path(), "card", 600 << 20);
    cluster.nodes[0].set_data_dir(&card.path().join("data"));
    let mut cluster = with_rule(cluster, &["--trash", "7d"]).await;
    let key = cluster.access_key("camera", &["--role", "add", "--prefix", "cams/"]).await;

    let client = cluster.client(Duration::from_secs(30)).await;
    for number in 0..PICTURES {
        Noise::new(number, MB).store(&client, &format!("cams/{number:03}.jpg")).await;
    }

    // A restart ends the burst of the pictures, for which some may have been evicted in advance.
    assert!(cluster.nodes[0].stop(Signal::TERM).status.success());
    cluster.start();
    cluster.settled().await;
    let pictures = keys(&cluster).len() as u64;

    // The video has 5 MB, but the versions that the appends leave in the trash add up to 120 MB.
    let low_mark_bytes = cluster.kv(0).status().await.unwrap().low_mark_bytes;
    card.fill_but(low_mark_bytes * 3 / 2 + 60 * MB);

    let mut ftp = Ftp::login(&cluster, &key);
    for piece in 0..50 {
        ftp.upload("APPE video.dav", &Noise::new(PICTURES + piece, MB / 10).into_bytes());
    }
    let entries = async || cluster.command(&["trash", "list", "cams/"]).stdout.lines().count();
    eventually(LIMIT_S, "beginnings are purged", entries, |entries| *entries < 40).await;
    assert_eq!(keys(&cluster).len() as u64, pictures + 1);

    // Take only half of the margin. Two whole ones would cost half of the pictures, and then the trash is next.
    let squeeze = async || {
        card.fill_but(low_mark_bytes * 5 / 4);
        keys(&cluster).len() as u64
    };
    eventually(LIMIT_S, "pictures are evicted", squeeze, |left| *left < pictures).await;
    assert_eq!(entries().await, 1, "only the first piece outlasts a picture");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn sync_waits_for_space_but_not_for_ever() {
    const SLOW_EVICTION: Duration = Duration::from_secs(5);
    let mut cluster = Cluster::new("eviction-slow", 1, Discovery::Alone).with_usual_marks();
    let card = SmallDisk::mount(cluster.path(), "card", 256 << 20);
    cluster.nodes[0].set_data_dir(&card.path().join("data"));
    let cluster = with_rule(cluster, &[]).await;

    let folder = cluster.path().join("camera");
    fs::create_dir(&folder).unwrap();
    shoot(&folder, 1);
    let status = async || cluster.kv(0).status().await.unwrap();
    card.fill_but(status().await.low_mark_bytes * 3 / 4);
    eventually(LIMIT_S, "the disk is full", status, |status| status.free_bytes < status.low_mark_bytes).await;

    let sync = ["sync", text(&folder), "cams/", "--evict-newer"];
    cluster.cli(&sync, 3);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(SLOW_EVICTION);
            card.free_up();
        });
        cluster.cli(&sync, 0);
    });
    assert_eq!(keys(&cluster), ["1.jpg"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn quiet_camera_keeps_its_share_and_lets_no_old_file_in() {
    let cluster = Cluster::new("eviction-share", 1, Discovery::Alone).serving_http();
    let cluster = with_rule(cluster, &["--max", "4.5MB"]).await;
    for camera in ["door", "garden"] {
        cluster.cli(&["camera", "add", camera], 0);
    }

    // The door's picture is older than all of the garden's, and within the door's share.
    let (door, garden) = (cluster.path().join("door.jpg"), cluster.path().join("garden"));
    fs::write(&door, Noise::new(0, MB / 2).into_bytes()).unwrap();
    let month_ago = SystemTime::now() - Duration::from_secs(30 * 86_400);
    File::options().write(true).open(&door).unwrap().set_modified(month_ago).unwrap();
    cluster.cli(&["upload", "cams/door/0.jpg", text(&door)], 0);
    fs::create_dir(&garden).unwrap();
    for day in 1..=5 {
        shoot(&garden, day);
        cluster
            .cli(&["upload", &format!("cams/garden/{day}.jpg"), text(&garden.join(format!("{day}.jpg")))], 0);
    }
    let left = ["door/0.jpg", "garden/3.jpg", "garden/4.jpg", "garden/5.jpg"];
    let kept = async || keys(&cluster);
    eventually(LIMIT_S, "the garden's first picture is evicted", kept, |keys| {
        !keys.contains(&"garden/1.jpg".into())
    })
    .await;

    // Going by the door's picture, an evicted one could come back for it, and would evict a newer one instead.
    let synced = cluster.command(&["sync", text(&garden), "cams/garden/"]);
    assert!(String::from_utf8_lossy(&synced.stderr).contains("--evict-newer"), "{synced:?}");
    assert!(!keys(&cluster).contains(&"garden/1.jpg".into()));
    assert!(left.iter().all(|key| keys(&cluster).contains(&key.to_string())));
    assert!(cluster.cli(&["camera", "remove", "door"], 0).contains("lose their share"));
}
