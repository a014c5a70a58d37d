//! Tests of the replica and its state machine, on the in-memory stores.

mod commands;
mod objects;
mod requests;
mod scripts;
mod state;
mod trust;
