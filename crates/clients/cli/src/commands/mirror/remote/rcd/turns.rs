//! Limits how many requests a session makes at once, because each concurrent request needs a login of its own.
//!
//! A request holds a *turn* while it runs. Only a large transfer runs without one, so that it delays no new
//! picture.
//!
//! - SFTP has one turn, because firewalls limit its logins: `ufw limit ssh` allows five in 30 seconds, for
//!   all boards of a house. A disk has one too. A file above 1 MiB is large there, and so gets a second
//!   connection.
//! - FTP and SMB have several, because a file takes dozens of round trips there. A server that limits its
//!   connections loses a turn with each one that it refuses. A file above 12 MiB is large there.

use std::cell::Cell;

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::commands::mirror::{machine::STAGED_MAX_BYTES, remote::common::config::FileServer};

/// How many files of a batch are in transit at once by FTP and SMB. This is rclone's own default.
const PARALLEL_FILES: usize = 4;
/// The largest transfer that holds the only turn of SFTP or a disk.
const EXCLUSIVE_MAX_BYTES: u64 = 1 << 20;

pub type Turn<'a> = SemaphorePermit<'a>;

pub struct Turns {
    free: Semaphore,
    /// How many turns exist now, whether free or held.
    count: Cell<usize>,
    initial_count: usize,
    /// The largest transfer that holds its turn.
    held_max_bytes: u64,
}

impl Turns {
    /// Returns the turns for a file server, or with `None` for a disk.
    pub fn new(server: Option<FileServer>) -> Turns {
        let (count, held_max_bytes) = match server {
            // The backlog leaves the extra turn to new pictures.
            Some(FileServer::Ftp | FileServer::Smb) => (PARALLEL_FILES + 1, STAGED_MAX_BYTES),
            Some(FileServer::Sftp) | None => (1, EXCLUSIVE_MAX_BYTES),
        };
        Turns { free: Semaphore::new(count), count: count.into(), initial_count: count, held_max_bytes }
    }

    /// Returns how many files of one batch should be in transit at once.
    pub fn files_at_once(&self) -> usize {
        self.count.get().min(PARALLEL_FILES)
    }

    /// Returns whether only one turn exists.
    pub fn is_single(&self) -> bool {
        self.count.get() == 1
    }

    /// Waits for a turn. A large transfer waits too, but gets `None`.
    pub async fn take(&self, transfer_bytes: u64) -> Option<Turn<'_>> {
        let turn = self.next_free().await;
        (transfer_bytes <= self.held_max_bytes).then_some(turn)
    }

    /// Removes the turn of a request whose connection was refused, or any turn if the request held none.
    /// The last turn stays.
    pub async fn remove(&self, turn: Option<Turn<'_>>) {
        let turn = match turn {
            Some(turn) => turn,
            None => self.next_free().await,
        };
        if !self.is_single() {
            turn.forget();
            self.count.update(|count| count - 1);
        }
    }

    /// Brings back all turns that were removed.
    pub fn restore(&self) {
        self.free.add_permits(self.initial_count - self.count.replace(self.initial_count));
    }

    async fn next_free(&self) -> Turn<'_> {
        self.free.acquire().await.expect("the semaphore is never closed")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// Returns how many small requests can begin without waiting.
    fn concurrent_requests(turns: &Turns) -> usize {
        let held: Vec<_> = std::iter::from_fn(|| turns.take(0).now_or_never()).collect();
        held.len()
    }

    #[test]
    fn only_ftp_and_smb_make_several_requests_at_once() {
        let servers = [None, Some(FileServer::Sftp), Some(FileServer::Ftp), Some(FileServer::Smb)];
        assert_eq!(servers.map(|server| concurrent_requests(&Turns::new(server))), [1, 1, 5, 5]);
    }

    #[tokio::test]
    async fn refused_connections_remove_all_turns_but_one() {
        let turns = Turns::new(Some(FileServer::Ftp));
        turns.remove(turns.take(u64::MAX).await).await;
        assert_eq!(concurrent_requests(&turns), 4);
        for _ in 0..5 {
            turns.remove(turns.take(0).await).await;
        }
        assert_eq!(concurrent_requests(&turns), 1);

        turns.restore();
        assert_eq!(concurrent_requests(&turns), 5);
    }
}
