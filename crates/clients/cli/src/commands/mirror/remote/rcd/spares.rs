//! Decides when a session closes its *spare* connections: those beyond the first. Pure: the time comes in as
//! an argument.
//!
//! rclone opens a connection for each concurrent request, and then uses them all in rotation, so one picture
//! a minute keeps them open. A server that limits its connections then refuses the house's other mirrors.
//! So over FTP and SMB, the spare ones are closed once a single connection has been enough for 10 seconds.
//! They stay open while a file is in transit, because only the end of the daemon closes them.

use std::{cell::Cell, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::commands::mirror::remote::common::config::FileServer;

/// How long spare connections stay after requests last ran at once. This outlasts the pauses within a backlog.
const SPARE_TIMEOUT: Duration = Duration::from_secs(10);

/// Tracks when the requests of one daemon last overlapped.
pub struct SpareConnections {
    /// False for SFTP, whose logins are scarcer than its connections, and for a disk.
    is_enabled: bool,
    /// Each running request holds a clone, so that a cancelled one stops counting.
    running: Arc<()>,
    last_overlap_at: Cell<Option<Instant>>,
}

pub struct RunningRequest {
    _count: Arc<()>,
}

impl SpareConnections {
    /// `server` is `None` for a disk.
    pub fn new(server: Option<FileServer>) -> SpareConnections {
        SpareConnections {
            is_enabled: matches!(server, Some(FileServer::Ftp | FileServer::Smb)),
            running: Arc::default(),
            last_overlap_at: None.into(),
        }
    }

    pub fn begin_request(&self) -> RunningRequest {
        RunningRequest { _count: self.running.clone() }
    }

    pub fn end_request(&self, request: RunningRequest, now: Instant) {
        drop(request);
        if self.is_enabled && self.has_running_request() {
            self.last_overlap_at.set(Some(now));
        }
    }

    pub fn has_running_request(&self) -> bool {
        Arc::strong_count(&self.running) > 1
    }

    /// Returns when the spare connections are to be closed; `None` if there are none.
    pub fn close_at(&self) -> Option<Instant> {
        self.last_overlap_at.get().map(|time| time + SPARE_TIMEOUT)
    }

    /// Starts over for a new daemon.
    pub fn reset(&self) {
        self.last_overlap_at.set(None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overlap(spares: &SpareConnections, now: Instant) {
        let requests = [spares.begin_request(), spares.begin_request()];
        requests.into_iter().for_each(|request| spares.end_request(request, now));
    }

    #[test]
    fn only_overlapping_requests_keep_spare_connections() {
        let spares = SpareConnections::new(Some(FileServer::Ftp));
        let start = Instant::now();
        let cancelled = spares.begin_request();
        drop(cancelled);
        spares.end_request(spares.begin_request(), start);
        assert_eq!(spares.close_at(), None);

        overlap(&spares, start);
        spares.end_request(spares.begin_request(), start + SPARE_TIMEOUT / 2);
        assert_eq!(spares.close_at(), Some(start + SPARE_TIMEOUT));

        overlap(&spares, start + SPARE_TIMEOUT);
        assert_eq!(spares.close_at(), Some(start + 2 * SPARE_TIMEOUT));
    }

    #[test]
    fn sftp_and_disks_keep_their_daemon() {
        let servers = [None, Some(FileServer::Sftp), Some(FileServer::Ftp), Some(FileServer::Smb)];
        let closes = servers.map(|server| {
            let spares = SpareConnections::new(server);
            overlap(&spares, Instant::now());
            spares.close_at().is_some()
        });
        assert_eq!(closes, [false, false, true, true]);
    }
}
