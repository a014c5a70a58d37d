//! `page`: prints a link that logs a browser in, and on a terminal its QR code.

use serde_json::json;

use crate::{
    args::Page,
    connect::connect,
    exit::Exit,
    operands::access_key,
    settings::Settings,
    terminal::{
        console::Console,
        qr,
        text::{age, clean},
    },
};
use client::{Error, Kind};

pub async fn page(args: Page, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let key_id = match &args.key_id {
        Some(given) => access_key::meant(&client, given)
            .await?
            .map_err(|several| Error::new(Kind::Rejected, several, "then: rusty-kv page --key ID"))?,
        None => String::new(),
    };
    let made = client.new_link(&key_id).await?;
    let id = made.key.as_ref().map(|key| clean(&key.id)).unwrap_or_default();
    if console.is_json() {
        console.object(&json!({"links": made.links, "valid_s": made.valid_s, "id": id}))?;
        return Ok(Exit::Done);
    }
    let Some((link, others)) = made.links.split_first() else {
        let message = "the node that answered returned no link";
        return Err(Error::new(Kind::NotExecuted, message, "try again at another node, with --addr"));
    };
    console.data(format!("{}\n", clean(link)).as_bytes())?;
    console.message(&format!(
        "open it within {}; the browser then stays logged in for 90 days, or until `rusty-kv key rotate \
         {id}`",
        age(made.valid_s.saturating_mul(1_000))
    ));
    for other in others {
        console.message(&format!("the same at another board: {}", clean(other)));
    }
    if let Some(columns) = console.width().filter(|_| !console.quiet) {
        show_code(link, columns, console)?;
    }
    Ok(Exit::Done)
}

/// The code comes last, so that none of it scrolls out of a small window.
fn show_code(link: &str, columns: usize, console: &Console) -> Result<(), Error> {
    let Some(code) = qr::draw(link, columns, console.colours()) else {
        console.message("in a wider window, the link is also shown as a QR code");
        return Ok(());
    };
    if link.contains("//127.") || link.contains("//[::1]") {
        console.message("a phone cannot open this address; set `network.http` to 0.0.0.0:PORT on the board");
    }
    console.data(code.as_bytes())
}
