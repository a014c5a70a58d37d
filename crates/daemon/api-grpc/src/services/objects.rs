//! The service `Objects`: manages the buckets, the access keys and the https certificate authority that HTTP
//! clients need. Any node serves it, reading at the read index and forwarding writes to the leader.
//!
//! A caller that is bound to a prefix sees only buckets with keys that it may read. Access keys can grant
//! access to any prefix, so only administrators see and create them.

use node::{
    Error,
    access::security::caller::Caller,
    convert::{access_key_to_wire, bucket_to_wire},
    error::{malformed, rejected},
    net::stream::Reply,
    peers::{http_addresses, public_address, public_host},
};
use proto::v1::{self as wire, Reason, objects_server};
use replica::state::BUCKETS_MAX;
use store::{BucketRules, WhenFull};
use tonic::{Request, Response};
use trust::Role;

use super::{
    Services,
    access_keys::{activity_to_wire, add_key, rotate_key},
    convert::api_error,
};

#[tonic::async_trait]
impl objects_server::Objects for Services {
    async fn create_bucket(
        &self,
        request: Request<wire::CreateBucketRequest>,
    ) -> Reply<wire::CreateBucketResponse> {
        let store = self.handle(&request);
        let wire::CreateBucketRequest { name, with_trash } = request.into_inner();

        let result = if with_trash {
            store.create_bucket_with_trash(&name).await
        } else {
            store.create_bucket(&name).await
        };
        let created = result.map_err(|error| match error {
            store::Error::BucketName(fault) => malformed(format!("\"{}\" {fault}", name.escape_debug())),
            store::Error::TooMany => rejected(
                Reason::Overloaded,
                format!(
                    "the cluster has its maximum of {BUCKETS_MAX} buckets; delete one first: \
                     `rusty-kv bucket list`"
                ),
            ),
            other => api_error(other),
        })?;

        // The bucket exists by now, so a failure to read its trash does not fail the call.
        let bucket = if created && with_trash { store.bucket(&name).await.ok() } else { None };
        let trash_s = bucket.and_then(|bucket| bucket.trash).map_or(0, |trash| trash.keep_s);
        Ok(Response::new(wire::CreateBucketResponse { created, trash_s }))
    }

    async fn list_buckets(
        &self,
        request: Request<wire::ListBucketsRequest>,
    ) -> Reply<wire::ListBucketsResponse> {
        let buckets = self.handle(&request).buckets().await.map_err(api_error)?.into_iter();
        Ok(Response::new(wire::ListBucketsResponse { buckets: buckets.map(bucket_to_wire).collect() }))
    }

    async fn set_bucket(&self, request: Request<wire::SetBucketRequest>) -> Reply<wire::SetBucketResponse> {
        let store = self.handle(&request);
        let wire::SetBucketRequest { name, rules } = request.into_inner();
        store.check_bucket_owner(&name).map_err(api_error)?;

        let changed = store.set_rules(&name, rules_from_wire(rules)?).await.map_err(|error| match error {
            store::Error::NoBucket(_) => {
                malformed(format!("there is no bucket {name}; `rusty-kv bucket create {name}` makes it"))
            }
            other => api_error(other),
        })?;
        Ok(Response::new(wire::SetBucketResponse { changed }))
    }

    async fn delete_bucket(
        &self,
        request: Request<wire::DeleteBucketRequest>,
    ) -> Reply<wire::DeleteBucketResponse> {
        let name = &request.get_ref().name;
        let deleted = match self.handle(&request).delete_bucket(name).await {
            Err(store::Error::NoBucket(_)) => false,
            Err(store::Error::BucketNotEmpty) => {
                let message = format!(
                    "the bucket {name} is not empty; `rusty-kv delete --prefix {name}/` removes everything in it"
                );
                return Err(rejected(Reason::NotEmpty, message).into());
            }
            result => result.map_err(api_error)?,
        };
        Ok(Response::new(wire::DeleteBucketResponse { deleted }))
    }

    async fn new_access_key(
        &self,
        request: Request<wire::NewAccessKeyRequest>,
    ) -> Reply<wire::NewAccessKeyResponse> {
        let store = self.handle(&request);
        store.principal().check_admin().map_err(api_error)?;

        let key = add_key(&store, request.into_inner()).await?;
        let addresses = http_addresses(store.node());
        Ok(Response::new(wire::NewAccessKeyResponse {
            key: Some(access_key_to_wire(&key)),
            secret: key.secret,
            addresses,
        }))
    }

    async fn list_access_keys(
        &self,
        request: Request<wire::ListAccessKeysRequest>,
    ) -> Reply<wire::ListAccessKeysResponse> {
        let (keys, activity) = self.handle(&request).access_keys_with_activity().await.map_err(api_error)?;
        Ok(Response::new(wire::ListAccessKeysResponse {
            keys: keys.iter().map(access_key_to_wire).collect(),
            activity: activity.into_iter().map(activity_to_wire).collect(),
        }))
    }

    async fn revoke_access_key(
        &self,
        request: Request<wire::RevokeAccessKeyRequest>,
    ) -> Reply<wire::RevokeAccessKeyResponse> {
        let revoked =
            self.handle(&request).revoke_access_key(request.into_inner().id).await.map_err(api_error)?;
        Ok(Response::new(wire::RevokeAccessKeyResponse { revoked }))
    }

    async fn rotate_access_key(
        &self,
        request: Request<wire::RotateAccessKeyRequest>,
    ) -> Reply<wire::RotateAccessKeyResponse> {
        let store = self.handle(&request);
        let rotated = rotate_key(&store, request.into_inner()).await?;

        let node = store.node();
        let config = store.node().config();
        let [http_address, ftp_address] = [config.network.http, node.ftp_address()]
            .map(|listener| listener.map(|listener| public_address(node, listener)).unwrap_or_default());
        Ok(Response::new(wire::RotateAccessKeyResponse {
            addresses: http_addresses(node),
            node_name: config.node_name.to_string(),
            host: public_host(node),
            http_address,
            ftp_address,
            ..rotated
        }))
    }

    async fn get_http_authority(
        &self,
        request: Request<wire::GetHttpAuthorityRequest>,
    ) -> Reply<wire::GetHttpAuthorityResponse> {
        Caller::of(&request).may_somewhere(Role::Read)?;
        let (root, is_confirmed) = self.handle(&request).https_root().await.map_err(api_error)?;
        Ok(Response::new(wire::GetHttpAuthorityResponse {
            certificate: root.into(),
            unconfirmed: !is_confirmed,
        }))
    }

    async fn rotate_http_authority(
        &self,
        request: Request<wire::RotateHttpAuthorityRequest>,
    ) -> Reply<wire::RotateHttpAuthorityResponse> {
        let store = self.handle(&request);
        let rotated = store.rotate_https(&request.get_ref().old_certificate).await.map_err(api_error)?;
        if rotated {
            log::info!("replaced the authority for https; devices must trust the new root");
        }
        Ok(Response::new(wire::RotateHttpAuthorityResponse { rotated }))
    }
}

/// Parses a bucket's rules, in which 0 means no limit. A missing message is an error, so that a forgotten
/// field does not remove all rules.
fn rules_from_wire(rules: Option<wire::BucketRules>) -> Result<BucketRules, Error> {
    let Some(rules) = rules else {
        let message = "the request has no rules; to remove all rules, send the field `rules` with zeros";
        return Err(malformed(message));
    };

    let when_full = match wire::WhenFull::try_from(rules.when_full) {
        Ok(wire::WhenFull::Refuse) => WhenFull::Refuse,
        Ok(wire::WhenFull::DeleteOldest) => WhenFull::DeleteOldest,
        Err(_) => return Err(malformed("this node does not know that rule; update it")),
    };
    let nonzero = |number: u64| (number > 0).then_some(number);
    Ok(BucketRules { keep_s: nonzero(rules.keep_s), max_bytes: nonzero(rules.max_bytes), when_full })
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn missing_or_unknown_rules_are_rejected() {
        assert!(rules_from_wire(None).is_err());
        assert!(rules_from_wire(Some(wire::BucketRules { when_full: 7, ..Default::default() })).is_err());
        assert_eq!(rules_from_wire(Some(wire::BucketRules::default())).unwrap(), BucketRules::default());
    }
}
