//! An access key, and the request headers that prove it: AWS Signature Version 4, or Basic authentication.

use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA256, digest};
use ring::hmac;

use super::{Request, utc};

const REGION: &str = "us-east-1";
/// The size of the longest body that is signed. A longer one is sent unsigned, as most programs do.
const SIGNED_BODY_MAX_BYTES: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct AccessKey {
    pub id: String,
    pub secret: String,
}

impl Request {
    /// Signs everything that was added so far.
    pub fn signed(self, key: &AccessKey) -> Request {
        self.signed_at(key, SystemTime::now())
    }

    pub fn signed_at(mut self, key: &AccessKey, time: SystemTime) -> Request {
        sign(&mut self, key, time);
        self
    }

    /// Adds Basic authentication with the key's id and secret, as cameras and browsers send them.
    pub fn with_password(self, key: &AccessKey) -> Request {
        let login = STANDARD.encode(format!("{}:{}", key.id, key.secret));
        self.header("authorization", &format!("Basic {login}"))
    }
}

/// Adds the headers that sign the request with `key`. The signature covers the method, path, query and
/// headers, and also a short body if `signs_body` is set.
fn sign(request: &mut Request, key: &AccessKey, at: SystemTime) {
    let time = utc(at).replace(['-', ':'], "") + "Z";
    let day = &time[..8];
    let body_bytes: usize = request.body.iter().map(|chunk| chunk.len()).sum();
    let payload_hash = if request.signs_body && body_bytes <= SIGNED_BODY_MAX_BYTES {
        hex::encode(digest(&SHA256, &request.body.concat()))
    } else {
        "UNSIGNED-PAYLOAD".into()
    };
    request.headers.push(("x-amz-content-sha256".into(), payload_hash.clone()));
    request.headers.push(("x-amz-date".into(), time.clone()));

    let mut headers = request.headers.clone();
    headers.sort();
    let lines: String = headers.iter().map(|(name, value)| format!("{name}:{}\n", value.trim())).collect();
    let names: Vec<&str> = headers.iter().map(|(name, _)| name.as_str()).collect();
    let names = names.join(";");
    let mut query: Vec<String> =
        request.query.iter().map(|(name, value)| format!("{name}={value}")).collect();
    query.sort();
    let canonical_request = format!(
        "{}\n{}\n{}\n{lines}\n{names}\n{payload_hash}",
        request.method,
        request.path,
        query.join("&")
    );

    let scope = format!("{day}/{REGION}/s3/aws4_request");
    let string_to_sign = format!(
        "AWS4-HMAC-SHA256\n{time}\n{scope}\n{}",
        hex::encode(digest(&SHA256, canonical_request.as_bytes()))
    );
    let secret = format!("AWS4{}", key.secret).into_bytes();
    let signing_key =
        [day, REGION, "s3", "aws4_request"].iter().fold(secret, |secret, part| hmac_sha256(&secret, part));
    let signature = hex::encode(hmac_sha256(&signing_key, &string_to_sign));

    let authorization = format!(
        "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={signature}",
        key.id
    );
    request.headers.push(("authorization".into(), authorization));
}

fn hmac_sha256(key: &[u8], message: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message.as_bytes()).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    /// The expected signature comes from botocore, the library under boto3.
    #[test]
    fn signature_matches_botocore() {
        let key = AccessKey { id: "RKVEXAMPLE".into(), secret: "0123456789abcdefghijABCDEFGHIJ+/".into() };
        let request = Request::new("127.0.0.1:50080", "PUT", "cams/front door/1+1=2.jpg")
            .query("partNumber", "2")
            .query("uploadId", "a/b c")
            .header("content-type", "image/jpeg")
            .body("picture")
            .signed_at(&key, UNIX_EPOCH + Duration::from_secs(1_797_759_492));

        let proof = &request.headers.last().unwrap().1;
        assert_eq!(
            proof.rsplit_once("Signature=").unwrap().1,
            "1725c62f895fe33006780de4e93180dd2db2b0f8d1dbd66aac33240f1bd373e5",
            "{proof}"
        );
    }
}
