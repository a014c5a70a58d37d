use super::*;
use crate::{convert::PROTOCOL_VERSION, peers::address_book::candidate::SAMPLES_MIN};

fn identity(id: u64, name: &str) -> Identity {
    Identity {
        protocol_version: PROTOCOL_VERSION,
        id: NodeId(id),
        boot: 1,
        cluster_name: "home".into(),
        cluster_id: None,
        promised: None,
        name: name.into(),
        version: String::new(),
        port: 7,
        board: None,
        level: 0,
    }
}

fn address(host: u8) -> Address {
    Address::from(format!("10.0.0.{host}:7"))
}

/// Records that node 2 has answered a probe at `address` after `time_ms`.
fn answer(book: &AddressBook, address: &Address, time_ms: u64) {
    book.suggest(address.clone(), Origin::Heard);
    book.record_identity(address, identity(2, "pi2"));
    book.record_speed(address, Speed::Measured(Duration::from_millis(time_ms)));
}

/// Asserts the order of node 2's addresses.
#[track_caller]
fn assert_order<const N: usize>(book: &AddressBook, expected: [&Address; N]) {
    assert_eq!(book.addresses_of(NodeId(2)), expected.map(Address::clone));
}

#[test]
fn fastest_address_is_first_until_it_fails() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let [wifi, cable] = [1, 2].map(address);
    answer(&book, &cable, 5);
    answer(&book, &wifi, 50);
    answer(&book, &cable, 500);
    answer(&book, &wifi, 50);
    assert_order(&book, [&cable, &wifi]);

    book.record_failure(&cable);
    assert_order(&book, [&wifi, &cable]);
    book.record_success(&cable);
    assert_order(&book, [&cable, &wifi]);

    // The board is off.
    book.record_no_answer(&cable);
    book.record_no_answer(&wifi);
    assert_order(&book, [&cable, &wifi]);
}

#[test]
fn stream_moves_only_to_a_much_faster_address_that_works() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let [wifi, cable, clone] = [1, 2, 3].map(address);
    let faster = |current| book.faster_address(NodeId(2), current);
    (0..SAMPLES_MIN).for_each(|_| answer(&book, &wifi, 50));
    (0..SAMPLES_MIN).for_each(|_| answer(&book, &cable, 34));
    assert_eq!(faster(&wifi), None);
    answer(&book, &cable, 33);
    assert_eq!((faster(&wifi), faster(&cable)), (Some(cable.clone()), None));

    // The stream's task waits for a change, and must learn that the cable is back.
    book.record_failure(&cable);
    assert_eq!(faster(&wifi), None);
    let changes = book.changes();
    book.record_success(&cable);
    assert!(changes.has_changed().unwrap());
    assert_eq!(faster(&wifi), Some(cable.clone()));

    answer(&book, &clone, 1);
    book.record_identity(&clone, Identity { boot: 2, ..identity(2, "pi2") });
    assert_eq!(faster(&cable), None);
}

#[test]
fn link_of_a_broken_stream_is_avoided_unless_the_peer_has_restarted() {
    for has_restarted in [false, true] {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let [wifi, cable, same_cable] = [1, 2, 3].map(address);
        (0..SAMPLES_MIN).for_each(|_| answer(&book, &wifi, 50));
        answer(&book, &cable, 5);
        answer(&book, &same_cable, 6);

        book.record_stream(NodeId(2), if has_restarted { 0 } else { 1 });
        book.record_stream_end(NodeId(2), &cable);
        assert_eq!(book.record_stream(NodeId(2), 1), has_restarted);
        assert_eq!(book.faster_address(NodeId(2), &wifi), has_restarted.then(|| cable.clone()));
        assert_order(
            &book,
            if has_restarted { [&cable, &same_cable, &wifi] } else { [&wifi, &cable, &same_cable] },
        );

        book.record_failure(&wifi);
        assert_order(&book, [&cable, &same_cable, &wifi]);
    }
}

#[test]
fn stream_leaves_an_address_only_after_several_samples() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let [slow, fast] = [1, 2].map(address);
    answer(&book, &fast, 5);
    for _ in 1..SAMPLES_MIN {
        answer(&book, &slow, 50);
        assert_eq!(book.faster_address(NodeId(2), &slow), None, "its board may only have been busy");
    }

    let changes = book.changes();
    answer(&book, &slow, 50);
    assert!(changes.has_changed().unwrap());
    assert_eq!(book.faster_address(NodeId(2), &slow), Some(fast));
}

#[test]
fn measurement_replaces_a_lucky_estimate() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let [wifi, cable] = [1, 2].map(address);
    answer(&book, &cable, 5);
    book.suggest(wifi.clone(), Origin::Heard);
    book.record_identity(&wifi, identity(2, "pi2"));
    book.record_speed(&wifi, Speed::Estimated(Duration::from_millis(1)));
    assert_order(&book, [&wifi, &cable]);

    answer(&book, &wifi, 50);
    book.record_speed(&wifi, Speed::Estimated(Duration::from_millis(1)));
    assert_order(&book, [&cable, &wifi]);
}

#[test]
fn new_lease_outranks_a_faster_old_one_for_good() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let [old, new] = [1, 2].map(address);
    answer(&book, &old, 5);
    book.record_failure(&old);
    answer(&book, &new, 50);
    assert_order(&book, [&new, &old]);

    book.record_stream(NodeId(2), 1);
    book.record_failure(&new);
    assert_order(&book, [&new, &old]);
}

#[test]
fn faster_clone_does_not_outrank_the_node() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let [clone, original] = [1, 2].map(address);
    answer(&book, &original, 50);
    book.record_stream(NodeId(2), 1);
    answer(&book, &clone, 5);
    book.record_identity(&clone, Identity { boot: 2, ..identity(2, "pi2") });
    assert_order(&book, [&original, &clone]);
}

#[test]
fn order_of_an_earlier_run_is_kept() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let [wifi, cable] = [1, 2].map(address);
    book.restore(NodeId(2), "pi2".into(), None, [cable.clone(), wifi.clone()]);
    assert_order(&book, [&cable, &wifi]);
}

#[test]
fn stream_and_announcement_request_one_recheck() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let rechecks = || Vec::from_iter(std::iter::from_fn(|| book.take_recheck(|_| false)));
    let [known, new] = [1, 2].map(address);
    answer(&book, &known, 5);
    book.suggest(new.clone(), Origin::Heard);
    assert_eq!(rechecks(), []);

    book.record_announcement(NodeId(2), std::slice::from_ref(&new));
    assert_eq!(book.take_recheck(|_| true), None);
    assert_eq!(rechecks(), [known.clone(), new]);

    book.record_stream(NodeId(2), 1);
    assert_eq!(rechecks(), [known]);
}

#[test]
fn shared_address_and_name_are_never_entered() {
    let shared =
        FailoverConfig { name: Some("cams".into()), address: Some([10, 0, 0, 50].into()), router_id: None };
    let book = AddressBook::new(NodeId(1), shared);
    let all = ["10.0.0.50:7", "Cams.local:7", "10.0.0.5:7"].map(|text| Address::from(text.to_owned()));
    book.restore(NodeId(2), "pi2".into(), None, all.clone());
    book.record_caller(all[0].clone(), identity(2, "pi2"));

    assert_eq!(book.addresses_of(NodeId(2)), all[2..]);
    assert!(book.nodes.callers(Duration::MAX).is_empty());
}

#[test]
fn foreign_address_backs_off_until_named_again() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let address = Address::from("10.0.0.2:7".to_owned());
    let is_probed = || book.due_for_probe(Duration::ZERO, |_| true) == [address.clone()];
    book.suggest(address.clone(), Origin::Heard);
    book.record_identity(&address, identity(2, "pi2"));
    assert!(is_probed());

    let pauses: Vec<u64> = (0..8)
        .map(|_| {
            book.record_other_cluster(&address);
            assert!(!is_probed());
            book.state.lock().unwrap().candidates[&address].pause.as_secs()
        })
        .collect();
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
    assert_eq!(book.addresses_of(NodeId(2)), [], "no member is dialled there any more");

    book.suggest(address.clone(), Origin::Heard);
    assert!(is_probed());
}

#[test]
fn level_comes_from_the_stream_or_the_latest_response() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let level = |level| Identity { level, ..identity(2, "pi2") };
    let [lan, wlan] = ["10.0.0.2:7", "10.0.1.2:7"].map(|address| Address::from(address.to_owned()));
    assert_eq!(book.level_of(NodeId(2)), None);

    for (address, level) in [(&lan, level(1)), (&wlan, level(0))] {
        book.suggest(address.clone(), Origin::Heard);
        book.record_identity(address, level);
    }
    assert_eq!(book.level_of(NodeId(2)), Some(0), "it was downgraded since it answered at the first one");

    let stream = book.streams.open(NodeId(2), 1);
    assert_eq!(book.level_of(NodeId(2)), Some(1));
    drop(stream);
    assert_eq!(book.level_of(NodeId(2)), Some(0));
}

#[test]
fn one_that_called_and_died_before_it_answered_keeps_its_name() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    assert_eq!(book.nodes.name_of(NodeId(2)), None);

    book.record_caller(Address::from("10.0.0.2:7".to_owned()), identity(2, "pi2"));
    assert_eq!(book.nodes.name_of(NodeId(2)).as_deref(), Some("pi2"));

    book.record_identity(&Address::from("10.0.0.2:7".to_owned()), identity(2, "pi2-renamed"));
    assert_eq!(
        book.nodes.name_of(NodeId(2)).as_deref(),
        Some("pi2-renamed"),
        "what it answers counts for more than what it called itself"
    );
}

#[test]
fn an_unlikely_address_is_probed_again_after_a_while() {
    let book = AddressBook::new(NodeId(1), FailoverConfig::default());
    let address = Address::from("pi2:50051".to_owned());
    book.suggest(address.clone(), Origin::Heard);
    book.record_no_answer(&address);
    assert_eq!(book.due_for_probe(Duration::ZERO, |_| false), []);

    book.state.lock().unwrap().candidates.get_mut(&address).unwrap().probed_at =
        Some(Instant::now() - UNLIKELY_PERIOD);
    assert_eq!(book.due_for_probe(Duration::ZERO, |_| false), [address]);
}
