//! How a client of a closed cluster secures its connections and proves its identity.

use std::fmt;
use std::io;
use std::sync::Arc;

use client::Login;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use trust::{Clock, Credentials, Error, Token, UnixSecs};

/// A client's TLS configuration, and the server name that it asks for.
#[derive(Clone)]
pub struct TlsClient {
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
}

impl TlsClient {
    /// Creates a client for a user who has logged in.
    pub fn of(login: &Login) -> TlsClient {
        TlsClient {
            config: login.tls().expect("a login can be used"),
            name: trust::server_name(&login.cluster_id.0),
        }
    }

    /// Creates a client with any credentials, genuine or forged. It accepts the certificates of nodes even if
    /// they have expired.
    pub fn with_credentials(credentials: &Credentials) -> Result<TlsClient, Error> {
        let epoch_clock: Clock = Arc::new(|| UnixSecs(0));
        let name = trust::server_name(&credentials.subject()?.cluster_id);
        Ok(TlsClient { config: trust::client_config(credentials, epoch_clock)?, name })
    }

    /// Creates a client that has only a token and shows no certificate.
    pub fn anonymous(token: &Token) -> TlsClient {
        TlsClient { config: trust::pinned_config(token.ca_hash), name: trust::joining_name() }
    }

    /// Performs the TLS handshake. Whether the other side accepts the certificate is known only once it has
    /// answered a request.
    pub async fn handshake(&self, socket: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        socket.set_nodelay(true)?;
        TlsConnector::from(self.config.clone()).connect(self.name.clone(), socket).await
    }
}

impl fmt::Debug for TlsClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pass").field("name", &self.name).finish_non_exhaustive()
    }
}
