//! Logins to closed clusters: how they are obtained and stored.

pub mod admission;
pub mod export;
pub mod file;
