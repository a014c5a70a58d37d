//! Adds files under the names that their senders gave them. Phones call every photograph `image.jpg`, so:
//! - no key is replaced: a different file of the same name gets a suffix from its hash, `image-9f3c01ab.jpg`;
//! - a file that is there already is not stored twice, so a request can be repeated when its outcome is unknown.

use replica::{About, Condition, Key, state};

use crate::{
    comparison::{hash, hash_of_value},
    error::{Error, Result},
    handle::Handle,
    keys::{OBJECT_KEY_MAX_BYTES, bucket_of, split_extension},
    principal::Access,
    upload::Uploaded,
    view::View,
};

/// Hexadecimal digits of the suffixes. The longer one is for files whose shorter ones are equal.
const SUFFIX_DIGITS: [usize; 2] = [8, 32];
/// Longest name that leaves space for a suffix.
pub const ADDED_NAME_MAX_BYTES: usize = OBJECT_KEY_MAX_BYTES - "-".len() - SUFFIX_DIGITS[1];

#[derive(Debug, PartialEq, Eq)]
pub struct Added {
    pub key: String,
    /// If not, the key had these bytes already.
    pub is_new: bool,
}

impl Handle {
    /// Checks that `key` can be added, and creates its bucket if that is missing and the principal may.
    ///
    /// A new bucket opens the keys under its name to all access keys. So if there are any, this fails with
    /// [`Error::NoBucket`], and leaves the decision to the owner.
    pub async fn prepare_add(&self, key: &Key, size: u64) -> Result<()> {
        match self.existing(key).await {
            Err(missing @ Error::NoBucket(_)) => {
                let name = bucket_of(key.as_bytes());
                let folder = format!("{name}/").into_bytes();
                let is_unused = self.check_bucket_owner(&name).is_ok()
                    && self.view(move |view| view.is_unused_or_bucket(&folder)).await?;
                if !is_unused {
                    return Err(missing);
                }
                self.create_bucket(&name).await?;
            }
            found => drop(found?),
        }
        self.upload(key, Some(size)).await.map(drop)
    }

    /// Stores an uploaded value as `name`, or beside the different file that has this name.
    pub async fn add(&self, name: &str, uploaded: &mut Uploaded, about: About) -> Result<Added> {
        self.principal().check(Access::Add, name.as_bytes())?;
        let own = hash_of_value(&uploaded.received.value);
        let keys: Vec<(Key, String)> = names(name, own)
            .filter(|name| self.principal().may(Access::Add, name.as_bytes()))
            .filter_map(|name| Some((Key::new(name.as_str()).ok()?, name)))
            .collect();
        // Each lost race leaves one name fewer.
        for _ in 0..=keys.len() {
            let mut free = None;
            for (key, name) in &keys {
                match self.existing(key).await? {
                    Some(head) if hash(&head) == own => {
                        return Ok(Added { key: name.clone(), is_new: false });
                    }
                    Some(_) => {}
                    None => free = free.or(Some((key, name))),
                }
            }
            let Some((key, name)) = free else { break };
            match self.put(key.clone(), uploaded, Condition::Absent, about.clone()).await {
                Err(Error::ConditionFalse(_)) => {}
                stored => return stored.map(|_| Added { key: name.clone(), is_new: true }),
            }
        }
        Err(Error::ConditionFalse(None))
    }
}

impl View<'_> {
    /// A concurrent request may have created the bucket, and stored a file in it.
    fn is_unused_or_bucket(self, folder: &[u8]) -> Result<bool> {
        Ok(state::heads(self.state, folder, folder, 1, usize::MAX)?.is_empty()
            || state::has_bucket(self.state, folder)?)
    }
}

/// The names that a file with this hash can have, the best first.
fn names(name: &str, hash: [u8; 32]) -> impl Iterator<Item = String> {
    let (stem, extension) = split_extension(name);
    let hex = blake3::Hash::from(hash).to_hex();
    let suffixed = SUFFIX_DIGITS.map(|digits| format!("{stem}-{}{extension}", &hex[..digits]));
    [name.to_owned()].into_iter().chain(suffixed)
}
