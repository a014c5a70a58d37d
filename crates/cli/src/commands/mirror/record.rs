//! A mirror's record in the cluster. A change of its proof never undoes that of another board.

use proto::v1::{Mirror, MirrorPosition, MirrorProof, ProveMirrorRequest, Reason};

use client::{Client, Error, Kind};

pub async fn fetch(client: &Client, name: &str) -> Result<Option<Mirror>, Error> {
    let has_name = |stored: &Mirror| stored.settings.as_ref().is_some_and(|settings| settings.name == name);
    Ok(client.list_mirrors().await?.into_iter().find(has_name))
}

pub fn fingerprint(stored: &Mirror) -> u64 {
    stored.settings.as_ref().map_or(0, |settings| settings.fingerprint)
}

/// 0 before the first marker.
pub fn copy_id(stored: &Mirror) -> u64 {
    stored.proof.as_ref().map_or(0, |proof| proof.copy_id)
}

/// Records a finding about the copy that `examined` describes, and fails if the mirror has another copy by now. Below
/// feature level 9, only the position is recorded.
pub async fn update(
    client: &Client,
    examined: &Mirror,
    position: Option<MirrorPosition>,
    change: impl Fn(&mut MirrorProof),
) -> Result<(), Error> {
    let settings = examined.settings.clone().unwrap_or_default();
    let Some(mut expected) = examined.proof.clone() else {
        let Some(position) = position else { return Ok(()) };
        return client.save_mirror(&settings.name, settings.fingerprint, position).await;
    };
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
