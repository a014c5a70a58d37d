//! `login export`: writes this user's login as PEM files, if the cluster still accepts it.

use std::{path::Path, time::UNIX_EPOCH};

use serde_json::json;

use crate::{
    cluster::connect::connect,
    input::settings::Settings,
    process::exit::Exit,
    terminal::{console::Console, text::timestamp},
};
use client::{Error, ExportLoginRequest, Kind, Login, Logins};

pub async fn run(dir: &Path, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let login = accepted_login(settings).await?;
    let exported = login.export(ExportLoginRequest::new(dir))?;

    let server_name = exported.server_name;
    let expires_ms = exported.expires.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() * 1_000;
    if console.is_json() {
        console.object(&json!({"result": "done", "server_name": server_name, "expires_ms": expires_ms}))?;
    } else {
        let text = format!("server name  {server_name}\nexpires      {}\n", timestamp(expires_ms));
        console.data(text.as_bytes())?;
    }
    console.message(&format!(
        "wrote ca.pem, cert.pem, key.pem and server-name into {} ({})\n\
         export them again before they expire, and after `rusty-kv ca rotate`",
        dir.display(),
        login.grant()
    ));
    Ok(Exit::Done)
}

/// Checks that the cluster accepts the login in use, and returns the stored copy of that login.
async fn accepted_login(settings: &Settings) -> Result<Login, Error> {
    let client = connect(settings).await?;
    client.who_am_i().await?;

    let Some(active) = &client.options.login else {
        let message = "there is no login to export, because this cluster is open";
        return Err(Error::new(Kind::Usage, message, "connect without TLS"));
    };

    // Read again, because connecting renews a login that is due.
    let stored = Logins::of_user().map(|logins| logins.load()).unwrap_or_default();
    let is_active = |login: &Login| login.cluster_id == active.cluster_id && login.id() == active.id();
    stored.into_iter().find(is_active).ok_or_else(|| {
        let message = "there is no login to export: the certificate of root on a board lasts only a day";
        let next = "log in with a token from `sudo rusty-kv token new --client`, and export without sudo";
        Error::new(Kind::Usage, message, next)
    })
}
