//! The frozen copy of the state that this node offers to its peers.

use std::sync::{Arc, Mutex, PoisonError};

use raft::LogId;
use storage::{Error, StateStore};

/// Holds one copy. A newer copy replaces it, and it is dropped when no peer needs it any more.
#[derive(Default)]
pub struct OfferedSnapshot(Mutex<Option<(LogId, Arc<dyn StateStore>)>>);

impl OfferedSnapshot {
    /// Offers `copy` and returns its position, which is read from the copy itself.
    pub fn put(&self, copy: Arc<dyn StateStore>) -> Result<LogId, Error> {
        let mark = copy.applied()?;
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((mark, copy));
        Ok(mark)
    }

    /// Returns the offered copy, if it is at exactly the position `mark`.
    pub fn get(&self, mark: LogId) -> Option<Arc<dyn StateStore>> {
        let held = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        held.as_ref().filter(|(at, _)| *at == mark).map(|(_, copy)| copy.clone())
    }

    /// The position of the copy that is offered now.
    pub fn mark(&self) -> Option<LogId> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).as_ref().map(|(mark, _)| *mark)
    }

    /// Withdraws the copy. Transfers that are reading it can still finish. Its files are removed when the last
    /// reference is dropped.
    pub fn take(&self) -> Option<Arc<dyn StateStore>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take().map(|(_, copy)| copy)
    }
}
