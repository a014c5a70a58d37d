//! Asks another node for its state.

use std::time::Duration;

use proto::v1 as wire;
use raft::{NodeId, Term};
use tokio::time::timeout;
use tonic::Code;

use super::install::Offer;
use crate::{
    address_book::Address,
    net::traffic::Incoming,
    peers::{Dialed, dial},
    shared::tls::Tls,
};

const DIAL_TIMEOUT_MS: u64 = 3_000;
/// The leader confirms that it leads, and flushes its state to copy it.
const OFFER_TIMEOUT_MS: u64 = 60_000;

/// The requesting node.
#[derive(Clone, Copy, Debug)]
pub struct Asker {
    pub cluster_id: [u8; 16],
    pub node: NodeId,
}

/// Returns the offer and the pages that follow it, or why there is none, in words for the operator.
pub async fn ask(
    tls: &Tls,
    address: &Address,
    asker: Asker,
    asks_only: bool,
) -> Result<(Offer, Incoming<wire::RenewStateResponse>), String> {
    let failed = |reason: &str| format!("{address}: {reason}");
    let Dialed { mut client, traffic, .. } =
        timeout(Duration::from_millis(DIAL_TIMEOUT_MS), dial(tls, address))
            .await
            .map_err(|_| failed("no answer"))?
            .map_err(|error| error.to_string())?;
    let request = wire::RenewStateRequest {
        cluster_id: asker.cluster_id.to_vec().into(),
        from: asker.node.0,
        asks_only,
    };
    let offered = timeout(Duration::from_millis(OFFER_TIMEOUT_MS), async {
        let mut parts = client.renew_state(request).await?.into_inner();
        let first = parts.message().await?;
        Ok((first, Incoming { messages: parts, traffic }))
    });
    let (first, parts) =
        offered.await.map_err(|_| failed("no answer"))?.map_err(|status: tonic::Status| {
            match status.code() {
                Code::Unimplemented => failed("its version of rusty-kv cannot send its state; upgrade it"),
                _ => failed(status.message()),
            }
        })?;
    let offer = first.and_then(|first| first.offer).ok_or_else(|| failed("an answer without an offer"))?;
    let mark = offer
        .mark
        .map(crate::convert::log_id_from_wire)
        .ok_or_else(|| failed("a state without a position"))?;
    Ok((Offer { mark, term: Term(offer.term), giver: NodeId(offer.giver) }, parts))
}
