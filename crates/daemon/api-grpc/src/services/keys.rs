//! The service `Keys`: watches and transactions.

use std::pin::Pin;

use node::net::stream::Reply;
use proto::v1::{self as wire, keys_server};
use tokio_stream::Stream;
use tonic::{Request, Status};

use super::Services;
use crate::listener::deadline::deadline_of;

#[tonic::async_trait]
impl keys_server::Keys for Services {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<wire::WatchResponse, Status>> + Send>>;

    async fn watch(&self, request: Request<wire::WatchRequest>) -> Reply<Self::WatchStream> {
        super::watch::watch(self.handle(&request), request.into_inner()).await
    }

    async fn transact(&self, request: Request<wire::TransactRequest>) -> Reply<wire::TransactResponse> {
        let stamp = node::convert::stamp(request.get_ref().session);
        let store = self.handle(&request).for_call(stamp, deadline_of(&request));
        super::transact::transact(store, request.into_inner()).await
    }
}
