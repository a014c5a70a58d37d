//! Receives the body of an upload, and verifies its announced length, MD5 and checksums.
//!
//! A checksum comes in a header, or in a *trailer*: a header after the body, which `x-amz-trailer` announces.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use hyper::{
    HeaderMap,
    header::{CONTENT_LENGTH, CONTENT_RANGE, HeaderName, HeaderValue, TRANSFER_ENCODING},
};
use s3s::{S3Result, TrailingHeaders, checksum::ChecksumHasher, dto::Checksum, s3_error};
use store::{Upload, UploadedValue};

use super::headers::CHECKSUM;
use crate::errors::to_s3;

/// A supported checksum algorithm.
struct Algorithm {
    header: &'static str,
    /// Makes a hasher compute this checksum.
    enable: fn(&mut ChecksumHasher),
    /// Picks this checksum, in base64, from the hasher's results.
    sum: fn(&Checksum) -> Option<&String>,
}

static ALGORITHMS: [Algorithm; 5] = [
    Algorithm {
        header: "x-amz-checksum-crc32",
        enable: |hasher| hasher.crc32 = Some(Default::default()),
        sum: |sums| sums.checksum_crc32.as_ref(),
    },
    Algorithm {
        header: "x-amz-checksum-crc32c",
        enable: |hasher| hasher.crc32c = Some(Default::default()),
        sum: |sums| sums.checksum_crc32c.as_ref(),
    },
    Algorithm {
        header: "x-amz-checksum-crc64nvme",
        enable: |hasher| hasher.crc64nvme = Some(Default::default()),
        sum: |sums| sums.checksum_crc64nvme.as_ref(),
    },
    Algorithm {
        header: "x-amz-checksum-sha1",
        enable: |hasher| hasher.sha1 = Some(Default::default()),
        sum: |sums| sums.checksum_sha1.as_ref(),
    },
    Algorithm {
        header: "x-amz-checksum-sha256",
        enable: |hasher| hasher.sha256 = Some(Default::default()),
        sum: |sums| sums.checksum_sha256.as_ref(),
    },
];

/// Headers that have the prefix of checksums, but carry none.
const CHECKSUM_OPTION_HEADERS: [&str; 3] =
    ["x-amz-checksum-algorithm", "x-amz-checksum-mode", "x-amz-checksum-type"];
/// The prefix of `x-amz-content-sha256` for a body in S3's own chunks (`aws-chunked`).
const STREAMING_PREFIX: &str = "STREAMING-";

/// Returns the name of the first checksum header or announced trailer that cannot be verified here. It must
/// not be ignored, because a client that sends a checksum relies on its verification.
pub fn uncheckable(headers: &HeaderMap) -> Option<String> {
    let header_names = headers.keys().map(HeaderName::as_str);
    let header_names =
        header_names.filter(|name| name.starts_with(CHECKSUM) && !CHECKSUM_OPTION_HEADERS.contains(name));

    let trailer_names = headers.get_all("x-amz-trailer").into_iter();
    let trailer_names: Vec<_> =
        trailer_names.map(|names| String::from_utf8_lossy(names.as_bytes())).collect();
    let trailer_names = trailer_names
        .iter()
        .flat_map(|names| names.split(','))
        .map(str::trim)
        .filter(|name| !name.is_empty());

    let is_known = |name: &str| ALGORITHMS.iter().any(|known| known.header.eq_ignore_ascii_case(name));
    header_names.chain(trailer_names).find(|name| !is_known(name)).map(str::to_owned)
}

/// Computes the checksums that a client has sent or announced, and compares them at the end of the body.
pub struct ChecksumVerifier {
    hasher: ChecksumHasher,
    /// Each algorithm with its expected value, or with `None` if the value comes in a trailer.
    announced: Vec<(&'static Algorithm, Option<String>)>,
}

impl ChecksumVerifier {
    pub fn of(headers: &HeaderMap) -> ChecksumVerifier {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let trailer_names = text("x-amz-trailer").unwrap_or_default();

        let mut verifier = ChecksumVerifier { hasher: ChecksumHasher::default(), announced: Vec::new() };
        for algorithm in &ALGORITHMS {
            let value = text(algorithm.header);
            let is_in_trailer =
                trailer_names.split(',').any(|name| name.trim().eq_ignore_ascii_case(algorithm.header));
            if value.is_some() || is_in_trailer {
                (algorithm.enable)(&mut verifier.hasher);
                verifier.announced.push((algorithm, value.map(str::to_owned)));
            }
        }
        verifier
    }

    /// Returns whether there is no checksum to verify.
    pub fn is_empty(&self) -> bool {
        self.announced.is_empty()
    }

    pub fn update(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
    }

    /// Verifies all checksums, and returns them as headers. Fails if one is wrong, or is missing from
    /// `trailers`.
    pub fn check(self, trailers: Option<&HeaderMap>) -> S3Result<Vec<(String, String)>> {
        let computed_sums = self.hasher.finalize();
        let mut checksum_headers = Vec::new();
        for (Algorithm { header, sum, .. }, value) in self.announced {
            let trailer = || Some(trailers?.get(*header)?.to_str().ok()?.to_owned());
            let Some(sent) = value.or_else(trailer) else {
                return Err(s3_error!(InvalidRequest, "{header} was announced and did not come"));
            };
            if sum(&computed_sums) != Some(&sent) {
                return Err(s3_error!(BadDigest, "the bytes received do not have the {header} sent"));
            }
            checksum_headers.push(((*header).to_owned(), sent));
        }

        if !checksum_headers.is_empty() {
            checksum_headers.push(("x-amz-checksum-type".into(), "FULL_OBJECT".into()));
        }
        Ok(checksum_headers)
    }
}

/// The length, MD5 and checksums that a client has announced for its body.
pub struct ExpectedChecksums {
    pub length: Option<u64>,
    md5: Option<[u8; 16]>,
    verifier: ChecksumVerifier,
    trailers: Option<TrailingHeaders>,
}

impl ExpectedChecksums {
    /// Reads the expectations from a request's headers. `trailers` is present if `s3s` decodes the body from
    /// chunks; `Content-Length` is then not the value's length.
    ///
    /// Fails if the body is missing, partial or still in chunks, because storing it could replace an intact
    /// value.
    pub fn of(headers: &HeaderMap, trailers: Option<TrailingHeaders>) -> S3Result<ExpectedChecksums> {
        if headers.contains_key(CONTENT_RANGE) {
            return Err(s3_error!(
                InvalidRequest,
                "an upload cannot be resumed (Content-Range): send the whole file; with curl, leave out -C"
            ));
        }

        let payload = headers.get("x-amz-content-sha256").map(HeaderValue::as_bytes).unwrap_or_default();
        if trailers.is_none() && payload.starts_with(STREAMING_PREFIX.as_bytes()) {
            return Err(s3_error!(
                InvalidRequest,
                "a chunked body (x-amz-content-sha256: STREAMING-...) must be signed; send it whole"
            ));
        }

        if !headers.contains_key(CONTENT_LENGTH) && !headers.contains_key(TRANSFER_ENCODING) {
            return Err(s3_error!(
                MissingContentLength,
                "the request has no file in it; with curl, use -T FILE. An empty file needs Content-Length: 0"
            ));
        }

        let length = match trailers {
            Some(_) => headers.get("x-amz-decoded-content-length"),
            None => headers.get(CONTENT_LENGTH),
        };
        let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
        Ok(ExpectedChecksums { length, trailers, ..ExpectedChecksums::of_form(headers)? })
    }

    /// Reads the expectations for a form's file, whose length is not announced. `headers` are the form's
    /// fields.
    pub fn of_form(headers: &HeaderMap) -> S3Result<ExpectedChecksums> {
        let md5 = headers.get("content-md5").map(|sent| {
            let md5 = STANDARD.decode(sent.as_bytes()).ok().and_then(|md5| <[u8; 16]>::try_from(md5).ok());
            md5.ok_or_else(|| s3_error!(InvalidDigest, "Content-MD5 must be 16 bytes in base64"))
        });
        Ok(ExpectedChecksums {
            length: None,
            md5: md5.transpose()?,
            verifier: ChecksumVerifier::of(headers),
            trailers: None,
        })
    }
}

/// The bytes of an upload.
pub trait BodySource: Send {
    /// Returns the next bytes, or `None` once all have arrived intact.
    fn bytes(&mut self) -> impl Future<Output = S3Result<Option<Bytes>>> + Send;
}

/// Streams the body into `upload`, and verifies it. Returns the value, which has no key yet, and the verified
/// checksums as headers.
pub async fn receive(
    mut upload: Upload,
    mut body: impl BodySource,
    mut expected: ExpectedChecksums,
) -> S3Result<(UploadedValue, Vec<(String, String)>)> {
    while let Some(bytes) = body.bytes().await? {
        expected.verifier.update(&bytes);
        upload.write(bytes).await.map_err(to_s3)?;
    }

    let size = upload.size();
    if expected.length.is_some_and(|length| length != size) {
        return Err(s3_error!(IncompleteBody, "{size} bytes came, and not as many as announced"));
    }
    let trailers = expected.trailers.and_then(|trailers| trailers.take());
    let checksum_headers = expected.verifier.check(trailers.as_ref())?;

    let value = upload.finish(None).await.map_err(to_s3)?;
    if expected.md5.is_some_and(|sent| sent != value.md5()) {
        return Err(s3_error!(BadDigest, "the bytes received do not have the MD5 sent"));
    }
    Ok((value, checksum_headers))
}

#[cfg(test)]
mod tests {
    use s3s::S3ErrorCode;

    use super::*;

    /// The CRC32 of "hello world".
    const CRC32: &str = "DUoRhQ==";

    fn map(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.insert(*name, value.parse().unwrap());
        }
        headers
    }

    fn check(sent: &[(&'static str, &str)], trailers: &[(&'static str, &str)]) -> Result<usize, S3ErrorCode> {
        let mut verifier = ChecksumVerifier::of(&map(sent));
        verifier.update(b"hello ");
        verifier.update(b"world");
        verifier
            .check(Some(&map(trailers)))
            .map(|checked| checked.len())
            .map_err(|error| error.code().clone())
    }

    #[test]
    fn a_checksum_comes_before_the_body_or_after_it() {
        assert_eq!(check(&[], &[]), Ok(0));
        assert_eq!(check(&[("x-amz-checksum-crc32", CRC32)], &[]), Ok(2));
        let later = [("x-amz-checksum-crc32", CRC32)];
        assert_eq!(check(&[("x-amz-trailer", "x-amz-checksum-crc32")], &later), Ok(2));
    }

    #[test]
    fn a_wrong_or_missing_checksum_is_an_error() {
        assert_eq!(check(&[("x-amz-checksum-crc32", "AAAAAA==")], &[]), Err(S3ErrorCode::BadDigest));
        assert_eq!(check(&[("x-amz-checksum-sha1", CRC32)], &[]), Err(S3ErrorCode::BadDigest));
        let announced = [("x-amz-trailer", "x-amz-checksum-crc32")];
        assert_eq!(check(&announced, &[("x-amz-checksum-crc32", "x")]), Err(S3ErrorCode::BadDigest));
        assert_eq!(check(&announced, &[]), Err(S3ErrorCode::InvalidRequest));
    }

    #[test]
    fn a_checksum_that_nobody_compares_is_noticed() {
        for name in ["sha512", "md5", "xxhash64"].map(|name| format!("x-amz-checksum-{name}")) {
            let headers = [(HeaderName::try_from(&name).unwrap(), HeaderValue::from_static("AA=="))];
            assert_eq!(uncheckable(&headers.into_iter().collect()), Some(name.clone()));
            let later = format!("X-Amz-Checksum-CRC32, {name}");
            assert_eq!(uncheckable(&map(&[("x-amz-trailer", &later)])), Some(name));
        }

        let known = [
            ("x-amz-checksum-sha256", "AA=="),
            ("x-amz-checksum-algorithm", "SHA256"),
            ("x-amz-checksum-mode", "ENABLED"),
            ("x-amz-checksum-type", "FULL_OBJECT"),
            ("x-amz-trailer", "x-amz-checksum-crc64nvme"),
        ];
        assert_eq!(uncheckable(&map(&known)), None);
    }

    #[test]
    fn partial_body_is_rejected() {
        let refusal = |headers: &[(&'static str, &str)], trailers| {
            ExpectedChecksums::of(&map(headers), trailers).err().map(|error| error.code().clone())
        };

        assert_eq!(refusal(&[("content-length", "0")], None), None);
        assert_eq!(refusal(&[("transfer-encoding", "chunked")], None), None);
        assert_eq!(refusal(&[], None), Some(S3ErrorCode::MissingContentLength));
        let short = [("content-length", "6"), ("content-md5", "c2hvcnQ=")];
        assert_eq!(refusal(&short, None), Some(S3ErrorCode::InvalidDigest));
        let resumed = [("content-length", "6"), ("content-range", "bytes 4-9/10")];
        assert_eq!(refusal(&resumed, None), Some(S3ErrorCode::InvalidRequest));
        let chunks =
            [("content-length", "6"), ("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER")];
        assert_eq!(refusal(&chunks, None), Some(S3ErrorCode::InvalidRequest));
    }
}
