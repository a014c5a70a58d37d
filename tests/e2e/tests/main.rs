//! End-to-end tests, in one module for each feature. They are a single
//! program, because compiling the client separately for each module would take longer than most of the tests.

mod alerts;
mod backup;
mod cluster;
mod commands;
mod ftp;
mod http;
mod keys;
mod lan;
mod manual;
mod mirror;
mod page;
mod pictures;
mod power;
mod python;
mod repair;
mod retention;
mod robustness;
mod stale_reads;
mod system;
