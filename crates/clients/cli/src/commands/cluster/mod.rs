//! `cluster create|join|set|recover`. This file implements `create` and `join`, which run on the board itself
//! and reach its node through the local socket.

mod duplicate_name;
mod leave;
mod next_steps;
mod node_call;
pub mod recover;
mod set;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use dial::Channel;
use proto::v1;
use proto::v1::logins_client::LoginsClient;
use proto::v1::trust_client::TrustClient;
use serde_json::json;

use self::node_call::{JOIN_TIMEOUT, with_timeout};
use self::recover::Recover;
use self::set::SetCluster;
use crate::{
    commands::token,
    input::settings::Settings,
    local_node::socket,
    operands::given_token,
    process::exit::Exit,
    terminal::{console::Console, text::timestamp},
};
use backup::authority;
use client::{ClusterId, Error, Kind, admission, matches_cluster};

const CREATE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Subcommand)]
pub enum Cluster {
    /// Create a closed cluster on this board, and print the command with which other boards join it
    Create(CreateCluster),
    /// Join this board to a closed cluster
    Join(JoinCluster),
    /// Set the shared address and name and the FTP port for all boards, or show them
    Set(SetCluster),
    /// Start a new cluster from the data that this machine's node still holds; exits with the code of
    /// rusty-kvd, which does the work
    Recover(Recover),
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv cluster create [OPTIONS]")]
pub struct CreateCluster {
    /// Boards that join become voters until there are this many
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=7))]
    pub voters: u32,
    /// Reuse the certificate authorities of an earlier cluster, saved in this file by `rusty-kv backup
    /// --authority`: its logins stay valid
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
    /// The node's own socket [default: the one of its service]
    #[arg(long, value_name = "PATH", env = "RUSTY_KV_SOCKET")]
    pub socket: Option<PathBuf>,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv cluster join [OPTIONS] <TOKEN>")]
pub struct JoinCluster {
    /// The token that `rusty-kv cluster create` or `rusty-kv token new` printed, or - to read it from stdin,
    /// to keep it out of the process list; members are found by mDNS, or at --addr
    pub token: String,
    /// If this board belongs to another cluster, leave that without being asked for its name; what only this board
    /// has is erased
    #[arg(short, long, value_name = "NAME")]
    pub yes: Option<String>,
    /// The node's own socket [default: the one of its service]
    #[arg(long, value_name = "PATH", env = "RUSTY_KV_SOCKET")]
    pub socket: Option<PathBuf>,
}

pub async fn run(command: Cluster, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Cluster::Create(args) => create(args, settings, console).await,
        Cluster::Join(args) => join(args, settings, console).await,
        Cluster::Set(args) => set::run(args, settings, console).await,
        Cluster::Recover(args) => recover::recover(args, settings, console).await,
    }
}

/// Creates a closed cluster on this board, with new or saved authorities, and prints the command to join it.
/// Changes nothing if the board is already a member.
async fn create(args: CreateCluster, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let saved = args.authority.as_deref().map(authority::read).transpose()?;
    let saved_at = saved.as_ref().map(|saved| timestamp(saved.time_s.saturating_mul(1_000)));

    // The node must use the saved cluster's name, because the saved logins look for the cluster by it.
    let saved_name = saved.as_ref().map(|saved| saved.cluster_name.clone());
    let named_settings = Settings { cluster: saved_name.or(settings.cluster.clone()), ..settings.clone() };
    let socket = socket::path(args.socket.as_deref())?;
    let node = connect_local_node(&socket, &named_settings).await?;
    if !duplicate_name::confirm(&socket, settings, console).await? {
        return Ok(console.declined("nothing was changed"));
    }

    let response = match saved {
        None => {
            let request = v1::CreateClusterRequest { voters: args.voters };
            with_timeout(settings, CREATE_TIMEOUT, TrustClient::new(node).create_cluster(request)).await?
        }
        Some(saved) => {
            let has_logins = !saved.logins.is_empty();
            let request = v1::RecreateClusterRequest { voters: args.voters, authority: Some(saved) };
            if has_logins {
                let mut node = LoginsClient::new(node);
                with_timeout(settings, CREATE_TIMEOUT, node.recreate_cluster_with_logins(request)).await?
            } else {
                with_timeout(settings, CREATE_TIMEOUT, TrustClient::new(node).recreate_cluster(request))
                    .await?
            }
        }
    };

    let id = ClusterId::from_wire(&response.cluster_id).map(|id| id.to_string()).unwrap_or_default();
    if console.is_json() {
        let mut object =
            json!({"result": "unchanged", "cluster_name": response.cluster_name, "cluster_id": id});
        if response.created {
            object["result"] = "done".into();
            object["token_id"] = token::id_of(&response.token).into();
            object["token"] = response.token.into();
        }
        console.object(&object)?;
    } else if response.created {
        console.data(token::join_line(&response.token, console).as_bytes())?;
    }

    console.message(&if response.created {
        format!(
            "cluster \"{}\" was created with this board as its only member\n\
             run the line above on the others within a day, as root",
            response.cluster_name
        )
    } else {
        format!(
            "this board belongs to cluster \"{}\" already; `sudo rusty-kv token new` creates a token for other \
             boards",
            response.cluster_name
        )
    });
    if response.created
        && let Some(time) = saved_at
    {
        console.message(&format!(
            "the logins of {time} are valid here. Later revocations are unknown: see `sudo rusty-kv login list`, and \
             repeat them, and any `ca rotate`. Keep all old boards off: logins could take them for this cluster"
        ));
    }
    Ok(Exit::Done)
}

/// Joins this board to the token's cluster, and prints what is left to set up.
async fn join(args: JoinCluster, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    // A mistyped token is reported before any node is asked.
    let token = given_token::read(&args.token, console).await?.to_string();
    let socket = socket::path(args.socket.as_deref())?;
    let mut node = TrustClient::new(connect_local_node(&socket, settings).await?);
    let addresses = settings.peers.iter().flatten().map(ToString::to_string).collect();
    let request = v1::JoinClusterRequest { token, addresses };
    let response = match with_timeout(settings, JOIN_TIMEOUT, node.join_cluster(request.clone())).await {
        Err(refusal) if leave::may_help(&refusal) => {
            let departure = leave::Departure { socket: &socket, request, confirmation: args.yes, refusal };
            let Some(response) = departure.leave_and_join(settings, console).await? else {
                return Ok(console.declined("nothing was changed"));
            };
            response
        }
        response => response?,
    };

    let id = ClusterId::from_wire(&response.cluster_id).map(|id| id.to_string()).unwrap_or_default();
    let result = if response.joined { "done" } else { "unchanged" };
    console.json(&json!({"result": result, "cluster_name": response.cluster_name, "cluster_id": id}))?;
    console.message(&if response.joined {
        format!(
            "this board belongs to cluster \"{}\" now; it becomes a voter automatically if one is needed",
            response.cluster_name
        )
    } else {
        format!("this board belongs to cluster \"{}\" already", response.cluster_name)
    });

    next_steps::report(&socket, console).await;
    Ok(Exit::Done)
}

/// Connects to this board's node. Fails if `settings` names another cluster than the node's. A cluster's name
/// is set in the node's configuration and not here, because other nodes look for it by mDNS.
async fn connect_local_node(path: &Path, settings: &Settings) -> Result<Channel, Error> {
    let Some(wanted) = settings.cluster.as_deref() else {
        return admission::local(path).await;
    };

    let own = admission::local_status(path, settings.options().timeout).await?;
    let name = &own.cluster_name;
    let id = ClusterId::from_wire(&own.cluster_id);
    if matches_cluster(Some(wanted), name, id) {
        return admission::local(path).await;
    }

    let next = match id {
        None => format!(
            "to call it \"{wanted}\", set that as name in the section [cluster] of \
             /etc/rusty-kv/rusty-kv.toml (or start rusty-kvd with --cluster), \
             restart the node, and run this again"
        ),
        Some(_) => "a cluster keeps its name; leave out --cluster (or RUSTY_KV_CLUSTER), or run this on \
                    another board"
            .into(),
    };
    let message = format!(
        "the node of this board belongs to cluster \"{name}\", not to \"{wanted}\"; nothing was changed"
    );
    Err(Error::new(Kind::Usage, message, next))
}
