//! Names from earlier releases: those at the crate's root, and methods. Renamed functions of public modules
//! are at the end of their modules.

use std::time::Duration;

use proto::v1::StatusResponse;

use crate::{
    AddressCache, Answer, Client, ClusterId, Error, Lock, LockQueue, Login, Logins, Snapshot, matches_cluster,
};

// Enums are re-exported, because variants cannot be imported through a type alias.
#[doc(hidden)]
#[deprecated(note = "renamed to `NodeError`")]
pub use crate::NodeError as Miss;
#[doc(hidden)]
#[deprecated(note = "renamed to `SnapshotError`")]
pub use crate::SnapshotError as Lapse;

#[deprecated(note = "renamed to `AddressCache`")]
pub type Memory = AddressCache;

#[deprecated(note = "renamed to `Snapshot`")]
pub type Moment = Snapshot;

#[deprecated(note = "renamed to `matches_cluster`")]
pub fn is_meant(wanted: Option<&str>, name: &str, id: Option<ClusterId>) -> bool {
    matches_cluster(wanted, name, id)
}

impl Client {
    #[deprecated(note = "renamed to `identify_nodes`")]
    pub async fn meet(&self, time: Duration) {
        self.identify_nodes(time).await
    }

    #[deprecated(note = "renamed to `ambiguity`")]
    pub fn several(&self) -> Option<Error> {
        self.ambiguity()
    }
}

impl Lock {
    #[deprecated(note = "renamed to `expiring`")]
    pub async fn endangered(&self) {
        self.expiring().await
    }

    #[deprecated(note = "renamed to `expired`")]
    pub async fn over(&self) {
        self.expired().await
    }

    #[deprecated(note = "renamed to `release`")]
    pub async fn free(self) -> Result<(), Error> {
        self.release().await
    }
}

impl LockQueue {
    #[deprecated(note = "renamed to `acquire`")]
    pub async fn ask(&mut self, timeout: Duration) -> Result<Answer, Error> {
        self.acquire(timeout).await
    }
}

impl Login {
    #[deprecated(note = "renamed to `readable_key`")]
    pub fn some_key(&self) -> Vec<u8> {
        self.readable_key()
    }

    #[deprecated(note = "renamed to `needs_renewal`")]
    pub fn is_to_be_renewed(&self, status: &StatusResponse) -> bool {
        self.needs_renewal(status)
    }

    #[deprecated(note = "renamed to `is_signed_by`")]
    pub fn is_of(&self, authority: &[u8]) -> bool {
        self.is_signed_by(authority)
    }
}

impl Logins {
    #[deprecated(note = "renamed to `matching`")]
    pub fn meant(&self, wanted: Option<&str>) -> Result<Vec<Login>, Error> {
        self.matching(wanted)
    }
}

/// These tests compile only while every name that a release has exported still exists.
#[cfg(test)]
#[expect(deprecated, unused_imports, reason = "naming the items is the test")]
mod tests {
    #[test]
    fn released_paths_exist() {
        use crate::{
            Answer, CHUNK_BYTES, Change, Changed, Check, Client, ClusterId, ClusterView, Compacted,
            Condition, Copied, Deleted, Effect, Error, Folder, Found, INLINE_VALUE_BYTES, Intent, Item,
            KEY_BYTES, Kind, Lapse, Listing, Lock, LockHolder, LockQueue, Login, Logins, LostView,
            MemberView, Memory, Meta, Miss, Moment, NewAccessKey, Options, Peer, PendingView, Progress,
            Ready, Reason, Seen, Sink, Source, Stage, Standing, Survey, Targets, Transacted, Transaction,
            Value, Verdict, WallTime, Written, discover, hash_of, is_meant, parse_peers,
        };
        {
            use crate::{
                admission::{local, log_in, log_in_locally, own_word, refused, saved_authority},
                explain::{
                    Errand, gave_up, hopeless, locked_out, next_step, no_leader, nobody_at, refusal, unknown,
                },
                find::{Found, Seen, discover, everybody, find, in_reach, several},
                home::{config, hand_over, make, state},
                standard::{descriptor, is_stdout_closed, stderr, stdin, stdout},
                view::{
                    CERTIFICATE_WARNING_S, ClusterView, DAY_S, Intent, LostView, MemberView, PendingView,
                    Standing, UploadView, Verdict, Wait, earlier_self, quorum, short_id,
                },
                watch::{Cause, KeyChanged, Watch, Watched, What},
            };
        }
        use crate::{
            Lapse::{Final, Missing, Over},
            Miss::{Foreign, LockedOut, Refused, Unreachable},
            explain::Errand::{Data, Operation},
        };
    }

    #[test]
    fn released_methods_exist() {
        use crate::*;
        macro_rules! exist {
            ($type:ty: $($method:ident),+) => { $(let _ = <$type>::$method;)+ };
        }
        exist!(
            Client: connect, get, delete, list, survey, download, change_member, transfer_leader, compact,
            put, freeze, complete_backup, restore_keys, restore_access_keys, restore_value, meet, cluster,
            addresses, is_clone_of, is_trusted_by, several, create_bucket, list_buckets, set_bucket, new_link,
            delete_bucket, new_access_key, list_access_keys, revoke_access_key, http_authority, new_token,
            list_tokens, revoke_token, rotate_authority, queue_for_lock, transact, put_for, copy, put_ready,
            watch
        );
        exist!(ClusterId: from_wire, from_hex, short);
        exist!(ClusterView: of, voters, member, leader, label, is_joint, why_not_stop);
        exist!(Error: because);
        exist!(Folder: open, ignores_case, is_full, look, hash, make, sink, sync);
        exist!(Listing: next_page, with_hashes, now);
        exist!(Lock: fence, endangered, over, free);
        exist!(LockQueue: ask);
        exist!(Login: of, of_node, some_key, grant, trusts, is_to_be_renewed, is_of, renewed, tls);
        exist!(Logins: of_user, at, load, meant, store);
        exist!(MemberView: heard_lately, far_behind, disk_hangs, suspect, is_silent);
        exist!(Memory: of_user, at, load, store, store_if_new);
        exist!(Moment: cluster, keys, download);
        exist!(Ready: of, is_large);
        exist!(Sink: file);
        exist!(Standing: of, will_vote);
        exist!(Survey: take, why_silent);
        exist!(Transaction: new, require, delete);
        exist!(view::UploadView: of);
        exist!(WallTime: certain_ms);
        exist!(watch::Watch: revision, next);
        // Those with `impl Trait` arguments can only be named in a call.
        let _ = async |client: Client, io: std::io::Error| {
            let _ = client.set(b"", "", None).await;
            let _ = client.scrub(&[], |_| {}).await;
            let _ = (Error::new(Kind::File, "", ""), Error::file("", io), Sink::stream("", Vec::new()));
            let _ = Transaction::new().set(b"", "").set_for(b"", "", std::time::Duration::ZERO);
        };
    }

    #[test]
    fn fields_keep_their_released_names() {
        use crate::*;
        let _ = Transacted::ConditionFalse { place: 0 };
        let _ = |member: MemberView| (member.snapshot_under_way, member.whole_index, member.behind);
        let _ = |snapshot: Moment| snapshot.head.moment;
        let _ = parse_peers("").map_err(|error| error.piece);
    }
}
