//! The process of a node: its runtime, its signals and its exit code.
//!
//! It opens the data directory and the sockets, and then reports READY without waiting for a quorum.

use std::{io::IsTerminal as _, process::ExitCode, time::Duration};

use api_grpc::listener;
use config::{Config, Listen, Request};
use node::{
    fatal::abort_on_panic,
    monitoring::{
        events,
        systemd::{self, Phase},
    },
    startup::PreparedNode,
};
use tokio::signal::unix::{SignalKind, signal};

use super::{
    allocator, descriptors,
    exit::{exit, restart},
    logging,
    reload::Reloader,
};
use crate::wiring;

/// The most threads for blocking file work. None waits for the network. But a slow card may keep one waiting for
/// each of 64 uploads and for 16 pushes of each peer, and reads must still find one.
const BLOCKING_THREADS_MAX: usize = 192;
/// How long the exit waits for blocking work that is still running.
const EXIT_GRACE: Duration = Duration::from_millis(200);
const EXIT_FAILURE: u8 = 1;

/// Runs the node until a signal stops it or it fails, and ends the process. Returns only if the runtime
/// cannot be built. `config` was loaded from `request`, which is kept for reloads.
pub fn run(config: Config, request: Request) -> ExitCode {
    abort_on_panic();
    allocator::limit_arenas();

    let runtime = allocator::mark_blocking_pool(&mut tokio::runtime::Builder::new_multi_thread())
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            log::error!(error:%; "cannot start");
            return ExitCode::FAILURE;
        }
    };

    runtime.spawn(allocator::return_unused_memory());
    let result = runtime.block_on(serve(config, request));
    runtime.shutdown_timeout(EXIT_GRACE);
    match result {
        Ok(()) => exit(0),
        Err(reason) => {
            log::error!(message_id = events::CANNOT_START; "{reason}");
            exit(EXIT_FAILURE)
        }
    }
}

/// Starts the node, and handles signals until one stops it. An error means that the node could not start; a
/// later failure ends the process at once.
async fn serve(config: Config, request: Request) -> Result<(), String> {
    let port = config.port;
    // FTP's sockets always count, because the cluster may turn FTP on at any time.
    let connections = config.limits.connections
        + config.network.http.map_or(0, |_| api_http::CONNECTIONS_MAX)
        + api_ftp::SOCKETS_MAX;
    log::info!(version = env!("CARGO_PKG_VERSION"), port, data_dir:% = config.data_dir.display(); "starting");
    if let Some(descriptors) = descriptors::raise(connections) {
        log::warn!(
            descriptors, connections;
            "the open file limit is too low for the connections of gRPC, HTTP and FTP; raise LimitNOFILE or lower max_connections"
        );
    }

    let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| error.to_string())?;
    let mut terminate = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
    let mut hangup = signal(SignalKind::hangup()).map_err(|error| error.to_string())?;
    let mut reloader = Reloader::new(request, config.clone());

    let (prepared, listeners) = tokio::select! {
        opened = open(config) => opened?,
        // Stopping here is as safe as a power cut.
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    };

    let node = prepared.node().clone();
    let (mut running, listen) = wiring::start(prepared, listeners).map_err(|error| error.to_string())?;
    log::info!(listen:% = listen, node:% = node.id(), name:% = node.config().node_name; "listening");
    running.report_ready();

    loop {
        tokio::select! {
            _ = interrupt.recv() => break log::info!("interrupted; stopping"),
            _ = terminate.recv() => break log::info!("received SIGTERM; stopping"),
            _ = hangup.recv() => {
                // SIGHUP asks a service to reload, but tells a program in a terminal to end.
                if std::io::stdin().is_terminal() {
                    break log::info!("the terminal is gone; stopping");
                }
                systemd::reloading();
                reloader.reload(&node).await;
                systemd::reloaded();
            }
            () = node.restart_requested() => {
                let error = restart();
                // A service manager starts the node again after a failure.
                log::error!(message_id = events::FAILED, error:%; "cannot restart; start the node again");
                exit(EXIT_FAILURE)
            }
            reason = running.failure() => {
                log::error!(message_id = events::FAILED; "{reason}");
                exit(EXIT_FAILURE)
            }
        }
    }

    running.stop().await;
    Ok(())
}

/// Opens the data directory and binds the port.
async fn open(config: Config) -> Result<(PreparedNode, Vec<tokio::net::TcpListener>), String> {
    let port = config.port;
    let prepared = PreparedNode::open(config, wiring::rocks_generations).await?;
    let node = prepared.node();
    logging::set_node(node.id());

    if node.tls().current().is_none() && node.listen() == Listen::Any {
        log::warn!(
            message_id = events::OPEN_TO_ALL;
            "insecure: whoever reaches this node may read and change everything; no encryption, no authentication"
        );
    }

    let bound =
        systemd::with_extended_timeout(Phase::Port(port), listener::bind_with_retry(node.listen(), port))
            .await;
    let listeners = bound.map_err(|error| {
        format!(
            "cannot listen on port {port}: {error}; is another node running there? Choose another with --port"
        )
    })?;
    Ok((prepared, listeners))
}
