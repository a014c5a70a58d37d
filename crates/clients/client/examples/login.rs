//! The first example of `docs/client-library.md`: logs in to a closed cluster, then writes and reads a key.
//!
//!     TOKEN=... cargo run --example login

use client::{Client, Logins, Options, Targets, Value, admission, find};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut options = Options::default();
    let logins = Logins::of_user().ok_or("this user has no home directory")?;
    if let Ok(token) = std::env::var("TOKEN") {
        let nodes = find::all_addresses(None, options.timeout).await?;
        let login = admission::log_in(&token.parse()?, "my-program", &nodes, options.timeout).await?;
        logins.store(&login)?;
    }
    // The client renews this login, and saves each renewal in its file.
    options.login = logins.matching(None)?.pop();

    let client = Client::connect(Targets::Find, options).await?;
    client.set(b"greeting", "Hello World", None).await?;
    if let Some(Value::Inline(meta, value)) = client.get(b"greeting").await? {
        println!("{} at revision {}", value.escape_ascii(), meta.modify_revision);
    }
    Ok(())
}
