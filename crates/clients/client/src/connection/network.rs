//! What the connections take from the world, besides the time: sockets and random numbers. The simulation
//! replaces both, and runs all other code as it is.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use dial::{ByteCounts, Channel, Meter};
use rustls::{ClientConfig, pki_types::ServerName};
use tonic::transport::{self, Endpoint};

pub type Connecting =
    Pin<Box<dyn Future<Output = Result<(Channel, Box<dyn SocketMeter>), transport::Error>> + Send>>;

pub trait Network: Send + Sync {
    /// Opens a channel, and returns it with the meter of its socket.
    fn connect(&self, request: ConnectRequest) -> Connecting;

    /// Returns a random number for a pause.
    fn jitter(&self) -> u32;
}

/// Observes the socket of a channel; see [`Meter`].
pub trait SocketMeter: Send + Sync {
    fn counts(&self) -> Option<ByteCounts>;
    fn abort(&self);
}

/// A channel to open. One with TLS never reconnects, and a plain one only until `is_identified` is set.
pub struct ConnectRequest {
    pub endpoint: Endpoint,
    pub tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    pub is_identified: Arc<AtomicBool>,
    /// Called when the TCP connection is open.
    pub on_connect: Arc<dyn Fn() + Send + Sync>,
}

/// The real network.
pub struct Tcp;

impl Network for Tcp {
    fn connect(&self, request: ConnectRequest) -> Connecting {
        let ConnectRequest { endpoint, tls, is_identified, on_connect } = request;
        let meter = Meter::default();
        let socket_meter = meter.clone();
        let wrap = move |socket| {
            on_connect();
            socket_meter.attach(socket)
        };

        Box::pin(async move {
            let channel = match tls {
                None => dial::plain_until(endpoint, is_identified, wrap).await?,
                Some((config, name)) => dial::one_session_wrapped(endpoint, config, name, wrap).await?.0,
            };
            Ok((channel, Box::new(meter) as Box<dyn SocketMeter>))
        })
    }

    fn jitter(&self) -> u32 {
        crate::random::random()
    }
}

impl SocketMeter for Meter {
    fn counts(&self) -> Option<ByteCounts> {
        Meter::counts(self)
    }

    fn abort(&self) {
        Meter::abort(self);
    }
}
