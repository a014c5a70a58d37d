//! Scripted tests of one member, message by message: what it receives, what its disk does, and what it must
//! then send.
//!
//! Each file covers one part of the protocol. [`member::Member`] runs the member under test. Nothing happens
//! except what the script says, so each test reproduces one interleaving that a running cluster meets once in
//! a million times.

mod append;
mod commit;
mod disk;
mod disk_space;
mod election;
mod flow;
mod idle;
mod member;
mod membership;
mod reads;
mod reports;
mod snapshots;
mod transfer;
