//! Buckets and their rules. Changing a bucket needs the right to change all of its keys.

use node::{
    clock::now,
    data::objects::{KEPT_BUCKET, bucket_name::check_bucket_name},
};
use replica::{
    Operation,
    state::{Bucket, BucketChange, BucketRules},
};

use crate::{
    error::{Error, Result, has_changed},
    handle::Handle,
    principal::Access,
};

impl Handle {
    /// The buckets that the principal may know of.
    pub async fn buckets(&self) -> Result<Vec<Bucket>> {
        // An access key that only adds files still sees its bucket.
        if !self.principal().is_limited_to_buckets() {
            self.principal().check_any(Access::Read)?;
        }
        self.view(|view| view.buckets()).await
    }

    pub async fn bucket(&self, name: &str) -> Result<Bucket> {
        let name = name.to_owned();
        self.view(move |view| view.bucket(&name)).await
    }

    /// Creates a bucket. Returns false if it exists already.
    pub async fn create_bucket(&self, name: &str) -> Result<bool> {
        self.check_bucket_owner(name)?;
        check_bucket_name(name).map_err(Error::BucketName)?;
        self.change_bucket(BucketChange::Make { name: name.to_owned(), at: now() }).await
    }

    /// Deletes an empty bucket, and returns true. A missing bucket is an error.
    pub async fn delete_bucket(&self, name: &str) -> Result<bool> {
        self.check_bucket_owner(name)?;
        self.change_bucket(BucketChange::Remove { name: name.to_owned() }).await
    }

    /// Replaces a bucket's rules. Returns false if it has these rules already.
    pub async fn set_rules(&self, name: &str, rules: BucketRules) -> Result<bool> {
        self.check_rules(name, rules)?;
        self.change_bucket(BucketChange::SetRules { name: name.to_owned(), rules, now: now() }).await
    }

    /// Sets how long the bucket keeps its values (`None`: without limit), and leaves its other rules as they
    /// are. Returns whether the time has changed.
    pub async fn set_retention(&self, name: &str, keep_s: Option<u64>) -> Result<bool> {
        self.check_rules(name, BucketRules { keep_s, ..BucketRules::default() })?;
        let old_rules = self.bucket(name).await?.rules;
        Ok(old_rules.keep_s != keep_s && self.set_rules(name, BucketRules { keep_s, ..old_rules }).await?)
    }

    /// Checks that the principal may change every key of the bucket.
    pub fn check_bucket_owner(&self, name: &str) -> Result<()> {
        self.principal().check(Access::Change, format!("{name}/").as_bytes())
    }

    /// Checks that the principal owns the bucket, and that the rules would delete nothing from `kept`.
    fn check_rules(&self, name: &str, rules: BucketRules) -> Result<()> {
        self.check_bucket_owner(name)?;
        if name == KEPT_BUCKET && rules.deletes() { Err(Error::KeptBucket) } else { Ok(()) }
    }

    /// Commits a change whose permissions the caller has checked. Returns whether it changed anything.
    pub(crate) async fn change_bucket(&self, change: BucketChange) -> Result<bool> {
        has_changed(self.commit(Operation::Bucket(change), None).await?)
    }
}
