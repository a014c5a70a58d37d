//! A tour of the client library. It writes only keys below `example/`.
//!
//!     cargo run --example quickstart -- 127.0.0.1:50051
//!
//! Without an address it finds the cluster by mDNS.

use client::watch::Watched;
use client::{Client, Condition, Error, Kind, Logins, Options, Sink, Source, Targets, Value, Written};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let targets = match std::env::args().nth(1) {
        Some(addresses) => Targets::Given(client::parse_peers(&addresses)?),
        None => Targets::Find,
    };
    // A closed cluster needs the login that `rusty-kv login TOKEN` has stored. An open one needs none.
    let login = match Logins::of_user() {
        Some(logins) => logins.matching(None)?.pop(),
        None => None,
    };
    let client = Client::connect(targets, Options { login, ..Options::default() }).await?;

    // Set and get.
    client.set(b"example/greeting", "Hello World", None).await?;
    let Some(Value::Inline(meta, value)) = client.get(b"example/greeting").await? else {
        return Err("somebody else has changed the key".into());
    };
    println!("{} at revision {}", value.escape_ascii(), meta.modify_revision);

    // Compare-and-set, and what an error says about the write.
    match increment(&client, b"example/counter").await {
        Ok(count) => println!("the counter is {count}"),
        Err(error) if error.kind == Kind::NotExecuted => println!("not counted; safe to try again: {error}"),
        Err(error) if error.kind == Kind::Unknown => println!("may be counted, now or later: {error}"),
        Err(error) => return Err(error.into()),
    }

    // Values of any size. `Source::File` and `Sink::file` stream from and to files.
    let large = Source::Bytes(vec![7; 1_000_000].into());
    client.put(b"example/large", large, None, &mut |_sent, _total| {}).await?;
    let mut bytes = Vec::new();
    client.download(b"example/large", &mut Sink::stream("memory", &mut bytes), &mut |_, _| {}).await?;
    println!("downloaded {} bytes", bytes.len());

    // Every change since the greeting, in order, up to the upload.
    let mut watch = client.watch(b"example/", Some(meta.modify_revision));
    while let Watched::Changes(changes) = watch.next().await? {
        for change in &changes {
            println!("revision {} changed {}", change.revision, change.key.escape_ascii());
        }
        if changes.iter().any(|change| change.key == "example/large") {
            break;
        }
    }
    Ok(())
}

/// Adds one to a decimal counter without losing concurrent updates.
async fn increment(client: &Client, key: &[u8]) -> Result<u64, Error> {
    let not_a_number = || Error::new(Kind::Usage, "the value is not a number", "");
    loop {
        let (count, unchanged) = match client.get(key).await? {
            None => (0, Condition::Absent),
            Some(Value::Inline(meta, value)) => {
                let count: u64 = String::from_utf8_lossy(&value).parse().map_err(|_| not_a_number())?;
                (count, Condition::Revision(meta.modify_revision))
            }
            Some(Value::Large(_)) => return Err(not_a_number()),
        };
        if let Written::Done(_) = client.set(key, (count + 1).to_string(), Some(unchanged)).await? {
            return Ok(count + 1);
        }
    }
}
