//! Converts changes to their wire form. All watchers share the same keys and values.

use proto::v1::{ChangeType, DeleteCause, KeyChange};
use replica::{
    Value,
    state::{Change, ChangeKind, DeleteReason, Record},
};

/// Converts an applied write or deletion. The message includes the value only if that is stored inline.
pub fn changed(change: Change) -> KeyChange {
    let Change { revision, key, kind } = change;
    let message = KeyChange { key, revision, ..KeyChange::default() };
    match kind {
        ChangeKind::Written { meta, inline, at, .. } => KeyChange {
            r#type: ChangeType::Put.into(),
            meta: Some(crate::convert::meta_to_wire(&meta)),
            value: inline.unwrap_or_default(),
            written: at.map(crate::convert::time_to_wire),
            ..message
        },
        ChangeKind::Deleted(why) => {
            let cause = match why {
                DeleteReason::Asked => DeleteCause::Request,
                DeleteReason::Expired => DeleteCause::Expired,
                DeleteReason::Rule => DeleteCause::Retention,
            };
            KeyChange { r#type: ChangeType::Delete.into(), cause: cause.into(), ..message }
        }
    }
}

/// Presents a key's current record as a put, for a watcher's initial listing.
pub fn present(key: Vec<u8>, record: Record) -> KeyChange {
    KeyChange {
        r#type: ChangeType::Put.into(),
        key: key.into(),
        revision: record.modified,
        meta: Some(crate::convert::meta_to_wire(&record.meta())),
        written: record.metadata.as_ref().map(|metadata| crate::convert::time_to_wire(metadata.written)),
        value: if let Value::Inline(bytes) = record.value { bytes.into() } else { Default::default() },
        ..KeyChange::default()
    }
}
