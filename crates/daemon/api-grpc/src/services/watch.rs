//! `Keys.Watch`: every change of the keys with a prefix, in order, once.
//!
//! Each watch reads the changes that the node keeps ([`node::data::watch`]) as fast as its client accepts them. At
//! most one message is queued for the client. If the node no longer has the changes that a watch needs, the
//! watch ends with an error that says where to resume; it never skips a change.
//!
//! A watch also ends
//! - when the node stops, is removed, is too full for new entries, or has no leader for a while, because
//!   other nodes may have newer changes;
//! - after an hour: the caller reconnects and is checked against the current rules.

mod listing;

use std::{pin::Pin, sync::Arc, time::Duration};

use node::{
    Error, Node,
    data::watch::{ChangeBatch, HistoryGone, WATCHERS_MAX, WatchRefusal, Watcher},
    engine::requests::{member, not_leader},
    error::{malformed, not_executed, too_old},
    net::stream::Reply,
};
use proto::v1::{self as wire, Reason};
use raft::Index;
use store::Handle;
use tokio::{
    sync::mpsc::{self, Permit},
    time::{Instant, sleep, sleep_until},
};
use tokio_stream::{Stream, StreamExt, wrappers::ReceiverStream};
use tonic::{Response, Status};

use super::convert::api_error;

/// How often a watch whose keys do not change checks that the node still has a leader. It then also sends a
/// progress message, if the cluster's revision has advanced.
const PROGRESS_PERIOD: Duration = Duration::from_secs(5);
/// After this many such checks in a row without a leader, the watch ends.
const LEADERLESS_CHECKS_MAX: u32 = 2;
/// How often to check whether a client that reads nothing has missed changes.
const UNREAD_CHECK_PERIOD: Duration = Duration::from_secs(5);
const AGE_MAX: Duration = Duration::from_secs(3_600);

type WatchStream = Pin<Box<dyn Stream<Item = Result<wire::WatchResponse, Status>> + Send>>;

/// Starts a watch in a task of its own, and returns the stream of its messages.
pub async fn watch(store: Handle, request: wire::WatchRequest) -> Reply<WatchStream> {
    let wire::WatchRequest { prefix, after, listed } = request;
    let node = store.node();
    check_not_too_full(node)?;
    let changes = store.changes(&prefix).await.map_err(api_error)?;

    // `after` = 0 asks for the current keys first, and `listed` resumes such a listing. Without a revision to
    // begin after, the watch begins now.
    let starts_with_listing = after == Some(0);
    let begin_after = if starts_with_listing { listed.as_ref().map(|listed| listed.revision) } else { after };
    let newest = changes.through();
    if begin_after.is_some_and(|begin_after| begin_after > newest) {
        return Err(malformed(format!("there is no such revision yet; the newest one is {newest}")).into());
    }

    let watcher = changes.watch(prefix.clone(), begin_after).map_err(|refusal| match refusal {
        // A `listed` of zeros comes from a tool's request template. Its user has asked for no revision, so
        // the error names the field.
        WatchRefusal::HistoryGone(gone) if begin_after == Some(0) => {
            record_history_gone(node, gone).in_field("listed")
        }
        WatchRefusal::HistoryGone(gone) => record_history_gone(node, gone),
        WatchRefusal::TooMany => not_executed(
            Reason::Overloaded,
            format!("{WATCHERS_MAX} watches are open, which is the limit; ask another node"),
        ),
    })?;

    // The final error has a channel of its own, so that the task can end while the queue is full.
    let (messages, message_receiver) = mpsc::channel(1);
    let (error_sender, error_receiver) = mpsc::channel(1);
    let watch = Watch { node: node.clone(), store, watcher, messages };
    tokio::spawn(async move {
        let end = watch.run(starts_with_listing.then(|| listing::InitialListing::new(prefix, listed))).await;
        if let WatchEnd::Error(error) = end {
            let _ = error_sender.try_send(Err(error.into()));
        }
    });

    Ok(Response::new(Box::pin(
        ReceiverStream::new(message_receiver).map(Ok).chain(ReceiverStream::new(error_receiver)),
    )))
}

/// Why a watch ends.
enum WatchEnd {
    /// The client has disconnected, or should reconnect.
    Quiet,
    Error(Error),
}

impl From<Error> for WatchEnd {
    fn from(error: Error) -> WatchEnd {
        WatchEnd::Error(error)
    }
}

/// Counts a watch whose changes the node no longer has, and returns the error for its client.
fn record_history_gone(node: &Node, gone: HistoryGone) -> Error {
    node.counts().watches_too_old.add_one();
    too_old(gone.begin_after)
}

/// Fails if the node gets no new entries because its disk is full, or if it no longer serves requests at all.
fn check_not_too_full(node: &Node) -> Result<(), Error> {
    if member(node)?.engine.status().is_too_full_to_follow {
        let message = "the disk of this node is full, so it receives no changes; resume at another node";
        return Err(not_executed(Reason::NotCaughtUp, message));
    }
    Ok(())
}

fn stopping() -> Error {
    not_executed(Reason::Stopping, "this node is shutting down; resume at another node")
}

/// The state of the task that serves one watch.
struct Watch {
    node: Arc<Node>,
    store: Handle,
    watcher: Watcher,
    messages: mpsc::Sender<wire::WatchResponse>,
}

impl Watch {
    /// Sends the initial listing, if there is one, and then the changes until the watch ends.
    async fn run(&self, listing: Option<listing::InitialListing>) -> WatchEnd {
        if let Some(listing) = listing
            && let Err(end) = self.send_listing(listing).await
        {
            return end;
        }
        self.follow().await.unwrap_or_else(|end| end)
    }

    /// Sends the changes as they come. Both `Ok` and `Err` say why the watch has ended; the `Result` only
    /// allows `?`.
    async fn follow(&self) -> Result<WatchEnd, WatchEnd> {
        let expires_at = Instant::now() + AGE_MAX;
        let mut sent_through = 0;
        let mut leaderless_checks = 0;

        loop {
            // Get the permit before reading: the changes are then as fresh as possible, and take no memory
            // while the client is busy.
            let permit = self.reserve_message().await?;
            let batch = self.read(Index::MAX)?;
            let is_last = batch.is_last;
            if !batch.changes.is_empty() || (is_last && batch.complete > sent_through) {
                sent_through = sent_through.max(batch.complete);
                permit.send(batch_to_wire(batch));
            }
            if !is_last {
                continue;
            }

            // The watch has caught up, and waits for the next change.
            tokio::select! {
                () = self.watcher.woken() => leaderless_checks = 0,
                () = sleep(PROGRESS_PERIOD) => {
                    check_not_too_full(&self.node)?;
                    leaderless_checks = if self.node.has_leader() { 0 } else { leaderless_checks + 1 };
                    if leaderless_checks >= LEADERLESS_CHECKS_MAX {
                        return Err(not_leader(&self.node, None).into());
                    }
                }
                () = self.messages.closed() => return Ok(WatchEnd::Quiet),
                () = self.node.stopped() => return Ok(self.end_with_progress(sent_through, stopping().into())),
                () = sleep_until(expires_at) => return Ok(self.end_with_progress(sent_through, WatchEnd::Quiet)),
            }
        }
    }

    /// Sends a last message with the watch's progress, so that the client can resume from there at another
    /// node. Skips the message if the queue's one slot is taken. Returns `end`.
    fn end_with_progress(&self, sent_through: Index, end: WatchEnd) -> WatchEnd {
        if let (Ok(permit), Ok(batch)) = (self.messages.try_reserve(), self.watcher.read(Index::MAX))
            && batch.complete > sent_through
        {
            permit.send(batch_to_wire(batch));
        }
        end
    }

    /// Waits until there is queue space for the next message. Ends the watch if, meanwhile, the client
    /// disconnects, the node stops, or the node drops changes that the watch still needs.
    async fn reserve_message(&self) -> Result<Permit<'_, wire::WatchResponse>, WatchEnd> {
        loop {
            tokio::select! {
                permit = self.messages.reserve() => return permit.map_err(|_| WatchEnd::Quiet),
                () = self.node.stopped() => return Err(stopping().into()),
                () = sleep(UNREAD_CHECK_PERIOD) => {
                    self.watcher.check().map_err(|gone| record_history_gone(&self.node, gone))?;
                }
            }
        }
    }

    /// Takes the next batch of changes, up to the revision `until`.
    fn read(&self, until: Index) -> Result<ChangeBatch, WatchEnd> {
        self.watcher.read(until).map_err(|gone| record_history_gone(&self.node, gone).into())
    }
}

fn batch_to_wire(batch: ChangeBatch) -> wire::WatchResponse {
    wire::WatchResponse { changes: batch.changes, complete: batch.complete, ..Default::default() }
}
