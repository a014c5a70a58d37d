//! The table of incidents, which records when each alert last began and ended.

use replica::{
    Command, Operation,
    state::{self, INCIDENTS_MAX, Incident, IncidentChange},
};
use storage::MemState;

use super::fixture::{entries, run};

fn incident(subject: &str, since_ms: Option<u64>) -> Incident {
    let (alert, message) = ("board-down".into(), "is down".into());
    Incident { alert, subject: subject.into(), node: Some(2), message, since_ms, ended_ms: None }
}

fn begin(subject: &str, since_ms: Option<u64>) -> Operation {
    Operation::Incident(IncidentChange::Begin(incident(subject, since_ms)))
}

fn end(subject: &str, at_ms: u64) -> Operation {
    Operation::Incident(IncidentChange::End { alert: "board-down".into(), subject: subject.into(), at_ms })
}

/// Returns when the subject's incident began and ended, or `None` if the table has no such incident.
fn times(store: &MemState, subject: &str) -> Option<(Option<u64>, Option<u64>)> {
    let incident = state::incidents(store).unwrap().into_iter().find(|known| known.subject == subject);
    incident.map(|known| (known.since_ms, known.ended_ms))
}

#[test]
fn repeated_changes_keep_the_first_times() {
    let store = MemState::new();
    let changes = [end("pi2", 1), begin("pi2", None), begin("pi2", Some(10)), begin("pi2", Some(20))];
    let batch = entries(&store, changes.map(|operation| Command { session: None, operation, origin: None }));
    state::apply(&store, &batch).unwrap();
    assert_eq!(times(&store, "pi2"), Some((Some(10), None)));

    run(&store, end("pi2", 30));
    run(&store, end("pi2", 40));
    assert_eq!(times(&store, "pi2"), Some((Some(10), Some(30))));

    run(&store, begin("pi2", Some(50)));
    assert_eq!(state::incidents(&store).unwrap(), [incident("pi2", Some(50))]);
}

#[test]
fn full_table_evicts_only_ended_incidents() {
    let store = MemState::new();
    for number in 0..INCIDENTS_MAX {
        run(&store, begin(&number.to_string(), Some(1)));
    }
    run(&store, begin("new", Some(2)));
    assert_eq!(times(&store, "new"), None);

    run(&store, end("7", 9));
    run(&store, end("8", 5));
    run(&store, begin("new", Some(2)));
    assert_eq!((times(&store, "new"), times(&store, "8")), (Some((Some(2), None)), None));
    assert_eq!(times(&store, "7"), Some((Some(1), Some(9))));
}

#[test]
fn oversized_incident_is_ignored() {
    let store = MemState::new();
    run(&store, begin(&"n".repeat(4_096), Some(1)));
    assert_eq!(state::incidents(&store).unwrap(), []);
}
