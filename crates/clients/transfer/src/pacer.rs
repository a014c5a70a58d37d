//! Decides how many files are transferred at once: more while they finish quickly, and fewer when not.
//!
//! A slow card syncs many files in hardly more time than one, so it needs many at once. On a slow link, each
//! further file only delays the others, and more is lost if the link breaks. The two differ in whether files
//! take longer when there are more of them. That also holds for the links between the boards, which a client
//! cannot see.
//!
//! The *window* is the number of bytes in flight below which another file may start.

use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// The files that may always be in flight, so that one uses the link while the other waits for the cards.
const FILES_MIN: usize = 2;
/// The first and smallest window: two seconds at 1 Mbit/s.
const WINDOW_MIN_BYTES: u64 = 256 << 10;
/// The most that one file counts for. It never has more on its way, however large it is.
const FILE_MAX_BYTES: u64 = 1 << 20;
/// A file that takes less is quick. This is half of the time after which a small call is sent again.
const QUICK_TIME: Duration = Duration::from_millis(1_500);
/// A slower file still counts as quick within this factor of the time that files take with little company.
const SLOWDOWN_MAX: f64 = 1.4;
/// The most that a quick file adds to the window, as a multiple of its size.
const GROWTH_MAX: u64 = 4;

/// Admits the files of one transfer, in the order in which they ask.
pub struct Pacer {
    window: Mutex<Window>,
    /// Held by the file that is next.
    queue: tokio::sync::Mutex<()>,
    file_ended: Notify,
}

/// A file in flight. Dropping it makes room for the next.
struct Turn<'a> {
    pacer: &'a Pacer,
    file: AdmittedFile,
}

struct Window {
    files_max: usize,
    limit_bytes: u64,
    files: usize,
    bytes: u64,
    /// The shortest time that a file has taken since one last had little company.
    base_time: Option<Duration>,
}

#[derive(Clone, Copy)]
struct AdmittedFile {
    size: u64,
    /// The files and bytes in flight when it began, including itself.
    files_in_flight: usize,
    bytes_in_flight: u64,
}

impl Pacer {
    /// Creates a pacer that never admits more than `files_max` at once.
    pub fn new(files_max: usize) -> Pacer {
        Pacer {
            window: Mutex::new(Window::new(files_max)),
            queue: Default::default(),
            file_ended: Notify::new(),
        }
    }

    /// Runs the transfer of `size` bytes once there is room for it. Only a success says how fast the link is.
    pub async fn run<T, E>(&self, size: u64, transfer: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let turn = self.await_turn(size).await;
        let started_at = Instant::now();
        let output = transfer.await?;
        self.window.lock().unwrap().adapt(turn.file, started_at.elapsed());
        Ok(output)
    }

    async fn await_turn(&self, size: u64) -> Turn<'_> {
        let _first_in_queue = self.queue.lock().await;
        loop {
            if let Some(file) = self.window.lock().unwrap().admit(size) {
                return Turn { pacer: self, file };
            }
            self.file_ended.notified().await;
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.pacer.window.lock().unwrap().release(self.file);
        self.pacer.file_ended.notify_one();
    }
}

impl Window {
    fn new(files_max: usize) -> Window {
        Window { files_max, limit_bytes: WINDOW_MIN_BYTES, files: 0, bytes: 0, base_time: None }
    }

    /// Counts a file as in flight; `None` if it has to wait.
    fn admit(&mut self, size: u64) -> Option<AdmittedFile> {
        if self.files >= self.files_max || self.files >= FILES_MIN && self.bytes >= self.limit_bytes {
            return None;
        }
        self.files += 1;
        self.bytes += size.min(FILE_MAX_BYTES);
        Some(AdmittedFile { size, files_in_flight: self.files, bytes_in_flight: self.bytes })
    }

    fn release(&mut self, file: AdmittedFile) {
        self.files -= 1;
        self.bytes -= file.size.min(FILE_MAX_BYTES);
    }

    /// Moves the window towards the size at which a file that took `time` would just have been quick.
    fn adapt(&mut self, file: AdmittedFile, time: Duration) {
        let time = time.mul_f64(FILE_MAX_BYTES as f64 / file.size.max(FILE_MAX_BYTES) as f64);
        let had_little_company = file.files_in_flight <= FILES_MIN;
        let base_time = if had_little_company { time } else { self.base_time.unwrap_or(time).min(time) };
        self.base_time = Some(base_time);

        let quick_time = QUICK_TIME.max(base_time.mul_f64(SLOWDOWN_MAX));
        let fitting_bytes = (file.bytes_in_flight as f64 * quick_time.div_duration_f64(time)) as u64;
        self.limit_bytes = if time <= quick_time {
            fitting_bytes
                .clamp(self.limit_bytes, self.limit_bytes + GROWTH_MAX * file.size.min(FILE_MAX_BYTES))
        } else {
            fitting_bytes.clamp(WINDOW_MIN_BYTES, self.limit_bytes)
        };
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// Transfers `count` files, each of which takes `seconds(bytes in flight)`. Returns how many were in flight at
    /// the end.
    fn files_at_once(window: &mut Window, count: usize, size: u64, seconds: impl Fn(f64) -> f64) -> usize {
        let mut in_flight = VecDeque::new();
        for _ in 0..count {
            in_flight.extend(std::iter::from_fn(|| window.admit(size)));
            let file = in_flight.pop_front().unwrap();
            let bytes = size * file.files_in_flight.max(FILES_MIN) as u64;
            window.adapt(file, Duration::from_secs_f64(seconds(bytes as f64)));
            window.release(file);
        }
        in_flight.iter().for_each(|file| window.release(*file));
        in_flight.len() + 1
    }

    #[test]
    fn the_window_follows_the_link() {
        for (size, files_max, few) in [(50_000, 128, 8), (1_200_000, 8, 3), (500_000_000, 8, 3)] {
            let mut window = Window::new(files_max);
            let slow = |bytes| bytes / 250e3;
            assert!(files_at_once(&mut window, 1, size, slow) <= few, "it begins with few files");
            assert!(files_at_once(&mut window, 500, size, slow) <= few);
            assert_eq!(files_at_once(&mut window, files_max / 2, size, |bytes| bytes / 20e6), files_max);
            assert!((FILES_MIN..=few).contains(&files_at_once(&mut window, 500, size, slow)));
        }
    }

    #[test]
    fn a_slow_card_gets_many_files_at_once() {
        for (size, files_max) in [(50_000, 128), (300_000, 8)] {
            for sync_s in [0.2, 4.0] {
                let seconds = |bytes| sync_s + bytes / 10e6;
                assert_eq!(
                    files_at_once(&mut Window::new(files_max), 5 * files_max, size, seconds),
                    files_max
                );
            }
        }
    }
}
