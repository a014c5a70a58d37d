//! Manages buckets, access keys, and the certificate authority for https.
//!
//! Any node answers these requests. All but [`Client::new_access_key`] and [`Client::rotate_http_authority`]
//! are sent again if an answer was lost. The result then describes the last attempt: for example, a bucket
//! that the first attempt created is reported as already existing.

use std::sync::Arc;

use bytes::Bytes;
use proto::v1;
use tonic::{Response, Status};

use crate::client::Client;
use crate::connection::node::Node;
use crate::error::{Error, Kind};
use crate::fault::Effect;

/// An access key with its secret, which is never returned again.
#[derive(Clone)]
pub struct NewAccessKey {
    pub key: v1::AccessKey,
    pub secret: String,
    /// The nodes' HTTP addresses, as `host:port`; empty if the node that answered does not serve HTTP.
    pub addresses: Vec<String>,
}

impl Client {
    /// Creates a bucket with a trash of 7 days. Returns false if it already existed.
    pub async fn create_bucket(&self, name: &str) -> Result<bool, Error> {
        self.create_bucket_with(name, true).await.map(|response| response.created)
    }

    /// Creates a bucket like [`Client::create_bucket`]. Without `with_trash`, its deletions are final.
    pub async fn create_bucket_with(
        &self,
        name: &str,
        with_trash: bool,
    ) -> Result<v1::CreateBucketResponse, Error> {
        let request = v1::CreateBucketRequest { name: name.into(), with_trash };
        self.send_objects_request(Effect::None, request, async |node, request| {
            node.objects().create_bucket(request).await
        })
        .await
    }

    /// Lists the buckets in which this user may read keys.
    pub async fn list_buckets(&self) -> Result<Vec<v1::Bucket>, Error> {
        let response =
            self.send_objects_request(Effect::None, v1::ListBucketsRequest {}, async |node, request| {
                node.objects().list_buckets(request).await
            });
        response.await.map(|response| response.buckets)
    }

    /// Sets all rules of a bucket. Returns whether they changed.
    pub async fn set_bucket(&self, name: &str, rules: v1::BucketRules) -> Result<bool, Error> {
        let request = v1::SetBucketRequest { name: name.into(), rules: Some(rules) };
        let response = self.send_objects_request(Effect::None, request, async |node, request| {
            node.objects().set_bucket(request).await
        });
        response.await.map(|response| response.changed)
    }

    /// Creates a link that logs a browser in with the rights of the access key `key_id`. An empty `key_id`
    /// means the access key named "page", which is created if it is missing.
    pub async fn new_link(&self, key_id: &str) -> Result<v1::NewLinkResponse, Error> {
        let request = v1::NewLinkRequest { key_id: key_id.into() };
        self.send_objects_request(Effect::None, request, async |node, request| {
            node.page().new_link(request).await
        })
        .await
    }

    /// Deletes a bucket, which must have no keys. Returns whether it existed.
    pub async fn delete_bucket(&self, name: &str) -> Result<bool, Error> {
        let request = v1::DeleteBucketRequest { name: name.into() };
        let response = self.send_objects_request(Effect::None, request, async |node, request| {
            node.objects().delete_bucket(request).await
        });
        response.await.map(|response| response.deleted)
    }

    /// Creates an access key. If the answer is lost, so is the secret, because this request is not repeated.
    pub async fn new_access_key(&self, request: v1::NewAccessKeyRequest) -> Result<NewAccessKey, Error> {
        let response = self.send_objects_request(Effect::Possible, request, async |node, request| {
            node.objects().new_access_key(request).await
        });
        match response.await? {
            v1::NewAccessKeyResponse { key: Some(key), secret, addresses } => {
                Ok(NewAccessKey { key, secret, addresses })
            }
            _ => Err(with_advice(Error::new(Kind::Unknown, "the answer has no access key", ""))),
        }
    }

    pub async fn list_access_keys(&self) -> Result<Vec<v1::AccessKey>, Error> {
        self.list_access_keys_with_activity().await.map(|response| response.keys)
    }

    /// Lists the access keys, with their last use and their rotations.
    pub async fn list_access_keys_with_activity(&self) -> Result<v1::ListAccessKeysResponse, Error> {
        let response =
            self.send_objects_request(Effect::None, v1::ListAccessKeysRequest {}, async |node, request| {
                node.objects().list_access_keys(request).await
            });
        response.await
    }

    /// Gives an access key a new secret, which is never returned again. The old secret stops working.
    ///
    /// `rotations` is the key's count from [`Client::list_access_keys_with_activity`]. If the key was rotated
    /// since, the call changes nothing and fails with [`Reason::Changed`](v1::Reason::Changed).
    pub async fn rotate_access_key(
        &self,
        id: &str,
        rotations: u64,
    ) -> Result<v1::RotateAccessKeyResponse, Error> {
        let request_id = getrandom::u64().map_err(|error| {
            Error::new(Kind::NotExecuted, format!("no random numbers: {error}"), "try again")
        })?;
        let request = v1::RotateAccessKeyRequest { id: id.into(), rotations, request_id: request_id.max(1) };

        let with_advice = |error: Error| match error.kind {
            Kind::Unknown => Error {
                next: "the old secret may have stopped working; rotate the key again".into(),
                ..error
            },
            _ => error,
        };

        self.send_change(with_advice, request, async |node, request| {
            node.objects().rotate_access_key(request).await
        })
        .await
    }

    /// Revokes the access key with this id. Returns whether it existed.
    pub async fn revoke_access_key(&self, id: &str) -> Result<bool, Error> {
        let request = v1::RevokeAccessKeyRequest { id: id.into() };
        let response = self.send_objects_request(Effect::None, request, async |node, request| {
            node.objects().revoke_access_key(request).await
        });
        response.await.map(|response| response.revoked)
    }

    /// Returns the root certificate that devices trust for https, as X.509 in DER. Without a quorum, this is
    /// the last root that the answering node knows.
    pub async fn http_authority(&self) -> Result<Bytes, Error> {
        Ok(self.http_authority_response().await?.certificate)
    }

    /// Returns the [root certificate](Client::http_authority), and whether it may have been replaced.
    pub async fn http_authority_response(&self) -> Result<v1::GetHttpAuthorityResponse, Error> {
        let response =
            self.send_objects_request(Effect::None, v1::GetHttpAuthorityRequest {}, async |node, request| {
                node.objects().get_http_authority(request).await
            });
        response.await
    }

    /// Replaces the authority for https on all nodes, if `old` is still its [root](Client::http_authority).
    /// From then on, devices reject the nodes until they trust the new root.
    ///
    /// Returns false if `old` was already replaced.
    pub async fn rotate_http_authority(&self, old: Bytes) -> Result<bool, Error> {
        let request = v1::RotateHttpAuthorityRequest { old_certificate: old };
        let response = self.send_objects_request(Effect::Possible, request, async |node, request| {
            node.objects().rotate_http_authority(request).await
        });
        response.await.map(|response| response.rotated).map_err(|error| match error.kind {
            Kind::Unknown => {
                Error { next: "`rusty-kv ca export` shows whether the root has changed".into(), ..error }
            }
            _ => error,
        })
    }

    async fn send_objects_request<Q: Clone, A>(
        &self,
        effect: Effect,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        self.send_admin(effect, request, call).await.map_err(with_advice)
    }
}

/// Replaces the default advice for administrative requests, which is about membership changes.
fn with_advice(error: Error) -> Error {
    if error.kind != Kind::Unknown {
        return error;
    }
    let next = "`rusty-kv key list` shows whether there is a new access key. Nobody has its secret: revoke it, \
                and make another";
    Error { next: next.into(), ..error }
}
