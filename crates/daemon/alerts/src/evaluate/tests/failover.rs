//! The shared address, the shared name and their settings.

use proto::v1::{AddressService, RememberedSettings, SettingsReport, SharedSettings};

use super::*;

const ADDRESS: &str = "192.0.2.50";

/// Returns a cluster in which pi1 holds the address and announces the name, and the others could take over.
fn sharing() -> ClusterFacts {
    let mut facts = healthy();
    for (id, status) in &mut facts.statuses {
        status.members.iter_mut().for_each(|member| member.voter = true);
        status.shared = Some(SharedEndpoint {
            address: ADDRESS.into(),
            name: "cams".into(),
            holds_address: id.0 == 1,
            announces_name: id.0 == 1,
            settings: Some(SettingsReport { service: AddressService::Ready.into(), ..Default::default() }),
            ..SharedEndpoint::default()
        });
    }
    facts
}

fn shared(facts: &mut ClusterFacts, id: u64) -> &mut SharedEndpoint {
    facts.of(id).shared.as_mut().unwrap()
}

fn settings(facts: &mut ClusterFacts, id: u64) -> &mut SettingsReport {
    shared(facts, id).settings.as_mut().unwrap()
}

/// Leaves the shared address set on no board, but remembered as the setting of a former member.
fn replace_all_cards(facts: &mut ClusterFacts) {
    for id in 1..=3 {
        shared(facts, id).address.clear();
        let own = SharedSettings { address: Some(ADDRESS.into()), ..Default::default() };
        settings(facts, id).remembered = vec![RememberedSettings { node_id: 9, settings: Some(own) }];
    }
}

#[test]
fn each_symptom_is_an_alert_once_it_has_lasted() {
    type Change = fn(&mut ClusterFacts);
    let cases: [(Change, u64, &str, &str); 6] = [
        (replace_all_cards, 10, "settings-forgotten home", "cluster set --shared-address 192.0.2.50"),
        (|facts| shared(facts, 3).address.clear(), 15, "cannot-take-over pi3", "cluster set"),
        (
            |facts| settings(facts, 2).set_service(AddressService::NoKeepalived),
            15,
            "cannot-take-over pi2",
            "apt install",
        ),
        (|facts| settings(facts, 2).problems = vec!["in use".into()], 10, "setting-unusable pi2", "in use"),
        (|facts| shared(facts, 2).holds_address = true, 60, "address-contested home", "pi1, pi2"),
        (|facts| shared(facts, 1).announces_name = false, 60, "name-unannounced home", "cams.local"),
    ];

    for (change, limit_s, alert, text) in cases {
        let mut facts = sharing();
        change(&mut facts);
        facts.last_for(limit_s - 1);
        assert_eq!(facts.alerts(), NONE);
        facts.last_for(limit_s);
        assert_eq!(facts.alerts(), [alert]);

        let recorded = evaluate(&facts).alerts;
        assert!(recorded[0].message.contains(text) && recorded[0].incident().fits(), "{recorded:?}");
        assert_eq!(ClusterFacts { recorded, ..sharing() }.alerts(), NONE);
    }
}

#[test]
fn unable_board_stays_named_while_it_is_down() {
    let mut facts = sharing();
    facts.recorded = vec![Alert::sample(CannotTakeOver, "pi3", Some(3), NOW_MS)];
    facts.unplug(3, Some(9_000));
    assert_eq!(facts.alerts(), ["board-down pi3", "cannot-take-over pi3"]);
}

#[test]
fn unusable_setting_stays_one_warning() {
    let mut facts = sharing();
    settings(&mut facts, 2).problems = vec!["it is outside the subnet".into()];
    facts.last_for(HOUR_S);
    assert_eq!(facts.alerts(), ["setting-unusable pi2"]);
}

#[test]
fn holder_of_another_address_does_not_count() {
    let mut facts = sharing();
    shared(&mut facts, 1).address = "192.0.2.60".into();
    facts.last_for(HOUR_S);
    assert_eq!(facts.alerts(), ["address-unheld home", "cannot-take-over pi1"]);
}
