//! `rusty-kv capture` fetches a network camera with curl and with ffmpeg. Meanwhile the cluster stops, and the
//! captures are killed.

use std::{collections::BTreeSet, fs, path::Path};

use e2e::{
    Cluster, eventually, required,
    web::{Program, Running},
};
use rustix::process::Signal;

use super::cli::User;

const CAMERA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/network_camera.py");
const PHOTO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../photo/astronaut.png");
const PASSWORD: &str = "hunter2";
const SOON_S: u64 = 20;
/// The time limit for storing pictures. On a machine that has just booted and has no synchronized clock,
/// pictures wait for five minutes.
const STORED_S: u64 = 120;
const TOOLS: [&str; 2] = ["curl", "ffmpeg"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn capture_survives_outage_and_kill() {
    let (ffmpeg, python) = (required("ffmpeg"), required("python3"));
    required("curl");
    let mut cluster = Cluster::of_three("pictures-capture").await;
    let home = cluster.path().join("user");
    fs::create_dir_all(&home).unwrap();

    Program::at(ffmpeg, &home).run_ok(&[
        "-i",
        PHOTO,
        "-q:v",
        "1",
        "frame.jpg",
        "-pix_fmt",
        "yuv420p",
        "frame.h264",
    ]);
    let camera = Program::at(python, &home).start(&[CAMERA, "frame.jpg", "frame.h264", PASSWORD]);
    let port = async || camera.printed()[0].split_once('\n').map(|(port, _)| port.to_owned());
    let port = eventually(SOON_S, "the camera listens", port, Option::is_some).await.unwrap();

    let user = User::of(&cluster, &home);
    let start = |tool: &str, password: &str| -> Running {
        let command = match tool {
            "curl" => format!("curl -fsS --digest -u admin:{password} http://127.0.0.1:{port}/snapshot.jpg"),
            _ => rtsp_recipe(&format!("rtsp://admin:{password}@127.0.0.1:{port}/live")),
        };
        let line = format!("capture cams/{tool}/ --every 1s --spool {tool} -- {command}");
        user.start(&line.split_whitespace().collect::<Vec<_>>())
    };

    for tool in TOOLS {
        let capture = start(tool, "wrong-secret");
        let log = async || capture.printed()[1].clone();
        let log = eventually(SOON_S, "the failure is reported", log, |log| log.contains("401")).await;
        assert!(log.contains("nothing was stored") && !log.contains("wrong-secret"), "{log}");
    }
    assert_eq!(user.count("cams/"), 0);

    let captures = TOOLS.map(|tool| start(tool, PASSWORD));
    let counts = async || TOOLS.map(|tool| user.count(&format!("cams/{tool}/")));
    eventually(STORED_S, "pictures arrive", counts, |counts| counts.iter().all(|count| *count >= 2)).await;
    user.start(&["capture", "cams/curl/", "--every", "1s", "--spool", "curl", "--", "true"])
        .end()
        .assert_failure("in use by another capture");

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let waiting = || TOOLS.map(|tool| pictures(&home.join(tool)));
    let lengths = async || waiting().map(|all| all.len());
    eventually(SOON_S, "pictures wait", lengths, |now| now.iter().all(|count| *count >= 3)).await;

    for capture in captures {
        capture.signal(Signal::KILL);
        capture.end();
    }
    let before = lengths().await;
    let captures = TOOLS.map(|tool| start(tool, PASSWORD));
    let has_grown = |now: &[usize; 2]| now.iter().zip(before).all(|(now, before)| *now >= before + 2);
    eventually(SOON_S, "more pictures wait", lengths, has_grown).await;
    let [of_curl, of_ffmpeg] = waiting();
    let back = rules::names::stem(now_ms());

    cluster.start();
    cluster.settled().await;
    eventually(STORED_S, "the spools are empty", lengths, |now| *now == [0, 0]).await;
    for capture in captures {
        capture.signal(Signal::TERM);
        println!("{}", capture.end().assert_success().err);
    }
    user.run_ok(&["download", "cams/", "back"]);

    // Each snapshot is stored once, in the camera's order. Spooled ones are named by the time of their
    // capture, not of their upload.
    let snapshots = pictures(&home.join("back/curl"));
    let numbers: Vec<u64> = snapshots.iter().map(|(_, bytes)| number(bytes)).collect();
    assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
    let early: BTreeSet<u64> =
        snapshots.iter().filter(|(name, _)| *name < back).map(|(_, bytes)| number(bytes)).collect();
    assert!(of_curl.iter().all(|(_, bytes)| early.contains(&number(bytes))), "{early:?}");
    // The kill and the stop may each have interrupted a run.
    let taken = camera.printed()[0].lines().count() - 1;
    assert!(numbers.len() + pictures(&home.join("curl")).len() + 2 >= taken, "{numbers:?} of {taken}");

    let frames = pictures(&home.join("back/ffmpeg"));
    assert!(frames.iter().filter(|(name, _)| *name < back).count() > of_ffmpeg.len());
    assert!(frames.iter().all(|(_, bytes)| bytes.starts_with(b"\xff\xd8") && bytes.ends_with(b"\xff\xd9")));
    cluster.assert_no_panics();
}

/// The manual's command for this stream.
fn rtsp_recipe(url: &str) -> String {
    let manual = include_str!("../../../../docs/capture.md");
    let recipe = manual.split('`').find(|code| code.starts_with("ffmpeg ")).unwrap();
    let words = recipe.split(' ').map(|word| if word.starts_with("rtsp://") { url } else { word });
    words.collect::<Vec<_>>().join(" ")
}

/// A client joins a live stream between two key frames. The H.265 decoder paints grey until the next one.
#[test]
#[ignore = "end-to-end"]
fn rtsp_recipe_waits_for_a_key_frame() {
    let ffmpeg = required("ffmpeg");
    let home = tempfile::tempdir().unwrap();
    let ffmpeg = Program::at(ffmpeg, home.path());
    let run = |line: &str| ffmpeg.run(&line.split_whitespace().collect::<Vec<_>>());

    let encode = "-f lavfi -i smptebars=s=160x120:d=1 -pix_fmt yuv420p -c:v libx265 \
                  -x265-params keyint=10:bframes=0:open-gop=0 whole.hevc";
    assert!(run(encode).status.success(), "this ffmpeg cannot encode H.265; run `sudo apt install ffmpeg`");

    // Cut out the first key frame. NAL units of the types 19 and 20 are key frames.
    let mut stream = fs::read(home.path().join("whole.hevc")).unwrap();
    let units: Vec<usize> = (0..stream.len()).filter(|at| stream[*at..].starts_with(&[0, 0, 1])).collect();
    let key_frame = units.windows(2).find(|unit| matches!(stream[unit[0] + 3] >> 1, 19 | 20)).unwrap();
    stream.drain(key_frame[0]..key_frame[1]);
    fs::write(home.path().join("joined.hevc"), stream).unwrap();

    let recipe = rtsp_recipe("joined.hevc").replace("-rtsp_transport tcp", "");
    let options = recipe.strip_prefix("ffmpeg").and_then(|rest| rest.strip_suffix('-')).unwrap();
    run(&format!("{options} picture.jpg")).assert_success();
    run("-i picture.jpg -f rawvideo -pix_fmt gray pixels").assert_success();
    let shades: BTreeSet<u8> = fs::read(home.path().join("pixels")).unwrap().into_iter().collect();
    assert!(shades.len() > 3, "{shades:?}");
}

/// Small and large values take different paths to their rejection.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn oversized_picture_does_not_block_the_spool() {
    let cluster = Cluster::of_three("pictures-capture-oversized").await;
    let home = cluster.path().join("user");
    fs::create_dir_all(&home).unwrap();
    let user = User::of(&cluster, &home);

    let script = "printf GIF8; n=$(cat $0 | wc -l); echo >> $0; \
                  case $n in 0) head -c 20000 /dev/zero;; 1) head -c 200000 /dev/zero;; esac";
    for rule in ["refuse", "delete-oldest"] {
        user.run_ok(&["bucket", "create", rule, "--max", "10kB", "--when-full", rule]);
        let (key, value) = (format!("{rule}/value"), "x".repeat(20_000));
        assert!(cluster.cli(&["set", &key, &value], 5).contains("larger than its whole bucket"));

        let capture = user.start(&[
            "capture",
            rule,
            "--every",
            "300ms",
            "--spool",
            rule,
            "--",
            "sh",
            "-c",
            script,
            &format!("{rule}.runs"),
        ]);
        eventually(STORED_S, "a small picture passes", async || user.count(rule), |count| *count > 0).await;

        capture.signal(Signal::TERM);
        let log = capture.end().assert_success().err;
        assert!(log.contains("tried again every hour"), "{log}");
        let sizes =
            fs::read_dir(home.join(rule)).unwrap().map(|file| file.unwrap().metadata().unwrap().len());
        assert_eq!(sizes.filter(|size| *size > 10_000).count(), 2, "both wait for a larger bucket");
    }
}

/// The JPEG files in a directory, by name.
fn pictures(dir: &Path) -> Vec<(String, Vec<u8>)> {
    let paths: BTreeSet<_> = fs::read_dir(dir).unwrap().map(|file| file.unwrap().path()).collect();
    let read = |path: &Path| Some((path.file_name()?.to_str()?.to_owned(), fs::read(path).ok()?));
    paths.iter().filter_map(|path| read(path)).filter(|(name, _)| name.ends_with(".jpg")).collect()
}

/// The number that the camera has appended to a snapshot.
fn number(snapshot: &[u8]) -> u64 {
    String::from_utf8_lossy(snapshot.rsplit(|byte| *byte == b'#').next().unwrap()).parse().unwrap()
}

fn now_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64
}
