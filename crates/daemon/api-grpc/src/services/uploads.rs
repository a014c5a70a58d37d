//! The service `Uploads`, and the registry of the running uploads that have an id.
//!
//! An *attempt* is one call that carries an upload. Each login has ids of its own, so that it can neither watch
//! nor end the uploads of another.

use std::{collections::BTreeMap, sync::Mutex};

use node::{
    Error,
    access::security::caller::Caller,
    blobs::BlobProgress,
    error::{malformed, unknown},
    net::stream::Reply,
};
use proto::{
    UPLOAD_ID_METADATA,
    v1::{self as wire, Reason, uploads_server},
};
use tokio::sync::watch;
use tonic::{Request, Response, Status};
use trust::Role;

use super::Services;
use crate::listener::ReceivedBytes;

/// The most registered attempts, far more than get an upload permit. Further ones run as if they had no id.
const ATTEMPTS_MAX: usize = 1_024;

#[tonic::async_trait]
impl uploads_server::Uploads for Services {
    async fn upload_progress(
        &self,
        request: Request<wire::UploadProgressRequest>,
    ) -> Reply<wire::UploadProgressResponse> {
        let caller = Caller::of(&request);
        caller.may_somewhere(Role::Read)?;
        let id = UploadId { login: caller.login(), number: request.get_ref().upload_id };
        Ok(Response::new(self.uploads.progress(id)))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct UploadId {
    login: Option<u64>,
    number: u64,
}

/// A call that carries an upload with an id.
#[derive(Clone)]
pub struct UploadCall {
    id: UploadId,
    received: ReceivedBytes,
}

impl UploadCall {
    /// Reads the id in the request's metadata; `None` if the client has given none.
    pub fn of<T>(request: &Request<T>) -> Result<Option<UploadCall>, Error> {
        let Some(value) = request.metadata().get(UPLOAD_ID_METADATA) else { return Ok(None) };
        let Ok(Ok(number @ 1..)) = value.to_str().map(str::parse) else {
            return Err(malformed(format!("`{UPLOAD_ID_METADATA}` must be a decimal 64-bit number above 0")));
        };

        let id = UploadId { login: Caller::of(request).login(), number };
        Ok(Some(UploadCall { id, received: request.extensions().get().cloned().unwrap_or_default() }))
    }
}

/// The latest attempt of each running upload.
#[derive(Default)]
pub struct RunningUploads(Mutex<BTreeMap<UploadId, Attempt>>);

struct Attempt {
    received: ReceivedBytes,
    progress: BlobProgress,
    /// Tells the attempt to end. The channel closes once it has ended.
    replaced: watch::Sender<()>,
}

/// Removes an attempt from the registry when it is dropped, unless a retry has taken its place.
struct Registration<'a> {
    uploads: &'a RunningUploads,
    id: UploadId,
    replaced: watch::Receiver<()>,
}

impl RunningUploads {
    /// Runs an attempt until it ends, or a retry replaces it. An earlier attempt with this id is ended first,
    /// which frees its upload permit.
    pub async fn run<T, F: Future<Output = Result<T, Status>>>(
        &self,
        call: Option<UploadCall>,
        attempt: impl FnOnce(BlobProgress) -> F,
    ) -> Result<T, Status> {
        let progress = BlobProgress::default();
        let Some((mut registration, earlier)) = call.and_then(|call| self.register(call, progress.clone()))
        else {
            return attempt(progress).await;
        };

        if let Some(earlier) = earlier {
            earlier.replaced.send_replace(());
            earlier.replaced.closed().await;
        }

        tokio::select! {
            biased;
            // The attempt may have proposed its write already.
            _ = registration.replaced.changed() => {
                Err(unknown(Reason::TimedOut, "a retry with the same id has replaced this upload").into())
            }
            result = attempt(progress) => result,
        }
    }

    /// Registers an attempt, and also returns the one that it replaces. `None` if the registry is full.
    fn register(
        &self,
        call: UploadCall,
        progress: BlobProgress,
    ) -> Option<(Registration<'_>, Option<Attempt>)> {
        let UploadCall { id, received } = call;
        let mut attempts = self.0.lock().unwrap();
        if attempts.len() >= ATTEMPTS_MAX && !attempts.contains_key(&id) {
            return None;
        }

        let (sender, replaced) = watch::channel(());
        let earlier = attempts.insert(id, Attempt { received, progress, replaced: sender });
        Some((Registration { uploads: self, id, replaced }, earlier))
    }

    fn progress(&self, id: UploadId) -> wire::UploadProgressResponse {
        let report = |attempt: &Attempt| wire::UploadProgressResponse {
            replicated_bytes: attempt.progress.bytes(),
            received_bytes: attempt.received.get(),
        };
        self.0.lock().unwrap().get(&id).map(report).unwrap_or_default()
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let mut attempts = self.uploads.0.lock().unwrap();
        if attempts
            .get(&self.id)
            .is_some_and(|latest| latest.replaced.subscribe().same_channel(&self.replaced))
        {
            attempts.remove(&self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::Semaphore;

    use super::*;

    fn call_of(login: u64) -> UploadCall {
        UploadCall { id: UploadId { login: Some(login), number: 1 }, received: ReceivedBytes::default() }
    }

    #[test]
    fn the_registry_is_bounded_and_holds_only_the_latest_attempts() {
        let uploads = RunningUploads::default();
        let register = |login| uploads.register(call_of(login), Default::default());
        let first_attempts: Vec<_> = (0..ATTEMPTS_MAX as u64).map(|login| register(login).unwrap()).collect();
        assert!(first_attempts.iter().all(|(_, earlier)| earlier.is_none()), "logins share no ids");
        assert!(register(u64::MAX).is_none());

        let retry = register(0).unwrap();
        drop(first_attempts);
        assert_eq!(uploads.0.lock().unwrap().len(), 1);
        drop(retry);
        assert!(uploads.0.lock().unwrap().is_empty());
    }

    #[tokio::test]
    async fn a_retry_ends_the_earlier_attempt_and_gets_its_permit() {
        let uploads = RunningUploads::default();
        let permits = Semaphore::new(1);
        let attempt = |is_stuck| {
            let permits = &permits;
            uploads.run(Some(call_of(7)), move |_| async move {
                let _permit = permits.try_acquire().expect("the permit is free");
                if is_stuck { pending().await } else { Ok(()) }
            })
        };

        let (first, second, last) = tokio::join!(biased; attempt(true), attempt(true), attempt(false));
        for replaced in [first, second] {
            assert_eq!(Error::from_peer(&replaced.unwrap_err()).unwrap().outcome(), wire::Outcome::Unknown);
        }
        last.unwrap();
    }
}
