//! The bytes of a value on their way in. No key refers to them before [`Handle::put`].

use bytes::Bytes;
use node::{
    objects::{Intake, Received},
    retention::Limit,
};
use replica::Key;
use time::PrimitiveDateTime;

use crate::{
    dates::ExifReader,
    error::Result,
    handle::{Handle, Route},
    principal::Access,
};

/// A value that is arriving. Memory use does not grow with its size.
pub struct Upload {
    intake: Intake,
    exif: ExifReader,
}

/// A value that has arrived. A quorum holds it if it is large.
pub struct Uploaded {
    pub(crate) received: Received,
    pub(crate) exif_time: Option<PrimitiveDateTime>,
    is_counted: bool,
}

impl Handle {
    /// Begins to receive a value for `key`. Fails if its announced `size` can never fit.
    pub async fn upload(&self, key: &Key, size: Option<u64>) -> Result<Upload> {
        self.principal().check(Access::Add, key.as_bytes())?;
        self.check_leader()?;
        let limit = Limit::of(self.node(), key.as_bytes(), size).await?;
        Ok(Upload::new(match self.route {
            Route::Relayed => Intake::new(self.node(), limit),
            Route::Direct(_) => Intake::at_leader(self.node(), limit)?,
        }))
    }

    pub(crate) fn count_upload(&self, uploaded: &mut Uploaded) {
        if !std::mem::replace(&mut uploaded.is_counted, true) {
            self.node().counts().uploads.add(self.started.elapsed());
        }
    }
}

impl Upload {
    pub(crate) fn new(intake: Intake) -> Upload {
        Upload { intake, exif: ExifReader::new() }
    }

    /// Waits while the disks cannot keep up. Fails once the value exceeds what its bucket can hold.
    pub async fn write(&mut self, bytes: Bytes) -> Result<()> {
        self.exif.write(&bytes);
        Ok(self.intake.write(bytes).await?)
    }

    /// The number of bytes so far.
    pub fn size(&self) -> u64 {
        self.intake.size()
    }

    /// `hash`: the BLAKE3 hash that the bytes must have. Required [at the leader](Handle::at_leader).
    pub async fn finish(self, hash: Option<[u8; 32]>) -> Result<Uploaded> {
        let exif_time = self.exif.finish();
        Ok(Uploaded { received: self.intake.finish_with(hash).await?, exif_time, is_counted: false })
    }
}

impl Uploaded {
    pub fn size(&self) -> u64 {
        self.received.size
    }

    /// Not computed [at the leader](Handle::at_leader).
    pub fn md5(&self) -> [u8; 16] {
        self.received.md5.unwrap_or_default()
    }
}
