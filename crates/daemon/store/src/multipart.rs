//! Multipart uploads, in which a value arrives as numbered parts that are joined at the end.
//!
//! A principal that may only add keys can use them, but cannot complete one over an existing key.

use node::{
    access::web::authority::upload_secret,
    clock::now,
    data::objects::{IncomingValue, outgoing_blobs},
    space::retention::Admission,
};
use replica::{
    Condition, Etag, Key, Metadata, Operation, Value,
    state::{self, BlobRef, Meta, ObjectOutcome, Outcome, Part, PartSet, Upload as Multipart, UploadChange},
};

use crate::{
    download::Download,
    error::{Error, Result, has_changed, stored_meta},
    handle::Handle,
    principal::Access,
    upload::{Upload, UploadedValue},
    upload_ids::UploadIds,
};

impl Handle {
    /// Returns the converter between upload numbers and ids. Its secret is fetched on first use.
    pub async fn upload_ids(&self) -> Result<&UploadIds> {
        let derive = || async { Ok(UploadIds::new(upload_secret(self.node()).await?)) };
        self.store.upload_ids.get_or_try_init(derive).await
    }

    /// Begins a multipart upload to `key`, and returns its id.
    pub async fn begin_multipart(&self, key: Key, metadata: Metadata) -> Result<String> {
        self.principal().check(Access::Add, key.as_bytes())?;
        let ids = self.upload_ids().await?;
        match self.commit(Operation::Upload(UploadChange::Begin { key, metadata }), None).await? {
            Outcome::Object(ObjectOutcome::Begun { upload }) => Ok(ids.id(upload)),
            other => Err(other.into()),
        }
    }

    /// Looks up the open upload with this id, which must be for `key`. Pass `Access::Read` to list its parts,
    /// or `Access::Add` to continue it.
    pub async fn multipart(&self, access: Access, id: &str, key: &Key) -> Result<Multipart> {
        self.principal().check(access, key.as_bytes())?;
        let number = self.upload_ids().await?.number(id).ok_or(Error::NoUpload)?;
        let upload = self.view(move |view| Ok(state::upload(view.state, number)?)).await?;
        upload.filter(|upload| upload.key == *key).ok_or(Error::NoUpload)
    }

    /// Lists the open uploads for readable keys with this prefix.
    pub async fn multiparts(&self, prefix: String) -> Result<Vec<Multipart>> {
        self.view(move |view| {
            let readable = view.readable(prefix.as_bytes())?;
            let mut uploads = state::uploads(view.state)?;
            uploads.retain(|upload| upload.key.as_bytes().starts_with(readable));
            Ok(uploads)
        })
        .await
    }

    /// Lists up to `max_items` parts with numbers above `after`.
    pub async fn parts(&self, upload: &Multipart, after: u16, max_items: usize) -> Result<Vec<Part>> {
        let list = upload.id;
        self.view(move |view| Ok(state::parts(view.state, list, after, max_items)?)).await
    }

    /// Begins to receive a part. Fails if its announced `size` cannot fit together with the other parts.
    pub async fn upload_part(&self, upload: &Multipart, number: u16, size: Option<u64>) -> Result<Upload> {
        self.check_multipart(upload)?;
        let admission = Admission::of_part(self.node(), upload.key.as_bytes(), (upload.id, number), size);
        Upload::open(self, &upload.key, size, async {
            Ok(IncomingValue::for_part(self.node(), self.remote, admission.await?))
        })
        .await
    }

    /// Adds a part that [`Handle::upload_part`] has received, replacing an earlier part with this number.
    pub async fn put_part(&self, upload: &Multipart, number: u16, mut part: UploadedValue) -> Result<()> {
        self.check_multipart(upload)?;

        let Value::Blob { hash, size } = part.received.value else { unreachable!("a part is always a blob") };
        let change = UploadChange::Part { upload: upload.id, number, hash, size, md5: part.md5(), at: now() };
        has_changed(self.commit_upload(Operation::Upload(change), &mut part).await?)?;

        // The first part determines the value's EXIF times.
        for (name, value) in part.probed.exif_times.headers(self.node(), &upload.key) {
            if number == 1 && value.as_deref() != upload.metadata.header(name) {
                let change = UploadChange::Header { upload: upload.id, name: name.into(), value };
                has_changed(self.commit(Operation::Upload(change), None).await?)?;
            }
        }
        Ok(())
    }

    /// Keeps the upload from being aborted as idle, until the result is dropped.
    pub fn mark_multipart_active(&self, upload: &Multipart) -> impl Send + use<> {
        Admission::mark_active(self.node(), upload.id)
    }

    /// Reads these parts of an upload one after the other, to hash them.
    pub async fn download_parts(&self, upload: &Multipart, parts: &[Part]) -> Result<Download> {
        self.check_multipart(upload)?;
        let permit = self.download_permit().await?;
        let blobs = parts.iter().map(|part| BlobRef { hash: part.hash, size: part.size }).collect();
        let size = parts.iter().map(|part| part.size).sum();
        Ok(Download::new(outgoing_blobs(self.node(), blobs, 0, size), size, Some(permit)))
    }

    /// Joins these parts into the value of the upload's key, unless the upload has changed since it was
    /// looked up. `hash` is the BLAKE3 hash of all their bytes, and `md5` is the MD5 of their MD5s.
    pub async fn complete_multipart(
        &self,
        upload: &Multipart,
        parts: &[Part],
        hash: [u8; 32],
        md5: [u8; 16],
        condition: Condition,
    ) -> Result<Meta> {
        self.check_put(&upload.key, condition)?;

        let mut chosen = PartSet::default();
        parts.iter().for_each(|part| chosen.add(part.number));
        let size = parts.iter().map(|part| part.size).sum();
        let at = now();
        let change = UploadChange::Complete {
            upload: upload.id,
            changed: upload.changed,
            chosen,
            hash,
            size,
            etag: Etag::Parts { md5, count: parts.len() as u16 },
            at,
            condition,
        };

        let metadata = Metadata { written: at, ..upload.metadata.clone() };
        let (_, media) = self
            .classify_media(None, &upload.key, metadata, Value::Parts { hash, size, list: upload.id })
            .await?;
        stored_meta(self.commit_with_media(Operation::Upload(change), media, None).await?)
    }

    pub async fn abort_multipart(&self, upload: &Multipart) -> Result<()> {
        self.check_multipart(upload)?;
        has_changed(self.commit(Operation::Upload(UploadChange::Abort { upload: upload.id }), None).await?)
            .map(drop)
    }

    /// Checks that the principal may continue or abort the upload.
    fn check_multipart(&self, upload: &Multipart) -> Result<()> {
        self.principal().check(Access::Add, upload.key.as_bytes())
    }
}
