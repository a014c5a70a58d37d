//! The service `Keys`: watches and transactions.

use std::{pin::Pin, sync::Arc};

use node::{Node, caller::Caller, stream::Reply};
use proto::v1::{self as wire, keys_server};
use store::Store;
use tokio_stream::Stream;
use tonic::{Request, Status};

#[derive(Clone)]
pub struct KeysService {
    store: Store,
}

impl KeysService {
    pub fn new(node: Arc<Node>) -> KeysService {
        KeysService { store: Store::new(node) }
    }
}

#[tonic::async_trait]
impl keys_server::Keys for KeysService {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<wire::WatchResponse, Status>> + Send>>;

    async fn watch(&self, request: Request<wire::WatchRequest>) -> Reply<Self::WatchStream> {
        super::watch::watch(self.store.handle(Caller::of(&request)), request.into_inner()).await
    }

    async fn transact(&self, request: Request<wire::TransactRequest>) -> Reply<wire::TransactResponse> {
        super::transact::transact(self.store.handle(Caller::of(&request)), request.into_inner()).await
    }
}
