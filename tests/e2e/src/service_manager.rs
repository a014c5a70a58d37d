//! Records what a node reports to systemd, through a real notification socket.

use std::os::unix::net::UnixDatagram;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crate::deadline::eventually;
use crate::node::Node;

const MESSAGE_BYTES: usize = 4_096;
/// How often the listening thread checks whether the test is over.
const POLL_MS: u64 = 500;

/// Stands in for systemd, but does not start or kill any process.
#[derive(Debug)]
pub struct ServiceManager {
    name: String,
    /// Each line that the node has sent, with the time of its arrival.
    messages: Arc<Mutex<Vec<(Instant, String)>>>,
}

impl ServiceManager {
    /// Creates a notification socket, to which the node reports from its next start. `watchdog` is the
    /// service's `WatchdogSec`.
    pub fn of(node: &mut Node, watchdog: Duration) -> ServiceManager {
        let path = node.log_path().with_extension("notify");
        let socket = UnixDatagram::bind(&path).expect("the scratch directory is writable");
        socket.set_read_timeout(Some(Duration::from_millis(POLL_MS))).expect("it is not zero");

        node.env.push(("NOTIFY_SOCKET".into(), path.to_string_lossy().into_owned()));
        node.env.push(("WATCHDOG_USEC".into(), watchdog.as_micros().to_string()));

        let manager = ServiceManager { name: node.name.clone(), messages: Arc::default() };
        let messages = manager.messages.clone();
        thread::spawn(move || {
            let mut message = [0; MESSAGE_BYTES];
            // The thread ends once the manager, which holds the other reference, is dropped.
            while Arc::strong_count(&messages) > 1 {
                if let Ok(length) = socket.recv(&mut message) {
                    let text = String::from_utf8_lossy(&message[..length]).into_owned();
                    messages
                        .lock()
                        .unwrap()
                        .extend(text.lines().map(|line| (Instant::now(), line.to_owned())));
                }
            }
        });

        manager
    }

    /// Returns the messages that arrived at or after `since`, in order.
    pub fn messages(&self, since: Instant) -> Vec<String> {
        let messages = self.messages.lock().unwrap();
        messages.iter().filter(|(at, _)| *at >= since).map(|(_, line)| line.clone()).collect()
    }

    /// Waits until a message that begins with `prefix` has arrived at or after `since`.
    pub async fn wait_for(&self, since: Instant, prefix: &str, seconds: u64) {
        let matches = |messages: &Vec<String>| messages.iter().any(|line| line.starts_with(prefix));
        eventually(seconds, &format!("{} sends {prefix}", self.name), async || self.messages(since), matches)
            .await;
    }

    /// The longest period without a watchdog message until now. systemd kills a service if a period exceeds
    /// `WatchdogSec`.
    pub fn longest_watchdog_gap(&self, since: Instant) -> Duration {
        let messages = self.messages.lock().unwrap();
        let pings =
            messages.iter().filter(|(at, line)| *at >= since && line == "WATCHDOG=1").map(|(at, _)| *at);
        let times: Vec<Instant> = [since].into_iter().chain(pings).chain([Instant::now()]).collect();
        times.windows(2).map(|pair| pair[1] - pair[0]).max().expect("there are two at least")
    }
}
