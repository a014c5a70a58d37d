//! End-to-end tests, in one module for each stage of `cargo xtask test` or a part of one. They are a single
//! program, because compiling the client separately for each module would take longer than most of the tests.

mod alerts;
mod ansible;
mod ansible_boards;
mod ansible_check;
mod ansible_disks;
mod ansible_upgrade;
mod arm64;
mod board;
mod cluster;
mod container;
mod http;
mod install;
mod keys;
mod lan;
mod package;
mod pictures;
mod power;
mod robustness;
mod stale_reads;
