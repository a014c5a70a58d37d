//! A LAN inside this machine: boards and a client's computer on a bridge, each with its own network. The
//! host's network is not affected.
//!
//! - The bridge is the kernel's, in its own network namespace. The cables between it and the boards are
//!   simulated by this process, so that they can cut one direction, delay frames, and count what passes. This
//!   needs neither a packet filter nor traffic control in the kernel.
//! - This process alone holds all parts of the LAN, so they disappear with it, even when it is killed. The
//!   nodes on the LAN belong to the test, as elsewhere.

mod avahi;
mod board;
mod cable;
mod frame;
mod namespace;
mod tap;

use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::runtime;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

pub use avahi::Avahi;
pub use board::Board;
pub use cable::SlowLink;
pub use frame::Advertisement;
pub use namespace::Namespace;

use board::INTERFACE;
use cable::{Cable, MTU_MAX_BYTES};

use crate::prerequisites::require_root;

const BRIDGE: &str = "br0";
const PREFIX_BITS: u8 = 24;
/// The number of the client's computer. The boards are numbered from 1.
const CLIENT_NUMBER: u8 = 100;
const WORKER_THREADS: usize = 2;
const CABLES_NICENESS: i32 = -10;

pub struct Lan {
    pub boards: Vec<Board>,
    /// The computer on which the test code, the load and the command line run.
    pub client: Board,
    bridge: Namespace,
    _cable_thread: CableThread,
}

/// Runs a test on a new LAN. Needs root. The test code runs on the client's computer.
pub fn on_lan<T: Send>(boards: u8, test: impl AsyncFnOnce(Lan) -> T + Send) -> T {
    require_root();
    assert!(Path::new("/dev/net/tun").exists(), "/dev/net/tun is missing; run `sudo modprobe tun`");

    let lan = Lan::new(boards).expect("a LAN can be made here");
    let client = lan.client.network.clone();
    client.run(|| {
        let runtime = runtime::Builder::new_multi_thread()
            .worker_threads(WORKER_THREADS)
            .enable_all()
            .build()
            .expect("threads start");
        runtime.block_on(test(lan))
    })
}

impl Lan {
    fn new(boards: u8) -> io::Result<Lan> {
        let bridge = Namespace::create();
        bridge.ip(&format!("link add {BRIDGE} type bridge\nlink set {BRIDGE} up\n"))?;

        let mut cables = Vec::new();
        let mut plug_in = |number| -> io::Result<Board> {
            let (board, cable) = Board::plug_in(number, initial_address(number), &bridge)?;
            cables.push(cable);
            Ok(board)
        };
        let client = plug_in(CLIENT_NUMBER)?;
        let boards = (1..=boards).map(plug_in).collect::<io::Result<_>>()?;

        Ok(Lan { boards, client, _cable_thread: CableThread::spawn(cables), bridge })
    }

    /// Raises the MTU of all cables, which saves most of the processor time that they take. Call it before
    /// the first connection.
    pub fn use_large_frames(&self) {
        for board in self.boards.iter().chain([&self.client]) {
            board.set_mtu(&self.bridge, MTU_MAX_BYTES).expect("a tap allows it");
        }
    }

    /// Puts every board and the client's computer behind such a link. Their new connections use CUBIC, as on
    /// a Raspberry Pi, whatever this machine's default is: BBR would neither fill a queue nor mind a loss.
    pub fn slow_down(&self, link: SlowLink) {
        let subnet = initial_address(0);
        let route = format!("route replace {subnet}/{PREFIX_BITS} dev {INTERFACE} congctl cubic\n");
        for board in self.boards.iter().chain([&self.client]) {
            board.network.ip(&route).expect("the kernel has CUBIC");
            board.conditions().link = Some(link);
        }
    }

    /// Drops all frames from board `from` to board `to` from now on. Both are indexes into `boards`.
    pub fn cut(&self, from: usize, to: usize) {
        self.boards[to].conditions().blocked.insert(self.boards[from].mac);
    }

    /// Reverts every [`cut`](Lan::cut).
    pub fn heal(&self) {
        for board in &self.boards {
            board.conditions().blocked.clear();
        }
    }

    /// Delays every frame to a board by a random time between 0 and `max_delay`.
    pub fn jitter(&self, max_delay: Duration) {
        for board in &self.boards {
            board.conditions().jitter = max_delay;
        }
    }
}

fn initial_address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, number)
}

/// The thread that carries all frames.
struct CableThread {
    /// Dropping this sender stops the thread.
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl CableThread {
    fn spawn(cables: Vec<Cable>) -> CableThread {
        let (stop, stop_requested) = oneshot::channel();
        let runtime = runtime::Builder::new_current_thread().enable_all().build().expect("a runtime starts");
        let carry = move || {
            // A real network does not get slower when the processors are busy. A container may forbid this.
            let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), CABLES_NICENESS);
            runtime.block_on(async {
                let mut tasks: JoinSet<io::Result<()>> = cables.into_iter().map(Cable::carry).collect();
                tokio::select! {
                    _ = stop_requested => {}
                    broken = tasks.join_next() => panic!("a cable broke: {broken:?}"),
                }
            });
        };

        let thread = std::thread::Builder::new().name("cables".into()).spawn(carry).expect("a thread starts");
        CableThread { stop: Some(stop), thread: Some(thread) }
    }
}

impl Drop for CableThread {
    fn drop(&mut self) {
        drop(self.stop.take());
        let outcome = self.thread.take().map(JoinHandle::join);
        assert!(std::thread::panicking() || !matches!(outcome, Some(Err(_))), "a cable broke");
    }
}
