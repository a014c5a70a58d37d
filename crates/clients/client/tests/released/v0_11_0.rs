//! Uses the documented items of 0.11.0. Frozen: change the library, not this file.

use std::fmt::{Debug, Display};
use std::fs::File;
use std::hash::Hash;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use client::{
    AddressCache, Answer, CHUNK_BYTES, Change, Changed, Check, Client, ClusterId, ClusterView, Compacted,
    Condition, Copied, Deleted, Error, ExportLoginRequest, ExportedLogin, Folder, Found, INLINE_VALUE_BYTES,
    Intent, Item, KEY_BYTES, Kind, Listing, Lock, LockHolder, LockQueue, Login, Logins, LostView, MemberView,
    Meta, Moved, NewAccessKey, NodeError, Options, Peer, PendingView, Progress, Ready, Reason, Seen, Sink,
    Snapshot, SnapshotError, Source, Stage, Standing, Survey, Targets, Transacted, Transaction, Value,
    Verdict, WallTime, Written, admission, discover, find, hash_of, parse_peers, view, watch,
};
use proto::{details, v1};

use crate::{any, wait};

fn address_cache() {
    let _: Option<AddressCache> = AddressCache::of_user();
    let _: AddressCache = AddressCache::at(any::<PathBuf>());
    let _: Vec<_> = any::<&AddressCache>().load();
    any::<&AddressCache>().store(any());
    any::<&AddressCache>().store_if_new(any());
}

fn admission_module() {
    let _: Result<Login, Error> =
        wait(admission::log_in(any::<&trust::Token>(), any::<&str>(), any::<&[Peer]>(), any::<Duration>()));
    let _: Result<Login, Error> = wait(admission::log_in_locally(any::<&Path>(), any::<Duration>()));
    let _: Result<v1::StatusResponse, Error> =
        wait(admission::local_status(any::<&Path>(), any::<Duration>()));
}

fn answer() {
    match any::<Answer>() {
        Answer::Taken(..) | Answer::Held(..) => {}
    }
    let _ = Answer::Taken(any::<Box<Lock>>());
    let _ = Answer::Held(any::<Option<LockHolder>>());
}

fn cause() {
    match any::<watch::Cause>() {
        watch::Cause::Request | watch::Cause::Expired | watch::Cause::Retention => {}
    }
}

fn change() {
    match any::<Change>() {
        Change::Add { .. } | Change::Promote { .. } | Change::Replace { .. } | Change::Remove { .. } => {}
    }
    let _ = Change::Add { node_id: any::<u64>(), as_voter: any::<bool>(), address: any::<Option<String>>() };
    let _ = Change::Promote { node_id: any::<u64>() };
    let _ = Change::Replace { old_id: any::<u64>(), new_id: any::<u64>(), address: any::<Option<String>>() };
    let _ = Change::Remove { node_id: any::<u64>() };
}

fn changed() {
    let _ = Changed { stage: any::<Stage>(), next: any::<String>() };
}

fn check() {
    match any::<Check>() {
        Check::Absent | Check::Present | Check::Revision(..) | Check::Value(..) => {}
    }
    let _ = Check::Revision(any::<u64>());
    let _ = Check::Value(any::<Bytes>());
}

fn client() {
    let _: Result<Client, Error> = wait(Client::connect(any::<Targets>(), any::<Options>()));
    let _: Result<Written, Error> =
        wait(any::<&Client>().set(any::<&[u8]>(), any::<Vec<u8>>(), any::<Option<Condition>>()));
    let _: Result<Option<Value>, Error> = wait(any::<&Client>().get(any::<&[u8]>()));
    let _: Result<Deleted, Error> = wait(any::<&Client>().delete(any::<&[u8]>(), any::<Option<Condition>>()));
    let _: Listing = any::<&Client>().list(any::<&[u8]>(), any::<&[u8]>(), any::<Option<u64>>());
    let _: Survey = wait(any::<&Client>().survey(any::<Duration>()));
    let _: Result<Option<Meta>, Error> =
        wait(any::<&Client>().download(any::<&[u8]>(), any::<&mut Sink<'_>>(), any::<Progress<'_>>()));
    let _: Result<Changed, Error> = wait(any::<&Client>().change_member(any::<&Change>()));
    let _: Result<u64, Error> = wait(any::<&Client>().transfer_leader(any::<Option<u64>>()));
    let _: Result<Compacted, Error> = wait(any::<&Client>().compact(any::<&[String]>()));
    let _: Result<Written, Error> = wait(any::<&Client>().put(
        any::<&[u8]>(),
        any::<Source>(),
        any::<Option<Condition>>(),
        any::<Progress<'_>>(),
    ));
    let _: &Options = &any::<&Client>().options;
    let _: Result<Snapshot, Error> = wait(any::<&Client>().freeze());
    let _: Result<Vec<v1::RestoreResult>, Error> =
        wait(any::<&Client>().restore_keys(any::<v1::RestoreKeysRequest>()));
    let _: Result<Vec<v1::RestoreResult>, Error> =
        wait(any::<&Client>().restore_access_keys(any::<Vec<v1::SecretAccessKey>>()));
    let _: Result<v1::RestoreResult, Error> = wait(any::<&Client>().restore_value(
        any::<v1::restore_value_request::Header>(),
        any::<&Path>(),
        any::<Progress<'_>>(),
    ));
    let _: Option<ClusterId> = any::<&Client>().cluster();
    let _: Vec<Peer> = any::<&Client>().addresses();
    let _: Result<bool, Error> = wait(any::<&Client>().create_bucket(any::<&str>()));
    let _: Result<Vec<v1::Bucket>, Error> = wait(any::<&Client>().list_buckets());
    let _: Result<bool, Error> = wait(any::<&Client>().set_bucket(any::<&str>(), any::<v1::BucketRules>()));
    let _: Result<v1::NewLinkResponse, Error> = wait(any::<&Client>().new_link(any::<&str>()));
    let _: Result<bool, Error> = wait(any::<&Client>().delete_bucket(any::<&str>()));
    let _: Result<NewAccessKey, Error> =
        wait(any::<&Client>().new_access_key(any::<v1::NewAccessKeyRequest>()));
    let _: Result<Vec<v1::AccessKey>, Error> = wait(any::<&Client>().list_access_keys());
    let _: Result<bool, Error> = wait(any::<&Client>().revoke_access_key(any::<&str>()));
    let _: Result<Bytes, Error> = wait(any::<&Client>().http_authority());
    let _: Result<v1::ScrubNowResponse, Error> =
        wait(any::<&Client>().scrub(any::<&[String]>(), any::<fn(&v1::ScrubNowResponse)>()));
    let _: Result<v1::NewTokenResponse, Error> =
        wait(any::<&Client>().new_token(any::<v1::NewTokenRequest>()));
    let _: Result<v1::ListTokensResponse, Error> = wait(any::<&Client>().list_tokens());
    let _: Result<bool, Error> = wait(any::<&Client>().revoke_token(any::<u64>()));
    let _: Result<v1::RotateAuthorityResponse, Error> =
        wait(any::<&Client>().rotate_authority(any::<v1::RotationStep>()));
    let _: Result<LockQueue, Error> =
        any::<&Client>().queue_for_lock(any::<&str>(), any::<&str>(), any::<Duration>());
    let _: Result<Transacted, Error> = wait(any::<&Client>().transact(any::<&Transaction>()));
    let _: Result<Transacted, Error> = wait(any::<&Client>().put_for(
        any::<&[u8]>(),
        any::<Source>(),
        any::<Option<Condition>>(),
        any::<Duration>(),
    ));
    let _: Result<Copied, Error> =
        wait(any::<&Client>().copy(any::<&[u8]>(), any::<u64>(), any::<&[u8]>(), any::<Option<Condition>>()));
    let _: Result<Written, Error> = wait(any::<&Client>().put_ready(
        any::<&[u8]>(),
        any::<Ready>(),
        any::<Option<Condition>>(),
        any::<Progress<'_>>(),
    ));
    let _: watch::Watch = any::<&Client>().watch(any::<&[u8]>(), any::<Option<u64>>());
    let _: Result<Option<v1::ListAlertsResponse>, Error> =
        wait(any::<&Client>().list_alerts(any::<&Survey>(), any::<Duration>()));
    let _: Result<Option<v1::AddCameraResponse>, Error> =
        wait(any::<&Client>().add_camera(any::<&str>(), any::<u64>()));
    let _: Result<v1::ListCamerasResponse, Error> = wait(any::<&Client>().list_cameras());
    let _: Result<bool, Error> = wait(any::<&Client>().remove_camera(any::<&str>()));
    let _: Result<bool, Error> = wait(any::<&Client>().restore_camera(any::<v1::Camera>()));
    let _: Result<v1::NewTokenResponse, Error> =
        wait(any::<&Client>().new_named_token(any::<v1::NewTokenRequest>(), any::<&str>()));
    let _: Result<Vec<v1::Login>, Error> = wait(any::<&Client>().list_logins());
    let _: Result<bool, Error> = wait(any::<&Client>().revoke_login(any::<u64>()));
    let _: Result<(), Error> = wait(any::<&Client>().log_out());
    let _: Result<v1::WhoAmIResponse, Error> = wait(any::<&Client>().who_am_i());
    let _: Result<(), Error> = wait(any::<&Client>().restore_logins(any::<&[v1::Login]>()));
    let _: Result<v1::AddReceiverResponse, Error> =
        wait(any::<&Client>().add_receiver(any::<&str>(), any::<v1::ReceiverFormat>(), any::<Option<u64>>()));
    let _: Result<Vec<v1::Receiver>, Error> = wait(any::<&Client>().list_receivers());
    let _: Result<bool, Error> = wait(any::<&Client>().remove_receiver(any::<u64>()));
    let _: Result<Vec<v1::test_receivers_response::Attempt>, Error> =
        wait(any::<&Client>().test_receivers(any::<Option<u64>>()));
    let _: Result<v1::ListAccessKeysResponse, Error> =
        wait(any::<&Client>().list_access_keys_with_activity());
    let _: Result<v1::RotateAccessKeyResponse, Error> =
        wait(any::<&Client>().rotate_access_key(any::<&str>(), any::<u64>()));
    let _: Result<bool, Error> = wait(any::<&Client>().rotate_http_authority(any::<Bytes>()));
    let _: Result<v1::RestoreResult, Error> =
        wait(any::<&Client>().restore_cors(any::<v1::BucketCors>(), any::<bool>()));
    let _: Result<(), Error> = wait(any::<&Client>().raise_fence(any::<u64>()));
    let _: Result<Snapshot, Error> = wait(any::<&Client>().freeze_avoiding(any::<&[u64]>()));
    wait(any::<&Client>().identify_nodes(any::<Duration>()));
    let _: Option<Error> = any::<&Client>().ambiguity();
    let _: u64 = Client::SILENT_AFTER_OFF_S;
    let _: Result<bool, Error> = wait(any::<&Client>().set_camera(any::<&str>(), any::<u64>()));
    let _: Result<Vec<v1::Mirror>, Error> = wait(any::<&Client>().list_mirrors());
    let _: Result<bool, Error> = wait(any::<&Client>().remove_mirror(any::<&str>()));
    let _: Result<v1::CreateBucketResponse, Error> =
        wait(any::<&Client>().create_bucket_with(any::<&str>(), any::<bool>()));
    let _: Result<v1::GetHttpAuthorityResponse, Error> = wait(any::<&Client>().http_authority_response());
    let _: Result<Vec<v1::BucketTrash>, Error> = wait(any::<&Client>().list_trashes());
    let _: Result<bool, Error> = wait(any::<&Client>().set_trash(any::<&str>(), any::<u64>(), any::<bool>()));
    let _: Result<v1::ListTrashEntriesResponse, Error> =
        wait(any::<&Client>().list_trash_entries(any::<&[u8]>(), any::<Option<&v1::TrashEntry>>()));
    let _: Result<Vec<v1::RestoredEntry>, Error> =
        wait(any::<&Client>().restore_trash_entries(any::<&str>(), any::<Vec<u64>>(), any::<bool>()));
    let _: Result<(), Error> = wait(any::<&Client>().purge_trash_entries(any::<&str>(), any::<Vec<u64>>()));
    let _: Result<Moved, Error> = wait(any::<&Client>().copy_to_move(
        any::<&[u8]>(),
        any::<u64>(),
        any::<&[u8]>(),
        any::<Option<Condition>>(),
    ));
    let _: Result<Option<SystemTime>, Error> = wait(any::<&Client>().modified(any::<&[u8]>()));
    let _: Result<(), Error> = wait(any::<&Client>().set_settings(any::<v1::SetSettingsRequest>()));
    let _: Result<Option<Duration>, Error> = wait(any::<&Client>().time_to_live(any::<&[u8]>()));
    let _: Client = any::<Client>().for_transfer();
    let _: Result<Vec<v1::Lock>, Error> = wait(any::<&Client>().list_locks());
}

fn cluster_id() {
    let _ = ClusterId(any::<[u8; 16]>());
    let _: Option<ClusterId> = ClusterId::from_wire(any::<&[u8]>());
    let _: Option<ClusterId> = ClusterId::from_hex(any::<&str>());
    let _: String = any::<&ClusterId>().short();
}

fn cluster_view() {
    let _: ClusterView = ClusterView::of(any::<&Survey>());
    let _: Option<&MemberView> = any::<&ClusterView>().voters().next();
    let _: Option<&MemberView> = any::<&ClusterView>().member(any::<u64>());
    let _: Option<&MemberView> = any::<&ClusterView>().leader();
    let _: String = any::<&ClusterView>().label(any::<u64>());
    let _ = view::ClusterView {
        name: any::<String>(),
        id: any::<Option<ClusterId>>(),
        leader_id: any::<Option<u64>>(),
        closed: any::<bool>(),
        feature_level: any::<u32>(),
        members: any::<Vec<view::MemberView>>(),
        pending: any::<Vec<view::PendingView>>(),
        verdict: any::<view::Verdict>(),
        warnings: any::<Vec<String>>(),
        waits: any::<Vec<view::Wait>>(),
        change: any::<Option<String>>(),
        lost: any::<Vec<view::LostView>>(),
    };
    let _: Vec<String> = any::<&view::ClusterView>().why_not_stop(any::<u64>());
    let _: bool = any::<&view::ClusterView>().is_joint();
    let _: Option<u64> = any::<&ClusterView>().down_since_ms(any::<u64>());
}

fn compacted() {
    let _ = Compacted { mark_index: any::<u64>(), freed_entries: any::<u64>() };
}

fn condition() {
    match any::<Condition>() {
        Condition::Absent | Condition::Revision(..) => {}
    }
    let _ = Condition::Revision(any::<u64>());
}

fn copied() {
    match any::<Copied>() {
        Copied::Written(..) | Copied::SourceChanged => {}
    }
    let _ = Copied::Written(any::<Written>());
}

fn crate_root() {
    let _: usize = CHUNK_BYTES;
    let _: usize = INLINE_VALUE_BYTES;
    let _: usize = KEY_BYTES;
    let _: Progress = any::<&mut (dyn FnMut(u64, Option<u64>) + Send)>();
    any::<Reason>();
    let _: Result<Vec<Seen>, Error> = wait(discover(any::<Option<&str>>(), any::<Duration>()));
    let _: Result<Vec<Peer>, _> = parse_peers(any::<&str>());
    let _ = parse_peers(any()).map_err(|error| error.piece);
    let _: std::io::Result<[u8; 32]> = hash_of(any::<File>());
}

fn deleted() {
    match any::<Deleted>() {
        Deleted::Done | Deleted::Absent | Deleted::ConditionFalse(..) => {}
    }
    let _ = Deleted::ConditionFalse(any::<Option<Meta>>());
}

fn details_module() {
    let _: Vec<u8> = details::bare(any::<&v1::ErrorDetail>());
    let _: Option<v1::ErrorDetail> = details::read(any::<&[u8]>());
    let _: Vec<u8> = details::standard(any::<i32>(), any::<&str>(), any::<&v1::ErrorDetail>());
}

fn error() {
    let _ = Error {
        kind: any::<Kind>(),
        reason: any::<Reason>(),
        message: any::<String>(),
        next: any::<String>(),
    };
    let _: Error = Error::new(any::<Kind>(), any::<String>(), any::<String>());
    let _: Error = any::<Error>().because(any::<Reason>());
    let _: bool = any::<&Error>().is_cluster_recovered();
}

fn export_login_request() {
    let _: ExportLoginRequest = ExportLoginRequest::new(any::<PathBuf>());
}

fn exported_login() {
    let _: &String = &any::<&ExportedLogin>().server_name;
    let _: &SystemTime = &any::<&ExportedLogin>().expires;
}

fn find_module() {
    any::<find::Seen>();
    let _: Result<Vec<Seen>, Error> = wait(find::discover(any::<Option<&str>>(), any::<Duration>()));
    let _: Result<Vec<Peer>, Error> = wait(find::all_addresses(any::<Option<&str>>(), any::<Duration>()));
    let _: Result<Option<Login>, Error> = wait(find::reachable_login(
        any::<Vec<Login>>(),
        any::<Option<&[Peer]>>(),
        any::<Option<&AddressCache>>(),
        any::<Duration>(),
    ));
}

fn folder() {
    let _: std::io::Result<Folder> = Folder::open(any::<&Path>());
    let _: bool = any::<&Folder>().ignores_case();
    let _: bool = any::<&Folder>().is_full();
    let _: std::io::Result<Found> = any::<&Folder>().look(any::<&Path>());
    let _: std::io::Result<[u8; 32]> = any::<&Folder>().hash(any::<&Path>());
    let _: std::io::Result<()> = any::<&Folder>().make(any::<&Path>());
    let _: Result<Sink<'static>, Error> =
        wait(Folder::sink(any::<&Arc<Folder>>(), any::<&Path>(), any::<Option<WallTime>>()));
    let _: std::io::Result<()> = any::<&Folder>().sync();
}

fn found() {
    match any::<Found>() {
        Found::Nothing | Found::File { .. } | Found::Folder | Found::Other => {}
    }
    let _ = Found::File { size: any::<u64>() };
}

/// Generated types gain fields and variants, so they are used as the manual says.
fn generated_types() {
    let when_full = v1::WhenFull::DeleteOldest.into();
    let rules = v1::BucketRules { max_bytes: any::<u64>(), when_full, ..Default::default() };
    let _ = matches!(rules.when_full(), v1::WhenFull::Refuse);
    let v1::Bucket { name, .. } = any();
    let _ = wait(any::<&Client>().set_bucket(&name, rules));
    let _ = v1::ReceiverFormat::Json;
    let _ = v1::Receiver { id: any::<u64>(), url: any::<String>(), ..Default::default() };
    let _: u64 = any::<&v1::StatusResponse>().available_bytes();
}

fn intent() {
    match any::<Intent>() {
        Intent::Stay | Intent::Promote | Intent::Replace(..) => {}
    }
    let _ = Intent::Replace(any::<u64>());
}

fn item() {
    let _ = Item {
        key: any::<Bytes>(),
        meta: any::<Meta>(),
        written: any::<Option<WallTime>>(),
        hash: any::<Option<[u8; 32]>>(),
    };
}

fn key_changed() {
    let _ = watch::KeyChanged { key: any::<Bytes>(), revision: any::<u64>(), what: any::<watch::What>() };
}

fn kind() {
    match any::<Kind>() {
        Kind::NotExecuted
        | Kind::Rejected
        | Kind::Unknown
        | Kind::Usage
        | Kind::File
        | Kind::OutputClosed
        | Kind::Verification => {}
    }
}

fn listing() {
    let _: Result<Option<Vec<Item>>, Error> = wait(any::<&mut Listing>().next_page());
    let _: Listing = any::<Listing>().with_hashes();
    let _: Option<WallTime> = any::<&Listing>().now();
}

fn lock() {
    let _: u64 = any::<&Lock>().fence();
    wait(any::<&Lock>().expiring());
    wait(any::<&Lock>().expired());
    let _: Result<(), Error> = wait(any::<Lock>().release());
}

fn lock_holder() {
    let _ = LockHolder { who: any::<String>(), since: any::<Option<WallTime>>() };
}

fn lock_queue() {
    let _: Result<Answer, Error> = wait(any::<&mut LockQueue>().acquire(any::<Duration>()));
}

fn login() {
    let _: &ClusterId = &any::<&Login>().cluster_id;
    let _: &String = &any::<&Login>().cluster_name;
    let _: &Vec<Peer> = &any::<&Login>().peers;
    let _: String = any::<&Login>().grant();
    let _: bool = any::<&Login>().trusts(any::<&[u8; 32]>());
    let _: Result<Arc<rustls::ClientConfig>, trust::Error> = any::<&Login>().tls();
    let _: Option<u64> = any::<&Login>().id();
    let _: bool = any::<&Login>().needs_renewal(any::<&v1::StatusResponse>());
    let _: bool = any::<&Login>().is_signed_by(any::<&[u8]>());
    let _: Result<ExportedLogin, Error> = any::<&Login>().export(any::<ExportLoginRequest>());
}

fn logins() {
    let _: Option<Logins> = Logins::of_user();
    let _: Logins = Logins::at(any::<PathBuf>());
    let _: Vec<Login> = any::<&Logins>().load();
    let _: Result<PathBuf, Error> = any::<&Logins>().store(any::<&Login>());
    let _: Result<Vec<Login>, Error> = any::<&Logins>().matching(any::<Option<&str>>());
    let _: Result<PathBuf, Error> = any::<&Logins>().remove(any::<&Login>());
    let _: Result<File, Error> = any::<&Logins>().prepare();
}

fn lost_view() {
    let _ = view::LostView {
        hash: any::<Vec<u8>>(),
        keys: any::<Vec<Vec<u8>>>(),
        uploads: any::<Vec<view::UploadView>>(),
    };
}

fn member_view() {
    let _: bool = any::<&MemberView>().heard_lately();
    let _: Option<u64> = any::<&MemberView>().far_behind();
    let _: Option<u64> = any::<&MemberView>().disk_hangs();
    let _: Option<&str> = any::<&MemberView>().suspect();
    let _ = view::MemberView {
        node_id: any::<u64>(),
        name: any::<String>(),
        label: any::<String>(),
        addresses: any::<Vec<String>>(),
        voter: any::<bool>(),
        standing: any::<view::Standing>(),
        outgoing_voter: any::<bool>(),
        status: any::<Option<v1::StatusResponse>>(),
        why_silent: any::<Option<String>>(),
        lag: any::<Option<u64>>(),
        behind: any::<Option<u64>>(),
        whole_index: any::<Option<u64>>(),
        snapshot_under_way: any::<bool>(),
        last_contact_ms: any::<Option<u64>>(),
        feature_level: any::<Option<u32>>(),
    };
    let _: bool = any::<&view::MemberView>().is_silent();
}

fn meta() {
    let _ = Meta {
        create_revision: any::<u64>(),
        modify_revision: any::<u64>(),
        size: any::<u64>(),
        hash: any::<Option<[u8; 32]>>(),
    };
}

fn moved() {
    match any::<Moved>() {
        Moved::Done(..) | Moved::Copied(..) => {}
    }
    let _ = Moved::Done(any::<Meta>());
    let _ = Moved::Copied(any::<Copied>());
}

fn new_access_key() {
    let _ = NewAccessKey {
        key: any::<v1::AccessKey>(),
        secret: any::<String>(),
        addresses: any::<Vec<String>>(),
    };
}

fn node_error() {
    match any::<NodeError>() {
        NodeError::Unreachable(..)
        | NodeError::Foreign(..)
        | NodeError::LockedOut(..)
        | NodeError::Refused(..) => {}
    }
    let _ = NodeError::Unreachable(any::<String>());
    let _ = NodeError::Foreign(any::<Reason>(), any::<String>());
    let _ = NodeError::LockedOut(any::<String>());
    let _ = NodeError::Refused(any::<Reason>(), any::<String>());
}

fn options() {
    let _ = Options {
        timeout: any::<Duration>(),
        stall: any::<Duration>(),
        cluster: any::<Option<String>>(),
        remember: any::<bool>(),
        login: any::<Option<Login>>(),
        connections: any::<usize>(),
    };
}

fn peer() {
    let _ = Peer { host: any::<String>(), port: any::<u16>() };
}

fn pending_view() {
    let _ = PendingView {
        node_id: any::<u64>(),
        name: any::<String>(),
        address: any::<String>(),
        why: any::<String>(),
        removed: any::<bool>(),
        earlier: any::<Option<u64>>(),
    };
}

fn ready() {
    let _: Result<Ready, Error> = wait(Ready::of(any::<Source>()));
    let _: bool = any::<&Ready>().is_large();
    let _: Result<Ready, Error> = wait(Ready::with_mtime(any::<&Path>()));
}

fn seen() {
    let _ = Seen {
        node_id: any::<u64>(),
        name: any::<String>(),
        cluster_name: any::<String>(),
        cluster_id: any::<Option<ClusterId>>(),
        state: any::<String>(),
        addresses: any::<Vec<Peer>>(),
    };
}

fn sink() {
    let _: Result<Sink<'static>, Error> = wait(Sink::file(any::<&Path>()));
    let _: Sink<'_> = Sink::stream(any::<&str>(), any::<Vec<u8>>());
    let _: Sink<'_> = any::<Sink>().with_mtime();
    let _: Option<ErrorKind> = any::<&Sink>().failure();
}

fn snapshot() {
    let _: &v1::FreezeResponse = &any::<&Snapshot>().head;
    let _ = &any::<&Snapshot>().head.moment;
    let _: Option<ClusterId> = any::<&Snapshot>().cluster();
    let _: Result<Vec<v1::BackupRecord>, SnapshotError> =
        wait(any::<&Snapshot>().keys(any::<&[u8]>(), any::<&Bytes>()));
    let _: Result<(), SnapshotError> = wait(any::<&Snapshot>().download(
        any::<&v1::BackupRecord>(),
        any::<&mut Sink<'_>>(),
        any::<Progress<'_>>(),
    ));
    let _: u64 = any::<&Snapshot>().node_id();
    let _: Result<Snapshot, Error> = wait(Snapshot::stale(any::<&Path>(), any::<Options>()));
    let _: Result<Vec<Item>, Error> = wait(any::<&Snapshot>().items(any::<&[u8]>(), any::<&Bytes>()));
    let _: Result<Option<Meta>, Error> =
        wait(any::<&Snapshot>().download_key(any::<&[u8]>(), any::<&mut Sink<'_>>(), any::<Progress<'_>>()));
}

fn snapshot_error() {
    match any::<SnapshotError>() {
        SnapshotError::Over(..) | SnapshotError::Missing(..) | SnapshotError::Final(..) => {}
    }
    let _ = SnapshotError::Over(any::<Error>());
    let _ = SnapshotError::Missing(any::<Error>());
    let _ = SnapshotError::Final(any::<Error>());
    let _: Error = any::<SnapshotError>().into_error();
}

fn source() {
    match any::<Source>() {
        Source::Bytes(..) | Source::File(..) | Source::Pipe(..) => {}
    }
    let _ = Source::Bytes(any::<Bytes>());
    let _ = Source::File(any::<PathBuf>());
    let _ = Source::Pipe(any::<String>(), any::<Box<dyn tokio::io::AsyncRead + Send + Unpin>>());
}

fn stage() {
    match any::<Stage>() {
        Stage::Done | Stage::Unchanged | Stage::CatchingUp | Stage::Joint => {}
    }
}

fn standing() {
    match any::<Standing>() {
        Standing::Voter | Standing::Learner(..) | Standing::Outgoing => {}
    }
    let _ = Standing::Learner(any::<Intent>());
    let _: Standing = Standing::of(any::<&v1::Member>());
    let _: bool = any::<view::Standing>().will_vote();
}

fn survey() {
    let _ = Survey { answers: any::<Vec<(Peer, v1::StatusResponse)>>(), silent: any::<Vec<(Peer, _)>>() };
    let _: Option<&_> = any::<&Survey>().why_silent(any::<&[String]>());
}

fn targets() {
    match any::<Targets>() {
        Targets::Given(..) | Targets::Find => {}
    }
    let _ = Targets::Given(any::<Vec<Peer>>());
}

fn transacted() {
    match any::<Transacted>() {
        Transacted::Done { .. } | Transacted::ConditionFalse { .. } => {}
    }
    let _ = Transacted::Done { revision: any::<u64>() };
    let _ = Transacted::ConditionFalse { place: any::<usize>() };
}

fn transaction() {
    let _: Transaction = Transaction::new();
    let _: Transaction = any::<Transaction>().require(any::<&[u8]>(), any::<Check>());
    let _: Transaction = any::<Transaction>().set(any::<&[u8]>(), any::<Vec<u8>>());
    let _: Transaction = any::<Transaction>().set_for(any::<&[u8]>(), any::<Vec<u8>>(), any::<Duration>());
    let _: Transaction = any::<Transaction>().delete(any::<&[u8]>());
}

fn upload_view() {
    let _ = view::UploadView { number: any::<u64>(), key: any::<Vec<u8>>() };
    let _: view::UploadView = view::UploadView::of(any::<&v1::LostPart>());
}

fn value() {
    match any::<Value>() {
        Value::Inline(..) | Value::Large(..) => {}
    }
    let _ = Value::Inline(any::<Meta>(), any::<Bytes>());
    let _ = Value::Large(any::<Meta>());
}

fn verdict() {
    match any::<Verdict>() {
        Verdict::Healthy { .. } | Verdict::Degraded { .. } | Verdict::Unavailable { .. } => {}
    }
    let _ = Verdict::Healthy { can_lose: any::<usize>() };
    let _ = Verdict::Degraded { can_lose: any::<usize>(), why: any::<Vec<String>>() };
    let _ = Verdict::Unavailable { why: any::<Vec<String>>() };
}

fn view_module() {
    let _: u64 = view::CERTIFICATE_WARNING_S;
    any::<view::ClusterView>();
    any::<view::Intent>();
    any::<view::LostView>();
    any::<view::MemberView>();
    any::<view::PendingView>();
    any::<view::Standing>();
    any::<view::Verdict>();
    let _: usize = view::quorum(any::<usize>());
    let _: String = view::short_id(any::<u64>());
}

fn view_wait() {
    let _ = view::Wait { node_id: any::<u64>(), text: any::<String>() };
}

fn wall_time() {
    let _ = WallTime { ms: any::<u64>(), is_certain: any::<bool>() };
    let _: Option<u64> = any::<&WallTime>().certain_ms();
    let _: Option<u64> = any::<&WallTime>().plausible_ms();
}

fn watch() {
    let _: Option<u64> = any::<&watch::Watch>().revision();
    let _: Result<watch::Watched, Error> = wait(any::<&mut watch::Watch>().next());
}

fn watched() {
    match any::<watch::Watched>() {
        watch::Watched::Changes(..) | watch::Watched::Current | watch::Watched::TooOld { .. } => {}
    }
    let _ = watch::Watched::Changes(any::<Vec<watch::KeyChanged>>());
    let _ = watch::Watched::TooOld { begin_after: any::<u64>() };
}

fn what() {
    match any::<watch::What>() {
        watch::What::Put { .. } | watch::What::Deleted(..) => {}
    }
    let _ = watch::What::Put {
        meta: any::<Meta>(),
        value: any::<Option<Bytes>>(),
        written: any::<Option<WallTime>>(),
    };
    let _ = watch::What::Deleted(any::<watch::Cause>());
}

fn written() {
    match any::<Written>() {
        Written::Done(..) | Written::ConditionFalse(..) => {}
    }
    let _ = Written::Done(any::<Meta>());
    let _ = Written::ConditionFalse(any::<Option<Meta>>());
}

fn traits()
where
    AddressCache: Clone + Debug,
    Change: Clone + Debug + Eq,
    Changed: Clone + Debug + Eq,
    Check: Clone + Debug + Eq,
    Client: Clone,
    ClusterId: Copy + Debug + Ord + Hash + Display,
    ClusterView: Clone + Debug,
    Compacted: Copy + Debug + Eq,
    Condition: Copy + Debug + Eq,
    Copied: Copy + Debug + Eq,
    Deleted: Copy + Debug + Eq,
    Error: Clone + Eq + std::error::Error,
    ExportLoginRequest: Clone + Debug,
    ExportedLogin: Clone + Debug,
    Found: Copy + Debug + Eq,
    Intent: Copy + Debug + Eq,
    Item: Clone + Debug + Eq,
    Kind: Copy + Debug + Eq,
    LockHolder: Clone + Debug + Eq,
    Login: Clone + Debug,
    Logins: Clone + Debug,
    LostView: Clone + Debug + Eq,
    MemberView: Clone + Debug,
    Meta: Copy + Debug + Eq,
    Moved: Copy + Debug + Eq,
    NewAccessKey: Clone,
    NodeError: Clone + Debug + Eq + Display,
    Options: Clone + Debug + Default,
    Peer: Clone + Ord + Hash + Debug + FromStr + Display,
    PendingView: Clone + Debug + Eq,
    Seen: Clone + Debug + Eq,
    SnapshotError: Clone + Debug + Eq,
    Stage: Copy + Debug + Eq,
    Standing: Copy + Debug + Eq,
    Survey: Clone + Debug + Default,
    Targets: Clone + Debug,
    Transacted: Copy + Debug + Eq,
    Transaction: Clone + Debug + Default + PartialEq,
    Value: Clone + Debug + Eq,
    Verdict: Clone + Debug + Eq,
    WallTime: Copy + Debug + Eq,
    Written: Copy + Debug + Eq,
    view::UploadView: Clone + Debug + Eq,
    view::Wait: Clone + Debug + Eq,
    watch::Cause: Copy + Debug + Eq,
    watch::KeyChanged: Clone + Debug + Eq,
    watch::Watched: Clone + Debug + Eq,
    watch::What: Clone + Debug + Eq,
{
}
