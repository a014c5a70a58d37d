//! The harness for end-to-end tests and benchmarks: clusters of real processes, whose nodes are killed,
//! stopped, run out of disk space, or are partitioned.
//!
//! What tests can rely on:
//! - Everything that a test started ends with it, whether it passes or panics.
//! - The logs and data of a failed test are kept, and their path is printed. Those of a passed test are
//!   removed.
//! - Traffic stays on loopback, or in networks that a test creates for itself. Ports are taken from below the
//!   range that the system uses for outgoing connections, so that the port of a killed node is still free
//!   when the node is restarted. A test that needs certain ports uses [`with_fixed_ports`].
//! - The user's settings and directories are neither read nor changed.
//!
//! An ordinary `cargo test` ignores the tests of this crate. The stages of `cargo xtask test` build the
//! binaries and run the tests. A test fails if it lacks a tool ([`required`], [`fetched`]) or a privilege
//! ([`require_root`]).

pub mod ansible;
pub mod attack;
pub mod browser;
pub mod calls;
pub mod cameras;
pub mod containers;
pub mod disk;
pub mod http2;
pub mod long_running;
pub mod photos;
pub mod power;
pub mod process;
pub mod web;

mod admission;
mod binaries;
mod card;
mod churn;
mod cluster;
mod command_line;
mod deadline;
mod emulator;
mod files;
mod kv;
mod lan;
mod load;
mod memory;
mod node;
mod noise;
mod output;
mod ports;
mod prerequisites;
mod raw;
mod sandbox;
mod scratch;
mod service_manager;
mod shim;
mod small_disk;
mod tls;
mod transactions;

pub use admission::{admit_request, connect_with, fake_identity};
pub use binaries::{binary, board_binary, control_server, dist_dir, packages, release_dir, target_dir};
pub use card::{Card, about_device, shut_down};
pub use churn::{Accepted, MemberChurn};
pub use cluster::{Cluster, Discovery, is_changing};
pub use command_line::{client, client_command, client_ok, token_in};
pub use deadline::{eventually, within};
pub use emulator::{Emulator, libraries};
pub use files::{compare_dirs, copy_dir, files_below, write_noise_files};
pub use kv::{Failure, Kv, detail};
pub use lan::{Advertisement, Avahi, Board, Lan, Namespace, SlowLink, on_lan};
pub use load::{Load, Plan};
pub use memory::Memory;
pub use node::{Node, Stop, blob_file};
pub use noise::Noise;
pub use output::{expect_exit, output_text, run_tool};
pub use ports::{free_ports, network_reserving, with_fixed_ports};
pub use prerequisites::{fetched, http_client, installed, promtool, require_root, required};
pub use raw::{Raw, call_raw};
pub use sandbox::in_sandbox;
pub use scratch::Scratch;
pub use service_manager::ServiceManager;
pub use shim::{FakeClock, HungSync, SlowSync, failing_reads, faulty_share, no_sync};
pub use small_disk::SmallDisk;
pub use tls::TlsClient;
pub use transactions::{is_overloaded, large_transactions};
