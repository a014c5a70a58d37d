//! The files of a run, and the cameras that upload most of them.
//!
//! A file's bytes follow from its number and size. A camera is curl: it uploads each picture to the shared
//! address on a new connection, and never sends it again.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use e2e::Noise;
use e2e::cameras::{FTP_PORT, HTTP_PORT};
use e2e::web::{AccessKey, Program};

use super::damage::OWN_CHECKSUM_BYTES;
use super::history::{FileId, Recorder, Source, Upload};
use super::site::{SHARED, Site};

/// A file begins with this text, its number and a dash, so that its copies can be found on a card. No name or
/// path may contain the text.
pub const MARKER: &str = "start of file #";
const TIMEOUT_S: &str = "5";

#[derive(Clone, Copy)]
pub struct Camera {
    /// The URL scheme, which is also the camera's name.
    pub protocol: &'static str,
    pub picture_bytes: u64,
    period: Duration,
}

/// The first camera's pictures are stored in the database, and the others' as blobs.
pub const CAMERAS: [Camera; 3] = [
    Camera { protocol: "http", picture_bytes: 30_000, period: Duration::from_secs(1) },
    Camera { protocol: "https", picture_bytes: 300_000, period: Duration::from_secs(2) },
    Camera { protocol: "ftp", picture_bytes: 100_000, period: Duration::from_secs(2) },
];

impl Camera {
    pub fn source(self) -> Source {
        Source::Camera(self.protocol)
    }

    pub fn run(self, key: &AccessKey, site: &Site, recorder: &Recorder) {
        let home = site.home.join(self.protocol);
        fs::create_dir(&home).unwrap();
        let (curl, login) = (Program::find("curl", &home), format!("{}:{}", key.id, key.secret));
        let folder = match self.protocol {
            "ftp" => format!("ftp://{SHARED}:{FTP_PORT}"),
            protocol => format!("{protocol}://{SHARED}:{HTTP_PORT}/cams/{protocol}"),
        };

        recorder.every(self.period, || {
            upload(recorder, self.source(), self.picture_bytes, |name, content| {
                fs::write(home.join("picture"), content).unwrap();
                let options = ["--silent", "--show-error", "--fail-with-body", "--cacert", "../ca.pem"];
                let url = format!("{folder}/{name}");
                let upload = ["--max-time", TIMEOUT_S, "--user", &login, "--upload-file", "picture", &url];
                let done = curl.run(&[&options[..], &upload].concat());
                if done.status.success() { Ok(()) } else { Err(done.err + &done.out) }
            });
        });
    }
}

/// Makes a new file, has `send` store it under its name, and records the outcome. Returns whether it was stored.
pub fn upload(
    recorder: &Recorder,
    source: Source,
    bytes: u64,
    send: impl FnOnce(&str, Vec<u8>) -> Result<(), String>,
) -> bool {
    static FILES: AtomicU64 = AtomicU64::new(0);
    let (file, began) = (FILES.fetch_add(1, Ordering::Relaxed), recorder.now());
    let error = send(&format!("{file}.jpg"), content(file, bytes)).err();
    let is_stored = error.is_none();
    recorder.history().uploads.push(Upload { file, bytes, source, span: recorder.since(began), error });
    is_stored
}

/// Returns a file's bytes. They do not begin with a JPEG marker, so they cannot count as a truncated picture.
pub fn content(file: FileId, bytes: u64) -> Vec<u8> {
    let start = if bytes >= OWN_CHECKSUM_BYTES { format!("{MARKER}{file}-") } else { "small".into() };
    [start.as_bytes(), &Noise::new(file, bytes).into_bytes()].concat()
}

pub fn file_of(key: &str) -> Option<FileId> {
    key.rsplit('/').next()?.strip_suffix(".jpg")?.parse().ok()
}
