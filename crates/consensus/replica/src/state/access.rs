//! Access keys, with which HTTP, S3 and FTP clients authenticate, and the certificate authority for https.
//!
//! S3 signatures are made with the secret itself, so the state has to keep it, as it keeps the private key of
//! the cluster's authority. An access key is a credential of its own, and opens only the HTTP and FTP
//! listeners.
//!
//! From feature level 5 on, a revoked id cannot be added again, so a restore does not revive its key. Adding
//! never overwrites a key, so a restore does not undo a rotation either.
//!
//! Debug output shows neither secrets nor private keys.

use std::fmt;

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::last_used::{Credential, LAST_USED, last_use};
use super::logouts::{LOGOUTS, Logouts, logouts};
use super::{AUTHORITY_MAX_BYTES, ApplyBatch, AuthorityRecord, ObjectOutcome, Table, layout, level};
use crate::{Error, KEY_MAX_BYTES, WallTime, levels};

/// How many access keys a cluster can have.
pub const ACCESS_KEYS_MAX: usize = 256;
/// The limit on the total length of the id, the secret and the name of an access key.
pub const ACCESS_KEY_TEXTS_MAX_BYTES: usize = 512;
/// How many revoked ids are remembered. Beyond that, the oldest ones are forgotten.
pub const REVOKED_KEYS_MAX: usize = 1_024;

const ACCESS_KEYS: Table<str, AccessKey> = Table::new(layout::ACCESS_KEYS, "access key");
const ROTATIONS: Table<str, Rotation> = Table::new(layout::ROTATIONS, "rotation");
/// The digests of the revoked ids, the oldest first.
const REVOKED: Table<(), Vec<[u8; 16]>> = Table::new(layout::REVOKED_KEYS, "list of revoked keys");
const AUTHORITY: Table<(), AuthorityRecord> = Table::new(layout::HTTPS_AUTHORITY, "authority for https");
const UPLOAD_SECRET: Table<(), [u8; 32]> = Table::new(layout::UPLOAD_SECRET, "secret for upload ids");
/// The BLAKE3 context for deriving the upload secret. It must never change, or the secret would too.
const UPLOAD_SECRET_CONTEXT: &str = "rusty-kv 2026-12-20 ids of uploads in parts";

/// A command that changes an access key or the authority for https.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessChange {
    /// Adds the key, unless its id exists or was revoked.
    Add(AccessKey),
    Revoke {
        id: String,
    },
    /// Sets the authority for https, if there is none yet.
    Authority(AuthorityRecord),
    /// Replaces the authority for https, if it still has the hash `old`. The old key is not kept.
    ReplaceAuthority {
        old: [u8; 32],
        new: AuthorityRecord,
    },
    /// Replaces the secret, if this is the key's next rotation.
    Rotate {
        id: String,
        secret: NewSecret,
        rotation: Rotation,
    },
    /// Adds to the key's logouts: one that a browser asks for, or those from a backup.
    LogOut {
        id: String,
        logouts: Logouts,
        now: WallTime,
    },
}

/// The secret that a rotation sets, wrapped to keep it out of debug output.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewSecret(pub String);

/// The last change of an access key's secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// The key's first rotation has number 1.
    pub number: u64,
    /// The client's id of the request, by which a retry is recognized.
    pub request: u64,
    pub at: WallTime,
}

/// A credential for HTTP, S3 and FTP, with the rights that it grants.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessKey {
    /// The public part, which clients call the access key or the user name.
    pub id: String,
    pub secret: String,
    /// A label that tells people what the key is for.
    pub name: String,
    pub role: AccessRole,
    /// Access is limited to the keys that begin with this prefix.
    pub prefix: Vec<u8>,
    /// Whether the secret may cross the network unencrypted.
    pub allow_http: bool,
    /// When the access key was created.
    pub made: WallTime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessRole {
    Read,
    /// May store new objects, but not read, overwrite or delete any.
    Add,
    Write,
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKey")
            .field("id", &self.id)
            .field("name", &self.name)
            .field("role", &self.role)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for NewSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NewSecret").finish_non_exhaustive()
    }
}

/// All access keys, in order of their ids.
pub fn access_keys(store: &dyn StateStore) -> Result<Vec<AccessKey>, Error> {
    ACCESS_KEYS.list(store, ACCESS_KEYS_MAX)
}

pub fn access_key(store: &dyn StateStore, id: &str) -> Result<Option<AccessKey>, Error> {
    ACCESS_KEYS.get(store, id)
}

pub fn last_rotation(store: &dyn StateStore, id: &str) -> Result<Option<Rotation>, Error> {
    ROTATIONS.get(store, id)
}

/// The authority that signs the nodes' certificates for https.
pub fn http_authority(store: &dyn StateStore) -> Result<Option<AuthorityRecord>, Error> {
    AUTHORITY.get(store, &())
}

/// Returns the secret for the ids of multipart uploads; `None` until there is an authority for https. It is
/// derived from the key of the first such authority and outlives it, so that a rotation aborts no upload.
pub fn upload_secret(store: &dyn StateStore) -> Result<Option<[u8; 32]>, Error> {
    // In this order, a rotation between the two reads does no harm.
    let authority = http_authority(store)?;
    let stored = UPLOAD_SECRET.get(store, &())?;
    Ok(stored.or(authority.map(|authority| blake3::derive_key(UPLOAD_SECRET_CONTEXT, &authority.key))))
}

pub(super) fn is_revoked(store: &dyn StateStore, id: &str) -> Result<bool, Error> {
    Ok(REVOKED.get(store, &())?.is_some_and(|revoked| revoked.contains(&digest(id))))
}

/// Hashes an id for the list of revoked ids, which long ids would make large.
fn digest(id: &str) -> [u8; 16] {
    *blake3::hash(id.as_bytes()).as_bytes().first_chunk().expect("a hash has 32 bytes")
}

impl ApplyBatch<'_> {
    /// Deletes the access key if it exists, and remembers its id as revoked. Call this at most once per
    /// entry: it reads the list of revoked ids from the store, so a second call would undo the first one's
    /// addition.
    pub(super) fn revoke(&mut self, id: &str) -> Result<(), Error> {
        self.writes.push(ACCESS_KEYS.delete(id));

        let credential = Credential::AccessKey(id.into());
        // Delete only records that exist: nodes below level 7 have none, and must compute the same writes.
        if last_use(self.store, &credential)?.is_some() {
            self.writes.push(LAST_USED.delete(&credential));
        }
        if last_rotation(self.store, id)?.is_some() {
            self.writes.push(ROTATIONS.delete(id));
        }
        self.forget_logouts(id)?;

        let mut revoked = REVOKED.get(self.store, &())?.unwrap_or_default();
        if level(self.store)? >= levels::REVOKED_KEYS && !revoked.contains(&digest(id)) {
            revoked.push(digest(id));
            revoked.drain(..revoked.len().saturating_sub(REVOKED_KEYS_MAX));
            self.writes.push(REVOKED.put(&(), &revoked));
        }
        Ok(())
    }

    pub(super) fn change_access(&mut self, change: AccessChange) -> Result<ObjectOutcome, Error> {
        self.changes_access = true;

        Ok(match change {
            AccessChange::Add(key) if access_key(self.store, &key.id)?.is_some() => ObjectOutcome::Unchanged,
            AccessChange::Add(key) if is_revoked(self.store, &key.id)? => ObjectOutcome::Unchanged,
            AccessChange::Add(key)
                if key.is_too_large() || access_keys(self.store)?.len() >= ACCESS_KEYS_MAX =>
            {
                ObjectOutcome::TooMany
            }
            AccessChange::Add(key) => {
                self.writes.push(ACCESS_KEYS.put(&key.id, &key));
                ObjectOutcome::Changed
            }

            AccessChange::Revoke { id } if access_key(self.store, &id)?.is_none() => ObjectOutcome::Unchanged,
            AccessChange::Revoke { id } => {
                self.revoke(&id)?;
                ObjectOutcome::Changed
            }
            AccessChange::Rotate { id, secret, rotation } => self.rotate_key(&id, secret, rotation)?,
            AccessChange::LogOut { id, logouts, now } => self.log_out(&id, logouts, now)?,

            AccessChange::Authority(_) if http_authority(self.store)?.is_some() => ObjectOutcome::Unchanged,
            AccessChange::ReplaceAuthority { old, .. }
                if http_authority(self.store)?.is_none_or(|current| current.hash != old) =>
            {
                ObjectOutcome::Unchanged
            }
            AccessChange::Authority(authority) | AccessChange::ReplaceAuthority { new: authority, .. }
                if authority.cert.len() + authority.key.len() > AUTHORITY_MAX_BYTES =>
            {
                ObjectOutcome::TooMany
            }
            AccessChange::Authority(authority) | AccessChange::ReplaceAuthority { new: authority, .. } => {
                // If this replaces an authority, save the upload secret, which cannot be derived afterwards.
                if let Some(secret) = upload_secret(self.store)? {
                    self.writes.push(UPLOAD_SECRET.put(&(), &secret));
                }
                self.writes.push(AUTHORITY.put(&(), &authority));
                ObjectOutcome::Changed
            }
        })
    }

    /// Replaces the key's secret. The outcome is `Unchanged` if the key does not exist, or if `rotation` is
    /// not its next one.
    fn rotate_key(
        &mut self,
        id: &str,
        secret: NewSecret,
        rotation: Rotation,
    ) -> Result<ObjectOutcome, Error> {
        let next = last_rotation(self.store, id)?.map_or(1, |last| last.number + 1);
        let Some(key) = access_key(self.store, id)? else { return Ok(ObjectOutcome::Unchanged) };
        if rotation.number != next {
            return Ok(ObjectOutcome::Unchanged);
        }

        let key = AccessKey { secret: secret.0, ..key };
        if key.is_too_large() {
            return Ok(ObjectOutcome::TooMany);
        }

        self.writes.push(ACCESS_KEYS.put(id, &key));
        self.writes.push(ROTATIONS.put(id, &rotation));
        self.forget_logouts(id)?;
        Ok(ObjectOutcome::Changed)
    }

    /// Adds to the logouts of the access key `id`. The outcome is `Unchanged` if there is no such key.
    fn log_out(&mut self, id: &str, added: Logouts, now: WallTime) -> Result<ObjectOutcome, Error> {
        let before = logouts(self.store, id)?;
        let mut after = before.clone();
        after.merge(added, now);
        if after == before || access_key(self.store, id)?.is_none() {
            return Ok(ObjectOutcome::Unchanged);
        }

        self.writes.push(LOGOUTS.put(id, &after));
        Ok(ObjectOutcome::Changed)
    }
}

impl AccessKey {
    fn is_too_large(&self) -> bool {
        self.id.len() + self.secret.len() + self.name.len() > ACCESS_KEY_TEXTS_MAX_BYTES
            || self.prefix.len() > KEY_MAX_BYTES
    }
}
