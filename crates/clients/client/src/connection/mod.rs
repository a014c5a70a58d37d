//! Connections to the nodes, and retries of requests across them.
//!
//! Three pure values decide: `routes` which address to try, `liveness` when to leave a connection, and
//! `time_limit` when a request fails.
//!
//! A request's `retry` loop gets a `node` from the `pool`, which opens it by `dialing` and a `handshake`. Each
//! `attempt` at that node watches the connection, and starts an `inquiry` with a `ping` if it goes silent.
//! A transfer may wait out `dropouts`.
//!
//! The `simulation` runs all this under a paused clock, in place of the real `network`.

pub mod active_login;
pub mod attempt;
pub mod backoff;
pub mod calls;
pub mod dialing;
pub mod dropouts;
mod handshake;
mod inquiry;
pub mod liveness;
pub mod network;
pub mod node;
pub mod ping;
mod planted;
pub mod pool;
pub mod retry;
pub mod routes;
pub mod sessions;
#[cfg(test)]
mod simulation;
pub mod survey;
pub mod time_limit;
