//! Reads a posted form part by part, as it arrives, by feeding the request's body to `parse::form`. A
//! truncated part ends with an error.

use bytes::Bytes;
use hyper::{HeaderMap, header::CONTENT_TYPE};
use s3s::{S3Error, S3Result, s3_error};

use crate::{
    body::RequestBody,
    parse::form::{FormEvent, FormParser, MalformedForm, PartHead, boundary},
};

pub struct FormReader {
    body: RequestBody,
    parser: FormParser,
    /// The head of the next part, once the current part has ended.
    next_head: Option<PartHead>,
    /// How many more bytes may arrive before reading fails; see `limit`.
    budget_bytes: u64,
}

/// Returns the multipart boundary from `Content-Type`, or `None` if the request is not a form.
pub fn boundary_of(headers: &HeaderMap) -> Option<&str> {
    boundary(headers.get(CONTENT_TYPE)?.to_str().ok()?)
}

impl FormReader {
    pub fn new(boundary: &str, body: RequestBody) -> FormReader {
        FormReader { body, parser: FormParser::new(boundary), next_head: None, budget_bytes: u64::MAX }
    }

    /// Sets a budget: once `bytes` more bytes have arrived, reading fails instead of waiting for more.
    pub fn limit(&mut self, bytes: u64) {
        self.budget_bytes = bytes;
    }

    /// Skips to the next part and returns its head, or `None` at the end of a complete form.
    pub async fn part(&mut self) -> S3Result<Option<PartHead>> {
        while self.bytes().await?.is_some() {}
        Ok(self.next_head.take())
    }

    /// Returns the next bytes of the current part, or `None` when the part is complete.
    pub async fn bytes(&mut self) -> S3Result<Option<Bytes>> {
        while self.next_head.is_none() {
            match self
                .parser
                .step()
                .map_err(|MalformedForm| s3_error!(InvalidRequest, "this form cannot be read"))?
            {
                FormEvent::Bytes(bytes) => return Ok(Some(bytes)),
                FormEvent::Part(part) => self.next_head = Some(part),
                FormEvent::End => break,
                FormEvent::More if self.budget_bytes == 0 => return Err(fields_too_large()),
                FormEvent::More => match self.body.next().await {
                    Some(Ok(bytes)) => {
                        self.budget_bytes = self.budget_bytes.saturating_sub(bytes.len() as u64);
                        self.parser.take(&bytes);
                    }
                    None if self.parser.may_end() => break,
                    _ => return Err(broken_off()),
                },
            }
        }
        Ok(None)
    }
}

pub fn fields_too_large() -> S3Error {
    s3_error!(MaxPostPreDataLengthExceededError, "the fields of this form are too large; nothing was stored")
}

/// The error for a body that ended early or timed out.
pub fn broken_off() -> S3Error {
    s3_error!(IncompleteBody, "the upload is incomplete, or came too slowly; nothing was stored")
}
