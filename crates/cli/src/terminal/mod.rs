//! Terminal output and prompts.

pub mod ask;
pub mod bar;
pub mod console;
pub mod escape;
pub mod files_bar;
pub mod fit;
pub mod qr;
pub mod quote;
pub mod slow;
pub mod spinner;
pub mod text;
