//! Asks another node for its state.

use std::time::Duration;

use proto::v1 as wire;
use raft::{NodeId, Term};
use tokio::time::timeout;

use super::install::StateOffer;
use crate::{
    access::security::tls::Tls,
    net::traffic::Incoming,
    peers::{PeerConnection, address_book::Address, dial},
};

const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for the offer. The leader first confirms that it leads, and flushes its state to copy it.
const OFFER_TIMEOUT: Duration = Duration::from_secs(60);

/// The requesting node.
#[derive(Clone, Copy, Debug)]
pub struct Requester {
    pub cluster_id: [u8; 16],
    pub node: NodeId,
}

/// Requests the state from the node at `address`, and returns its offer and the pages that follow. The error
/// is worded for the operator.
///
/// With `asks_only`, the leader only reserves the transfer, and sends no pages.
pub async fn request_state(
    tls: &Tls,
    address: &Address,
    requester: Requester,
    asks_only: bool,
) -> Result<(StateOffer, Incoming<wire::RenewStateResponse>), String> {
    let failure = |reason: &str| format!("{address}: {reason}");
    let PeerConnection { mut client, traffic, .. } = timeout(DIAL_TIMEOUT, dial(tls, address))
        .await
        .map_err(|_| failure("no answer"))?
        .map_err(|error| error.to_string())?;

    let request = wire::RenewStateRequest {
        cluster_id: requester.cluster_id.to_vec().into(),
        from: requester.node.0,
        asks_only,
    };
    let response = timeout(OFFER_TIMEOUT, async {
        let mut parts = client.renew_state(request).await?.into_inner();
        let first = parts.message().await?;
        Ok((first, Incoming { messages: parts, traffic }))
    });
    let (first, parts) = response
        .await
        .map_err(|_| failure("no answer"))?
        .map_err(|status: tonic::Status| failure(status.message()))?;

    let offer = first.and_then(|first| first.offer).ok_or_else(|| failure("an answer without an offer"))?;
    let mark = offer
        .mark
        .map(crate::convert::log_id_from_wire)
        .ok_or_else(|| failure("a state without a position"))?;
    Ok((StateOffer { mark, term: Term(offer.term), giver: NodeId(offer.giver) }, parts))
}
