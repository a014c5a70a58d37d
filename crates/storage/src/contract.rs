//! Tests of the guarantees that every engine gives, run on all engines.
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

/// Storage whose state survives the death of its process.
pub trait StateDisk: Sized {
    type State: StateStore;
    fn create() -> Self;
    fn state(&self) -> &Self::State;
    fn crash(&mut self);
    fn break_disk(&mut self);
}

/// Storage whose generations of a state survive the death of their process.
pub trait GenerationsDisk: Sized {
    type Generations: StateGenerations;
    fn create() -> Self;
    fn generations(&self) -> &Self::Generations;
    fn crash(&mut self);
}
