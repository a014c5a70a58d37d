//! `page`: prints a link that logs a browser in, and on a terminal its QR code.
//!
//! In a pipe the link is the only data. The certificate's fingerprint is printed here because this connection
//! is trusted, while the page that offers the certificate over plain HTTP can be forged.

use proto::v1::{AccessRole, NewAccessKeyRequest, NewLinkResponse};
use serde_json::json;

use crate::{
    cluster::connect::connect,
    input::{args::text_selector, settings::Settings},
    messages::ipv6_hint,
    operands::access_key,
    process::exit::Exit,
    terminal::{
        console::Console,
        program::program,
        qr,
        quote::quote,
        text::{age, clean},
    },
};
use client::{Client, Error, Kind};

/// The name of the access key that the nodes use for a link without one.
const SHARED_KEY: &str = "page";

#[derive(clap::Args)]
pub struct Page {
    /// The access key whose rights the browser gets: its id, or its name if no other one has it [default: one
    /// named `page`, made if there is none]
    #[arg(long = "key", value_name = "ID", value_parser = text_selector())]
    pub key_id: Option<String>,
    /// Create an access key of this name for one phone or browser, so that `key revoke NAME` logs out only that one
    #[arg(long, value_name = "NAME", conflicts_with = "key_id", value_parser = text_selector())]
    pub device: Option<String>,
    /// With --device: let it view and download, but neither upload nor delete
    #[arg(long, requires = "device", conflicts_with = "key_id")]
    pub read_only: bool,
}

pub async fn page(args: Page, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let response = match (&args.device, &args.key_id) {
        (Some(name), _) => link_for_device(&client, name, args.read_only).await?,
        (None, Some(given)) => {
            let id = access_key::find_id(&client, given)
                .await?
                .map_err(|several| Error::new(Kind::Rejected, several, "then: rusty-kv page --key ID"))?;
            client.new_link(&id).await?
        }
        (None, None) => client.new_link("").await?,
    };
    let id = response.key.as_ref().map(|key| clean(&key.id)).unwrap_or_default();
    // The link works without the fingerprint, so a failure here does not end the command.
    let fingerprint = client.http_authority().await.map(|root| fingerprint(&root));

    if console.is_json() {
        console.object(&json!({
            "links": response.links,
            "valid_s": response.valid_s,
            "id": id,
            "fingerprint": fingerprint.ok(),
            "certificate_page": response.links.first().and_then(|link| certificate_page(link)),
        }))?;
        return Ok(Exit::Done);
    }

    let Some((link, others)) = response.links.split_first() else {
        let message = "the node that answered returned no link";
        return Err(Error::new(Kind::NotExecuted, message, "try again at another node, with --addr"));
    };
    console.data(format!("{}\n", clean(link)).as_bytes())?;

    let logout_args =
        args.device.as_deref().map_or(format!("rotate {id}"), |name| format!("revoke {}", quote(name)));
    console.message(&format!(
        "open it within {}; the browser then stays logged in for 90 days after each visit\n\
         `{program} key {logout_args}` logs it out",
        age(response.valid_s.saturating_mul(1_000)),
        program = program()
    ));
    for other in others {
        console.message(&format!("the same at another board: {}", clean(other)));
    }
    console.message(&certificate_notes(link, &fingerprint));
    let addresses: Vec<_> = response.links.iter().filter_map(|link| address_of(link)).collect();
    ipv6_hint::show("http", &addresses, console).await;

    if let Some(columns) = console.width()
        && !console.quiet
    {
        show_code(link, columns, console)?;
    }
    Ok(Exit::Done)
}

/// Creates an access key for one device, and returns a link for it. No other access key may have the name, so
/// that the name is enough to revoke it.
async fn link_for_device(client: &Client, name: &str, is_read_only: bool) -> Result<NewLinkResponse, Error> {
    if name != name.trim() || name.starts_with('-') || name.contains(char::is_control) {
        let message = "the device's name is not valid: it must have no control characters, no spaces \
                       around it, and no hyphen at its start";
        return Err(Error::new(
            Kind::Usage,
            message,
            "choose a name that is easy to type when the phone is lost",
        ));
    }
    if name == SHARED_KEY {
        let message = format!("the name {SHARED_KEY} is reserved for the access key that browsers share");
        return Err(Error::new(Kind::Rejected, message, "choose another name"));
    }

    let keys = client.list_access_keys().await?;
    if let Some(taken) = keys.iter().find(|key| key.name.eq_ignore_ascii_case(name) || key.id == name) {
        let message = format!("there is already an access key {}; nothing was changed", clean(&taken.name));
        let next = format!(
            "choose another name for another device; for a new link with that access key: rusty-kv page --key {}",
            quote(&taken.name)
        );
        return Err(Error::new(Kind::Rejected, message, next));
    }

    let role = if is_read_only { AccessRole::Read } else { AccessRole::Write };
    let request = NewAccessKeyRequest { name: name.into(), role: role.into(), ..Default::default() };
    let id = client.new_access_key(request).await?.key.id;
    let error = match client.new_link(&id).await {
        Ok(response) => return Ok(response),
        Err(error) => error,
    };

    // An access key without a link is of no use, and would keep the name taken.
    if client.revoke_access_key(&id).await.is_ok() {
        return Err(error);
    }
    Err(Error {
        message: format!("the access key {} was created, but no link: {}", clean(name), error.message),
        next: format!("to try again: rusty-kv page --key {}", quote(name)),
        ..error
    })
}

/// Formats the SHA-256 hash of a certificate as the dialogs of phones and `openssl x509 -fingerprint` show
/// it.
fn fingerprint(der: &[u8]) -> String {
    trust::hash_of(der).map(|byte| format!("{byte:02X}")).join(":")
}

/// Returns the URL of the login page over plain HTTP, on the link's port. It lacks the link's secret pass,
/// which must not travel unencrypted.
fn certificate_page(link: &str) -> Option<String> {
    Some(format!("http://{}/", address_of(link)?))
}

/// Returns the `host:port` of a link.
fn address_of(link: &str) -> Option<&str> {
    Some(link.split_once("://")?.1.split_once('/')?.0)
}

/// Returns the text that shows the fingerprint and, for an HTTPS link, how to install the certificate.
fn certificate_notes(link: &str, fingerprint: &Result<String, Error>) -> String {
    let fingerprint = match fingerprint {
        Ok(fingerprint) => {
            format!("the SHA-256 fingerprint of the cluster's certificate is\n  {fingerprint}")
        }
        Err(error) => {
            format!("the fingerprint of the cluster's certificate is not available: {}", error.message)
        }
    };

    if !link.starts_with("https:") {
        return fingerprint;
    }
    let Some(page) = certificate_page(link) else {
        return fingerprint;
    };

    format!(
        "\nthe browser warns that the connection is not private until the certificate is installed\n\
         to install it, first open {} on the phone\n\
         {fingerprint}\n\
         compare it with the one in the phone's own certificate dialog, and remove the certificate if they differ",
        clean(&page)
    )
}

/// Prints the link as a QR code if that fits into `columns`. Call this last, so that none of the code scrolls
/// out of a small window.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fingerprint_is_sha_256_as_phones_show_it() {
        let shown = fingerprint(b"abc");
        assert!(shown.starts_with("BA:78:16:BF:8F:01:") && shown.ends_with(":F2:00:15:AD"), "{shown}");
    }

    #[test]
    fn only_an_https_link_needs_the_certificate() {
        let notes = |link| certificate_notes(link, &Ok("AB:CD".into()));
        let secure = notes("https://[fd00::5]:50080/#pass=secret");
        assert!(secure.contains("open http://[fd00::5]:50080/ on") && !secure.contains("secret"), "{secure}");
        let plain = notes("http://127.0.0.1:50080/#pass=secret");
        assert!(plain.ends_with("AB:CD") && !plain.contains("warns"), "{plain}");
    }
}
