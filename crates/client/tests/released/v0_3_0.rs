//! Uses what 0.3.0 added. Frozen: change the library, not this file.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use client::{
    AddressCache, Answer, Client, ClusterId, ClusterView, Error, Lock, LockQueue, Login, Logins, MemberView,
    NodeError, Peer, Ready, Sink, Snapshot, SnapshotError, Survey, WallTime, admission, explain, find,
    local_alerts, matches_cluster, view,
};
use proto::{names, v1};

use crate::{any, wait};

fn crate_root() {
    any::<AddressCache>();
    any::<NodeError>();
    any::<Snapshot>();
    any::<SnapshotError>();
    let _: Result<Option<v1::ListAlertsResponse>, Error> =
        wait(local_alerts(any::<&Path>(), any::<Duration>()));
    let _: bool = matches_cluster(any::<Option<&str>>(), any::<&str>(), any::<Option<ClusterId>>());
}

fn client() {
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
}

fn cluster_view() {
    let _: Option<u64> = any::<&ClusterView>().down_since_ms(any::<u64>());
}

fn lock() {
    wait(any::<&Lock>().expiring());
    wait(any::<&Lock>().expired());
    let _: Result<(), Error> = wait(any::<Lock>().release());
}

fn lock_queue() {
    let _: Result<Answer, Error> = wait(any::<&mut LockQueue>().acquire(any::<Duration>()));
}

fn login() {
    let _: Option<u64> = any::<&Login>().id();
    let _: Vec<u8> = any::<&Login>().readable_key();
    let _: bool = any::<&Login>().needs_renewal(any::<&v1::StatusResponse>());
    let _: bool = any::<&Login>().is_signed_by(any::<&[u8]>());
}

fn logins() {
    let _: Result<Vec<Login>, Error> = any::<&Logins>().matching(any::<Option<&str>>());
    let _: Result<PathBuf, Error> = any::<&Logins>().remove(any::<&Login>());
}

fn ready() {
    let _: Result<Ready, Error> = wait(Ready::with_mtime(any::<&Path>()));
}

fn sink() {
    let _: Sink<'_> = any::<Sink>().with_mtime();
    let _: Option<ErrorKind> = any::<&Sink>().failure();
}

fn snapshot() {
    let _: u64 = any::<&Snapshot>().node_id();
}

fn wall_time() {
    let _: Option<u64> = any::<&WallTime>().plausible_ms();
}

fn admission_module() {
    let _: Result<v1::StatusResponse, Error> =
        wait(admission::local_status(any::<&Path>(), any::<Duration>()));
}

fn explain_module() {
    any::<explain::RequestKind>();
    let _: Error = explain::no_answer(any::<&Survey>());
    let _: Option<Error> = explain::permanent_failure(any::<&BTreeMap<Peer, NodeError>>());
}

fn find_module() {
    let _: Result<Vec<Peer>, Error> = wait(find::all_addresses(any::<Option<&str>>(), any::<Duration>()));
    let _: Error = find::ambiguous_cluster(any::<&[_]>());
    let _: Result<Option<Login>, Error> = wait(find::reachable_login(
        any::<Vec<Login>>(),
        any::<Option<&[Peer]>>(),
        any::<Option<&AddressCache>>(),
        any::<Duration>(),
    ));
}

fn view_module() {
    let _: Option<&MemberView> = view::predecessor(any::<&str>(), any::<&[MemberView]>());
}

fn names_module() {
    let _: &str = names::UNKNOWN_EXTENSION;
    let _: &'static str = names::extension(any::<&[u8]>());
    let _: String = names::numbered(any::<&str>(), any::<usize>(), any::<&str>());
    let _: String = names::stem(any::<u64>());
}

fn generated_types() {
    let _ = v1::ReceiverFormat::Json;
    let _ = v1::Receiver { id: any::<u64>(), url: any::<String>(), ..Default::default() };
}
