//! The S3 calls that list incomplete multipart uploads and their parts.

use s3s::{
    S3Request, S3Response,
    dto::{
        CommonPrefix, ETag, ListMultipartUploadsInput, ListMultipartUploadsOutput, ListPartsInput,
        ListPartsOutput, MultipartUpload, Part,
    },
};
use store::{Access, Handle, Multipart, WallTime, keys::common_prefix};

use super::{
    Reply,
    buckets::owner,
    conditions::date,
    keys::object_key,
    list_objects::items_max,
    listing::resume,
    xml_escape::{KeyEncoding, readable},
};
use crate::errors::to_s3;

/// Handles `ListParts`.
pub async fn parts(store: &Handle, request: S3Request<ListPartsInput>) -> Reply<ListPartsOutput> {
    let input = &request.input;
    let key = object_key(&input.bucket, &input.key)?;
    let upload = store.multipart(Access::Read, &input.upload_id, &key).await.map_err(to_s3)?;

    let max = items_max(input.max_parts)?;
    let marker = input.part_number_marker.unwrap_or_default();
    let after = marker.clamp(0, u16::MAX.into()) as u16;
    // One extra part shows whether another page follows.
    let limit = max as usize + 1;
    let stored_parts = store.parts(&upload, after, limit).await.map_err(to_s3)?;

    let parts: Vec<Part> = stored_parts
        .iter()
        .take(max as usize)
        .map(|part| Part {
            part_number: Some(part.number.into()),
            size: Some(part.size as i64),
            e_tag: Some(ETag::Strong(hex::encode(part.md5))),
            last_modified: Some(date(part.at)),
            ..Default::default()
        })
        .collect();
    Ok(S3Response::new(ListPartsOutput {
        bucket: Some(input.bucket.clone()),
        key: Some(input.key.clone()),
        upload_id: Some(input.upload_id.clone()),
        max_parts: Some(max),
        part_number_marker: Some(marker),
        next_part_number_marker: parts.last().and_then(|part| part.part_number),
        is_truncated: Some(max > 0 && stored_parts.len() > parts.len()),
        parts: Some(parts),
        owner: Some(owner()),
        ..Default::default()
    }))
}

/// Handles `ListMultipartUploads`. It reads all uploads with the prefix, and selects the page in memory.
pub async fn list(
    store: &Handle,
    request: S3Request<ListMultipartUploadsInput>,
) -> Reply<ListMultipartUploadsOutput> {
    let input = &request.input;
    let prefix = input.prefix.clone().unwrap_or_default();
    let delimiter = input.delimiter.clone().unwrap_or_default();
    let bucket = format!("{}/", input.bucket);
    let open_uploads = store.multiparts(format!("{bucket}{prefix}")).await.map_err(to_s3)?;
    let open_uploads =
        open_uploads.into_iter().filter_map(|upload| OpenUpload::of(upload, &bucket)).collect();

    let ids = store.upload_ids().await.map_err(to_s3)?;
    let marker = input.key_marker.as_deref().unwrap_or_default();
    let marker_id = input.upload_id_marker.as_deref().and_then(|id| ids.number(id));
    let max = items_max(input.max_uploads)?;
    let page = page(open_uploads, &prefix, &delimiter, (marker, marker_id), max as usize);

    let encoding = KeyEncoding::of(input.encoding_type.as_ref());
    let uploads = page.uploads.into_iter().map(|upload| MultipartUpload {
        key: Some(encoding.encode(upload.key)),
        upload_id: Some(ids.id(upload.id)),
        initiated: Some(date(upload.initiated_at)),
        owner: Some(owner()),
        ..Default::default()
    });
    let folders =
        page.folders.into_iter().map(|folder| CommonPrefix { prefix: Some(encoding.encode(folder)) });
    let (next_key, next) = page.next.unzip();
    // After a folder there is no id, and some clients expect one all the same.
    let next_id = next.map(|next| next.map_or_else(String::new, |upload| ids.id(upload)));

    Ok(S3Response::new(ListMultipartUploadsOutput {
        bucket: Some(input.bucket.clone()),
        prefix: Some(encoding.encode(prefix)),
        delimiter: encoding.delimiter(input.delimiter.clone()),
        key_marker: Some(encoding.encode(marker.to_owned())),
        upload_id_marker: input.upload_id_marker.clone().map(readable),
        max_uploads: Some(max),
        is_truncated: Some(next_key.is_some()),
        next_key_marker: next_key.map(|key| encoding.encode(key)),
        next_upload_id_marker: next_id,
        uploads: Some(uploads.collect()),
        common_prefixes: Some(folders.collect()),
        encoding_type: input.encoding_type.clone(),
        ..Default::default()
    }))
}

/// A multipart upload that is neither completed nor aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
struct OpenUpload {
    key: String,
    id: u64,
    initiated_at: WallTime,
}

impl OpenUpload {
    /// Strips `bucket`, which ends with a slash, from the upload's key. Returns `None` if the key is in
    /// another bucket, or is not UTF-8.
    fn of(upload: Multipart, bucket: &str) -> Option<OpenUpload> {
        let key = upload.key.as_bytes().strip_prefix(bucket.as_bytes())?;
        Some(OpenUpload {
            key: String::from_utf8(key.to_vec()).ok()?,
            id: upload.id,
            initiated_at: upload.metadata.written,
        })
    }
}

#[derive(Debug, Default)]
struct UploadPage {
    uploads: Vec<OpenUpload>,
    folders: Vec<String>,
    /// The markers for the next page: the key and id of this page's last entry, without an id for a folder.
    /// `None` on the last page.
    next: Option<(String, Option<u64>)>,
}

/// Selects one page of uploads, ordered by key and then by age. `after` has the key and the upload id at
/// which the previous page ended. Without an id, all uploads of that key are skipped.
fn page(
    mut open_uploads: Vec<OpenUpload>,
    prefix: &str,
    delimiter: &str,
    after: (&str, Option<u64>),
    max: usize,
) -> UploadPage {
    open_uploads.sort_by(|a, b| (&a.key, a.id).cmp(&(&b.key, b.id)));
    let (marker, marker_id) = after;
    let from = resume(marker, prefix, delimiter);
    let last_id = marker_id.unwrap_or(u64::MAX);
    let is_after_marker = |upload: &OpenUpload| {
        upload.key.as_bytes() >= &from[..]
            || !marker.is_empty() && upload.key == marker && upload.id > last_id
    };

    let mut page = UploadPage::default();
    let mut last = None;
    for upload in open_uploads.into_iter().filter(is_after_marker) {
        let folder = common_prefix(upload.key.as_bytes(), prefix.as_bytes(), delimiter.as_bytes());
        let folder = folder.map(|folder| upload.key[..folder.len()].to_owned());
        if folder.is_some() && folder.as_ref() == page.folders.last() {
            continue;
        }
        if page.uploads.len() + page.folders.len() == max {
            page.next = last;
            break;
        }

        match folder {
            Some(folder) => {
                last = Some((folder.clone(), None));
                page.folders.push(folder);
            }
            None => {
                last = Some((upload.key.clone(), Some(upload.id)));
                page.uploads.push(upload);
            }
        }
    }

    page
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open() -> Vec<OpenUpload> {
        let upload =
            |(key, id): (&str, u64)| OpenUpload { key: key.into(), id, initiated_at: WallTime::default() };
        [("b/2", 3), ("a", 9), ("b/1", 4), ("a", 10), ("c", 1)].map(upload).into()
    }

    /// Returns all pages, each as its uploads (`KEY ID`) followed by its folders.
    fn pages(delimiter: &str, max: usize) -> Vec<Vec<String>> {
        let mut pages = Vec::new();
        let mut after = (String::new(), None);
        loop {
            let page = page(open(), "", delimiter, (&after.0, after.1), max);
            let uploads = page.uploads.iter().map(|upload| format!("{} {}", upload.key, upload.id));
            pages.push(uploads.chain(page.folders).collect());
            match page.next {
                Some(next) => after = next,
                None => return pages,
            }
        }
    }

    #[test]
    fn uploads_come_in_order_and_each_once() {
        let all = ["a 9", "a 10", "b/1 4", "b/2 3", "c 1"];
        assert_eq!(pages("", 1_000), [all]);
        for max in 1..5 {
            assert_eq!(pages("", max).concat(), all);
        }
        assert_eq!(pages("", 0), [[""; 0]]);
    }

    #[test]
    fn a_folder_of_uploads_is_shown_once() {
        assert_eq!(pages("/", 1_000), [["a 9", "a 10", "c 1", "b/"]]);
        assert_eq!(pages("/", 1).concat(), ["a 9", "a 10", "b/", "c 1"]);
    }
}
