//! The values that no voter holds.

use std::collections::BTreeMap;

use crate::survey::Survey;

/// A large value that no voter holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostView {
    pub hash: Vec<u8>,
    /// Some of the keys that refer to the value.
    pub keys: Vec<Vec<u8>>,
    /// Some of the incomplete multipart uploads that have the value as a part.
    pub uploads: Vec<UploadView>,
}

/// A multipart upload that is not complete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadView {
    /// The number with which the upload's S3 id begins.
    pub number: u64,
    /// The key under which the completed upload will be stored.
    pub key: Vec<u8>,
}

impl UploadView {
    pub fn of(part: &proto::v1::LostPart) -> UploadView {
        UploadView { number: part.upload, key: part.key.to_vec() }
    }
}

/// Returns the lost values that any node reports. If the reports differ, the one with the most keys is used.
pub(super) fn lost(survey: &Survey) -> Vec<LostView> {
    let mut keys_by_hash: BTreeMap<Vec<u8>, Vec<Vec<u8>>> = BTreeMap::new();
    for blob in survey.answers.iter().flat_map(|(_, status)| &status.blobs_lost) {
        let keys = keys_by_hash.entry(blob.hash.to_vec()).or_default();
        if blob.keys.len() > keys.len() {
            *keys = blob.keys.iter().map(|key| key.to_vec()).collect();
        }
    }

    let parts = survey.answers.iter().flat_map(|(_, status)| &status.parts_lost);
    let uploads = |hash: &[u8]| {
        let mut uploads: Vec<UploadView> =
            parts.clone().filter(|part| part.hash[..] == *hash).map(UploadView::of).collect();
        uploads.sort_by_key(|upload| upload.number);
        uploads.dedup();
        uploads
    };

    keys_by_hash.into_iter().map(|(hash, keys)| LostView { uploads: uploads(&hash), hash, keys }).collect()
}
