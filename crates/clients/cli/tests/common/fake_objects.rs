//! The fake node's services `Objects` and `Page`: buckets, access keys, the HTTPS authority, and links to the
//! web page.

use std::collections::BTreeMap;

use proto::v1::{self, objects_server, page_server};
use tonic::{Request, Response, Status};

use super::fake::{Order, Service};

/// The buckets and access keys of a fake node.
#[derive(Default)]
pub struct Objects {
    pub buckets: BTreeMap<String, v1::BucketRules>,
    /// How long each bucket's trash keeps files. A bucket without an entry has no trash.
    pub trash_s: BTreeMap<String, u64>,
    /// Rules that take effect right after the next `ListBuckets`, as if another client had set them.
    pub next_rules: BTreeMap<String, v1::BucketRules>,
    /// The usage that is reported for every bucket that has rules.
    pub usage: v1::BucketUsage,
    pub keys: Vec<v1::AccessKey>,
    /// The secret that a backup shows for every access key. A rotation or a restore replaces it.
    pub secret: String,
    /// The request id of each `RotateAccessKey` call that was executed.
    pub rotation_requests: Vec<u64>,
    /// What the last backup has reported for the alerts.
    pub backup_report: Option<v1::ReportProtectedRequest>,
    /// Set this to a barrier for two to end the next snapshot while its only large value is being sent.
    pub snapshot_end: Option<std::sync::Arc<tokio::sync::Barrier>>,
    /// The number of downloads that backups have begun.
    pub backup_downloads: usize,
    /// The addresses at which the node claims to serve HTTP.
    pub addresses: Vec<String>,
}

/// Fails like a broken connection if the order is `LoseAnswer`.
fn lose_answer_if_ordered(order: Option<Order>) -> Result<(), Status> {
    match order {
        Some(Order::LoseAnswer) => Err(Status::unavailable("the connection broke")),
        _ => Ok(()),
    }
}

#[tonic::async_trait]
impl objects_server::Objects for Service {
    async fn create_bucket(
        &self,
        request: Request<v1::CreateBucketRequest>,
    ) -> Result<Response<v1::CreateBucketResponse>, Status> {
        let order = self.0.enter("create_bucket").await?;
        let name = request.into_inner().name;
        let buckets = &mut self.0.objects.lock().unwrap().buckets;
        let created = !buckets.contains_key(&name);
        buckets.entry(name).or_default();
        lose_answer_if_ordered(order)?;
        Ok(Response::new(v1::CreateBucketResponse { created, trash_s: 0 }))
    }

    async fn list_buckets(
        &self,
        _: Request<v1::ListBucketsRequest>,
    ) -> Result<Response<v1::ListBucketsResponse>, Status> {
        self.0.enter("list_buckets").await?;

        let created = Some(v1::WallTime { ms: 1_798_761_599_000, certain: true });
        let objects = &mut *self.0.objects.lock().unwrap();
        let bucket = |(name, rules): (&String, &v1::BucketRules)| v1::Bucket {
            name: name.clone(),
            created,
            rules: Some(*rules),
            usage: (*rules != v1::BucketRules::default()).then_some(objects.usage),
            trash_s: objects.trash_s.get(name).copied().unwrap_or(0),
            evicted_through: 0,
        };
        let buckets = objects.buckets.iter().map(bucket).collect();

        objects.buckets.append(&mut objects.next_rules);
        Ok(Response::new(v1::ListBucketsResponse { buckets }))
    }

    async fn set_bucket(
        &self,
        request: Request<v1::SetBucketRequest>,
    ) -> Result<Response<v1::SetBucketResponse>, Status> {
        let order = self.0.enter("set_bucket").await?;
        let v1::SetBucketRequest { name, rules } = request.into_inner();
        let rules = rules.unwrap_or_default();
        let old_rules = self.0.objects.lock().unwrap().buckets.insert(name, rules);
        lose_answer_if_ordered(order)?;
        Ok(Response::new(v1::SetBucketResponse { changed: old_rules != Some(rules) }))
    }

    async fn delete_bucket(
        &self,
        request: Request<v1::DeleteBucketRequest>,
    ) -> Result<Response<v1::DeleteBucketResponse>, Status> {
        let order = self.0.enter("delete_bucket").await?;
        let name = request.into_inner().name;
        if self.0.data.lock().unwrap().keys().any(|key| key.starts_with(format!("{name}/").as_bytes())) {
            // The protocol has no `Reason` for this error, so only the message explains it.
            return Err(Status::invalid_argument(format!("the bucket {name} is not empty")));
        }

        let deleted = self.0.objects.lock().unwrap().buckets.remove(&name).is_some();
        lose_answer_if_ordered(order)?;
        Ok(Response::new(v1::DeleteBucketResponse { deleted }))
    }

    async fn new_access_key(
        &self,
        request: Request<v1::NewAccessKeyRequest>,
    ) -> Result<Response<v1::NewAccessKeyResponse>, Status> {
        let order = self.0.enter("new_access_key").await?;
        let request = request.into_inner();

        let mut objects = self.0.objects.lock().unwrap();
        let key = v1::AccessKey {
            id: format!("RK{}", objects.keys.len()),
            name: request.name,
            role: request.role,
            prefix: request.prefix,
            allow_http: request.allow_http,
            created: Some(v1::WallTime { ms: 7, certain: false }),
        };
        objects.keys.push(key.clone());

        lose_answer_if_ordered(order)?;
        Ok(Response::new(v1::NewAccessKeyResponse {
            key: Some(key),
            secret: "S3cret".into(),
            addresses: objects.addresses.clone(),
        }))
    }

    async fn list_access_keys(
        &self,
        _: Request<v1::ListAccessKeysRequest>,
    ) -> Result<Response<v1::ListAccessKeysResponse>, Status> {
        self.0.enter("list_access_keys").await?;
        let keys = self.0.objects.lock().unwrap().keys.clone();
        Ok(Response::new(v1::ListAccessKeysResponse { keys, activity: Vec::new() }))
    }

    async fn rotate_access_key(
        &self,
        request: Request<v1::RotateAccessKeyRequest>,
    ) -> Result<Response<v1::RotateAccessKeyResponse>, Status> {
        let order = self.0.enter("rotate_access_key").await?;

        let mut objects = self.0.objects.lock().unwrap();
        let key = objects.keys.iter().find(|key| key.id == request.get_ref().id).cloned();
        let camera =
            key.iter().filter(|key| key.prefix.starts_with(b"cams/")).map(|key| &key.name[..]).collect();
        objects.rotation_requests.push(request.get_ref().request_id);
        objects.secret = format!("N3w{}", objects.rotation_requests.len());

        lose_answer_if_ordered(order)?;
        Ok(Response::new(v1::RotateAccessKeyResponse {
            key,
            secret: objects.secret.clone(),
            camera,
            http_address: "pi1:50080".into(),
            addresses: objects.addresses.clone(),
            ..Default::default()
        }))
    }

    async fn revoke_access_key(
        &self,
        request: Request<v1::RevokeAccessKeyRequest>,
    ) -> Result<Response<v1::RevokeAccessKeyResponse>, Status> {
        self.0.enter("revoke_access_key").await?;
        let id = request.into_inner().id;
        let keys = &mut self.0.objects.lock().unwrap().keys;
        let before = keys.len();
        keys.retain(|key| key.id != id);
        Ok(Response::new(v1::RevokeAccessKeyResponse { revoked: keys.len() < before }))
    }

    async fn get_http_authority(
        &self,
        _: Request<v1::GetHttpAuthorityRequest>,
    ) -> Result<Response<v1::GetHttpAuthorityResponse>, Status> {
        self.0.enter("get_http_authority").await?;
        Ok(Response::new(v1::GetHttpAuthorityResponse { certificate: vec![0; 3].into(), unconfirmed: true }))
    }

    async fn rotate_http_authority(
        &self,
        request: Request<v1::RotateHttpAuthorityRequest>,
    ) -> Result<Response<v1::RotateHttpAuthorityResponse>, Status> {
        self.0.enter("rotate_http_authority").await?;
        assert_eq!(request.into_inner().old_certificate, vec![0; 3]);
        Ok(Response::new(v1::RotateHttpAuthorityResponse { rotated: true }))
    }
}

#[tonic::async_trait]
impl page_server::Page for Service {
    async fn new_link(
        &self,
        request: Request<v1::NewLinkRequest>,
    ) -> Result<Response<v1::NewLinkResponse>, Status> {
        self.0.enter("new_link").await?;

        let requested_id = request.into_inner().key_id;
        let id = if requested_id.is_empty() { "RKPAGE".into() } else { requested_id };
        let addresses = self.0.objects.lock().unwrap().addresses.clone();
        Ok(Response::new(v1::NewLinkResponse {
            links: addresses.iter().map(|address| format!("https://{address}/-/in#{id}")).collect(),
            valid_s: 600,
            key: Some(v1::AccessKey { id, ..Default::default() }),
        }))
    }
}
