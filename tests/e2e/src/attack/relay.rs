//! A man in the middle: terminates the joining node's TLS with its own credentials, opens a second TLS
//! connection to a real node, and forwards every byte between the two.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use trust::{Credentials, UnixSecs};

use super::AttackHost;
use crate::tls::TlsClient;

/// A running relay, which stops when it is dropped.
pub struct Relay {
    /// The address on which the relay listens.
    pub address: SocketAddr,
    met: Arc<AtomicU64>,
    believed: Arc<AtomicU64>,
    _stop: oneshot::Sender<()>,
}

impl Relay {
    /// Starts a relay on a free port of `attack_host`. The relay presents `shown` to its callers, and
    /// connects to `node` with `tls`.
    pub async fn between(
        attack_host: &AttackHost,
        shown: &Credentials,
        tls: TlsClient,
        node: String,
    ) -> Relay {
        let config = trust::server_config(shown, Arc::new(|| UnixSecs(0))).expect("they are a node's");
        let (address_sender, address_receiver) = oneshot::channel();
        let (stop_sender, stop_receiver) = oneshot::channel::<()>();
        let (met, believed) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));

        let counts = (met.clone(), believed.clone());
        let (attack_host, address) = (attack_host.clone(), attack_host.address);
        tokio::spawn(async move {
            let serve = move || async move {
                let listener = TcpListener::bind((address, 0)).await.expect("a port is free");
                let _ = address_sender.send(listener.local_addr().expect("it is bound"));

                let mut calls = JoinSet::new();
                let accept = async {
                    while let Ok((socket, _)) = listener.accept().await {
                        let (config, tls, node) = (config.clone(), tls.clone(), node.clone());
                        let (met, believed) = counts.clone();
                        met.fetch_add(1, Ordering::Relaxed);
                        calls.spawn(async move {
                            let mut caller_stream = TlsAcceptor::from(config).accept(socket).await?;
                            believed.fetch_add(1, Ordering::Relaxed);
                            let mut node_stream = tls.handshake(TcpStream::connect(node).await?).await?;
                            copy_bidirectional(&mut caller_stream, &mut node_stream).await
                        });
                    }
                };

                tokio::select! {
                    () = accept => {}
                    _ = stop_receiver => {}
                }
            };
            attack_host.run(serve).await;
        });

        Relay { address: address_receiver.await.expect("it listens"), met, believed, _stop: stop_sender }
    }

    /// The number of connections that were made to the relay.
    pub fn met(&self) -> u64 {
        self.met.load(Ordering::Relaxed)
    }

    /// The number of callers that accepted the relay as a node.
    pub fn believed(&self) -> u64 {
        self.believed.load(Ordering::Relaxed)
    }
}
