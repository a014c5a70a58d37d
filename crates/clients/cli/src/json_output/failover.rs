//! The name and the address that the boards share, as the boards that answer report them.

use client::view::ClusterView;
use proto::v1::SharedEndpoint;
use serde::Serialize;

#[derive(Serialize)]
pub struct FailoverStatus {
    /// The shared name, including `.local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The boards that have the address now.
    pub holders: Vec<String>,
    /// The boards that announce the name now.
    pub announcers: Vec<String>,
    /// The address of another host that has the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name_conflict: Option<String>,
}

impl FailoverStatus {
    /// Returns the label and the report of each member that answered.
    pub(crate) fn reports(view: &ClusterView) -> Vec<(&str, &SharedEndpoint)> {
        view.members
            .iter()
            .filter_map(|member| Some((member.label.as_str(), member.status.as_ref()?.shared.as_ref()?)))
            .collect()
    }

    /// Combines the members' reports; `None` if no board has a shared name or address.
    pub fn of(view: &ClusterView) -> Option<FailoverStatus> {
        let reports = FailoverStatus::reports(view);
        let first_non_empty = |field: fn(&SharedEndpoint) -> &String| {
            reports.iter().map(|(_, report)| field(report)).find(|text| !text.is_empty()).cloned()
        };
        let boards_where = |predicate: fn(&SharedEndpoint) -> bool| {
            reports
                .iter()
                .filter(|(_, report)| predicate(report))
                .map(|(label, _)| (*label).to_owned())
                .collect()
        };

        let shared = FailoverStatus {
            name: first_non_empty(|report| &report.name).map(|name| format!("{name}.local")),
            address: first_non_empty(|report| &report.address),
            holders: boards_where(|report| report.holds_address),
            announcers: boards_where(|report| report.announces_name),
            name_conflict: first_non_empty(|report| &report.name_conflict),
        };
        (shared.name.is_some() || shared.address.is_some()).then_some(shared)
    }
}
