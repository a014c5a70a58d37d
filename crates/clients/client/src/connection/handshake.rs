//! Opens a connection, and makes the node there identify itself. Nothing here has a time limit.

use std::error::Error;
use std::io;
use std::iter::successors;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dial::{Cause, Channel};
use discovery::Peer;
use proto::v1::admin_client::AdminClient;
use proto::v1::{Reason, StatusRequest};
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::Endpoint;

use crate::connection::dialing::{DialStage, StageReporter};
use crate::connection::dropouts::Dropouts;
use crate::connection::liveness::PING_INTERVAL;
use crate::connection::network::{ConnectRequest, Network, SocketMeter};
use crate::connection::node::{Node, WINDOW_BYTES};
use crate::fault::{CLOSED_AT_ONCE, Effect, Fault, NodeError};
use crate::login::file::Login;

/// How long a ping may wait behind data. A waiting request notices a dead node long before.
const PING_TIMEOUT: Duration = Duration::from_secs(600);

/// Opens a connection and asks the node there for its status.
pub async fn connect_and_identify(
    network: &dyn Network,
    dropouts: &Arc<Dropouts>,
    peer: &Peer,
    lane: usize,
    login: Option<&Login>,
    reporter: StageReporter,
) -> Result<Node, NodeError> {
    let is_identified = Arc::new(AtomicBool::new(false));
    let (channel, meter) =
        connect(network, dropouts, peer, login, is_identified.clone(), reporter.clone()).await?;
    reporter.reach(DialStage::Secured);

    let asked_at = Instant::now();
    let answer = AdminClient::new(channel.clone()).status(StatusRequest {}).await;
    let identity = answer.map_err(|status| identify_error(&status))?.into_inner();
    is_identified.store(true, Ordering::Relaxed);
    reporter.reach(DialStage::Identified);
    Ok(Node::new(peer.clone(), lane, channel, meter, identity, asked_at.elapsed()))
}

/// Opens a channel, with TLS if there is a login.
async fn connect(
    network: &dyn Network,
    dropouts: &Arc<Dropouts>,
    peer: &Peer,
    login: Option<&Login>,
    is_identified: Arc<AtomicBool>,
    reporter: StageReporter,
) -> Result<(Channel, Box<dyn SocketMeter>), NodeError> {
    let endpoint = Endpoint::from_shared(format!("http://{peer}"))
        .map_err(|why| NodeError::Unreachable(why.to_string()))?;
    let endpoint = endpoint
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .initial_stream_window_size(WINDOW_BYTES as u32);
    let tls = login.map(|login| login.tls().map(|config| (config, trust::server_name(&login.cluster_id.0))));
    let tls = tls.transpose().map_err(|error| NodeError::Unreachable(error.to_string()))?;
    let contacts = dropouts.clone();
    let on_connect = Arc::new(move || {
        contacts.record_contact(Instant::now());
        reporter.reach(DialStage::Connected);
    });

    network.connect(ConnectRequest { endpoint, tls, is_identified, on_connect }).await.map_err(|error| {
        if is_refused(&error) {
            dropouts.record_refusal(peer, Instant::now());
        }
        let cause = dial::cause(&error);
        dial_error(&cause, cause.to_string())
    })
}

/// Whether a machine has answered that nothing listens at the port.
fn is_refused(error: &(dyn Error + 'static)) -> bool {
    successors(Some(error), |error| (*error).source())
        .filter_map(|error| error.downcast_ref::<io::Error>())
        .any(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

/// Classifies the failure of the status call by which a node identifies itself.
fn identify_error(status: &Status) -> NodeError {
    let fault = Fault::of(status, Effect::None);
    match fault.reason {
        Reason::Removed => NodeError::Foreign(fault.reason, fault.message),
        Reason::NotAdmitted => NodeError::Refused(fault.reason, "this login was revoked".into()),
        Reason::ProtocolVersion => NodeError::Foreign(
            fault.reason,
            format!("is not a rusty-kv node this version can talk to ({})", fault.message),
        ),
        _ => dial_error(&dial::cause(status), fault.message),
    }
}

/// Classifies a failure to connect. `why` is the message if the node is merely unreachable.
///
/// In the other cases a server answers, but it is not of our cluster or does not accept this client. Waiting
/// does not change that.
fn dial_error(cause: &Cause, why: String) -> NodeError {
    match cause {
        Cause::NotHttp2(_) => {
            NodeError::LockedOut("its cluster is closed, and there is no login for it here".into())
        }
        Cause::NotTls => {
            let text = "it belongs to an open cluster, or to none yet, and not to the cluster of your login";
            NodeError::Foreign(Reason::Permission, text.into())
        }
        // An unrelated server looks the same as a node whose cluster has replaced its authority since this
        // login was last used.
        Cause::Untrusted(_) => {
            let text = "its certificate is not from this login's cluster, or that cluster has rotated its \
                        authority since";
            NodeError::LockedOut(text.into())
        }
        Cause::Refused(_) => {
            let text = "it does not accept this login, which may have expired or come from an authority \
                        that the cluster no longer trusts";
            NodeError::LockedOut(text.into())
        }
        Cause::Closed(_) => NodeError::Unreachable(CLOSED_AT_ONCE.into()),
        Cause::NoAnswer | Cause::NoCertificate | Cause::Other(_) => NodeError::Unreachable(why),
    }
}
