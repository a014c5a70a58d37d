//! Classifies why a connection failed, from the errors of tonic, hyper and rustls.

use std::{error::Error, fmt, io, iter::successors};

use rustls::{CertificateError, InvalidMessage};

/// Why a connection failed. `Display` gives the words of the innermost error, because tonic's own message is
/// only "transport error".
#[derive(Debug)]
pub enum Cause {
    /// The connection timed out.
    NoAnswer,
    /// The server has accepted the connection, and closed it without an answer.
    Closed(String),
    /// The server does not speak TLS.
    NotTls,
    /// The server does not speak HTTP/2. A TLS server that is called without TLS looks like this, because its
    /// alert is not a valid frame.
    NotHttp2(String),
    /// We do not accept the server's certificate.
    Untrusted(CertificateError),
    /// The server speaks TLS, but shows no certificate.
    NoCertificate,
    /// The server ended the TLS session with an alert. This is how it refuses our certificate: RFC 8446,
    /// section 6.2.
    Refused(String),
    Other(String),
}

/// Determines why a connection, or a call over it, failed.
pub fn cause(error: &(dyn Error + 'static)) -> Cause {
    let innermost = successors(Some(error), |error| (*error).source()).last().expect("it begins with one");
    let io = innermost.downcast_ref::<io::Error>();
    match io.map(io::Error::kind) {
        Some(io::ErrorKind::TimedOut) => return Cause::NoAnswer,
        Some(io::ErrorKind::ConnectionReset | io::ErrorKind::UnexpectedEof) => {
            return Cause::Closed(innermost.to_string());
        }
        _ => {}
    }

    // `io::Error::source` skips the wrapped error, so the chain of sources does not include it.
    let inside = io.and_then(|error| error.get_ref());
    match inside.and_then(|error| error.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => Cause::NotTls,
        Some(rustls::Error::InvalidCertificate(why)) => Cause::Untrusted(why.clone()),
        Some(rustls::Error::NoCertificatesPresented) => Cause::NoCertificate,
        _ => cause_from_text(innermost.to_string()),
    }
}

/// Classifies an error by its message, where its type is unavailable.
///
/// Only the text is left of an alert that arrives after our side of the handshake, because h2 does not keep
/// the error that it got from TLS. The type of h2's own errors is not part of hyper's interface.
fn cause_from_text(text: String) -> Cause {
    if text.contains("frame with invalid size") {
        Cause::NotHttp2(text)
    } else if text.contains("received fatal alert") {
        Cause::Refused(text)
    } else if ["connection closed", "connection reset", "broken pipe"]
        .iter()
        .any(|words| text.to_lowercase().contains(words))
    {
        Cause::Closed(text)
    } else {
        Cause::Other(text)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::NoAnswer => f.write_str("no answer"),
            Cause::NotTls => rustls::Error::from(InvalidMessage::InvalidContentType).fmt(f),
            Cause::Untrusted(why) => rustls::Error::from(why.clone()).fmt(f),
            Cause::NoCertificate => rustls::Error::NoCertificatesPresented.fmt(f),
            Cause::Closed(text) | Cause::NotHttp2(text) | Cause::Refused(text) | Cause::Other(text) => {
                f.write_str(text)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use rustls::ClientConfig;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::{
        Status,
        transport::{self, Endpoint, Server},
    };
    use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};
    use trust::{Authority, Credentials, KeyPair, Principal, Subject, UnixSecs};

    use super::*;
    use crate::Channel;

    const CLUSTER: [u8; 16] = [1; 16];
    const NOW: UnixSecs = UnixSecs(1_000);

    fn authority() -> Authority {
        Authority::make(CLUSTER, "garden", NOW).unwrap()
    }

    /// Returns the credentials of a node whose certificate is signed by the first of the `trusted`
    /// authorities.
    fn node(trusted: &[&Authority]) -> Credentials {
        let key = KeyPair::make().unwrap();
        let subject = Subject { cluster_id: CLUSTER, who: Principal::Node(1) };
        Credentials {
            leaf: trusted[0].sign(&key.csr().unwrap(), &subject, NOW, 1_000).unwrap(),
            key: key.key_der().to_vec(),
            authorities: trusted.iter().map(|authority| authority.cert_der().to_vec()).collect(),
        }
    }

    fn caller(trusted: &[&Authority]) -> Arc<ClientConfig> {
        trust::client_config(&node(trusted), Arc::new(|| NOW)).unwrap()
    }

    async fn listen() -> (TcpListener, Endpoint) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (listener, Endpoint::from_shared(format!("http://{address}")).unwrap())
    }

    /// Starts a server that only makes TLS handshakes.
    async fn tls_server(authority: &Authority) -> Endpoint {
        let config = trust::server_config(&node(&[authority]), Arc::new(|| NOW)).unwrap();
        let (listener, endpoint) = listen().await;

        tokio::spawn(async move {
            // Refused callers stay connected, because a reset could destroy the alert on its way to them.
            let mut refused = Vec::new();
            while let Ok((socket, _)) = listener.accept().await {
                let accepted = TlsAcceptor::from(config.clone()).accept(socket).into_fallible().await;
                refused.extend(accepted.err());
            }
        });
        endpoint
    }

    async fn handshake(endpoint: Endpoint, config: Arc<ClientConfig>) -> Result<Channel, transport::Error> {
        crate::tls(endpoint, config, trust::server_name(&CLUSTER)).await.map(|(channel, _)| channel)
    }

    /// Makes a call that is expected to fail, and returns its status.
    async fn call(channel: Channel) -> Status {
        HealthClient::new(channel).check(HealthCheckRequest::default()).await.expect_err("nobody answers")
    }

    #[tokio::test]
    async fn a_tls_server_does_not_speak_plain_http_2() {
        let channel = crate::plain(tls_server(&authority()).await).await.unwrap();
        let cause = cause(&call(channel).await);
        assert!(matches!(cause, Cause::NotHttp2(_)), "{cause:?}");
    }

    #[tokio::test]
    async fn a_plain_server_does_not_speak_tls() {
        let (listener, endpoint) = listen().await;
        let (_, health) = tonic_health::server::health_reporter();
        let server = Server::builder().add_service(health);
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let cause = cause(&handshake(endpoint, caller(&[&authority()])).await.unwrap_err());
        assert!(matches!(cause, Cause::NotTls), "{cause:?}");
        assert_eq!(cause.to_string(), "received corrupt message of type InvalidContentType");
    }

    #[tokio::test]
    async fn a_server_of_an_unknown_authority_is_not_trusted() {
        let endpoint = tls_server(&authority()).await;
        let cause = cause(&handshake(endpoint, caller(&[&authority()])).await.unwrap_err());
        assert!(matches!(cause, Cause::Untrusted(CertificateError::UnknownIssuer)), "{cause:?}");
        assert_eq!(cause.to_string(), "invalid peer certificate: UnknownIssuer");
    }

    #[tokio::test]
    async fn a_caller_of_an_unknown_authority_is_refused() {
        let (known, unknown) = (authority(), authority());
        let channel = handshake(tls_server(&known).await, caller(&[&unknown, &known])).await.unwrap();
        let cause = cause(&call(channel).await);
        assert!(matches!(cause, Cause::Refused(_)), "{cause:?}");
        assert_eq!(cause.to_string(), "received fatal alert: UnknownCA");
    }

    #[tokio::test]
    async fn a_silent_server_gives_no_answer() {
        let (_silent, endpoint) = listen().await;
        let endpoint = endpoint.connect_timeout(Duration::from_millis(50));
        let cause = cause(&handshake(endpoint, caller(&[&authority()])).await.unwrap_err());
        assert!(matches!(cause, Cause::NoAnswer), "{cause:?}");
    }
}
