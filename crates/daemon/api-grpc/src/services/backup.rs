//! The service `Backup`: takes and reads snapshots, and restores from a backup. For administrators only,
//! because backups contain access keys.
//!
//! On the wire, to *freeze* is to take a snapshot, and a *moment* is the id of that snapshot.

use std::net::IpAddr;

use node::{
    Error, Node,
    access::security::caller::Caller,
    blobs::{BlobProgress, local::CHUNK_BYTES},
    convert::hash_of,
    data::{
        backup::{self, KeyToRestore, restore, restore_access_key},
        objects::{self, IncomingValue},
    },
    engine::requests::{fate_unknown, try_permit},
    error::{rejected, stopping},
    net::stream::{Reply, ResponseStream, response_stream_for},
    space::retention,
};
use proto::v1::{self as wire, Reason, RestoreResult, backup_server};
use replica::{
    Operation, Value,
    state::{AccessKey, AccessRole, LockChange, LockOutcome, Outcome},
};
use tokio::task::JoinSet;
use tonic::{Request, Response, Streaming};
use trust::Role;

use super::{Services, convert, uploads::UploadCall};

/// Maximum number of large values being streamed to backups.
pub const VALUES_MAX: usize = 16;
/// Maximum number of records in one `RestoreKeys`. They are written concurrently.
const RECORDS_MAX: usize = 64;

impl Services {
    /// Receives the header and the chunks of a large value, and restores its key.
    async fn receive_value(
        &self,
        from: Option<IpAddr>,
        mut parts: Streaming<wire::RestoreValueRequest>,
        progress: BlobProgress,
    ) -> Reply<wire::RestoreValueResponse> {
        use wire::restore_value_request::Part;

        let out_of_order =
            || rejected(Reason::Malformed, "unexpected message: a value must be one header, then chunks");

        let Some(Part::Header(header)) = parts.message().await?.and_then(|message| message.part) else {
            return Err(out_of_order().into());
        };
        let record = KeyToRestore::parse(header.record.unwrap_or_default(), header.expiry_time)?;
        let Value::Blob { hash, size } = record.value else { return Err(out_of_order().into()) };
        require_leader_for_expiry(&self.node, std::slice::from_ref(&record)).await?;

        let admission = retention::Admission::of(&self.node, record.key.as_bytes(), Some(size)).await?;
        let mut incoming = IncomingValue::new(&self.node, from, admission);
        incoming.report_to(progress);
        while let Some(message) = parts.message().await? {
            let Some(Part::Chunk(chunk)) = message.part else { return Err(out_of_order().into()) };
            if chunk.len() > CHUNK_BYTES {
                let message = format!("a chunk of {} bytes; at most {CHUNK_BYTES}", chunk.len());
                return Err(rejected(Reason::Malformed, message).into());
            }
            incoming.write(chunk).await?;
        }

        let received = incoming.finish().await?;
        if (hash_of(&received.value), received.size) != (hash, size) {
            return Err(rejected(Reason::HashMismatch, "the bytes received do not have the hash sent").into());
        }

        let record = KeyToRestore { value: received.value, ..record };
        let result = restore(&self.node, record, header.overwrite, received.blob).await?;
        Ok(Response::new(wire::RestoreValueResponse { result: result.into() }))
    }
}

#[tonic::async_trait]
impl backup_server::Backup for Services {
    type FreezeStream = ResponseStream<wire::FreezeResponse>;
    type FreezeStaleStream = ResponseStream<wire::FreezeResponse>;
    type ReadValueStream = ResponseStream<wire::ReadValueResponse>;

    async fn freeze(&self, request: Request<wire::FreezeRequest>) -> Reply<Self::FreezeStream> {
        Caller::of(&request).may(Role::Admin, None)?;
        Ok(Response::new(backup::freeze(&self.node, &self.backup_snapshots).await?))
    }

    async fn freeze_stale(&self, request: Request<wire::FreezeRequest>) -> Reply<Self::FreezeStaleStream> {
        // Only over the local socket: without a quorum, the node cannot know whether a login has been
        // revoked.
        Caller::of(&request).require_local()?;
        Ok(Response::new(backup::freeze_stale(&self.node, &self.backup_snapshots).await?))
    }

    async fn read_keys(&self, request: Request<wire::ReadKeysRequest>) -> Reply<wire::ReadKeysResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let wire::ReadKeysRequest { moment, prefix, after } = request.into_inner();
        let records = backup::read_keys(&self.backup_snapshots, moment, prefix, after).await?;
        Ok(Response::new(wire::ReadKeysResponse { records }))
    }

    async fn read_value(&self, request: Request<wire::ReadValueRequest>) -> Reply<Self::ReadValueStream> {
        Caller::of(&request).may(Role::Admin, None)?;
        let wire::ReadValueRequest { moment, key, offset, local_only } = request.get_ref().clone();
        let key = convert::parse_key(&key)?;

        let permit = try_permit(&self.backup_value_permits, "downloads for backups")?;
        let chunks =
            backup::read_value(&self.node, &self.backup_snapshots, moment, key, offset, local_only).await?;

        let (sender, stream) = response_stream_for(&request);
        tokio::spawn(async move {
            sender.send_all(chunks, |chunk| Ok(wire::ReadValueResponse { chunk: chunk? })).await;
            drop(permit);
        });
        Ok(Response::new(stream))
    }

    async fn complete_backup(
        &self,
        request: Request<wire::CompleteBackupRequest>,
    ) -> Reply<wire::CompleteBackupResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let wire::CompleteBackupRequest { revision, keys, bytes } = request.into_inner();
        backup::complete(&self.node, revision, keys, bytes).await?;
        Ok(Response::new(wire::CompleteBackupResponse {}))
    }

    async fn report_protected(
        &self,
        request: Request<wire::ReportProtectedRequest>,
    ) -> Reply<wire::ReportProtectedResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        backup::report_protected(&self.node, request.into_inner()).await?;
        Ok(Response::new(wire::ReportProtectedResponse { recorded: true }))
    }

    async fn restore_keys(
        &self,
        request: Request<wire::RestoreKeysRequest>,
    ) -> Reply<wire::RestoreKeysResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let wire::RestoreKeysRequest { records, expiry_time, overwrite } = request.into_inner();
        if records.len() > RECORDS_MAX {
            let message = format!("{} records in one request; at most {RECORDS_MAX}", records.len());
            return Err(rejected(Reason::Malformed, message).into());
        }

        let records = records.into_iter().map(|record| KeyToRestore::parse(record, expiry_time));
        let records = records.collect::<Result<Vec<KeyToRestore>, Error>>()?;
        require_leader_for_expiry(&self.node, &records).await?;

        // The writes finish in any order, but the results must be in the order of the request.
        let mut results = vec![RestoreResult::Unspecified.into(); records.len()];
        let mut writes = JoinSet::new();
        for (index, record) in records.into_iter().enumerate() {
            let node = self.node.clone();
            let write = async move { (index, restore(&node, record, overwrite, None).await) };
            writes.spawn(node::access::security::current_login::inherit(write));
        }
        while let Some(task_result) = writes.join_next().await {
            let (index, result) = task_result.map_err(|_| stopping())?;
            results[index] = result?.into();
        }

        Ok(Response::new(wire::RestoreKeysResponse { results }))
    }

    async fn restore_value(
        &self,
        request: Request<Streaming<wire::RestoreValueRequest>>,
    ) -> Reply<wire::RestoreValueResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let call = UploadCall::of(&request)?;
        let from = Caller::of(&request).remote.map(|remote| remote.ip());
        self.uploads.run(call, |progress| self.receive_value(from, request.into_inner(), progress)).await
    }

    async fn restore_access_keys(
        &self,
        request: Request<wire::RestoreAccessKeysRequest>,
    ) -> Reply<wire::RestoreAccessKeysResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let mut results = Vec::new();
        for mut key in request.into_inner().keys {
            let logouts = key.logouts.take().map(node::convert::logouts::from_wire);
            results.push(restore_access_key(&self.node, access_key_from_wire(key)?, logouts).await?.into());
        }
        Ok(Response::new(wire::RestoreAccessKeysResponse { results }))
    }

    async fn restore_cors(
        &self,
        request: Request<wire::RestoreCorsRequest>,
    ) -> Reply<wire::RestoreCorsResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let store = self.handle(&request);
        let wire::RestoreCorsRequest { cors, overwrite } = request.into_inner();
        let wire::BucketCors { bucket, rules } = cors.unwrap_or_default();
        let rules: Vec<_> = rules.into_iter().map(node::convert::cors::from_wire).collect();
        let cors_error = |error| match error {
            store::Error::NoBucket(_) => {
                rejected(Reason::Malformed, "there is no such bucket; create it first")
            }
            other => convert::api_error(other),
        };

        let current_rules = store.cors(&bucket).await.map_err(cors_error)?;
        let result = if current_rules == rules {
            RestoreResult::Unchanged
        } else if current_rules.is_empty() || overwrite {
            store.set_cors(&bucket, rules).await.map_err(cors_error)?;
            RestoreResult::Done
        } else {
            RestoreResult::Kept
        };
        Ok(Response::new(wire::RestoreCorsResponse { result: result.into() }))
    }

    async fn raise_fence(
        &self,
        request: Request<wire::RaiseFenceRequest>,
    ) -> Reply<wire::RaiseFenceResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let raise = Operation::Lock(LockChange::RaiseFence { floor: request.into_inner().floor });

        match objects::write(&self.node, raise, None).await? {
            Outcome::Lock(LockOutcome::FenceRaised) => Ok(Response::new(wire::RaiseFenceResponse {})),
            _ => Err(fate_unknown().into()),
        }
    }
}

/// Fails if one of the records expires and this node is not the leader, which alone can write such keys.
///
/// The request has to be refused before anything is written: the client sends it again, and would count the
/// keys of the first attempt as unchanged.
async fn require_leader_for_expiry(node: &Node, records: &[KeyToRestore]) -> Result<(), Error> {
    if records.iter().any(|record| record.left_s.is_some()) {
        objects::expiry_clock_now(node).await?;
    }
    Ok(())
}

/// Parses an access key from a backup, including its secret.
fn access_key_from_wire(wire_key: wire::SecretAccessKey) -> Result<AccessKey, Error> {
    let malformed =
        || rejected(Reason::Malformed, "`keys` has an access key that this node does not understand");
    let wire::SecretAccessKey { key: Some(metadata), secret, .. } = wire_key else { return Err(malformed()) };

    let role = match metadata.role() {
        wire::AccessRole::Read => AccessRole::Read,
        wire::AccessRole::Add => AccessRole::Add,
        wire::AccessRole::Write => AccessRole::Write,
        // An unknown role from a later version must not become one with more rights.
        wire::AccessRole::Unspecified => return Err(malformed()),
    };
    if metadata.id.is_empty() || secret.is_empty() {
        return Err(malformed());
    }

    let made = metadata.created.map(node::convert::time_from_wire).unwrap_or_default();
    let prefix = metadata.prefix.to_vec();
    let allow_http = metadata.allow_http;
    Ok(AccessKey { id: metadata.id, secret, name: metadata.name, role, prefix, allow_http, made })
}
