//! Spaces out the uploads of a *growing* file: one that is appended to, such as a log or a time lapse. Each
//! upload sends all of it again, so it *rests* after each one, and longer each time.
//!
//! An overwritten picture is often larger than the last one too. It differs in the bytes that it had before.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The first rest of a growing file. It doubles up to [`REST_MAX`].
pub const FIRST_REST: Duration = Duration::from_secs(5);
pub const REST_MAX: Duration = Duration::from_mins(10);
/// Maximum number of files whose last upload is remembered. A forgotten file starts over without a rest.
const FILES_MAX: usize = 1_000;
const SAMPLE_BYTES: u64 = 4_096;

/// A file's size, and the hash of some bytes from its middle. A program that appends to a video may rewrite
/// both of its ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    pub size: u64,
    pub hash: blake3::Hash,
}

/// A file's present state, compared with that of its last upload.
#[derive(Clone, Copy, Debug)]
pub struct Growth {
    pub sample: Sample,
    pub has_grown: bool,
}

/// The last upload of each recent file. Pure: the time comes in as an argument.
#[derive(Default)]
pub struct UploadHistory(BTreeMap<PathBuf, LastUpload>);

struct LastUpload {
    sample: Sample,
    /// Zero if the file had not grown.
    rest: Duration,
    rests_until: Instant,
}

impl Growth {
    /// Compares the file at `path`, which has `size` bytes, with its sample from the last upload. Blocks.
    pub fn measure(path: &Path, size: u64, last: Option<Sample>) -> io::Result<Growth> {
        let file = File::open(path)?;
        let has_grown = match last {
            Some(last) => size > last.size && Sample::read(&file, last.size)? == last,
            None => false,
        };
        Ok(Growth { sample: Sample::read(&file, size)?, has_grown })
    }
}

impl Sample {
    /// Samples the first `size` bytes of a file.
    fn read(file: &File, size: u64) -> io::Result<Sample> {
        let mut bytes = vec![0; SAMPLE_BYTES.min(size) as usize];
        let offset = (size - bytes.len() as u64) / 2;
        file.read_exact_at(&mut bytes, offset)?;
        Ok(Sample { size, hash: blake3::hash(&bytes) })
    }
}

impl UploadHistory {
    pub fn last_sample(&self, path: &Path) -> Option<Sample> {
        self.0.get(path).map(|last| last.sample)
    }

    /// Returns when the file may be sent again if it has only grown; `None` if no upload is remembered.
    pub fn rests_until(&self, path: &Path) -> Option<Instant> {
        self.0.get(path).map(|last| last.rests_until)
    }

    /// Records an upload that has ended. One that failed because the file grew meanwhile counts too.
    pub fn record(&mut self, path: PathBuf, growth: Growth, now: Instant) {
        let last_rest = self.0.remove(&path).map_or(Duration::ZERO, |last| last.rest);
        let rest =
            if growth.has_grown { (2 * last_rest).clamp(FIRST_REST, REST_MAX) } else { Duration::ZERO };

        if self.0.len() >= FILES_MAX
            && let Some((stalest, _)) = self.0.iter().min_by_key(|(_, last)| last.rests_until)
        {
            self.0.remove(&stalest.clone());
        }
        self.0.insert(path, LastUpload { sample: growth.sample, rest, rests_until: now + rest });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn growth(has_grown: bool) -> Growth {
        Growth { sample: Sample { size: 1, hash: blake3::hash(b"v") }, has_grown }
    }

    #[test]
    fn only_appending_is_growth() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("file");
        let measure = |bytes: &[u8], last| {
            std::fs::write(&path, bytes).unwrap();
            Growth::measure(&path, bytes.len() as u64, last).unwrap()
        };
        let noise = |seed, count| {
            let mut rng = fastrand::Rng::with_seed(seed);
            (0..count).map(|_| rng.u8(..)).collect::<Vec<u8>>()
        };

        for size in [10, 10 * SAMPLE_BYTES] {
            let last = Some(measure(&noise(1, size), None).sample);
            assert!(measure(&noise(1, size + 1), last).has_grown);
            assert!(!measure(&noise(1, size), last).has_grown);
            assert!(!measure(&noise(1, size - 1), last).has_grown);
            assert!(!measure(&noise(2, size + 1), last).has_grown, "a larger picture");
        }
    }

    #[test]
    fn the_rest_doubles_up_to_its_limit_until_the_file_is_overwritten() {
        let mut history = UploadHistory::default();
        let now = Instant::now();
        let mut rest_s = |has_grown| {
            history.record("log".into(), growth(has_grown), now);
            (history.rests_until("log".as_ref()).unwrap() - now).as_secs()
        };
        assert_eq!([true; 9].map(&mut rest_s), [5, 10, 20, 40, 80, 160, 320, 600, 600]);
        assert_eq!([false, true].map(&mut rest_s), [0, 5]);
    }

    #[test]
    fn pictures_are_forgotten_before_a_resting_file() {
        let mut history = UploadHistory::default();
        let now = Instant::now();
        history.record("log".into(), growth(true), now);
        for number in 0..FILES_MAX + 1 {
            history.record(format!("picture {number}").into(), growth(false), now);
        }
        assert_eq!(history.0.len(), FILES_MAX);
        assert_eq!(history.rests_until("log".as_ref()), Some(now + FIRST_REST));
    }
}
