//! Failover of the shared address: one IPv4 address at which cameras reach whichever board is healthy.
//!
//! keepalived moves the address between the boards, by VRRP. The *address service* only configures and
//! supervises keepalived. It is a process of its own (`rusty-kvd --hold-address`, run by
//! rusty-kv-address.service), so the node needs no capability for this.
//!
//! In the node:
//! - [`report`] tells the service how healthy the node is;
//! - `readiness` decides which state to report.
//!
//! In the service:
//! - [`mod@unit`] is the main loop;
//! - `checks` finds out whether this board is fit to hold the address;
//! - `plan` renders keepalived's configuration;
//! - `keepalived` manages keepalived's processes and files;
//! - `ip` sends ARP requests and removes the address, through iproute2.
//!
//! Between the two:
//! - [`assignment`] tells the service which address to hold;
//! - [`members`] tells it the addresses of the other boards;
//! - `socket` connects the service to the node, and decides which listeners to trust.
//!
//! The service has CAP_NET_ADMIN, so the only settings that it takes from the node are addresses and a
//! router id, and it validates them all. An address in the board's own configuration wins.

pub mod assignment;
mod checks;
mod ip;
mod keepalived;
pub mod members;
mod plan;
mod readiness;
pub mod report;
mod socket;
pub mod unit;
