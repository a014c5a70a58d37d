//! Fuzzes the loading of a node's configuration file.

use std::{cell::OnceCell, ffi::OsString};

use config::{HostEnv, Request};

use crate::scratch::Scratch;

thread_local! {
    static SCRATCH: OnceCell<Scratch> = const { OnceCell::new() };
}

/// Checks that any file yields a configuration, or an error with a message.
pub fn config_file(bytes: &[u8]) {
    let path = SCRATCH.with(|scratch| scratch.get_or_init(Scratch::new).put("node.toml", bytes));
    let host_env = HostEnv {
        default_file: path.with_file_name("rusty-kv.toml"),
        vars: vec![(OsString::from("HOME"), OsString::from("/nonexistent"))],
        hostname: "pi1".to_owned(),
    };
    let request = Request { file: Some(path), flags: Vec::new() };
    if let Err(error) = config::load(&request, &host_env) {
        assert!(!error.to_string().is_empty(), "a fault without a word");
    }
}
