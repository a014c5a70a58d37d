//! The shared address. keepalived moves it between the boards, by VRRP; this module only configures and
//! supervises keepalived, in a process of its own: `rusty-kvd --hold-address`, in rusty-kv-address.service. The node
//! needs no capability for it.
//!
//! - `plan`: keepalived's configuration, as a pure function;
//! - [`assignment`]: how the service learns the address; `socket`: how it reaches the node, and whom it trusts;
//! - [`report`]: what the node says about itself; `readiness`: how it decides that;
//! - `checks`: whether this board should have the address;
//! - `ip`: ARP and the address, through iproute2; `keepalived`: its processes and files;
//! - [`mod@unit`]: the process that joins these.
//!
//! The service has CAP_NET_ADMIN, so it takes only an address and a router id from the node, and checks them itself. An
//! address in the board's own configuration wins.

pub mod assignment;
mod checks;
mod ip;
mod keepalived;
mod plan;
mod readiness;
pub mod report;
mod socket;
pub mod unit;
