//! Joins a closed cluster by hand, with the same calls that a new board or a user who logs in makes.

use std::time::Duration;

use dial::Channel;
use proto::v1::admit_request::Who;
use proto::v1::trust_client::TrustClient;
use proto::v1::{AdmitRequest, Identity};
use tonic::transport::Endpoint;
use trust::{KeyPair, Token};

const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Connects to the token's cluster. Also returns the exported key material, which only the two ends of the
/// connection know.
pub async fn connect_with(token: &Token, node: &str) -> (TrustClient<Channel>, [u8; 32]) {
    let endpoint =
        Endpoint::from_shared(format!("http://{node}")).expect("an address is a URL").timeout(ANSWER_LIMIT);
    let (channel, proof) =
        dial::one_session(endpoint, trust::pinned_config(token.ca_hash), trust::joining_name())
            .await
            .expect("it is the cluster");
    (TrustClient::new(channel), proof.exporter)
}

/// Builds an `Admit` request for a new key. The request proves that the caller knows the token's secret, and
/// is valid only on the connection that `exporter` came from.
pub fn admit_request(token: &Token, exporter: &[u8; 32], who: Who) -> AdmitRequest {
    let csr = KeyPair::make().and_then(|key| key.csr()).expect("there is randomness");
    let proof = trust::prove(&token.secret_hash(), exporter, &csr).to_vec();
    AdmitRequest { token_id: token.id.to_vec().into(), csr: csr.into(), proof: proof.into(), who: Some(who) }
}

/// The identity of a board that does not exist.
pub fn fake_identity(node_id: u64, cluster_name: &str) -> Identity {
    Identity {
        protocol_version: u32::from(discovery::PROTOCOL_VERSION),
        node_id,
        cluster_name: cluster_name.into(),
        name: "board".into(),
        port: 1,
        // Otherwise the board would be refused as too old as soon as the cluster has raised its level.
        feature_level: u32::MAX,
        ..Default::default()
    }
}
