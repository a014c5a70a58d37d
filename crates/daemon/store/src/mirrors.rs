//! The records of mirrors. A mirror is a worker that copies the files of a folder to a remote.
//!
//! Its *position* says how far it has copied, its *proof* holds the results of its checks of the copy, and
//! its *fingerprint* identifies its folder and remote. Only an admin changes mirrors, because their alerts
//! reach everybody.

use proto::v1::Reason;
use replica::{
    Operation,
    state::{
        self, MirrorChange, MirrorPosition, MirrorProof, MirrorSettings, MirrorStatus, Revisions,
        WrittenFiles,
    },
};

use crate::{
    error::{Error, Result, has_changed},
    handle::Handle,
    principal::Access,
    view::View,
};

impl View<'_> {
    /// Returns the mirrors whose files the principal may read.
    pub fn mirrors(self) -> Result<Vec<MirrorStatus>> {
        self.principal.check_any(Access::Read)?;
        let mut mirrors = state::mirrors(self.state)?;
        mirrors.retain(|status| self.principal.may(Access::Read, &status.mirror.settings.prefix));
        Ok(mirrors)
    }

    /// Returns one page of the files under `prefix` that were written in `revisions`, or `None` while the
    /// bucket's age index is being built. Fails if the bucket has no such index; starting a mirror creates
    /// it.
    pub fn written_files(self, prefix: &[u8], revisions: Revisions) -> Result<Option<WrittenFiles>> {
        self.principal.check(Access::Read, prefix)?;
        match self.bucket_with_age_index(prefix)? {
            Some(bucket) if bucket.is_being_indexed => Ok(None),
            Some(_) => Ok(Some(state::written_files(self.state, prefix, revisions)?)),
            None => Err(Error::SourceChanged),
        }
    }

    /// Returns the bucket of `prefix` if it has an age index, even an incomplete one.
    fn bucket_with_age_index(self, prefix: &[u8]) -> Result<Option<state::Bucket>> {
        let name = String::from_utf8_lossy(state::bucket_of(prefix).unwrap_or_default());
        Ok(state::bucket(self.state, &name)?.filter(|bucket| bucket.usage.is_some()))
    }
}

impl Handle {
    /// Registers a mirror. Writes nothing if the mirror exists with these settings, and its bucket has an age
    /// index.
    pub async fn start_mirror(&self, settings: MirrorSettings) -> Result<()> {
        let wanted = settings.clone();
        let is_started = self.view(move |view| {
            let is_known = view.mirrors()?.iter().any(|status| status.mirror.settings == wanted);
            Ok(is_known && view.bucket_with_age_index(&wanted.prefix)?.is_some())
        });
        if !is_started.await? {
            self.change_mirror(MirrorChange::Start { settings, at: node::clock::now() }).await?;
        }
        Ok(())
    }

    /// Saves a mirror's position. Fails with `SourceChanged` unless the mirror exists with this fingerprint.
    pub async fn save_mirror(&self, name: String, fingerprint: u64, position: MirrorPosition) -> Result<()> {
        self.change_mirror(MirrorChange::Save { name, fingerprint, position, at: node::clock::now() })
            .await
            .map(drop)
    }

    /// Replaces a mirror's `expected` proof with `proof`, and saves `position` if given. Fails with
    /// `SourceChanged` if the mirror is gone, or if another request has changed its fingerprint or proof.
    pub async fn prove_mirror(
        &self,
        name: String,
        fingerprint: u64,
        expected: Box<MirrorProof>,
        proof: Box<MirrorProof>,
        position: Option<MirrorPosition>,
    ) -> Result<()> {
        self.principal().check_admin()?;

        let at = node::clock::now();
        self.change_mirror(MirrorChange::Prove { name, fingerprint, expected, proof, position, at })
            .await
            .map(drop)
    }

    /// Removes a mirror, and returns whether it existed. Fails while the mirror runs, because its worker
    /// would only register it again.
    pub async fn remove_mirror(&self, name: String) -> Result<bool> {
        self.principal().check_admin()?;

        let lock = state::mirror_lock(&name);
        if let Some(lock) = self.view(move |view| Ok(state::lock(view.state, &lock)?)).await? {
            let message = format!(
                "{} runs this mirror; stop it on every board first: sudo systemctl disable --now rusty-kv-mirror@{name}",
                lock.who
            );
            return Err(node::error::rejected(Reason::Unspecified, message).into());
        }

        self.change_mirror(MirrorChange::Remove { name }).await
    }

    async fn change_mirror(&self, change: MirrorChange) -> Result<bool> {
        self.principal().check_admin()?;
        has_changed(self.commit(Operation::Mirror(change), None).await?)
    }
}
