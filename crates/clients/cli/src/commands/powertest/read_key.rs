//! Reads a key of the test, and tells a lost value from one that is only out of reach.

use proto::v1::Reason;

use crate::{
    cluster::survey::{SURVEY_TIMEOUT, survey_all},
    commands::powertest::{verdict::ReadResult, write_id::WriteId},
};
use client::{Client, Error, Kind, Sink, view::ClusterView};

/// Reads the key's whole value. Reports it as `Broken` only if it is damaged twice, or missing twice while
/// all members answer. An error says nothing about the key.
pub async fn read(client: &Client, key: &str) -> Result<ReadResult, Error> {
    match read_once(client, key).await {
        // The bytes may have changed on their way.
        Err(error) if error.kind == Kind::Verification => match read_once(client, key).await {
            Err(error) if error.kind == Kind::Verification => Ok(ReadResult::Broken),
            result => result,
        },
        // A node that is down may hold the bytes.
        Err(error) if error.reason == Reason::BlobMissing && all_members_answer(client).await => {
            match read_once(client, key).await {
                // The nodes may have come back only after that read.
                Err(error) if error.reason == Reason::BlobMissing && all_members_answer(client).await => {
                    Ok(ReadResult::Broken)
                }
                result => result,
            }
        }
        result => result,
    }
}

async fn read_once(client: &Client, key: &str) -> Result<ReadResult, Error> {
    let mut value = Vec::new();
    let meta =
        client.download(key.as_bytes(), &mut Sink::stream("memory", &mut value), &mut |_, _| {}).await?;
    Ok(meta.map_or(ReadResult::Nothing, |meta| ReadResult::Value {
        write_id: WriteId::of(key, &value),
        revision: meta.modify_revision,
    }))
}

async fn all_members_answer(client: &Client) -> bool {
    let survey = survey_all(client, SURVEY_TIMEOUT).await;
    survey.is_ok_and(|survey| {
        let view = ClusterView::of(&survey);
        !view.members.is_empty() && view.members.iter().all(|member| member.status.is_some())
    })
}
