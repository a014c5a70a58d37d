//! Checks whether the requests and answers of clients are linearizable, with one register per key.
//!
//! The answer is exact. The result is [`Verdict::Ok`] only if there is an order of all operations in which
//! each takes effect at one instant between its call and its return, and [`Verdict::Violation`] only if there
//! is none. A search that takes too long has no result and reports that; callers must treat it as a failure.
//!
//! An operation of unknown outcome stays open forever: it may take effect at any time after its call, or
//! never. An operation that is known not to have been executed is not part of the history.
//!
//! Properties that involve several keys are not checked: lists of keys, and the order of revisions of
//! different keys.

mod history;
mod register;
mod search;

pub use history::{Action, Call, Held, History, Operation, Reply, When};
pub use search::{STEPS_MAX, Verdict, check};
