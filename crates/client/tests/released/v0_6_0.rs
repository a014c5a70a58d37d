//! Uses what 0.6.0 added. Frozen: change the library, not this file.

use std::time::Duration;

use client::{Client, Error};

use crate::{any, wait};

fn client() {
    let _: Result<Option<Duration>, Error> = wait(any::<&Client>().time_to_live(any::<&[u8]>()));
}
