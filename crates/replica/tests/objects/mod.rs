//! Objects on the in-memory engine: values with what is known about them, buckets, access keys, uploads in
//! parts, transactions, keys that expire, trashes, and locks. [`fixture::audit`] compares what the state refers to
//! with the values, uploads and trashes that it has.

mod age_index;
mod cameras;
mod costs;
mod expiry;
mod fixture;
mod incidents;
mod locks;
mod logins;
mod mirrors;
mod moves;
mod pictures;
mod receivers;
mod released;
mod repair;
mod separate_values;
mod sequences;
mod tables;
mod transactions;
mod trash;
mod uploads;
mod values;
