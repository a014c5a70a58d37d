//! Checks that the remote still holds the mirror's copy, and records the findings in the cluster.
//!
//! - Every board looks for the newest marker when its mirror starts, when it takes over, and once an hour.
//!   The hourly check also renews the marker, if this board is the worker and a new one is due.
//! - After sending files, the worker looks up the marker and one file of each transfer. The files count as
//!   sent only if it finds them all. That costs 1 lookup for each transfer, and usually up to 3 more for each
//!   minute in which files were sent. With the role `add`, such a minute costs 1 lookup and 1 refused upload.
//! - A clone of the remote's disk may have the marker, but lack later files. So the worker also looks for the
//!   newest sent file, unless that file is old enough to have expired.
//! - Once a day, the worker downloads a recent file and compares its hash. If even the newest file has
//!   expired, reading the marker is enough.
//!
//! A stray board is recorded for the alert `mirror-broken`, and changes neither the marker nor the position.
//! See [`super`] for the terms.

use std::{io, time::Duration};

use proto::v1::{ListWrittenFilesResponse, Mirror, MirrorPosition, MirrorSettings, Revisions, WrittenFile};
use rustix::system::uname;

use super::{
    bucket::has_files,
    check_error::CheckError,
    compare::{Comparison, find},
    names::{fallback_name, is_folder, name_of_file},
    position::covers,
    proof::{
        CopyIdentity, identity_if_absent, is_marker_due, is_read_back_due, is_recent_file, marker_name,
        record_board, record_weak_key,
    },
    record,
};
use crate::commands::mirror::{
    machine::{STAGED_MAX_BYTES, now_ms, sync_disks},
    remote::{Remote, RemoteAccess, remote_error},
};
use crate::terminal::escape::escape;
use client::{Client, Error, Kind};

/// Each board looks for the marker at least this often.
pub const CHECK_PERIOD: Duration = Duration::from_hours(1);
pub(super) const OTHER_COPY: &str = "this machine does not find the mirror's copy: the remote was emptied or \
                                     exchanged, or the settings lead elsewhere";

/// The checks of one mirror, against the remote as this board sees it.
#[derive(Clone, Copy)]
pub struct Audit<'a> {
    pub client: &'a Client,
    pub remote: &'a Remote,
    pub settings: &'a MirrorSettings,
}

/// Returns the host name, which identifies this board in a mirror's record and lock.
pub fn board_name() -> String {
    uname().nodename().to_string_lossy().into_owned()
}

impl Audit<'_> {
    /// Fetches the mirror's record from the cluster. Fails if the mirror was removed, or has another prefix
    /// or destination by now.
    pub async fn stored(&self) -> Result<Mirror, Error> {
        let stored = record::fetch(self.client, &self.settings.name).await?;
        stored.filter(|stored| self.is_ours(stored)).ok_or_else(record::changed_error)
    }

    /// Returns the newest page of the mirror's files in this range.
    pub async fn written_files(&self, range: Revisions) -> Result<ListWrittenFilesResponse, Error> {
        self.client.list_written_files(&self.settings.prefix, range).await
    }

    /// Returns whether the record has the same prefix and destination as this board's settings.
    fn is_ours(&self, stored: &Mirror) -> bool {
        record::fingerprint(stored) == self.settings.fingerprint
    }

    /// Fails if this board has a weak key, and records that for the alert `mirror-broken`.
    pub async fn require_secret_key(&self) -> Result<(), Error> {
        let Err(error) = self.remote.check_key() else { return Ok(()) };
        if let Some(stored) = record::fetch(self.client, &self.settings.name).await? {
            record::update(self.client, &stored, None, |proof| record_weak_key(proof, &board_name())).await?;
        }
        Err(error)
    }

    /// Determines and records which copy this board sees, without renewing the marker. This is the check of a
    /// board that waits for the lock, and of a stray worker.
    pub async fn check_as_spare(&self) -> Result<CopyIdentity, Error> {
        self.remote.probe().await?;
        let Some(stored) = record::fetch(self.client, &self.settings.name).await? else {
            return Ok(CopyIdentity::Unknown);
        };
        if !self.is_ours(&stored) {
            // The boards have different settings. This one may still take over, which starts its own copy
            // from the beginning.
            return self.record_identity(&stored, CopyIdentity::Other).await.map(|()| CopyIdentity::Unknown);
        }
        let identity = self.identify(&stored).await?;
        self.record_identity(&stored, identity).await.map(|()| identity)
    }

    /// Runs the check of the board that holds the lock, and fails if the remote is another copy. Also renews
    /// the marker when due, and deletes stale parts of interrupted uploads.
    pub async fn check_as_worker(&self) -> Result<(), CheckError> {
        self.remote.probe().await?;
        let stored = self.stored().await?;
        let Some(proof) = &stored.proof else { return Ok(()) };
        let identity = self.require_copy(&stored).await?;

        // Delete the parts before writing the marker, because they may have filled the disk.
        self.remote.delete_stale_parts().await?;
        let mut marker = (proof.copy_id, proof.marked_ms);
        if self.remote.access() != RemoteAccess::Blind
            && (proof.copy_id == 0 || is_marker_due(proof, now_ms()))
        {
            marker = self.write_marker(proof.copy_id).await?;
        }

        let has_matched = proof.has_matched || has_files(self.client, &self.settings.prefix).await?;
        let is_outdated = self.lacks_newest_file(&stored).await?;
        record::update(self.client, &stored, None, |proof| {
            (proof.copy_id, proof.marked_ms) = marker;
            proof.is_uncertain |= identity != CopyIdentity::Same || !self.remote.can_read();
            proof.is_incomplete |= is_outdated;
            proof.has_matched |= has_matched;
        })
        .await?;
        Ok(())
    }

    /// Writes a marker to the remote, and returns its `(copy_id, marked_ms)` for the caller to record. If
    /// `copy_id` is 0, the copy gets a new random id.
    pub async fn write_marker(&self, mut copy_id: u64) -> Result<(u64, u64), Error> {
        while copy_id == 0 {
            copy_id = getrandom::u64()
                .map_err(|error| Error::file("cannot name a marker", io::Error::other(error.to_string())))?;
        }

        let marked_ms = now_ms();
        let name = marker_name(&proto::v1::MirrorProof { copy_id, marked_ms, ..Default::default() });
        self.remote.write_marker(&name.expect("the copy has an id")).await?;
        Ok((copy_id, marked_ms))
    }

    /// Saves the position in the cluster, after checking that the files went to the copy `copy_id`.
    ///
    /// `receipts` has one file name from each transfer since the last save. Finding them beside the marker
    /// shows that the remote was not exchanged in between, as by a disk that was unmounted for a moment.
    pub async fn save(
        &self,
        copy_id: u64,
        position: MirrorPosition,
        receipts: Vec<String>,
    ) -> Result<(), CheckError> {
        sync_disks().await;
        let stored = self.stored().await?;
        if record::copy_id(&stored) != copy_id {
            let message = "the mirror has a new copy, and continues at its position";
            return Err(CheckError::Failed(Error::new(Kind::NotExecuted, message, "")));
        }

        let has_sent = !receipts.is_empty();
        let can_read = self.remote.can_read();
        if has_sent && can_read {
            let marker = stored.proof.as_ref().and_then(marker_name);
            if !self.remote.has_all(&Vec::from_iter(receipts.into_iter().chain(marker))).await? {
                self.require_copy(&stored).await?;
                let why = "it lacks files that it has just accepted, so they are sent again";
                return Err(CheckError::Failed(remote_error(why)));
            }
        } else if has_sent {
            self.require_copy(&stored).await?;
        }

        // Look for a rollback by the old position. Once the new files count as sent, they would hide the loss
        // from all later checks.
        let is_outdated = has_sent && self.lacks_newest_file(&stored).await?;
        record::update(self.client, &stored, Some(position), |proof| {
            proof.is_incomplete |= is_outdated;
            proof.has_matched |= has_sent;
            proof.is_uncertain |= !can_read;
        })
        .await?;
        Ok(())
    }

    /// Reads a recent file back if that is due, and records the result. Fails if the file is lost or damaged.
    /// Returns false only if a read is due, but there is no sent file to read.
    pub async fn read_back(&self) -> Result<bool, Error> {
        let stored = self.stored().await?;
        let is_due = stored.proof.as_ref().is_some_and(|proof| is_read_back_due(proof, now_ms()));
        if !is_due || !self.remote.can_read() {
            return Ok(true);
        }

        let Some((file, comparison)) = self.compare_recent_file(&stored).await? else { return Ok(false) };
        if self.identify(&stored).await? != CopyIdentity::Same {
            return Ok(true);
        }

        let is_intact = match comparison {
            Comparison::Same => true,
            // An old file may have expired at the remote. Then the marker is the only recent file, and it has
            // just been read.
            Comparison::Nothing => !is_recent_file(&file, now_ms()),
            Comparison::Other => false,
            Comparison::SameSize => return Ok(true),
            Comparison::Failed(why) => return Err(remote_error(&why)),
        };
        if is_intact {
            record::update(self.client, &stored, None, |proof| proof.read_back_ms = now_ms()).await?;
            return Ok(true);
        }

        record::update(self.client, &stored, None, |proof| proof.is_incomplete = true).await?;
        let message = format!("{} is missing or damaged at the remote", escape(&file.key));
        Err(Error::new(Kind::NotExecuted, message, self.repair_command()))
    }

    /// Determines whether this board's remote is the copy that `stored` describes. Records nothing.
    pub async fn identify(&self, stored: &Mirror) -> Result<CopyIdentity, Error> {
        let Some(proof) = &stored.proof else { return Ok(CopyIdentity::Unknown) };
        if let Some(marker) = marker_name(proof) {
            return Ok(match self.remote.has_marker(&marker).await? {
                Some(true) => CopyIdentity::Same,
                Some(false) => CopyIdentity::Other,
                None => CopyIdentity::Unknown,
            });
        }

        if !self.remote.can_read() {
            return Ok(CopyIdentity::Unknown);
        }
        // Without a marker, as with a position saved by version 0.4.0, a sent file identifies the copy.
        Ok(match self.compare_recent_file(stored).await? {
            None | Some((_, Comparison::Same | Comparison::SameSize)) => CopyIdentity::Same,
            Some((file, Comparison::Nothing)) => {
                identity_if_absent(proof, file.written.unwrap_or_default().ms, now_ms())
            }
            Some((_, Comparison::Other | Comparison::Failed(_))) => CopyIdentity::Unknown,
        })
    }

    /// Fails if this board sees another copy than the mirror's, and otherwise records that it is not stray.
    ///
    /// A transfer may hide the marker, so the board is recorded as stray only by `check_as_spare`, which
    /// follows when its worker has ended.
    async fn require_copy(&self, stored: &Mirror) -> Result<CopyIdentity, CheckError> {
        let identity = self.identify(stored).await?;
        if identity == CopyIdentity::Other {
            return Err(CheckError::OtherCopy(self.other_copy()));
        }
        self.record_identity(stored, identity).await?;
        Ok(identity)
    }

    async fn record_identity(&self, stored: &Mirror, identity: CopyIdentity) -> Result<(), Error> {
        record::update(self.client, stored, None, |proof| record_board(proof, &board_name(), identity)).await
    }

    /// Returns the error for a board that does not find the mirror's copy.
    pub fn other_copy(&self) -> Error {
        Error::new(
            Kind::NotExecuted,
            OTHER_COPY,
            format!(
                "if another board finds the copy, take its settings. Otherwise check the remote, and test the \
                 password. If both are right, accept the copy as it is with `sudo rusty-kv mirror adopt {}`, \
                 or fill it: {}",
                self.settings.name,
                self.repair_command()
            ),
        )
    }

    /// Returns the command that sends the missing files, for use in messages.
    pub fn repair_command(&self) -> String {
        format!("sudo rusty-kv mirror check {} --send", self.settings.name)
    }

    /// Returns whether the remote has the marker, but lacks the newest file that counts as sent and is too
    /// recent to have expired. That reveals an earlier state of the right copy, such as a snapshot or a
    /// cloned disk.
    async fn lacks_newest_file(&self, stored: &Mirror) -> Result<bool, Error> {
        let Some(proof) = &stored.proof else { return Ok(false) };
        let Some(marker) = marker_name(proof) else { return Ok(false) };
        if proof.is_incomplete || !proof.has_matched || !self.remote.can_read() {
            return Ok(false);
        }

        let files = self.newest_sent_files(stored).await?;
        let Some(file) = files.iter().find(|file| is_recent_file(file, now_ms())) else { return Ok(false) };
        // Names 0 and 1 are enough: a file gets a later name only if name 1 is taken.
        let mut names: Vec<_> =
            (0..=1).filter_map(|number| name_of_file(&self.settings.prefix, file, number)).collect();
        if !self.remote.look_up(&names[..1]).await?.is_empty() {
            return Ok(false);
        }

        // Look up the file and the marker together, so that a briefly absent disk does not count as a loss.
        names.extend(fallback_name(&self.settings.prefix, file, 1));
        names.push(marker.clone());
        let lookups = self.remote.look_up(&names).await?;
        Ok(lookups.len() == 1 && lookups.get(&marker).is_some_and(Result::is_ok))
    }

    /// Returns the files, at most two, that `lacks_newest_file` and `read_back` look for.
    pub async fn sampled_files(&self, stored: &Mirror) -> Result<Vec<WrittenFile>, Error> {
        let files = self.newest_sent_files(stored).await?;
        let newest = files.iter().find(|file| is_recent_file(file, now_ms())).cloned();
        let mut sampled = Vec::from_iter(newest.into_iter().chain(file_to_read_back(files)));
        sampled.dedup();
        Ok(sampled)
    }

    /// Picks a recently sent file and compares it with the remote. Returns `None` if no file counts as sent.
    async fn compare_recent_file(&self, stored: &Mirror) -> Result<Option<(WrittenFile, Comparison)>, Error> {
        let Some(file) = file_to_read_back(self.newest_sent_files(stored).await?) else { return Ok(None) };
        let comparison =
            find(self.remote, &self.settings.prefix, std::slice::from_ref(&file)).await?.remove(0);
        Ok(Some((file, comparison)))
    }

    /// Returns the newest files that count as sent, newest first, from at most one page of the listing.
    async fn newest_sent_files(&self, stored: &Mirror) -> Result<Vec<WrittenFile>, Error> {
        let position = stored.position.clone().unwrap_or_default();
        let mut files = Vec::new();
        let mut through = position.head;
        while files.is_empty() && through > 0 {
            let page = self.written_files(Revisions { after: 0, through }).await?;
            through = page.revisions.unwrap_or_default().after;
            files = page.files;
            files.retain(|file| covers(&position, file.revision) && !is_folder(file));
        }
        Ok(files)
    }
}

/// Picks the newest file, but prefers a small recent one to a large one: a picture is cheaper to read than a
/// video.
fn file_to_read_back(newest_first: Vec<WrittenFile>) -> Option<WrittenFile> {
    newest_first
        .into_iter()
        .min_by_key(|file| (!is_recent_file(file, now_ms()), file.size > STAGED_MAX_BYTES))
}
