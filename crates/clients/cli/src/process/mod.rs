//! How the process ends: termination signals (`interrupt`), stopping the runtime (`shutdown`), and exit codes
//! (`exit`).

pub mod exit;
pub mod interrupt;
pub mod shutdown;
