//! `df`: shows the size and free space of each member's disk. It needs no quorum.

use serde::Serialize;

use client::{
    Error,
    view::{ClusterView, DAY_S, MemberView},
};

use super::Units;
use crate::{
    cluster::survey::{SurveyCaveat, SurveyResult, survey_all_or_local},
    commands::trash,
    input::settings::Settings,
    json_output,
    terminal::{
        console::Console,
        text::{age, clean, natural_order, precise_size, table},
    },
};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv df [OPTIONS]", disable_help_flag = true)]
pub struct Df {
    #[command(flatten)]
    pub units: Units,
}

/// The disk of a member, as `-o json` prints it. The numbers are absent if the member does not answer.
#[derive(Serialize)]
pub struct Disk {
    pub name: String,
    pub node_id: String,
    /// The size of the disk; absent if the node does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// The free space above the low mark, which the store may still fill.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub available_bytes: Option<u64>,
    /// The time until the available space is used up, at the rate of the last hours; absent if that is
    /// unknown or years away.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub full_in_s: Option<u64>,
    /// The total size of all trashes. This space is not free, but is reclaimed for new data. Absent without a
    /// trash or a quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trash_bytes: Option<u64>,
}

pub async fn df(args: Df, settings: &Settings, console: &Console) -> Result<(), Error> {
    let SurveyResult { survey, caveat, client } = survey_all_or_local(settings).await?;
    let mut view = ClusterView::of(&survey);
    match caveat {
        Some(SurveyCaveat::Several(error)) => return Err(error),
        Some(caveat) => console.message(&caveat.describe(&view)),
        None => {}
    }
    if view.members.is_empty() {
        return Err(client::explain::no_leader(&survey, std::time::Duration::ZERO));
    }
    view.members.sort_by_key(|member| natural_order(&member.name));

    // The trashes need a quorum, so do not wait for them if no node knows a leader.
    let has_leader = survey.answers.iter().any(|(_, status)| status.leader_id != 0);
    let trashes = if let Some(client) = client
        && has_leader
    {
        trash::trashes(&client).await
    } else {
        Vec::new()
    };

    if console.is_json() {
        let trash_bytes = trashes.iter().map(|trash| trash.bytes).reduce(u64::saturating_add);
        return view
            .members
            .iter()
            .try_for_each(|member| console.object(&Disk { trash_bytes, ..disk(member) }));
    }

    let has_units = args.units.human_readable || console.is_for_humans();
    let rows = view.members.iter().map(|member| row(member, has_units));
    if !console.is_for_humans() {
        return console.data(rows.map(|row| row.join("\t") + "\n").collect::<String>().as_bytes());
    }

    let text = table(["NAME", "SIZE", "USED", "FREE", "USE%", "AVAILABLE", "FULL IN"], rows.collect());
    console.data(text.as_bytes())?;
    console.message("every board holds all data, so the disks do not add up");
    trashes
        .iter()
        .filter_map(trash::remark)
        .for_each(|remark| console.message(&format!("{remark}, which make way for new data")));
    Ok(())
}

fn disk(member: &MemberView) -> Disk {
    let status = member.status.as_ref();
    Disk {
        name: member.name.clone(),
        node_id: json_output::node_id(member.node_id),
        size_bytes: status.and_then(|status| status.health).map(|health| health.disk_bytes),
        free_bytes: status.map(|status| status.free_bytes),
        available_bytes: status.map(|status| status.available_bytes()),
        full_in_s: status.and_then(|status| status.full_in_s),
        trash_bytes: None,
    }
}

/// Formats a member's row of the table. Without `has_units`, sizes and times are plain bytes and seconds.
fn row(member: &MemberView, has_units: bool) -> [String; 7] {
    let disk = disk(member);
    let size = |bytes: u64| if has_units { precise_size(bytes) } else { bytes.to_string() };
    let time = |seconds: u64| {
        if !has_units {
            return seconds.to_string();
        }
        match seconds / DAY_S {
            0..2 => age(seconds * 1_000),
            days => format!("{days} days"),
        }
    };

    let used = disk.size_bytes.zip(disk.free_bytes).map(|(size, free)| size.saturating_sub(free));
    let percent =
        used.zip(disk.size_bytes).and_then(|(used, size)| used.saturating_mul(100).checked_div(size));
    [
        Some(clean(&member.label)),
        disk.size_bytes.map(size),
        used.map(size),
        disk.free_bytes.map(size),
        percent.map(|percent| format!("{percent}%")),
        disk.available_bytes.map(size),
        disk.full_in_s.map(time),
    ]
    .map(|cell| cell.unwrap_or_else(|| "-".into()))
}
