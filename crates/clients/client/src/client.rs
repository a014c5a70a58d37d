//! The `Client` handle: connecting to a cluster, and the calls that move at most 64 KiB.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use discovery::Peer;
use proto::v1::call_request::Call;
use proto::v1::call_response::Answer;
use proto::v1::{self, Reason, WriteResult};

use crate::address_cache::AddressCache;
use crate::cluster_id::ClusterId;
use crate::connection::attempt::BRIEF;
use crate::connection::pool::Pool;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::explain;
use crate::fault::{Effect, Fault};
use crate::find::{self, Found};
use crate::meta::{Condition, Meta};
use crate::options::Options;
use crate::refresh::start_refresh;
use crate::survey::Survey;
use crate::{INLINE_VALUE_BYTES, KEY_BYTES};

/// A handle on one cluster. Clones share its connections.
#[derive(Clone)]
pub struct Client {
    pub(crate) pool: Arc<Pool>,
    /// The settings for calls through this handle. Each clone has its own copy.
    pub options: Options,
    /// Whether small calls are parts of a transfer, so that their time counts from their last progress.
    is_transfer: bool,
}

/// Where to find the nodes.
#[derive(Clone, Debug)]
pub enum Targets {
    /// At these addresses. One node that answers is enough; the others are learned from it.
    Given(Vec<Peer>),
    /// Found by mDNS and among the remembered addresses.
    Find,
}

/// The result of a conditional write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    /// The write took effect. Contains the key's new metadata.
    Done(Meta),
    /// The condition did not hold. Contains the key's current metadata, or `None` if there is no such key.
    ConditionFalse(Option<Meta>),
}

/// The result of a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deleted {
    Done,
    /// There was no such key.
    Absent,
    /// The condition did not hold. Contains the key's current metadata, or `None` if there is no such key.
    ConditionFalse(Option<Meta>),
}

/// A key's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A small value, with its bytes.
    Inline(Meta, Bytes),
    /// A value that is stored as a blob. [`Client::download`] fetches its bytes.
    Large(Meta),
}

impl Written {
    /// Returns the key's modify revision, or 0 if there is no such key.
    pub(crate) fn revision(&self) -> u64 {
        match self {
            Written::Done(meta) | Written::ConditionFalse(Some(meta)) => meta.modify_revision,
            Written::ConditionFalse(None) => 0,
        }
    }
}

impl Client {
    /// Creates a client for the cluster at `targets`. With given addresses, nothing is sent before the first
    /// call. From then on, a background task renews the login until the last clone is dropped.
    pub async fn connect(targets: Targets, options: Options) -> Result<Client, Error> {
        let cache = AddressCache::of_user();
        let cache_to_update = if options.remember { cache.clone() } else { None };

        let wanted = options.cluster.as_deref();
        let login = options.login.as_ref();
        let may_search = matches!(targets, Targets::Find);
        let (Found { peers, cluster }, connections) = match targets {
            Targets::Given(peers) => (Found { peers, cluster: None }, Vec::new()),
            Targets::Find => find::find_connected(wanted, cache.as_ref(), login, options.timeout).await?,
        };

        let pool = Pool::new(peers, options.cluster.clone(), cluster, cache_to_update, options.connections);
        let pool = pool.with_login(options.login.clone());
        for node in connections {
            pool.adopt(&node);
        }
        Ok(Client::with_pool(start_refresh(pool, may_search), options))
    }

    pub(crate) fn with_pool(pool: Arc<Pool>, options: Options) -> Client {
        Client { pool, options, is_transfer: false }
    }

    /// Returns a handle for a transfer of many values. Its time limit is [`Options::stall`], so that an election
    /// does not fail them all. Its small reads and writes may also wait behind each other while bytes move.
    pub fn for_transfer(mut self) -> Client {
        self.options.timeout = self.options.stall;
        Client { is_transfer: true, ..self }
    }

    /// Makes the transfers of all clones wait up to five minutes if no board can be reached any more. `notify` gets
    /// a message for the user when they begin to wait, and when they go on.
    #[doc(hidden)]
    pub fn wait_out_dropouts(&self, notify: impl Fn(&str) + Send + Sync + 'static) {
        self.pool.dropouts.wait_out(Box::new(notify));
    }

    /// Asks the given addresses to identify themselves, so that [`Client::ambiguity`] has an answer. Ends
    /// within `time`, and soon after the first node has answered.
    pub async fn identify_nodes(&self, time: Duration) {
        self.pool.identify_nodes(time).await;
    }

    /// Returns the cluster's id, or `None` until one of its nodes has been discovered or has answered.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.pool.cluster()
    }

    /// Returns the addresses at which the cluster's nodes may be, the most promising first.
    pub fn addresses(&self) -> Vec<Peer> {
        self.pool.candidates()
    }

    /// Returns the bytes that have moved over the open connections, without pings. It falls when one is closed.
    #[doc(hidden)]
    pub fn moved_bytes(&self) -> u64 {
        self.pool.connections().iter().map(|node| node.liveness().moved_bytes).sum()
    }

    /// Whether both handles share their connections.
    #[doc(hidden)]
    pub fn is_clone_of(&self, other: &Client) -> bool {
        Arc::ptr_eq(&self.pool, &other.pool)
    }

    /// Returns whether the authority with this hash signed this client's certificate. Always true without a
    /// login.
    #[doc(hidden)]
    pub fn is_trusted_by(&self, authority: &[u8]) -> bool {
        self.pool.is_trusted_by(authority)
    }

    /// Returns an error if nodes of more than one matching cluster have answered so far. Asking the user is
    /// better than writing to the wrong cluster.
    pub fn ambiguity(&self) -> Option<Error> {
        let seen = self.pool.clusters_seen();
        (seen.len() > 1).then(|| find::ambiguous_cluster(&seen))
    }

    /// Stores a value of at most 64 KiB; [`Client::put`] takes any size.
    pub async fn set(
        &self,
        key: &[u8],
        value: impl Into<Bytes>,
        condition: Option<Condition>,
    ) -> Result<Written, Error> {
        self.set_file(key, value.into(), condition, None).await
    }

    /// Stores a small value like `set`, optionally with a file's modification time in nanoseconds since 1970.
    pub(crate) async fn set_file(
        &self,
        key: &[u8],
        value: Bytes,
        condition: Option<Condition>,
        mtime_ns: Option<i64>,
    ) -> Result<Written, Error> {
        check_key(key)?;
        if value.len() > INLINE_VALUE_BYTES {
            return Err(rejected(
                Reason::ValueSize,
                format!("{} bytes are too many for set; upload them", value.len()),
            ));
        }

        let request = v1::SetRequest {
            key: Bytes::copy_from_slice(key),
            value,
            condition: Condition::to_wire(condition),
            mtime_ns,
            ..Default::default()
        };
        let bytes = key.len() + request.value.len();
        self.write(bytes, |session| Call::Set(v1::SetRequest { session, ..request.clone() }), parse_set).await
    }

    /// Reads a key. Returns `None` if there is no such key.
    pub async fn get(&self, key: &[u8]) -> Result<Option<Value>, Error> {
        Ok(self.get_with(key, self.retry()).await?.map(|(value, _)| value))
    }

    /// Reads a key like `get`, within the time of `retry`. Also returns the modification time that was stored
    /// with the value, if any, in nanoseconds since 1970.
    pub(crate) async fn get_with(
        &self,
        key: &[u8],
        mut retry: Retry,
    ) -> Result<Option<(Value, Option<i64>)>, Error> {
        check_key(key)?;
        let request = v1::GetRequest { key: Bytes::copy_from_slice(key) };

        loop {
            let node = retry.next_node().await?;
            let call = Call::Get(request.clone());
            let answer = retry.attempt(&node, BRIEF, INLINE_VALUE_BYTES).small_call(Effect::None, call).await;
            match answer.and_then(parse_get) {
                Ok(value) => return Ok(value),
                Err(fault) => retry.record_failure(&node, fault).await?,
            }
        }
    }

    /// Removes a key.
    pub async fn delete(&self, key: &[u8], condition: Option<Condition>) -> Result<Deleted, Error> {
        self.delete_moved(key, condition, &[]).await
    }

    /// Like [`Client::delete`], for the source of a move whose value was copied to `moved_to`. The trash notes
    /// that key, unless it is empty.
    #[doc(hidden)]
    pub async fn delete_moved(
        &self,
        key: &[u8],
        condition: Option<Condition>,
        moved_to: &[u8],
    ) -> Result<Deleted, Error> {
        check_key(key)?;
        let request = v1::DeleteRequest {
            key: Bytes::copy_from_slice(key),
            moved_to: Bytes::copy_from_slice(moved_to),
            condition: Condition::to_wire(condition),
            ..Default::default()
        };
        self.write(
            key.len(),
            |session| Call::Delete(v1::DeleteRequest { session, ..request.clone() }),
            parse_delete,
        )
        .await
    }

    /// Asks every member for its own view of the cluster, which needs no quorum. Ends within `time`.
    pub async fn survey(&self, time: Duration) -> Survey {
        Survey::take(&self.pool, time).await
    }

    /// Like [`Client::survey`], but a slow link may take up to `time_max`. Once a node has answered quickly,
    /// the survey ends within `time`.
    #[doc(hidden)]
    pub async fn survey_patiently(&self, time: Duration, time_max: Duration) -> Survey {
        Survey::take_patiently(&self.pool, time, time_max).await
    }

    /// On a board, extends `survey` by up to `time` for the silent members whose heartbeats arrive.
    #[doc(hidden)]
    pub async fn wait_for_heard_members(&self, survey: &mut Survey, time: Duration) {
        survey.wait_for_heard_members(&self.pool, time).await;
    }

    /// Sends a write with retries, so that it takes effect at most once. All attempts carry the same session
    /// and serial number, unless the cluster has forgotten the session.
    async fn write<T>(
        &self,
        bytes: usize,
        build_call: impl Fn(Option<v1::Session>) -> Call,
        parse: impl Fn(Answer) -> Result<T, Fault>,
    ) -> Result<T, Error> {
        let mut retry = self.limit_small_call(Retry::for_write(&self.pool, self.options.timeout));
        let mut retry_session = None;
        loop {
            let node = retry.next_leader().await?;
            let session = retry_session.take().map_or_else(|| self.pool.sessions.take(), Ok)?;
            let call = build_call(Some(session.stamp()));
            let answer = retry.attempt(&node, BRIEF, bytes).small_call(Effect::Possible, call).await;

            match answer.and_then(|answer| Ok((revision(&answer), parse(answer)?))) {
                Ok((revision, result)) => {
                    self.pool.sessions.release(session, revision);
                    return Ok(self.remember_leader(&node.peer, result));
                }
                Err(fault) => {
                    let expired = fault.expired;
                    retry.record_failure(&node, fault).await?;
                    retry_session = Some(self.pool.sessions.for_retry(session, expired)?);
                }
            }
        }
    }

    pub(crate) fn retry(&self) -> Retry {
        self.limit_small_call(Retry::new(&self.pool, self.options.timeout))
    }

    /// Starts the clock for a request that fails after [`Options::stall`] without progress.
    pub(crate) fn stall_retry(&self) -> Retry {
        Retry::new(&self.pool, self.options.stall).until_stalled()
    }

    fn limit_small_call(&self, retry: Retry) -> Retry {
        if self.is_transfer { retry.until_stalled() } else { retry }
    }

    /// Records `peer` as the presumed leader, because it has executed a write. Returns `result` unchanged.
    pub(crate) fn remember_leader<T>(&self, peer: &Peer, result: T) -> T {
        self.pool.routes(|routes| routes.record_leader(peer));
        result
    }
}

/// Parses the answer to a write. An unreadable answer may mean "done", so the outcome is then unknown.
pub(crate) fn parse_write_result(result: WriteResult, meta: Option<v1::Meta>) -> Result<Written, Fault> {
    let meta = meta.map(Meta::from_wire).transpose().map_err(Fault::of_write)?;
    match (result, meta) {
        (WriteResult::Done, Some(meta)) => Ok(Written::Done(meta)),
        (WriteResult::ConditionFalse, meta) => Ok(Written::ConditionFalse(meta)),
        _ => Err(Fault::not_understood("no result of the write").of_write()),
    }
}

/// Returns the modify revision in the answer to a write, or 0 if there is none.
fn revision(answer: &Answer) -> u64 {
    let meta = match answer {
        Answer::Set(response) => response.meta.as_ref(),
        Answer::Delete(response) => response.meta.as_ref(),
        Answer::Get(_) | Answer::Error(_) => None,
    };
    meta.map_or(0, |meta| meta.modify_revision)
}

fn parse_set(answer: Answer) -> Result<Written, Fault> {
    match answer {
        Answer::Set(response) => parse_write_result(response.result(), response.meta),
        _ => Err(Fault::not_understood("another kind than the call").of_write()),
    }
}

fn parse_delete(answer: Answer) -> Result<Deleted, Fault> {
    let Answer::Delete(response) = answer else {
        return Err(Fault::not_understood("another kind than the call").of_write());
    };

    match response.result() {
        WriteResult::Done => Ok(Deleted::Done),
        WriteResult::Absent => Ok(Deleted::Absent),
        WriteResult::ConditionFalse => {
            let meta = response.meta.map(Meta::from_wire).transpose().map_err(Fault::of_write)?;
            Ok(Deleted::ConditionFalse(meta))
        }
        WriteResult::Unspecified => Err(Fault::not_understood("no result of the delete").of_write()),
    }
}

/// Parses the answer to a read into the value and its modification time; `None` if there is no such key.
fn parse_get(answer: Answer) -> Result<Option<(Value, Option<i64>)>, Fault> {
    let Answer::Get(response) = answer else {
        return Err(Fault::not_understood("another kind than the call"));
    };
    let Some(meta) = response.meta.map(Meta::from_wire).transpose()? else { return Ok(None) };
    if meta.hash.is_some() {
        return Ok(Some((Value::Large(meta), response.mtime_ns)));
    }

    if meta.size != response.value.len() as u64 {
        return Err(Fault::not_understood("a value of another size than it says"));
    }
    // Answers that arrive together share their memory. Copying lets the caller keep one value without keeping
    // them all.
    Ok(Some((Value::Inline(meta, Bytes::copy_from_slice(&response.value)), response.mtime_ns)))
}

/// Refuses a key that no node would accept, without asking the cluster.
pub(crate) fn check_key(key: &[u8]) -> Result<(), Error> {
    match key.len() {
        1..=KEY_BYTES => Ok(()),
        0 => Err(rejected(Reason::KeySize, "the key is empty".into())),
        len => Err(rejected(Reason::KeySize, format!("the key has {len} bytes"))),
    }
}

pub(crate) fn rejected(reason: Reason, message: String) -> Error {
    Error::new(Kind::Rejected, message, explain::next_step(Kind::Rejected, reason)).because(reason)
}
