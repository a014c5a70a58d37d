//! `camera add|list|set|remove`: manages cameras.
//!
//! A camera has a folder in the bucket `cams`, and an access key that can only add files there. It is
//! *watched* if the cluster raises the alert `camera-silent` when its pictures stop.

mod args;
mod json;
mod remove;

pub(super) mod setup;

use std::time::Duration;

use proto::v1;
use serde_json::json;

pub use self::args::Camera;
use self::args::{AddCamera, SetCamera};
pub use self::json::NewCamera;
use crate::{
    cluster::connect::connect,
    input::settings::Settings,
    messages::alerts,
    process::exit::Exit,
    terminal::{
        console::Console,
        text::{age, clean, size, span, table},
    },
};
use client::{Client, Error};
use setup::CameraSetup;

const BUCKET: &str = "cams";
const DAY_MS: u64 = 86_400_000;
/// How long to wait for the nodes' status. A board without power delays `add` and `list` by up to this time.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);

pub async fn run(command: Camera, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Camera::Add(args) => add(args, settings, console).await,
        Camera::List => list(settings, console).await,
        Camera::Set(args) => set(args, settings, console).await,
        Camera::Remove(args) => remove::remove(args, settings, console).await,
    }
}

/// Adds a camera, and prints the settings to enter in it. A camera that has an access key stays unchanged.
async fn add(args: AddCamera, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let silent_after_s = args.silent_after_s.unwrap_or(0);
    let name = clean(&args.name);
    let rotate_advice = format!("for a new password, run `rusty-kv key rotate {name}`");

    let client = connect(settings).await?;
    let Some(added) = client.add_camera(&args.name, silent_after_s).await? else {
        let mut text = format!("the camera {name} exists already, and is unchanged\n  {rotate_advice}");
        if args.silent_after_s.is_some() {
            text += &format!("\n  to change its time, run `rusty-kv camera set {name} --silent-after TIME`");
        }
        return Ok(console.no("condition_false", &text));
    };

    let setup = CameraSetup::new(added);
    let printed = if console.is_json() {
        console.object(&setup.json())
    } else {
        console.message(&setup.summary());
        console.data(setup.settings().as_bytes())
    };
    if printed.is_ok() {
        console.message(&setup.notes());
        setup.warn_of_ipv6(console).await;
    }
    printed.and_then(|()| console.finish()).map_err(|error| Error {
        message: format!("the camera {name} was added, but {}", error.message),
        next: rotate_advice,
        ..error
    })?;

    let survey = client.survey_patiently(SURVEY_TIMEOUT, client.options.stall).await;
    if let Some(warning) =
        crate::messages::failover::no_holder_warning(&client::view::ClusterView::of(&survey))
    {
        console.warn(&warning);
    }
    Ok(Exit::Done)
}

/// Prints the cameras that this user may see. Below the table, it says if they lack a key or their bucket.
async fn list(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let v1::ListCamerasResponse { cameras, now } = client.list_cameras().await?;
    let now_ms = now.unwrap_or_default().ms;
    let survey = client.survey_patiently(SURVEY_TIMEOUT, client.options.stall).await;
    let response = alerts::fetch(Some(&client), &survey, settings).await.ok();
    let alerts = response.as_ref().map(|response| &response.alerts[..]);
    let cameras: Vec<_> =
        cameras.into_iter().map(|status| json::Camera::new(status, now_ms, alerts)).collect();

    if console.is_json() {
        cameras.iter().try_for_each(|camera| console.object(camera))?;
        return Ok(Exit::Done);
    }
    if cameras.is_empty() {
        console.message("there are no cameras that you may see; an administrator adds one with `rusty-kv camera add NAME`");
        return Ok(Exit::Done);
    }

    let head = ["NAME", "LAST PICTURE", "PER DAY", "FILES", "SIZE", "SILENT AFTER", "OLDEST"];
    console.data(table(head, cameras.iter().map(row).collect()).as_bytes())?;

    for name in cameras.iter().filter(|camera| !camera.has_key).map(|camera| clean(&camera.name)) {
        console.message(&format!(
            "{name} cannot upload: its access key was revoked or not restored; `rusty-kv camera add {name}` \
             creates a new one"
        ));
    }
    if client.list_buckets().await.is_ok_and(|buckets| buckets.iter().all(|bucket| bucket.name != BUCKET)) {
        console.message(&format!(
            "no camera can upload until `rusty-kv bucket create {BUCKET}` creates their bucket"
        ));
    }
    Ok(Exit::Done)
}

fn row(camera: &json::Camera) -> [String; 7] {
    let ago = |age_ms: Option<u64>| match age_ms {
        Some(ms) if ms >= 2 * DAY_MS => format!("{} days ago", ms / DAY_MS),
        Some(ms) => format!("{} ago", age(ms)),
        None if camera.files > 0 => "unknown".into(),
        None => "none".into(),
    };
    let last = ago(camera.last_write_age_ms);
    let last = if camera.silent == Some(true) { format!("{last} (silent)") } else { last };
    let last = if camera.wrong_clock_time.is_some() { format!("{last} (wrong clock)") } else { last };

    let more = if camera.counting { "..." } else { "" };
    [
        clean(&camera.name),
        last,
        format!("{}{more}", camera.pictures_per_day),
        format!("{}{more}", camera.files),
        format!("{}{more}", size(camera.bytes)),
        match (camera.silence_limit_s, camera.silent_after_s) {
            (None, _) => "off".into(),
            (_, Some(set_s)) => span(set_s),
            (Some(chosen_s), None) => format!("{} (auto)", span(chosen_s)),
        },
        ago(camera.oldest_write_age_ms),
    ]
}

async fn set(args: SetCamera, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let was_there = client.set_camera(&args.name, args.silent_after_s).await?;
    console.json(&json!({"result": if was_there { "done" } else { "absent" }, "name": args.name}))?;
    if !was_there {
        return Ok(report_absent(&args.name, console));
    }
    console.message(&describe_watch(&clean(&args.name), args.silent_after_s));
    Ok(Exit::Done)
}

/// Describes when the camera's silence raises an alert. With 0, the cluster chooses the time.
fn describe_watch(name: &str, silent_after_s: u64) -> String {
    let alert = format!("{name} is watched: the alert camera-silent comes");
    match silent_after_s {
        0 => format!("{alert} after a pause well above its usual ones, or at first after 3 days"),
        Client::SILENT_AFTER_OFF_S.. => format!("{name} is not watched: no alert comes if it stops sending"),
        seconds => format!("{alert} after {} without a picture", span(seconds)),
    }
}

fn report_absent(name: &str, console: &Console) -> Exit {
    console.no("absent", &format!("there is no camera {}; `rusty-kv camera list` shows all", clean(name)))
}
