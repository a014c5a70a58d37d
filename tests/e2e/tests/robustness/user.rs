//! A user who carries out the plan's operations, stores small values and slow videos, and keeps looking at what is stored.

use std::time::Duration;

use e2e::cameras::HTTP_PORT;
use e2e::output_text;
use e2e::web::{Endpoint, Request, Response};
use tokio::runtime::Handle;

use super::history::{FileId, Listing, Read, ReadResult, Recorder, Source, Time};
use super::plan::Operation;
use super::random::Random;
use super::site::{SHARED, Site};
use super::workload::{CAMERAS, content, file_of, upload};

const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(500);
const MISTAKE_PERCENT: usize = 50;
const ALBUM_FILE_BYTES: u64 = 400_000;
/// Failures in a row after which the user gives an operation up, or stops reading at a board.
const FAILURES_MAX: usize = 5;
/// The sizes of small values: one without a checksum of its own, and one with.
const SMALL_VALUE_BYTES: [u64; 2] = [200, 5_000];
const SMALL_VALUE_PERIOD: Duration = Duration::from_secs(4);
/// A video arrives in steps of `VIDEO_STEP_BYTES` after each `PAUSE`, and so takes 15 s.
const VIDEO_BYTES: u64 = 1_500_000;
const VIDEO_STEP_BYTES: usize = 50_000;
const LISTING_PERIOD: Duration = Duration::from_secs(12);
/// A board that meets damage aborts the transfer, and then has to fetch another copy.
const READ_ATTEMPTS: usize = 8;

pub struct User<'a> {
    pub site: &'a Site,
    pub recorder: &'a Recorder,
    pub runtime: Handle,
}

impl User<'_> {
    /// Stores pictures of each camera's size, as if the cameras had run for a while.
    pub fn store_old_pictures(&self, bytes: u64) {
        let round: u64 = CAMERAS.iter().map(|camera| camera.picture_bytes).sum();
        for camera in (0..bytes / round).flat_map(|_| CAMERAS) {
            let folder = format!("cams/{}", camera.protocol);
            let is_stored = (0..FAILURES_MAX)
                .any(|_| self.put(Source::OldPicture(camera.protocol), &folder, camera.picture_bytes));
            assert!(is_stored, "a new cluster refuses: {:?}", self.recorder.history().uploads.last());
        }
    }

    pub fn store_small_values(&self) {
        let mut sizes = SMALL_VALUE_BYTES.into_iter().cycle();
        self.recorder.every(SMALL_VALUE_PERIOD, || {
            self.put(Source::SmallValue, "values", sizes.next().expect("endless"));
        });
    }

    /// Keeps one slow upload running beside the cameras. It may break off, but must be kept once it is acknowledged.
    pub fn send_slow_videos(&self) {
        let shared = Endpoint { address: format!("{SHARED}:{HTTP_PORT}"), key: self.site.user_key.clone() };
        self.recorder.every(PAUSE, || {
            upload(self.recorder, Source::Video, VIDEO_BYTES, |name, content| {
                let send = async {
                    let video = shared.begin_put(&format!("cams/videos/{name}"), content.into(), 0).await?;
                    video.finish_slowly(VIDEO_STEP_BYTES, PAUSE).await
                };
                successful(self.runtime.block_on(async { tokio::time::timeout(3 * TIMEOUT, send).await? }))
                    .map(drop)
            });
        });
    }

    /// Carries out the operations at their times. In between, lists all files and reads one. Reading more
    /// would repair all damage.
    pub fn operate(&self, seed: u64, operations: &[(Duration, Operation)]) {
        let (start, mut random) = (self.recorder.now(), Random::new(seed, "reads"));
        let (mut operations, mut next_listing) = (operations.iter().enumerate().peekable(), Time::ZERO);
        let mut album = "album/0".to_owned();

        self.recorder.every(PAUSE, || {
            let now = self.recorder.now();
            if let Some((number, (_, operation))) = operations.next_if(|(_, (at, _))| start + *at <= now) {
                let result = self.carry_out(*operation, number + 1, &mut album);
                self.recorder.note(format!("user: {operation:?} since {} s: {result}", now.as_secs()));
            } else if now >= next_listing {
                let keys = self.list();
                if let Some(key) = keys.get(random.below(keys.len().max(1))) {
                    self.read(&SHARED.to_string(), key, 1);
                }
                next_listing = now + LISTING_PERIOD;
            }
        });
    }

    /// Reads every file at each of these boards.
    pub fn read_everything(&self, hosts: &[&str]) {
        let keys = self.list();
        for host in hosts {
            keys.iter().filter(|key| !self.read(host, key, READ_ATTEMPTS)).take(FAILURES_MAX).count();
        }

        let pages =
            hosts.iter().map(|host| (host, (0..READ_ATTEMPTS).find_map(|_| self.pictures_on_page(host))));
        let pages: Vec<_> = pages.collect();

        // A file is known to be gone after two listings.
        let left = self.list();
        self.list();

        for (host, shown) in pages {
            let count = |key: &String| shown.iter().flatten().filter(|other| *other == key).count();
            let wrong = keys.iter().filter(|key| left.contains(key) && count(key) != 1);
            let errors = wrong.map(|key| format!("the page of {host} lists {key} {} times", count(key)));
            self.recorder.history().page_errors.extend(errors);
        }
    }

    /// The files of all cameras and albums; `None` if a call fails.
    fn pictures_on_page(&self, host: &str) -> Option<Vec<String>> {
        let all = |call: &str, query: &[(&str, &str)], list: &str, field: &str| {
            let (mut found, mut from) = (Vec::new(), String::new());
            loop {
                let first = request(host, "GET", call).query("from", &from);
                let request = query.iter().fold(first, |request, (name, value)| request.query(name, value));
                let page: serde_json::Value = serde_json::from_slice(&self.send(request).ok()?.body).ok()?;
                found.extend(
                    page[list].as_array()?.iter().filter_map(|item| item[field].as_str().map(String::from)),
                );
                let Some(next) = page["next"].as_str() else { return Some(found) };
                from = next.into();
            }
        };

        let (since, until) = (("since", "1970-01-01T00:00:00+00:00"), ("until", "2100-01-01T00:00:00+00:00"));
        let files = |folder: &String| all("-/day", &[("in", folder), since, until], "entries", "key");
        let albums: Option<Vec<_>> = all("-/cameras", &[], "cameras", "folder")?.iter().map(files).collect();
        Some(albums?.concat())
    }

    /// Runs one operation, and returns its result for the timeline. `album` is the album's current folder.
    fn carry_out(&self, operation: Operation, number: usize, album: &mut String) -> String {
        match operation {
            Operation::GrowAlbum { files } => {
                self.repeat(0..files, |_| self.put(Source::Album, album, ALBUM_FILE_BYTES), PAUSE)
            }
            Operation::ShrinkAlbum { percent } => self.shrink_album(percent),
            Operation::DeleteByMistake => {
                let began = self.recorder.now();
                let deleted = self.shrink_album(MISTAKE_PERCENT);
                format!("deleted {deleted}, {}", self.restore_album(began))
            }
            Operation::MoveAlbum => {
                let from = std::mem::replace(album, format!("album/{number}"));
                self.move_folder(&from, album)
            }
            Operation::MoveCameraFolder { camera } => {
                self.list();
                let (from, began) = (format!("cams/{}", CAMERAS[camera].protocol), self.recorder.now());
                let result = self.move_folder(&from, &format!("cams/moved-{number}"));
                self.recorder.history().moves.push(self.recorder.since(began));
                self.list();
                result
            }
        }
    }

    fn shrink_album(&self, percent: usize) -> String {
        let mut keys = self.list();
        keys.retain(|key| key.starts_with("album/"));
        let delete = |key: &String| {
            self.recorder.history().deleted.extend(file_of(key));
            self.send(request(&SHARED.to_string(), "DELETE", key)).is_ok()
        };
        self.repeat(keys.iter().take(keys.len() * percent / 100), delete, Duration::ZERO)
    }

    /// Restores the album's files that were deleted after `since`. Those that the command reports as restored
    /// must stay from now on. Full cards may have purged the rest.
    fn restore_album(&self, since: Time) -> String {
        let since = format!("{}s", (self.recorder.now() - since).as_secs() + 1);
        let output = self.site.command(&["trash", "restore", "album/", "--since", &since, "-o", "json"]);
        let lines = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<serde_json::Value>();
        let restored = lines.flatten().filter(|line| line["result"] == "restored");
        let files: Vec<FileId> = restored.filter_map(|line| file_of(line["key"].as_str()?)).collect();

        let mut history = self.recorder.history();
        // A file that an earlier listing lacked was deleted on purpose.
        let listed = history.listings.last().map(|listing| listing.files.clone()).unwrap_or_default();
        history.deleted.retain(|file| !(files.contains(file) && listed.contains(file)));
        format!("restored {}: {}", files.len(), output.status)
    }

    fn repeat<T>(&self, items: impl Iterator<Item = T>, work: impl Fn(T) -> bool, pause: Duration) -> String {
        let (mut done, mut failures) = (0, 0);
        for item in items.take_while(|_| self.recorder.is_running()) {
            (done, failures) = if work(item) { (done + 1, 0) } else { (done, failures + 1) };
            if failures == FAILURES_MAX {
                return format!("gave up after {done} files");
            }
            std::thread::sleep(pause);
        }
        format!("{done} files")
    }

    fn move_folder(&self, from: &str, to: &str) -> String {
        let output = self.site.command(&["move", &format!("{from}/"), &format!("{to}/"), "--timeout", "10s"]);
        format!("{}: {}", output.status, output_text(&output).lines().last().unwrap_or_default())
    }

    fn put(&self, source: Source, folder: &str, bytes: u64) -> bool {
        upload(self.recorder, source, bytes, |name, content| {
            self.send(request(&SHARED.to_string(), "PUT", &format!("{folder}/{name}")).body(content))
                .map(drop)
        })
    }

    /// Lists all keys, and records the listing. If that fails, returns no keys and records nothing.
    fn list(&self) -> Vec<String> {
        let (began, output) = (self.recorder.now(), self.site.command(&["list", "--timeout", "5s"]));
        if !output.status.success() {
            return Vec::new();
        }

        let keys: Vec<String> = String::from_utf8_lossy(&output.stdout).lines().map(String::from).collect();
        let files = keys.iter().filter_map(|key| file_of(key)).collect();
        self.recorder.history().listings.push(Listing { span: self.recorder.since(began), files });
        keys
    }

    /// Reads a file, and records the result. Returns false if the board cannot serve a file that exists.
    fn read(&self, host: &str, key: &str, attempts: usize) -> bool {
        let (file, at) = (file_of(key).expect("only the run writes"), self.recorder.now());
        // A picture may be listed before its camera has recorded the upload.
        let Some(bytes) = self.size_of(file) else { return true };

        let mut response = self.send(request(host, "GET", key));
        let is_gone = |response: &Result<_, String>| response.as_ref().is_err_and(|e| e.starts_with("404"));
        for _ in 1..attempts {
            if response.is_err() && !is_gone(&response) {
                std::thread::sleep(PAUSE);
                response = self.send(request(host, "GET", key));
            }
        }

        let is_served = response.is_ok() || is_gone(&response);
        let result = match response {
            Ok(response) if response.body == content(file, bytes) => ReadResult::Intact,
            Ok(_) => ReadResult::WrongBytes,
            Err(error) => ReadResult::Failed(error),
        };
        self.recorder.history().reads.push(Read { file, at, host: host.into(), result });
        is_served
    }

    fn size_of(&self, file: FileId) -> Option<u64> {
        self.recorder.history().uploads.iter().find(|upload| upload.file == file).map(|upload| upload.bytes)
    }

    fn send(&self, request: Request) -> Result<Response, String> {
        successful(self.runtime.block_on(request.with_password(&self.site.user_key).send()))
    }
}

/// Returns the response if it reports success, and otherwise a description of the failure.
fn successful(response: std::io::Result<Response>) -> Result<Response, String> {
    match response {
        Ok(response) if response.status < 300 => Ok(response),
        Ok(response) => Err(format!("{} {}", response.status, response.text())),
        Err(error) => Err(error.to_string()),
    }
}

fn request(host: &str, method: &'static str, key: &str) -> Request {
    Request { timeout: TIMEOUT, ..Request::new(&format!("{host}:{HTTP_PORT}"), method, key) }
}
