//! `CompleteMultipartUpload`: joins the uploaded parts into an object.
//!
//! Released clients check a large value against the hash of the whole, so the parts are read once to compute
//! it. Then one log entry makes them the value of the key, unless the upload has changed meanwhile.
//!
//! This may take minutes. It continues if the client disconnects, and a client that retries gets the result.

use std::time::Duration;

use hyper::HeaderMap;
use md5::{Digest as _, Md5};
use s3s::{
    S3Error, S3Request, S3Response, S3Result,
    dto::{CompleteMultipartUploadInput, CompleteMultipartUploadOutput, CompletedPart, ETag},
    s3_error,
};
use store::{Access, Error, Handle, HeadValue, Key, Multipart, PARTS_MAX, Part, Value};
use tokio::time::timeout;
use tokio_stream::StreamExt as _;

use super::{
    Reply,
    checksums::ChecksumVerifier,
    conditions::{Precondition, listed_etag},
    endpoint::Endpoint,
    errors::{conflict, older_than_bucket},
    keys::object_key,
    objects::TRIES_MAX,
};
use crate::{errors::to_s3, parse::signature::sender_lag_ms};

/// S3's minimum size for all parts but the last.
const PART_MIN_BYTES: u64 = 5 << 20;
/// How long to wait for the result before the response begins anyway, with a success status and white space
/// that keeps the client waiting. An error can then only be reported in the body, which not all clients read.
const ANSWER_AFTER: Duration = Duration::from_secs(20);

pub async fn complete(
    store: &Handle,
    request: S3Request<CompleteMultipartUploadInput>,
) -> Reply<CompleteMultipartUploadOutput> {
    let input = &request.input;
    let key = object_key(&input.bucket, &input.key)?;
    let has_full_checksum =
        request.headers.get("x-amz-checksum-type").is_some_and(|kind| kind == "FULL_OBJECT");
    let completion = Completion {
        store: store.clone(),
        precondition: Precondition::of(&request.headers, store, &key)?,
        key,
        bucket: input.bucket.clone(),
        name: input.key.clone(),
        url: request.extensions.get::<Endpoint>().map(|endpoint| endpoint.url(&input.bucket, &input.key)),
        id: input.upload_id.clone(),
        listed_parts: input.multipart_upload.clone().and_then(|upload| upload.parts).unwrap_or_default(),
        expected_size: input.mpu_object_size,
        sender_lag_ms: sender_lag_ms(&request.headers, store::now().ms),
        checksum_headers: if has_full_checksum { request.headers.clone() } else { HeaderMap::new() },
    };

    // A task of its own survives the client's disconnection.
    let mut task = tokio::spawn(async move { completion.run().await });
    match timeout(ANSWER_AFTER, &mut task).await {
        Ok(result) => Ok(S3Response::new(result.map_err(S3Error::internal_error)??)),
        Err(_) => {
            let rest = async move { task.await.map_err(S3Error::internal_error)? };
            let output = CompleteMultipartUploadOutput { future: Some(Box::pin(rest)), ..Default::default() };
            Ok(S3Response::new(output))
        }
    }
}

/// One request to complete an upload.
struct Completion {
    store: Handle,
    bucket: String,
    /// The object's key without the bucket.
    name: String,
    url: Option<String>,
    key: Key,
    /// The upload's id, as the client sent it.
    id: String,
    precondition: Precondition,
    /// The parts that the client lists.
    listed_parts: Vec<CompletedPart>,
    expected_size: Option<i64>,
    /// How far the client's clock is behind this board's.
    sender_lag_ms: u64,
    /// The request's headers if its checksum is of the whole object, or else empty. By default it is a
    /// checksum of the parts' checksums, and each part was verified when it arrived.
    checksum_headers: HeaderMap,
}

impl Completion {
    /// Completes the upload, and retries if the upload or the object changes meanwhile. A retry with the same
    /// parts does not hash them again.
    async fn run(&self) -> S3Result<CompleteMultipartUploadOutput> {
        let mut cached_hash: Option<(Vec<Part>, [u8; 32])> = None;
        for _ in 0..TRIES_MAX {
            // Read the upload before its parts, so that the commit detects a part that changes in between.
            let upload = match self.store.multipart(Access::Add, &self.id, &self.key).await {
                Err(Error::NoUpload) => return self.earlier_result().await.map_err(to_s3),
                upload => upload.map_err(to_s3)?,
            };
            let _active = self.store.mark_multipart_active(&upload);
            let uploaded = self.store.parts(&upload, 0, PARTS_MAX.into()).await.map_err(to_s3)?;
            let parts = select_parts(&self.listed_parts, &uploaded)?;
            let size: u64 = parts.iter().map(|part| part.size).sum();
            if self.expected_size.is_some_and(|expected| expected as u64 != size) {
                return Err(s3_error!(InvalidRequest, "the parts have {size} bytes together"));
            }

            if self.store.would_displace_newer(&upload, size, self.sender_lag_ms).await.map_err(to_s3)? {
                return Err(older_than_bucket());
            }

            let condition = self.precondition.condition(&self.store, &self.bucket, &self.key).await?;
            let hash = match cached_hash.take() {
                Some((hashed_parts, hash)) if hashed_parts == parts => hash,
                _ => self.hash(&upload, &parts).await?,
            };

            let etag = etag_of(&parts);
            match self.store.complete_multipart(&upload, &parts, hash, etag, condition).await {
                Ok(_) => {
                    return Ok(self.output(ETag::Strong(format!("{}-{}", hex::encode(etag), parts.len()))));
                }
                Err(Error::ConditionFalse(_) | Error::SourceChanged | Error::NoUpload) => {
                    cached_hash = Some((parts, hash))
                }
                Err(error) => return Err(to_s3(error)),
            }
        }

        Err(conflict())
    }

    fn output(&self, etag: ETag) -> CompleteMultipartUploadOutput {
        CompleteMultipartUploadOutput {
            bucket: Some(self.bucket.clone()),
            key: Some(self.name.clone()),
            location: self.url.clone(),
            e_tag: Some(etag),
            ..Default::default()
        }
    }

    /// Returns the result for a client that retries after a lost response. The upload is gone by then, but
    /// the object records its number. Fails with `NoUpload` unless the object came from this upload.
    async fn earlier_result(&self) -> store::Result<CompleteMultipartUploadOutput> {
        let upload = self.store.upload_ids().await?.number(&self.id).ok_or(Error::NoUpload)?;
        let head = self.store.existing(&self.key).await?;
        let head = head
            .filter(|head| matches!(&head.value, HeadValue::Whole(value) if is_from_upload(value, upload)));
        head.as_ref().and_then(listed_etag).map(|etag| self.output(etag)).ok_or(Error::NoUpload)
    }

    /// Returns the BLAKE3 hash of the joined parts, and verifies the client's checksum of the whole, if any.
    /// A single part is read only for that checksum, because its hash is known.
    async fn hash(&self, upload: &Multipart, parts: &[Part]) -> S3Result<[u8; 32]> {
        let mut verifier = ChecksumVerifier::of(&self.checksum_headers);
        if let [only] = parts
            && verifier.is_empty()
        {
            return Ok(only.hash);
        }

        let mut chunks = self.store.download_parts(upload, parts).await.map_err(to_s3)?;
        let mut hasher = blake3::Hasher::new();
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(to_s3)?;
            hasher.update(&chunk);
            verifier.update(&chunk);
        }

        verifier.check(None)?;
        Ok(hasher.finalize().into())
    }
}

fn is_from_upload(value: &Value, upload: u64) -> bool {
    matches!(value, Value::Parts { list, .. } if *list == upload)
}

/// Returns the uploaded parts that the client lists. Fails unless there is at least one, they are in
/// ascending order, their ETags match, and all but the last are large enough.
fn select_parts(listed_parts: &[CompletedPart], uploaded: &[Part]) -> S3Result<Vec<Part>> {
    let mut chosen: Vec<Part> = Vec::with_capacity(listed_parts.len());
    for part in listed_parts {
        let number = part.part_number.unwrap_or_default();
        if chosen.last().is_some_and(|last| i32::from(last.number) >= number) {
            return Err(s3_error!(InvalidPartOrder, "the parts are not in the order of their numbers"));
        }

        let has_same_etag = |stored_part: &&Part| {
            part.e_tag
                .as_ref()
                .is_some_and(|etag| etag.value().eq_ignore_ascii_case(&hex::encode(stored_part.md5)))
        };
        let index = uploaded.binary_search_by_key(&number, |stored_part| stored_part.number.into());
        match index.ok().map(|at| &uploaded[at]).filter(has_same_etag) {
            Some(stored_part) => chosen.push(*stored_part),
            None => {
                return Err(s3_error!(InvalidPart, "part {number} was not uploaded, or has another ETag"));
            }
        }
    }

    match chosen.split_last() {
        None => Err(s3_error!(InvalidRequest, "no part is listed: an upload must have at least one")),
        Some((_, others)) if others.iter().any(|part| part.size < PART_MIN_BYTES) => Err(s3_error!(
            EntityTooSmall,
            "a part is too small: all but the last must have at least {PART_MIN_BYTES} bytes"
        )),
        Some(_) => Ok(chosen),
    }
}

/// Returns the MD5 of the parts' MD5s. The object's ETag consists of this and the number of parts.
fn etag_of(parts: &[Part]) -> [u8; 16] {
    let mut md5 = Md5::new();
    parts.iter().for_each(|part| md5.update(part.md5));
    md5.finalize().into()
}

#[cfg(test)]
mod tests {
    use s3s::S3ErrorCode;
    use store::WallTime;

    use super::*;

    const LARGE: u64 = PART_MIN_BYTES;

    fn uploaded(sizes: &[(u16, u64)]) -> Vec<Part> {
        let part = |&(number, size): &(u16, u64)| Part {
            number,
            hash: [0; 32],
            size,
            md5: [number as u8; 16],
            at: WallTime::default(),
        };
        sizes.iter().map(part).collect()
    }

    fn choose(numbers: &[i32], uploaded: &[Part]) -> Result<Vec<u16>, S3ErrorCode> {
        let part = |number: &i32| CompletedPart {
            part_number: Some(*number),
            e_tag: Some(ETag::Strong(hex::encode([*number as u8; 16]))),
            ..Default::default()
        };
        let listed_parts: Vec<CompletedPart> = numbers.iter().map(part).collect();
        let chosen = select_parts(&listed_parts, uploaded).map_err(|error| error.code().clone())?;
        Ok(chosen.iter().map(|part| part.number).collect())
    }

    #[test]
    fn a_client_chooses_among_the_parts_that_it_has_uploaded() {
        let parts = uploaded(&[(1, LARGE), (2, 1), (5, LARGE), (9, 7)]);
        assert_eq!(choose(&[1, 5, 9], &parts), Ok(vec![1, 5, 9]));
        assert_eq!(choose(&[2], &parts), Ok(vec![2]));
        assert_eq!(choose(&[1, 3], &parts), Err(S3ErrorCode::InvalidPart));
        assert_eq!(choose(&[5, 1], &parts), Err(S3ErrorCode::InvalidPartOrder));
        assert_eq!(choose(&[1, 1], &parts), Err(S3ErrorCode::InvalidPartOrder));
        assert_eq!(choose(&[1, 2, 9], &parts), Err(S3ErrorCode::EntityTooSmall));
        assert_eq!(choose(&[], &parts), Err(S3ErrorCode::InvalidRequest));
    }

    #[test]
    fn replaced_part_has_another_etag() {
        let mut parts = uploaded(&[(1, LARGE)]);
        parts[0].md5 = [7; 16];
        assert_eq!(choose(&[1], &parts), Err(S3ErrorCode::InvalidPart));
    }

    #[test]
    fn the_etag_is_the_md5_of_the_md5s() {
        let parts = uploaded(&[(1, LARGE), (2, 1)]);
        let both = [[1_u8; 16], [2; 16]].concat();
        assert_eq!(etag_of(&parts), <[u8; 16]>::from(Md5::digest(both)));
    }

    #[test]
    fn an_object_names_the_upload_that_made_it() {
        let value = Value::Parts { hash: [0; 32], size: 1, list: 42 };
        assert!(is_from_upload(&value, 42));
        assert!(!is_from_upload(&value, 4));
        assert!(!is_from_upload(&Value::Inline(vec![]), 42));
    }
}
