//! Tests with real nodes on this machine. Each test has its own cluster.

mod bad_input;
mod catch_up;
mod closed;
mod collection;
mod damage;
mod foreign_clients;
mod hanging_disks;
mod kills;
mod limits;
mod mdns;
mod membership;
mod metrics;
mod ports;
mod reads;
mod recovery;
mod released;
mod returning;
mod slow_sync;
mod snapshots;
mod stopping;
mod supervision;
mod suspects;
mod uploads;
mod verbatim;
