//! A fake node: a gRPC server that keeps keys in memory, and does on command what a real node does only by
//! bad luck, such as losing an answer, cutting a stream or sending wrong bytes.
//!
//! Most calls are *recorded*: the node notes the call's name and takes the next *order* from a queue that the
//! test fills. Without an order, the call is served normally. Status requests are never recorded. A *stamp*
//! is the session and serial number by which a node recognizes a retried write.
//!
//! This file has the services `Kv` and `Admin`. The others are in the `fake_*` modules.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use prost::Message;
use proto::v1::admin_server::{Admin, AdminServer};
use proto::v1::alerts_server::AlertsServer;
use proto::v1::backup_server::BackupServer;
use proto::v1::call_request::Call;
use proto::v1::call_response::Answer;
use proto::v1::keys_server::KeysServer;
use proto::v1::kv_server::{Kv, KvServer};
use proto::v1::objects_server::ObjectsServer;
use proto::v1::page_server::PageServer;
use proto::v1::trash_server::TrashServer;
use proto::v1::upload_request::Part as UploadPart;
use proto::v1::{
    self, ChangeStage, ErrorDetail, LearnerIntent, MemberKind, Outcome, Reason, Role, WriteResult,
    download_response,
};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::{Code, Request, Response, Status, Streaming};

use super::fake_listing::CLOCK;
use super::fake_objects::Objects;
use super::fake_trash::Trashes;

/// The largest value that `Get` returns directly. A larger one has a hash, and must be downloaded.
const INLINE_BYTES: usize = 64 * 1024;
/// The number of bytes in one message of a download.
const CHUNK_BYTES: usize = 100_000;
/// The number of keys in one message of a listing.
const PAGE_KEYS: usize = 100;

/// Tells the node how to treat one recorded call. A call to which the order does not apply uses it up, and is
/// served normally.
pub enum Order {
    /// Behaves as if there were no order.
    Obey,
    /// Returns this error without executing the call.
    Answer(Status),
    /// Notifies the test that the request has arrived, and then stays silent.
    Hang,
    /// Like `Hang`, but only once the end of an upload has arrived.
    HangAtEnd,
    /// Breaks off a download or a listing after this many chunks or pages.
    CutAfter(usize),
    /// Changes the last byte of a download.
    WrongByte,
    /// Deletes the key of a download just before serving it.
    DeleteKey,
    /// Executes a `Set`, and answers with a result that the protocol does not define.
    Nonsense,
    /// On a stream of calls: executes the call, but sends its answer only after the next answer.
    HoldBack,
    /// On a stream of calls: answers with a tag that no call has.
    WrongTag,
    /// On a stream of calls: ends the stream, abandons the calls in flight, and notifies the test.
    EndStream,
    /// On a stream of calls: ignores the call, reads no further ones, and notifies the test.
    StopReading,
    /// Executes a write or a membership change, and loses the answer.
    LoseAnswer,
}

/// A running fake node, which stops when it is dropped.
pub struct Fake {
    pub addr: String,
    pub state: Arc<State>,
    pub(super) started_at: Instant,
    /// Receives the notifications of orders such as `Order::Hang`.
    arrived: Receiver<()>,
    /// Runs the server; `None` once the node is killed.
    runtime: Option<Runtime>,
}

/// The state of a fake node, which the test sets up and inspects while the server runs.
pub struct State {
    /// The answer to status requests, which also decides whether the node acts as the leader.
    pub identity: Mutex<v1::StatusResponse>,
    pub data: Mutex<Data>,
    pub alerts: Mutex<v1::ListAlertsResponse>,
    /// The time that writes are dated with, which does not advance by itself.
    pub clock: Mutex<v1::WallTime>,
    /// The time at which each key was last written.
    pub written: Mutex<BTreeMap<Vec<u8>, v1::WallTime>>,
    /// The times to live that values were written with.
    pub ttls_s: Mutex<BTreeMap<Vec<u8>, u64>>,
    /// A value that another client stores under the key of the next write, just before that write.
    pub rival_value: Mutex<Option<Vec<u8>>>,
    /// The keys whose large values wait just before they are stored, as on a slow link. Each such upload
    /// notifies the test.
    pub held_uploads: tokio::sync::watch::Sender<Vec<Vec<u8>>>,
    /// The keys whose large values are refused before their bytes, as if other uploads held the space.
    pub keys_without_room: Mutex<Vec<Vec<u8>>>,
    orders: Mutex<VecDeque<Order>>,
    /// The names of the recorded calls, in the order in which they arrived.
    pub calls: Mutex<Vec<&'static str>>,
    /// The stamps of the writes among those calls, including retries.
    pub stamps: Mutex<Vec<v1::Session>>,
    /// The result of each write, by session and serial number.
    answers: Mutex<BTreeMap<(u64, u64), WriteAnswer>>,
    arrived: Sender<()>,
    /// The membership changes that were requested and not refused.
    pub changes: Mutex<Vec<v1::change_member_request::Change>>,
    /// The buckets and access keys.
    pub objects: Mutex<Objects>,
    pub trashes: Mutex<Trashes>,
    /// How many more `Copy` calls are accepted before the node reports a lack of space; `None` for no limit.
    pub copies_left: Mutex<Option<usize>>,
    /// Counts down the status requests while a learner catches up. The request that finds 0 promotes the
    /// learner, and the next one shows it as a voter.
    pub polls_to_catch_up: AtomicUsize,
    /// The node that takes over when this one transfers the leadership.
    pub successor: Mutex<Option<Arc<State>>>,
    /// How many streams of calls have been opened so far.
    pub streams_opened: AtomicUsize,
    /// How many streams of calls are open now.
    pub streams_open: AtomicUsize,
    /// The revision of the value that was stored last.
    revision: Mutex<u64>,
}

/// Maps each key to its metadata and value.
type Data = BTreeMap<Vec<u8>, (v1::Meta, Vec<u8>)>;

/// The result of a write, and the key's metadata afterwards if the key exists.
type WriteAnswer = (WriteResult, Option<v1::Meta>);

/// Builds an error as a node sends it. `leader` is the leader's address, or empty if it is unknown.
pub fn refusal(outcome: Outcome, reason: Reason, leader: &str) -> Status {
    let message = format!("the fake says {}", reason.as_str_name());
    let detail = ErrorDetail {
        outcome: outcome.into(),
        reason: reason.into(),
        message,
        leader_address: leader.into(),
        ..Default::default()
    };
    Status::with_details(Code::Unavailable, "", detail.encode_to_vec().into())
}

/// Returns an order to refuse a call as not executed, for `reason`.
pub fn not_executed(reason: Reason) -> Order {
    Order::Answer(refusal(Outcome::NotExecuted, reason, ""))
}

/// Returns an order to refuse a write because its session has expired. The client may open a new session at
/// `session_index`.
pub fn expired(session_index: u64) -> Order {
    let detail = ErrorDetail {
        outcome: Outcome::NotExecuted.into(),
        reason: Reason::SessionExpired.into(),
        message: "the fake has forgotten".into(),
        session_index,
        ..Default::default()
    };
    Order::Answer(Status::with_details(Code::Unavailable, "", detail.encode_to_vec().into()))
}

/// Returns an order to refuse a call, and to name `leader` as the node to ask instead.
pub fn redirect(leader: &Fake) -> Order {
    Order::Answer(refusal(Outcome::NotExecuted, Reason::NotLeader, &leader.addr))
}

impl Fake {
    /// Starts an empty node of the cluster `home` on a free local port. It knows no members and no leader.
    pub fn start() -> Fake {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let runtime_guard = runtime.enter();
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        let addr: SocketAddr = listener.local_addr().unwrap();

        let (sender, arrived) = channel();
        let identity = v1::StatusResponse {
            node_id: u64::from(addr.port()) << 32,
            name: format!("pi{}", addr.port()),
            cluster_name: "home".into(),
            cluster_id: vec![0xab; 16].into(),
            feature_level: rules::floor::LEVEL,
            ..Default::default()
        };
        let state = Arc::new(State {
            identity: Mutex::new(identity),
            data: Mutex::default(),
            alerts: Mutex::default(),
            clock: Mutex::new(CLOCK),
            written: Mutex::default(),
            ttls_s: Mutex::default(),
            rival_value: Mutex::default(),
            held_uploads: tokio::sync::watch::Sender::new(Vec::new()),
            keys_without_room: Mutex::default(),
            orders: Mutex::default(),
            calls: Mutex::default(),
            stamps: Mutex::default(),
            answers: Mutex::default(),
            changes: Mutex::default(),
            objects: Mutex::default(),
            trashes: Mutex::default(),
            copies_left: Mutex::default(),
            polls_to_catch_up: AtomicUsize::new(1),
            successor: Mutex::default(),
            arrived: sender,
            streams_opened: AtomicUsize::new(0),
            streams_open: AtomicUsize::new(0),
            revision: Mutex::new(0),
        });

        let server = tonic::transport::Server::builder()
            .add_service(KvServer::new(Service(state.clone())))
            .add_service(AdminServer::new(Service(state.clone())))
            .add_service(AlertsServer::new(Service(state.clone())))
            .add_service(KeysServer::new(Service(state.clone())))
            .add_service(ObjectsServer::new(Service(state.clone())))
            .add_service(BackupServer::new(Service(state.clone())))
            .add_service(PageServer::new(Service(state.clone())))
            .add_service(TrashServer::new(Service(state.clone())))
            .serve_with_incoming(TcpListenerStream::new(listener));
        runtime.spawn(server);
        drop(runtime_guard);

        Fake { addr: addr.to_string(), state, started_at: Instant::now(), arrived, runtime: Some(runtime) }
    }

    /// Queues orders for the next recorded calls, one for each.
    pub fn order(&self, orders: impl IntoIterator<Item = Order>) {
        self.state.orders.lock().unwrap().extend(orders);
    }

    /// Drops the orders that no call has taken yet.
    pub fn cancel_orders(&self) {
        self.state.orders.lock().unwrap().clear();
    }

    /// Waits until an order such as `Order::Hang` notifies the test. Panics after a minute.
    pub fn wait_until_it_hangs(&self) {
        self.arrived.recv_timeout(Duration::from_secs(60)).unwrap();
    }

    /// Stops the node like a killed process: all connections break, and nothing listens any more.
    pub fn kill(&mut self) {
        self.runtime.take().unwrap().shutdown_background();
    }

    /// Returns the names of the calls recorded so far, oldest first.
    pub fn calls(&self) -> Vec<&'static str> {
        self.state.calls.lock().unwrap().clone()
    }

    /// Returns each write's stamp as (session id, index at which the session was opened, serial number).
    pub fn stamps(&self) -> Vec<(u64, u64, u64)> {
        self.state.stamps.lock().unwrap().iter().map(|stamp| (stamp.id, stamp.opened, stamp.serial)).collect()
    }

    /// Like `stamps`, without the retries.
    pub fn distinct_stamps(&self) -> Vec<(u64, u64, u64)> {
        let mut earlier_stamps = BTreeSet::new();
        self.stamps().into_iter().filter(|stamp| earlier_stamps.insert(*stamp)).collect()
    }

    pub fn value(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.state.data.lock().unwrap().get(key).map(|(_, value)| value.clone())
    }

    /// Stores a value directly, without recording a call or using up an order.
    pub fn insert(&self, key: &[u8], value: &[u8]) {
        self.state.write(key, value);
    }

    /// Starts another node with a copy of the keys and revisions of `other`. Later writes are not replicated.
    pub fn copy_of(other: &Fake) -> Fake {
        let fake = Fake::start();
        *fake.state.data.lock().unwrap() = other.state.data.lock().unwrap().clone();
        *fake.state.revision.lock().unwrap() = *other.state.revision.lock().unwrap();
        fake
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl State {
    /// Stores a value under the next revision, and returns the key's new metadata.
    fn write(&self, key: &[u8], value: &[u8]) -> v1::Meta {
        let mut revision = self.revision.lock().unwrap();
        *revision += 1;

        let mut data = self.data.lock().unwrap();
        let create_revision = data.get(key).map_or(*revision, |(meta, _)| meta.create_revision);
        let hash =
            if value.len() > INLINE_BYTES { blake3::hash(value).as_bytes().to_vec() } else { Vec::new() };
        let meta = v1::Meta {
            create_revision,
            modify_revision: *revision,
            size: value.len() as u64,
            hash: hash.into(),
        };

        data.insert(key.to_vec(), (meta.clone(), value.to_vec()));
        let now = *self.clock.lock().unwrap();
        self.written.lock().unwrap().insert(key.to_vec(), now);
        meta
    }

    /// Records and returns the stamp of a write. Panics if the write has none.
    pub fn record_stamp(&self, stamp: Option<v1::Session>) -> v1::Session {
        let stamp = stamp.expect("every write carries a session");
        self.stamps.lock().unwrap().push(stamp);
        stamp
    }

    /// Executes a write, or repeats the earlier answer if a write with this stamp was already executed.
    pub fn execute_once(&self, stamp: v1::Session, execute: impl FnOnce() -> WriteAnswer) -> WriteAnswer {
        self.answers.lock().unwrap().entry((stamp.id, stamp.serial)).or_insert_with(execute).clone()
    }

    /// Stores a value, unless the condition is false.
    pub fn put(&self, key: &[u8], value: &[u8], condition: &Option<v1::Condition>) -> WriteAnswer {
        if let Some(rival_value) = self.rival_value.lock().unwrap().take() {
            self.write(key, &rival_value);
        }

        if self.condition_holds(key, condition) {
            (WriteResult::Done, Some(self.write(key, value)))
        } else {
            (WriteResult::ConditionFalse, self.meta(key))
        }
    }

    fn delete(&self, key: &[u8], condition: &Option<v1::Condition>) -> WriteAnswer {
        if !self.condition_holds(key, condition) {
            (WriteResult::ConditionFalse, self.meta(key))
        } else if self.data.lock().unwrap().remove(key).is_some() {
            (WriteResult::Done, None)
        } else {
            (WriteResult::Absent, None)
        }
    }

    fn meta(&self, key: &[u8]) -> Option<v1::Meta> {
        self.data.lock().unwrap().get(key).map(|(meta, _)| meta.clone())
    }

    fn condition_holds(&self, key: &[u8], condition: &Option<v1::Condition>) -> bool {
        use v1::condition::When;
        match condition.as_ref().and_then(|condition| condition.when) {
            None => true,
            Some(When::Absent(_)) => self.meta(key).is_none(),
            Some(When::Revision(revision)) => {
                self.meta(key).is_some_and(|meta| meta.modify_revision == revision)
            }
        }
    }

    /// Begins a call: records it and takes its order. Carries out `Answer` and `Hang`, and returns any other
    /// order for the handler to carry out.
    pub async fn enter(&self, call: &'static str) -> Result<Option<Order>, Status> {
        let order = self.record_call(call);
        self.obey(order).await
    }

    /// Records a call's name, and takes the next order from the queue.
    fn record_call(&self, call: &'static str) -> Option<Order> {
        self.calls.lock().unwrap().push(call);
        self.orders.lock().unwrap().pop_front()
    }

    /// Carries out `Answer` and `Hang`, which are the same for every call. Returns any other order.
    async fn obey(&self, order: Option<Order>) -> Result<Option<Order>, Status> {
        match order {
            Some(Order::Answer(status)) => Err(status),
            Some(Order::Hang) => self.hang().await,
            other => Ok(other),
        }
    }

    /// Fails with a redirect to the leader, unless this node leads.
    fn check_is_leader(&self) -> Result<(), Status> {
        let identity = self.identity.lock().unwrap();
        let leader = identity.members.iter().find(|member| member.node_id == identity.leader_id);
        let address = leader.and_then(|leader| leader.addresses.first()).cloned().unwrap_or_default();
        let leads = identity.role() == Role::Leader;
        if leads { Ok(()) } else { Err(refusal(Outcome::NotExecuted, Reason::NotLeader, &address)) }
    }

    /// Notifies the test, and never returns.
    async fn hang<T>(&self) -> T {
        self.arrived.send(()).unwrap();
        std::future::pending().await
    }
}

/// Implements all gRPC services of a fake node.
#[derive(Clone)]
pub struct Service(pub Arc<State>);

impl Service {
    async fn serve_set(
        &self,
        order: Option<Order>,
        request: v1::SetRequest,
    ) -> Result<v1::SetResponse, Status> {
        let stamp = self.0.record_stamp(request.session);
        let order = self.0.obey(order).await?;
        let (result, meta) =
            self.0.execute_once(stamp, || self.0.put(&request.key, &request.value, &request.condition));
        match order {
            Some(Order::Nonsense) => Ok(v1::SetResponse { result: 77, meta }),
            Some(Order::LoseAnswer) => Err(Status::unavailable("the connection broke")),
            _ => Ok(v1::SetResponse { result: result.into(), meta }),
        }
    }

    async fn serve_get(
        &self,
        order: Option<Order>,
        request: v1::GetRequest,
    ) -> Result<v1::GetResponse, Status> {
        self.0.obey(order).await?;
        let entry = self.0.data.lock().unwrap().get(request.key.as_ref()).cloned();
        Ok(entry.map_or_else(v1::GetResponse::default, |(meta, value)| {
            let value = if meta.hash.is_empty() { value } else { Vec::new() };
            v1::GetResponse { meta: Some(meta), value: value.into(), ..Default::default() }
        }))
    }

    async fn serve_delete(
        &self,
        order: Option<Order>,
        request: v1::DeleteRequest,
    ) -> Result<v1::DeleteResponse, Status> {
        let stamp = self.0.record_stamp(request.session);
        let order = self.0.obey(order).await?;
        let (result, meta) = self.0.execute_once(stamp, || self.0.delete(&request.key, &request.condition));

        match order {
            Some(Order::LoseAnswer) => Err(Status::unavailable("the connection broke")),
            _ => Ok(v1::DeleteResponse { result: result.into(), meta }),
        }
    }

    /// Serves one call from a stream of calls, where an error is an answer like any other.
    async fn serve_call(&self, order: Option<Order>, call: Call) -> Answer {
        let answer = match call {
            Call::Set(request) => self.serve_set(order, request).await.map(Answer::Set),
            Call::Get(request) => self.serve_get(order, request).await.map(Answer::Get),
            Call::Delete(request) => self.serve_delete(order, request).await.map(Answer::Delete),
        };
        answer.unwrap_or_else(|status| Answer::Error(ErrorDetail::decode(status.details()).unwrap()))
    }
}

#[tonic::async_trait]
impl Admin for Service {
    async fn status(&self, _: Request<v1::StatusRequest>) -> Result<Response<v1::StatusResponse>, Status> {
        let mut identity = self.0.identity.lock().unwrap();
        let status = identity.clone();

        // Status requests stand in for the time that a learner needs to catch up.
        let polls_left = self.0.polls_to_catch_up.load(Ordering::Relaxed);
        let is_catching_up = identity.members.iter().any(|member| member.intent() > LearnerIntent::Stay);
        if is_catching_up && polls_left == 0 {
            promote_learners(&mut identity.members);
        } else if is_catching_up {
            self.0.polls_to_catch_up.store(polls_left - 1, Ordering::Relaxed);
        }

        Ok(Response::new(status))
    }

    async fn change_member(
        &self,
        request: Request<v1::ChangeMemberRequest>,
    ) -> Result<Response<v1::ChangeMemberResponse>, Status> {
        let order = self.0.enter("change_member").await?;
        self.0.check_is_leader()?;

        let change = request.into_inner().change.unwrap();
        self.0.changes.lock().unwrap().push(change.clone());
        let stage = change_members(&mut self.0.identity.lock().unwrap().members, change);

        if matches!(order, Some(Order::LoseAnswer)) {
            return Err(Status::unavailable("the connection broke"));
        }
        Ok(Response::new(v1::ChangeMemberResponse { stage: stage.into(), index: 7, next: String::new() }))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Result<Response<v1::TransferLeaderResponse>, Status> {
        let order = self.0.enter("transfer_leader").await?;
        self.0.check_is_leader()?;

        let mut identity = self.0.identity.lock().unwrap();
        let own_id = identity.node_id;
        let requested_id = request.into_inner().node_id;
        let other_id = identity.members.iter().map(|member| member.node_id).find(|id| *id != own_id).unwrap();
        let new_leader_id = if requested_id == 0 { other_id } else { requested_id };

        identity.leader_id = new_leader_id;
        identity.set_role(Role::Follower);
        if let Some(successor) = &*self.0.successor.lock().unwrap() {
            let mut successor = successor.identity.lock().unwrap();
            successor.leader_id = new_leader_id;
            successor.term += 1;
            successor.set_role(Role::Leader);
        }

        if matches!(order, Some(Order::LoseAnswer)) {
            return Err(Status::unavailable("the connection broke"));
        }
        Ok(Response::new(v1::TransferLeaderResponse { node_id: new_leader_id }))
    }

    async fn compact(&self, _: Request<v1::CompactRequest>) -> Result<Response<v1::CompactResponse>, Status> {
        self.0.enter("compact").await?;
        Ok(Response::new(v1::CompactResponse { mark_index: 1_000, freed_entries: 900 }))
    }

    async fn can_stop(
        &self,
        _: Request<v1::CanStopRequest>,
    ) -> Result<Response<v1::CanStopResponse>, Status> {
        panic!("the client judges by itself")
    }
}

/// Builds a healthy member as a leader of this version reports it. An empty `address` means none is known.
pub fn member(node_id: u64, name: &str, kind: MemberKind, address: &str) -> v1::Member {
    v1::Member {
        node_id,
        name: name.into(),
        addresses: Vec::from_iter((!address.is_empty()).then(|| address.to_string())),
        voter: kind == MemberKind::Voter,
        kind: kind.into(),
        last_contact_ms: Some(10),
        lag: Some(0),
        feature_level: Some(rules::floor::LEVEL),
        ..Default::default()
    }
}

/// Applies a membership change at once. A future voter first becomes a lagging learner, always called pi4,
/// until `promote_learners` runs.
fn change_members(members: &mut Vec<v1::Member>, change: v1::change_member_request::Change) -> ChangeStage {
    use v1::change_member_request::Change;
    let (node_id, address, intent, replaces) = match change {
        Change::Remove(remove) => {
            members.retain(|member| member.node_id != remove.node_id);
            return ChangeStage::Done;
        }
        Change::Add(add) => (
            add.node_id,
            add.address,
            if add.as_voter { LearnerIntent::Promote } else { LearnerIntent::Stay },
            0,
        ),
        Change::Promote(promote) => (promote.node_id, String::new(), LearnerIntent::Promote, 0),
        Change::Replace(replace) => (replace.new_id, replace.address, LearnerIntent::Replace, replace.old_id),
    };

    members.retain(|member| member.node_id != node_id);
    let learner = member(node_id, "pi4", MemberKind::Learner, &address);
    members.push(v1::Member { intent: intent.into(), replaces, lag: Some(120), ..learner });
    if intent == LearnerIntent::Stay { ChangeStage::Done } else { ChangeStage::CatchingUp }
}

/// Turns the learners that were catching up into voters, and removes the members that they replace.
fn promote_learners(members: &mut Vec<v1::Member>) {
    let replaced_ids: Vec<u64> = members.iter().map(|member| member.replaces).collect();
    members.retain(|member| !replaced_ids.contains(&member.node_id));
    for member in members.iter_mut().filter(|member| member.intent() > LearnerIntent::Stay) {
        member.set_kind(MemberKind::Voter);
        member.set_intent(LearnerIntent::Unspecified);
        member.voter = true;
        member.replaces = 0;
        member.lag = Some(0);
    }
}

#[tonic::async_trait]
impl Kv for Service {
    async fn set(&self, request: Request<v1::SetRequest>) -> Result<Response<v1::SetResponse>, Status> {
        self.serve_set(self.0.record_call("set"), request.into_inner()).await.map(Response::new)
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::GetResponse>, Status> {
        self.serve_get(self.0.record_call("get"), request.into_inner()).await.map(Response::new)
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteRequest>,
    ) -> Result<Response<v1::DeleteResponse>, Status> {
        self.serve_delete(self.0.record_call("delete"), request.into_inner()).await.map(Response::new)
    }

    type CallsStream = ReceiverStream<Result<v1::CallResponse, Status>>;

    async fn calls(
        &self,
        request: Request<Streaming<v1::CallRequest>>,
    ) -> Result<Response<Self::CallsStream>, Status> {
        let (answers, stream) = tokio::sync::mpsc::channel(1);
        self.0.streams_opened.fetch_add(1, Ordering::Relaxed);
        tokio::spawn(serve_call_stream(self.clone(), request.into_inner(), answers));
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    type ListStream = ReceiverStream<Result<v1::ListResponse, Status>>;

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<Self::ListStream>, Status> {
        let order = self.0.enter("list").await?;
        let items = self.0.items(&request.into_inner());
        let now = Some(*self.0.clock.lock().unwrap());
        let pages =
            items.chunks(PAGE_KEYS).map(|page| Ok(v1::ListResponse { items: page.to_vec(), now })).collect();
        Ok(Response::new(stream(pages, order, 0)))
    }

    async fn upload(
        &self,
        request: Request<Streaming<v1::UploadRequest>>,
    ) -> Result<Response<v1::UploadResponse>, Status> {
        let order = self.0.enter("upload").await?;

        let mut parts = request.into_inner();
        let mut header = None;
        let mut bytes = Vec::new();
        while let Some(part) = parts.message().await? {
            match part.part.unwrap() {
                UploadPart::Header(first) => {
                    if self.0.keys_without_room.lock().unwrap().contains(&first.key.to_vec()) {
                        return Err(refusal(Outcome::NotExecuted, Reason::RoomInUse, ""));
                    }
                    header = Some(first);
                }
                UploadPart::Chunk(chunk) => bytes.extend_from_slice(&chunk),
                UploadPart::End(end) => {
                    assert_eq!(
                        end.hash,
                        blake3::hash(&bytes).as_bytes()[..],
                        "the client's hash is that of its bytes"
                    );
                    let header = header.expect("the header comes first");
                    assert!(header.size.is_none_or(|size| size == bytes.len() as u64));
                    let stamp = self.0.record_stamp(header.session);
                    if matches!(order, Some(Order::HangAtEnd)) {
                        self.0.hang::<()>().await;
                    }
                    let key = header.key.to_vec();
                    if self.0.held_uploads.borrow().contains(&key) {
                        self.0.arrived.send(()).unwrap();
                        self.0.held_uploads.subscribe().wait_for(|held| !held.contains(&key)).await.unwrap();
                    }

                    let (result, meta) =
                        self.0.execute_once(stamp, || self.0.put(&header.key, &bytes, &header.condition));

                    if matches!(order, Some(Order::LoseAnswer)) {
                        return Err(Status::unavailable("the connection broke"));
                    }
                    return Ok(Response::new(v1::UploadResponse { result: result.into(), meta }));
                }
            }
        }

        Err(refusal(Outcome::NotExecuted, Reason::Truncated, ""))
    }

    async fn copy(&self, request: Request<v1::CopyRequest>) -> Result<Response<v1::CopyResponse>, Status> {
        let order = self.0.enter("copy").await?;
        let request = request.into_inner();
        self.0.record_stamp(request.session);

        if let Some(left) = self.0.copies_left.lock().unwrap().as_mut() {
            *left = left.checked_sub(1).ok_or_else(|| refusal(Outcome::Rejected, Reason::NoRoom, ""))?;
        }

        let (result, meta) = self.0.copy(&request)?;
        match order {
            Some(Order::LoseAnswer) => Err(Status::unavailable("the connection broke")),
            _ => Ok(Response::new(v1::CopyResponse { result: result.into(), meta, moved: false })),
        }
    }

    type DownloadStream = ReceiverStream<Result<v1::DownloadResponse, Status>>;

    async fn download(
        &self,
        request: Request<v1::DownloadRequest>,
    ) -> Result<Response<Self::DownloadStream>, Status> {
        let order = self.0.enter("download").await?;
        let request = request.into_inner();
        if matches!(order, Some(Order::DeleteKey)) {
            self.0.data.lock().unwrap().remove(request.key.as_ref());
            return Err(refusal(Outcome::NotExecuted, Reason::Changed, ""));
        }

        let (meta, mut value) = self
            .0
            .data
            .lock()
            .unwrap()
            .get(request.key.as_ref())
            .cloned()
            .expect("a test downloads what is there");
        if request.revision != meta.modify_revision {
            return Err(refusal(Outcome::NotExecuted, Reason::Changed, ""));
        }

        if matches!(order, Some(Order::WrongByte)) {
            *value.last_mut().unwrap() ^= 1;
        }

        let part = |part| Ok(v1::DownloadResponse { part: Some(part) });
        let head = part(download_response::Part::Head(download_response::Head { meta: Some(meta) }));
        let chunks = value[request.offset as usize..].chunks(CHUNK_BYTES);
        let chunks = chunks.map(|chunk| part(download_response::Part::Chunk(chunk.to_vec().into())));
        Ok(Response::new(stream(std::iter::once(head).chain(chunks).collect(), order, 1)))
    }
}

/// Serves a stream of calls until the client or an order ends it.
async fn serve_call_stream(service: Service, mut requests: Streaming<v1::CallRequest>, answers: Answers) {
    let state = service.0.clone();
    state.streams_open.fetch_add(1, Ordering::Relaxed);

    let held: Arc<Mutex<Vec<v1::CallResponse>>> = Arc::default();
    let mut in_flight = JoinSet::new();
    while let Ok(Some(v1::CallRequest { tag, call })) = requests.message().await {
        let call = call.unwrap();
        // Take the order before spawning, so that calls get their orders in the sequence of their arrival.
        let order = state.record_call(match call {
            Call::Set(_) => "set",
            Call::Get(_) => "get",
            Call::Delete(_) => "delete",
        });
        match order {
            Some(Order::EndStream) => {
                state.arrived.send(()).unwrap();
                break;
            }
            Some(Order::StopReading) => {
                state.arrived.send(()).unwrap();
                std::future::pending::<()>().await;
            }
            _ => {}
        }

        let (service, answers, held) = (service.clone(), answers.clone(), held.clone());
        in_flight.spawn(async move {
            let hold = matches!(order, Some(Order::HoldBack));
            let tag = if matches!(order, Some(Order::WrongTag)) { tag + 1_000 } else { tag };
            let answer = v1::CallResponse { tag, answer: Some(service.serve_call(order, call).await) };
            if hold {
                held.lock().unwrap().push(answer);
                return;
            }

            let _client_may_be_gone = answers.send(Ok(answer)).await;
            let held_answers = std::mem::take(&mut *held.lock().unwrap());
            for answer in held_answers {
                let _client_may_be_gone = answers.send(Ok(answer)).await;
            }
        });
    }

    state.streams_open.fetch_sub(1, Ordering::Relaxed);
}

type Answers = tokio::sync::mpsc::Sender<Result<v1::CallResponse, Status>>;

/// Streams the messages. With [`Order::CutAfter`], an error replaces the messages beyond its count, which
/// does not include the first `header_count` messages.
fn stream<T: Send + 'static>(
    messages: Vec<Result<T, Status>>,
    order: Option<Order>,
    header_count: usize,
) -> ReceiverStream<Result<T, Status>> {
    let count = if let Some(Order::CutAfter(count)) = order { count + header_count } else { usize::MAX };
    let is_cut = count < messages.len();

    let (sender, receiver) = tokio::sync::mpsc::channel(4);
    tokio::spawn(async move {
        for message in messages.into_iter().take(count) {
            if sender.send(message).await.is_err() {
                return;
            }
        }
        if is_cut {
            let _client_may_be_gone = sender.send(Err(Status::unavailable("the connection broke"))).await;
        }
    });
    ReceiverStream::new(receiver)
}
