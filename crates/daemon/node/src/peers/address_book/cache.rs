//! Addresses that survive a restart, in the file `peers.toml` in the data directory.
//!
//! Without the file the nodes have to be searched for, but no data is lost. So it is written atomically
//! (temporary file, sync, rename), but a failure is only logged.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use atomic_file::{FileSync, MODE_DEFAULT, Options, replace_file};
use raft::NodeId;
use serde::{Deserialize, Serialize};

use super::{Address, AddressBook};

/// Addresses kept for one member.
const ADDRESSES_MAX: usize = 4;

/// Loads and saves `peers.toml`.
#[derive(Debug)]
pub struct AddressCache {
    path: PathBuf,
    /// The entries as last loaded or saved, by node id in hexadecimal. A failed write counts as saved.
    written: BTreeMap<String, Member>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Member {
    name: String,
    addresses: Vec<String>,
    /// The hash that identifies the member's board, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    board: Option<String>,
}

impl AddressCache {
    /// Fills the book with the addresses that an earlier run proved. An unreadable file counts as empty.
    pub fn load(data_dir: &Path, book: &AddressBook) -> AddressCache {
        let path = data_dir.join("peers.toml");
        let written: BTreeMap<String, Member> =
            fs::read_to_string(&path).ok().and_then(|text| toml::from_str(&text).ok()).unwrap_or_default();

        for (id, member) in &written {
            if let Ok(id) = u64::from_str_radix(id, 16) {
                let board = member.board.as_ref().and_then(|board| u64::from_str_radix(board, 16).ok());
                book.restore(
                    NodeId(id),
                    member.name.clone(),
                    board,
                    member.addresses.iter().cloned().map(Address::from),
                );
            }
        }

        AddressCache { path, written }
    }

    /// Writes the members' addresses if they changed. A member without an address in the book keeps its
    /// entry.
    pub fn save(&mut self, book: &AddressBook, members: impl Iterator<Item = NodeId>) {
        let mut current = BTreeMap::new();
        for id in members {
            let addresses: Vec<String> =
                book.addresses_of(id).iter().take(ADDRESSES_MAX).map(Address::to_string).collect();
            let member = match self.written.get(&id.to_string()) {
                Some(before) if addresses.is_empty() => before.clone(),
                _ => Member {
                    name: book.nodes.name_of(id).unwrap_or_default(),
                    addresses,
                    board: book.nodes.board_of(id).map(|board| format!("{board:016x}")),
                },
            };
            current.insert(id.to_string(), member);
        }

        // The next run dials the preferred address first. The order of the others is not worth a write to a card.
        let sorted = |members: &BTreeMap<String, Member>| {
            let mut members = members.clone();
            for member in members.values_mut() {
                if let [_preferred, others @ ..] = &mut member.addresses[..] {
                    others.sort();
                }
            }
            members
        };
        if sorted(&current) != sorted(&self.written) {
            if let Err(error) = write(&self.path, &current) {
                log::warn!(path:% = self.path.display(), error:%; "could not remember the peers' addresses");
            }
            self.written = current;
        }
    }
}

fn write(path: &Path, members: &BTreeMap<String, Member>) -> io::Result<()> {
    let text = toml::to_string(members).map_err(io::Error::other)?;
    let temporary = path.with_extension("tmp");
    let options = Options {
        temporary: &temporary,
        mode: MODE_DEFAULT,
        owner: None,
        sync_file: FileSync::Data,
        sync_directory: false,
    };
    Ok(replace_file(path, text.as_bytes(), options)?)
}
