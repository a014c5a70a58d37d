//! What people change on the page: they delete a file, or keep it.
//!
//! To keep a file copies it into the bucket `kept`, which no rule empties, under its own key. No byte is
//! moved. What was kept before is never replaced. Both can be repeated.

use std::sync::Arc;

use node::{
    Node, clock,
    objects::{self, KEPT, KEPT_BUCKET},
    requests::{blocking, read_barrier},
};
use replica::{
    About, Condition, Key, Operation, Value,
    state::{self, BucketChange, ObjectOutcome, Outcome, Record},
};
use serde::Serialize;

use super::refusal::{Refusal, Why};
use crate::{Access, Visitor, folders::MODIFIED, keys::OBJECT_KEY_MAX_BYTES};

/// Different files of one name that are kept.
const SAME_NAME_MAX: usize = 100;
/// A copy is tried again if its source or the bucket changed meanwhile.
const TRIES_MAX: usize = 5;

/// Deletes a file, if it is still the one that the visitor has seen.
pub async fn delete(node: &Arc<Node>, visitor: &Visitor, key: &str, revision: u64) -> Result<(), Refusal> {
    if !visitor.may(Access::Change, key.as_bytes()) {
        return Err(visitor.refusal(Access::Change).into());
    }
    record(node, key).await?;
    let operation = Operation::Delete { key: named(key)?, condition: Condition::Revision(revision) };
    match objects::write(node, operation, None).await? {
        Outcome::Done(_) | Outcome::Absent | Outcome::ConditionFalse(None) => Ok(()),
        Outcome::ConditionFalse(Some(_)) => Err(changed()),
        _ => Err(unknown()),
    }
}

#[derive(Debug, Serialize)]
pub struct Kept {
    pub key: String,
}

/// Copies a file to where no rule deletes it.
pub async fn keep(node: &Arc<Node>, visitor: &Visitor, key: &str) -> Result<Kept, Refusal> {
    if !visitor.may(Access::Read, key.as_bytes()) {
        return Err(visitor.refusal(Access::Read).into());
    }
    if key.starts_with(KEPT) {
        return Ok(Kept { key: key.to_owned() });
    }
    if key.len() > OBJECT_KEY_MAX_BYTES {
        return Err(Refusal::new(Why::Wrong, "the name of this file is too long to keep it"));
    }
    let names = names(key);
    if !visitor.may(Access::Add, names[0].as_bytes()) {
        return Err(Refusal::new(
            Why::Forbidden,
            "this access key does not open the bucket kept, where pictures are kept",
        ));
    }
    for _ in 0..TRIES_MAX {
        let source = record(node, key).await?;
        let Some(free) = free(node, &names, &source).await? else {
            return Err(Refusal::new(Why::Full, "too many files of this name are kept already"));
        };
        let (name, is_there) = free;
        if is_there {
            return Ok(Kept { key: name });
        }
        let operation = Operation::Copy {
            from: named(key)?,
            revision: source.modified,
            key: named(&name)?,
            condition: Condition::Absent,
            about: about(&source),
        };
        match objects::write(node, operation, None).await? {
            Outcome::Done(_) => return Ok(Kept { key: name }),
            Outcome::Object(ObjectOutcome::NoBucket) => make_bucket(node).await?,
            Outcome::ConditionFalse(_) | Outcome::Object(ObjectOutcome::SourceChanged) => {}
            _ => return Err(unknown()),
        }
        read_barrier(node).await?;
    }
    Err(changed())
}

/// The name under which to keep a file, and whether it is there already.
async fn free(
    node: &Arc<Node>,
    names: &[String],
    source: &Record,
) -> Result<Option<(String, bool)>, Refusal> {
    let (state, names, value) = (node.state(), names.to_vec(), source.value.clone());
    let free = blocking(move || {
        for name in names {
            let Ok(key) = Key::new(name.as_str()) else { break };
            match state::get(&*state, &key)? {
                None => return Ok(Some((name, false))),
                Some(known) if is_same(&known.value, &value) => return Ok(Some((name, true))),
                Some(_) => {}
            }
        }
        Ok(None)
    });
    Ok(free.await?)
}

/// Whether two values have the same bytes.
fn is_same(a: &Value, b: &Value) -> bool {
    let hash = |value: &Value| match value {
        Value::Inline(_) => None,
        Value::Blob { hash, .. } | Value::Parts { hash, .. } => Some(*hash),
    };
    a == b || hash(a).is_some_and(|known| hash(b) == Some(known))
}

/// The names under which a file can be kept, the best first: `kept/cams/1.jpg`, `kept/cams/1-2.jpg`.
fn names(key: &str) -> Vec<String> {
    let name = key.rfind('/').map_or(0, |slash| slash + 1);
    let ending = key[name..].rfind('.').filter(|dot| *dot > 0).map_or(key.len(), |dot| name + dot);
    let (stem, ending) = key.split_at(ending);
    let numbered = (2..=SAME_NAME_MAX).map(|number| format!("{KEPT}{stem}-{number}{ending}"));
    std::iter::once(format!("{KEPT}{key}")).chain(numbered).collect()
}

/// The copy is written now, and still tells when the file itself was.
fn about(source: &Record) -> About {
    let old = source.about.clone().unwrap_or_default();
    let (mut headers, written) = (old.headers, old.written);
    if written.is_certain && !headers.iter().any(|(name, _)| name == MODIFIED) {
        headers.push((MODIFIED.to_owned(), (written.ms / 1_000).to_string()));
        headers.sort();
    }
    About { written: clock::now(), etag: old.etag, headers }
}

async fn make_bucket(node: &Arc<Node>) -> Result<(), Refusal> {
    let make = BucketChange::Make { name: KEPT_BUCKET.into(), at: clock::now() };
    let make = Operation::Bucket(make);
    match objects::write(node, make, None).await? {
        Outcome::Object(ObjectOutcome::Changed | ObjectOutcome::Unchanged) => Ok(()),
        Outcome::Object(ObjectOutcome::TooMany) => {
            Err(Refusal::new(Why::Full, "there are too many buckets to make the bucket kept"))
        }
        _ => Err(unknown()),
    }
}

/// The record of a file that a request can name, which is one in a bucket.
pub async fn record(node: &Arc<Node>, key: &str) -> Result<Record, Refusal> {
    let (state, key) = (node.state(), named(key)?);
    let found = blocking(move || match state::has_bucket(&*state, key.as_bytes())? {
        true => state::get(&*state, &key),
        false => Ok(None),
    });
    found.await?.ok_or_else(Refusal::gone)
}

fn named(key: &str) -> Result<Key, Refusal> {
    Key::new(key).map_err(|_| Refusal::wrong())
}

fn changed() -> Refusal {
    Refusal::new(Why::Changed, "this file was replaced meanwhile; look at it again")
}

fn unknown() -> Refusal {
    Refusal::new(Why::Unknown, "nobody knows whether this was done; look before you repeat it")
}

#[cfg(test)]
mod tests {
    use replica::WallTime;

    use super::*;

    #[test]
    fn another_file_of_the_same_name_is_kept_beside_the_first() {
        let second = |key| names(key).swap_remove(1);
        assert_eq!(names("cams/front/1.jpg")[0], "kept/cams/front/1.jpg");
        assert_eq!(second("cams/front/1.jpg"), "kept/cams/front/1-2.jpg");
        assert_eq!(second("cams/v1.5/picture"), "kept/cams/v1.5/picture-2");
        assert_eq!(second("cams/.hidden"), "kept/cams/.hidden-2");
        assert_eq!(second("cams/\u{e4}.\u{e4}"), "kept/cams/\u{e4}-2.\u{e4}");
    }

    #[test]
    fn a_kept_picture_still_tells_when_it_was_taken() {
        let record = |headers: &[(&str, &str)]| Record {
            created: 1,
            modified: 1,
            expires: None,
            value: Value::Inline(Vec::new()),
            about: Some(About {
                headers: headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
                ..About::written(WallTime { ms: 1_797_759_492_345, is_certain: true })
            }),
            ordinal: 0,
        };
        let copy = about(&record(&[("content-type", "image/jpeg")]));
        assert_eq!(copy.header(MODIFIED), Some("1797759492"));
        assert_eq!(copy.header("content-type"), Some("image/jpeg"));
        assert_eq!(about(&record(&[(MODIFIED, "1.5")])).header(MODIFIED), Some("1.5"));
    }
}
