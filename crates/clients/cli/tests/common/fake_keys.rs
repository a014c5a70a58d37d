//! The fake node's service `Keys`, which supports transactions. A watch can only be resumed, and reports no
//! changes. So `get --prefix` falls back to a listing.

use proto::v1::keys_server::Keys;
use proto::v1::transact_request::condition::Must;
use proto::v1::{self, WriteResult};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::fake::{Order, Service, State};

impl State {
    fn is_true(&self, condition: &v1::transact_request::Condition) -> bool {
        let data = self.data.lock().unwrap();
        let entry = data.get(condition.key.as_ref());
        match condition.must.as_ref().expect("it says what must hold") {
            Must::Absent(absent) => entry.is_none() == *absent,
            Must::Revision(revision) => entry.is_some_and(|(meta, _)| meta.modify_revision == *revision),
            Must::Value(value) => entry.is_some_and(|(_, stored_value)| stored_value == value),
        }
    }
}

#[tonic::async_trait]
impl Keys for Service {
    type WatchStream = ReceiverStream<Result<v1::WatchResponse, Status>>;

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let Some(complete) = request.into_inner().after.filter(|&revision| revision > 0) else {
            return Err(Status::unimplemented("this node only resumes watches"));
        };
        self.0.enter("watch").await?;

        let (sender, responses) = tokio::sync::mpsc::channel(1);
        sender.try_send(Ok(v1::WatchResponse { complete, ..Default::default() })).unwrap();
        Ok(Response::new(ReceiverStream::new(responses)))
    }

    async fn transact(
        &self,
        request: Request<v1::TransactRequest>,
    ) -> Result<Response<v1::TransactResponse>, Status> {
        let v1::TransactRequest { conditions, writes, session } = request.into_inner();
        let stamp = self.0.record_stamp(session);
        let order = self.0.enter("transact").await?;

        // `execute_once` remembers only a result and a `Meta`, so `size` carries the index of the false
        // condition.
        let (result, meta) = self.0.execute_once(stamp, || {
            let index = conditions.iter().position(|condition| !self.0.is_true(condition));
            if let Some(index) = index {
                let meta = v1::Meta { size: index as u64, ..Default::default() };
                return (WriteResult::ConditionFalse, Some(meta));
            }

            let mut last_meta = v1::Meta { modify_revision: 1, ..Default::default() };
            for write in writes {
                match write.value {
                    Some(value) => {
                        last_meta = self.0.put(&write.key, &value, &None).1.expect("it is written")
                    }
                    None => drop(self.0.data.lock().unwrap().remove(write.key.as_ref())),
                }
                if write.ttl_s > 0 {
                    self.0.ttls_s.lock().unwrap().insert(write.key.to_vec(), write.ttl_s);
                }
            }
            (WriteResult::Done, Some(last_meta))
        });

        let meta = meta.expect("there always is one");
        if matches!(order, Some(Order::LoseAnswer)) {
            Err(Status::unavailable("the connection broke"))
        } else if result == WriteResult::Done {
            Ok(Response::new(v1::TransactResponse { revision: meta.modify_revision, false_condition: 0 }))
        } else {
            Ok(Response::new(v1::TransactResponse { revision: 0, false_condition: meta.size as u32 }))
        }
    }
}
