//! Tests of objects on the in-memory engine: values with their metadata, buckets, access keys, multipart
//! uploads, transactions, keys that expire, trashes, and locks. [`fixture::audit`] checks the state's blob
//! references and indexes against its values, uploads and trashes.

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
