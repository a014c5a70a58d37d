//! Connects a node to its storage engine and its protocols.

use std::{io, net::SocketAddr, sync::Arc};

use alerts::Monitor;
use api_grpc::listener;
use config::Config;
use node::startup::{PreparedNode, RunningNode};
use storage::{SpaceMonitor, StateGenerations};
use storage_rocks::{RocksGenerations, RocksTuning};
use tokio::net::TcpListener;

/// Returns the RocksDB backend for the state databases (generations) in the configured data directory.
pub fn rocks_generations(config: &Config) -> Arc<dyn StateGenerations> {
    let storage = &config.storage;
    // Below the low mark a node still applies its leader's entries. So the only free space that compactions
    // can count on is the floor, below which all entries are refused.
    let space = SpaceMonitor::new(&config.data_dir, storage.low_mark_bytes).read();
    let spare_bytes = space.map_or(0, |space| space.floor_bytes);

    let tuning = RocksTuning::new(storage.write_buffer_bytes, storage.block_cache_bytes, spare_bytes);
    Arc::new(RocksGenerations::new(&config.data_dir, tuning))
}

/// Starts the node with gRPC on `listeners` and its local socket, and with HTTP and FTP where they are
/// configured. Also returns the address of the first listener; `listeners` must not be empty.
pub fn start(prepared: PreparedNode, listeners: Vec<TcpListener>) -> io::Result<(RunningNode, SocketAddr)> {
    let node = prepared.node().clone();
    let listen = listeners[0].local_addr()?;

    // The node also runs without its local socket.
    let socket = &node.config().socket;
    let local_listener = listener::bind_local(socket)
        .inspect_err(
            |error| log::warn!(path:% = socket.display(), error:%; "cannot listen on the local socket"),
        )
        .ok();

    let service_state = prepared.service_state();
    let mut running = prepared.start(listen);

    let monitor = Monitor::new(node.clone());
    tokio::spawn(monitor.clone().run());
    tokio::spawn(alerts::notify::run(node.clone(), monitor.clone()));

    running.serve(api_grpc::serve(
        node.clone(),
        service_state,
        monitor.clone(),
        listener::open(node.clone(), listeners, local_listener),
    ));

    let store = store::Store::new(node.clone());
    running.serve(api_http::serve(store.clone(), monitor));

    // These three talk to the address service. The reports end before the protocols stop, so that the shared
    // address moves away while this node still serves.
    running.serve(crate::failover::assignment::serve(node.clone()));
    running.serve(crate::failover::members::serve(node.clone()));
    running.serve_until_leaving(crate::failover::report::serve(node));

    running.serve(api_ftp::serve(store));
    Ok((running, listen))
}
