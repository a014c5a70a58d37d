//! Limits the requests that are handled at a time. Further ones wait in a bounded queue.
//!
//! - Permits belong to requests, so an idle connection holds none.
//! - A request first waits for a permit of its address, and then for one of the listener. So the backlog of
//!   one address does not delay others. Loopback addresses have no limit of their own.
//! - A request keeps its permit until the last bytes of its response are written.

use std::{
    net::IpAddr,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use node::net::{AddressQueues, ConnectionLimits};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

const ACTIVE_MAX: usize = 128;
const ACTIVE_PER_ADDRESS_MAX: usize = 32;
const WAITING_MAX: usize = 256;
const WAITING_PER_ADDRESS_MAX: usize = 128;
/// The longest wait in the queue. It is shorter than the read timeouts of S3 clients, so they see the error.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

pub struct RequestQueue {
    /// Bounds the waiting requests, in total and per address.
    waiting: ConnectionLimits,
    active: Arc<Semaphore>,
    active_by_address: AddressQueues,
}

/// The right to handle one request, until this is dropped.
pub struct RequestPermit {
    /// `None` for a loopback address.
    _of_address: Option<OwnedSemaphorePermit>,
    _of_listener: OwnedSemaphorePermit,
}

impl RequestQueue {
    pub fn new() -> RequestQueue {
        RequestQueue {
            waiting: ConnectionLimits::new(WAITING_MAX, WAITING_PER_ADDRESS_MAX),
            active: Arc::new(Semaphore::new(ACTIVE_MAX)),
            active_by_address: AddressQueues::new(ACTIVE_PER_ADDRESS_MAX),
        }
    }

    /// Waits for a permit. Returns `None` if the queue is full, or after `WAIT_TIMEOUT`.
    pub async fn enter(&self, from: IpAddr) -> Option<RequestPermit> {
        let mut permit = pin!(async {
            let address_permit = match self.active_by_address.of(from) {
                Some(permits) => Some(permits.acquire_owned().await.ok()?),
                None => None,
            };
            Some(RequestPermit {
                _of_address: address_permit,
                _of_listener: self.active.clone().acquire_owned().await.ok()?,
            })
        });

        // A request that need not wait is served even if others have filled the queue.
        tokio::select! {
            biased;
            permit = &mut permit => return permit,
            () = std::future::ready(()) => {}
        }

        let _waiting = self.waiting.at(from).zip(self.waiting.client())?;
        timeout(WAIT_TIMEOUT, permit).await.ok()?
    }
}

/// A response body, or bytes of it, with the permit of its request. `hyper` drops a body as soon as it has
/// taken the last bytes, which may be a whole listing, so the bytes hold the permit too.
pub struct BodyWithPermit<T> {
    inner: T,
    permit: Option<Arc<RequestPermit>>,
}

impl<T> BodyWithPermit<T> {
    pub fn new(inner: T, permit: Option<RequestPermit>) -> BodyWithPermit<T> {
        BodyWithPermit { inner, permit: permit.map(Arc::new) }
    }
}

impl AsRef<[u8]> for BodyWithPermit<Bytes> {
    fn as_ref(&self) -> &[u8] {
        &self.inner
    }
}

impl Body for BodyWithPermit<s3s::Body> {
    type Data = Bytes;
    type Error = s3s::StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, s3s::StdError>>> {
        let frame = Pin::new(&mut self.inner).poll_frame(cx);
        let with_permit =
            |inner: Bytes| Bytes::from_owner(BodyWithPermit { inner, permit: self.permit.clone() });
        frame.map_ok(|frame| frame.map_data(with_permit))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        Body::size_hint(&self.inner)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    type Entering<'a> = Pin<Box<dyn Future<Output = Option<RequestPermit>> + 'a>>;

    fn poll(request: &mut Entering<'_>) -> Poll<Option<RequestPermit>> {
        request.as_mut().poll(&mut Context::from_waker(Waker::noop()))
    }

    /// Enters requests from one address until one is refused. Returns the active and the waiting ones.
    fn fill(queue: &RequestQueue, host: u8) -> (Vec<RequestPermit>, Vec<Entering<'_>>) {
        let mut active = Vec::new();
        let mut waiting = Vec::new();
        loop {
            let entering = queue.enter([192, 168, 1, host].into());
            let mut request: Entering<'_> = Box::pin(tokio::task::unconstrained(entering));
            match poll(&mut request) {
                Poll::Ready(Some(permit)) => active.push(permit),
                Poll::Ready(None) => return (active, waiting),
                Poll::Pending => waiting.push(request),
            }
        }
    }

    #[tokio::test]
    async fn backlog_of_one_address_does_not_delay_others() {
        let queue = RequestQueue::new();
        let (mut active, mut waiting) = fill(&queue, 1);
        assert_eq!((active.len(), waiting.len()), (ACTIVE_PER_ADDRESS_MAX, WAITING_PER_ADDRESS_MAX));
        assert_eq!(fill(&queue, 2).0.len(), ACTIVE_PER_ADDRESS_MAX);

        active.pop();
        assert!(poll(&mut waiting[1]).is_pending(), "the oldest request is first");
        assert!(matches!(poll(&mut waiting[0]), Poll::Ready(Some(_))));
    }

    #[tokio::test]
    async fn queue_is_bounded() {
        let queue = RequestQueue::new();
        let all: Vec<_> = (1..=9).map(|host| fill(&queue, host)).collect();
        let count = |(active, waiting): &(Vec<_>, Vec<_>)| active.len() + waiting.len();
        assert_eq!(all.iter().map(|(active, _)| active.len()).sum::<usize>(), ACTIVE_MAX);
        assert_eq!(all.iter().map(count).sum::<usize>(), ACTIVE_MAX + WAITING_MAX);

        drop(all);
        assert_eq!(fill(&queue, 10).0.len(), ACTIVE_PER_ADDRESS_MAX);
    }

    #[tokio::test]
    async fn unsent_bytes_keep_the_permit() {
        let queue = RequestQueue::new();
        let permit = queue.enter([192, 168, 1, 1].into()).await;
        let mut body = BodyWithPermit::new(s3s::Body::from("listing".to_owned()), permit);
        let frame = std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;

        drop(body);
        assert_eq!(queue.active.available_permits(), ACTIVE_MAX - 1);
        drop(frame);
        assert_eq!(queue.active.available_permits(), ACTIVE_MAX);
    }
}
