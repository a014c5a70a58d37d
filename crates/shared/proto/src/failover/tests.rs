use super::*;
use crate::v1::{Member, SettingsReport};

const COMMAND: &str = "`rusty-kv cluster set --shared-address 192.0.2.50 --ftp 2121`";

fn values() -> SharedSettings {
    SharedSettings { address: Some("192.0.2.50".into()), ftp_port: Some(2121), ..none() }
}

fn none() -> SharedSettings {
    SharedSettings::default()
}

/// Returns the statuses of three voters with the ids 1 to 3. `own` has the settings in each one's files.
fn boards(cluster: SharedSettings, own: [SharedSettings; 3]) -> Vec<StatusResponse> {
    let board = |(node_id, own): (u64, SharedSettings)| {
        let used = own.clone().or(cluster.clone());
        let report = SettingsReport {
            cluster: Some(cluster.clone()),
            own: Some(own),
            service: AddressService::Ready.into(),
            ..Default::default()
        };
        let shared = SharedEndpoint {
            address: used.address().into(),
            ftp_port: used.ftp_port(),
            router_id: if used.address.is_some() { 50 } else { 0 },
            settings: Some(report),
            ..Default::default()
        };

        let members = (1..=3).map(|node_id| Member { node_id, voter: true, ..Default::default() }).collect();
        StatusResponse {
            node_id,
            name: format!("pi{node_id}"),
            members,
            shared: Some(shared),
            ..Default::default()
        }
    };

    (1..).zip(own).map(board).collect()
}

fn report(status: &mut StatusResponse) -> &mut SettingsReport {
    status.shared.as_mut().unwrap().settings.as_mut().unwrap()
}

fn unable(boards: &[StatusResponse]) -> Vec<u64> {
    Failover::of(boards).unable().iter().map(|unable| unable.node_id).collect()
}

#[test]
fn new_cards_do_not_outvote_the_last_one_with_files() {
    let boards = boards(none(), [none(), values(), none()]);
    assert_eq!(unable(&boards), [1, 3]);
    let failover = Failover::of(&boards);
    assert!(failover.unable()[0].advice.contains(COMMAND), "{:?}", failover.unable());
    assert_eq!([1, 2, 3].map(|id| failover.is_last_able(id)), [false, true, false]);
    assert_eq!([1, 2, 3].map(|id| failover.is_incomplete(id)), [true, false, true]);
}

#[test]
fn value_of_the_cluster_outweighs_a_majority() {
    let other = SharedSettings { ftp_port: Some(21), ..none() };
    let boards = boards(values(), [other.clone(), other, none()]);
    assert_eq!(unable(&boards), [1, 2]);
    assert_eq!(Failover::of(&boards).unable()[0].why, "its FTP port is 21 instead of 2121");
}

#[test]
fn only_voters_are_named() {
    let mut boards = boards(values(), [none(), none(), none()]);
    assert!(unable(&boards).is_empty());

    report(&mut boards[0]).set_service(AddressService::NoKeepalived);
    report(&mut boards[1]).set_service(AddressService::Absent);
    report(&mut boards[2]).problems.push("the port is in use".into());
    assert_eq!(unable(&boards), [1, 2, 3]);

    boards[1].members[1].voter = false;
    assert_eq!(unable(&boards), [1, 3]);
}

#[test]
fn without_an_address_only_bad_values_count() {
    let mut boards = boards(none(), [SharedSettings { address: None, ..values() }, none(), none()]);
    report(&mut boards[0]).problems.push("the port is in use".into());
    assert!(unable(&boards).is_empty());
    assert_eq!(Failover::of(&boards).bad_values().len(), 1);
    assert!(!Failover::of(&boards[1..2]).is_last_able(2));
}

#[test]
fn value_is_forgotten_if_only_an_absent_board_had_it() {
    let forgotten = |node_id, cluster, own| {
        let mut boards = boards(cluster, [none(), own, none()]);
        report(&mut boards[0]).remembered.push(RememberedSettings { node_id, settings: Some(values()) });
        Failover::of(&boards[..2]).forgotten()
    };

    assert!(forgotten(9, none(), none()).unwrap().message.contains(COMMAND));
    assert!(forgotten(3, none(), none()).is_some(), "it is down");
    assert_eq!(forgotten(2, none(), none()), None, "it is back without them");
    assert_eq!(forgotten(9, values(), none()), None);
    assert_eq!(forgotten(9, none(), values()), None);
}

#[test]
fn learner_at_another_site_has_no_bad_value() {
    let mut boards = boards(values(), [none(), none(), none()]);
    report(&mut boards[2]).problems.push("it is outside the subnet".into());
    boards[2].members[2].voter = false;
    assert_eq!(Failover::of(&boards).bad_values(), []);
}

#[test]
fn router_id_of_another_address_does_not_count() {
    let old = SharedSettings { address: Some("192.0.2.40".into()), ..none() };
    let mut boards = boards(values(), [old.clone(), old, none()]);
    for board in &mut boards[..2] {
        board.shared.as_mut().unwrap().router_id = 40;
    }
    assert_eq!(unable(&boards), [1, 2]);
}
