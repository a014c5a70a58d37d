//! Terminal output and prompts.

pub mod backup_progress;
pub mod bar;
pub mod console;
pub mod files_bar;
pub mod fit;
pub mod program;
pub mod prompt;
pub mod qr;
pub mod spinner;
pub mod stall_notice;
pub mod stdout;

pub use transfer::{escape, quote, text};
