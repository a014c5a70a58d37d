//! Connections to the nodes, and retries of requests across them.
//!
//! Three pure values decide: `routes` which address to try, `liveness` when to leave a connection, and
//! `time_limit` when a request fails.
//!
//! A request's `retry` loop gets a `node` from the `pool`, which opens it by `dialing` and a `handshake`. Each
//! `attempt` at that node watches the connection, and starts an `inquiry` if it goes silent.

pub mod active_login;
pub mod attempt;
pub mod backoff;
pub mod calls;
pub mod dialing;
mod handshake;
mod inquiry;
pub mod liveness;
pub mod node;
pub mod pool;
pub mod retry;
pub mod routes;
pub mod sessions;
pub mod survey;
pub mod time_limit;
