//! `rusty_kv._native`: the crate `client` as blocking calls for Python.
//!
//! Keys and values are bytes here. The package in `rusty_kv/` has the public API, and `rusty_kv/_native.pyi` the
//! types of this module.
//!
//! - `blocking` runs a future without the GIL, until it ends or a signal arrives.
//! - `connect` chooses the login and finds the cluster.
//! - `keys`, `transfer`, `watch` and `locks` have the classes.
//! - `errors` chooses exceptions.
#![cfg(feature = "module")]

mod blocking;
mod connect;
mod errors;
mod keys;
mod locks;
mod transfer;
mod watch;

#[pyo3::pymodule]
mod _native {
    #[pymodule_export]
    use crate::{
        keys::{Client, Listing},
        locks::{Lock, LockQueue},
        transfer::Transfer,
        watch::Watch,
    };

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");

    #[pymodule_init]
    fn init(_module: &pyo3::Bound<'_, pyo3::types::PyModule>) -> pyo3::PyResult<()> {
        client::set_wording(crate::errors::WORDING);
        Ok(())
    }
}
