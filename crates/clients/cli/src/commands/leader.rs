//! `leader transfer`: transfers the leadership and waits until the new leader answers.

use std::time::Duration;

use clap::Subcommand;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    cluster::{
        connect::connect,
        survey::{POLL_INTERVAL, time_until, wait_for_leader},
    },
    input::{args::text_selector, settings::Settings},
    json_output,
    operands::node_name::{self, find_node, report_unknown_node},
    process::exit::Exit,
    terminal::console::Console,
};
use client::{
    Error, Kind,
    view::{ClusterView, MemberView},
};

/// The time before a transfer is requested again. The leader gives up a transfer that takes longer than an
/// election, for example to a node whose SD card stalls. It accepts no writes during a transfer, so this
/// interval leaves time for writes in between.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Subcommand)]
pub enum Leader {
    /// Transfer the leadership to another voter
    Transfer(Transfer),
}

#[derive(clap::Args)]
pub struct Transfer {
    /// A voter, by its name or a prefix of its id [default: the most suitable one]
    #[arg(value_parser = text_selector())]
    pub node: Option<String>,
}

pub async fn run(command: Leader, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Leader::Transfer(args) => transfer(args, settings, console).await,
    }
}

async fn transfer(args: Transfer, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let deadline = Instant::now() + client.options.timeout;
    let view = wait_for_leader(&client, deadline).await?;
    let old_leader = view.leader_id;

    let members = node_name::members(&view);
    let target = match &args.node {
        None => None,
        Some(wanted) => match find_node(wanted, &members)? {
            None => return Ok(report_unknown_node(console, wanted, &members)),
            Some(node) => Some(node.node_id),
        },
    };

    if let Some(target) = target {
        if old_leader == Some(target) {
            return report_leader(&view, "unchanged", "leads already", console);
        }
        if view.feature_level >= rules::floor::LEVEL
            && let Some(why) = view.member(target).and_then(MemberView::why_too_old)
        {
            return Err(Error::new(Kind::Rejected, format!("{} cannot lead", view.label(target)), why));
        }
        if view.member(target).is_some_and(|member| !member.voter) {
            let message = format!("{} is a learner and cannot lead", view.label(target));
            return Err(Error::new(
                Kind::Rejected,
                message,
                "make it a voter first: rusty-kv member promote NODE",
            ));
        }
    }
    if !view.voters().any(|voter| old_leader != Some(voter.node_id)) {
        return Err(Error::new(
            Kind::NotExecuted,
            "there is no other voter",
            "add one first: rusty-kv member add NODE",
        ));
    }

    let unknown_outcome = match client.transfer_leader(target).await {
        Ok(_) => None,
        // The new leader will show whether the transfer took place.
        Err(error) if error.kind == Kind::Unknown => Some(error),
        Err(error) => return Err(error),
    };

    // Poll until the new leader answers. One last poll starts after the deadline.
    let mut requested_at = Instant::now();
    loop {
        let is_past_deadline = Instant::now() >= deadline;
        let latest_view = wait_for_leader(&client, deadline).await;
        if let Ok(view) = &latest_view
            && (view.leader_id == target || target.is_none() && view.leader_id != old_leader)
        {
            return report_leader(view, "done", "leads now", console);
        }
        if is_past_deadline {
            return Err(unknown_outcome.unwrap_or_else(|| match latest_view {
                Ok(view) => still_leader_error(&view),
                Err(error) => error,
            }));
        }

        if requested_at.elapsed() >= RETRY_INTERVAL
            && latest_view.is_ok_and(|view| view.leader_id == old_leader)
        {
            // The result does not matter: the new leader shows whether the request was accepted.
            let _ = timeout(time_until(deadline), client.transfer_leader(target)).await;
            requested_at = Instant::now();
        }
        sleep(POLL_INTERVAL.min(time_until(deadline))).await;
    }
}

/// Prints who leads: `result` is for JSON, and `text` follows the leader's name. `view` must have a leader.
fn report_leader(view: &ClusterView, result: &str, text: &str, console: &Console) -> Result<Exit, Error> {
    let leader = view.leader().expect("it was looked for until it answered");
    console.json(
        &json!({"result": result, "node_id": json_output::node_id(leader.node_id), "name": leader.name}),
    )?;
    console.message(&format!("{} {text}", leader.label));
    Ok(Exit::Done)
}

fn still_leader_error(view: &ClusterView) -> Error {
    let message = format!(
        "{} is still the leader: the other node has not taken over",
        view.label(view.leader_id.unwrap_or_default())
    );
    Error::new(
        Kind::NotExecuted,
        message,
        "try again; `rusty-kv member list` shows which voters are up to date",
    )
}
