//! Adds files under the names that their senders gave them. Phones call every photograph `image.jpg`, and
//! cameras repeat an hour of names when summer time ends, so:
//! - no key is replaced: a different file of the same name gets a suffix from its hash, `image-9f3c01ab.jpg`;
//! - a file that is there already is not stored twice, so a request can be repeated when its outcome is
//!   unknown.

use replica::{
    Condition, Key, Metadata, Value,
    state::{self, Meta},
};

use crate::{
    content_hash::hash_of_value,
    error::{Error, Result},
    handle::Handle,
    keys::{OBJECT_KEY_MAX_BYTES, bucket_of, split_extension},
    principal::Access,
    read::Object,
    upload::UploadedValue,
    view::View,
};

/// The lengths of the suffixes, in hexadecimal digits. The long suffix is used if the short one collides.
const SUFFIX_DIGITS: [usize; 2] = [8, 32];
/// The length of the longest name, without its bucket, that leaves room for a suffix.
pub const ADDED_NAME_MAX_BYTES: usize = OBJECT_KEY_MAX_BYTES - "-".len() - SUFFIX_DIGITS[1];

/// The name under which HTTP serves the newest picture of a folder, unless a key has that name.
pub const LATEST_NAME: &str = "latest";

/// The result of `Handle::add`.
#[derive(Debug, PartialEq, Eq)]
pub struct AddedFile {
    pub key: String,
    pub meta: Meta,
    /// False if the key had these bytes already.
    pub is_new: bool,
}

/// When a file gets a suffix.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Suffix {
    IfNameIsTaken,
    Always,
}

impl Handle {
    /// Calls [`Handle::prepare_bucket`], and checks that an upload of `size` bytes to `key` could begin.
    pub async fn prepare_add(&self, key: &Key, size: u64) -> Result<()> {
        self.prepare_bucket(key).await?;
        self.upload(key, Some(size)).await.map(drop)
    }

    /// Creates the bucket of `key` if the bucket is missing and the principal may create it.
    ///
    /// A new bucket exposes the keys under its name to all access keys. So if such keys exist, this fails
    /// with [`Error::NoBucket`], and leaves the decision to the owner.
    pub async fn prepare_bucket(&self, key: &Key) -> Result<()> {
        match self.existing(key).await {
            Err(missing @ Error::NoBucket(_)) => {
                let name = bucket_of(key.as_bytes());
                let folder = format!("{name}/").into_bytes();
                let may_create = self.check_bucket_owner(&name).is_ok()
                    && self.view(move |view| view.is_unused_or_bucket(&folder)).await?;
                if !may_create {
                    return Err(missing);
                }

                self.create_bucket_with_trash(&name).await?;
            }
            result => drop(result?),
        }
        Ok(())
    }

    /// Stores an uploaded value as `name`, or under a suffixed name if a different file has that one.
    pub async fn add(
        &self,
        name: &str,
        uploaded: &mut UploadedValue,
        metadata: Metadata,
    ) -> Result<AddedFile> {
        Box::pin(self.add_file(name, Suffix::IfNameIsTaken, uploaded, metadata)).await
    }

    /// Like [`Handle::add`], but never writes to `name` itself. This is for a file that may be incomplete, and
    /// so must leave its name to the complete one.
    pub async fn add_with_suffix(
        &self,
        name: &str,
        uploaded: &mut UploadedValue,
        metadata: Metadata,
    ) -> Result<AddedFile> {
        Box::pin(self.add_file(name, Suffix::Always, uploaded, metadata)).await
    }

    async fn add_file(
        &self,
        name: &str,
        suffix: Suffix,
        uploaded: &mut UploadedValue,
        metadata: Metadata,
    ) -> Result<AddedFile> {
        let hash = hash_of_value(&uploaded.received.value);

        // Each race that is lost to another writer uses up one name, which bounds the attempts.
        for _ in 0..=candidate_names(name, hash).count() {
            let (key, existing) = self.choose_name(name, suffix, hash).await?;
            let name = String::from_utf8_lossy(key.as_bytes()).into_owned();
            if let Some(meta) = existing {
                return Ok(AddedFile { key: name, meta, is_new: false });
            }

            match self.put(key, uploaded, Condition::Absent, metadata.clone()).await {
                Err(Error::ConditionFalse(_)) => {}
                result => return result.map(|meta| AddedFile { key: name, meta, is_new: true }),
            }
        }
        Err(Error::ConditionFalse(None))
    }

    /// Moves a file to `name`, or to a suffixed name if a different file has that one, and returns the new
    /// key. `metadata` is used only if the move needs a copy, as into another bucket.
    ///
    /// After a failure the file may be in both places, but it is never lost.
    pub async fn move_to_free_name(&self, source: &Object, name: &str, metadata: Metadata) -> Result<Key> {
        self.principal().check(Access::Change, source.key.as_bytes())?;

        let (key, existing) = self.free_name(name, hash_of_value(&source.record.value)).await?;
        let (copy, is_moved) = match existing {
            Some(meta) => (meta, key == source.key),
            None => {
                self.check_space_to_move(&source.key, &key).await?;
                self.copy_to_move(source, key.clone(), Condition::Absent, metadata).await?
            }
        };

        if !is_moved {
            self.delete_while_copied(source, key.clone(), copy).await?;
        }
        Ok(key)
    }

    /// Returns the key under which [`Handle::add`] would store this value, with the key's `Meta` if it has
    /// the value already.
    pub async fn name_for(&self, name: &str, value: &Value) -> Result<(Key, Option<Meta>)> {
        self.free_name(name, hash_of_value(value)).await
    }

    /// Like [`Handle::name_for`], but for [`Handle::add_with_suffix`].
    pub async fn suffixed_name_for(&self, name: &str, value: &Value) -> Result<(Key, Option<Meta>)> {
        Box::pin(self.choose_name(name, Suffix::Always, hash_of_value(value))).await
    }

    /// Returns whether a file should get a suffix if its name is taken: it is a picture or a video, the
    /// principal may not replace the key, and the name has room for the suffix.
    pub fn needs_free_name(&self, name: &str, content_type: Option<&str>) -> bool {
        let has_room_for_suffix =
            name.split_once('/').is_some_and(|(_, path)| path.len() <= ADDED_NAME_MAX_BYTES);
        has_room_for_suffix
            && rules::media::Kind::of(name, content_type).is_some()
            && !self.principal().may(Access::Change, name.as_bytes())
    }

    /// Returns whether a file must get a suffix even if its name is free. A key named [`LATEST_NAME`] hides the
    /// newest picture, so it is not for a principal that could not delete it again.
    pub fn is_reserved_name(&self, name: &str) -> bool {
        name.rsplit('/').next() == Some(LATEST_NAME) && !self.principal().may(Access::Change, name.as_bytes())
    }

    /// Chooses the key for a file with this hash: the candidate that has these bytes already, with its
    /// `Meta`, or else the first free one. Fails with `ConditionFalse` if all candidates are taken.
    pub async fn free_name(&self, name: &str, hash: [u8; 32]) -> Result<(Key, Option<Meta>)> {
        Box::pin(self.choose_name(name, Suffix::IfNameIsTaken, hash)).await
    }

    /// Like [`Handle::free_name`]. With `Suffix::Always`, `name` is chosen only if it has these bytes already.
    async fn choose_name(&self, name: &str, suffix: Suffix, hash: [u8; 32]) -> Result<(Key, Option<Meta>)> {
        self.principal().check(Access::Add, name.as_bytes())?;

        let needs_suffix = suffix == Suffix::Always || self.is_reserved_name(name);
        let allowed_names =
            candidate_names(name, hash).filter(|name| self.principal().may(Access::Add, name.as_bytes()));
        let mut first_free = None;
        for key in allowed_names.filter_map(|name| Key::new(name).ok()) {
            match self.existing(&key).await? {
                Some(head) if head.hash() == hash => return Ok((key, Some(head.meta))),
                Some(_) => {}
                None if needs_suffix && key.as_bytes() == name.as_bytes() => {}
                None => first_free = first_free.or(Some((key, None))),
            }
        }
        first_free.ok_or(Error::ConditionFalse(None))
    }
}

impl View<'_> {
    /// Returns whether `folder` has no keys, or is a bucket by now: a concurrent request may have created the
    /// bucket, and stored a file in it.
    fn is_unused_or_bucket(self, folder: &[u8]) -> Result<bool> {
        Ok(state::heads(self.state, folder, folder, 1, usize::MAX)?.is_empty()
            || state::has_bucket(self.state, folder)?)
    }
}

/// Returns the names that a file with this hash can have, in order of preference.
fn candidate_names(name: &str, hash: [u8; 32]) -> impl Iterator<Item = String> {
    let (stem, extension) = split_extension(name);
    let hex = blake3::Hash::from(hash).to_hex();
    let suffixed = SUFFIX_DIGITS.map(|digits| format!("{stem}-{}{extension}", &hex[..digits]));
    let fits = |key: &String| key.split_once('/').is_none_or(|(_, path)| path.len() <= OBJECT_KEY_MAX_BYTES);
    [name.to_owned()].into_iter().chain(suffixed.into_iter().filter(fits))
}
