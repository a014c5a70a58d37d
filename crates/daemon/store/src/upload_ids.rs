//! The ids of multipart uploads.
//!
//! In the state, an upload has a small number that anybody could guess. An access key that only adds files
//! may complete and abort uploads, so it could end those of others. Therefore an id is the number followed by
//! an authentication code that only nodes can compute. All nodes compute the same code, whichever access key
//! asks, because the code's secret is in the state and never changes.

/// The length of the code, in hexadecimal digits.
const CODE_DIGITS: usize = 16;

/// Converts between an upload's number in the state and the id that clients see.
pub struct UploadIds {
    secret: [u8; 32],
}

impl UploadIds {
    pub(crate) fn new(secret: [u8; 32]) -> UploadIds {
        UploadIds { secret }
    }

    /// Returns the id of the upload with this number.
    pub fn id(&self, upload: u64) -> String {
        let code = blake3::keyed_hash(&self.secret, &upload.to_be_bytes()).to_hex();
        format!("{upload}-{}", &code[..CODE_DIGITS])
    }

    /// Returns the upload's number, or `None` if this cluster has not issued the id.
    pub fn number(&self, id: &str) -> Option<u64> {
        let upload = id.split_once('-')?.0.parse().ok()?;
        // BLAKE3 hashes are compared in constant time.
        let is_same = blake3::hash(self.id(upload).as_bytes()) == blake3::hash(id.as_bytes());
        is_same.then_some(upload)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(key: u8) -> UploadIds {
        UploadIds::new([key; 32])
    }

    #[test]
    fn every_node_reads_the_ids_of_every_other() {
        for upload in [0, 42, u64::MAX] {
            assert_eq!(ids(1).number(&ids(1).id(upload)), Some(upload));
        }
    }

    #[test]
    fn an_id_cannot_be_made_of_a_number_or_of_another_id() {
        let known = ids(1).id(42);
        let (_, code) = known.split_once('-').unwrap();
        assert_eq!(code.len(), CODE_DIGITS);

        let next = format!("43-{code}");
        let signed = format!("+{known}");
        for guess in ["42", "42-", "", "-", &next, &signed, &known[..known.len() - 1]] {
            assert_eq!(ids(1).number(guess), None, "{guess}");
        }
        assert_eq!(ids(2).number(&known), None, "of another cluster");
    }
}
