//! Uses what 0.2.0 added. Frozen: change the library, not this file.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{
    Answer, Check, Client, ClusterId, Condition, Copied, Effect, Error, Folder, Found, Item, Kind, Lapse,
    Listing, Lock, LockHolder, LockQueue, Login, Memory, Meta, Miss, Moment, NewAccessKey, Options, Peer,
    Progress, Ready, Reason, Seen, Sink, Source, Survey, Transacted, Transaction, WallTime, Written,
    admission, explain, find, hash_of, home, is_meant, standard, view, watch,
};
use proto::{details, v1};

use crate::{any, wait};

fn answer() {
    match any::<Answer>() {
        Answer::Taken(..) | Answer::Held(..) => {}
    }
    let _ = Answer::Taken(any::<Box<Lock>>());
    let _ = Answer::Held(any::<Option<LockHolder>>());
}

fn check() {
    match any::<Check>() {
        Check::Absent | Check::Present | Check::Revision(..) | Check::Value(..) => {}
    }
    let _ = Check::Revision(any::<u64>());
    let _ = Check::Value(any::<Bytes>());
}

fn client() {
    let _: &Options = &any::<&Client>().options;
    let _: Result<Moment, Error> = wait(any::<&Client>().freeze());
    let _: Result<(), Error> = wait(any::<&Client>().complete_backup(any::<v1::CompleteBackupRequest>()));
    let _: Result<Vec<v1::RestoreResult>, Error> =
        wait(any::<&Client>().restore_keys(any::<v1::RestoreKeysRequest>()));
    let _: Result<Vec<v1::RestoreResult>, Error> =
        wait(any::<&Client>().restore_access_keys(any::<Vec<v1::SecretAccessKey>>()));
    let _: Result<v1::RestoreResult, Error> = wait(any::<&Client>().restore_value(
        any::<v1::restore_value_request::Header>(),
        any::<&Path>(),
        any::<Progress<'_>>(),
    ));
    wait(any::<&Client>().meet(any::<Duration>()));
    let _: Option<ClusterId> = any::<&Client>().cluster();
    let _: Vec<Peer> = any::<&Client>().addresses();
    let _: bool = any::<&Client>().is_clone_of(any::<&Client>());
    let _: bool = any::<&Client>().is_trusted_by(any::<&[u8]>());
    let _: Option<Error> = any::<&Client>().several();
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
}

fn copied() {
    match any::<Copied>() {
        Copied::Written(..) | Copied::SourceChanged => {}
    }
    let _ = Copied::Written(any::<Written>());
}

fn effect() {
    match any::<Effect>() {
        Effect::None | Effect::Possible => {}
    }
}

fn error() {
    let _: Error = Error::new(any::<Kind>(), any::<String>(), any::<String>());
    let _: Error = any::<Error>().because(any::<Reason>());
    let _: Error = Error::file(any::<String>(), any::<std::io::Error>());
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

fn item() {
    let _ = Item {
        key: any::<Bytes>(),
        meta: any::<Meta>(),
        written: any::<Option<WallTime>>(),
        hash: any::<Option<[u8; 32]>>(),
    };
}

fn lapse() {
    match any::<Lapse>() {
        Lapse::Over(..) | Lapse::Missing(..) | Lapse::Final(..) => {}
    }
    let _ = Lapse::Over(any::<Error>());
    let _ = Lapse::Missing(any::<Error>());
    let _ = Lapse::Final(any::<Error>());
}

fn listing() {
    let _: Listing = any::<Listing>().with_hashes();
    let _: Option<WallTime> = any::<&Listing>().now();
}

fn lock() {
    let _: u64 = any::<&Lock>().fence();
    wait(any::<&Lock>().endangered());
    wait(any::<&Lock>().over());
    let _: Result<(), Error> = wait(any::<Lock>().free());
}

fn lock_holder() {
    let _ = LockHolder { who: any::<String>(), since: any::<Option<WallTime>>() };
}

fn lock_queue() {
    let _: Result<Answer, Error> = wait(any::<&mut LockQueue>().ask(any::<Duration>()));
}

fn memory() {
    let _: Option<Memory> = Memory::of_user();
    let _: Memory = Memory::at(any::<PathBuf>());
    let _: Vec<_> = any::<&Memory>().load();
    any::<&Memory>().store(any());
    any::<&Memory>().store_if_new(any());
}

fn miss() {
    match any::<Miss>() {
        Miss::Unreachable(..) | Miss::Foreign(..) | Miss::LockedOut(..) | Miss::Refused(..) => {}
    }
    let _ = Miss::Unreachable(any::<String>());
    let _ = Miss::Foreign(any::<Reason>(), any::<String>());
    let _ = Miss::LockedOut(any::<String>());
    let _ = Miss::Refused(any::<Reason>(), any::<String>());
}

fn moment() {
    let _: &v1::FreezeResponse = &any::<&Moment>().head;
    let _ = &any::<&Moment>().head.moment;
    let _: Option<ClusterId> = any::<&Moment>().cluster();
    let _: Result<Vec<v1::BackupRecord>, Lapse> =
        wait(any::<&Moment>().keys(any::<&[u8]>(), any::<&Bytes>()));
    let _: Result<(), Lapse> = wait(any::<&Moment>().download(
        any::<&v1::BackupRecord>(),
        any::<&mut Sink<'_>>(),
        any::<Progress<'_>>(),
    ));
}

fn new_access_key() {
    let _ = NewAccessKey {
        key: any::<v1::AccessKey>(),
        secret: any::<String>(),
        addresses: any::<Vec<String>>(),
    };
}

fn ready() {
    let _: Result<Ready, Error> = wait(Ready::of(any::<Source>()));
    let _: bool = any::<&Ready>().is_large();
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

fn wall_time() {
    let _ = WallTime { ms: any::<u64>(), is_certain: any::<bool>() };
    let _: Option<u64> = any::<&WallTime>().certain_ms();
}

fn admission_module() {
    let _: Result<dial::Channel, Error> = wait(admission::local(any::<&Path>()));
    let _: Result<Login, Error> =
        wait(admission::log_in(any::<&trust::Token>(), any::<&str>(), any::<&[Peer]>(), any::<Duration>()));
    let _: Result<Login, Error> = wait(admission::log_in_locally(any::<&Path>(), any::<Duration>()));
    let _: Result<v1::StatusResponse, Error> = wait(admission::own_word(any::<&Path>(), any::<Duration>()));
    let _: Error = admission::refused(any::<&tonic::Status>());
    let _: Result<v1::SavedAuthority, Error> =
        wait(admission::saved_authority(any::<&Path>(), any::<Duration>()));
}

fn errand() {
    match any::<explain::Errand>() {
        explain::Errand::Data | explain::Errand::Operation => {}
    }
}

fn explain_module() {
    let _: Error = explain::gave_up(any::<&BTreeMap<Peer, Miss>>(), any::<&Survey>(), any::<Duration>());
    let _: Option<Error> = explain::hopeless(any::<&BTreeMap<Peer, Miss>>());
    let _: Option<Error> = explain::locked_out(any::<&BTreeMap<Peer, Miss>>());
    let _: &'static str = explain::next_step(any::<Kind>(), any::<Reason>());
    let _: Error = explain::no_leader(any::<&Survey>(), any::<Duration>());
    let _: Error = explain::nobody_at(any::<&Survey>());
    let _: Error = explain::refusal(any::<&Peer>(), any());
    let _: Error = explain::unknown(any::<explain::Errand>(), any::<&Peer>(), any(), any::<&Survey>());
}

fn found_cluster() {
    let _ = find::Found { peers: any::<Vec<Peer>>(), cluster: any::<Option<ClusterId>>() };
}

fn find_module() {
    any::<find::Seen>();
    let _: Result<Vec<Seen>, Error> = wait(find::discover(any::<Option<&str>>(), any::<Duration>()));
    let _: Result<Vec<Peer>, Error> = wait(find::everybody(any::<Option<&str>>(), any::<Duration>()));
    let _: Result<find::Found, Error> = wait(find::find(
        any::<Option<&str>>(),
        any::<Option<&Memory>>(),
        any::<Option<&Login>>(),
        any::<Duration>(),
    ));
    let _: Result<Option<Login>, Error> = wait(find::in_reach(
        any::<Vec<Login>>(),
        any::<Option<&[Peer]>>(),
        any::<Option<&Memory>>(),
        any::<Duration>(),
    ));
    let _: Error = find::several(any::<&[_]>());
}

fn crate_root() {
    // Variants cannot be imported through a type alias.
    #[expect(unused_imports)]
    use client::{Lapse::Over, Miss::Unreachable, explain::Errand::Data};
    let _: std::io::Result<[u8; 32]> = hash_of(any::<File>());
    let _: bool = is_meant(any::<Option<&str>>(), any::<&str>(), any::<Option<ClusterId>>());
}

fn home_module() {
    let _: Option<PathBuf> = home::config();
    let _: std::io::Result<()> = home::hand_over(any::<&Path>(), any::<&Path>());
    let _: std::io::Result<()> = home::make(any::<&Path>());
    let _: Option<PathBuf> = home::state();
}

fn standard_module() {
    let _: Option<u32> = standard::descriptor(any::<&Path>());
    let _: bool = standard::is_stdout_closed();
    let _: std::io::Result<File> = standard::stderr();
    let _: std::io::Result<File> = standard::stdin();
    let _: std::io::Result<File> = standard::stdout();
}

fn view_module() {
    let _: u64 = view::CERTIFICATE_WARNING_S;
    any::<view::ClusterView>();
    let _: u64 = view::DAY_S;
    any::<view::Intent>();
    any::<view::LostView>();
    any::<view::MemberView>();
    any::<view::PendingView>();
    any::<view::Standing>();
    any::<view::Verdict>();
    let _: Option<&view::MemberView> = view::earlier_self(any::<&str>(), any::<&[view::MemberView]>());
    let _: usize = view::quorum(any::<usize>());
    let _: String = view::short_id(any::<u64>());
}

fn cluster_view() {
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
}

fn lost_view() {
    let _ = view::LostView {
        hash: any::<Vec<u8>>(),
        keys: any::<Vec<Vec<u8>>>(),
        uploads: any::<Vec<view::UploadView>>(),
    };
}

fn member_view() {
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

fn standing() {
    let _: bool = any::<view::Standing>().will_vote();
}

fn upload_view() {
    let _ = view::UploadView { number: any::<u64>(), key: any::<Vec<u8>>() };
    let _: view::UploadView = view::UploadView::of(any::<&v1::LostPart>());
}

fn view_wait() {
    let _ = view::Wait { node_id: any::<u64>(), text: any::<String>() };
}

fn cause() {
    match any::<watch::Cause>() {
        watch::Cause::Request | watch::Cause::Expired | watch::Cause::Retention => {}
    }
}

fn key_changed() {
    let _ = watch::KeyChanged { key: any::<Bytes>(), revision: any::<u64>(), what: any::<watch::What>() };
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

fn details_module() {
    let _: Vec<u8> = details::bare(any::<&v1::ErrorDetail>());
    let _: Option<v1::ErrorDetail> = details::read(any::<&[u8]>());
    let _: Vec<u8> = details::standard(any::<i32>(), any::<&str>(), any::<&v1::ErrorDetail>());
}

/// Generated types gain fields and variants, so they are used as the manual says.
fn generated_types() {
    let when_full = v1::WhenFull::DeleteOldest.into();
    let rules = v1::BucketRules { max_bytes: any::<u64>(), when_full, ..Default::default() };
    let _ = matches!(rules.when_full(), v1::WhenFull::Refuse);
    let v1::Bucket { name, .. } = any();
    let _ = wait(any::<&Client>().set_bucket(&name, rules));
}

fn traits()
where
    Check: Clone + Debug + Eq,
    Copied: Copy + Debug + Eq,
    Effect: Copy + Debug + Eq,
    Found: Copy + Debug + Eq,
    Lapse: Clone + Debug + Eq,
    LockHolder: Clone + Debug + Eq,
    Memory: Clone + Debug,
    Miss: Clone + Debug + Eq + Display,
    NewAccessKey: Clone,
    Transacted: Copy + Debug + Eq,
    Transaction: Clone + Debug + Default + PartialEq,
    WallTime: Copy + Debug + Eq,
    explain::Errand: Copy + Debug + Eq,
    view::UploadView: Clone + Debug + Eq,
    view::Wait: Clone + Debug + Eq,
    watch::Cause: Copy + Debug + Eq,
    watch::KeyChanged: Clone + Debug + Eq,
    watch::Watched: Clone + Debug + Eq,
    watch::What: Clone + Debug + Eq,
{
}
