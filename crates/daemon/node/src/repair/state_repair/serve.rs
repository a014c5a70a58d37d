//! The leader's side: sends a frozen copy of the state to a board that has lost its own.

use std::{sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason};
use raft::{NodeId, RoleName};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};

use super::transfer_slot::{TransferPermit, TransferSlot};
use crate::{
    Error, Node,
    engine::{
        EngineStatus,
        requests::{member, not_leader, read_barrier, read_state},
    },
    error::not_executed,
    net::stream::{ResponseSender, ResponseStream, response_stream},
    repair::snapshots,
};

/// How long the entries that are in the log now may take to be applied.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// A member silent for this long does not count towards the remaining majority.
const SILENT_AFTER: Duration = Duration::from_secs(3);
/// Pages read from the copy and not yet sent.
const PAGES_QUEUED: usize = 1;

/// Sends the member `to` an offer, followed by the pages of the state. With `asks_only`, the member only asks
/// whether it may stop for a repair: it gets the offer alone, and the slot is reserved for it.
pub async fn serve_state(
    node: &Arc<Node>,
    transfer_slot: &TransferSlot,
    to: NodeId,
    asks_only: bool,
) -> Result<ResponseStream<wire::RenewStateResponse>, Error> {
    settled_leader_status(node)?;
    read_barrier(node).await?;

    // Every entry that `to` has acknowledged in this term is in the log by now.
    let status_at_request = settled_leader_status(node)?;
    if !can_spare(node, &status_at_request, to) {
        return Err(not_executed(
            Reason::WouldLoseQuorum,
            "the other boards that are up are not a majority without this one",
        ));
    }
    if *node.disk.transfers.paused.borrow() {
        return Err(not_executed(Reason::Busy, "the leader first makes space for the transfer"));
    }

    let permit = transfer_slot.take(to, Instant::now()).ok_or_else(|| {
        not_executed(Reason::Busy, "another board is receiving the state; this one is next")
    })?;

    let offer = |mark| wire::RenewStateResponse {
        offer: Some(wire::renew_state_response::Offer {
            mark: Some(crate::convert::log_id_to_wire(mark)),
            term: status_at_request.term.0,
            giver: node.id.0,
        }),
        page: None,
    };
    if asks_only {
        permit.reserve();
        let (parts, stream) = response_stream();
        let _ = parts.send(Ok(offer(status_at_request.last))).await;
        return Ok(stream);
    }

    // The copy must include every entry that was in the log at the time of the request.
    let mut statuses = node.member().expect("it leads").engine.watch();
    let applied = statuses.wait_for(|status| status.applied >= status_at_request.last.index);
    if timeout(APPLY_TIMEOUT, applied).await.is_err() {
        return Err(not_executed(Reason::TimedOut, "the latest writes are not committed yet"));
    }

    let (copy, mark) = read_state(node, move |state| {
        let copy = state.freeze()?;
        let mark = copy.applied()?;
        Ok((copy, mark))
    })
    .await?;
    if settled_leader_status(node)?.term != status_at_request.term {
        return Err(not_executed(Reason::LeaderChanged, "the leader changed; ask again"));
    }

    log::info!(to:% = to, mark:% = mark; "sending the state to a board with a damaged database");
    let (pages, queued_pages) = mpsc::channel(PAGES_QUEUED);
    tokio::spawn(snapshots::send_copy(node.disk.clone(), copy, Vec::new(), pages));
    let (parts, stream) = response_stream();
    tokio::spawn(send_parts(parts, offer(mark), queued_pages, permit));
    Ok(stream)
}

/// Sends the offer and then the pages, for as long as the receiver reads them. Each page renews the permit, so
/// only a transfer that stalls loses the slot.
async fn send_parts(
    parts: ResponseSender<wire::RenewStateResponse>,
    offer: wire::RenewStateResponse,
    pages: mpsc::Receiver<Result<wire::PullSnapshotResponse, Error>>,
    permit: TransferPermit,
) {
    if parts.send(Ok(offer)).await.is_err() {
        return;
    }

    let part = |page: Result<_, Error>| {
        if !permit.renew(Instant::now()) {
            return Err(not_executed(Reason::Busy, "the transfer stalled, and another has begun"));
        }
        Ok(wire::RenewStateResponse { offer: None, page: Some(page?) })
    };
    parts.send_all(pages, part).await;
}

/// The status of this node if it leads and has committed an entry of its own term.
fn settled_leader_status(node: &Arc<Node>) -> Result<Arc<EngineStatus>, Error> {
    let status = member(node)?.engine.status();
    if status.role == RoleName::Leader && status.settled_leader {
        Ok(status)
    } else {
        Err(not_leader(node, status.leader))
    }
}

/// Whether the members that are up are a quorum without `id`.
fn can_spare(node: &Node, status: &EngineStatus, id: NodeId) -> bool {
    let is_up = |other| {
        other == node.id || node.since_two_way_contact(other).is_some_and(|since| since < SILENT_AFTER)
    };
    status.membership.has_quorum(|other| other != id && is_up(other))
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;
    use tokio_stream::StreamExt as _;

    use super::{super::transfer_slot::PERMIT_TIME, *};

    const RECEIVER: NodeId = NodeId(1);
    const OTHER: NodeId = NodeId(2);
    const PAGE_TIME: Duration = Duration::from_secs(20);

    type Pages = mpsc::Sender<Result<wire::PullSnapshotResponse, Error>>;

    /// Begins a transfer to `RECEIVER`, and reads its offer.
    async fn begin(slot: &TransferSlot) -> (Pages, ResponseStream<wire::RenewStateResponse>) {
        let permit = slot.take(RECEIVER, Instant::now()).unwrap();
        let (pages, queued_pages) = mpsc::channel(PAGES_QUEUED);
        let (parts, mut stream) = response_stream();
        tokio::spawn(send_parts(parts, Default::default(), queued_pages, permit));
        stream.next().await.unwrap().unwrap();
        (pages, stream)
    }

    #[tokio::test(start_paused = true)]
    async fn transfer_keeps_the_slot_for_as_long_as_its_pages_are_read() {
        let slot = TransferSlot::default();
        let (pages, mut stream) = begin(&slot).await;
        tokio::spawn(async move { while pages.send(Ok(Default::default())).await.is_ok() {} });

        let started_at = Instant::now();
        while started_at.elapsed() < Duration::from_hours(10) {
            sleep(PAGE_TIME).await;
            assert!(stream.next().await.unwrap().unwrap().page.is_some());
            assert!(slot.take(OTHER, Instant::now()).is_none());
        }

        sleep(PERMIT_TIME).await;
        assert!(slot.take(OTHER, Instant::now()).is_some(), "the receiver has stopped reading");
    }

    #[tokio::test(start_paused = true)]
    async fn transfer_from_a_disk_that_hangs_loses_the_slot_for_good() {
        let slot = TransferSlot::default();
        let (pages, mut stream) = begin(&slot).await;
        sleep(PERMIT_TIME).await;
        let _permit = slot.take(OTHER, Instant::now()).unwrap();

        pages.send(Ok(Default::default())).await.unwrap();
        assert!(stream.next().await.unwrap().is_err());
        assert!(slot.take(RECEIVER, Instant::now()).is_none());
    }
}
