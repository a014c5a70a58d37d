//! Presigned POST: an upload in a form whose fields carry a signed policy (`crate::parse::policy`).
//!
//! `s3s` would read the whole file into memory. Here only the fields are read before the signature is
//! checked, and the file is streamed. The form can do no more than the access key that has signed it.

use std::ops::RangeInclusive;

use bytes::Bytes;
use hyper::{
    HeaderMap, Method, Request, Response, StatusCode,
    header::{CONTENT_LENGTH, CONTENT_TYPE, ETAG, HeaderName, HeaderValue, LOCATION},
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::{Body, S3Error, S3Result, s3_error, xml::Serializer};
use store::{Keyring, now};

use super::{
    access::{check_headers, find_key},
    checksums::{BodySource, ExpectedChecksums},
    conditions::date,
    endpoint::Endpoint,
    headers::is_kept,
    objects::{NewObject, write},
    routing::not_path_style,
    xml_escape::readable,
};
use crate::{
    body::RequestBody,
    camera_refusals::Uploader,
    form_reader::{FormReader, boundary_of, fields_too_large},
    parse::{
        percent::decoded,
        policy::{self, Fields, Signature, field},
    },
};

/// The limit for the names and values of all fields before the file, as in S3.
const FIELDS_MAX_BYTES: usize = 20 << 10;
/// The limit for the bytes before the file, and again for those after it, including boundaries and part
/// headers.
const MARGIN_MAX_BYTES: u64 = 64 << 10;
/// The placeholder in a field's value that stands for the uploaded file's name.
const FILE_NAME: &str = "${filename}";

/// Returns whether the request posts a form to a bucket, and not to a folder in one.
pub fn is_form<B>(request: &Request<B>) -> bool {
    request.method() == Method::POST
        && !request.uri().path().trim_matches('/').contains('/')
        && boundary_of(request.headers()).is_some()
}

/// A form that has been read up to its file. Its signature is not verified yet.
pub struct SignedForm {
    bucket: String,
    fields: Fields,
    endpoint: Endpoint,
    content_length: Option<u64>,
    reader: FormReader,
}

impl SignedForm {
    /// Reads the fields before the file. Returns `None` if the form has no policy, such as that of a camera
    /// that waits to be asked for its password.
    pub async fn read(request: Request<RequestBody>) -> S3Result<Option<SignedForm>> {
        let (head, body) = request.into_parts();
        let Some(boundary) = boundary_of(&head.headers) else { return Ok(None) };

        let mut reader = FormReader::new(boundary, body);
        let mut fields = Fields::new();
        reader.limit(MARGIN_MAX_BYTES);
        let file_name = read_fields(&mut reader, &mut fields).await;
        // Errors in the fields count only if the form has a policy.
        if !fields.contains_key("policy") {
            return Ok(None);
        }
        insert_file_name(&mut fields, &file_name?)?;

        // The policy treats the URL's bucket as a field.
        let bucket = decoded(head.uri.path().trim_matches('/')).filter(|bucket| !bucket.contains('/'));
        let bucket = bucket.filter(|bucket| !bucket.is_empty()).ok_or_else(not_path_style)?;
        if fields.insert("bucket".into(), bucket.clone()).is_some_and(|sent| sent != bucket) {
            return Err(s3_error!(AccessDenied, "the form is for another bucket than its URL"));
        }

        let content_length =
            head.headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
        let endpoint = head.extensions.get::<Endpoint>().cloned().unwrap_or_default();
        Ok(Some(SignedForm { bucket, fields, endpoint, content_length, reader }))
    }

    /// Verifies the signature and the policy, and then receives and stores the file.
    pub async fn store(self, keyring: &Keyring, uploader: &Uploader) -> S3Result<Response<Body>> {
        let SignedForm { bucket, fields, endpoint, content_length, mut reader } = self;
        let signature = Signature::of(&fields)?;
        let key = find_key(keyring, signature.id).await?;
        let signed_policy = signature.verify(&key.secret)?;
        uploader.identify(&key);
        let allowed_sizes = policy::check(&signed_policy, &fields, &date(now()))?;

        // Announce a lower bound of the file's size, but only a large one: the store treats a small announced
        // size as exact, and then applies no limit while it receives.
        let min_size = content_length.map(|length| length.saturating_sub(2 * MARGIN_MAX_BYTES));
        let min_size = min_size.filter(|size| *size > MARGIN_MAX_BYTES);
        if min_size.is_some_and(|size| size > *allowed_sizes.end()) {
            return Err(too_large(&allowed_sizes));
        }

        let name = field(&fields, "key")?;
        let headers = headers_of(&fields)?;
        check_headers(&headers)?;
        let object = NewObject {
            bucket: &bucket,
            name,
            headers: &headers,
            is_signed: true,
            size: min_size,
            ttl: None,
        };

        reader.limit(u64::MAX);
        let file = FormFile { reader, allowed_sizes, received_bytes: 0 };
        let (md5, _) =
            write(&keyring.handle(key), object, ExpectedChecksums::of_form(&headers)?, file).await?;
        respond(&fields, &endpoint.url(&bucket, name), &bucket, name, &format!("\"{md5}\""))
    }
}

/// Reads the fields before the file, and returns the file's name without its folders.
async fn read_fields(reader: &mut FormReader, fields: &mut Fields) -> S3Result<String> {
    let mut total_bytes = 0;
    while let Some(part) = reader.part().await? {
        let name = part.field.to_ascii_lowercase();
        if name == "file" {
            let path = part.file_name.unwrap_or_default();
            return Ok(path.rsplit(['/', '\\']).next().unwrap_or_default().to_owned());
        }

        let mut value = Vec::new();
        total_bytes += name.len();
        while total_bytes + value.len() <= FIELDS_MAX_BYTES
            && let Some(bytes) = reader.bytes().await?
        {
            value.extend_from_slice(&bytes);
        }
        total_bytes += value.len();
        if total_bytes > FIELDS_MAX_BYTES {
            return Err(fields_too_large());
        }

        let value = String::from_utf8(value).map_err(|_| invalid_field(&name))?;
        if fields.insert(name.clone(), value).is_some() {
            return Err(s3_error!(InvalidArgument, "the form has the field {name:?} twice"));
        }
    }

    Err(not_one_file())
}

/// Replaces `${filename}` in all fields. As in S3, the policy is checked against the result.
fn insert_file_name(fields: &mut Fields, file_name: &str) -> S3Result<()> {
    let count: usize = fields.values().map(|value| value.matches(FILE_NAME).count()).sum();
    if count * file_name.len() > FIELDS_MAX_BYTES {
        return Err(fields_too_large());
    }
    fields.values_mut().for_each(|value| *value = value.replace(FILE_NAME, file_name));
    Ok(())
}

/// Converts to headers the fields that a PUT would send as headers.
fn headers_of(fields: &Fields) -> S3Result<HeaderMap> {
    let is_header = |name: &str| is_kept(name) || name.starts_with("x-amz-") || name == "content-md5";
    let header = |(name, value): (&String, &String)| {
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::from_bytes(value.as_bytes()).ok());
        header.ok_or_else(|| invalid_field(name))
    };
    fields.iter().filter(|(name, _)| is_header(name)).map(header).collect()
}

/// The file of a form. It ends with an error unless its size is allowed and the rest of the form arrives.
struct FormFile {
    reader: FormReader,
    allowed_sizes: RangeInclusive<u64>,
    received_bytes: u64,
}

impl BodySource for FormFile {
    async fn bytes(&mut self) -> S3Result<Option<Bytes>> {
        if let Some(bytes) = self.reader.bytes().await? {
            self.received_bytes += bytes.len() as u64;
            return if self.received_bytes > *self.allowed_sizes.end() {
                Err(too_large(&self.allowed_sizes))
            } else {
                Ok(Some(bytes))
            };
        }

        if self.received_bytes < *self.allowed_sizes.start() {
            let least = self.allowed_sizes.start();
            return Err(s3_error!(
                EntityTooSmall,
                "the policy requires at least {least} bytes; nothing was stored"
            ));
        }

        // S3 ignores the fields after the file, such as the form's button.
        self.reader.limit(MARGIN_MAX_BYTES);
        while let Some(part) = self.reader.part().await? {
            if part.field.eq_ignore_ascii_case("file") {
                return Err(not_one_file());
            }
        }
        Ok(None)
    }
}

/// Builds the success response that the form asks for. As in S3, an invalid redirect or status is ignored.
fn respond(fields: &Fields, url: &str, bucket: &str, name: &str, etag: &str) -> S3Result<Response<Body>> {
    let target = fields.get("success_action_redirect").or_else(|| fields.get("redirect"));
    let redirect =
        target.and_then(|target| redirect(target, [("bucket", bucket), ("key", name), ("etag", etag)]));
    let status = if redirect.is_some() {
        StatusCode::SEE_OTHER
    } else {
        match fields.get("success_action_status").map(String::as_str) {
            Some("200") => StatusCode::OK,
            Some("201") => StatusCode::CREATED,
            _ => StatusCode::NO_CONTENT,
        }
    };

    // A header that is built from a string must be ASCII, and the redirect may have any letter.
    let location = redirect.as_deref().unwrap_or(url).as_bytes();
    let mut response = Response::builder().status(status).header(ETAG, etag).header(LOCATION, location);
    let mut xml = Vec::new();
    if status == StatusCode::CREATED {
        let key = readable(name.to_owned());
        let elements = [("Location", url), ("Bucket", bucket), ("Key", key.as_str()), ("ETag", etag)];
        let mut writer = Serializer::new(&mut xml);
        writer.decl().map_err(S3Error::internal_error)?;
        writer
            .element("PostResponse", |writer| {
                elements.iter().try_for_each(|(name, text)| writer.content(name, text))
            })
            .map_err(S3Error::internal_error)?;
        response = response.header(CONTENT_TYPE, "application/xml");
    }
    response.body(Body::from(xml)).map_err(S3Error::internal_error)
}

/// Adds the parameters to the query of `target`. Returns `None` if it is not an http or https URL.
fn redirect(target: &str, parameters: [(&str, &str); 3]) -> Option<String> {
    let is_web = target.starts_with("http://") || target.starts_with("https://");
    if !is_web || target.contains(char::is_control) {
        return None;
    }

    let (url, fragment) = target.split_at(target.find('#').unwrap_or(target.len()));
    let query =
        parameters.map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC)));
    let separator = if url.contains('?') { '&' } else { '?' };
    Some(format!("{url}{separator}{}{fragment}", query.join("&")))
}

fn too_large(sizes: &RangeInclusive<u64>) -> S3Error {
    s3_error!(EntityTooLarge, "the policy allows at most {} bytes; nothing was stored", sizes.end())
}

fn not_one_file() -> S3Error {
    s3_error!(
        IncorrectNumberOfFilesInPostRequest,
        "the form has no field `file`, or several, but must have exactly one; nothing was stored"
    )
}

fn invalid_field(name: &str) -> S3Error {
    s3_error!(InvalidArgument, "the field {name:?} has characters that are not allowed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_keeps_query_and_fragment() {
        let to = |target| redirect(target, [("bucket", "b"), ("key", "a&b"), ("etag", "1")]);
        assert_eq!(to("https://app/done").unwrap(), "https://app/done?bucket=b&key=a%26b&etag=1");
        assert_eq!(to("http://app/?a=1#top").unwrap(), "http://app/?a=1&bucket=b&key=a%26b&etag=1#top");
        assert_eq!([to("javascript:alert(1)"), to("http://app/\r\na: b"), to("")], [None, None, None]);
    }

    #[test]
    fn redirect_may_have_an_accent() {
        let fields = Fields::from([("success_action_redirect".into(), "http://app/Küche".into())]);
        let response = respond(&fields, "http://pi/b/k", "b", "k", "1").unwrap();
        assert!(response.headers()[LOCATION].as_bytes().starts_with("http://app/Küche?".as_bytes()));
    }

    #[test]
    fn file_name_cannot_inflate_the_fields() {
        let mut fields = Fields::from([("key".into(), format!("ann/{FILE_NAME}"))]);
        insert_file_name(&mut fields, "1.jpg").unwrap();
        assert_eq!(fields["key"], "ann/1.jpg");
        fields.insert("key".into(), FILE_NAME.repeat(1_000));
        assert!(insert_file_name(&mut fields, &"a".repeat(1_000)).is_err());
    }
}
