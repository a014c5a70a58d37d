//! The nodes' HTTP listener, tested with real S3 clients and with invalid requests. Several tests kill a node
//! meanwhile.

mod authentication;
pub mod aws;
mod conditional_writes;
mod connections;
mod content_times;
pub mod cors;
pub mod cross_protocol;
mod curl;
mod custom_certificate;
mod damage;
mod dates;
mod errors;
pub mod failover;
pub mod files;
mod header_overrides;
mod hung_leader;
mod invalid_requests;
mod javascript;
mod key_examples;
mod memory;
mod old_files;
mod rclone;
mod restic;
mod reverse_proxy;
mod roles;
mod slow_transfers;
mod small_values;
mod smoke;
mod tls_clients;
