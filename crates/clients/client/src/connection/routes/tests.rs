use proto::v1::Member;

use super::*;

const BOARDS: u64 = 5;

fn peer(id: u64) -> Peer {
    Peer { host: "pi".into(), port: id as u16 }
}

/// Returns the status of a node in a cluster whose members have the ids from 1 to `boards`.
fn status(boards: u64, node_id: u64, term: u64, leader_id: u64) -> StatusResponse {
    let member =
        |node_id| Member { node_id, addresses: vec![peer(node_id).to_string()], ..Member::default() };
    let members = (1..=boards).map(member).collect();
    StatusResponse { node_id, term, leader_id, members, ..StatusResponse::default() }
}

/// Boards die, return and are elected, and their answers may be from any earlier term.
#[test]
fn a_dead_board_is_waited_for_once_and_the_newest_leader_comes_first() {
    for seed in 0..200 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut routes = Routes::new(vec![peer(1), peer(2)]);
        routes.record_status(&peer(1), &status(BOARDS, 1, 0, 1));
        let mut leader_by_term = vec![1];
        let mut newest_reported = 0;
        let mut dead = BTreeSet::new();
        // The boards that have cost a wait, and have neither answered nor been newly named since.
        let mut waited_for = BTreeSet::new();

        for _ in 0..200 {
            let board = random.u64(1..=BOARDS);
            match random.u8(0..6) {
                0 => drop(dead.insert(board)),
                1 => drop(dead.remove(&board)),
                2 if !dead.contains(&board) => leader_by_term.push(board),
                _ => {}
            }

            let destination = if random.bool() { Destination::Leader } else { Destination::Any };
            let candidates = routes.candidates(destination);
            let order: Vec<u64> = candidates.iter().map(|peer| peer.port.into()).collect();
            assert_eq!(order.len() as u64, BOARDS, "seed {seed}");
            assert!(order.is_sorted_by_key(|id| waited_for.contains(id)), "seed {seed}: {order:?}");
            let first = (!waited_for.contains(&order[0])).then_some(&candidates[0]);
            assert_eq!(routes.first(destination), first, "seed {seed}");

            let leader = leader_by_term[newest_reported];
            if destination == Destination::Leader && !waited_for.contains(&leader) {
                assert_eq!(order[0], leader, "seed {seed}");
            }

            // One request tries the boards until one answers.
            let term_before = newest_reported;
            for id in order {
                if dead.contains(&id) {
                    routes.record_silence(&peer(id));
                    waited_for.insert(id);
                    continue;
                }
                let term = (leader_by_term.len() - 1).saturating_sub(random.usize(0..3));
                routes.record_status(&peer(id), &status(BOARDS, id, term as u64, leader_by_term[term]));
                waited_for.remove(&id);
                if term > newest_reported {
                    newest_reported = term;
                    waited_for.remove(&leader_by_term[term]);
                }
                break;
            }

            let new_leader = leader_by_term[newest_reported];
            let successor = (new_leader != leader).then(|| peer(new_leader));
            assert_eq!(routes.successor_of(leader, term_before as u64), successor.as_ref(), "seed {seed}");
        }
    }
}

#[test]
fn reads_stay_at_the_given_node_until_a_redirect_which_also_ends_a_silence() {
    let mut routes = Routes::new(vec![peer(1)]);
    routes.record_status(&peer(1), &status(3, 1, 7, 3));
    assert_eq!(routes.first(Destination::Any), Some(&peer(1)));

    routes.record_silence(&peer(3));
    routes.record_leader(&peer(3));
    assert_eq!(routes.first(Destination::Any), Some(&peer(3)));
}

#[test]
fn the_addresses_are_bounded() {
    let mut routes = Routes::new(vec![peer(1)]);
    routes.record_status(&peer(1), &status(100, 1, 7, 1));
    for id in 1..200 {
        routes.promote(&peer(id));
        routes.record_silence(&peer(id));
    }
    assert_eq!(routes.candidates(Destination::Any).len(), 1 + LEARNED_PEERS_MAX);
    assert_eq!(routes.silent.len(), 1 + LEARNED_PEERS_MAX);
}
