//! Contract tests: the guarantees that every storage engine must give, in memory or on a disk.
//!
//! The suites for states are public, so that an engine in another crate runs them too: it implements
//! [`StateDisk`] and [`GenerationsDisk`], and calls [`state_contract!`](crate::state_contract) and
//! [`generations_contract!`](crate::generations_contract).

pub mod generations;
#[cfg(test)]
pub(crate) mod log;
#[cfg(test)]
mod mem;
pub mod state;

use crate::{StateGenerations, StateStore};

/// Generates one `#[test]` for each function of a suite.
#[doc(hidden)]
#[macro_export]
macro_rules! contract_tests {
    ($suite:ident, $disk:ty: $($test:ident)*) => {
        $(#[test] fn $test() { $crate::contract::$suite::$test::<$disk>() })*
    };
}

/// A test fixture that holds a state, and can simulate a crash or a failing disk.
pub trait StateDisk: Sized {
    type State: StateStore;

    /// Creates a disk with an empty state.
    fn create() -> Self;

    fn state(&self) -> &Self::State;

    /// Simulates killing the process that holds the state, and starting another.
    fn crash(&mut self);

    /// Breaks the disk, so that flushing unflushed writes fails.
    fn break_disk(&mut self);
}

/// A test fixture that holds the generations of a state, and can simulate a crash.
pub trait GenerationsDisk: Sized {
    type Generations: StateGenerations;

    /// Creates an empty disk.
    fn create() -> Self;

    fn generations(&self) -> &Self::Generations;

    /// Simulates killing the process that holds the generations, and starting another.
    fn crash(&mut self);
}
