//! The service `Mirrors`. Any node serves it, reading at the read index and forwarding writes to the leader.

use node::{
    Error,
    convert::time_to_wire,
    error::{malformed, not_executed, rejected},
    stream::Reply,
};
use proto::v1::{self as wire, Reason, mirrors_server};
use replica::state::{Head, MIRRORS_MAX, MirrorPosition, MirrorSettings, MirrorStatus, Revisions};
use tonic::{Request, Response};

use super::{Services, messages};

const NAME_MAX_BYTES: usize = 64;
const REMOTE_MAX_BYTES: usize = 256;

#[tonic::async_trait]
impl mirrors_server::Mirrors for Services {
    async fn list_mirrors(
        &self,
        request: Request<wire::ListMirrorsRequest>,
    ) -> Reply<wire::ListMirrorsResponse> {
        let mirrors = self.handle(&request).view(|view| view.mirrors()).await.map_err(failure)?;
        Ok(Response::new(wire::ListMirrorsResponse { mirrors: mirrors.into_iter().map(shown).collect() }))
    }

    async fn start_mirror(
        &self,
        request: Request<wire::StartMirrorRequest>,
    ) -> Reply<wire::StartMirrorResponse> {
        let (store, asked) = (self.handle(&request), request.into_inner().settings.unwrap_or_default());
        let wire::MirrorSettings { name, prefix, mut remote, fingerprint, alert_after_s } = asked;
        let prefix =
            replica::Key::new(prefix.to_vec()).map_err(|_| malformed("the prefix is no valid key"))?;
        remote.truncate(remote.floor_char_boundary(REMOTE_MAX_BYTES));
        let (name, prefix) = (checked(name)?, prefix.as_bytes().to_vec());
        store
            .start_mirror(MirrorSettings { name, prefix, remote, fingerprint, alert_after_s })
            .await
            .map_err(failure)?;
        Ok(Response::new(wire::StartMirrorResponse {}))
    }

    async fn list_written_files(
        &self,
        request: Request<wire::ListWrittenFilesRequest>,
    ) -> Reply<wire::ListWrittenFilesResponse> {
        let (store, asked) = (self.handle(&request), request.into_inner());
        let wire::Revisions { after, through } = asked.revisions.unwrap_or_default();
        let _permit = self.lists.acquire().await;
        let page = store
            .view(move |view| view.written_files(&asked.prefix, (after, through)))
            .await
            .map_err(failure)?;
        let shown = |(key, head): (Vec<u8>, Head)| wire::WrittenFile {
            key: key.into(),
            revision: head.meta.modified,
            size: head.meta.size,
            hash: head.hash().to_vec().into(),
            overwritten: head.meta.created != head.meta.modified,
            written: head.about.map(|about| time_to_wire(about.written)),
        };
        Ok(Response::new(page.map_or_else(Default::default, |page| wire::ListWrittenFilesResponse {
            revisions: Some(to_wire(page.revisions)),
            files: page.files.into_iter().map(shown).collect(),
            has_writes: page.has_writes,
        })))
    }

    async fn save_mirror(
        &self,
        request: Request<wire::SaveMirrorRequest>,
    ) -> Reply<wire::SaveMirrorResponse> {
        let (store, asked) = (self.handle(&request), request.into_inner());
        let wire::MirrorPosition { head, gaps } = asked.position.unwrap_or_default();
        let bounds = gaps.iter().flat_map(|gap| [gap.after, gap.through]).chain([head]);
        if gaps.len() > rules::MIRROR_GAPS_MAX || !bounds.is_sorted() {
            return Err(malformed("the position has too many gaps, or they are not in order").into());
        }
        let position =
            MirrorPosition { head, gaps: gaps.iter().map(|gap| (gap.after, gap.through)).collect() };
        store.save_mirror(checked(asked.name)?, asked.fingerprint, position).await.map_err(failure)?;
        Ok(Response::new(wire::SaveMirrorResponse {}))
    }

    async fn remove_mirror(
        &self,
        request: Request<wire::RemoveMirrorRequest>,
    ) -> Reply<wire::RemoveMirrorResponse> {
        let (store, asked) = (self.handle(&request), request.into_inner());
        let removed = store.remove_mirror(checked(asked.name)?).await.map_err(failure)?;
        Ok(Response::new(wire::RemoveMirrorResponse { removed }))
    }
}

/// A name is also part of a unit's name.
fn checked(name: String) -> Result<String, Error> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    match is_plain && (1..=NAME_MAX_BYTES).contains(&name.len()) {
        true => Ok(name),
        false => Err(malformed(format!(
            "a mirror's name has up to {NAME_MAX_BYTES} letters, digits, dots, dashes and underscores"
        ))),
    }
}

fn to_wire((after, through): Revisions) -> wire::Revisions {
    wire::Revisions { after, through }
}

fn shown(status: MirrorStatus) -> wire::Mirror {
    let (behind_s, mirror) = (status.behind_s(store::now()), status.mirror);
    let MirrorSettings { name, prefix, remote, fingerprint, alert_after_s } = mirror.settings;
    let gaps = mirror.position.gaps.into_iter().map(to_wire).collect();
    wire::Mirror {
        settings: Some(wire::MirrorSettings {
            name,
            prefix: prefix.into(),
            remote,
            fingerprint,
            alert_after_s,
        }),
        position: Some(wire::MirrorPosition { head: mirror.position.head, gaps }),
        worker: status.worker.unwrap_or_default(),
        behind_s,
        missed: mirror.missed,
    }
}

fn failure(error: store::Error) -> Error {
    match error {
        store::Error::NeedsUpgrade(error) => not_executed(Reason::ProtocolVersion, error.message()),
        store::Error::NoBucket(_) => malformed(
            "a mirror copies a bucket or a folder in one, and there is no such bucket; `rusty-kv bucket list` shows all",
        ),
        store::Error::SourceChanged => {
            rejected(Reason::Changed, "the mirror or its bucket was removed or changed")
        }
        store::Error::TooMany => {
            rejected(Reason::Overloaded, format!("the cluster has {MIRRORS_MAX} mirrors; remove one"))
        }
        other => messages::failure(other),
    }
}
