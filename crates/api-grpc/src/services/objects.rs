//! The service for what HTTP clients need: buckets, access keys, and the authority for https. Any node
//! answers: it reads at the read index, and has the leader write.
//!
//! A caller that is bound to a prefix sees only buckets with keys that it may read. Access keys open keys of
//! all prefixes, so only administrators see and make them.

use std::sync::Arc;

use node::{
    Error, Node,
    bucket_name::check_bucket_name,
    caller::{Caller, Proven},
    clock,
    convert::{shown, shown_bucket},
    error::{not_executed, rejected},
    membership::features::understood,
    objects::{self, KEPT_BUCKET},
    peers::http_addresses,
    requests::{blocking, fate_unknown, read_barrier},
    web_access,
};
use proto::v1::{self as wire, Reason, objects_server};
use replica::{
    Operation,
    state::{self, AccessChange, BucketChange, BucketRules, ObjectOutcome, Outcome, WhenFull},
};
use tonic::{Request, Response, Status};
use trust::Role;

use super::access_keys::new_key;

#[derive(Clone)]
pub struct ObjectsService {
    node: Arc<Node>,
}

impl ObjectsService {
    pub fn new(node: Arc<Node>) -> ObjectsService {
        ObjectsService { node }
    }

    async fn change(&self, operation: Operation) -> Result<ObjectOutcome, Error> {
        understood(&self.node, 1).await?;
        match objects::write(&self.node, operation, None).await? {
            Outcome::Object(outcome) => Ok(outcome),
            _ => Err(fate_unknown()),
        }
    }

    /// Reads the state as it is now.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn storage::StateStore) -> Result<T, replica::Error> + Send + 'static,
    ) -> Result<T, Error> {
        understood(&self.node, 1).await?;
        read_barrier(&self.node).await?;
        let state = self.node.state();
        blocking(move || read(&*state)).await
    }
}

#[tonic::async_trait]
impl objects_server::Objects for ObjectsService {
    async fn create_bucket(
        &self,
        request: Request<wire::CreateBucketRequest>,
    ) -> Result<Response<wire::CreateBucketResponse>, Status> {
        let caller = Caller::of(&request);
        let name = request.into_inner().name;
        check_bucket_name(&name).map_err(|rule| {
            let message = format!("\"{}\" cannot be a bucket's name: {rule}", name.escape_debug());
            rejected(Reason::Malformed, message)
        })?;
        caller.may(Role::Write, Some(&keys_of(&name)))?;
        let make = BucketChange::Make { name, at: clock::now() };
        match self.change(Operation::Bucket(make)).await? {
            ObjectOutcome::TooMany => Err(rejected(
                Reason::Overloaded,
                format!(
                    "a cluster has at most {} buckets; delete one first: `rusty-kv bucket list`",
                    state::BUCKETS_MAX
                ),
            )
            .into()),
            outcome => {
                let created = outcome == ObjectOutcome::Changed;
                Ok(Response::new(wire::CreateBucketResponse { created }))
            }
        }
    }

    async fn list_buckets(
        &self,
        request: Request<wire::ListBucketsRequest>,
    ) -> Result<Response<wire::ListBucketsResponse>, Status> {
        let caller = Caller::of(&request);
        caller.may_somewhere(Role::Read)?;
        let buckets = self.read(state::buckets).await?.into_iter();
        let buckets = buckets.filter(|bucket| reads_some_of(&caller, &bucket.name));
        Ok(Response::new(wire::ListBucketsResponse { buckets: buckets.map(shown_bucket).collect() }))
    }

    async fn set_bucket(
        &self,
        request: Request<wire::SetBucketRequest>,
    ) -> Result<Response<wire::SetBucketResponse>, Status> {
        let caller = Caller::of(&request);
        let wire::SetBucketRequest { name, rules } = request.into_inner();
        caller.may(Role::Write, Some(&keys_of(&name)))?;
        let rules = rules_of(&name, rules)?;
        understood(&self.node, 2).await?;
        let set = BucketChange::SetRules { name: name.clone(), rules, now: clock::now() };
        match self.change(Operation::Bucket(set)).await? {
            ObjectOutcome::NoBucket => {
                let message = format!("there is no bucket {name}; `rusty-kv bucket create {name}` makes it");
                Err(rejected(Reason::Malformed, message).into())
            }
            outcome => {
                let changed = outcome == ObjectOutcome::Changed;
                Ok(Response::new(wire::SetBucketResponse { changed }))
            }
        }
    }

    async fn delete_bucket(
        &self,
        request: Request<wire::DeleteBucketRequest>,
    ) -> Result<Response<wire::DeleteBucketResponse>, Status> {
        let caller = Caller::of(&request);
        let name = request.into_inner().name;
        caller.may(Role::Write, Some(&keys_of(&name)))?;
        match self.change(Operation::Bucket(BucketChange::Remove { name: name.clone() })).await? {
            ObjectOutcome::BucketNotEmpty => Err(rejected(
                Reason::NotEmpty,
                format!(
                    "the bucket {name} is not empty; `rusty-kv delete --prefix {name}/` removes everything \
                     in it"
                ),
            )
            .into()),
            outcome => {
                let deleted = outcome == ObjectOutcome::Changed;
                Ok(Response::new(wire::DeleteBucketResponse { deleted }))
            }
        }
    }

    async fn new_access_key(
        &self,
        request: Request<wire::NewAccessKeyRequest>,
    ) -> Result<Response<wire::NewAccessKeyResponse>, Status> {
        Caller::of(&request).may(Role::Admin, None)?;
        let key = new_key(request.into_inner())?;
        match self.change(Operation::Access(AccessChange::Add(key.clone()))).await? {
            ObjectOutcome::Changed => Ok(Response::new(wire::NewAccessKeyResponse {
                key: Some(shown(&key)),
                secret: key.secret,
                addresses: http_addresses(&self.node),
            })),
            ObjectOutcome::TooMany => Err(rejected(
                Reason::Overloaded,
                format!(
                    "a cluster has at most {} access keys; revoke one first: `rusty-kv key list`",
                    state::ACCESS_KEYS_MAX
                ),
            )
            .into()),
            _ => Err(not_executed(Reason::Busy, "another access key has this id; try again").into()),
        }
    }

    async fn list_access_keys(
        &self,
        request: Request<wire::ListAccessKeysRequest>,
    ) -> Result<Response<wire::ListAccessKeysResponse>, Status> {
        Caller::of(&request).may(Role::Admin, None)?;
        let keys = self.read(state::access_keys).await?;
        Ok(Response::new(wire::ListAccessKeysResponse { keys: keys.iter().map(shown).collect() }))
    }

    async fn revoke_access_key(
        &self,
        request: Request<wire::RevokeAccessKeyRequest>,
    ) -> Result<Response<wire::RevokeAccessKeyResponse>, Status> {
        Caller::of(&request).may(Role::Admin, None)?;
        let revoke = AccessChange::Revoke { id: request.into_inner().id };
        let revoked = self.change(Operation::Access(revoke)).await? == ObjectOutcome::Changed;
        Ok(Response::new(wire::RevokeAccessKeyResponse { revoked }))
    }

    async fn get_http_authority(
        &self,
        request: Request<wire::GetHttpAuthorityRequest>,
    ) -> Result<Response<wire::GetHttpAuthorityResponse>, Status> {
        Caller::of(&request).may_somewhere(Role::Read)?;
        understood(&self.node, 1).await?;
        let authority = web_access::authority::authority(&self.node).await?;
        Ok(Response::new(wire::GetHttpAuthorityResponse { certificate: authority.cert.into() }))
    }
}

/// What the keys of a bucket begin with.
fn keys_of(bucket: &str) -> Vec<u8> {
    format!("{bucket}/").into_bytes()
}

/// Whether the caller may read the keys of the bucket, or those of one part of it.
fn reads_some_of(caller: &Caller, bucket: &str) -> bool {
    let keys = keys_of(bucket);
    let is_bound_within =
        matches!(&caller.proven, Proven::Client { grant, .. } if grant.prefix.starts_with(&keys));
    is_bound_within || caller.may(Role::Read, Some(&keys)).is_ok()
}

fn rules_of(name: &str, asked: Option<wire::BucketRules>) -> Result<BucketRules, Error> {
    let Some(asked) = asked else {
        let message = "the request has no rules; to remove all rules, send the field `rules` with zeros";
        return Err(rejected(Reason::Malformed, message));
    };
    let when_full = match wire::WhenFull::try_from(asked.when_full) {
        Ok(wire::WhenFull::Refuse) => WhenFull::Refuse,
        Ok(wire::WhenFull::DeleteOldest) => WhenFull::DeleteOldest,
        Err(_) => {
            return Err(rejected(Reason::Malformed, "this node does not know that rule; update it"));
        }
    };
    let some = |number: u64| (number > 0).then_some(number);
    let rules = BucketRules { keep_s: some(asked.keep_s), max_bytes: some(asked.max_bytes), when_full };
    if name == KEPT_BUCKET && rules.deletes() {
        let message = format!("the bucket {KEPT_BUCKET} has what people want to keep; no rule deletes there");
        return Err(rejected(Reason::Malformed, message));
    }
    Ok(rules)
}

#[cfg(test)]
mod tests {
    use trust::Grant;

    use super::*;

    #[test]
    fn missing_or_unknown_rules_are_rejected() {
        assert!(rules_of("cams", None).is_err());
        assert!(rules_of("cams", Some(wire::BucketRules { when_full: 7, ..Default::default() })).is_err());
        assert_eq!(rules_of("cams", Some(wire::BucketRules::default())).unwrap(), BucketRules::default());
    }

    #[test]
    fn a_caller_sees_the_buckets_in_which_it_may_read() {
        let bound = |prefix: &str| {
            let grant = Grant { role: Role::Read, prefix: prefix.into() };
            Caller { remote: None, proven: Proven::Client { id: 1, grant } }
        };
        for prefix in ["", "ca", "cams/", "cams/front/"] {
            assert!(reads_some_of(&bound(prefix), "cams"), "{prefix}");
        }
        for prefix in ["cams2/", "camera/", "photos/"] {
            assert!(!reads_some_of(&bound(prefix), "cams"), "{prefix}");
        }
        assert!(reads_some_of(&Caller { remote: None, proven: Proven::Open }, "cams"));
        assert!(!reads_some_of(
            &Caller { remote: None, proven: Proven::Unauthenticated { exporter: [0; 32] } },
            "cams"
        ));
    }
}
