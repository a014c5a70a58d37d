//! Boards on a LAN inside this machine: a bridge with a network for each board and one for the client's
//! computer. There is one file for each group of tests.

mod addresses;
mod attacker_floods;
mod attacker_names;
mod attacker_papers;
mod avahi;
mod changes;
mod formation;
mod partitions;
mod slow_cards;
