//! The leader's side of the writes that other nodes relay.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use proto::v1::{RelayRequest, RelayResponse};
use raft::{NodeId, Term};
use replica::{BlobAcks, Command, Operation, Proposer};
use tonic::Status;

use crate::{
    Error, Node, access::security::current_login, data::objects::Proposal, error::malformed,
    peers::relay_stream::response,
};

/// The most writes of one stream that may be in progress; at this limit, the stream is not read. The follower
/// limits their bytes, and so does the engine.
const WRITES_MAX: usize = 1_024;

/// Runs `write` for the requests concurrently, and yields each response when its write is done. Once
/// `stopped` resolves, no more requests are read, and the stream ends after the writes in progress.
pub fn responses<W>(
    requests: impl Stream<Item = Result<RelayRequest, Status>>,
    stopped: impl Future,
    write: impl Fn(RelayRequest) -> W,
) -> impl Stream<Item = Result<RelayResponse, Status>>
where
    W: Future<Output = Result<Bytes, Error>>,
{
    let respond = move |request: Result<RelayRequest, Status>| {
        let tagged_write = request.map(|request| (request.tag, Box::pin(write(request))));
        async move {
            let (tag, outcome) = tagged_write?;
            Ok(response(tag, outcome.await))
        }
    };
    requests.take_until(stopped).map(respond).buffer_unordered(WRITES_MAX)
}

/// Makes one attempt at a write that another node has relayed, and returns the encoded outcome. Rejects
/// commands that only the leader may propose.
pub async fn write(node: &Arc<Node>, request: RelayRequest) -> Result<Bytes, Error> {
    let command = Command::decode(&request.command).map_err(malformed)?.owned();
    drop(request.command);
    if command.operation.spec().proposer != Proposer::AnyNode {
        return Err(malformed("only the leader proposes this command"));
    }

    let acks = request.answers.map(|answers| BlobAcks {
        term: Term(answers.term),
        collect: answers.collect,
        nodes: answers.nodes.into_iter().map(NodeId).collect(),
    });

    let outcome = match command.operation {
        Operation::Used { used, .. } => Box::pin(crate::access::auth::last_used::append(node, used)).await?,
        _ => {
            current_login::scope(
                request.login,
                Proposal { command, has_ttl: request.has_ttl }.write(node, acks),
            )
            .await?
        }
    };
    Ok(outcome.encode().into())
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::pending, pin::pin};

    use futures_util::{FutureExt as _, stream};

    use super::*;

    #[test]
    fn a_write_overtakes_slow_ones_until_the_limit_is_reached() {
        let begun = Cell::new(0);
        let write = |request: RelayRequest| {
            begun.set(begun.get() + 1);
            async move { if request.tag == 7 { Ok(Bytes::new()) } else { pending().await } }
        };
        let requests = (0..2 * WRITES_MAX as u64).map(|tag| RelayRequest { tag, ..Default::default() });
        let mut responses = pin!(responses(stream::iter(requests).map(Ok), pending::<()>(), write));

        assert_eq!(responses.next().now_or_never().flatten().unwrap().unwrap().tag, 7);
        assert!(responses.next().now_or_never().is_none());
        assert_eq!(begun.get(), WRITES_MAX + 1);
    }
}
