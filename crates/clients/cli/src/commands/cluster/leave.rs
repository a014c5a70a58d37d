//! The part of `cluster join` for a board that belongs to another cluster, as the old boards do after a recovery.
//!
//! It shows both clusters, asks for the name of the one that the board leaves, and then has the node restart as a
//! blank one, which joins. If it is interrupted after the confirmation, the same command joins that blank node.

use std::io::{IsTerminal as _, stdin};
use std::path::Path;
use std::time::Duration;

use client::{ClusterId, Error, Kind, Reason, admission};
use proto::v1::{self, ClusterSummary, trust_client::TrustClient};
use tokio::time::{sleep, timeout};

use super::node_call::{JOIN_TIMEOUT, with_timeout};
use crate::{
    cluster::survey::POLL_INTERVAL,
    input::settings::Settings,
    terminal::{
        console::Console,
        prompt::ask_for_line,
        quote::quote,
        text::{clean, counted},
    },
};

const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const RESUME_ADVICE: &str = "run this command again; the board's files are still there";

/// A join that the board's node has refused, because it is a member somewhere.
pub struct Departure<'a> {
    pub socket: &'a Path,
    pub request: v1::JoinClusterRequest,
    /// The value of `--yes`.
    pub confirmation: Option<String>,
    pub refusal: Error,
}

/// Whether leaving its cluster may let the board join after this refusal.
pub fn may_help(refusal: &Error) -> bool {
    matches!(refusal.reason, Reason::Removed | Reason::OtherCluster | Reason::NoLeader)
}

impl Departure<'_> {
    /// Moves the board to the token's cluster. Returns `None` if the user declines. If nobody can be asked,
    /// fails as the refused join did.
    pub async fn leave_and_join(
        self,
        settings: &Settings,
        console: &Console,
    ) -> Result<Option<v1::JoinClusterResponse>, Error> {
        let v1::JoinClusterRequest { token, addresses } = self.request.clone();
        let request = v1::LeaveClusterRequest { token: token.clone(), addresses, ..Default::default() };
        let mut node = TrustClient::new(admission::local(self.socket).await?);
        let preview = with_timeout(settings, JOIN_TIMEOUT, node.leave_cluster(request)).await;
        let v1::LeaveClusterResponse { own, target, addresses } =
            preview.map_err(|error| self.obstacle(&error))?;
        let (own, target) = (own.unwrap_or_default(), target.unwrap_or_default());

        let Some(confirmed_name) = self.confirm(&own, &target, console).await? else { return Ok(None) };
        let request = v1::LeaveClusterRequest {
            token: token.clone(),
            addresses: addresses.clone(),
            confirmed_name,
            confirmed_target_id: target.cluster_id,
        };
        with_timeout(settings, JOIN_TIMEOUT, node.leave_cluster(request)).await.map_err(resumable)?;

        console.message("this board has left its cluster; joining as a new node");
        wait_for_blank_node(self.socket, settings).await?;
        let mut node = TrustClient::new(admission::local(self.socket).await.map_err(resumable)?);
        let request = v1::JoinClusterRequest { token, addresses };
        with_timeout(settings, JOIN_TIMEOUT, node.join_cluster(request)).await.map(Some).map_err(resumable)
    }

    /// Adds to the refusal why the board cannot leave.
    fn obstacle(&self, error: &Error) -> Error {
        let next = match error.reason {
            // The refusal says it all: the board is in an open cluster, in none, or in that of the token.
            Reason::NotAMember => return self.refusal.clone(),
            Reason::LastVoter => error.message.clone(),
            _ => format!(
                "to move this board, a leader of the other cluster must accept the token: {}",
                error.message
            ),
        };
        Error { next, ..self.refusal.clone() }
    }

    /// Shows what will happen, and returns the name that the owner has confirmed it with; `None` if the
    /// owner only presses Enter.
    async fn confirm(
        &self,
        own: &ClusterSummary,
        target: &ClusterSummary,
        console: &Console,
    ) -> Result<Option<String>, Error> {
        let name = clean(&own.cluster_name);
        let report = report(own, target);
        if !console.is_json() {
            console.warn(&report);
        }

        let given = match &self.confirmation {
            Some(given) => given.clone(),
            None if stdin().is_terminal() && !console.is_json() => {
                let question = format!(
                    "To move this board, type the name of the cluster that it leaves ({name}), or press Enter to \
                     change nothing:"
                );
                let answer = ask_for_line(&question).await?;
                if answer.is_empty() {
                    return Ok(None);
                }
                answer
            }
            None => {
                let mut refusal = self.refusal.clone();
                if console.is_json() {
                    refusal.message += &format!("\n{report}");
                }
                return Err(Error {
                    next: format!("if you accept that loss, add --yes {}", quote(&name)),
                    ..refusal
                });
            }
        };

        if given != own.cluster_name {
            let message = if given.is_empty() {
                "no name was given".to_string()
            } else {
                format!("that is not the name of this board's cluster (it is called {name})")
            };
            return Err(Error::new(Kind::Usage, message, "nothing was changed"));
        }
        Ok(Some(given))
    }
}

/// Gives an error after the confirmation the advice how to finish the move.
fn resumable(error: Error) -> Error {
    let next = match error.reason {
        Reason::NotAdmitted => {
            "run it again with a new token from a board of the other cluster; the board's files are still there"
        }
        _ => RESUME_ADVICE,
    };
    Error { next: next.into(), ..error }
}

fn report(own: &ClusterSummary, target: &ClusterSummary) -> String {
    format!(
        "This board leaves {}\nand joins {}\n\
         Files that only this board has will be erased. To save them first, to another disk: sudo rusty-kv backup --stale DIR",
        describe(own),
        describe(target)
    )
}

fn describe(cluster: &ClusterSummary) -> String {
    let id = ClusterId::from_wire(&cluster.cluster_id).map(|id| id.short()).unwrap_or_default();
    let at_least = if cluster.are_keys_counted { "" } else { "at least " };
    let keys = counted(cluster.keys, "key");
    let boards = clean(&cluster.boards.join(", "));
    format!(
        "cluster \"{}\" ({id}), with {at_least}{keys} and the boards {boards}",
        clean(&cluster.cluster_name)
    )
}

/// Waits until the node has restarted without a cluster.
async fn wait_for_blank_node(socket: &Path, settings: &Settings) -> Result<(), Error> {
    let is_blank = async || {
        admission::local_status(socket, STATUS_TIMEOUT).await.is_ok_and(|status| status.cluster_id.is_empty())
    };
    let restart = async {
        while !is_blank().await {
            sleep(POLL_INTERVAL).await;
        }
    };

    timeout(settings.timeout.unwrap_or(JOIN_TIMEOUT), restart).await.map_err(|_| {
        let next = format!("see `systemctl status rusty-kv`; once the node runs, {RESUME_ADVICE}");
        Error::new(
            Kind::NotExecuted,
            "the node has left its cluster, but has not started again in time",
            next,
        )
    })
}
