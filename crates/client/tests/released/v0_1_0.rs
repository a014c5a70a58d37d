//! Uses what 0.1.0 made public. Frozen: change the library, not this file.
//!
//! It leaves out what 0.2.0 broke, which `docs/upgrading.md` lists.

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{
    CHUNK_BYTES, Change, Changed, Client, ClusterId, ClusterView, Compacted, Condition, Deleted, Error,
    INLINE_VALUE_BYTES, Intent, Item, KEY_BYTES, Kind, Listing, Login, Logins, LostView, MemberView, Meta,
    Options, Peer, PendingView, Progress, Reason, Seen, Sink, Source, Stage, Standing, Survey, Targets,
    Value, Verdict, Written, discover, parse_peers,
};
use proto::v1;

use crate::{any, wait};

fn crate_root() {
    let _: usize = CHUNK_BYTES;
    let _: usize = INLINE_VALUE_BYTES;
    let _: usize = KEY_BYTES;
    let _: Progress = any::<&mut (dyn FnMut(u64, Option<u64>) + Send)>();
    any::<Reason>();
    let _: Result<Vec<Seen>, Error> = wait(discover(any::<Option<&str>>(), any::<Duration>()));
    let _: Result<Vec<Peer>, _> = parse_peers(any::<&str>());
    let _ = parse_peers(any()).map_err(|error| error.piece);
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
}

fn cluster_id() {
    let _ = ClusterId(any::<[u8; 16]>());
    let _: Option<ClusterId> = ClusterId::from_wire(any::<&[u8]>());
    let _: Option<ClusterId> = ClusterId::from_hex(any::<&str>());
    let _: String = any::<&ClusterId>().short();
}

fn cluster_view() {
    let _ = ClusterView {
        name: any::<String>(),
        id: any::<Option<ClusterId>>(),
        leader_id: any::<Option<u64>>(),
        closed: any::<bool>(),
        members: any::<Vec<MemberView>>(),
        pending: any::<Vec<PendingView>>(),
        verdict: any::<Verdict>(),
        warnings: any::<Vec<String>>(),
        waits: any::<Vec<_>>(),
        change: any::<Option<String>>(),
        lost: any::<Vec<LostView>>(),
        ..any()
    };
    let _: ClusterView = ClusterView::of(any::<&Survey>());
    let _: Option<&MemberView> = any::<&ClusterView>().voters().next();
    let _: Option<&MemberView> = any::<&ClusterView>().member(any::<u64>());
    let _: Option<&MemberView> = any::<&ClusterView>().leader();
    let _: String = any::<&ClusterView>().label(any::<u64>());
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

fn deleted() {
    match any::<Deleted>() {
        Deleted::Done | Deleted::Absent | Deleted::ConditionFalse(..) => {}
    }
    let _ = Deleted::ConditionFalse(any::<Option<Meta>>());
}

fn error() {
    let _ = Error {
        kind: any::<Kind>(),
        reason: any::<Reason>(),
        message: any::<String>(),
        next: any::<String>(),
    };
}

fn intent() {
    match any::<Intent>() {
        Intent::Stay | Intent::Promote | Intent::Replace(..) => {}
    }
    let _ = Intent::Replace(any::<u64>());
}

fn item() {
    let _ = Item { key: any::<Bytes>(), meta: any::<Meta>(), ..any() };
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
}

fn login() {
    let _: &ClusterId = &any::<&Login>().cluster_id;
    let _: &String = &any::<&Login>().cluster_name;
    let _: &Vec<Peer> = &any::<&Login>().peers;
    let _: Result<Login, Error> = Login::of(any::<v1::AdmitResponse>(), any::<&trust::KeyPair>());
    let _: Option<Login> = Login::of_node(any::<&str>(), any::<&str>(), any::<Vec<Peer>>());
    let _: Vec<u8> = any::<&Login>().some_key();
    let _: String = any::<&Login>().grant();
    let _: bool = any::<&Login>().trusts(any::<&[u8; 32]>());
    let _: bool = any::<&Login>().is_to_be_renewed(any::<&v1::StatusResponse>());
    let _: bool = any::<&Login>().is_of(any::<&[u8]>());
    let _: Result<Login, Error> = any::<&Login>().renewed(any::<v1::Certificate>(), any::<&trust::KeyPair>());
    let _: Result<Arc<rustls::ClientConfig>, trust::Error> = any::<&Login>().tls();
}

fn logins() {
    let _: Option<Logins> = Logins::of_user();
    let _: Logins = Logins::at(any::<PathBuf>());
    let _: Vec<Login> = any::<&Logins>().load();
    let _: Result<Vec<Login>, Error> = any::<&Logins>().meant(any::<Option<&str>>());
    let _: Result<PathBuf, Error> = any::<&Logins>().store(any::<&Login>());
}

fn lost_view() {
    let _ = LostView { hash: any::<Vec<u8>>(), keys: any::<Vec<Vec<u8>>>(), ..any() };
}

fn member_view() {
    let _ = MemberView {
        node_id: any::<u64>(),
        name: any::<String>(),
        label: any::<String>(),
        addresses: any::<Vec<String>>(),
        voter: any::<bool>(),
        standing: any::<Standing>(),
        outgoing_voter: any::<bool>(),
        status: any::<Option<v1::StatusResponse>>(),
        why_silent: any::<Option<String>>(),
        lag: any::<Option<u64>>(),
        behind: any::<Option<u64>>(),
        whole_index: any::<Option<u64>>(),
        snapshot_under_way: any::<bool>(),
        last_contact_ms: any::<Option<u64>>(),
        ..any()
    };
    let _: bool = any::<&MemberView>().heard_lately();
    let _: Option<u64> = any::<&MemberView>().far_behind();
    let _: Option<u64> = any::<&MemberView>().disk_hangs();
    let _: Option<&str> = any::<&MemberView>().suspect();
}

fn meta() {
    let _ = Meta {
        create_revision: any::<u64>(),
        modify_revision: any::<u64>(),
        size: any::<u64>(),
        hash: any::<Option<[u8; 32]>>(),
    };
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
}

fn survey() {
    let _ = Survey { answers: any::<Vec<(Peer, v1::StatusResponse)>>(), silent: any::<Vec<(Peer, _)>>() };
    let _: Survey = wait(Survey::take(any::<&Arc<_>>(), any::<Duration>()));
    let _: Option<&_> = any::<&Survey>().why_silent(any::<&[String]>());
}

fn targets() {
    match any::<Targets>() {
        Targets::Given(..) | Targets::Find => {}
    }
    let _ = Targets::Given(any::<Vec<Peer>>());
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

fn written() {
    match any::<Written>() {
        Written::Done(..) | Written::ConditionFalse(..) => {}
    }
    let _ = Written::Done(any::<Meta>());
    let _ = Written::ConditionFalse(any::<Option<Meta>>());
}

fn traits()
where
    Change: Clone + Debug + Eq,
    Changed: Clone + Debug + Eq,
    Client: Clone,
    ClusterId: Copy + Debug + Ord + Hash + Display,
    ClusterView: Clone + Debug,
    Compacted: Copy + Debug + Eq,
    Condition: Copy + Debug + Eq,
    Deleted: Copy + Debug + Eq,
    Error: Clone + Eq + std::error::Error,
    Intent: Copy + Debug + Eq,
    Item: Clone + Debug + Eq,
    Kind: Copy + Debug + Eq,
    Login: Clone + Debug,
    Logins: Clone + Debug,
    LostView: Clone + Debug + Eq,
    MemberView: Clone + Debug,
    Meta: Copy + Debug + Eq,
    Options: Clone + Debug + Default,
    Peer: Clone + Ord + Hash + Debug + FromStr + Display,
    PendingView: Clone + Debug + Eq,
    Seen: Clone + Debug + Eq,
    Stage: Copy + Debug + Eq,
    Standing: Copy + Debug + Eq,
    Survey: Clone + Debug + Default,
    Targets: Clone + Debug,
    Value: Clone + Debug + Eq,
    Verdict: Clone + Debug + Eq,
    Written: Copy + Debug + Eq,
{
}
