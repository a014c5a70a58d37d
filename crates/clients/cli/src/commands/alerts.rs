//! `alerts`: lists the cluster's current problems, with advice for each. It needs no quorum, and has the same
//! exit codes as `doctor`.

use client::{Error, Kind, view::ClusterView};
use rules::health::Effect;

use crate::{
    cluster::survey::{SurveyCaveat, SurveyResult, survey_all_or_local},
    input::settings::Settings,
    json_output,
    messages::alerts::{fetch, has_effect, report},
    process::exit::Exit,
    terminal::console::Console,
};

pub async fn alerts(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let SurveyResult { survey, caveat, client } = match survey_all_or_local(settings).await {
        // No node answers. That is the worst alert, and one that the cluster cannot report itself.
        Err(error) if error.kind == Kind::NotExecuted => {
            console.fail(&error);
            return Ok(Exit::Unavailable);
        }
        result => result?,
    };
    match caveat {
        Some(SurveyCaveat::Several(error)) => return Err(error),
        Some(caveat) => console.message(&caveat.describe(&ClusterView::of(&survey))),
        None => {}
    }

    let response = fetch(client.as_ref(), &survey, settings).await?;
    let printed = if console.is_json() {
        console.object(&json_output::Alerts::from(&response))
    } else {
        console.text(&report(&response))
    };

    if response.alerts.is_empty() {
        console.message("no alerts");
        return console.answer(Exit::Done, printed);
    }
    let is_serving = response.alerts.iter().all(|alert| !has_effect(alert, Effect::StopsService));
    console.answer(if is_serving { Exit::Degraded } else { Exit::Unavailable }, printed)
}
