//! Communication with the service manager (systemd).
//!
//! - READY is sent once the storage is open and the listeners are bound. It never waits for a quorum: boards that
//!   wait for each other to be up would wait forever.
//! - STATUS is one line for the owner of the board: what the node is doing, and what it needs from a person, if
//!   anything ([`Phase`]).
//! - The watchdog is fed only while the engine's thread, the thread that syncs the log and the runtime all make
//!   progress (`StallDetector`). The runtime proves its progress by feeding the watchdog.
//! - A startup that takes long asks for more time, up to a limit. This happens after a power cut on a slow card,
//!   or while a connection occupies the port. The repair of a database has no limit while its copy arrives.
//! - An idle node sends nothing but watchdog pings.
//!
//! Without a service manager nothing is sent, but a stalled thread is still logged.
//!
//! The threads that apply, read or flush are not watched. They may take long, and no vote or acknowledgement
//! waits for them.

mod opening;
mod phase;
mod stall;
mod watch;

pub use opening::{with_extended_timeout, with_extended_timeout_while_receiving};
pub use phase::Phase;
pub use watch::watch;

use sd_notify::NotifyState;

/// Reports the phase, together with the state if that changes. Errors are ignored: a service manager that
/// cannot be reached finds out by itself.
pub fn notify(phase: &Phase, state: Option<NotifyState<'_>>) {
    let status = phase.to_string();
    let states: Vec<_> = state.into_iter().chain([NotifyState::Status(&status)]).collect();
    let _ = sd_notify::notify(&states);
}

/// Reports that the configuration is being reloaded, which lasts until the next READY.
pub fn reloading() {
    // Since version 253, systemd uses the time to identify which request this answers.
    let _ =
        NotifyState::monotonic_usec_now().and_then(|now| sd_notify::notify(&[NotifyState::Reloading, now]));
}

/// Reports that the new configuration is in effect, as far as that is possible.
pub fn reloaded() {
    let _ = sd_notify::notify(&[NotifyState::Ready]);
}
