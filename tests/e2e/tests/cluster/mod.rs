//! Tests with real nodes on this machine. Each test has its own cluster.

mod auto_replace;
mod bad_input;
mod blob_gc;
mod blob_inventory;
mod blob_repair;
mod catch_up;
mod closed;
mod compatibility;
mod data_loss;
mod grpc_errors;
mod hung_disks;
mod kills;
mod limits;
mod logins;
mod mdns;
mod membership;
mod metrics;
mod ports;
mod quick_start;
mod reads;
mod recovery;
mod shutdown;
mod slow_sync;
mod snapshots;
mod systemd;
mod uploads;
