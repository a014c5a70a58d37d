//! Unary calls without a session at random nodes are linearizable, under kills and partitions.
//!
//! A write that is reported as "not executed" is left out of the history, so the checker notices if it took
//! effect after all.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use e2e::{Cluster, Failure, Kv, Noise, eventually, on_lan};
use linearizability::{Action, Call, History, STEPS_MAX, Verdict, check};
use proto::v1::{self, Outcome, Reason};
use tokio::{task::JoinSet, time::sleep};
use tonic::Request;

use super::partitions::{Cut, cut_off};

const CLIENTS: u64 = 9;
const KEYS: u64 = 4;
const FAULT_TIME: Duration = Duration::from_secs(6);
/// The timeouts of calls: one shorter and one longer than an election.
const TIMEOUTS: [Duration; 2] = [Duration::from_millis(600), Duration::from_secs(10)];

struct Run {
    start: Instant,
    nodes: Vec<Kv>,
    /// Each fault has keys of its own, which keeps their histories short.
    first_key: AtomicU64,
    next_value: AtomicU64,
    writes_at: [AtomicU64; 3],
    is_over: AtomicBool,
}

#[test]
#[ignore = "end-to-end"]
fn linearizable_at_any_node() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-plain", &lan.boards);
        cluster.close(3).await;

        let run = Arc::new(Run {
            start: Instant::now(),
            nodes: (0..3).map(|index| cluster.kv(index)).collect(),
            first_key: 0.into(),
            next_value: 1.into(),
            writes_at: Default::default(),
            is_over: false.into(),
        });
        for node in &run.nodes {
            eventually(60, "each node takes writes", || node.set(b"first", "1"), Result::is_ok)
                .await
                .unwrap();
        }

        let clients = JoinSet::from_iter((0..CLIENTS).map(|number| run.clone().client(number)));
        for cut in [None, Some(Cut::BothWays), Some(Cut::Mute), Some(Cut::Deaf)] {
            for after_leader in [0, 0, 1] {
                let victim = (cluster.settled().await + after_leader) % 3;
                run.first_key.fetch_add(KEYS, Ordering::Relaxed);
                match cut {
                    Some(cut) => cut_off(&lan, &cluster, victim, cut),
                    None => cluster.nodes[victim].kill(),
                }
                sleep(FAULT_TIME).await;
                match cut {
                    Some(_) => lan.heal(),
                    None => cluster.nodes[victim].start(),
                }
                run.wait_for_writes_at_each_node().await;
            }
        }

        run.is_over.store(true, Ordering::Relaxed);
        let mut history = History::new();
        clients.join_all().await.into_iter().for_each(|seen| history.merge(seen));
        println!("{:?} writes, acknowledged by each node: {:?}", run.next_value, run.writes_at);
        let verdict = check(&history, STEPS_MAX);
        assert!(matches!(verdict, Verdict::Ok), "{verdict:?}");
        cluster.converged().await;
        cluster.assert_no_panics();
    });
}

impl Run {
    async fn wait_for_writes_at_each_node(&self) {
        for writes in &self.writes_at {
            let count = async || writes.load(Ordering::Relaxed);
            let before = count().await;
            eventually(90, "the node takes writes", count, |now| *now > before + 10).await;
        }
    }

    async fn client(self: Arc<Self>, number: u64) -> History {
        let mut history = History::new();
        for random in Noise::new(number, 1 << 20).into_bytes().chunks(4).cycle() {
            if self.is_over.load(Ordering::Relaxed) {
                break;
            }

            let node = usize::from(random[0]) % 3;
            let key = self.first_key.load(Ordering::Relaxed) + u64::from(random[1]) % KEYS;
            let action = match random[2] % 8 {
                0 => Action::Delete { existed: None },
                1..4 => Action::Write { value: self.next_value.fetch_add(1, Ordering::Relaxed) },
                _ => Action::Read { found: None },
            };

            let call = Call::new(number, key, action, self.now());
            match self.send(node, key, action, TIMEOUTS[usize::from(random[3] % 4 == 0)]).await {
                Ok(action) => history.done(call, action, self.now()),
                Err(_) if matches!(action, Action::Read { .. }) => {}
                Err(failure) if failure.outcome == Outcome::Unknown => history.unknown(call),
                Err(failure) => assert_ne!(failure.reason, Reason::Malformed),
            }
            sleep(Duration::from_millis(30)).await;
        }
        history
    }

    /// Makes the call at `node`, and returns the action with its result filled in.
    async fn send(
        &self,
        node: usize,
        key: u64,
        action: Action,
        timeout: Duration,
    ) -> Result<Action, Failure> {
        let mut kv = self.nodes[node].service();
        let key = key.to_string().into();
        match action {
            Action::Write { value } => {
                let request = v1::SetRequest { key, value: value.to_string().into(), ..Default::default() };
                kv.set(within(request, timeout)).await?;
                self.writes_at[node].fetch_add(1, Ordering::Relaxed);
                Ok(action)
            }
            Action::Delete { .. } => {
                let response =
                    kv.delete(within(v1::DeleteRequest { key, ..Default::default() }, timeout)).await?;
                Ok(Action::Delete { existed: Some(response.get_ref().result() == v1::WriteResult::Done) })
            }
            _ => {
                let response = kv.get(within(v1::GetRequest { key }, timeout)).await?.into_inner();
                Ok(Action::Read { found: String::from_utf8_lossy(&response.value).parse().ok() })
            }
        }
    }

    fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }
}

fn within<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request
}
