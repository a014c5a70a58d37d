//! Errors of mDNS, each with the interfaces that were tried. The caller adds the advice on what to use
//! instead: `--addr` for a client, `--peers` for a node.

use std::io;
use std::time::Duration;

/// An error of discovery. None of them affects data, because nodes can always be named by address instead.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("mDNS cannot use UDP port 5353: {source} (interfaces tried: {interfaces})")]
    Port { interfaces: String, source: io::Error },
    #[error("mDNS failed: {reason} (interfaces tried: {interfaces})")]
    Engine { interfaces: String, reason: String },
    #[error("no node was seen by mDNS within {:.1} s (interfaces tried: \
             {interfaces})", .waited.as_secs_f32())]
    Silence { interfaces: String, waited: Duration },
}
