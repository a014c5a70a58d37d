//! `ca show|rotate|export`: shows and replaces (*rotates*) the cluster's certificate authorities. One signs
//! for nodes and logins. Another signs for https, and is replaced in a single step.
//!
//! Rotating the first takes three steps: `Begin` trusts a new authority beside the old one, `Show` makes the
//! nodes present its certificates, and `Drop` ends the trust in the old one. `Unspecified` only reads the
//! current state.
//!
//! Beginning and finishing a rotation are two commands, so that there is time in between. Every login that is
//! used in that time learns of the new authority; the finish locks out the others. A step is taken only after
//! every member has taken the previous one, because a node that missed two steps could no longer prove its
//! identity.

use std::time::Duration;

use clap::Subcommand;
use proto::v1::{self, RotationStep, StatusResponse};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{
        connect::connect,
        survey::{POLL_INTERVAL, wait_for_leader},
    },
    input::settings::Settings,
    process::exit::Exit,
    terminal::{console::Console, prompt::confirm},
};
use client::{Client, Error, Kind, view::MemberView};

/// Time for the nodes to learn of a step, which takes them a second or two.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the other boards may take to sign with the new authority, once the one that this login asked
/// does. Each board checks every second.
const OTHERS_FOLLOW_WITHIN: Duration = Duration::from_secs(2);
/// How much of a hash is shown. The JSON output has all of it.
const SHOWN_BYTES: usize = 8;

#[derive(Subcommand)]
pub enum Ca {
    /// Show which authorities are trusted, and by which nodes
    Show,
    /// Start to trust a new authority; use --finish once all logins in use have learned of it
    Rotate(RotateCa),
    /// Print the certificate that HTTP clients have to trust for https, in PEM
    Export,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv ca rotate [OPTIONS]")]
pub struct RotateCa {
    /// Stop trusting the old authority, as soon as every node uses certificates of the new one
    #[arg(long)]
    pub finish: bool,
    /// Finish even if some nodes do not answer; these must be wiped and join again
    #[arg(long, requires = "finish")]
    pub force: bool,
    /// Replace the authority for https instead, at once; every device must then trust the new `ca export`
    #[arg(long, conflicts_with_all = ["finish", "force"])]
    pub https: bool,
    /// With --https: do not ask for confirmation
    #[arg(short, long, requires = "https")]
    pub yes: bool,
}

pub async fn run(command: Ca, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Ca::Show => show(settings, console).await,
        Ca::Rotate(args) => rotate(args, settings, console).await,
        Ca::Export => export(settings, console).await,
    }
}

/// Prints the trusted authorities, and whether each member is up to date with them.
async fn show(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let rotation = client.rotate_authority(RotationStep::Unspecified).await?;
    let view = wait_for_leader(&client, Instant::now() + client.options.timeout).await?;

    if console.is_json() {
        let node =
            |member: &MemberView| json!({"name": member.name, "status": describe_state(member, &rotation)});
        let nodes: Vec<_> = view.members.iter().map(node).collect();
        let authorities: Vec<String> = rotation.authorities.iter().map(hex::encode).collect();
        console.object(
            &json!({"authorities": authorities, "shown": hex::encode(&rotation.shown), "nodes": nodes}),
        )?;
        return Ok(Exit::Done);
    }

    for authority in &rotation.authorities {
        let shown = if *authority == rotation.shown { "  shown by nodes" } else { "" };
        console.data(format!("authority {}…  trusted{shown}\n", short_hash(authority)).as_bytes())?;
    }
    for member in &view.members {
        console.data(format!("{}  {}\n", member.label, describe_state(member, &rotation)).as_bytes())?;
    }
    Ok(Exit::Done)
}

async fn rotate(args: RotateCa, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    match args {
        RotateCa { https: true, yes, .. } => rotate_https(&client, yes, console).await,
        RotateCa { finish: true, force, .. } => finish(&client, force, settings, console).await,
        _ => begin(&client, settings, console).await,
    }
}

/// Replaces the authority for https. Asks first, unless `is_confirmed` is set.
async fn rotate_https(client: &Client, is_confirmed: bool, console: &Console) -> Result<Exit, Error> {
    const EFFECT: &str = "devices will reject the boards over https until they trust the new root";
    let question = format!("{EFFECT}; continue?");
    let what = format!("{EFFECT}, and");
    if !is_confirmed && !confirm(&question, &what, "add --yes to confirm").await? {
        return Ok(console.declined("nothing was changed"));
    }

    let rotate = async || client.rotate_http_authority(client.http_authority().await?).await;
    // A rotation succeeds only if it names the current root. Retry once, because the first root may have come
    // from a node that had missed a rotation.
    if !rotate().await? {
        rotate().await?;
    }

    console.json(&json!({"result": "done"}))?;
    console.message(
        "the authority for https is replaced; a board that is down follows when it has caught up\n\
         devices must now trust the new root, and no longer the old one:\n  \
         rusty-kv ca export > rusty-kv-ca.pem\n\
         access keys and browser sessions stay valid; if you use `backup --authority`, run it again",
    );
    Ok(Exit::Done)
}

/// Prints the certificate that HTTP clients have to trust. Nodes and logins do not use it.
async fn export(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let v1::GetHttpAuthorityResponse { certificate: root, unconfirmed } =
        connect(settings).await?.http_authority_response().await?;
    if unconfirmed {
        console.warn(
            "warning: the board reached no quorum; if it missed a `ca rotate --https`, this is the old root",
        );
    }

    let certificate = trust::to_pem(&root);
    if console.is_json() {
        console.object(&json!({"certificate": certificate}))?;
        return Ok(Exit::Done);
    }

    console.data(certificate.as_bytes())?;
    console.message(
        "programs and phones that trust this certificate accept https from the boards, at their \
         private addresses and their names in .local, .lan and .home.arpa",
    );
    if trust::is_legacy_web_root(&root) {
        console.message(
            "this certificate is of an older kind: mbedTLS (ESP32) and wolfSSL may not load it, and Java does not \
             limit it to private names. `rusty-kv ca rotate --https` replaces it",
        );
    }
    Ok(Exit::Done)
}

/// Adds a new authority beside the old one, and waits until the boards sign logins with it.
async fn begin(client: &Client, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let rotation = client.rotate_authority(RotationStep::Begin).await?;
    if let [newest, _old] = &rotation.authorities[..] {
        console.message("waiting until every board signs with the new authority, about ten seconds");
        // Only after this does every login that is used get a certificate of the new authority.
        let timeout = settings.timeout.unwrap_or(STEP_TIMEOUT);
        wait_for_members(client, true, timeout, |status| status.authorities.contains(newest)).await?;
        wait_for_login_renewal(newest, timeout, settings).await?;
        sleep(OTHERS_FOLLOW_WITHIN).await;
    }

    report_done(console, rotation.changed, &rotation)?;
    console.message(if rotation.changed {
        "a new authority is trusted in addition to the old one; each login picks it up at its next use\n\
             exported logins do not, so export them again: `rusty-kv login export DIR`\n\
             when you have used all that you need: `rusty-kv ca rotate --finish`"
    } else {
        "a new authority is already trusted in addition to the old one; `rusty-kv ca rotate --finish` \
             drops the old one"
    });
    Ok(Exit::Done)
}

/// Switches the nodes to certificates of the new authority, and then drops the old authority.
async fn finish(client: &Client, force: bool, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let rotation = client.rotate_authority(RotationStep::Unspecified).await?;
    let [newest, _old] = &rotation.authorities[..] else {
        report_done(console, false, &rotation)?;
        console.message(
            "only one authority is trusted: there is nothing to finish. `rusty-kv ca rotate` starts a \
             rotation",
        );
        return Ok(Exit::Done);
    };

    let timeout = settings.timeout.unwrap_or(STEP_TIMEOUT);
    wait_for_members(client, force, timeout, |status| status.authorities.contains(newest)).await?;
    wait_for_login_renewal(newest, timeout, settings).await?;

    client.rotate_authority(RotationStep::Show).await?;
    wait_for_members(client, force, timeout, |status| status.shown_authority == *newest).await?;

    let rotation = client.rotate_authority(RotationStep::Drop).await?;
    // Wait for the nodes, because each closes its connections when it takes the step, which would fail the
    // next command. The step is committed, so a late node is no error.
    let _may_be_late =
        wait_for_members(client, force, timeout, |status| status.authorities == rotation.authorities).await;

    report_done(console, rotation.changed, &rotation)?;
    console.message(
        "the old authority is no longer trusted; earlier tokens, and logins that were not used meanwhile, are invalid\n\
         logins that were exported before the rotation must be exported again\n\
         `rusty-kv token new` makes a new token",
    );
    Ok(Exit::Done)
}

/// Waits until every member has taken the step; with `force`, only the members that answer.
async fn wait_for_members(
    client: &Client,
    force: bool,
    timeout: Duration,
    has_taken_step: impl Fn(&StatusResponse) -> bool,
) -> Result<(), Error> {
    let deadline = Instant::now() + timeout;
    loop {
        let view = wait_for_leader(client, deadline).await?;
        let is_behind =
            |member: &&MemberView| member.status.as_ref().map_or(!force, |status| !has_taken_step(status));
        let missing: Vec<&str> =
            view.members.iter().filter(is_behind).map(|member| member.label.as_str()).collect();
        if missing.is_empty() {
            return Ok(());
        }

        if Instant::now() >= deadline {
            let message = format!("some nodes do not have the new authority yet: {}", missing.join(", "));
            let advice = "start or remove them (`rusty-kv member remove`), and run this again; --force skips \
                 nodes that do not answer, which must then be wiped and join again";
            return Err(Error::new(Kind::NotExecuted, message, advice));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until this login has a certificate of the new authority, so that a user who finishes the rotation
/// does not lock themselves out. Nodes begin to sign with the new authority some seconds after they have
/// learned of it.
async fn wait_for_login_renewal(newest: &[u8], timeout: Duration, settings: &Settings) -> Result<(), Error> {
    let deadline = Instant::now() + timeout;
    loop {
        let client = connect(settings).await?;
        client.rotate_authority(RotationStep::Unspecified).await?;
        if client.is_trusted_by(newest) {
            return Ok(());
        }

        if Instant::now() >= deadline {
            return Err(Error::new(
                Kind::NotExecuted,
                "this login has no certificate from the new authority yet",
                "try again in a few seconds",
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Prints the result of a rotation, if the output is JSON.
fn report_done(
    console: &Console,
    changed: bool,
    rotation: &v1::RotateAuthorityResponse,
) -> Result<(), Error> {
    let authorities: Vec<String> = rotation.authorities.iter().map(hex::encode).collect();
    console.json(&json!({"result": if changed { "done" } else { "unchanged" }, "authorities": authorities, "shown": hex::encode(&rotation.shown)}))
}

/// Says whether the member trusts the `wanted` authorities, and if so which one signed its certificate.
fn describe_state(member: &MemberView, wanted: &v1::RotateAuthorityResponse) -> String {
    match &member.status {
        None => "does not answer".into(),
        Some(status) if status.authorities != wanted.authorities => {
            "is not up to date yet; check again in a few seconds".into()
        }
        Some(status) => {
            format!(
                "trusts these authorities; its certificate is from {}…",
                short_hash(&status.shown_authority)
            )
        }
    }
}

fn short_hash(hash: &[u8]) -> String {
    hex::encode(&hash[..hash.len().min(SHOWN_BYTES)])
}
