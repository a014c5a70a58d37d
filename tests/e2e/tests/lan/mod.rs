//! Boards on a LAN inside this machine: a bridge with a network for each board and one for the client's
//! computer. There is one file for each group of tests.

mod addresses;
mod avahi;
mod busy_status;
mod client_isolation;
mod clones;
mod credentials;
mod dropped_ipv6;
pub mod failover;
mod firewall;
mod first_steps;
mod floods;
mod formation;
mod full_transfer;
mod link_local;
mod mdns_spoofing;
mod membership;
mod partitions;
mod plain_calls;
mod preferred_address;
mod router;
mod shared_name;
mod slow_disks;
mod slow_links;
mod split;
mod unencrypted;
mod weak_wifi;
