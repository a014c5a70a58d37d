//! A state on a failing disk, for the tests of the tasks that read all records.

use raft::LogId;
use storage::{Error, JoinKeyFn, Pair, Scan, StateStore, Write};

/// A state in which every operation fails.
pub struct UnreadableState;

fn failure<T>() -> Result<T, Error> {
    Err(Error::Engine { what: "cannot read", message: "input/output error".into() })
}

impl StateStore for UnreadableState {
    fn applied(&self) -> Result<LogId, Error> {
        failure()
    }

    fn applied_durable(&self) -> Result<LogId, Error> {
        failure()
    }

    fn with_value(&self, _: &[u8], _: &mut dyn FnMut(&[u8])) -> Result<(), Error> {
        failure()
    }

    fn scan_joined(&self, _: &Scan, _: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error> {
        failure()
    }

    fn scan_reverse(&self, _: &Scan) -> Result<Vec<Pair>, Error> {
        failure()
    }

    fn write(&self, _: &[Write], _: LogId) -> Result<(), Error> {
        failure()
    }

    fn flush(&self) -> Result<(), Error> {
        failure()
    }

    fn check(&self) -> Result<(), Error> {
        failure()
    }
}
