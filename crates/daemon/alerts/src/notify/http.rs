//! One HTTP request to a receiver.
//!
//! - It ends within [`TIMEOUT`]. It reads the head of the response up to [`HEAD_MAX_BYTES`], and the body
//!   only of an error, up to [`BODY_MAX_BYTES`].
//! - https is verified against the system's roots. Redirects are not followed, and no proxy is used.
//! - No error contains a part of the URL.

use std::{
    error::Error as _,
    io,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{Method, Request, Response, Uri, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::{
    client::legacy::connect::{HttpConnector, dns::GaiResolver},
    rt::TokioIo,
};
use percent_encoding::percent_decode_str;
use replica::state::RECEIVER_URL_MAX_BYTES;
use rustls::{CertificateError, ClientConfig, RootCertStore, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    task::{JoinSet, spawn_blocking},
    time::{Instant, timeout_at},
};
use tokio_rustls::TlsConnector;
use tower::ServiceExt as _;

use super::response::ErrorResponse;

/// The time limit for a whole request, including the DNS lookup.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for connecting, to all of the host's addresses together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// The head start of one address over the next, so that IPv4 gets its turn if IPv6 is broken (RFC 8305).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
const HEAD_MAX_BYTES: usize = 32 << 10;
const BODY_MAX_BYTES: usize = 4 << 10;
/// How long to wait for the body of an error. After that, the error is reported with the part that arrived.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// The cached TLS configuration. It is loaded on first use, and again after a failed handshake, because the
/// owner may have installed a CA since.
static TLS: Mutex<Option<Arc<ClientConfig>>> = Mutex::new(None);

/// The content of a POST.
pub struct PostContent {
    pub headers: Vec<(&'static str, String)>,
    pub body: String,
}

/// Why a request to a receiver failed. It contains no part of the URL, so it is safe to log and to store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeliveryError {
    #[error("the URL is invalid: {0}")]
    Url(&'static str),
    #[error("the host name cannot be resolved")]
    Dns,
    #[error("cannot connect: {0}")]
    Connect(io::ErrorKind),
    #[error("https failed: {0}")]
    Tls(&'static str),
    #[error("no response within {} s", TIMEOUT.as_secs())]
    Timeout,
    #[error("the connection ended without a valid HTTP response")]
    Protocol,
    #[error("{0}")]
    Status(ErrorResponse),
}

impl DeliveryError {
    /// Returns the pause that the receiver has asked for, or zero.
    pub(super) fn retry_after(&self) -> Duration {
        if let DeliveryError::Status(response) = self { response.retry_after } else { Duration::ZERO }
    }
}

/// A parsed URL. It has no `Debug`, because it may contain secrets.
pub struct ReceiverUrl {
    /// The host name or IP address, without the brackets of IPv6.
    host: String,
    /// The host and port, as the connector takes them.
    origin: Uri,
    /// The value of the `Host` header.
    authority: String,
    /// The path, including the query.
    path: String,
    /// `user:password`, percent-encoded.
    login: Option<String>,
    /// The value of the `Authorization` header, derived from `login`.
    authorization: Option<String>,
    /// The name that the server's certificate must have; `None` for plain http.
    tls_name: Option<ServerName<'static>>,
}

impl ReceiverUrl {
    pub fn parse(url: &str) -> Result<ReceiverUrl, DeliveryError> {
        if url.len() > RECEIVER_URL_MAX_BYTES {
            return Err(DeliveryError::Url("it is longer than 2 KiB"));
        }
        let (is_tls, default_port) = match url.split_once("://") {
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("http") => (false, 80),
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("https") => (true, 443),
            _ => return Err(DeliveryError::Url("it must begin with http:// or https://")),
        };

        let malformed =
            || DeliveryError::Url("check its host and port, and percent-encode special characters");
        if !url.is_ascii() {
            return Err(malformed());
        }
        let uri = url.parse::<Uri>().map_err(|_| malformed())?;
        // `http://me:12#34@host` would go to the host "me".
        if url.split_once('#').is_some_and(|(_, fragment)| fragment.contains('@')) {
            return Err(malformed());
        }

        let full_authority = uri.authority().ok_or_else(malformed)?;
        let (login, authority) = match full_authority.as_str().rsplit_once('@') {
            Some((login, authority)) => (Some(login), authority),
            None => (None, full_authority.as_str()),
        };
        let port = match authority.strip_prefix(full_authority.host()).ok_or_else(malformed)? {
            "" => default_port,
            _ => full_authority.port_u16().filter(|port| *port != 0).ok_or_else(malformed)?,
        };
        let host = full_authority.host().trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host.clone()).map_err(|_| malformed())?;
        let origin = format!("tcp://{}:{port}", full_authority.host()).parse().map_err(|_| malformed())?;

        let authorization = login.map(|login| {
            let mut pair: Vec<u8> = percent_decode_str(login).collect();
            if !login.contains(':') {
                pair.push(b':');
            }
            format!("Basic {}", STANDARD.encode(pair))
        });

        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let path = format!("{}{query}", uri.path());
        Ok(ReceiverUrl {
            host,
            origin,
            authority: authority.into(),
            path,
            login: login.map(String::from),
            authorization,
            tls_name: is_tls.then_some(name),
        })
    }

    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the non-empty segments of the path.
    pub fn segments(&self) -> impl Iterator<Item = &str> {
        self.path.split('?').take(1).flat_map(|path| path.split('/')).filter(|segment| !segment.is_empty())
    }

    /// Returns the query's names and values, still percent-encoded. A part without `=` is a value with no
    /// name.
    fn query(&self) -> impl Iterator<Item = (&str, &str)> {
        let query = self.path.split_once('?').map_or("", |(_, query)| query);
        query.split('&').map(|pair| pair.split_once('=').unwrap_or(("", pair)))
    }

    /// Returns the decoded value of the first query parameter with this name.
    pub fn parameter(&self, name: &str) -> Option<String> {
        self.query().find(|(key, _)| *key == name).map(|(_, value)| percent_decode(value))
    }

    /// Returns every part of the URL that may be secret, both as it is sent and as the receiver may decode
    /// it.
    fn secrets(&self) -> Vec<String> {
        let login = self.login.iter().flat_map(|login| login.split(':'));
        let basic = self.authorization.iter().filter_map(|value| value.strip_prefix("Basic "));
        // Some services identify a webhook by a subdomain.
        let subdomains =
            self.host.rsplit('.').skip(2).filter(|_| self.host.parse::<std::net::IpAddr>().is_err());
        let values = self.query().map(|(_, value)| value);
        let parts = self.segments().chain(values).chain(login).chain(basic).chain(subdomains);
        parts.flat_map(|part| [part.to_owned(), percent_decode(part)]).collect()
    }

    fn request(&self, payload: Option<PostContent>) -> Result<Request<Full<Bytes>>, DeliveryError> {
        let method = if payload.is_some() { Method::POST } else { Method::GET };
        let PostContent { mut headers, body } =
            payload.unwrap_or(PostContent { headers: Vec::new(), body: String::new() });
        headers.extend(self.authorization.clone().map(|value| ("authorization", value)));

        let request = Request::builder()
            .method(method)
            .uri(&self.path)
            .header(header::HOST, &self.authority)
            .header(header::USER_AGENT, format!("rusty-kv/{}", node::VERSION))
            .header(header::CONNECTION, "close");
        let request = headers.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        request.body(Full::from(body)).map_err(|_| DeliveryError::Url("it does not fit into a request"))
    }

    /// Connects to the first of the host's addresses that accepts.
    async fn connect(&self) -> Result<TcpStream, DeliveryError> {
        let mut connector =
            HttpConnector::new_with_resolver(GaiResolver::new().map_err(|_| DeliveryError::Dns));
        connector.enforce_http(false);
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        connector.set_connection_attempt_delay(Some(ATTEMPT_DELAY));

        let connection = connector.oneshot(self.origin.clone()).await;
        connection.map(TokioIo::into_inner).map_err(|error| {
            match error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
                Some(cause) => DeliveryError::Connect(cause.kind()),
                None => DeliveryError::Dns,
            }
        })
    }
}

fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// POSTs the payload, or sends a GET without one. Succeeds on a status of 2xx.
pub async fn send(url: &str, payload: Option<PostContent>) -> Result<(), DeliveryError> {
    let target = ReceiverUrl::parse(url)?;
    let request = target.request(payload)?;

    let deadline = Instant::now() + TIMEOUT;
    let attempt = async {
        let Some(name) = target.tls_name.clone() else {
            return exchange(target.connect().await?, request).await;
        };
        let connector = TlsConnector::from(tls_config().await?);
        exchange(connector.connect(name, target.connect().await?).await.map_err(tls_failure)?, request).await
    };
    let (response, _connection) =
        timeout_at(deadline, attempt).await.unwrap_or(Err(DeliveryError::Timeout))?;

    let (head, body) = response.into_parts();
    if head.status.is_success() {
        return Ok(());
    }
    let body = read_start(body, deadline.min(Instant::now() + BODY_TIMEOUT)).await;
    let status = head.status.as_u16();
    let now = SystemTime::now();
    Err(DeliveryError::Status(ErrorResponse::new(status, &head.headers, &body, &target.secrets(), now)))
}

/// Whether the receiver's host accepts a connection. Nothing is sent.
pub async fn is_reachable(url: &str) -> bool {
    let connect = async { ReceiverUrl::parse(url)?.connect().await };
    matches!(timeout_at(Instant::now() + TIMEOUT, connect).await, Ok(Ok(_)))
}

/// Returns as much of the body as arrives by the deadline, up to `BODY_MAX_BYTES`.
async fn read_start(mut body: Incoming, deadline: Instant) -> Vec<u8> {
    let mut bytes = Vec::new();
    while bytes.len() < BODY_MAX_BYTES
        && let Ok(Some(Ok(frame))) = timeout_at(deadline, body.frame()).await
    {
        bytes.extend(frame.into_data().unwrap_or_default());
    }
    bytes.truncate(BODY_MAX_BYTES);
    bytes
}

/// Sends the request, and returns the response with the task that drives its connection. Dropping the task
/// closes the connection, so the caller must keep it while reading the body.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<Full<Bytes>>,
) -> Result<(Response<Incoming>, JoinSet<hyper::Result<()>>), DeliveryError> {
    let mut builder = hyper::client::conn::http1::Builder::new();
    // Small receivers compare header names by case.
    builder.max_buf_size(HEAD_MAX_BYTES).title_case_headers(true);
    let (mut sender, connection) =
        builder.handshake(TokioIo::new(stream)).await.map_err(|_| DeliveryError::Protocol)?;

    let response = sender.send_request(request);
    let mut task = JoinSet::new();
    task.spawn(connection);
    Ok((response.await.map_err(|_| DeliveryError::Protocol)?, task))
}

async fn tls_config() -> Result<Arc<ClientConfig>, DeliveryError> {
    let cached = TLS.lock().unwrap().clone();
    if let Some(config) = cached {
        return Ok(config);
    }

    let mut roots = RootCertStore::empty();
    let certificates = spawn_blocking(|| rustls_native_certs::load_native_certs().certs).await;
    roots.add_parsable_certificates(certificates.unwrap_or_default());
    if roots.is_empty() {
        return Err(DeliveryError::Tls("this board has no root certificates; install ca-certificates"));
    }

    let config = ClientConfig::builder_with_provider(Arc::new(trust::crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(TLS.lock().unwrap().insert(Arc::new(config)).clone())
}

/// Describes a failed handshake, and clears the cached TLS configuration. The messages of rustls are not
/// used, because they contain the host name.
fn tls_failure(error: io::Error) -> DeliveryError {
    use CertificateError::*;
    TLS.lock().unwrap().take();
    DeliveryError::Tls(match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(problem)) => match problem {
            UnknownIssuer => "the certificate is not signed by one of the board's root certificates",
            NotValidForName | NotValidForNameContext { .. } => "the certificate is for another host name",
            Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. } => {
                "the certificate is not valid now; check it and the board's clock"
            }
            _ => "the certificate is invalid; a self-signed one needs a CA that the board trusts",
        },
        _ => "no handshake; check whether the receiver speaks https on this port",
    })
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::{TcpListener, TcpSocket},
    };

    use super::*;

    #[test]
    fn urls() {
        let target = ReceiverUrl::parse("HTTPS://me:p%40ss@[::1]?a=b#c").unwrap();
        assert_eq!(
            (&target.host[..], target.origin.port_u16(), &target.authority[..]),
            ("::1", Some(443), "[::1]")
        );
        assert_eq!((&target.path[..], target.authorization.unwrap()), ("/?a=b", "Basic bWU6cEBzcw==".into()));

        let long = format!("http://hush/{}", "a".repeat(RECEIVER_URL_MAX_BYTES));
        let invalid =
            ["hush/x", "ftp://hush", "http://", "http://:1/hush", "http://hush:99999", "http://u:hush/@h"];
        for url in invalid.into_iter().chain([
            "http://hush:12#34@h",
            "http://hush/a b",
            "http://hush/\r\nA: b",
            "http://hush/ü",
            &long,
        ]) {
            let error = ReceiverUrl::parse(url).err().unwrap_or_else(|| panic!("{url} is accepted"));
            assert!(!error.to_string().contains("hush"));
        }
    }

    #[tokio::test]
    async fn a_closed_port_differs_from_an_unknown_host() {
        // A socket that is bound but does not listen refuses connections, and keeps others from its port.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let port = socket.local_addr().unwrap().port();
        for host in ["127.0.0.1", "localhost"] {
            let result = send(&format!("http://{host}:{port}/"), None).await;
            assert!(matches!(result, Err(DeliveryError::Connect(_))), "{host}: {result:?}");
        }

        // The resolver refuses an empty label without asking a server.
        let mut target = ReceiverUrl::parse("http://localhost/").unwrap();
        target.origin = Uri::from_static("http://a..invalid");
        assert_eq!(target.connect().await.err(), Some(DeliveryError::Dns));
    }

    /// Sends a GET to a mock that answers with `response`. Returns the result, and the head of the request.
    async fn get(response: &[u8]) -> (Result<(), DeliveryError>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://me:pw@{}/ping?x=1", listener.local_addr().unwrap());

        let server = async {
            let mut stream = listener.accept().await.unwrap().0;
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            // The client may hang up early.
            let _ = stream.write_all(response).await;
            String::from_utf8(head).unwrap()
        };
        tokio::join!(send(&url, None), server)
    }

    #[tokio::test]
    async fn only_the_status_counts() {
        let (result, request) = get(b"HTTP/1.1 200 OK\r\nContent-Length: 999999999\r\n\r\n").await;
        assert_eq!(result, Ok(()));
        assert!(request.starts_with("GET /ping?x=1 ") && request.contains("Basic bWU6cHc="), "{request}");

        let moved = DeliveryError::Status(ErrorResponse { status: 302, ..ErrorResponse::default() });
        assert_eq!(get(b"HTTP/1.1 302 Found\r\nLocation: /\r\n\r\n").await.0, Err(moved));
        assert_eq!(get(b"").await.0, Err(DeliveryError::Protocol));
        let large = format!("HTTP/1.1 200 OK\r\nA: {}\r\n\r\n", "a".repeat(4 * HEAD_MAX_BYTES));
        assert_eq!(get(large.as_bytes()).await.0, Err(DeliveryError::Protocol));
    }
}
