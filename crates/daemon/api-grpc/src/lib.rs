//! A node's gRPC server: the port that clients and peers share, and the local socket.
//!
//! - `listener`: connections, TLS, and the limits that apply before a service sees a request;
//! - `server`: the HTTP/2 server with all services, including the node's own service for its peers;
//! - `router`: hands each request to its service;
//! - `services`: the services for clients.

pub mod listener;
mod router;
mod server;
mod services;

pub use server::serve;
