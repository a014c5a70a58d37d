//! What `-o json` prints: the schema that scripts may rely on. Fields are only ever added.
//!
//! Bytes are text if they are valid UTF-8, else base64 (standard alphabet, padded) under the same name
//! followed by `_b64`. Exactly one of `key` and `key_b64` is present. Revisions, sizes (bytes) and times
//! (milliseconds) are numbers. Dates are text in UTC: `2026-12-20T09:38:12Z`. Ids and hashes are hex strings:
//! 16 digits for a node id, 32 for a cluster id, 64 for a hash. A field whose value is not known is absent.
//!
//! The objects that several commands print are defined here, and the table links to them. Each of the others is
//! defined with its command: in `commands/NAME.rs`, or in the folder `commands/NAME/`, usually in `json.rs`.
//! `df` is in `commands/inspect/`.
//!
//! | command | stdout |
//! |---|---|
//! | `set`, `upload` | one [`Write`], whose other fields may be absent after `set --ttl`; `upload` with `--to` one [`File`] per file that is stored, or was there |
//! | `get` | one object: [`Entry`] and `value` or `value_b64`; a value above 64 KiB always as `value_b64`; with `--prefix` one per key |
//! | `download` | one object: [`Entry`] and `file` (to stdout, `-`, only the bytes are written, in either format); of a prefix one [`File`] per key |
//! | `sync` | one [`File`] per file, and one [`Write`] with the result `deleted` per key that is deleted |
//! | `capture` | one [`Write`] per picture, when it is stored |
//! | `copy`, `move` | one [`Write`] per new key, and per key that `--no-clobber` keeps |
//! | `delete` | one [`Write`] per key; with `--prefix`, and with `-r` per folder, one `{"prefix" or "prefix_b64", "deleted", "kept"}`, with `"dry_run": true` after `--dry-run` |
//! | `txn` | one `{"result": "done", "revision"}`, or `{"result": "condition_false", "line", "key" or "key_b64"}` with the first condition that does not hold |
//! | `list` | one [`ListedKey`] per line; with `--depth` also one `{"prefix" or "prefix_b64"}` per folder |
//! | `stat` | one [`ListedKey`] per key, with `hash` also for a small value |
//! | `du` | one `{"prefix" or "prefix_b64", "keys", "bytes"}` per folder, and then one for the prefix itself |
//! | `df` | one `Disk` per member |
//! | `version` | one `{"version"}` |
//! | `watch` | one `KeyChange` per change; with `--from 0` also one `{"type": "current", "revision"}` when all keys have been printed; the changes after that revision follow |
//! | `locks` | one `{"name", "holder", "since", "lease_s", "fence", "waiters"}` per held lock; `since` is null if it is unknown |
//! | `backup` | one `Backup`; with `--verify` one `VerifiedBackup`; with `--list` one `ListedBackup` per line, or with a key one `BackupVersion` |
//! | `restore` | one `RestoreReport`, at its end; with `--dry-run` before it one [`Write`] per key that would be written |
//! | `bucket set --dry-run` | one `{"name", "dry_run", "objects", "bytes", "uncertain"}`: what would be deleted, and how many of these have an uncertain age |
//! | `trash list` | one `TrashEntry` per line |
//! | `mirror list` | one object per mirror: `name`, `prefix`, `to`, `behind_s`, `missed`, `worker` if a board runs it, `verified_ms` unless it is unverified, and `never_matched` if so |
//! | `mirror check` | `key`, `result` and `why` for each bad file; then `intact`, `sent`, `missing`, `unreadable`, `waiting` |
//! | `trash restore` | one `RestoredFile` per line |
//! | `trash empty` | one `{"result": "done", "files", "bytes"}` |
//! | `camera add` | one `NewCamera` |
//! | `camera list` | one `Camera` per line |
//! | `camera remove` | one `{"result": "done" or "absent", "name", "revoked", "wider"}`; the last two list credentials as `{"kind", "id", "name"}` |
//! | `notify add`, `heartbeat` | one `{"result": "done", "id", "existed"}` |
//! | `notify list` | one `Receiver` per line |
//! | `notify remove` | one `{"result": "done" or "absent", "id"}`; `id` is null with `absent` |
//! | `notify test` | one `{"result": "done" or "failed", "id", "error"}` per receiver; `error` is null with `done` |
//! | `bucket create`, `set` | one `{"result": "done" or "unchanged", "name"}` |
//! | `bucket list` | one `Bucket` per line |
//! | `bucket delete` | one `{"result": "done" or "absent", "name"}` |
//! | `key new` | one `NewKey` |
//! | `key list` | one `AccessKey` per line |
//! | `key rotate` | one `RotatedKey`, or `{"result": "absent", "id"}` |
//! | `key revoke` | one `{"result": "done" or "absent", "id"}` |
//! | `page` | one `{"links", "valid_s", "id", "fingerprint", "certificate_page"}`, with the id of the access key, the SHA-256 of what `ca export` prints (null if it could not be read), and the HTTP page that offers it |
//! | `status` | one `Status` |
//! | `alerts` | one [`Alerts`] |
//! | `discover` | one `Node` per line |
//! | `doctor` | one `Examination`; with `--quiet` only the checks that need attention |
//! | `wait` | one `{"result": "ready" or "healthy"}` |
//! | `member list` | one `Members` |
//! | `member add`, `promote`, `replace`, `remove` | one `Change` |
//! | `leader transfer` | one `{"result": "done" or "unchanged", "node_id", "name"}` with the present leader |
//! | `compact` | one `CompactReport` per node that answers |
//! | `scrub` | one `ScrubReport` per member |
//! | `can-stop` | one `{"can_stop", "why", "node_id", "name"}`; `why` is a list of sentences, empty if the node can be stopped; `node_id` is absent if no node has this name |
//! | `cluster create` | one `{"result": "done" or "unchanged", "cluster_name", "cluster_id", "token", "token_id"}`; the token, for other boards, is present only with `done` |
//! | `cluster join` | one `{"result": "done" or "unchanged", "cluster_name", "cluster_id"}` |
//! | `token new` | one `{"token", "id", "prefix"}`; with `--cloud-init`, `"user_data"`, the text of the file, in place of the prefix |
//! | `token show` | one `{"id", "for", "prefix" or "prefix_b64", "left_s", "uses_left", "name"}` per line; `name` is absent unless one was given; `for` is `board`, `read`, `write` or `admin` |
//! | `login` | one `{"result": "done", "cluster_name", "cluster_id", "role", "path"}` |
//! | `login list` | one `Login` per line |
//! | `login revoke` | one `{"result": "done" or "unchanged", "id", "name"}` per login |
//! | `logout` | one `{"result": "done", "id", "revoked", "path"}`; `revoked` is false if only the file was deleted |
//! | `whoami` | one `{"kind", "role", "cluster_name", "id", "name"}`; `kind` is `login`, `local` (root on a board) or `open`; `role` is as for `login` |
//! | `ca show` | one `{"authorities", "shown", "nodes": [{"name", "status"}]}` |
//! | `ca rotate` | one `{"result": "done" or "unchanged", "authorities", "shown"}` |
//! | `ca rotate --https` | one `{"result": "done"}` |
//! | `ca export` | one `{"certificate"}`, in PEM |
//! | `powertest run` | one `PowertestRun`, at its end |
//! | `powertest verify` | one `VerifyReport`; with `--delete` and if nothing is lost, followed by what `delete --prefix` prints |
//! | `benchmark` | one `Measurement` per line, at its end |
//! | `cluster recover` | one `Recovery`, before anything is done; followed by what `rusty-kvd` prints |
//!
//! `result` of a [`Write`] is `done`, `condition_false` (the revisions are those of the unchanged key, and
//! absent if there is no such key), `absent` (the key to delete did not exist) or, from `sync`, `deleted`.
//!
//! An error is one line on stderr: `{"error": {"kind", "reason", "message", "next"}}`. `kind` is `absent` (no
//! such key, exit code 1), `condition_false` (1), `declined` (1), `too_old` (1; `begin_after` is the revision
//! to begin at), `usage` (2), `not_executed` (3), `unknown` (4), `rejected` (5), `verification` (6) or `file` (7).
//! `reason` is the name that the protocol gives it (`proto/rustykv/v1/error.proto`), and is absent if no node
//! gave one.

mod access;
mod alerts;
mod cluster;
mod failover;
mod keys;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proto::v1;
use serde_json::{Map, Value};

pub use self::{
    access::{access_role, client_role, login_id},
    alerts::{Alert, Alerts, severity},
    cluster::{LostBlob, Member, PendingNode, SelfReport, node_id, role},
    failover::FailoverStatus,
    keys::{Entry, File, ListedKey, MetaFields, Write, entry, file, listed, write},
};
use crate::terminal::text::timestamp;

/// Encodes bytes as `{name: text}` if they are valid UTF-8, and otherwise as `{name_b64: base64}`.
pub fn bytes(name: &str, bytes: &[u8]) -> Map<String, Value> {
    let (name, text) = match str::from_utf8(bytes) {
        Ok(text) => (name.to_string(), text.to_string()),
        Err(_) => (format!("{name}_b64"), STANDARD.encode(bytes)),
    };
    Map::from_iter([(name, Value::String(text))])
}

/// Encodes `value` as [`bytes()`] does, and adds `fields`. Panics unless `fields` is an object.
pub fn with(name: &str, value: &[u8], fields: Value) -> Map<String, Value> {
    let Value::Object(fields) = fields else { unreachable!("only objects have fields") };
    bytes(name, value).into_iter().chain(fields).collect()
}

/// Formats a time as a date in UTC; `None` unless the time comes from a synchronized clock.
pub fn date(time: Option<&v1::WallTime>) -> Option<String> {
    time.filter(|time| time.certain).map(|time| timestamp(time.ms))
}
