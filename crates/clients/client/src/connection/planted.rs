//! Deliberate bugs, which prove that the simulation would find them. Only tests can plant one.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A write gets a new serial number for each attempt.
    NewSerialOnRetry,
    /// A new round forgets that an earlier attempt may have been executed.
    DoubtForgotten,
    /// A hard time limit is a thousand times too short.
    HardLimitInWrongUnit,
    /// Progress does not start a stall limit anew.
    ProgressIgnored,
}

#[cfg(test)]
thread_local! {
    /// The bug that is active on this thread, if any.
    pub static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

#[cfg(not(test))]
pub const fn is_planted(_: Bug) -> bool {
    false
}
