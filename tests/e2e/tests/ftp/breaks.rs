//! A camera outlives any broken connection. Each dialogue of a camera is broken at every step. Afterwards the
//! camera gets its usual replies, its next pictures have their own names, and the files that the break left
//! behind are unchanged.

use std::collections::BTreeMap;
use std::io::Write;
use std::thread;

use e2e::Noise;

use super::protocol::{Ftp, one_node, reset};
use super::{picture, video};

/// For each kind of camera, its file extension and the commands that store one file, called `NAME`.
///
/// Offsets count in thirds of the file: `STOR NAME 0..2` sends the first two thirds, and `REST 1` resumes
/// after the first. An upload with `test` in place of a range sends that word.
const DIALOGUES: &[(&str, &[&str])] = &[
    ("jpg", &["MKD day", "ALLO 100", "STOR NAME 0..3", "SIZE NAME"]),
    ("jpg", &["STOR upload.tmp 0..3", "SIZE upload.tmp", "RNFR upload.tmp", "RNTO NAME", "SIZE NAME"]),
    ("jpg", &["STOR tmp.jpg 0..3", "NLST tmp.jpg", "RNFR tmp.jpg", "RNTO NAME", "NLST NAME"]),
    ("jpg", &["STOR test.txt test", "DELE test.txt", "STOR NAME 0..3"]),
    ("jpg", &["STOR probe 0..3", "DELE probe", "STOR NAME 0..3"]),
    ("jpg", &["STOR tmp 0..0", "STOR tmp 0..3", "RNFR tmp", "RNTO NAME"]),
    ("jpg", &["STOR NAME 0..1", "APPE NAME 1..2", "APPE NAME 2..3"]),
    ("jpg", &["APPE tmp 0..1", "APPE tmp 1..3", "RNFR tmp", "RNTO NAME"]),
    ("mp4", &["STOR NAME 0..1", "APPE NAME 1..2", "APPE NAME 2..3", "SIZE NAME"]),
    ("mp4", &["APPE NAME 0..1", "APPE NAME 1..3"]),
    ("mp4", &["STOR tmp 0..0", "APPE tmp 0..1", "APPE tmp 1..3", "RNFR tmp", "RNTO NAME"]),
    ("dav", &["STOR NAME_ 0..2", "REST 1", "STOR NAME_ 1..3", "RNFR NAME_", "RNTO NAME"]),
];

/// How a step of a dialogue is interrupted.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Break {
    /// The node executes the step, whether or not the camera learns that.
    After,
    /// Both connections end in the middle of an upload.
    Within,
    /// The control connection ends before the last byte of an upload.
    AtEnd,
    /// Only the data connection breaks, and the camera starts over without a new login.
    DataOnly,
}

/// One dialogue, broken at one step in one way.
#[derive(Debug)]
struct Trial {
    extension: &'static str,
    steps: &'static [&'static str],
    file_bytes: u64,
    broken_step: usize,
    how: Break,
    /// Whether the camera sends the interrupted file again.
    repeats: bool,
}

struct File {
    name: String,
    bytes: Vec<u8>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn camera_outlives_a_break_at_every_step() {
    let (cluster, owner) = one_node("ftp-breaks").await;
    let camera = cluster.access_key("adder", &["--role", "add", "--prefix", "cams/"]).await;

    let run = |file_bytes, repeats| {
        let trials = trials(file_bytes, repeats);
        for (number, trial) in trials.iter().enumerate() {
            let folder = format!("trial-{file_bytes}-{repeats}-{number}");
            println!("{folder}: {trial:?}");
            let login = |key| {
                let mut ftp = Ftp::login(&cluster, key);
                ftp.command(&format!("CWD {folder}"), 250);
                ftp
            };
            trial.run(&mut login(&owner), || login(&camera));
        }
    };

    thread::scope(|scope| {
        // The first third of the larger file fits into the log, and the whole is a blob.
        for (file_bytes, repeats) in [(9_000, false), (9_000, true), (120_000, false), (120_000, true)] {
            let thread = thread::Builder::new().name(format!("trial-{file_bytes}-{repeats}"));
            thread.spawn_scoped(scope, move || run(file_bytes, repeats)).unwrap();
        }
    });
    cluster.assert_no_panics();
}

fn trials(file_bytes: u64, repeats: bool) -> Vec<Trial> {
    let mut trials = Vec::new();
    for (extension, steps) in DIALOGUES {
        for (broken_step, step) in steps.iter().enumerate() {
            let mut breaks = vec![Break::After];
            if is_upload(step) {
                breaks.extend([Break::Within, Break::AtEnd]);
                // On one connection, no server can tell whether a camera without STOR starts over or goes on.
                breaks.extend(steps.iter().any(|step| step.starts_with("STOR")).then_some(Break::DataOnly));
            }
            for how in breaks {
                trials.push(Trial { extension, steps, file_bytes, broken_step, how, repeats });
            }
        }
    }
    trials
}

fn is_upload(step: &str) -> bool {
    step.starts_with("STOR") || step.starts_with("APPE")
}

impl Trial {
    fn run(&self, owner: &mut Ftp, login: impl Fn() -> Ftp) {
        // Break twice, so that the second attempt meets the leftovers of the first.
        self.interrupt(login(), &self.file(0));
        let mut left = stored(owner);
        let interrupted = self.file(1);
        let surviving = self.interrupt(login(), &interrupted);
        assert_unchanged(&left, &stored(owner));
        // A connection that lives on may still replace its own temporary file.
        if surviving.is_none() {
            left = stored(owner);
        }

        let mut ftp = surviving.unwrap_or_else(&login);
        if self.repeats {
            interrupted.send(&mut ftp, self.steps);
            let is_whole = |(name, bytes): (&String, &Vec<u8>)| {
                name.starts_with("shot1") && name.ends_with(self.extension) && *bytes == interrupted.bytes
            };
            assert_eq!(stored(owner).iter().filter(|file| is_whole(*file)).count(), 1, "the repeated file");
        }

        let before = stored(owner);
        let next = [2, 3].map(|number| self.file(number));
        next[0].send(&mut ftp, self.steps);
        next[1].send(&mut login(), self.steps);

        let mut after = stored(owner);
        assert_unchanged(&left, &after);
        for file in next {
            assert!(after.remove(&file.name) == Some(file.bytes), "{} is not what was sent", file.name);
        }
        assert!(after.keys().all(|name| before.contains_key(name)), "new leftovers: {:?}", after.keys());
    }

    fn file(&self, number: u64) -> File {
        let bytes = match self.extension {
            "jpg" => picture(number + 1, self.file_bytes),
            "mp4" => video(number + 1, self.file_bytes),
            _ => [&b"\0\0\0\x08ftyp"[..], &Noise::new(number + 1, self.file_bytes).into_bytes()].concat(),
        };
        File { name: format!("shot{number}.{}", self.extension), bytes }
    }

    /// Sends `file` up to the break. Returns the control connection if it survives.
    fn interrupt(&self, mut ftp: Ftp, file: &File) -> Option<Ftp> {
        if self.how == Break::After {
            file.send(&mut ftp, &self.steps[..=self.broken_step]);
            return None;
        }

        file.send(&mut ftp, &self.steps[..self.broken_step]);
        let (line, bytes, _) = file.upload(self.steps[self.broken_step]);
        let sent = if self.how == Break::AtEnd { bytes } else { &bytes[..bytes.len() / 2] };
        let mut data = ftp.transfer(&line, 150);
        data.write_all(sent).unwrap();

        if self.how == Break::DataOnly {
            reset(data);
            ftp.expect(426);
            return Some(ftp);
        }
        ftp.leave(data);
        None
    }
}

impl File {
    /// Runs these steps for this file. Each must get the reply that it would get in an empty folder.
    fn send(&self, ftp: &mut Ftp, steps: &[&str]) {
        for step in steps {
            let line = step.replace("NAME", &self.name);
            match line.split_once(' ').unwrap() {
                ("STOR" | "APPE", _) => {
                    let (line, bytes, code) = self.upload(step);
                    ftp.upload_ending(&line, bytes, code);
                }
                ("SIZE", _) => assert_eq!(ftp.command(&line, 213), format!("213 {}", self.bytes.len())),
                ("NLST", name) => assert!(names(ftp).iter().any(|listed| listed == name), "{line}"),
                ("REST", third) => _ = ftp.command(&format!("REST {}", self.offset(third)), 350),
                ("ALLO", _) => _ = ftp.command(&line, 200),
                ("MKD", _) => _ = ftp.command(&line, 257),
                ("RNFR", _) => _ = ftp.command(&line, 350),
                _ => _ = ftp.command(&line, 250),
            }
        }
    }

    /// Parses an upload step into its FTP command, the bytes to send, and the expected final reply code.
    fn upload(&self, step: &str) -> (String, &[u8], u16) {
        let (line, thirds) = step.rsplit_once(' ').unwrap();
        let line = line.replace("NAME", &self.name);
        let Some((from, to)) = thirds.split_once("..") else { return (line, b"test", 226) };
        let is_unfinished_jpeg = self.name.ends_with(".jpg") && matches!(to, "1" | "2");
        (line, &self.bytes[self.offset(from)..self.offset(to)], if is_unfinished_jpeg { 426 } else { 226 })
    }

    fn offset(&self, third: &str) -> usize {
        self.bytes.len() * third.parse::<usize>().unwrap() / 3
    }
}

fn names(ftp: &mut Ftp) -> Vec<String> {
    String::from_utf8(ftp.download("NLST")).unwrap().lines().map(str::to_owned).collect()
}

fn stored(owner: &mut Ftp) -> BTreeMap<String, Vec<u8>> {
    names(owner).into_iter().map(|name| (name.clone(), owner.download(&format!("RETR {name}")))).collect()
}

/// Asserts that no file of `before` was changed or deleted. Empty files are exempt, because they may be
/// filled.
#[track_caller]
fn assert_unchanged(before: &BTreeMap<String, Vec<u8>>, after: &BTreeMap<String, Vec<u8>>) {
    for (name, bytes) in before.iter().filter(|(_, bytes)| !bytes.is_empty()) {
        assert!(after.get(name) == Some(bytes), "{name} was changed or deleted");
    }
}
