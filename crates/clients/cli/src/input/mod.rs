//! What the user gives to every command.
//!
//! - `args`: the arguments that several commands share;
//! - `settings`: the global options, merged with the environment and the user's file;
//! - `encoding`: decodes text files as editors save them.

pub mod args;
pub mod encoding;
pub mod settings;
