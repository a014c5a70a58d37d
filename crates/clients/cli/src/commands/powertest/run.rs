//! `powertest run`: writes until it is interrupted, whatever happens to the cluster.
//!
//! Some writers write small values, and one writes images, which are stored on the cards in another way. Each
//! has its own keys and writes to them in turn. A writer that gets no answer looks for the cluster again,
//! because all its addresses may have changed when the power was cut.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::{args::RunPowertest, json::PowertestRun};
use crate::{
    cluster::survey,
    commands::powertest::{
        boards,
        connect::connect_to_ledger_cluster,
        gaps::GapTracker,
        ledger::{Ledger, LedgerContents, LedgerRecord},
        read_key::read,
        verdict::{AcknowledgedWrite, KeyMismatch, KeyStatus, ReadResult, check_key},
        write_id::WriteId,
    },
    input::settings::Settings,
    interrupted,
    local_node::socket,
    process::exit::Exit,
    terminal::{console::Console, quote::quote, spinner::Spinner, text::counted},
};
use client::{Client, Condition, Error, Kind, Source, Written, view::ClusterView};

/// Number of writers of small values.
const WRITERS: u32 = 4;
const KEYS_PER_WRITER: u32 = 16;
const VALUE_BYTES: usize = 500;
const IMAGES: u32 = 8;
/// The size of an image: too large to be kept in the database, so it is stored as a blob.
const IMAGE_BYTES: usize = 96 << 10;
const IMAGE_INTERVAL: Duration = Duration::from_millis(500);
/// How often to check whether there is something to report.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
const BOARD_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub async fn run(args: RunPowertest, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let verify_command = format!("rusty-kv powertest verify {}", quote(&args.ledger.to_string_lossy()));
    if !args.here_anyway && socket::present().is_some() {
        let message = "this machine runs a node: a ledger here would lose power with it, and could not show \
                       what the node has lost";
        return Err(Error::new(
            Kind::Usage,
            message,
            "run this on a machine that keeps its power, or add --here-anyway",
        ));
    }

    let (ledger, history) = Ledger::open(&args.ledger)?;
    if ledger.is_full() {
        let next = format!("verify it, and begin a new one: `{verify_command}`");
        return Err(Error::new(Kind::Usage, format!("the ledger {} is full", args.ledger.display()), next));
    }
    let test = Arc::new(TestRun::begin(ledger, history, settings).await?);

    let mut tasks = JoinSet::new();
    for writer in 0..WRITERS {
        let keys = (0..KEYS_PER_WRITER).map(|n| format!("value-{:02}", writer * KEYS_PER_WRITER + n));
        tasks.spawn(
            test.clone().write(test.keys(keys, VALUE_BYTES), Duration::from_secs(1) * WRITERS / args.rate),
        );
    }
    let images = (0..IMAGES).map(|n| format!("image-{n}"));
    tasks.spawn(test.clone().write(test.keys(images, IMAGE_BYTES), IMAGE_INTERVAL));
    tasks.spawn(test.clone().watch_boards());

    console.message("writing; pull a plug. Ctrl+C ends the test");
    let result = tokio::select! {
        result = interrupted() => result,
        () = sleep(args.time.unwrap_or(Duration::MAX)) => Ok(()),
        Some(error) = tasks.join_next() => Err(error.expect("a writer does not panic")),
        () = test.report(console) => Ok(()),
    };
    // The outcome of the writes in flight is unknown, which the next run and `verify` can handle.
    tasks.shutdown().await;

    test.print_summary(&verify_command, console)?;
    result?;
    match test.progress.lock().unwrap().wrong {
        0 => Ok(Exit::Done),
        wrong => {
            let message = format!("{} did not hold what was acknowledged", counted(wrong, "key"));
            Err(Error::new(Kind::Verification, message, format!("`{verify_command}` names what is lost")))
        }
    }
}

/// The state that all tasks of a run share.
struct TestRun {
    /// The ledger's contents at the start. Its `runs` is the number of this run.
    history: LedgerContents,
    settings: Settings,
    ledger: Mutex<Ledger>,
    /// The client of all writers. It is replaced after a call has failed.
    client: tokio::sync::Mutex<Client>,
    start: Instant,
    progress: Mutex<RunProgress>,
}

/// The counts and events that the run reports to the user.
struct RunProgress {
    gaps: GapTracker,
    acknowledged: u64,
    /// Number of keys that do not hold what was acknowledged.
    wrong: u64,
    /// Why the last call failed, if no write has been acknowledged since.
    last_error: Option<Error>,
    ledger_is_full: bool,
    /// Messages that have yet to be printed.
    messages: Vec<String>,
}

/// A key of the test, as its one writer knows it.
struct TestKey {
    /// The key without the ledger's prefix.
    name: String,
    /// The size of each value.
    bytes: usize,
    /// The last acknowledged write, in this run or an earlier one.
    last: Option<AcknowledgedWrite>,
    /// Number of writes that this run has attempted.
    count: u32,
    state: KeyState,
}

#[derive(Clone, Copy)]
enum KeyState {
    /// A write may have taken effect since the last read, or may still do so.
    Unknown,
    /// The key meets this condition, unless a write was lost or another program has changed it.
    Known(Condition),
    /// The key did not hold what was acknowledged, and is no longer written.
    Wrong,
}

impl TestRun {
    /// Connects, and records the start of a run in the ledger. A new ledger gets its header first.
    async fn begin(
        mut ledger: Ledger,
        history: Option<LedgerContents>,
        settings: &Settings,
    ) -> Result<TestRun, Error> {
        let client =
            connect_to_ledger_cluster(history.as_ref().map(|history| history.cluster), settings).await?;
        // The cluster has to answer once, to show which one it is.
        client.get(b"powertest/").await?;

        let mut history = match history {
            Some(history) => history,
            None => {
                let id = getrandom::u64().map_err(|error| {
                    Error::file("cannot name the ledger", std::io::Error::other(error.to_string()))
                })?;
                let cluster = client.cluster().expect("a node of it has answered");
                ledger.write(&LedgerRecord::Ledger { id, cluster })?;
                LedgerContents::new(id, cluster)
            }
        };
        history.runs += 1;
        ledger.write(&LedgerRecord::Run(history.runs))?;

        let start = Instant::now();
        let progress = RunProgress {
            gaps: GapTracker::new(start),
            acknowledged: 0,
            wrong: 0,
            last_error: None,
            ledger_is_full: false,
            messages: Vec::new(),
        };
        let client = tokio::sync::Mutex::new(client);
        let ledger = Mutex::new(ledger);
        Ok(TestRun {
            history,
            settings: settings.clone(),
            ledger,
            client,
            start,
            progress: Mutex::new(progress),
        })
    }

    /// Prepares the keys of one writer, whose values have the size `bytes`.
    fn keys(&self, names: impl Iterator<Item = String>, bytes: usize) -> Vec<TestKey> {
        let key = |name: String| TestKey {
            last: self.history.last.get(&name).copied(),
            name,
            bytes,
            count: 0,
            state: KeyState::Unknown,
        };
        names.map(key).collect()
    }

    /// Writes to the keys in turn, one per `period`. Returns only with an error that ends the test.
    async fn write(self: Arc<Self>, mut keys: Vec<TestKey>, period: Duration) -> Error {
        let mut ticks = interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            for key in &mut keys {
                ticks.tick().await;
                let client = self.client.lock().await.clone();
                let Err(error) = self.write_once(key, &client).await else { continue };
                if self.is_fatal(&error) {
                    return error;
                }

                self.progress.lock().unwrap().last_error = Some(error);
                self.reconnect(&client).await;
            }
        }
    }

    /// Writes to a key once. If the state of the key is unknown, reads it first.
    async fn write_once(&self, key: &mut TestKey, client: &Client) -> Result<(), Error> {
        let full_key = format!("{}{}", self.history.prefix(), key.name);
        let condition = match key.state {
            KeyState::Wrong => return Ok(()),
            KeyState::Known(condition) => condition,
            KeyState::Unknown => {
                let found = read(client, &full_key).await?;
                match (check_key(key.last, found), found) {
                    (KeyStatus::Fine, ReadResult::Value { revision, .. }) => Condition::Revision(revision),
                    (KeyStatus::Fine, _) => Condition::Absent,
                    (verdict, _) => {
                        key.state = KeyState::Wrong;
                        let wrong = KeyMismatch { key: full_key, verdict, last: key.last, found };
                        let mut progress = self.progress.lock().unwrap();
                        progress.wrong += 1;
                        progress.messages.push(format!("{wrong}. The key is left as it is"));
                        return Ok(());
                    }
                }
            }
        };

        key.state = KeyState::Unknown;
        key.count += 1;
        let write_id = WriteId { run: self.history.runs, count: key.count };
        let value = Source::Bytes(write_id.value(&full_key, key.bytes));

        // A false condition says nothing about this write: an earlier attempt took effect, or something is
        // wrong. The next read shows which.
        if let Written::Done(meta) =
            client.put(full_key.as_bytes(), value, Some(condition), &mut |_, _| {}).await?
        {
            let write = AcknowledgedWrite { write_id, revision: meta.modify_revision };
            self.record_write(&key.name, write)?;
            key.last = Some(write);
            key.state = KeyState::Known(Condition::Revision(write.revision));
        }
        Ok(())
    }

    /// Records an acknowledged write. A write counts only once it is in the ledger.
    fn record_write(&self, name: &str, write: AcknowledgedWrite) -> Result<(), Error> {
        let now = Instant::now();
        // Block instead of awaiting, so that the end of the test cannot cancel the task in between.
        let is_full = tokio::task::block_in_place(|| {
            let mut ledger = self.ledger.lock().unwrap();
            ledger.write(&LedgerRecord::Done { name: name.into(), write }).map(|()| ledger.is_full())
        })?;

        let mut progress = self.progress.lock().unwrap();
        progress.acknowledged += 1;
        progress.ledger_is_full |= is_full;
        progress.last_error = None;
        if let Some(gap) = progress.gaps.record_answer(now) {
            progress.messages.push(format!(
                "{}: writes are acknowledged again, after {:.1} s",
                self.clock(now),
                gap.as_secs_f32()
            ));
        }
        Ok(())
    }

    /// Returns whether the error ends the test. A user who was admitted once is admitted again, so after the
    /// first acknowledged write a refusal is only a temporary state of the boards.
    fn is_fatal(&self, error: &Error) -> bool {
        let is_refused = matches!(error.kind, Kind::Rejected | Kind::Usage);
        error.kind == Kind::File || is_refused && self.progress.lock().unwrap().acknowledged == 0
    }

    /// Looks for the cluster again, unless another writer has already done so.
    async fn reconnect(&self, failed_client: &Client) {
        let mut client = self.client.lock().await;
        if client.is_clone_of(failed_client)
            && let Ok(new) = connect_to_ledger_cluster(Some(self.history.cluster), &self.settings).await
        {
            *client = new;
        }
    }

    /// Queues a message whenever boards go down or recover. Never returns; the return type is that of the
    /// writers, whose `JoinSet` it shares.
    async fn watch_boards(self: Arc<Self>) -> Error {
        let mut last = String::new();
        loop {
            let client = self.client.lock().await.clone();
            let view = ClusterView::of(&client.survey(survey::SURVEY_TIMEOUT).await);
            if let Some(sentence) = boards::sentence(&view).filter(|sentence| *sentence != last) {
                let message = format!("{}: {sentence}", self.clock(Instant::now()));
                self.progress.lock().unwrap().messages.push(message);
                last = sentence;
            }
            sleep(BOARD_CHECK_INTERVAL).await;
        }
    }

    /// Prints the queued messages and updates the status line, until the ledger is full.
    async fn report(&self, console: &Console) {
        let spinner = Spinner::new(console);
        loop {
            sleep(REPORT_INTERVAL).await;
            let (messages, line, is_full) = self.take_report(Instant::now());
            for message in messages {
                spinner.print_above(|| console.message(&message));
            }
            spinner.set_message(&line);

            if is_full {
                spinner.print_above(|| console.message("the ledger is full"));
                return;
            }
        }
    }

    /// Takes the queued messages, and returns them with the status line and whether the ledger is full.
    fn take_report(&self, now: Instant) -> (Vec<String>, String, bool) {
        let mut progress = self.progress.lock().unwrap();
        if progress.gaps.detect_new_gap(now) {
            progress.messages.push(format!("{}: no write is acknowledged", self.clock(now)));
        }

        let acknowledged = counted(progress.acknowledged, "write");
        let silence = progress
            .gaps
            .current_gap(now)
            .map(|silence| format!(", none for {} s", silence.as_secs()))
            .unwrap_or_default();
        let why =
            progress.last_error.as_ref().map(|error| format!(": {}", error.message)).unwrap_or_default();
        let line = format!("{}: {acknowledged} acknowledged{silence}{why}", self.clock(now));
        (std::mem::take(&mut progress.messages), line, progress.ledger_is_full)
    }

    fn print_summary(&self, verify_command: &str, console: &Console) -> Result<(), Error> {
        let progress = self.progress.lock().unwrap();
        let now = Instant::now();
        let acknowledged = progress.acknowledged;
        let gaps = progress.gaps.count;
        let longest = progress.gaps.longest(now);
        let longest_gap_ms = u64::try_from(longest.as_millis()).unwrap_or(u64::MAX);

        console.json(&PowertestRun { acknowledged, gaps, longest_gap_ms, wrong: progress.wrong })?;
        console.message(&format!(
            "{} acknowledged in {}; the longest time without one was {:.1} s\nonce all boards are up and \
             healthy: {verify_command}",
            counted(acknowledged, "write"),
            self.clock(now),
            longest.as_secs_f32()
        ));
        Ok(())
    }

    /// Formats the time since the start as minutes and seconds.
    fn clock(&self, now: Instant) -> String {
        let seconds = now.saturating_duration_since(self.start).as_secs();
        format!("{}:{:02}", seconds / 60, seconds % 60)
    }
}
