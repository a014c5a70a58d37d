//! `status`: shows every member, reachable or not, and one verdict on the cluster.
//!
//! On a terminal the members are sorted by name, and the text fits its width. A pipe gets all columns and
//! unwrapped lines, in the order of the ids, because scripts read them. It also gets the raw `FREE` space,
//! where a terminal shows the `AVAILABLE` space.

mod json;

use discovery::DEFAULT_PORT;
use proto::v1::DiskUsage;
use tokio::time::Instant;

use crate::{
    cluster::{
        lost_blobs,
        membership::{describe_catch_up, future_role},
        survey::{SurveyResult, survey_all_or_local},
    },
    commands::member::list::{contact, state_of},
    input::settings::Settings,
    json_output,
    messages::{alerts, failover, shown_address},
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        fit,
        text::{age, clean, name_or_id, natural_order, precise_size, size, table},
    },
};
use client::{
    Error, Kind,
    view::{ClusterView, LostView, MemberView, UploadView, Verdict, short_id},
};

const HEAD: [&str; 9] = ["NAME", "ID", "ADDRESS", "ROLE", "LAG", "FREE", "CONTACT", "VERSION", "HASH@INDEX"];
/// The columns that are dropped on a narrow terminal, the least useful first.
const OPTIONAL: [&str; 5] = ["HASH@INDEX", "ID", "VERSION", "LAG", "ADDRESS"];
/// Maximum number of keys shown with a lost blob.
const LOST_KEYS_SHOWN: usize = 3;
/// What to do about a lost part of an upload if no board is off.
const NEXT_OF_UPLOAD: &str = "send this part again, or abort the upload";

#[derive(clap::Args)]
pub struct Status {
    /// Exit with 0 if healthy, 10 if degraded, 11 if unavailable
    #[arg(long)]
    pub check: bool,
}

pub async fn status(args: Status, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let started = Instant::now();
    let SurveyResult { mut survey, caveat, client } = match survey_all_or_local(settings).await {
        Err(error) if args.check && error.kind == Kind::NotExecuted => {
            console.fail(&error);
            return Ok(Exit::Unavailable);
        }
        result => result?,
    };
    if let Some(client) = &client {
        let time_left = settings.options().timeout.saturating_sub(started.elapsed());
        client.wait_for_heard_members(&mut survey, time_left).await;
    }

    let mut view = ClusterView::of(&survey);
    // A board that belongs to no cluster needs no caveat, because no other node would know more.
    if view.id.is_some() {
        view.warnings.extend(caveat.map(|caveat| caveat.describe(&view)));
    }
    let listed = alerts::fetch_best_effort(client.as_ref(), &survey, settings).await;
    view.verdict = alerts::with_outcomes(view.verdict, listed.as_ref().map_or(&[], |listed| &listed.alerts));

    let printed = if console.is_json() {
        console.object(&json::Status { alerts: listed.as_ref().map(Into::into), ..(&view).into() })
    } else {
        shown_address::choose(&mut view, settings).await;
        let width = console.width();
        if width.is_some() {
            view.members.sort_by_key(|member| natural_order(&member.name));
        }
        let text = report(&view, console.colours(), width) + &alerts::report(&listed.unwrap_or_default());
        console.text(&text)
    };

    if !args.check {
        return printed.map(|()| Exit::Done);
    }
    match view.verdict {
        Verdict::Healthy { .. } => console.answer(Exit::Done, printed),
        Verdict::Degraded { .. } => console.answer(Exit::Degraded, printed),
        Verdict::Unavailable { .. } => console.answer(Exit::Unavailable, printed),
    }
}

/// Formats the verdict, its reasons and the details. `width` is that of the terminal, or `None` for a pipe.
fn report(view: &ClusterView, colours: bool, width: Option<usize>) -> String {
    let id = view.id.map(|id| format!(" ({})", id.short())).unwrap_or_default();
    // The exit code of `--check` is about the boards, so the first line mentions lost blobs separately.
    let lost_note = match view.lost.len() {
        0 => String::new(),
        blobs => format!(", but {}", lost_blobs::counted(blobs)),
    };

    let mut text =
        format!("cluster {}{id}: {}{lost_note}\n", clean(&view.name), verdict(&view.verdict, colours));
    if let Verdict::Degraded { why, .. } | Verdict::Unavailable { why } = &view.verdict {
        text.extend(why.iter().map(|why| format!("  {}\n", clean(why))));
    }
    text + &details(view, width)
}

/// Formats the table of members, followed by the changes in progress and the warnings.
fn details(view: &ClusterView, width: Option<usize>) -> String {
    let mut text = String::new();
    if !view.members.is_empty() {
        text += "\n";
        let members = view.members.iter();
        text += &match width {
            Some(width) => {
                let head = HEAD.map(|name| if name == "FREE" { "AVAILABLE" } else { name });
                fit::table(head, members.map(|member| terminal_row(member, view)).collect(), &OPTIONAL, width)
            }
            None => table(HEAD, members.map(|member| row(member, view)).collect()),
        };
    }
    text += &failover::status_lines(view);

    for node in &view.pending {
        text += &format!(
            "{}: {} ({}) at {}: {}\n",
            state_of(node),
            name_or_id(&node.name, node.node_id),
            short_id(node.node_id),
            clean(&node.address),
            clean(&node.why)
        );
    }

    if let Some(change) = &view.change {
        text += &format!("membership change in progress: {}\n", clean(change));
    }
    for member in &view.members {
        let Some(becomes) = future_role(member, view) else { continue };
        let catch_up = if member.lag == Some(0) {
            String::new()
        } else {
            format!("; {}", clean(&describe_catch_up(member)))
        };
        text += &format!("{} {becomes}{catch_up}\n", clean(&member.label));
    }

    let is_pending = |node_id| view.pending.iter().any(|node| node.node_id == node_id);
    for wait in view.waits.iter().filter(|wait| !is_pending(wait.node_id)) {
        text += &format!("{}\n", clean(&wait.text));
    }

    for member in &view.members {
        if let Some(usage) = member.status.as_ref().and_then(|status| status.disk_usage) {
            let label = clean(&member.label);
            text += &format!(
                "on the disk of {label}, {}; `sudo rusty-kv doctor` there says more\n",
                disk_usage(usage)
            );
        }
    }
    for warning in &view.warnings {
        text += &format!("warning: {}\n", clean(warning));
    }
    for lost in &view.lost {
        text += &format!("{}\n", lost_blob_warning(lost));
    }
    text
}

/// Describes how the used space of a disk divides between the store and other files.
pub fn disk_usage(DiskUsage { store_bytes, other_bytes }: DiskUsage) -> String {
    format!("other files take {} and the store {}", size(other_bytes), size(store_bytes))
}

/// Names a multipart upload that is not complete.
pub fn describe_unfinished_upload(upload: &UploadView) -> String {
    format!("the unfinished upload {} of {}", upload.number, escape(&upload.key))
}

/// Returns the warning about a lost blob: the keys and uploads that need it, and what to do.
fn lost_blob_warning(lost: &LostView) -> String {
    let hash = short_hash(&lost.hash);
    let mut keys: Vec<String> = lost.keys.iter().take(LOST_KEYS_SHOWN).map(|key| escape(key)).collect();
    if lost.keys.len() > LOST_KEYS_SHOWN {
        keys.push(format!("and {} more", lost.keys.len() - LOST_KEYS_SHOWN));
    }

    let uploads = lost.uploads.iter().take(LOST_KEYS_SHOWN).map(describe_unfinished_upload);
    let stored = match &keys[..] {
        [] => String::new(),
        keys => format!(", stored under {}", keys.join(", ")),
    };
    let part_of: String = uploads.map(|upload| format!(", a part of {upload}")).collect();

    let next = if keys.is_empty() && !lost.uploads.is_empty() { NEXT_OF_UPLOAD } else { lost_blobs::NEXT };
    format!(
        "warning: no board that answers has an intact copy of the file {hash}{stored}{part_of}; if a \
         board is off, start it; otherwise {next}"
    )
}

fn short_hash(hash: &[u8]) -> String {
    hex::encode(&hash[..hash.len().min(4)])
}

/// Formats the verdict, in green, yellow or red if `colours` is set.
fn verdict(verdict: &Verdict, colours: bool) -> String {
    let (colour, text) = match verdict {
        Verdict::Healthy { can_lose } => (32, format!("healthy (can lose {can_lose})")),
        Verdict::Degraded { can_lose, .. } => (33, format!("degraded (serving; can lose {can_lose} more)")),
        Verdict::Unavailable { .. } => (31, "unavailable".into()),
    };
    if colours { format!("\x1b[{colour}m{text}\x1b[0m") } else { text }
}

/// Returns a member's row as a pipe gets it, with the columns of `HEAD`.
fn row(member: &MemberView, view: &ClusterView) -> [String; 9] {
    let none = || "-".to_string();
    let status = member.status.as_ref();
    let role = match status {
        None => "unreachable".into(),
        Some(status) if !status.suspect.is_empty() => "suspect".into(),
        Some(_) if !member.voter => "learner".into(),
        Some(status) => json_output::role(status.role()).to_string(),
    };

    [
        name_or_id(&member.name, member.node_id),
        short_id(member.node_id),
        member.addresses.first().map_or_else(none, |address| clean(address)),
        role,
        member.lag.map_or_else(none, |lag| lag.to_string()),
        status.map_or_else(none, |status| size(status.free_bytes)),
        contact(member, view),
        status.map_or_else(none, |status| clean(&status.version)),
        status.map_or_else(none, |status| {
            format!("{}@{}", short_hash(&status.state_hash), status.applied_index)
        }),
    ]
}

/// Returns a member's row for a terminal: without the default port, with the available space, and with how
/// long the member has been down.
fn terminal_row(member: &MemberView, view: &ClusterView) -> [String; 9] {
    let [_, id, address, role, lag, free, contact, version, hash] = row(member, view);
    let available = member.status.as_ref().map_or(free, |status| precise_size(status.available_bytes()));
    let address = address.strip_suffix(&format!(":{DEFAULT_PORT}")).unwrap_or(&address).to_owned();

    let now_ms = view.members.iter().filter_map(|member| Some(member.status.as_ref()?.clock_ms)).max();
    let contact = view.down_since_ms(member.node_id).map_or(contact, |since_ms| {
        now_ms
            .and_then(|now_ms| now_ms.checked_sub(since_ms))
            .map_or("down".into(), |ms| format!("down {}", age(ms)))
    });

    [clean(&member.label), id, address, role, lag, available, contact, version, hash]
}

#[cfg(test)]
mod tests {
    use proto::v1::{Member, Role, StatusResponse};

    use super::*;
    use client::Survey;

    #[test]
    fn the_report_shows_every_member_and_why_it_is_not_healthy() {
        let member = |id: u64, contact| Member {
            node_id: id << 32,
            name: format!("pi{id}"),
            addresses: vec![format!("10.0.0.{id}:50051")],
            voter: true,
            feature_level: Some(rules::floor::LEVEL),
            last_contact_ms: contact,
            durable_index: Some(40),
            ..Member::default()
        };
        let status = StatusResponse {
            node_id: 1 << 32,
            name: "pi1".into(),
            version: "0.1.0".into(),
            cluster_name: "home".into(),
            cluster_id: vec![0xab; 16].into(),
            role: Role::Leader.into(),
            term: 4,
            leader_id: 1 << 32,
            last_index: 42,
            commit_index: 42,
            feature_level: rules::floor::LEVEL,
            applied_index: 42,
            state_hash: vec![0xcd; 32].into(),
            free_bytes: 13_207_024_640,
            low_mark_bytes: 1 << 30,
            members: vec![member(1, Some(0)), member(2, Some(35)), member(3, None)],
            ..StatusResponse::default()
        };
        let view =
            ClusterView::of(&Survey { answers: vec![("10.0.0.1".parse().unwrap(), status)], silent: vec![] });

        assert_eq!(
            report(&view, false, None),
            "\
cluster home (abababab): degraded (serving; can lose 0 more)
  pi2 does not answer
  pi3 does not answer

NAME  ID        ADDRESS         ROLE         LAG  FREE      CONTACT  VERSION  HASH@INDEX
pi1   00000001  10.0.0.1:50051  leader       0    12.3 GiB  0 ms     0.1.0    cdcdcdcd@42
pi2   00000002  10.0.0.2:50051  unreachable  2    -         35 ms    -        -
pi3   00000003  10.0.0.3:50051  unreachable  2    -         never    -        -
"
        );
        assert!(report(&view, true, None).contains("\x1b[33mdegraded"));
        let on_terminal = report(&view, false, Some(120));
        assert!(on_terminal.contains("AVAILABLE") && on_terminal.contains("11.3 GiB"), "{on_terminal}");
    }
}
