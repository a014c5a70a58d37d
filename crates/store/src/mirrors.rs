//! Mirrors. Only an admin changes them, because their alerts reach everybody.

use proto::v1::Reason;
use replica::{
    Operation, levels,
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
    /// Those whose files the principal may read.
    pub fn mirrors(self) -> Result<Vec<MirrorStatus>> {
        self.principal.check_any(Access::Read)?;
        let mut mirrors = state::mirrors(self.state)?;
        mirrors.retain(|status| self.principal.may(Access::Read, &status.mirror.settings.prefix));
        Ok(mirrors)
    }

    pub fn keeps_mirror_proofs(self) -> Result<bool> {
        Ok(state::level(self.state)? >= levels::MIRROR_PROOFS)
    }

    /// `None` while the bucket's files are being listed by age. Fails if a mirror has not started that.
    pub fn written_files(self, prefix: &[u8], revisions: Revisions) -> Result<Option<WrittenFiles>> {
        self.principal.check(Access::Read, prefix)?;
        match self.bucket_with_age_index(prefix)? {
            Some(bucket) if bucket.is_being_indexed => Ok(None),
            Some(_) => Ok(Some(state::written_files(self.state, prefix, revisions)?)),
            None => Err(Error::SourceChanged),
        }
    }

    fn bucket_with_age_index(self, prefix: &[u8]) -> Result<Option<state::Bucket>> {
        let name = String::from_utf8_lossy(state::bucket_of(prefix).unwrap_or_default());
        Ok(state::bucket(self.state, &name)?.filter(|bucket| bucket.usage.is_some()))
    }
}

impl Handle {
    /// Writes nothing if the mirror is there with these settings.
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

    pub async fn save_mirror(&self, name: String, fingerprint: u64, position: MirrorPosition) -> Result<()> {
        self.change_mirror(MirrorChange::Save { name, fingerprint, position, at: node::clock::now() })
            .await
            .map(drop)
    }

    pub async fn prove_mirror(
        &self,
        name: String,
        fingerprint: u64,
        expected: Box<MirrorProof>,
        proof: Box<MirrorProof>,
        position: Option<MirrorPosition>,
    ) -> Result<()> {
        self.principal().check_admin()?;
        self.store.require_level(levels::MIRROR_PROOFS).await?;
        let at = node::clock::now();
        self.change_mirror(MirrorChange::Prove { name, fingerprint, expected, proof, position, at })
            .await
            .map(drop)
    }

    /// Returns whether it was there. One that runs would only start again.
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
        self.store.require_level(levels::MIRRORS).await?;
        has_changed(self.commit(Operation::Mirror(change), None).await?)
    }
}
