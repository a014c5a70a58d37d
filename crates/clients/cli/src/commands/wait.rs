//! `wait`: blocks until the cluster is ready or healthy, so that scripts need no polling loop.

use std::{path::Path, time::Duration};

use clap::ArgGroup;
use proto::v1::Reason;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    cluster::{
        connect::connect,
        survey::{POLL_INTERVAL, time_until, to_own_cluster},
    },
    input::settings::Settings,
    local_node::socket,
    process::exit::Exit,
    terminal::console::Console,
};
use client::{
    Client, Error, Kind, Login, Logins, admission, explain,
    view::{ClusterView, MemberView, Verdict},
};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for asking all members once.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);
/// This board's node gets 1/n of the remaining time for its status. If it hangs, the rest finds the other nodes.
const OWN_STATUS_DIVISOR: u32 = 4;
/// The least time in which an attempt to connect can try everything. The error of a shorter attempt may only
/// say that its time was short.
const FULL_ATTEMPT_TIME: Duration = Duration::from_secs(4);
/// The key for a read that needs a leader and a quorum. Any key will do, as long as the login allows it.
const PROBE_KEY: &[u8] = b"ready?";

#[derive(clap::Args)]
#[command(group = ArgGroup::new("until").required(true), override_usage = "rusty-kv wait [OPTIONS] \
                                                                           <--ready|--healthy>")]
pub struct Wait {
    /// Until a linearizable read succeeds
    #[arg(long, group = "until")]
    pub ready: bool,
    /// Until every voter is up and healthy, and every board that is to vote does
    #[arg(long, group = "until")]
    pub healthy: bool,
}

pub async fn wait(args: Wait, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let timeout = settings.timeout.unwrap_or(DEFAULT_TIMEOUT);
    let deadline = Instant::now() + timeout;

    while let Err(error) = connect_and_wait(&args, settings, deadline, timeout).await {
        // The other boards lock root out until this board's node has started, and can log root in.
        let is_login_pending = error.reason == Reason::Permission && logs_in_through_own_node(settings);
        if !is_login_pending || !own_node_starts_before(deadline).await {
            return Err(error);
        }
    }

    let result = if args.healthy { "healthy" } else { "ready" };
    let printed = console.json(&json!({"result": result}));
    console.message(&format!("the cluster is {result}"));
    console.answer(Exit::Done, printed)
}

/// Waits with one login, or with none if none can be had yet. `timeout` is only for the message.
async fn connect_and_wait(
    args: &Wait,
    settings: &Settings,
    deadline: Instant,
    timeout: Duration,
) -> Result<(), Error> {
    // Nodes that are still booting cannot be found yet.
    let mut client = retry_until(deadline, timeout, async || connect_once(settings, deadline).await).await?;
    if args.healthy {
        return wait_until_healthy(&client, deadline, timeout).await;
    }

    let key = client.options.login.as_ref().map_or_else(|| PROBE_KEY.to_vec(), Login::readable_key);
    client.options.timeout = time_until(deadline);
    client.get(&key).await?;
    Ok(())
}

/// Returns whether the command relies on this board's node for a login, even if that node does not run now.
fn logs_in_through_own_node(settings: &Settings) -> bool {
    // In this order, a socket that appears between the two checks is not missed.
    !is_cluster_chosen(settings) && (socket::is_missing_service() || socket::present().is_some())
}

/// Polls this board's node until it grants a login, or refuses one for good. Returns false at the deadline.
async fn own_node_starts_before(deadline: Instant) -> bool {
    while Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        let Some(socket) = socket::present() else { continue };
        let login = admission::log_in_locally(&socket, time_until(deadline)).await;
        if !login.is_err_and(|error| error.kind == Kind::NotExecuted) {
            return true;
        }
    }
    false
}

/// Returns whether the user has chosen a cluster, by an option or a login.
fn is_cluster_chosen(settings: &Settings) -> bool {
    let has_logged_in = || Logins::of_user().is_some_and(|logins| !logins.load().is_empty());
    settings.peers.is_some() || settings.cluster.is_some() || settings.login.is_some() || has_logged_in()
}

/// Repeats `attempt` until the deadline while it is not executed. `timeout` is only for the message.
async fn retry_until<T>(
    deadline: Instant,
    timeout: Duration,
    attempt: impl AsyncFn() -> Result<T, Error>,
) -> Result<T, Error> {
    let mut earlier_error = None;
    loop {
        let is_short = time_until(deadline) < FULL_ATTEMPT_TIME;
        let error = match attempt().await {
            Err(error) if error.kind == Kind::NotExecuted => error,
            result => return result,
        };
        let error = if is_short { earlier_error.unwrap_or(error) } else { error };

        sleep_until(deadline.min(Instant::now() + POLL_INTERVAL)).await;
        if Instant::now() >= deadline {
            let message = format!("gave up after {} s: {}", timeout.as_secs_f32(), error.message);
            return Err(Error { message, ..error });
        }
        earlier_error = Some(error);
    }
}

async fn connect_once(settings: &Settings, deadline: Instant) -> Result<Client, Error> {
    let own_socket = if is_cluster_chosen(settings) { None } else { socket::present() };
    connect(&attempt_settings(settings, own_socket.as_deref(), deadline).await).await
}

/// Returns the settings for an attempt to connect that ends by `deadline`. They select the cluster of the node
/// at `own_socket` if that is open, which works even if other clusters are in sight, or no node announces itself.
async fn attempt_settings(settings: &Settings, own_socket: Option<&Path>, deadline: Instant) -> Settings {
    let mut settings = settings.clone();
    if let Some(socket) = own_socket
        && let Ok(own) = admission::local_status(socket, time_until(deadline) / OWN_STATUS_DIVISOR).await
        && !own.closed
        && !own.cluster_id.is_empty()
    {
        settings = to_own_cluster(&settings, &own);
    }
    Settings { timeout: Some(time_until(deadline)), ..settings }
}

/// Polls the members until the cluster is healthy or `deadline` passes. `timeout` is only for the message.
async fn wait_until_healthy(client: &Client, deadline: Instant, timeout: Duration) -> Result<(), Error> {
    loop {
        let survey = client.survey_patiently(SURVEY_TIMEOUT, time_until(deadline)).await;
        let no_answer_error = explain::no_answer(&survey);
        if survey.answers.is_empty() && no_answer_error.kind == Kind::Rejected {
            // Waiting does not help a user who is not admitted.
            return Err(no_answer_error);
        }

        let view = ClusterView::of(&survey);
        let mut next = "`rusty-kv status` shows every member";
        let why = match &view.verdict {
            // The old voters need a quorum too, so stopping one board could still stop the cluster.
            Verdict::Healthy { .. } if view.is_joint() => "the voters are still being changed".into(),
            Verdict::Healthy { .. } => {
                let learners = view.members.iter().filter(|member| member.standing.will_vote());
                let why = Vec::from_iter(learners.map(why_no_voter));
                if why.is_empty() {
                    return Ok(());
                }
                next = "give it more time with --timeout; if that board is gone or too small: `sudo rusty-kv member remove NAME`";
                why.join("; ")
            }
            Verdict::Unavailable { .. } if survey.answers.is_empty() => no_answer_error.message,
            Verdict::Degraded { why, .. } | Verdict::Unavailable { why } => why.join("; "),
        };
        if Instant::now() >= deadline {
            let message = format!("the cluster is not healthy after {} s: {why}", timeout.as_secs_f32());
            return Err(Error::new(Kind::NotExecuted, message, next));
        }

        sleep(POLL_INTERVAL.min(time_until(deadline))).await;
    }
}

/// Says why a learner that is to vote does not vote yet.
fn why_no_voter(learner: &MemberView) -> String {
    let obstacle = match (&learner.status, learner.files_to_fetch()) {
        (None, _) => ", and does not answer".into(),
        (_, Some(files)) => format!(", and has yet to fetch {files}"),
        (Some(status), None) if status.room_low => ", and its disk is full".into(),
        _ => String::new(),
    };
    format!("{} is not a voter yet{obstacle}", learner.label)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;
    use crate::terminal::console::Format;

    #[tokio::test(start_paused = true)]
    async fn frozen_own_node_leaves_time_for_the_others() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("control.sock");
        let _never_accepts = UnixListener::bind(&socket).unwrap();
        let settings = Settings {
            peers: None,
            cluster: None,
            given: Default::default(),
            changes_data: false,
            login: None,
            remember: false,
            timeout: None,
            output: Format::Text,
            quiet: false,
        };

        let deadline = Instant::now() + Duration::from_secs(4);
        let time_left = attempt_settings(&settings, Some(&socket), deadline).await.timeout.unwrap();
        assert_eq!(Instant::now() + time_left, deadline);
        assert_eq!(time_left, Duration::from_secs(3));
    }

    #[tokio::test(start_paused = true)]
    async fn retries_end_at_the_deadline_with_the_error_of_the_last_full_attempt() {
        let timeout = Duration::from_secs(10);
        let deadline = Instant::now() + timeout;
        let attempt = async || {
            let time_left = time_until(deadline);
            sleep(time_left.min(Duration::from_secs(3) - POLL_INTERVAL)).await;
            Err::<(), _>(Error::new(Kind::NotExecuted, format!("{time_left:?} were left"), ""))
        };

        let error = retry_until(deadline, timeout, attempt).await.unwrap_err();
        assert_eq!(error.message, "gave up after 10 s: 4s were left");
        assert_eq!(Instant::now(), deadline);
    }
}
