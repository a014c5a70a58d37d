//! Uses what 0.9.0 added. Frozen: change the library, not this file.

use client::Client;

use crate::any;

fn client() {
    let _: Client = any::<Client>().for_transfer();
}
