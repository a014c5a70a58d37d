//! The gRPC services for clients. They parse a request, call the store or the node, and map the error.

mod access_keys;
mod admin;
mod alerts;
mod backup;
mod batched_calls;
mod cameras;
mod convert;
mod keys;
mod kv;
mod locks;
mod logins;
mod mirrors;
mod notifications;
mod objects;
mod page;
mod scrub;
mod settings;
mod transact;
mod trash;
mod trust;
mod uploads;
mod watch;

use std::sync::Arc;

use node::{
    Node,
    access::{auth::Admissions, security::caller::Caller},
    blobs::backup_snapshots::BackupSnapshots,
    data::locks::Locks,
    repair::scrub::Scrub,
    startup::ServiceState,
};
use store::{Handle, Store};
use tokio::sync::Semaphore;
use tonic::Request;

/// Implements every service for clients, each in its own module.
#[derive(Clone)]
pub struct Services {
    node: Arc<Node>,
    store: Store,
    monitor: Arc<::alerts::Monitor>,
    admissions: Arc<Admissions>,
    backup_snapshots: Arc<BackupSnapshots>,
    locks: Arc<Locks>,
    scrub: Arc<Scrub>,
    uploads: Arc<uploads::RunningUploads>,
    /// Limits the concurrent listings of keys, of trash entries, and of files for mirrors.
    list_permits: Arc<Semaphore>,
    backup_value_permits: Arc<Semaphore>,
    receiver_test_permits: Arc<Semaphore>,
}

impl Services {
    pub fn new(node: Arc<Node>, state: ServiceState, monitor: Arc<::alerts::Monitor>) -> Services {
        Services {
            store: Store::new(node.clone()),
            node,
            monitor,
            admissions: Arc::default(),
            backup_snapshots: state.backup_snapshots,
            locks: state.locks,
            scrub: Arc::default(),
            uploads: Arc::default(),
            list_permits: Arc::new(Semaphore::new(kv::LISTS_MAX)),
            backup_value_permits: Arc::new(Semaphore::new(backup::VALUES_MAX)),
            receiver_test_permits: Arc::new(Semaphore::new(notifications::TESTS_MAX)),
        }
    }

    /// Returns a handle to the store with the permissions of the request's caller.
    fn handle<T>(&self, request: &Request<T>) -> Handle {
        self.store.handle(Caller::of(request))
    }
}
