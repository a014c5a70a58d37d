//! `Keys.Transact`: changes several keys at once, if all conditions hold.

use node::{error::malformed, net::stream::Reply};
use proto::v1::{self as wire};
use store::{Check, Handle, Key, TransactionWrite};
use tonic::{Response, Status};

use super::convert::{self, api_error};

/// Runs a transaction. If a condition is false, the response has revision 0 and that condition's index.
pub async fn transact(store: Handle, request: wire::TransactRequest) -> Reply<wire::TransactResponse> {
    let conditions = request.conditions.into_iter().map(parse_condition).collect::<Result<_, _>>()?;
    let writes = request.writes.into_iter().map(parse_write).collect::<Result<_, _>>()?;

    Ok(Response::new(match store.transact(conditions, writes).await.map_err(api_error)? {
        Ok(revision) => wire::TransactResponse { revision, false_condition: 0 },
        Err(false_condition) => wire::TransactResponse { revision: 0, false_condition },
    }))
}

fn parse_condition(condition: wire::transact_request::Condition) -> Result<(Key, Check), Status> {
    use wire::transact_request::condition::Must;

    let check = match condition.must {
        Some(Must::Absent(true)) => Check::Absent,
        Some(Must::Absent(false)) => Check::Present,
        Some(Must::Revision(revision)) => Check::Revision(revision),
        Some(Must::Value(value)) => Check::Value(value.into()),
        None => {
            return Err(malformed("an item of `conditions` must have `absent`, `revision` or `value`").into());
        }
    };
    Ok((convert::parse_key(&condition.key)?, check))
}

/// Parses one write of a transaction: a put if it has a value, and otherwise a delete.
fn parse_write(write: wire::transact_request::Write) -> Result<(Key, TransactionWrite), Status> {
    let change = match write.value {
        Some(value) => {
            let expires = (write.ttl_s > 0).then_some(write.ttl_s);
            TransactionWrite::Put { value: value.into(), expires }
        }
        None if write.ttl_s > 0 => {
            return Err(malformed("a write without `value` deletes, and cannot have `ttl_s`").into());
        }
        None => TransactionWrite::Delete,
    };
    Ok((convert::parse_key(&write.key)?, change))
}
