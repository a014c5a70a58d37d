//! The service `Locks`: parses requests and checks the caller's permissions; `node::data::locks` does the rest. A
//! caller that is bound to a prefix can use the locks whose names start with it.
//!
//! A lock's *lease* is how long it survives without renewal. Its *fence* is a number that grows with each
//! holder.

use std::time::Duration;

use node::{
    Error,
    access::security::caller::Caller,
    clock,
    data::locks::{self, AcquireResult},
    engine::requests::leads,
    error::malformed,
    net::stream::Reply,
};
use proto::v1::{self as wire, locks_server};
use replica::state::{LOCK_NAME_MAX_BYTES, LOCK_WHO_MAX_BYTES, Lock};
use tonic::{Request, Response};
use trust::Role;

use super::Services;

const LEASE_DEFAULT_S: u32 = 30;
/// The shortest lease. With a shorter one, every lock would be lost in a leader election.
const LEASE_MIN_S: u32 = 5;
const LEASE_MAX_S: u32 = 3_600;
/// The longest that one request waits for a lock that is held. A longer wait is cut to this.
const WAIT_MAX_S: u32 = 60;
/// The most locks in one response of `ListLocks`.
const PAGE_ITEMS: usize = 1_000;

impl Services {
    /// Checks that the name is valid, that the caller may change this lock, and that the cluster supports
    /// locks.
    async fn check_lock_request(&self, caller: &Caller, name: &str) -> Result<(), Error> {
        if !(1..=LOCK_NAME_MAX_BYTES).contains(&name.len()) {
            return Err(malformed(format!(
                "the lock's name has {} bytes, but must have 1 to {LOCK_NAME_MAX_BYTES}",
                name.len()
            )));
        }
        caller.may(Role::Write, Some(name.as_bytes()))
    }
}

#[tonic::async_trait]
impl locks_server::Locks for Services {
    async fn take_lock(&self, request: Request<wire::TakeLockRequest>) -> Reply<wire::TakeLockResponse> {
        let caller = Caller::of(&request);
        let request = request.into_inner();
        self.check_lock_request(&caller, &request.name).await?;

        let wait = Duration::from_secs(request.wait_s.min(WAIT_MAX_S).into());
        let (taken, lock) = match locks::take(&self.node, &self.locks, lock_from_wire(request)?, wait).await?
        {
            AcquireResult::Taken(lock) => (true, Some(lock)),
            AcquireResult::Held(lock) => (false, lock),
        };
        Ok(Response::new(wire::TakeLockResponse { taken, lock: lock.map(lock_to_wire) }))
    }

    async fn renew_lock(&self, request: Request<wire::RenewLockRequest>) -> Reply<wire::RenewLockResponse> {
        let caller = Caller::of(&request);
        let wire::RenewLockRequest { name, fence } = request.into_inner();
        self.check_lock_request(&caller, &name).await?;
        let held = locks::renew(&self.node, &self.locks, &name, fence).await?;
        Ok(Response::new(wire::RenewLockResponse { held }))
    }

    async fn free_lock(&self, request: Request<wire::FreeLockRequest>) -> Reply<wire::FreeLockResponse> {
        let caller = Caller::of(&request);
        let wire::FreeLockRequest { name, fence } = request.into_inner();
        self.check_lock_request(&caller, &name).await?;
        let freed = locks::free(&self.node, &self.locks, name, fence).await?;
        Ok(Response::new(wire::FreeLockResponse { freed }))
    }

    async fn list_locks(&self, request: Request<wire::ListLocksRequest>) -> Reply<wire::ListLocksResponse> {
        let caller = Caller::of(&request);
        caller.may_somewhere(Role::Read)?;
        let wire::ListLocksRequest { after, with_waiters } = request.into_inner();
        if with_waiters {
            leads(&self.node)?;
        }

        let locks = locks::list(&self.node).await?.into_iter();
        let may_see = |lock: &Lock| caller.may(Role::Read, Some(lock.name.as_bytes())).is_ok();
        let locks = locks.filter(|lock| lock.name > after && may_see(lock));
        let to_wire = |lock: Lock| {
            let waiters = if with_waiters { self.locks.waiters(&lock.name) } else { Vec::new() };
            wire::Lock { waiters, ..lock_to_wire(lock) }
        };
        let locks = locks.take(PAGE_ITEMS).map(to_wire).collect();
        Ok(Response::new(wire::ListLocksResponse { locks }))
    }
}

/// Validates the request, and builds the lock that it asks for. The fence is 0 until the lock is taken.
fn lock_from_wire(request: wire::TakeLockRequest) -> Result<Lock, Error> {
    let holder = <[u8; 16]>::try_from(&request.holder[..]).map_err(|_| {
        malformed(format!("`holder` has {} bytes, but must be 16 random bytes", request.holder.len()))
    })?;
    if request.who.len() > LOCK_WHO_MAX_BYTES {
        let message =
            format!("`who` has {} bytes, but must have at most {LOCK_WHO_MAX_BYTES}", request.who.len());
        return Err(malformed(message));
    }

    let silence_s = if request.lease_s == 0 { LEASE_DEFAULT_S } else { request.lease_s };
    if !(LEASE_MIN_S..=LEASE_MAX_S).contains(&silence_s) {
        return Err(malformed(format!(
            "the lock's lease is {silence_s} s, but must be {LEASE_MIN_S} s to {LEASE_MAX_S} s"
        )));
    }

    Ok(Lock { name: request.name, holder, who: request.who, silence_s, since: clock::now(), fence: 0 })
}

fn lock_to_wire(lock: Lock) -> wire::Lock {
    wire::Lock {
        name: lock.name,
        fence: lock.fence,
        who: lock.who,
        lease_s: lock.silence_s,
        since: Some(node::convert::time_to_wire(lock.since)),
        waiters: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request() -> wire::TakeLockRequest {
        wire::TakeLockRequest { name: "backup".into(), holder: vec![7; 16].into(), ..Default::default() }
    }

    #[test]
    fn a_lease_has_a_default_and_limits() {
        let lease = |lease_s| {
            lock_from_wire(wire::TakeLockRequest { lease_s, ..request() }).map(|lock| lock.silence_s)
        };
        for (request, given) in [(0, 30), (5, 5), (3_600, 3_600)] {
            assert_eq!(lease(request).unwrap(), given);
        }
        assert!(lease(4).is_err() && lease(3_601).is_err());
    }

    #[test]
    fn a_holder_has_to_name_itself_and_may_not_talk_too_much() {
        assert!(lock_from_wire(wire::TakeLockRequest { holder: vec![7; 15].into(), ..request() }).is_err());
        assert!(lock_from_wire(wire::TakeLockRequest { who: "w".repeat(256), ..request() }).is_ok());
        assert!(lock_from_wire(wire::TakeLockRequest { who: "w".repeat(257), ..request() }).is_err());
    }
}
