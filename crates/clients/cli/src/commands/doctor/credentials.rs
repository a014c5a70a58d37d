//! Finds the credentials whose prefix is a folder's name without the slash, and so reaches longer names too.

use client::{Client, Error};

use crate::cluster::{
    credentials::{Credential, CredentialKind},
    folders::{DepthListing, TreeEntry, folder_named},
};

/// Adds each such credential to `found`, with the first other folder or key that it reaches. What was found
/// stays if the search fails or is dropped.
pub async fn find_too_wide(client: &Client, found: &mut Vec<(Credential, Vec<u8>)>) -> Result<(), Error> {
    for kind in CredentialKind::ALL {
        for credential in kind.list(client).await? {
            if let Some(neighbour) = longer_name(client, &credential.prefix).await? {
                found.push((credential, neighbour));
            }
        }
    }
    Ok(())
}

/// If `prefix` is the name of a folder, returns the first folder or key beside it whose name begins like that.
async fn longer_name(client: &Client, prefix: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    if prefix.ends_with(b"/") {
        return Ok(None);
    }
    let Some(folder) = folder_named(client, prefix).await? else { return Ok(None) };

    let mut listing = DepthListing::new(client, prefix, 1, b"");
    while let Some(entries) = listing.next_page().await? {
        let mut names = entries.into_iter().map(|entry| match entry {
            TreeEntry::Key(item) => item.key.to_vec(),
            TreeEntry::Folder(folder) => folder,
        });
        if let Some(name) = names.find(|name| *name != prefix && *name != folder) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}
