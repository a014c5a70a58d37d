//! `powertest`: finds out whether acknowledged writes get lost when the user unplugs boards.
//!
//! `run` writes and records each acknowledged write in a ledger, a file outside the cluster, which is synced
//! before the write counts. `verify` reads the keys of the ledger and checks them.
//!
//! What may be found under a key follows from how it is written:
//! - Each key has one writer with one write at a time. Its writes have [ids](write_id::WriteId) that
//!   only increase.
//! - Each write has the condition that the key is still as the writer knows it: as the last acknowledged
//!   write left it, or as a read found it after a write of unknown outcome. An attempt that was given up can
//!   therefore take effect late, but never after a later write that took effect.
//! - The key therefore holds the last acknowledged write, at the acknowledged revision, or a write with a larger
//!   id whose outcome is unknown. Anything else, or an absent key, is a loss or was caused by another
//!   program ([`check_key`](verdict::check_key)).
//!
//! By the same condition each write finds out whether the previous one is still there, so the next write does
//! not hide a loss. A key with a loss is left as it is, for `verify` and for finding the cause.
//!
//! Not included: deletes. An absent key has no revision, so a late attempt to create it could not be
//! distinguished from a delete that was lost.

mod args;
mod boards;
mod connect;
mod gaps;
mod json;
mod ledger;
mod read_key;
mod run;
mod verdict;
mod verify;
mod write_id;

pub use self::args::Powertest;
use crate::{input::settings::Settings, process::exit::Exit, terminal::console::Console};
use client::Error;

pub async fn run(command: Powertest, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Powertest::Run(args) => run::run(args, settings, console).await,
        Powertest::Verify(args) => verify::verify(args, settings, console).await,
    }
}
