//! Three cameras and a browser that know only the cluster's shared address. All are curl, in the network of
//! the test.
//!
//! Each camera uploads a picture once a second, on a new connection, and gives it up after two seconds. Its
//! *gap* is the longest time between two acknowledged pictures, so it is one second while nothing fails. Gaps
//! are printed and not asserted, because they depend on the load of the machine.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;

use crate::deadline::eventually;
use crate::noise::Noise;
use crate::web::Program;

/// The port for HTTP and HTTPS. Like `FTP_PORT`, it is that of the packaged configuration.
pub const HTTP_PORT: u16 = 50_080;
pub const FTP_PORT: u16 = 50_021;
/// The protocol and the picture size of each camera: a value that is stored in the log, a blob, and a blob
/// that does not fit into the queue to a dead peer.
const KINDS: [(&str, u64); 3] = [("http", 40_000), ("https", 300_000), ("ftp", 2_000_000)];
const PERIOD: Duration = Duration::from_secs(1);
const TIMEOUT_S: &str = "2";
/// Uploads count as working after this many pictures in a row were acknowledged.
const STEADY_PICTURES: usize = 3;
const LIMIT_S: u64 = 40;
const TRICKLE_BYTES_PER_S: usize = 1 << 10;
/// curl's exit code for a certificate that it does not accept.
const BAD_CERTIFICATE: i32 = 60;
const CURL_OPTIONS: [&str; 5] = ["--silent", "--show-error", "--fail", "--cacert", "ca.pem"];

/// The cameras and the browser. Each camera uploads from its own thread until this is dropped.
pub struct Cameras {
    address: Ipv4Addr,
    home: PathBuf,
    curl: Program,
    cameras: Vec<Camera>,
    stop: Arc<AtomicBool>,
}

struct Camera {
    protocol: &'static str,
    picture_bytes: u64,
    /// `USER:PASSWORD`.
    login: String,
    /// All finished uploads, indexed by the number of the picture.
    attempts: Arc<Mutex<Vec<Attempt>>>,
    /// The number of attempts that [`Cameras::verify`] has checked.
    verified: usize,
    thread: Option<JoinHandle<()>>,
}

/// One upload of a picture.
#[derive(Clone, Debug)]
struct Attempt {
    began_at: Instant,
    ended_at: Instant,
    /// curl's exit code and message; `None` if the picture was acknowledged.
    error: Option<(Option<i32>, String)>,
}

impl Cameras {
    /// Adds the cameras, logs the browser in, and returns once all cameras upload. `admin` runs the command
    /// line as an administrator, and returns its standard output.
    pub async fn start(dir: &Path, address: Ipv4Addr, admin: impl Fn(&[&str]) -> Vec<u8>) -> Cameras {
        let home = dir.join("cameras");
        fs::create_dir(&home).expect("the scratch directory is writable");
        let curl = Program::find("curl", &home);
        let stop = Arc::default();
        let mut all = Cameras { address, home, curl, cameras: Vec::new(), stop };

        let new_login = async |args: &[&str]| {
            let args = [args, &["-o", "json"]].concat();
            let ask = async || {
                let key: Value = serde_json::from_slice(&admin(&args)).ok()?;
                Some(format!("{}:{}", key["id"].as_str()?, key["secret"].as_str()?))
            };
            // A new cluster must raise its feature level first.
            eventually(LIMIT_S, "a key is made", ask, Option::is_some).await.expect("just seen")
        };
        let viewer = new_login(&["key", "new", "browser", "--role", "read"]).await;
        fs::write(all.home.join("ca.pem"), admin(&["ca", "export"])).expect("it is ours");

        for (protocol, picture_bytes) in KINDS {
            let login = new_login(&["camera", "add", protocol]).await;
            let attempts = Arc::default();
            let mut camera = Camera { protocol, picture_bytes, login, attempts, verified: 0, thread: None };
            camera.thread = Some(all.switch_on(&camera));
            all.cameras.push(camera);
        }

        all.steady(Instant::now()).await;
        all.browse(&["--user", &viewer, "--cookie-jar", "cookies", "--request", "POST"], "-/login");
        all
    }

    /// Spawns the thread that uploads the camera's pictures and records each attempt.
    fn switch_on(&self, camera: &Camera) -> JoinHandle<()> {
        let (curl, stop, attempts) = (self.curl.clone(), self.stop.clone(), camera.attempts.clone());
        let (login, bytes) = (camera.login.clone(), camera.picture_bytes);
        let file = self.home.join(format!("{}.jpg", camera.protocol));
        let folder = match camera.protocol {
            "ftp" => format!("ftp://{}:{FTP_PORT}", self.address),
            protocol => format!("{protocol}://{}:{HTTP_PORT}/cams/{protocol}", self.address),
        };

        thread::spawn(move || {
            for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                let began_at = Instant::now();
                fs::write(&file, picture(number, bytes)).expect("it is ours");
                let file = file.to_string_lossy();
                let url = format!("{folder}/{number}.jpg");
                let upload = ["--max-time", TIMEOUT_S, "--user", &login, "--upload-file", &file, &url];
                let output = curl.run(&[&CURL_OPTIONS[..], &upload].concat());

                let error = (!output.status.success()).then(|| (output.status.code(), output.err));
                attempts.lock().unwrap().push(Attempt { began_at, ended_at: Instant::now(), error });
                thread::sleep(PERIOD.saturating_sub(began_at.elapsed()));
            }
        })
    }

    /// Waits until each camera's latest uploads, begun after `since`, were all acknowledged.
    pub async fn steady(&self, since: Instant) {
        for camera in &self.cameras {
            let latest = async || -> Vec<Attempt> {
                let attempts = camera.attempts.lock().unwrap();
                let recent = attempts.iter().rev().take_while(|attempt| attempt.began_at > since);
                recent.take(STEADY_PICTURES).cloned().collect()
            };
            eventually(LIMIT_S, &format!("uploads by {} work", camera.protocol), latest, |latest| {
                latest.len() == STEADY_PICTURES && latest.iter().all(|attempt| attempt.error.is_none())
            })
            .await;
        }
    }

    /// Waits until uploads work after an event that began at `since` and is over. Then prints the gaps, and
    /// verifies the pictures.
    pub async fn recover(&mut self, event: &str, since: Instant) {
        self.steady(Instant::now()).await;

        let gaps = self.cameras.iter().map(|camera| {
            let attempts = camera.attempts.lock().unwrap();
            let stored = attempts.iter().filter(|attempt| attempt.error.is_none());
            let times: Vec<Instant> = stored.map(|attempt| attempt.ended_at).collect();
            let gap = times.windows(2).filter(|pair| pair[1] > since).map(|pair| pair[1] - pair[0]).max();
            format!("{} {:.1} s", camera.protocol, gap.expect("it uploads").as_secs_f64())
        });
        println!("gaps when {event}: {}", gaps.collect::<Vec<_>>().join(", "));

        self.verify();
    }

    /// The number of acknowledged uploads that began after `since`.
    pub fn stored_since(&self, since: Instant) -> usize {
        let all = self.cameras.iter().flat_map(|camera| camera.attempts.lock().unwrap().clone());
        all.filter(|attempt| attempt.began_at > since && attempt.error.is_none()).count()
    }

    /// Verifies the pictures again from the first one.
    pub fn verify_all(&mut self) {
        self.cameras.iter_mut().for_each(|camera| camera.verified = 0);
        self.verify();
    }

    /// Checks the uploads since the last call: no board has shown a wrong certificate, and the browser gets
    /// every acknowledged picture intact, with the cookie of its first login.
    fn verify(&mut self) {
        for index in 0..self.cameras.len() {
            let camera = &self.cameras[index];
            let attempts = camera.attempts.lock().unwrap().clone();
            let mut stored = Vec::new();
            for (number, attempt) in attempts.iter().enumerate().skip(camera.verified) {
                match &attempt.error {
                    Some((code, message)) => assert_ne!(*code, Some(BAD_CERTIFICATE), "{message}"),
                    None => stored.push(number.to_string()),
                }
            }

            // One curl fetches all pictures. With a process for each, the downloads would not keep up with
            // the cameras on a busy machine.
            let paths = format!("cams/{}/{{{}}}.jpg", camera.protocol, stored.join(","));
            self.browse(
                &["--cookie", "cookies", "--parallel", "--parallel-max", "4", "--output", "#1.got"],
                &paths,
            );

            for number in stored {
                let file = self.home.join(format!("{number}.got"));
                let expected = picture(number.parse().expect("it is a number"), camera.picture_bytes);
                let is_intact = fs::read(&file).is_ok_and(|got| got == expected);
                assert!(is_intact, "picture {number} by {} is lost or has other bytes", camera.protocol);
                fs::remove_file(file).expect("it is ours");
            }
            self.cameras[index].verified = attempts.len();
        }
    }

    /// Fetches `path` as the logged-in browser, and returns the body.
    pub fn get(&self, path: &str) -> Vec<u8> {
        self.browse(&["--cookie", "cookies", "--output", "response"], path);
        fs::read(self.home.join("response")).expect("curl has written it")
    }

    /// Requests `path` from the shared address by HTTPS, with these extra arguments of curl. Panics on
    /// failure.
    fn browse(&self, args: &[&str], path: &str) {
        let url = format!("https://{}:{HTTP_PORT}/{path}", self.address);
        self.curl.run_ok(&[&CURL_OPTIONS[..], args, &["--max-time", "60", &url]].concat());
    }

    /// Begins another upload by HTTP, which stays in flight until the test finishes it.
    pub fn begin_upload(&self, name: &str) -> SlowUpload<'_> {
        let camera = &self.cameras[0];
        let path = format!("cams/{}/{name}.jpg", camera.protocol);
        let content = picture(0, KINDS[1].1);
        let mut stream = TcpStream::connect((self.address, HTTP_PORT)).expect("the holder listens");
        stream.set_read_timeout(Some(Duration::from_secs(LIMIT_S))).expect("it is not zero");

        let head = format!(
            "PUT /{path} HTTP/1.1\r\nHost: {}\r\nAuthorization: Basic {}\r\nContent-Length: {}\r\n\r\n",
            self.address,
            BASE64_STANDARD.encode(&camera.login),
            content.len()
        );
        let sent_bytes = content.len() / 2;
        stream.write_all(&[head.as_bytes(), &content[..sent_bytes]].concat()).expect("the holder reads");
        SlowUpload { cameras: self, stream, path, content, sent_bytes, began_at: Instant::now() }
    }
}

impl Drop for Cameras {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.cameras.iter_mut().filter_map(|camera| camera.thread.take()) {
            let _ = thread.join();
        }
    }
}

/// An HTTP upload of which only the first half has been sent.
pub struct SlowUpload<'a> {
    cameras: &'a Cameras,
    stream: TcpStream,
    path: String,
    content: Vec<u8>,
    sent_bytes: usize,
    began_at: Instant,
}

impl SlowUpload<'_> {
    /// Sends what is due at the lowest rate that a node accepts, and never the last byte.
    pub fn trickle(&mut self) {
        let due_bytes =
            self.content.len() / 2 + self.began_at.elapsed().as_secs() as usize * TRICKLE_BYTES_PER_S;
        let end = due_bytes.min(self.content.len() - 1);
        self.stream.write_all(&self.content[self.sent_bytes..end]).expect("the upload may go on");
        self.sent_bytes = end;
    }

    /// Sends the rest. The picture must be acknowledged, and be readable once uploads work again.
    pub async fn finish(mut self) {
        self.stream.write_all(&self.content[self.sent_bytes..]).expect("the upload may go on");
        let mut status = [0; 12];
        self.stream.read_exact(&mut status).expect("the upload gets a response");
        let status = String::from_utf8_lossy(&status);
        assert!(status.starts_with("HTTP/1.1 20"), "{status}");

        self.cameras.steady(Instant::now()).await;
        assert!(self.cameras.get(&self.path) == self.content, "{} has other bytes", self.path);
    }
}

/// Generates a picture's content, which differs for each `number`. The content does not start with a JPEG
/// marker, so it cannot count as a truncated picture.
fn picture(number: u64, bytes: u64) -> Vec<u8> {
    [b"noise", &Noise::new(number, bytes).into_bytes()[..]].concat()
}
