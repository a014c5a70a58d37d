//! The cable between a board and the bridge. It carries every frame in both directions, unless a test sets
//! bad network conditions.
//!
//! - Frames that a board must not receive from another are dropped at the receiver's cable, whether they are
//!   TCP, ARP or multicast. So one direction between two boards can be cut while all other nodes still reach
//!   both.
//! - Delayed frames keep their order, as on Wi-Fi, where a frame waits for those before it.
//! - A cable holds at most [`FRAMES_WAITING`] frames in each direction. Further frames wait in the sender's
//!   kernel, which drops those that exceed its queue.

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::{Instant, sleep_until};

use super::frame::{Advertisement, Mac, advertisement, mentions, source};

/// The largest payload of a frame.
pub const MTU_MAX_BYTES: usize = 32_000;
/// The size of the buffer for one frame: the largest payload, and space for the header.
const FRAME_BYTES: usize = MTU_MAX_BYTES + 64;
const FRAMES_WAITING: usize = 4_096;

/// A link of limited speed, such as weak Wi-Fi.
#[derive(Clone, Copy, Debug)]
pub struct SlowLink {
    pub bits_per_second: u32,
    /// The link drops the frames that would wait longer than this.
    pub queue: Duration,
    /// The share of the frames that are lost at random, from 0 to 1.
    pub loss: f64,
}

impl SlowLink {
    /// Returns a link with a short queue and no random loss.
    pub const fn new(bits_per_second: u32) -> SlowLink {
        SlowLink { bits_per_second, queue: Duration::from_millis(300), loss: 0.0 }
    }
}

/// The network conditions at one board's cable.
#[derive(Debug, Default)]
pub struct Conditions {
    /// No frame passes in either direction. The board does not notice, as if a switch further on had failed.
    pub unplugged: bool,
    /// The senders whose frames do not reach the board.
    pub blocked: BTreeSet<Mac>,
    /// The kind of VRRP advertisements that do not reach the board; `None` if all do.
    pub lost_advertisements: Option<Advertisement>,
    /// The maximum random delay of each frame to the board.
    pub jitter: Duration,
    /// A fixed delay of each frame to the board, as in a queue that another program keeps full.
    pub delay: Duration,
    /// The link that frames to the board pass; `None` for no limit.
    pub link: Option<SlowLink>,
    /// Addresses that no frame from this board should mention.
    pub watched: BTreeSet<Ipv4Addr>,
    /// The number of frames from this board that mentioned a watched address.
    pub mentions: u64,
    /// The number of frames that arrived at this board.
    pub arrived: u64,
    /// The total size of the frames that arrived at this board.
    pub arrived_bytes: u64,
}

/// One cable, whose ends are the files of two tap interfaces.
pub struct Cable {
    pub board: File,
    pub bridge: File,
    pub conditions: Arc<Mutex<Conditions>>,
}

impl Cable {
    /// Carries frames in both directions until the future is dropped.
    pub async fn carry(self) -> io::Result<()> {
        let (board, bridge) = (register(self.board)?, register(self.bridge)?);

        // The time at which a slow link will have transmitted all frames that it has accepted.
        let mut busy_until = Instant::now();
        let to_board = |frame: &[u8]| {
            let mut conditions = self.conditions.lock().unwrap();
            if conditions.unplugged || conditions.blocked.contains(&source(frame)) {
                return None;
            }
            if conditions.lost_advertisements.is_some_and(|lost| advertisement(frame) == Some(lost)) {
                return None;
            }

            let now = Instant::now();
            if let Some(SlowLink { bits_per_second, queue, loss }) = conditions.link {
                // Access points keep a separate queue for network control, so a full one drops no advertisement.
                let is_queue_full = busy_until > now + queue && advertisement(frame).is_none();
                if is_queue_full || fastrand::f64() < loss {
                    return None;
                }
                busy_until =
                    busy_until.max(now) + Duration::from_secs(8 * frame.len() as u64) / bits_per_second;
            }

            conditions.arrived += 1;
            conditions.arrived_bytes += frame.len() as u64;
            let jitter = conditions.jitter.mul_f64(fastrand::f64());
            Some(busy_until.saturating_duration_since(now) + conditions.delay + jitter)
        };

        let from_board = |frame: &[u8]| {
            let mut conditions = self.conditions.lock().unwrap();
            if conditions.watched.iter().any(|address| mentions(frame, *address)) {
                conditions.mentions += 1;
            }
            (!conditions.unplugged).then_some(Duration::ZERO)
        };

        tokio::try_join!(pump(&bridge, &board, to_board), pump(&board, &bridge, from_board))?;
        Ok(())
    }
}

/// Registers one end of a cable with the runtime, for asynchronous reads.
#[allow(unsafe_code)]
fn register(end: File) -> io::Result<AsyncFd<File>> {
    // SAFETY: a file keeps the same descriptor until it is dropped.
    Ok(unsafe { AsyncFd::register(end) }?)
}

/// Copies frames in one direction, in order. `delay` returns the delay of a frame, or `None` to drop it.
async fn pump(
    from: &AsyncFd<File>,
    to: &AsyncFd<File>,
    mut delay: impl FnMut(&[u8]) -> Option<Duration>,
) -> io::Result<()> {
    let mut waiting: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut frame = [0; FRAME_BYTES];

    loop {
        let due = waiting.front().map_or_else(Instant::now, |(due, _)| *due);
        tokio::select! {
            read = from.async_io(Interest::READABLE, |mut file| file.read(&mut frame)), if waiting.len() < FRAMES_WAITING => {
                let frame = &frame[..read?];
                if let Some(delay) = delay(frame) {
                    // A frame must not overtake the one before it.
                    let due = (Instant::now() + delay).max(waiting.back().map_or_else(Instant::now, |(due, _)| *due));
                    waiting.push_back((due, frame.to_vec()));
                }
            }
            () = sleep_until(due), if !waiting.is_empty() => {}
        }

        while waiting.front().is_some_and(|(due, _)| *due <= Instant::now()) {
            let (_, frame) = waiting.pop_front().expect("just seen");
            // An interface that is down accepts no frame. The frame is lost, as on any network.
            let _ = to.get_ref().write(&frame);
        }
    }
}
