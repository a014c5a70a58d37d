//! Moves pictures from the spool to the cluster, oldest first.
//!
//! The uploader removes an intact picture only when the cluster has it. It retries after every error: even a
//! rejection ends when somebody logs in again or enlarges the bucket. A problem of one picture does not hold
//! up the others.

use std::{
    convert::Infallible,
    time::{Duration, Instant},
};

use tokio::time::{sleep, timeout};

use super::{
    clock,
    log_throttle::LogThrottle,
    spool::{LoadOutcome, PictureId, Spool},
    timestamp::{BootClock, CaptureTime},
};
use crate::{
    cluster::{connect::connect_with, refusal::explain_refusal},
    input::settings::Settings,
    json_output,
    messages::bucket_hint,
    terminal::{
        console::Console,
        escape::escape,
        text::{counted, timestamp},
    },
};
use client::{Client, Error, Kind, Reason};
use transfer::room_wait::is_room_in_use;

/// The first pause after a failure. It doubles up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long to wait before retrying a picture with a problem of its own, such as being too large.
const POSTPONE: Duration = Duration::from_secs(3_600);
/// How long to wait before retrying a picture whose space other uploads hold. Smaller ones are sent meanwhile.
const POSTPONE_FOR_ROOM: Duration = Duration::from_secs(30);
/// How often an idle uploader looks for pictures that are due again, or whose disk is back.
const IDLE_POLL: Duration = Duration::from_secs(1);
/// How long a client is reused. A login is renewed, and learns of a new CA, only when it connects.
const RECONNECT_AFTER: Duration = Duration::from_secs(3_600);
/// How long the nodes' clocks are relied on while this machine's is not synchronized.
const CLOCKS_VALID: Duration = Duration::from_secs(60);
/// How often the clocks are read while pictures wait for a synchronized one.
const CLOCKS_POLL: Duration = Duration::from_secs(5);

pub struct Uploader<'a> {
    folder: &'a [u8],
    spool: &'a Spool,
    settings: &'a Settings,
    console: &'a Console,
    /// The client, and when it connected. `None` at first, and after a failure.
    client: Option<(Client, Instant)>,
    boot: BootClock,
    /// When the nodes were last asked for their clocks; `None` if they should be asked again.
    clocks_asked_at: Option<Instant>,
    unsynchronized: LogThrottle,
    postponed: LogThrottle,
    unreadable: LogThrottle,
    /// Whether `bucket_hint::show` has been called, which happens only once.
    has_hinted: bool,
}

impl<'a> Uploader<'a> {
    pub fn new(folder: &'a [u8], spool: &'a Spool, settings: &'a Settings, console: &'a Console) -> Self {
        Uploader {
            folder,
            spool,
            settings,
            console,
            client: None,
            boot: clock::this_boot(),
            clocks_asked_at: None,
            unsynchronized: LogThrottle::default(),
            postponed: LogThrottle::default(),
            unreadable: LogThrottle::default(),
            has_hinted: false,
        }
    }

    /// Uploads pictures until the future is dropped, with exponential backoff after failures.
    pub async fn run(mut self) -> Infallible {
        let mut pause = PAUSE_MIN;
        let mut outage = LogThrottle::default();
        loop {
            self.boot.observe(clock::read());
            self.spool.redate(self.boot);
            let Some((id, captured_at)) = self.spool.next(Instant::now()) else {
                let _some_are_due_again = timeout(IDLE_POLL, self.spool.added.notified()).await;
                continue;
            };

            let Err(error) = self.attempt(id, captured_at).await else {
                if outage.end() {
                    self.console.message("the cluster is available again");
                }
                pause = PAUSE_MIN;
                continue;
            };

            // Reconnect: the nodes may have other addresses by now, and the user another login.
            self.client = None;
            if outage.should_report(error.reason.as_str_name(), Instant::now()) {
                let error = explain_refusal(error, self.settings).await;
                let waiting = counted(self.spool.count(), "picture");
                let message = format!("keeping {waiting} in the spool: {}", error.message);
                // The advice for an unknown outcome is about repeating the request, which this loop does.
                let next = if error.kind == Kind::Unknown { String::new() } else { error.next };
                self.console.fail(&Error { message, next, ..error });
            }

            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Returns the cached client, or connects if there is none or it is too old.
    async fn client(&mut self) -> Result<Client, Error> {
        if let Some((client, connected_at)) = &self.client
            && connected_at.elapsed() < RECONNECT_AFTER
        {
            return Ok(client.clone());
        }

        // If the spool is stalled, do not write the address cache: it is usually on the same disk.
        self.spool.flush().await;
        let client = connect_with(self.settings, !self.spool.is_stalled()).await?.for_transfer();
        // Check that the cluster serves reads. No picture's time should become final while the cluster is
        // away, because the nodes may have better clocks.
        client.get(self.folder).await?;

        self.client = Some((client.clone(), Instant::now()));
        self.clocks_asked_at = None;
        Ok(client)
    }

    /// Corrects the times of the spooled pictures by the best clock available. Returns false if the picture
    /// taken at `captured_at` should still wait for a synchronized clock.
    async fn update_times(&mut self, client: &Client, captured_at: CaptureTime) -> bool {
        let now = clock::read();
        self.boot.observe(now);
        if !now.wall.is_certain && self.clocks_asked_at.is_none_or(|at| at.elapsed() > CLOCKS_VALID) {
            clock::compare_with_nodes(client, &mut self.boot).await;
            self.clocks_asked_at = Some(Instant::now());
        }
        self.spool.redate(self.boot);
        !self.boot.should_wait(captured_at, now)
    }

    /// Tries to upload one picture. `Ok` does not mean that it was stored: it may wait for a clock, or be
    /// postponed. An error concerns all pictures.
    async fn attempt(&mut self, id: PictureId, captured_at: CaptureTime) -> Result<(), Error> {
        let client = self.client().await?;
        if !self.update_times(&client, captured_at).await {
            if self.unsynchronized.should_report("", Instant::now()) {
                self.console
                    .warn("rusty-kv: no clock is synchronized yet; pictures wait a few minutes for one");
            }
            self.clocks_asked_at = None;
            sleep(CLOCKS_POLL).await;
            return Ok(());
        }

        match self.upload(&client, id, captured_at).await {
            Err(error) if error.kind == Kind::File || error.reason == Reason::ValueSize => {
                self.spool.postpone(id, Instant::now() + POSTPONE);
                if self.postponed.should_report(error.reason.as_str_name(), Instant::now()) {
                    let message = format!("the picture of {}: {}", timestamp(captured_at.ms), error.message);
                    let next = "while it is in the spool, it is tried again every hour".into();
                    self.console.fail(&Error { message, next, ..error });
                }
                Ok(())
            }
            Err(error) if is_room_in_use(&error) => {
                self.spool.postpone(id, Instant::now() + POSTPONE_FOR_ROOM);
                if self.postponed.should_report(error.reason.as_str_name(), Instant::now()) {
                    let time = timestamp(captured_at.ms);
                    self.console
                        .warn(&format!("the picture of {time} waits in the spool: {}", error.message));
                }
                Ok(())
            }
            result => result,
        }
    }

    /// Loads a picture, stores it, and removes it from the spool. Also returns `Ok` if the picture cannot be
    /// loaded, or if its key is taken and it was renumbered for the next attempt.
    async fn upload(
        &mut self,
        client: &Client,
        id: PictureId,
        captured_at: CaptureTime,
    ) -> Result<(), Error> {
        let (picture, number) = match self.spool.load(id).await {
            LoadOutcome::Ready(picture, number) => (picture, number),
            LoadOutcome::Unavailable => return Ok(()),
            LoadOutcome::Unreadable(error) => {
                if self.unreadable.should_report("", Instant::now()) {
                    let time = timestamp(captured_at.ms);
                    let dir = self.spool.dir.display();
                    let error =
                        Error::file(format!("cannot read the picture of {time} in the spool {dir}"), error);
                    self.console.fail(&Error { next: "it is tried again later".into(), ..error });
                }
                return Ok(());
            }
            LoadOutcome::Lost => {
                let time = timestamp(captured_at.ms);
                let message =
                    format!("the picture of {time} is lost: its file in the spool is damaged or gone");
                self.console.fail(&Error::new(Kind::Verification, message, ""));
                return Ok(());
            }
        };

        let key = picture.key(self.folder, number);
        let Some(meta) = picture.store(client, &key).await? else {
            self.spool.renumber(id);
            return Ok(());
        };

        if self.console.is_json()
            && let Err(error) = self.console.object(&json_output::write(&key, "done", Some(&meta)))
        {
            self.console.fail(&error);
        }
        let doubt = match picture.captured_at.provisional {
            Some(_) => "; its time is uncertain, because no clock was synchronized before the last reboot",
            None => "",
        };
        self.console.message(&format!("stored {}: {}{doubt}", escape(&key), self.console.size(meta.size)));
        self.spool.remove(id);

        if !self.has_hinted && bucket_hint::is_media(&key) {
            self.has_hinted = true;
            bucket_hint::show(client, &key, self.console).await;
        }
        Ok(())
    }
}
