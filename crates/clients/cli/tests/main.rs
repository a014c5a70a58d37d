//! Tests the client against fake nodes. All tests form one program, because compiling the fake node for each
//! file would take longer than running all tests.

mod access;
mod ages;
mod alerts;
mod backup;
mod backup_damage;
mod benchmark;
mod capture;
mod common;
mod files;
mod floor;
mod folders;
mod habits;
mod hints;
mod key_watches;
mod links;
mod logins;
mod members;
mod names;
mod nodes;
mod powertest;
mod prefix;
mod protocol;
mod recovery;
mod replacing;
mod room_in_use;
mod sessions;
mod space;
mod standard;
mod stream;
mod transactions;
mod usage;
mod watching;
