//! Fuzzes the conversion of clients' gRPC requests into commands.

use prost::Message as _;
use proto::v1 as wire;
use replica::{
    Command, Key, Operation, Value, WallTime,
    state::{AccessChange, AccessKey, AccessRole, BucketChange},
};

/// Checks that an accepted request becomes a command that the log can store. The first byte chooses the kind
/// of request.
pub fn client_request(bytes: &[u8]) {
    let Some((kind, bytes)) = bytes.split_first() else { return };

    match kind % 7 {
        0 => wire::SetRequest::decode(bytes).ok().into_iter().for_each(set),
        1 => wire::DeleteRequest::decode(bytes).ok().into_iter().for_each(delete),
        2 => {
            use wire::call_request::Call;
            match wire::CallRequest::decode(bytes).ok().and_then(|call| call.call) {
                Some(Call::Set(request)) => set(request),
                Some(Call::Delete(request)) => delete(request),
                Some(Call::Get(request)) => drop(Key::new(request.key)),
                _ => {}
            }
        }
        3 => {
            use wire::upload_request::Part;
            if let Ok(wire::UploadRequest { part: Some(Part::Header(header)), .. }) =
                wire::UploadRequest::decode(bytes)
            {
                let stamp = node::convert::stamp(header.session);
                let condition = node::convert::condition(header.condition);
                if let (Ok(key), Ok(condition)) = (Key::new(header.key), condition) {
                    let value = Value::Blob { hash: [7; 32], size: header.size.unwrap_or(0) };
                    check_round_trip(Command {
                        session: stamp,
                        operation: Operation::Put { key, value, condition, expires: None },
                        origin: None,
                    });
                }
            }
        }
        4 => {
            if let Ok(hash) = node::convert::hash(bytes) {
                assert_eq!(hash[..], *bytes, "another hash");
            }
            if let Ok(id) = node::convert::cluster_id(bytes) {
                assert_eq!(id[..], *bytes, "another id");
            }
        }
        5 => {
            if let Ok(wire::CreateBucketRequest { name, .. }) = wire::CreateBucketRequest::decode(bytes) {
                let make = BucketChange::Make { name, at: WallTime::default() };
                check_round_trip(Command { session: None, operation: Operation::Bucket(make), origin: None });
            }
        }
        _ => wire::NewAccessKeyRequest::decode(bytes).ok().into_iter().for_each(add_access_key),
    }
}

fn set(request: wire::SetRequest) {
    let stamp = node::convert::stamp(request.session);
    let condition = node::convert::condition(request.condition);
    if let (Ok(key), Ok(condition)) = (Key::new(request.key), condition) {
        let value = Value::Inline(request.value.to_vec());
        check_round_trip(Command {
            session: stamp,
            operation: Operation::Put { key, value, condition, expires: None },
            origin: None,
        });
    }
}

fn delete(request: wire::DeleteRequest) {
    let stamp = node::convert::stamp(request.session);
    let condition = node::convert::condition(request.condition);
    if let (Ok(key), Ok(condition)) = (Key::new(request.key), condition) {
        check_round_trip(Command {
            session: stamp,
            operation: Operation::Delete { key, condition },
            origin: None,
        });
    }
}

fn add_access_key(request: wire::NewAccessKeyRequest) {
    let key = AccessKey {
        id: "RK".into(),
        secret: "secret".into(),
        name: request.name,
        role: AccessRole::Write,
        prefix: request.prefix.to_vec(),
        allow_http: request.allow_http,
        made: WallTime::default(),
    };
    check_round_trip(Command {
        session: None,
        operation: Operation::Access(AccessChange::Add(key)),
        origin: None,
    });
}

/// Checks that the command is the same after it is encoded and decoded.
fn check_round_trip(command: Command) {
    let bytes = command.encode();
    let decoded = Command::decode(&bytes).map(|command| command.owned());
    assert_eq!(decoded, Ok(command), "the log keeps another command");
}
