//! Identifies the board independently of the contents of its disk, so that it is recognized after
//! its card was wiped.
//!
//! The hint is a keyed hash of the board's configured name, else of the processor's serial number (Raspberry
//! Pis have one), else of the machine's id. So no serial number is sent to other nodes. The hint never
//! identifies a node. It only says which dead member a blank board probably was.

use std::{fs, path::Path};

use config::Config;

const CONTEXT: &str = "rusty-kv 2026-11 board hint";
const SERIAL: &str = "/sys/firmware/devicetree/base/serial-number";
const MACHINE_ID: &str = "/etc/machine-id";

/// Returns this board's hint; `None` if nothing identifies the board. Never 0, which means none on the wire.
pub fn of(config: &Config) -> Option<u64> {
    let name = match &config.board {
        Some(name) => name.clone().into_bytes(),
        None => [SERIAL, MACHINE_ID].iter().find_map(|path| read(Path::new(path)))?,
    };

    let mut hasher = blake3::Hasher::new_derive_key(CONTEXT);
    hasher.update(config.cluster_name.as_str().as_bytes()).update(&[0]).update(&name);
    let first = *hasher.finalize().as_bytes().first_chunk()?;
    Some(u64::from_be_bytes(first).max(1))
}

/// Reads an identifier without its whitespace and NULs; `None` if the file is unreadable or blank.
fn read(path: &Path) -> Option<Vec<u8>> {
    let text: Vec<u8> = fs::read(path).ok()?.into_iter().filter(|byte| byte.is_ascii_graphic()).collect();
    (!text.is_empty()).then_some(text)
}
