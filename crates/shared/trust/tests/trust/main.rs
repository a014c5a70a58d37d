//! Tests the trust between members of a cluster from outside, with real handshakes in memory, by peers that
//! must be accepted and by peers that must be refused.

mod admission;
mod authorities;
mod handshakes;
mod mutations;
mod subjects;
mod support;
