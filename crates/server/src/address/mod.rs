//! `network.shared_address`. keepalived moves it between the boards, by VRRP; this module only configures and
//! supervises keepalived, in a process of its own: `rusty-kvd --hold-address`, in rusty-kv-address.service. The node
//! needs no capability for it.
//!
//! - `plan`: the interface and keepalived's configuration, as pure functions;
//! - [`report`]: what the node says about itself; `readiness`: how it decides that;
//! - `checks`: whether this board should have the address;
//! - `ip`: ARP and the address, through iproute2; `keepalived`: its processes and files;
//! - [`mod@unit`]: the process that joins these.
//!
//! Only the board's configuration names the address. Neither the cluster's data nor the node can change it.

mod checks;
mod ip;
mod keepalived;
mod plan;
mod readiness;
pub mod report;
pub mod unit;
