//! The gRPC server: our services, health and reflection, with limits on everything.

use std::{io, sync::Arc, time::Duration};

use alerts::Monitor;
use node::{
    Node,
    net::socket::PING_TIMEOUT,
    peers::{PEER_MESSAGE_MAX_BYTES, service::RaftService},
    startup::ServiceState,
};
use proto::v1::{
    DESCRIPTORS, admin_server::AdminServer, alerts_server::AlertsServer, backup_server::BackupServer,
    cameras_server::CamerasServer, keys_server::KeysServer, kv_server::KvServer, locks_server::LocksServer,
    logins_server::LoginsServer, mirrors_server::MirrorsServer, notifications_server::NotificationsServer,
    objects_server::ObjectsServer, page_server::PageServer, raft_server::RaftServer,
    scrub_server::ScrubServer, settings_server::SettingsServer, trash_server::TrashServer,
    trust_server::TrustServer, uploads_server::UploadsServer,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{codec::CompressionEncoding, transport::Server};
use tonic_health::server::HealthReporter;

use crate::{
    listener::{
        Connection, KEEPALIVE_INTERVAL, RequestChecksLayer, SHARE_WAITING_MAX_BYTES, UNREAD_MAX_BYTES,
    },
    router::Router,
    services::Services,
};

/// The limit for a message with data: a chunk of 256 KiB, or a value of 64 KiB with its key, plus a margin.
const CLIENT_MESSAGE_MAX_BYTES: usize = 512 << 10;
/// The limit for `Keys`: a transaction of 1 MiB, plus a margin.
const TRANSACTION_MESSAGE_MAX_BYTES: usize = 1_280 << 10;
/// The limit for the services whose requests hold only names, ids and settings.
const ADMIN_MESSAGE_MAX_BYTES: usize = 64 << 10;
/// The limit for `Trust`. It is small, because these callers may not be authenticated yet.
const TRUST_MESSAGE_MAX_BYTES: usize = 16 << 10;
/// The limit for `Logins`: enough to restore all logins of a cluster, each with the longest name and prefix.
const LOGINS_MESSAGE_MAX_BYTES: usize = 4 << 20;
/// The methods that hold a large message until it is committed, and therefore wait for the memory budget.
/// Uploads have permits of their own.
const LARGE_METHODS: [(&str, usize); 3] = [
    ("/rustykv.v1.Keys/Transact", TRANSACTION_MESSAGE_MAX_BYTES),
    ("/rustykv.v1.Backup/RestoreKeys", CLIENT_MESSAGE_MAX_BYTES),
    ("/rustykv.v1.Logins/RestoreLogins", LOGINS_MESSAGE_MAX_BYTES),
];
/// Total size of a request's header names and values.
const HEADER_LIST_MAX_BYTES: u32 = 16 << 10;
/// HTTP/2 frame size in both directions. Large frames make file transfers cheaper.
const FRAME_MAX_BYTES: u32 = 64 << 10;
/// The most streams that a caller may open and reset before the server has handled them. One more ends the
/// connection, with the error "enhance your calm".
const RESETS_PENDING_MAX: usize = 20;
/// The most streams of one connection that the server resets because of the caller's errors. One more ends
/// the connection as well.
const ERROR_RESETS_MAX: usize = 128;
/// The flow-control window of a stream. It limits the memory for bytes that the node has not read yet.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;
const _: () = assert!(FRAME_MAX_BYTES + STREAM_WINDOW_BYTES <= UNREAD_MAX_BYTES);
/// The flow-control window of a connection. Requests that wait for memory must not be able to fill it, or the
/// requests that hold the memory could never finish arriving.
const CONNECTION_WINDOW_BYTES: u32 = SHARE_WAITING_MAX_BYTES + (1 << 20);
/// A connection of this age accepts no new streams, while open streams continue. Its caller reconnects and is
/// checked against the current rules.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(3_600);

/// Lets a service accept requests of up to this size, plain or with gzip. The limit also holds after
/// decompression. This is a macro because the generated servers share no trait for these methods.
macro_rules! accepting {
    ($service:expr, $max_bytes:expr) => {
        $service.max_decoding_message_size($max_bytes).accept_compressed(CompressionEncoding::Gzip)
    };
}

/// Serves all gRPC services on `connections` until the node stops.
pub async fn serve(
    node: Arc<Node>,
    state: ServiceState,
    monitor: Arc<Monitor>,
    connections: ReceiverStream<io::Result<Connection>>,
) {
    let (health, health_service) = tonic_health::server::health_reporter();
    let health_task = tokio::spawn(report_health(node.clone(), health));

    // Existing tools use either version of the reflection protocol.
    let reflection_v1 = reflection().build_v1().expect("our own descriptors are sound");
    let reflection_v1alpha = reflection().build_v1alpha().expect("our own descriptors are sound");

    let services = Services::new(node.clone(), state, monitor);
    let raft = RaftServer::new(RaftService::new(node.clone()))
        .max_decoding_message_size(PEER_MESSAGE_MAX_BYTES)
        .max_encoding_message_size(PEER_MESSAGE_MAX_BYTES);
    let router = Router::default()
        .add_service(accepting!(KvServer::new(services.clone()), CLIENT_MESSAGE_MAX_BYTES))
        .add_service(raft)
        .add_service(accepting!(AdminServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(AlertsServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(NotificationsServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(ObjectsServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(CamerasServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(TrashServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(MirrorsServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(SettingsServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(PageServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(KeysServer::new(services.clone()), TRANSACTION_MESSAGE_MAX_BYTES))
        .add_service(accepting!(LocksServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(BackupServer::new(services.clone()), CLIENT_MESSAGE_MAX_BYTES))
        .add_service(accepting!(ScrubServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(TrustServer::new(services.clone()), TRUST_MESSAGE_MAX_BYTES))
        .add_service(accepting!(LoginsServer::new(services.clone()), LOGINS_MESSAGE_MAX_BYTES))
        .add_service(accepting!(UploadsServer::new(services.clone()), ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(health_service, ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(reflection_v1, ADMIN_MESSAGE_MAX_BYTES))
        .add_service(accepting!(reflection_v1alpha, ADMIN_MESSAGE_MAX_BYTES));

    let streams_max = node.config().limits.streams_per_connection;
    let result = server_with_limits(streams_max, CONNECTION_AGE_MAX)
        .layer(RequestChecksLayer::new(&LARGE_METHODS))
        .serve_with_incoming_shutdown(router, connections, node.stopped())
        .await;

    health_task.abort();
    if let Err(error) = result {
        log::error!(error:%; "the server ended");
    }
}

/// Configures the reflection service, which describes our services to tools such as grpcurl.
fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

/// Returns a server builder with the HTTP/2 limits that apply to each connection.
fn server_with_limits(streams_max: u32, max_age: Duration) -> Server {
    Server::builder()
        .max_concurrent_streams(Some(streams_max))
        .max_frame_size(Some(FRAME_MAX_BYTES))
        .http2_max_header_list_size(Some(HEADER_LIST_MAX_BYTES))
        .http2_max_pending_accept_reset_streams(Some(RESETS_PENDING_MAX))
        .http2_max_local_error_reset_streams(Some(ERROR_RESETS_MAX))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .max_connection_age(max_age)
}

/// Reports the service `Kv` as healthy while a leader is known. The process as a whole counts as healthy as
/// soon as it listens.
async fn report_health(node: Arc<Node>, health: HealthReporter) {
    health.set_not_serving::<KvServer<Services>>().await;

    let mut formed = node.formed();
    if formed.wait_for(|formed| *formed).await.is_err() {
        return;
    }
    let Some(member) = node.member() else { return };

    let mut statuses = member.engine.watch();
    let mut is_serving = false;
    loop {
        let has_leader = statuses.borrow_and_update().leader.is_some();
        if has_leader != is_serving {
            is_serving = has_leader;
            if is_serving {
                health.set_serving::<KvServer<Services>>().await;
            } else {
                health.set_not_serving::<KvServer<Services>>().await;
            }
        }

        if statuses.changed().await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{net::SocketAddr, sync::Arc};

    use tokio::{
        net::TcpListener,
        sync::Semaphore,
        time::{Instant, sleep},
    };
    use tokio_stream::{StreamExt as _, wrappers::TcpListenerStream};
    use tonic::{Code, transport::Endpoint};
    use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

    use super::*;

    /// Starts a server whose connections last for `max_age`. Returns its address, and a semaphore that gains
    /// a permit for each connection.
    async fn spawn_server(max_age: Duration) -> (SocketAddr, Arc<Semaphore>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let connection_count = Arc::new(Semaphore::new(0));
        let count = connection_count.clone();
        let connections = TcpListenerStream::new(listener).map(move |socket| {
            count.add_permits(1);
            socket
        });

        let (_, health) = tonic_health::server::health_reporter();
        tokio::spawn(server_with_limits(4, max_age).add_service(health).serve_with_incoming(connections));
        (address, connection_count)
    }

    /// Sends a request, and repeats it if the connection ended just then: the error then says that the
    /// request was not sent. The repetition may fail only if it was so slow that its connection grew old too.
    async fn send<T>(max_age: Duration, mut request: impl AsyncFnMut() -> Result<T, tonic::Status>) -> T {
        for attempt in 0..20 {
            let sent_at = Instant::now();
            let error = match request().await {
                Ok(response) => return response,
                Err(error) => error,
            };
            assert!(matches!(error.code(), Code::Cancelled | Code::Unavailable), "{error:?}");
            assert!(attempt == 0 || sent_at.elapsed() >= max_age, "the new connection failed: {error:?}");
        }
        panic!("no new connection replaces the old one");
    }

    #[tokio::test]
    async fn tools_find_every_service_by_its_name() {
        use tonic_reflection::pb::v1::{
            ServerReflectionRequest, server_reflection_client::ServerReflectionClient,
            server_reflection_request::MessageRequest, server_reflection_response::MessageResponse,
        };

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = Server::builder().add_service(reflection().build_v1().unwrap());
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let channel = Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
        let mut client = ServerReflectionClient::new(channel);

        for service in [
            "rustykv.v1.Kv",
            "rustykv.v1.Admin",
            "rustykv.v1.Alerts",
            "rustykv.v1.Notifications",
            "rustykv.v1.Objects",
            "rustykv.v1.Cameras",
            "rustykv.v1.Trash",
            "rustykv.v1.Mirrors",
            "rustykv.v1.Settings",
            "rustykv.v1.Page",
            "rustykv.v1.Keys",
            "rustykv.v1.Locks",
            "rustykv.v1.Backup",
            "rustykv.v1.Scrub",
            "rustykv.v1.Trust",
            "rustykv.v1.Logins",
            "rustykv.v1.Uploads",
            "rustykv.v1.Raft",
            "grpc.health.v1.Health",
        ] {
            let question = MessageRequest::FileContainingSymbol(service.into());
            let question = ServerReflectionRequest { host: String::new(), message_request: Some(question) };
            let mut answers =
                client.server_reflection_info(tokio_stream::iter([question])).await.unwrap().into_inner();
            let answer = answers.message().await.unwrap().unwrap().message_response;
            assert!(
                matches!(answer, Some(MessageResponse::FileDescriptorResponse(_))),
                "{service}: {answer:?}"
            );
        }
    }

    #[tokio::test]
    async fn old_connection_is_replaced_and_its_streams_continue() {
        let age = Duration::from_millis(200);
        let (address, connection_count) = spawn_server(age).await;
        let channel = Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
        let mut client = HealthClient::new(channel);
        let mut watch =
            send(age, async || client.watch(HealthCheckRequest::default()).await).await.into_inner();
        assert!(watch.message().await.unwrap().is_some());

        let started_at = Instant::now();
        while started_at.elapsed() < age * 6 || connection_count.available_permits() < 3 {
            assert!(
                started_at.elapsed() < Duration::from_secs(60),
                "{} connections",
                connection_count.available_permits()
            );
            send(age, async || client.check(HealthCheckRequest::default()).await).await;
            sleep(Duration::from_millis(5)).await;
        }

        let quiet = tokio::time::timeout(age, watch.message()).await;
        assert!(quiet.is_err(), "the open stream was cut: {quiet:?}");
    }
}
