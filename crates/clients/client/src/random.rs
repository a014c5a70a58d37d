//! Random numbers for jitter and temporary file names. Not for secrets.

/// Returns a random number, or a constant if the system has no randomness. Clients then back off in step, and
/// creating a temporary file may fail.
pub fn random() -> u32 {
    getrandom::u32().unwrap_or(u32::MAX / 2)
}
