//! The fake node's service `Backup`. It restores only small values.

use std::time::Duration;

use proto::v1::{self, Outcome, Reason, RestoreResult, backup_server};
use tonic::{Request, Response, Status, Streaming};

use super::fake::{Service, refusal};

const INLINE_BYTES: usize = 64 << 10;
const CHUNK_BYTES: usize = 256 << 10;
/// How long a download goes on after `Objects::snapshot_end`.
const DOWNLOAD_TAIL: Duration = Duration::from_millis(300);

type Stream<T> = tokio_stream::Iter<std::vec::IntoIter<Result<T, Status>>>;
type Reply<T> = Result<Response<T>, Status>;

fn stream<T>(messages: impl IntoIterator<Item = T>) -> Reply<Stream<T>> {
    Ok(Response::new(tokio_stream::iter(messages.into_iter().map(Ok).collect::<Vec<_>>())))
}

#[tonic::async_trait]
impl backup_server::Backup for Service {
    type FreezeStream = Stream<v1::FreezeResponse>;
    type FreezeStaleStream = Stream<v1::FreezeResponse>;
    type ReadValueStream = Stream<v1::ReadValueResponse>;

    async fn freeze(&self, _: Request<v1::FreezeRequest>) -> Reply<Self::FreezeStream> {
        let keys = self.0.objects.lock().unwrap().keys.clone();
        let secret = self.0.objects.lock().unwrap().secret.clone();
        let with_secret = |key| v1::SecretAccessKey { key: Some(key), secret: secret.clone(), logouts: None };
        let access_keys = keys.into_iter().map(with_secret).collect();
        stream([v1::FreezeResponse { cluster_name: "home".into(), access_keys, ..Default::default() }])
    }

    async fn freeze_stale(&self, _: Request<v1::FreezeRequest>) -> Reply<Self::FreezeStaleStream> {
        Err(Status::unimplemented(""))
    }

    async fn read_keys(&self, request: Request<v1::ReadKeysRequest>) -> Reply<v1::ReadKeysResponse> {
        self.0.enter("read_keys").await?;
        let v1::ReadKeysRequest { prefix, after, .. } = request.into_inner();

        let snapshot_end = self.0.objects.lock().unwrap().snapshot_end.clone();
        if let Some(barrier) = snapshot_end
            && !after.is_empty()
        {
            barrier.wait().await;
            self.0.objects.lock().unwrap().snapshot_end = None;
            return Err(refusal(Outcome::NotExecuted, Reason::Changed, ""));
        }

        let mut records = Vec::new();
        for (key, (_, value)) in self.0.data.lock().unwrap().iter() {
            let mut record = v1::BackupRecord { key: key.clone().into(), ..Default::default() };
            if value.len() > INLINE_BYTES {
                record.hash = blake3::hash(value).as_bytes().to_vec().into();
                record.size = value.len() as u64;
            } else {
                record.value = value.clone().into();
            }
            if key.starts_with(&prefix) && record.key > after {
                records.push(record);
            }
        }

        Ok(Response::new(v1::ReadKeysResponse { records }))
    }

    async fn read_value(&self, request: Request<v1::ReadValueRequest>) -> Reply<Self::ReadValueStream> {
        self.0.objects.lock().unwrap().backup_downloads += 1;
        let snapshot_end = self.0.objects.lock().unwrap().snapshot_end.clone();
        if let Some(barrier) = snapshot_end {
            barrier.wait().await;
            tokio::time::sleep(DOWNLOAD_TAIL).await;
        }

        let value = self.0.data.lock().unwrap()[&request.into_inner().key[..]].1.clone();
        stream(value.chunks(CHUNK_BYTES).map(|chunk| v1::ReadValueResponse { chunk: chunk.to_vec().into() }))
    }

    async fn complete_backup(
        &self,
        _: Request<v1::CompleteBackupRequest>,
    ) -> Reply<v1::CompleteBackupResponse> {
        self.0.enter("complete_backup").await?;
        Ok(Response::new(v1::CompleteBackupResponse {}))
    }

    /// Notes the report for the test.
    async fn report_protected(
        &self,
        request: Request<v1::ReportProtectedRequest>,
    ) -> Reply<v1::ReportProtectedResponse> {
        self.0.objects.lock().unwrap().backup_report = Some(request.into_inner());
        Ok(Response::new(v1::ReportProtectedResponse { recorded: true }))
    }

    async fn restore_keys(&self, request: Request<v1::RestoreKeysRequest>) -> Reply<v1::RestoreKeysResponse> {
        let v1::RestoreKeysRequest { records, overwrite, .. } = request.into_inner();
        let restore = |record: v1::BackupRecord| {
            if !record.hash.is_empty() {
                return RestoreResult::BytesWanted as i32;
            }
            let mut data = self.0.data.lock().unwrap();
            if !overwrite && data.get(&record.key[..]).is_some_and(|(_, value)| value[..] != record.value[..])
            {
                return RestoreResult::Kept as i32;
            }
            data.insert(record.key.into(), (Default::default(), record.value.into()));
            RestoreResult::Done as i32
        };
        let results = records.into_iter().map(restore).collect();
        Ok(Response::new(v1::RestoreKeysResponse { results }))
    }

    async fn restore_value(
        &self,
        _: Request<Streaming<v1::RestoreValueRequest>>,
    ) -> Reply<v1::RestoreValueResponse> {
        Err(Status::unimplemented("only small values"))
    }

    async fn restore_access_keys(
        &self,
        request: Request<v1::RestoreAccessKeysRequest>,
    ) -> Reply<v1::RestoreAccessKeysResponse> {
        let keys = request.into_inner().keys;
        let results = vec![RestoreResult::Done as i32; keys.len()];

        let mut objects = self.0.objects.lock().unwrap();
        for v1::SecretAccessKey { key, secret, .. } in keys {
            objects.keys.extend(key);
            objects.secret = secret;
        }
        Ok(Response::new(v1::RestoreAccessKeysResponse { results }))
    }

    async fn restore_cors(&self, _: Request<v1::RestoreCorsRequest>) -> Reply<v1::RestoreCorsResponse> {
        Err(Status::unimplemented(""))
    }

    async fn raise_fence(&self, _: Request<v1::RaiseFenceRequest>) -> Reply<v1::RaiseFenceResponse> {
        Ok(Response::new(v1::RaiseFenceResponse {}))
    }
}
