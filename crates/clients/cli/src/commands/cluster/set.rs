//! `cluster set`: stores the settings that cameras rely on in the cluster: the shared address, the shared
//! name and the FTP port. Without options, it only shows them.
//!
//! A value in a board's own files or flags *overrides* the cluster's, so the command names such boards. The
//! *holder* is the board that currently has the shared address.

use std::{
    net::Ipv4Addr,
    num::{NonZeroU8, NonZeroU16},
    time::Duration,
};

use proto::v1::{AddressService, SetSettingsRequest, SharedEndpoint, SharedSettings};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{
        connect::connect,
        survey::{self, POLL_INTERVAL},
    },
    input::settings::Settings,
    json_output::FailoverStatus,
    messages::failover::failover,
    process::exit::Exit,
    terminal::{console::Console, text::clean},
};
use client::{Client, Error, view::ClusterView};

/// How long the boards may take to apply a change before it is shown anyway.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for a board to take the shared address, which usually needs five seconds.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(15);

const OFF: &str = "off";

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv cluster set [OPTIONS]")]
pub struct SetCluster {
    /// An address that moves to a working board: a free one in the boards' subnet, outside the router's DHCP range
    #[arg(long, value_name = "IP|off", value_parser = parse_address)]
    pub shared_address: Option<String>,
    /// A name for the whole cluster: cams becomes cams.local
    #[arg(long, value_name = "NAME|off", value_parser = parse_name)]
    pub shared_name: Option<String>,
    /// The port for cameras that upload by FTP, such as 50021
    #[arg(long, value_name = "PORT|off", value_parser = parse_port)]
    pub ftp: Option<u32>,
    /// The VRRP router id, if another router uses the last byte of the address; off returns to that
    #[arg(long, visible_alias = "shared-router-id", value_name = "N|off", value_parser = parse_router_id)]
    pub router_id: Option<u32>,
    /// Accept an address that is taken or outside the subnet, and a port that is in use
    #[arg(long)]
    pub force: bool,
}

/// A board whose own files or flags override the cluster's settings.
#[derive(Serialize)]
struct BoardOverride {
    board: String,
    /// The board's values in the form of flags, such as `--ftp 21`.
    values: Vec<String>,
}

pub async fn run(args: SetCluster, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let requested = SharedSettings {
        address: args.shared_address,
        name: args.shared_name,
        ftp_port: args.ftp,
        router_id: args.router_id,
    };
    let client = connect(settings).await?;

    let mut old = SharedSettings::default();
    let view = if requested == SharedSettings::default() {
        survey::formed_cluster(&client).await?
    } else {
        // Without a quorum, this fails while it is still certain that nothing was sent.
        let before = survey::wait_for_leader(&client, Instant::now() + client.options.timeout).await?;
        old = failover(&before).cluster().clone().or(values_in_files(&before));
        client
            .set_settings(SetSettingsRequest { settings: Some(requested.clone()), force: args.force })
            .await?;
        wait_until_applied(&client, &requested).await
    };

    let values = requested.clone().or(failover(&view).cluster().clone());
    let only_in_files = values_in_files(&view).missing_from(&values);
    let values = values.enabled();
    let overrides = overrides(&view);

    let printed = print(&values, &only_in_files, &overrides, console);
    report_changes(&old, &requested, console);
    if let Some(address) = &values.address {
        report_holder(&view, address, console);
    }
    report_overrides(&only_in_files, &overrides, console);
    report_boards(&view, console);
    console.answer(Exit::Done, printed)
}

/// Waits until the boards have the new values and the address has a holder, so that the next command sees
/// both wherever it asks. Returns the last view even after a timeout, because the change is committed.
async fn wait_until_applied(client: &Client, requested: &SharedSettings) -> ClusterView {
    let started = Instant::now();
    loop {
        sleep(POLL_INTERVAL).await;
        let view = ClusterView::of(&client.survey(FOLLOW_TIMEOUT).await);

        let is_applied = endpoints(&view)
            .map(SharedEndpoint::of_cluster)
            .all(|known| requested.clone().or(known.clone()).enabled() == known);
        let awaits_boards = !is_applied && started.elapsed() < FOLLOW_TIMEOUT;
        let awaits_holder = may_get_holder(&view, requested.address()) && started.elapsed() < HOLDER_TIMEOUT;
        if !awaits_boards && !awaits_holder {
            return view;
        }
    }
}

fn endpoints(view: &ClusterView) -> impl Iterator<Item = &SharedEndpoint> {
    FailoverStatus::reports(view).into_iter().map(|(_, report)| report)
}

/// Returns the label of a board that holds `address`, if any does.
fn holder<'a>(view: &'a ClusterView, address: &str) -> Option<&'a str> {
    let holds = |shared: &SharedEndpoint| shared.holds_address && shared.address == address;
    FailoverStatus::reports(view).into_iter().find_map(|(board, report)| holds(report).then_some(board))
}

/// Whether no board holds the address yet, but one has a service that tries to take it.
fn may_get_holder(view: &ClusterView, address: &str) -> bool {
    let has_service = endpoints(view)
        .filter(|shared| shared.address == address)
        .filter_map(|shared| shared.settings.as_ref())
        .any(|report| !matches!(report.service(), AddressService::Absent | AddressService::NoKeepalived));
    !address.is_empty() && has_service && holder(view, address).is_none()
}

/// Merges the values in the boards' own files and flags. Where they differ, the holder's win, because cameras
/// get those.
fn values_in_files(view: &ClusterView) -> SharedSettings {
    let mut boards: Vec<_> = endpoints(view).collect();
    boards.sort_by_key(|shared| !shared.holds_address);
    boards.iter().map(|shared| shared.own().enabled()).fold(SharedSettings::default(), SharedSettings::or)
}

/// Warns of each replaced value that cameras may still be using.
fn report_changes(old: &SharedSettings, requested: &SharedSettings, console: &Console) {
    for ((label, old), (_, new)) in camera_values(old).into_iter().zip(camera_values(requested)) {
        if let Some((old, new)) = old.zip(new)
            && old != new
        {
            console.warn(&clean(&format!(
                "the {label} was {old}; change it in every camera and other device that uses it"
            )));
        }
    }
}

fn report_holder(view: &ClusterView, address: &str, console: &Console) {
    match holder(view, address) {
        Some(board) => console.message(&clean(&format!("{board} holds {address}"))),
        None => console.warn(&clean(&format!("no board holds {address} yet; see `sudo rusty-kv doctor`"))),
    }
}

/// Warns of values in the boards' own files, and says how to switch to the cluster's.
fn report_overrides(only_in_files: &SharedSettings, overrides: &[BoardOverride], console: &Console) {
    if let Some(command) = only_in_files.command() {
        console.warn(&clean(&format!(
            "deleting a value that is only in the boards' files turns it off; to keep it, first run `{command}`"
        )));
    }

    for BoardOverride { board, values } in overrides {
        console.warn(&clean(&format!(
            "{board} overrides the cluster with its own {}; to follow, delete that in /etc/rusty-kv or its flags, and \
             run `sudo systemctl restart rusty-kv` there",
            values.join(" ")
        )));
    }
}

/// Names the boards that cannot use a setting, cannot take the address, or do not answer.
fn report_boards(view: &ClusterView, console: &Console) {
    let failover = failover(view);
    for board in failover.bad_values() {
        console.warn(&clean(&format!("{} cannot use a setting: {}", board.name, board.why)));
    }
    for board in failover.lacking_software() {
        console.warn(&clean(&format!(
            "{} cannot take the address: {}; {}",
            board.name, board.why, board.advice
        )));
    }

    if view.leader().is_none() {
        console.warn("no leader answers, so these values may be out of date");
        return;
    }
    for board in survey::silent_members(view) {
        console.message(&format!(
            "{} does not answer; it follows when it is back, unless it has values of its own",
            clean(board)
        ));
    }
}

/// Lists the boards with values of their own. Values equal to the cluster's count too, because such a board
/// would miss the next change.
fn overrides(view: &ClusterView) -> Vec<BoardOverride> {
    let boards = FailoverStatus::reports(view).into_iter().map(|(board, report)| {
        let values = report.own().flags().iter().map(|(flag, value)| format!("{flag} {value}")).collect();
        BoardOverride { board: board.to_owned(), values }
    });
    boards.filter(|board| !board.values.is_empty()).collect()
}

/// Returns the label and the text of each value that users enter in cameras.
fn camera_values(values: &SharedSettings) -> [(&'static str, Option<String>); 3] {
    [
        ("shared address", values.address.clone()),
        ("shared name", values.name.as_ref().map(|name| format!("{name}.local"))),
        ("FTP port", values.ftp_port.map(|port| port.to_string())),
    ]
}

fn print(
    values: &SharedSettings,
    only_in_files: &SharedSettings,
    overrides: &[BoardOverride],
    console: &Console,
) -> Result<(), Error> {
    if console.is_json() {
        return console.object(&serde_json::json!({
            "shared_address": values.address,
            "shared_name": values.name,
            "ftp_port": values.ftp_port,
            "router_id": values.router_id,
            "overrides": overrides,
        }));
    }

    let mut lines = Vec::new();
    for ((label, stored), (_, own)) in camera_values(values).into_iter().zip(camera_values(only_in_files)) {
        lines.push((label, stored.or(own.map(|own| format!("{own} (only in the boards' files)")))));
    }
    lines.extend(values.router_id.map(|id| ("router id", Some(id.to_string()))));

    let lines = lines
        .iter()
        .map(|(label, value)| format!("{label:16}{}\n", clean(value.as_deref().unwrap_or("off"))));
    console.data(lines.collect::<String>().as_bytes())
}

fn parse_address(text: &str) -> Result<String, &'static str> {
    let address = text.parse::<Ipv4Addr>().ok().map(|address| address.to_string());
    or_off(text, address).ok_or("expected an IPv4 address such as 192.168.1.50, or off")
}

/// Parses a name with or without `.local`. An empty one is an error, so that an unset variable in a script
/// does not turn the name off.
fn parse_name(text: &str) -> Result<String, &'static str> {
    let name = text.strip_suffix(".local").unwrap_or(text);
    or_off(text, (!name.is_empty()).then(|| name.to_owned())).ok_or("expected a name such as cams, or off")
}

fn parse_port(text: &str) -> Result<u32, &'static str> {
    let port = text.parse::<NonZeroU16>().ok().map(|port| port.get().into());
    or_off(text, port).ok_or("expected a port from 1 to 65535, or off")
}

fn parse_router_id(text: &str) -> Result<u32, &'static str> {
    let id = text.parse::<NonZeroU8>().ok().map(|id| id.get().into());
    or_off(text, id).ok_or("expected a number from 1 to 255, or off")
}

/// Returns `parsed`, or for `off` the empty string or 0, which turns a setting off.
fn or_off<T: Default>(text: &str, parsed: Option<T>) -> Option<T> {
    if text == OFF { Some(T::default()) } else { parsed }
}
