//! Reads and updates a mirror's record in the cluster: its settings, its position, and its *proof*, which
//! holds the results of its checks.
//!
//! The proof is changed by compare-and-swap, so that no board undoes the change of another.

use proto::v1::{Mirror, MirrorPosition, MirrorProof, ProveMirrorRequest, Reason};

use client::{Client, Error, Kind};

/// Returns the record of the mirror with this name, or `None` if there is no such mirror.
pub async fn fetch(client: &Client, name: &str) -> Result<Option<Mirror>, Error> {
    let has_name = |stored: &Mirror| stored.settings.as_ref().is_some_and(|settings| settings.name == name);
    Ok(client.list_mirrors().await?.into_iter().find(has_name))
}

/// Returns the hash of the mirror's prefix and destination, or 0 if the record has no settings.
pub fn fingerprint(stored: &Mirror) -> u64 {
    stored.settings.as_ref().map_or(0, |settings| settings.fingerprint)
}

/// Returns the id of the mirror's copy, or 0 before the first marker is written.
pub fn copy_id(stored: &Mirror) -> u64 {
    stored.proof.as_ref().map_or(0, |proof| proof.copy_id)
}

/// Applies `change` to the mirror's proof, and saves `position` if one is given. `change` runs again after
/// each conflict. Fails if the mirror has another copy by now than the one that `examined` describes.
pub async fn update(
    client: &Client,
    examined: &Mirror,
    position: Option<MirrorPosition>,
    change: impl Fn(&mut MirrorProof),
) -> Result<(), Error> {
    let settings = examined.settings.clone().unwrap_or_default();
    let mut expected = examined.proof.clone().unwrap_or_default();

    loop {
        let mut proof = expected.clone();
        change(&mut proof);
        if proof == expected && position.is_none() {
            return Ok(());
        }

        let request = ProveMirrorRequest {
            name: settings.name.clone(),
            fingerprint: settings.fingerprint,
            expected: Some(expected.clone()),
            proof: Some(proof),
            position: position.clone(),
        };
        match client.prove_mirror(request).await {
            Err(error) if error.reason == Reason::Changed => {}
            result => return result,
        }

        // Retry only if the conflict came from a newer proof of the same copy.
        expected = fetch(client, &settings.name)
            .await?
            .and_then(|stored| stored.proof)
            .filter(|proof| proof.copy_id == expected.copy_id && *proof != expected)
            .ok_or_else(changed_error)?;
    }
}

pub fn changed_error() -> Error {
    Error::new(Kind::NotExecuted, "the mirror was removed, or another board has other settings for it", "")
}
