//! `can-stop`: tells a user or a script whether a node can safely be stopped now. The exit code is the
//! answer.

use serde_json::json;

use crate::{
    cluster::{
        connect::connect,
        survey::{survey_all, to_own_cluster},
    },
    input::settings::Settings,
    json_output,
    local_node::socket,
    messages::failover::no_standby_warning,
    operands::node_name::{self, find_node, unknown_node_message},
    process::exit::Exit,
    terminal::console::Console,
};
use client::{Error, Kind, admission, view::ClusterView};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv can-stop [OPTIONS] [NODE]")]
pub struct CanStop {
    /// A member, by its name or a prefix of its id [default: the node of this board]
    pub node: Option<String>,
}

pub async fn can_stop(args: CanStop, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let result = match args.node {
        Some(node) => check_member(&node, settings, console).await,
        None => check_local_node(settings, console).await,
    };

    match result {
        // A cluster that gives no answer has not said yes.
        Err(error) if error.kind == Kind::NotExecuted => {
            console.fail(&error);
            Ok(Exit::MustNotStop)
        }
        result => result,
    }
}

/// Checks the node of this board, which is asked through its own socket.
async fn check_local_node(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let own = admission::local_status(&socket::path(None)?, settings.options().timeout).await?;
    if own.cluster_id.is_empty() {
        return report(
            &[],
            own.node_id,
            &own.name,
            &format!("{} belongs to no cluster and", own.name),
            console,
        );
    }

    let settings = to_own_cluster(settings, &own);
    check_member(&json_output::node_id(own.node_id), &settings, console).await
}

/// Checks the member or pending node that `wanted` names, by its name or a prefix of its id.
async fn check_member(wanted: &str, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let view = ClusterView::of(&survey_all(&client, client.options.timeout).await?);

    let candidates = [node_name::members(&view), node_name::pending(&view)].concat();
    let Some(node) = find_node(wanted, &candidates)? else {
        // A misspelt name must not look like a yes, nor like an error that a script retries.
        let why = unknown_node_message(wanted, &candidates);
        let printed = console.json(&json!({"can_stop": false, "why": [why], "name": wanted}));
        console.message(&why);
        return console.answer(Exit::MustNotStop, printed);
    };

    if let Some(warning) = no_standby_warning(&view, node.node_id) {
        console.warn(&warning);
    }
    report(&view.why_not_stop(node.node_id), node.node_id, &node.name, &view.label(node.node_id), console)
}

/// Prints the answer, and returns its exit code. `why` has the reasons against stopping, so empty means yes.
/// `label` begins the printed sentence.
fn report(why: &[String], node_id: u64, name: &str, label: &str, console: &Console) -> Result<Exit, Error> {
    let node_id = json_output::node_id(node_id);
    let printed =
        console.json(&json!({"can_stop": why.is_empty(), "why": why, "node_id": node_id, "name": name}));
    if why.is_empty() {
        console.message(&format!("{label} can be stopped"));
        return console.answer(Exit::Done, printed);
    }
    console.message(&format!("{label} must not be stopped now:\n  {}", why.join("\n  ")));
    console.answer(Exit::MustNotStop, printed)
}
