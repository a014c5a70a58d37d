//! The service `Mirrors`: the state that `rusty-kv mirror` keeps in the cluster. Any node serves it, reading
//! at the read index and forwarding writes to the leader.
//!
//! A *mirror* copies the files below a prefix to a remote. Its *position* says which revisions the remote
//! has: all up to `head`, except for the `gaps`. Its *proof* holds the results of checking that copy.

use node::{
    Error,
    convert::time_to_wire,
    error::{malformed, rejected},
    net::stream::Reply,
};
use proto::v1::{self as wire, Reason, mirrors_server};
use replica::state::{
    Head, MIRRORS_MAX, MirrorPosition, MirrorProof, MirrorSettings, MirrorStatus, Revisions,
};
use tonic::{Request, Response};

use super::{Services, convert};

const NAME_MAX_BYTES: usize = 64;
/// The length to which the description of a remote is cut. It is only for display.
const REMOTE_MAX_BYTES: usize = 256;

#[tonic::async_trait]
impl mirrors_server::Mirrors for Services {
    async fn list_mirrors(
        &self,
        request: Request<wire::ListMirrorsRequest>,
    ) -> Reply<wire::ListMirrorsResponse> {
        let store = self.handle(&request);
        let mirrors = store.view(|view| view.mirrors()).await.map_err(mirror_error)?;
        let mirrors = mirrors.into_iter().map(mirror_to_wire).collect();
        Ok(Response::new(wire::ListMirrorsResponse { mirrors }))
    }

    async fn start_mirror(
        &self,
        request: Request<wire::StartMirrorRequest>,
    ) -> Reply<wire::StartMirrorResponse> {
        let store = self.handle(&request);
        let settings = request.into_inner().settings.unwrap_or_default();
        let wire::MirrorSettings { name, prefix, mut remote, fingerprint, alert_after_s } = settings;

        let prefix =
            replica::Key::new(prefix.to_vec()).map_err(|_| malformed("the prefix is no valid key"))?;
        remote.truncate(remote.floor_char_boundary(REMOTE_MAX_BYTES));
        let name = check_name(name)?;
        let prefix = prefix.as_bytes().to_vec();

        store
            .start_mirror(MirrorSettings { name, prefix, remote, fingerprint, alert_after_s })
            .await
            .map_err(mirror_error)?;
        Ok(Response::new(wire::StartMirrorResponse {}))
    }

    async fn list_written_files(
        &self,
        request: Request<wire::ListWrittenFilesRequest>,
    ) -> Reply<wire::ListWrittenFilesResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        let wire::Revisions { after, through } = request.revisions.unwrap_or_default();

        let _permit = self.list_permits.acquire().await;
        let page = store
            .view(move |view| view.written_files(&request.prefix, (after, through)))
            .await
            .map_err(mirror_error)?;

        let file_to_wire = |(key, head): (Vec<u8>, Head)| wire::WrittenFile {
            key: key.into(),
            revision: head.meta.modified,
            size: head.meta.size,
            hash: head.hash().to_vec().into(),
            overwritten: head.meta.created != head.meta.modified,
            written: head.metadata.map(|metadata| time_to_wire(metadata.written)),
        };
        // While the bucket's older files are still being indexed, there is no page, and the response is
        // empty.
        Ok(Response::new(page.map_or_else(Default::default, |page| wire::ListWrittenFilesResponse {
            revisions: Some(revisions_to_wire(page.revisions)),
            files: page.files.into_iter().map(file_to_wire).collect(),
            has_writes: page.has_writes,
        })))
    }

    async fn save_mirror(
        &self,
        request: Request<wire::SaveMirrorRequest>,
    ) -> Reply<wire::SaveMirrorResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        let position = position_from_wire(request.position.unwrap_or_default())?;
        store
            .save_mirror(check_name(request.name)?, request.fingerprint, position)
            .await
            .map_err(mirror_error)?;
        Ok(Response::new(wire::SaveMirrorResponse {}))
    }

    async fn prove_mirror(
        &self,
        request: Request<wire::ProveMirrorRequest>,
    ) -> Reply<wire::ProveMirrorResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        let name = check_name(request.name)?;
        let expected = proof_from_wire(request.expected.unwrap_or_default())?;
        let proof = proof_from_wire(request.proof.unwrap_or_default())?;
        let position = request.position.map(position_from_wire).transpose()?;

        store
            .prove_mirror(name, request.fingerprint, expected, proof, position)
            .await
            .map_err(mirror_error)?;
        Ok(Response::new(wire::ProveMirrorResponse {}))
    }

    async fn remove_mirror(
        &self,
        request: Request<wire::RemoveMirrorRequest>,
    ) -> Reply<wire::RemoveMirrorResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        let removed = store.remove_mirror(check_name(request.name)?).await.map_err(mirror_error)?;
        Ok(Response::new(wire::RemoveMirrorResponse { removed }))
    }
}

/// Returns the name if it is valid for a mirror. Few characters are allowed, because it becomes part of the
/// name of a systemd unit.
fn check_name(name: String) -> Result<String, Error> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if !is_plain || !(1..=NAME_MAX_BYTES).contains(&name.len()) {
        return Err(malformed(format!(
            "the mirror's name is not valid: it must have 1 to {NAME_MAX_BYTES} letters, digits, dots, \
             dashes or underscores"
        )));
    }
    Ok(name)
}

/// Parses a position. Its gaps must be in ascending order, must not overlap, and must not exceed `head`.
fn position_from_wire(
    wire::MirrorPosition { head, gaps }: wire::MirrorPosition,
) -> Result<MirrorPosition, Error> {
    let bounds = gaps.iter().flat_map(|gap| [gap.after, gap.through]).chain([head]);
    if gaps.len() > rules::MIRROR_GAPS_MAX || !bounds.is_sorted() {
        return Err(malformed("the position has too many gaps, or they are not in order"));
    }
    Ok(MirrorPosition { head, gaps: gaps.iter().map(|gap| (gap.after, gap.through)).collect() })
}

fn proof_from_wire(proof: wire::MirrorProof) -> Result<Box<MirrorProof>, Error> {
    let boards = &proof.stray_boards;
    let has_bad_name =
        boards.iter().any(|name| name.len() > NAME_MAX_BYTES || name.contains(char::is_control));
    if has_bad_name || boards.len() > rules::MIRROR_STRAY_BOARDS_MAX {
        return Err(malformed("the proof names too many boards, or one of them is no host name"));
    }

    Ok(Box::new(MirrorProof {
        copy_id: proof.copy_id,
        marked_ms: proof.marked_ms,
        read_back_ms: proof.read_back_ms,
        is_uncertain: proof.is_uncertain,
        is_incomplete: proof.is_incomplete,
        has_matched: proof.has_matched,
        stray_boards: proof.stray_boards,
    }))
}

fn proof_to_wire(proof: MirrorProof) -> wire::MirrorProof {
    wire::MirrorProof {
        copy_id: proof.copy_id,
        marked_ms: proof.marked_ms,
        read_back_ms: proof.read_back_ms,
        is_uncertain: proof.is_uncertain,
        is_incomplete: proof.is_incomplete,
        has_matched: proof.has_matched,
        stray_boards: proof.stray_boards,
    }
}

fn revisions_to_wire((after, through): Revisions) -> wire::Revisions {
    wire::Revisions { after, through }
}

fn mirror_to_wire(status: MirrorStatus) -> wire::Mirror {
    let behind_s = status.behind_s(store::now());
    let mirror = status.mirror;
    let MirrorSettings { name, prefix, remote, fingerprint, alert_after_s } = mirror.settings;
    let gaps = mirror.position.gaps.into_iter().map(revisions_to_wire).collect();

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
        proof: Some(proof_to_wire(mirror.proof)),
    }
}

/// Like `convert::api_error`, with the errors that are specific to mirrors.
fn mirror_error(error: store::Error) -> Error {
    match error {
        store::Error::NoBucket(_) => malformed(
            "a mirror copies a bucket or a folder in one, and there is no such bucket; `rusty-kv bucket list` shows all",
        ),
        store::Error::SourceChanged => {
            rejected(Reason::Changed, "the mirror or its bucket was removed or changed")
        }
        store::Error::TooMany => {
            rejected(Reason::Overloaded, format!("the cluster has {MIRRORS_MAX} mirrors; remove one"))
        }
        other => convert::api_error(other),
    }
}
