//! Continuously writes and reads a few keys while boards are changed, and records the answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use client::{Client, Error, Kind, Logins, Options, Targets, Value, parse_peers};
use linearizability::{Action, Call, History, STEPS_MAX, Verdict, check};
use tokio::task::JoinHandle;

use super::Controller;
use crate::command_line::{client_ok, token_in};

const KEYS: u64 = 64;
const PAUSE_MS: u64 = 10;
const TIMEOUT_S: u64 = 30;

/// A client that writes and reads in the background until `verify` is called.
pub struct Recorder {
    client: Client,
    stop: Arc<AtomicBool>,
    task: JoinHandle<Journal>,
}

/// The calls that a recorder has made, and their outcomes.
struct Journal {
    /// A name for the activity under test. All keys begin with it, so that each recorder starts with absent
    /// keys.
    activity: &'static str,
    start: Instant,
    history: History,
    acknowledged: u64,
    /// The errors of the writes that were not acknowledged.
    failures: Vec<String>,
    /// The longest wait for the next acknowledged write.
    longest_gap: Duration,
}

impl Recorder {
    /// Logs in with a new token, and starts recording. `activity` becomes the prefix of the keys.
    pub async fn start(controller: &Controller<'_>, activity: &'static str) -> Recorder {
        let token =
            token_in(&controller.boards[0].exec(&["rusty-kv", "token", "new", "--client", "--uses", "1"], 0));
        let addresses = controller.boards.iter().map(|board| board.address()).collect::<Vec<_>>().join(",");
        client_ok(controller.home(), &["--addr", &addresses, "login", &token]);
        let login = Logins::at(controller.home().join(".config/rusty-kv/logins")).load().pop();

        let options = Options { timeout: Duration::from_secs(TIMEOUT_S), login, ..Options::default() };
        let targets = Targets::Given(parse_peers(&addresses).expect("addresses"));
        let client = Client::connect(targets, options).await.expect("nothing is sent yet");

        let stop = Arc::new(AtomicBool::new(false));
        Recorder { task: tokio::spawn(write_and_read(activity, client.clone(), stop.clone())), client, stop }
    }

    /// Stops, reads every key once more to detect lost writes, and checks that all answers are linearizable.
    /// Panics if one of these reads fails. Returns the errors of the writes that were not acknowledged.
    pub async fn verify(self) -> Vec<String> {
        self.stop.store(true, Ordering::Relaxed);
        let mut journal = self.task.await.expect("nothing was refused");
        for key in 0..KEYS {
            journal
                .read(&self.client, key)
                .await
                .expect("a final read has failed, and may hide a lost write");
        }

        assert!(journal.acknowledged > 0);
        println!(
            "{}: {} writes acknowledged, {:.1?} at most without one",
            journal.activity, journal.acknowledged, journal.longest_gap
        );
        let verdict = check(&journal.history, STEPS_MAX);
        assert!(matches!(verdict, Verdict::Ok), "{verdict:?}");
        journal.failures
    }
}

/// Writes increasing numbers to the keys in turn, and reads each key back, until `stop` is set.
async fn write_and_read(activity: &'static str, client: Client, stop: Arc<AtomicBool>) -> Journal {
    let mut journal = Journal::new(activity);
    let mut last_ack_at = Instant::now();
    for value in 1.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }

        let key = value % KEYS;
        let action = Action::Write { value };
        let call = Call::new(0, key, action, journal.now());
        match client.set(&journal.key(key), value.to_string(), None).await {
            Ok(_) => {
                journal.history.done(call, action, journal.now());
                journal.acknowledged += 1;
                journal.longest_gap = journal.longest_gap.max(last_ack_at.elapsed());
                last_ack_at = Instant::now();
            }
            Err(error) if error.kind == Kind::NotExecuted => journal.failures.push(error.to_string()),
            Err(error) if error.kind == Kind::Unknown => {
                journal.history.unknown(call);
                journal.failures.push(error.to_string());
            }
            Err(error) => panic!("{error}"),
        }

        let _may_fail_while_boards_change = journal.read(&client, key).await;
        tokio::time::sleep(Duration::from_millis(PAUSE_MS)).await;
    }
    journal
}

impl Journal {
    fn new(activity: &'static str) -> Journal {
        Journal {
            activity,
            start: Instant::now(),
            history: History::new(),
            acknowledged: 0,
            failures: Vec::new(),
            longest_gap: Duration::ZERO,
        }
    }

    /// Nanoseconds since the recording began.
    fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_nanos()).expect("tests are shorter than centuries")
    }

    fn key(&self, number: u64) -> Vec<u8> {
        format!("{}/{number}", self.activity).into_bytes()
    }

    /// Reads a key, and adds the answer to the history. A failed read adds nothing.
    async fn read(&mut self, client: &Client, key: u64) -> Result<(), Error> {
        let call = Call::new(1, key, Action::Read { found: None }, self.now());
        let found = match client.get(&self.key(key)).await? {
            Some(Value::Inline(_, bytes)) => Some(
                std::str::from_utf8(&bytes)
                    .ok()
                    .and_then(|text| text.parse().ok())
                    .expect("only numbers were written"),
            ),
            None => None,
            Some(_) => panic!("a number is no large value"),
        };

        self.history.done(call, Action::Read { found }, self.now());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[should_panic(expected = "a final read has failed")]
    async fn cluster_that_answers_no_read_is_not_verified() {
        let silent_node = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let targets = Targets::Given(parse_peers(&silent_node.local_addr().unwrap().to_string()).unwrap());
        let options = Options { timeout: Duration::from_millis(20), ..Options::default() };
        let client = Client::connect(targets, options).await.unwrap();

        let task = tokio::spawn(async { Journal { acknowledged: 1, ..Journal::new("outage") } });
        Recorder { client, stop: Arc::default(), task }.verify().await;
    }
}
