//! Records when logins and access keys were last used, and lists the logins of earlier versions at their first use.
//!
//! A request only records its use in memory, so it neither waits for the log nor needs a quorum. Each node forwards
//! these uses to the leader, which appends at most one entry for each credential and day (UTC). Only the leader's
//! clock counts, so boards that disagree about the date cause no further writes.

use std::{sync::Arc, time::Duration};

use replica::{
    Command, Operation, WallTime,
    state::{self, Credential, ObjectOutcome, Outcome, UsedCredential},
};
use storage::StateStore;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Error, Node, clock,
    data::objects,
    engine::requests::{self, blocking, member, read_barrier, read_state},
};

const DAY_MS: u64 = 86_400_000;
/// The pause between two rounds. A busy credential costs only one lookup in this time.
const PAUSE: Duration = Duration::from_secs(1);
/// An open connection counts as a use this often: a watch or a stream of calls may last for weeks.
const CONNECTED_PERIOD: Duration = Duration::from_secs(600);

/// Reports the uses that requests have recorded in memory to the leader. Runs as long as the node.
pub async fn record_uses(node: Arc<Node>) {
    let mut connections_checked_at = Instant::now();
    loop {
        let _idle = timeout(CONNECTED_PERIOD, node.uses.wake.notified()).await;
        if connections_checked_at.elapsed() >= CONNECTED_PERIOD {
            connections_checked_at = Instant::now();
            record_connected(&node).await;
        }

        // After a failure, that use and all remaining ones are put back for the next round.
        let mut has_failed = false;
        for used in node.uses.take() {
            has_failed = has_failed || report(&node, &used).await.is_err();
            if has_failed {
                node.uses.record(used);
            }
        }

        sleep(PAUSE).await;
    }
}

/// Records a use of each login that has an open connection to this node.
async fn record_connected(node: &Node) {
    let ids = node.revocations.connected();
    let logins = read_state(node, move |state| ids.into_iter().map(|id| state::login(state, id)).collect());
    let logins: Vec<Option<state::Login>> = logins.await.unwrap_or_default();
    logins.into_iter().flatten().for_each(|login| node.uses.record(UsedCredential::Login(login)));
}

/// Passes a use on to the leader, unless this node's state shows that no entry is due.
async fn report(node: &Arc<Node>, used: &UsedCredential) -> Result<(), Error> {
    // Claim certainty, so that an earlier date also goes to the leader, whose clock may be better.
    let at = WallTime { is_certain: true, ..clock::now() };
    let credential = used.credential();
    if !read_state(node, move |state| is_due(state, &credential, at)).await? {
        return Ok(());
    }

    if member(node)?.engine.status().leader == Some(node.id) {
        append(node, used.clone()).await.map(drop)
    } else {
        objects::write(node, Operation::Used { used: used.clone(), at }, None).await.map(drop)
    }
}

/// Writes a use if it is the first of the day. This node must be the leader. Repeating it has no effect, so it needs
/// no session.
pub(crate) async fn append(node: &Arc<Node>, used: UsedCredential) -> Result<Outcome, Error> {
    let _guard = node.uses.appending.lock().await;
    read_barrier(node).await?;

    let state = node.state.get();
    let credential = used.credential();
    let at = clock::now();
    if !blocking(move || is_due(&*state, &credential, at)).await? {
        return Ok(Outcome::Object(ObjectOutcome::Unchanged));
    }

    requests::write(
        node,
        Command { session: None, operation: Operation::Used { used, at }, origin: None },
        None,
    )
    .await
}

/// Whether a use needs a log entry: it is the first of the day, or its login is not listed yet. Returns false
/// if apply would ignore the use, because the same entry would then follow every request.
fn is_due(state: &dyn StateStore, credential: &Credential, now: WallTime) -> Result<bool, replica::Error> {
    let exists = match credential {
        Credential::AccessKey(id) => state::access_key(state, id)?.is_some(),
        Credential::Login(id) => match state::login(state, *id)? {
            Some(login) if login.revoked.is_some() => false,
            Some(_) if state::is_listed(state, *id)? => true,
            Some(_) => return Ok(true),
            None => return has_room_for_login(state),
        },
    };
    Ok(exists && state::last_use(state, credential)?.is_none_or(|last| is_another_day(last, now)))
}

fn has_room_for_login(state: &dyn StateStore) -> Result<bool, replica::Error> {
    let Some(trust) = state::trust(state)? else { return Ok(false) };
    let current = state::logins(state)?.iter().filter(|login| login.is_current(&trust)).count();
    Ok(current < state::LOGIN_RECORDS_MAX)
}

/// Whether `now` is on another day (UTC) than `last`. An earlier day counts only if the clock is
/// synchronized.
fn is_another_day(last: WallTime, now: WallTime) -> bool {
    let last_day = last.ms / DAY_MS;
    let today = now.ms / DAY_MS;
    today > last_day || (today < last_day && now.is_certain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_use_a_day_is_written() {
        let at = |ms, is_certain| WallTime { ms, is_certain };
        let last = at(100 * DAY_MS, true);
        assert!(!is_another_day(last, at(101 * DAY_MS - 1, true)));
        assert!(is_another_day(last, at(101 * DAY_MS, false)));
        assert!(!is_another_day(last, at(5, false)), "a board that has booted in 1970");
        assert!(is_another_day(at(9_000 * DAY_MS, false), last), "a wrong date is corrected");
    }
}
