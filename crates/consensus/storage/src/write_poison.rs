//! Refuses all writes after the first failure.
//!
//! After a failed write or sync it is unknown what is on the disk: the kernel may have dropped the dirty
//! pages and report success the next time. So a store that has failed once refuses every later write until
//! the process has ended and a new one has recovered.

use std::sync::OnceLock;

use crate::Error;

/// Remembers the message of a store's first failed write, and fails all later writes with it.
#[derive(Debug, Default)]
pub struct WritePoison(OnceLock<String>);

impl WritePoison {
    /// Returns an error if any write has failed.
    pub fn check(&self) -> Result<(), Error> {
        match self.0.get() {
            None => Ok(()),
            Some(first) => {
                Err(Error::Engine { what: "refused after an earlier failure", message: first.clone() })
            }
        }
    }

    /// Runs a write unless an earlier one failed, and records its failure.
    pub fn run<T>(&self, write: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        self.check()?;
        write().inspect_err(|error| {
            let _ = self.0.set(error.to_string());
        })
    }
}
