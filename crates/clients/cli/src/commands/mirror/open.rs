//! Opens an existing mirror for `mirror adopt` and `mirror check`.

use std::{env, path::Path};

use proto::v1::{Mirror, MirrorSettings};

use super::{
    copy::{audit::Audit, record},
    remote::{Remote, is_refused, with_retries},
    settings::fingerprint_of,
};
use crate::{
    cluster::connect::connect,
    input::settings::Settings,
    process::exit::Exit,
    terminal::{console::Console, text::clean},
};
use client::{Error, Kind};

/// The folder with the settings of the mirrors that systemd runs.
const UNIT_SETTINGS: &str = "/etc/rusty-kv/mirror";

/// Runs `command` with the mirror's record once its remote responds, or reports that there is no such mirror.
pub async fn with_mirror(
    name: &str,
    to: Option<&String>,
    login: &Settings,
    console: &Console,
    command: impl AsyncFnOnce(Audit<'_>, Mirror) -> Result<Exit, Error>,
) -> Result<Exit, Error> {
    let client = &connect(login).await?.for_transfer();
    let Some(stored) = record::fetch(client, name).await? else {
        return Ok(no_such_mirror(name, console));
    };

    let settings = stored.settings.clone().unwrap_or_default();
    let remote = find_remote(to, &settings, console).await?;
    probe(&remote, console).await?;

    command(Audit { client, remote: &remote, settings: &settings }, stored).await
}

pub fn no_such_mirror(name: &str, console: &Console) -> Exit {
    console.no("absent", &format!("there is no mirror {}; `rusty-kv mirror list` shows all", clean(name)))
}

/// Probes the remote, and retries if it refuses the connection: the boards' own mirrors may just have used up
/// the logins that a firewall allows.
async fn probe(remote: &Remote, console: &Console) -> Result<(), Error> {
    let mut is_reported = false;
    with_retries(async || {
        remote.probe().await.inspect_err(|error| {
            if is_refused(error) && !std::mem::replace(&mut is_reported, true) {
                console.warn(&format!("rusty-kv: {}; trying again for two minutes", error.message));
            }
        })
    })
    .await
}

/// Sets up the mirror's remote, with rclone's configuration from its systemd unit if it has one here
/// and `RCLONE_CONFIG` is not set.
///
/// `to` is needed if the destination is a connection string, whose parameters the cluster does not store.
async fn find_remote(
    to: Option<&String>,
    settings: &MirrorSettings,
    console: &Console,
) -> Result<Remote, Error> {
    let to = to.unwrap_or(&settings.remote);
    if fingerprint_of(&settings.prefix, to) != settings.fingerprint {
        return Err(Error::new(
            Kind::Usage,
            "the mirror's whole destination is needed, and no file was compared",
            "pass the same --to with which the mirror runs",
        ));
    }

    let folder = Path::new(UNIT_SETTINGS);
    let has_unit = folder.join(format!("{}.conf", settings.name)).exists();
    let config = (has_unit && env::var_os("RCLONE_CONFIG").is_none()).then(|| folder.join("rclone.conf"));
    Remote::new(to.clone(), None, config, console).await
}
