//! Names a lost blob by what refers to it, because its hash means nothing to users.

use proto::v1 as wire;
use replica::state::{self, Upload};
use storage::{BlobHash, StateStore};

#[derive(Clone, Debug)]
pub struct LostBlob {
    pub hash: BlobHash,
    /// Some of the keys whose value it is, or is a part of.
    pub keys: Vec<Vec<u8>>,
    /// Some of the incomplete multipart uploads that contain it.
    pub uploads: Vec<Upload>,
}

impl LostBlob {
    /// Looks up the references to a blob: at most `max` keys, and as many uploads.
    pub fn of(state: &dyn StateStore, hash: BlobHash, max: usize) -> Result<LostBlob, replica::Error> {
        let keys = state::keys_of_blob(state, &hash.0, max)?;
        Ok(LostBlob { hash, keys, uploads: state::uploads_of_blob(state, &hash.0, max)? })
    }

    pub fn to_wire(&self) -> wire::LostBlob {
        let keys = self.keys.iter().map(|key| key.clone().into()).collect();
        wire::LostBlob { hash: self.hash.0.to_vec().into(), keys }
    }

    pub fn parts_to_wire(&self) -> impl Iterator<Item = wire::LostPart> {
        self.uploads.iter().map(|upload| wire::LostPart {
            hash: self.hash.0.to_vec().into(),
            upload: upload.id,
            key: upload.key.as_bytes().to_vec().into(),
        })
    }
}
