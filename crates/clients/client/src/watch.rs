//! Watches keys: every change in order, once, whichever nodes fail meanwhile.
//!
//! The changes of one revision are atomic, and are delivered together. After a broken connection, a watch
//! resumes at any node after the last revision that it knows completely. A node keeps only the latest
//! changes. If no node still has all the missing ones, the watch says so instead of leaving any out.
//!
//! A watch can begin with an *initial listing*. It then delivers each existing key once, then
//! [`Watched::Current`], then the changes that came meanwhile, which are *deferred* until that point.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use proto::details;
use proto::v1::{ChangeType, DeleteCause, KeyChange, Listed, Reason, WatchRequest, WatchResponse};
use tonic::{Status, Streaming};

use crate::CHUNK_BYTES;
use crate::client::Client;
use crate::connection::attempt::BRIEF;
use crate::connection::node::Node;
use crate::error::{Error, Kind};
use crate::explain;
use crate::fault::{Effect, Fault};
use crate::meta::{Meta, WallTime};

/// The memory limit for deferred changes. Beyond it, they are delivered in the middle of the initial listing.
const DEFERRED_MAX_BYTES: usize = 64 << 20;

/// One change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyChanged {
    pub key: Bytes,
    /// The revision of the change. Changes with the same revision happened atomically.
    pub revision: u64,
    pub what: What,
}

/// The kind of a change: the key was written, or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    Put {
        meta: Meta,
        /// The new value; `None` if it is stored as a blob, which [`Client::download`] fetches.
        value: Option<Bytes>,
        /// When the value was written; `None` if that is not known.
        written: Option<WallTime>,
    },
    Deleted(Cause),
}

/// Why a key was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A client deleted the key.
    Request,
    /// The key's time to live ran out.
    Expired,
    /// The retention rules of its bucket deleted the key.
    Retention,
}

/// An event of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Watched {
    /// The next changes, in order. The changes of one revision are never split. The list is empty if the
    /// watch has only learnt how far it has come.
    Changes(Vec<KeyChanged>),
    /// The initial listing is complete. Only changes follow.
    Current,
    /// The watch has missed changes that no node keeps any more. A new watch can begin after the revision
    /// `begin_after`; 0 means that it must begin with an initial listing.
    TooOld { begin_after: u64 },
}

/// An open watch.
pub struct Watch {
    client: Client,
    prefix: Bytes,
    position: ResumePoint,
    stream: Option<(Arc<Node>, Streaming<WatchResponse>)>,
    /// The changes received since `position`. They are dropped on reconnecting, because the next node resumes
    /// from there.
    batch: PendingBatch,
    /// Changes to keys that were already listed, held back until the initial listing is complete or they
    /// exceed `DEFERRED_MAX_BYTES`.
    deferred: Vec<KeyChanged>,
    deferred_bytes: usize,
    /// Whether `Current` was just delivered, so that `deferred` is delivered next.
    is_deferred_due: bool,
}

/// The position from which a new stream resumes the watch.
enum ResumePoint {
    /// At the node's current revision.
    Now,
    /// In the initial listing; `None` means at its start.
    Listing(Option<Listed>),
    /// After this revision.
    After(u64),
}

/// Changes that were received, but whose revision or page of the listing is not complete yet.
#[derive(Default)]
struct PendingBatch {
    changes: Vec<KeyChanged>,
    deferred: Vec<KeyChanged>,
}

impl Client {
    /// Watches the keys with this prefix, beginning after the revision `from`. `Some(0)` begins with a
    /// listing of the existing keys, and `None` begins now. Nothing is sent before the first call of
    /// `Watch::next`.
    pub fn watch(&self, prefix: &[u8], from: Option<u64>) -> Watch {
        Watch {
            client: self.clone(),
            prefix: Bytes::copy_from_slice(prefix),
            position: match from {
                None => ResumePoint::Now,
                Some(0) => ResumePoint::Listing(None),
                Some(revision) => ResumePoint::After(revision),
            },
            stream: None,
            batch: PendingBatch::default(),
            deferred: Vec::new(),
            deferred_bytes: 0,
            is_deferred_due: false,
        }
    }
}

impl Watch {
    /// Returns the revision up to which every change has been delivered; `None` before that is known, and
    /// during the initial listing.
    pub fn revision(&self) -> Option<u64> {
        let ResumePoint::After(revision) = self.position else { return None };
        // After `Current`, the changes that came during the listing are still to be delivered.
        Some(self.deferred.first().map_or(revision, |next| next.revision - 1))
    }

    /// Waits for the next event, however long it takes. An error means that no node could be watched within
    /// the client's timeout, or that a response was not understood. After an error that is not `Rejected`,
    /// the next call resumes where this one ended.
    pub async fn next(&mut self) -> Result<Watched, Error> {
        loop {
            if std::mem::take(&mut self.is_deferred_due) {
                self.deferred_bytes = 0;
                return Ok(Watched::Changes(std::mem::take(&mut self.deferred)));
            }

            let response = match &mut self.stream {
                None => match self.open().await? {
                    OpenResult::FirstResponse(first) => first,
                    OpenResult::TooOld { begin_after } => return Ok(Watched::TooOld { begin_after }),
                },
                Some((node, stream)) => match next_response(node, stream).await {
                    Ok(Some(response)) => response,
                    result => {
                        if let Err(fault) = result {
                            log::debug!(
                                node:% = node.peer, why = fault.message.as_str();
                                "the watch goes on elsewhere"
                            );
                            if fault.broken {
                                self.client.pool.disconnect(node);
                            }
                        }
                        self.stream = None;
                        continue;
                    }
                },
            };

            match self.accept(response) {
                Ok(None) => {}
                Ok(Some(event)) => return Ok(event),
                Err(fault) => {
                    let (node, _) = self.stream.as_ref().expect("the response came from it");
                    return Err(explain::refusal(&node.peer, &fault));
                }
            }
        }
    }

    /// Opens a stream at a node that still has all the missing changes, and returns its first message, which
    /// comes at once. Returns `TooOld` once one member says so, and every other says so too, is off, or refuses
    /// until the timeout.
    async fn open(&mut self) -> Result<OpenResult, Error> {
        self.batch = PendingBatch::default();
        let mut retry = self.client.retry();
        // The nodes that have answered "too old", each with its `begin_after`.
        let mut too_old = BTreeMap::new();

        while too_old.is_empty() || !retry.do_all_refuse(Reason::TooOld) {
            let node = match retry.next_node().await {
                Err(error) if error.kind == Kind::NotExecuted && !too_old.is_empty() => break,
                node => node?,
            };
            let opening = open_stream(&node, self.request());
            let opened = retry.attempt(&node, BRIEF, CHUNK_BYTES).wait(Effect::None, opening).await;
            let fault = match opened {
                Ok(Ok((stream, first))) => {
                    self.stream = Some((node, stream));
                    return Ok(OpenResult::FirstResponse(first));
                }
                Ok(Err(status)) => {
                    if let Some(revision) = begin_after(&status) {
                        if too_old.is_empty() {
                            // A member that failed earlier may be back by now, so each gets another chance.
                            retry = self.client.retry();
                        }
                        too_old.insert(node.identity.node_id, revision);
                    }
                    Fault::of(&status, Effect::None)
                }
                Err(fault) => fault,
            };
            retry.record_failure(&node, fault).await?;
        }

        let is_listing = matches!(self.position, ResumePoint::Listing(_));
        let begin_after = if is_listing { 0 } else { too_old.into_values().min().unwrap_or(0) };
        Ok(OpenResult::TooOld { begin_after })
    }

    fn request(&self) -> WatchRequest {
        let (after, listed) = match &self.position {
            ResumePoint::Now => (None, None),
            ResumePoint::Listing(listed) => (Some(0), listed.clone()),
            ResumePoint::After(revision) => (Some(*revision), None),
        };
        WatchRequest { prefix: self.prefix.clone(), after, listed }
    }

    /// Processes a response, and returns the event that it completes, if any.
    fn accept(&mut self, response: WatchResponse) -> Result<Option<Watched>, Fault> {
        let WatchResponse { changes, complete, current, listed } = response;
        for change in changes {
            let change = parse_change(change)?;
            match &self.position {
                ResumePoint::Listing(progress)
                    if !self.batch.continues_listing(progress.as_ref(), &change) =>
                {
                    self.batch.deferred.push(change);
                }
                _ => self.batch.changes.push(change),
            }
        }
        if complete == 0 && listed.is_none() {
            return Ok(None);
        }

        // The batch is complete, so the resume point moves past it.
        let PendingBatch { mut changes, deferred } = std::mem::take(&mut self.batch);
        self.deferred_bytes += deferred.iter().map(KeyChanged::size).sum::<usize>();
        self.deferred.extend(deferred);
        match listed {
            Some(listed) if complete == 0 => self.position = ResumePoint::Listing(Some(listed)),
            _ => self.position = ResumePoint::After(complete),
        }

        if current {
            self.is_deferred_due = true;
            // The last page is empty, unless keys came after it was read. These are changes.
            self.deferred.extend(changes);
            self.deferred.sort_by_key(|change| change.revision);
            return Ok(Some(Watched::Current));
        }

        if self.deferred_bytes > DEFERRED_MAX_BYTES {
            self.deferred_bytes = 0;
            changes.append(&mut self.deferred);
        }
        Ok(Some(Watched::Changes(changes)))
    }
}

enum OpenResult {
    FirstResponse(WatchResponse),
    TooOld { begin_after: u64 },
}

impl PendingBatch {
    /// Whether `change` is the next key of the initial listing, and not a change to a key that was already
    /// listed. Only the listing comes in byte order.
    fn continues_listing(&self, progress: Option<&Listed>, change: &KeyChanged) -> bool {
        let last = self.changes.last().map(|last| &last.key).or(progress.map(|progress| &progress.key));
        matches!(change.what, What::Put { .. }) && last.is_none_or(|last| change.key > *last)
    }
}

impl KeyChanged {
    /// Estimates the bytes of memory that the change takes.
    fn size(&self) -> usize {
        let value = if let What::Put { value: Some(value), .. } = &self.what { value.len() } else { 0 };
        size_of::<KeyChanged>() + self.key.len() + value
    }
}

/// Starts a watch at one node, and waits for its first response.
async fn open_stream(
    node: &Node,
    request: WatchRequest,
) -> Result<(Streaming<WatchResponse>, WatchResponse), Status> {
    let mut stream = node.keys().watch(request).await?.into_inner();
    let first = stream.message().await?;
    first.map(|first| (stream, first)).ok_or_else(|| Status::unavailable("the watch ended at once"))
}

/// Waits for the next response, however long it takes, unless the connection goes silent. Returns `None` at the
/// end of the stream.
async fn next_response(
    node: &Node,
    stream: &mut Streaming<WatchResponse>,
) -> Result<Option<WatchResponse>, Fault> {
    tokio::select! {
        biased;
        message = stream.message() => message.map_err(|status| Fault::of(&status, Effect::None)),
        () = node.until_silent() => Err(Fault::timed_out(Effect::None)),
    }
}

/// If `status` refuses a watch as too old, returns the revision after which that node has all changes.
fn begin_after(status: &Status) -> Option<u64> {
    let detail = details::read(status.details()).filter(|detail| detail.reason() == Reason::TooOld)?;
    Some(detail.begin_after)
}

fn parse_change(change: KeyChange) -> Result<KeyChanged, Fault> {
    let what = match (change.r#type(), change.meta) {
        (ChangeType::Put, Some(meta)) => {
            let meta = Meta::from_wire(meta)?;
            // Messages share their memory. A copy lets the caller keep one value without keeping them all.
            let value = meta.hash.is_none().then(|| Bytes::copy_from_slice(&change.value));
            What::Put { meta, value, written: change.written.map(WallTime::from_wire) }
        }
        (ChangeType::Delete, _) => What::Deleted(match DeleteCause::try_from(change.cause) {
            Ok(DeleteCause::Expired) => Cause::Expired,
            Ok(DeleteCause::Retention) => Cause::Retention,
            _ => Cause::Request,
        }),
        _ => return Err(Fault::not_understood("a change of an unknown kind")),
    };
    Ok(KeyChanged { key: Bytes::copy_from_slice(&change.key), revision: change.revision, what })
}

#[cfg(test)]
mod tests {
    use proto::v1;

    use super::*;
    use crate::client::Targets;
    use crate::options::Options;

    async fn watch(from: Option<u64>) -> Watch {
        let nowhere = vec!["127.0.0.1:1".parse().unwrap()];
        Client::connect(Targets::Given(nowhere), Options::default()).await.unwrap().watch(b"", from)
    }

    fn put(key: &str, revision: u64) -> KeyChange {
        let meta = v1::Meta { modify_revision: revision, ..Default::default() };
        KeyChange {
            r#type: ChangeType::Put.into(),
            key: key.to_owned().into(),
            revision,
            meta: Some(meta),
            ..Default::default()
        }
    }

    fn deleted(key: &str, revision: u64) -> KeyChange {
        KeyChange {
            r#type: ChangeType::Delete.into(),
            key: key.to_owned().into(),
            revision,
            ..Default::default()
        }
    }

    /// A page of the initial listing, which has reached `key` at `revision`.
    fn page(changes: Vec<KeyChange>, key: &'static str, revision: u64) -> WatchResponse {
        WatchResponse { changes, listed: Some(Listed { key: key.into(), revision }), ..Default::default() }
    }

    fn changes_of(event: Option<Watched>) -> Vec<(String, u64)> {
        let Some(Watched::Changes(changes)) = event else { panic!("no changes: {event:?}") };
        changes.iter().map(|change| (String::from_utf8_lossy(&change.key).into(), change.revision)).collect()
    }

    fn owned(keys: &[(&str, u64)]) -> Vec<(String, u64)> {
        keys.iter().map(|(key, revision)| ((*key).into(), *revision)).collect()
    }

    #[tokio::test]
    async fn only_complete_revisions_are_delivered() {
        let mut watch = watch(Some(4)).await;
        let half = WatchResponse { changes: vec![put("a", 5)], ..Default::default() };
        assert_eq!(watch.accept(half.clone()).unwrap(), None);

        // The stream breaks here, and `open` starts again.
        watch.batch = PendingBatch::default();
        assert_eq!(watch.request().after, Some(4));
        assert_eq!(watch.accept(half).unwrap(), None);

        let rest = WatchResponse { changes: vec![deleted("b", 5)], complete: 7, ..Default::default() };
        assert_eq!(changes_of(watch.accept(rest).unwrap()), owned(&[("a", 5), ("b", 5)]));
        assert_eq!((watch.revision(), watch.request().after), (Some(7), Some(7)));
    }

    #[tokio::test]
    async fn all_keys_come_once_and_then_what_changed_meanwhile() {
        let mut watch = watch(Some(0)).await;
        let first = watch.accept(page(vec![put("a", 1), put("b", 2)], "b", 4)).unwrap();
        assert_eq!(changes_of(first), owned(&[("a", 1), ("b", 2)]));

        let second = watch.accept(page(vec![put("c", 3), put("d", 6), deleted("a", 5), put("b", 7)], "d", 7));
        assert_eq!(changes_of(second.unwrap()), owned(&[("c", 3), ("d", 6)]));
        assert_eq!(watch.revision(), None);
        let WatchRequest { after, listed, .. } = watch.request();
        assert_eq!((after, listed), (Some(0), Some(Listed { key: "d".into(), revision: 7 })));

        let last = WatchResponse {
            changes: vec![put("e", 9), deleted("b", 8)],
            complete: 9,
            current: true,
            listed: None,
        };
        assert_eq!(watch.accept(last).unwrap(), Some(Watched::Current));
        assert_eq!(watch.revision(), Some(4), "a watch from there delivers all remaining changes");

        let meanwhile = owned(&[("a", 5), ("b", 7), ("b", 8), ("e", 9)]);
        assert_eq!(changes_of(Some(watch.next().await.unwrap())), meanwhile);
        assert_eq!(watch.revision(), Some(9));
    }
}
