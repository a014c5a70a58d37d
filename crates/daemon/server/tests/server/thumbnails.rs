//! The sandboxed child process that decodes pictures for a node, run as the node runs it.

use std::{
    fs,
    io::{Read as _, Write as _, pipe},
    net::TcpListener,
    os::{fd::AsRawFd as _, unix::process::ExitStatusExt as _},
    process::{Command, ExitStatus, Stdio},
    thread::sleep,
    time::Duration,
};

use api_http::thumbnails::decoder::{ENVIRONMENT, FLAG};
use thumbnails::encode;

const MEMORY_MAX_KB: u64 = 30_000;

fn decoder() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rusty-kvd"));
    command.arg(FLAG).env_clear().envs(ENVIRONMENT).stdin(Stdio::piped()).stdout(Stdio::piped());
    command
}

/// Feeds `picture` to a decoder, and returns its exit status and output.
fn run_decoder(picture: &[u8]) -> (ExitStatus, Vec<u8>) {
    let mut process = decoder().spawn().unwrap();
    process.stdin.take().unwrap().write_all(picture).unwrap();
    let output = process.wait_with_output().unwrap();
    (output.status, output.stdout)
}

/// Returns a JPEG of twelve megapixels with details everywhere, like a phone's photo.
fn photo() -> Vec<u8> {
    const WIDTH: u32 = 4_000;
    const HEIGHT: u32 = 3_000;

    let mut noise = vec![0; (WIDTH * HEIGHT) as usize];
    fastrand::Rng::with_seed(1).fill(&mut noise);
    let pixel = |index: u32| {
        let (x, y) = (index % WIDTH, index / WIDTH);
        let grain = noise[index as usize] % 64;
        [(x / 24) as u8 + grain, (y / 18) as u8 + grain, ((x ^ y) / 32) as u8 + grain]
    };

    let pixels: Vec<[u8; 3]> = (0..WIDTH * HEIGHT).map(pixel).collect();
    encode(WIDTH as usize, &pixels)
}

#[test]
fn decoder_is_small_and_sandboxed() {
    let photo = photo();
    assert!(photo.len() > 2_000_000, "a photo of {} bytes has no details", photo.len());

    // As nobody reads this pipe, and only one page of it is free, the process waits there with its thumbnail.
    let (mut output, mut input) = pipe().unwrap();
    let filled = 65_536 - 4_096;
    input.write_all(&vec![0; filled]).unwrap();

    // Like a node, this process has a file and a socket open. The decoder must inherit neither.
    let (file, socket) =
        (fs::File::open("/proc/self/status").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let own_files = [file.as_raw_fd(), socket.as_raw_fd()]
        .map(|number| fs::read_link(format!("/proc/self/fd/{number}")).unwrap());

    let mut process = decoder().stdout(input).spawn().unwrap();
    process.stdin.take().unwrap().write_all(&photo).unwrap();
    let metadata = format!("/proc/{}", process.id());
    let read = |name: &str| fs::read_to_string(format!("{metadata}/{name}")).unwrap();
    let field = |text: &str, name: &str| {
        let line =
            text.lines().find(|line| line.starts_with(name)).unwrap_or_else(|| panic!("{name} in {text}"));
        line[name.len()..].split_whitespace().next().unwrap().to_owned()
    };

    // The decoder has the lowest priority, so a busy machine may take long. Its limit of CPU time bounds this
    // loop.
    while rustix::io::ioctl_fionread(&output).unwrap() == filled as u64 {
        assert_eq!(process.try_wait().unwrap(), None, "the photo is not decoded");
        sleep(Duration::from_millis(20));
    }

    let peak: u64 = field(&read("status"), "VmHWM:").parse().unwrap();
    println!("peak memory: {peak} kB");
    assert!(peak <= MEMORY_MAX_KB, "{peak} kB");

    let limits = read("limits");
    assert_eq!(field(&limits, "Max open files"), "0");
    assert_eq!(field(&limits, "Max core file size"), "0");
    assert_eq!(field(&limits, "Max file size"), "0");
    assert_eq!(field(&limits, "Max cpu time"), "20");
    let data_max_bytes: u64 = field(&limits, "Max data size").parse().unwrap();
    assert!(data_max_bytes < 200 << 20);
    let data_kb: u64 = field(&read("status"), "VmData:").parse().unwrap();
    assert!(data_kb << 10 < data_max_bytes / 2, "the allocator has reserved {data_kb} kB");
    assert_eq!(read("oom_score_adj").trim(), "1000");

    let mut open =
        fs::read_dir(format!("{metadata}/fd")).unwrap().map(|file| fs::read_link(file.unwrap().path()));
    assert!(open.all(|file| !own_files.contains(&file.unwrap())), "it has inherited a file or a socket");
    let nice = read("stat").rsplit(") ").next().unwrap().split(' ').nth(16).unwrap().to_owned();
    assert_eq!(nice, "19");
    let filters = |status: &str| field(status, "Seccomp_filters:").parse::<u32>().unwrap();
    assert_eq!(filters(&read("status")), filters(&fs::read_to_string("/proc/self/status").unwrap()) + 1);

    let mut thumbnail = Vec::new();
    output.read_to_end(&mut thumbnail).unwrap();
    assert!(process.wait().unwrap().success());
    let thumbnail = &thumbnail[filled..];
    assert!(thumbnail.starts_with(&[0xFF, 0xD8]) && thumbnail.len() < 100_000, "{} bytes", thumbnail.len());
}

#[test]
fn large_thumbnails_fit_into_the_memory_limit() {
    let photo = photo();
    let lengths = ["320", "1280", "1920"].map(|side| {
        let mut process = decoder().arg(side).spawn().unwrap();
        process.stdin.take().unwrap().write_all(&photo).unwrap();
        let output = process.wait_with_output().unwrap();
        assert!(
            output.status.success() && output.stdout.starts_with(&[0xFF, 0xD8]),
            "{side}: {}",
            output.status
        );
        output.stdout.len()
    });
    assert!(lengths.is_sorted_by(|smaller, larger| smaller < larger), "{lengths:?}");
}

#[test]
fn exit_code_reports_why_decoding_failed() {
    let mut picture = encode(10, &[[100; 3]; 100]);
    let (status, thumbnail) = run_decoder(&picture);
    assert!(status.success() && thumbnail.starts_with(&[0xFF, 0xD8]));
    assert_eq!(run_decoder(b"a text").0.code(), Some(10));
    assert_eq!(run_decoder(&picture[..50]).0.code(), Some(11));
    picture.resize((32 << 20) + 1, 0);
    assert_eq!(run_decoder(&picture).0.code(), Some(12));
}

#[test]
fn a_picture_that_takes_too_much_memory_ends_the_process() {
    // An extended WebP of one pixel, which holds a picture of 16,383x16,383.
    let frame = [&[0x10, 0x20, 0, 0x9D, 0x01, 0x2A, 0xFF, 0x3F, 0xFF, 0x3F][..], &[0; 1_000]].concat();
    let extended = [&b"VP8X"[..], &10_u32.to_le_bytes(), &[0; 10]].concat();
    let body = [b"WEBP", &extended[..], b"VP8 ", &(frame.len() as u32).to_le_bytes(), &frame].concat();
    let bomb = [b"RIFF", &(body.len() as u32).to_le_bytes()[..], &body].concat();
    let (status, thumbnail) = run_decoder(&bomb);
    assert!(status.signal().is_some(), "{status}");
    assert_eq!(thumbnail, b"");
}

#[test]
fn background_work_has_idle_priority() {
    const SCHED_IDLE: &str = "5";
    let mut process = decoder().args(["320", "idle"]).spawn().unwrap();
    // This is more than the pipe holds, so the write waits until the decoder reads, which it does only once
    // its sandbox is set up.
    process.stdin.as_mut().unwrap().write_all(&vec![0; 70_000]).unwrap();
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.id())).unwrap();
    process.kill().unwrap();
    assert_eq!(stat.rsplit(") ").next().unwrap().split(' ').nth(38), Some(SCHED_IDLE));
    process.wait().unwrap();
}
