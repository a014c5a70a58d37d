//! The nodes' HTTP listener, as the programs of its users see it, and a client that sends what they would
//! not. In most tests a node is killed meanwhile.

pub mod aws;
mod backups;
mod copies;
mod curl;
mod doors;
mod everyday;
pub mod files;
mod hung_leader;
mod intruders;
pub mod loss;
mod memory;
mod mistakes;
mod odd_requests;
mod recipes;
mod roles;
mod writers;
