//! The table of all metrics: each one's name, meaning and source.

use std::{fmt, sync::Arc, time::Duration};

use replica::state::BucketUsage;

use super::written;
use crate::{
    Node, VERSION,
    engine::{EngineStatus, PeerStatus},
    monitoring::counters::durations::{DurationHistogram, HistogramTotals},
};

/// A metric: all samples of one name.
#[derive(Debug)]
pub struct Family {
    pub name: &'static str,
    pub kind: Kind,
    pub labels: &'static [&'static str],
    /// One line of explanation for people who write queries.
    pub help: &'static str,
    /// Reads the current samples. A family without samples is left out of the response.
    pub(super) read: fn(&MetricsSnapshot) -> Vec<Sample>,
}

/// The Prometheus type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Gauge,
    /// Counted since the start of the process.
    Counter,
    /// A distribution of durations, in seconds.
    Histogram,
}

impl fmt::Display for Kind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Kind::Gauge => "gauge",
            Kind::Counter => "counter",
            Kind::Histogram => "histogram",
        })
    }
}

/// The value of a metric for one combination of labels.
pub struct Sample {
    /// The values of the labels, in the order of the family's label names.
    pub labels: Vec<String>,
    pub value: Value,
}

pub enum Value {
    Number(u64),
    Histogram(HistogramTotals),
}

/// The source of one scrape: the node, and its engine's status, which is read once for all families.
pub struct MetricsSnapshot<'a> {
    node: &'a Node,
    /// `None` if the node belongs to no cluster.
    status: Option<Arc<EngineStatus>>,
}

/// All metrics, in the order in which they are served.
pub static FAMILIES: [Family; 42] = [
    Family {
        name: "rusty_kv_build_info",
        kind: Kind::Gauge,
        labels: &["version"],
        help: "Always 1; the label says which version runs.",
        read: |_| vec![labelled([VERSION], 1)],
    },
    Family {
        name: "rusty_kv_member",
        kind: Kind::Gauge,
        labels: &[],
        help: "1 if the node belongs to a cluster, 0 while it waits to form or to enter one.",
        read: |snapshot| unlabelled(snapshot.status.is_some()),
    },
    Family {
        name: "rusty_kv_alert",
        kind: Kind::Gauge,
        labels: &["alert", "subject", "severity"],
        help: "1 for each current alert. Cameras are not named: their subject is empty, and the value is \
               their number.",
        read: |snapshot| {
            snapshot.node.alerts.gauges().into_iter().map(|(labels, count)| labelled(labels, count)).collect()
        },
    },
    Family {
        name: "rusty_kv_has_leader",
        kind: Kind::Gauge,
        labels: &[],
        help: "1 if the node knows who leads; without a leader nothing is read or written.",
        read: |snapshot| snapshot.member(|status| status.leader.is_some().into()),
    },
    Family {
        name: "rusty_kv_is_leader",
        kind: Kind::Gauge,
        labels: &[],
        help: "1 if the node leads.",
        read: |snapshot| snapshot.member(|status| (status.leader == Some(status.id)).into()),
    },
    Family {
        name: "rusty_kv_leader_changes_total",
        kind: Kind::Counter,
        labels: &[],
        help: "Leader changes seen by this node.",
        read: |snapshot| unlabelled(snapshot.node.counts.leader_changes.get()),
    },
    Family {
        name: "rusty_kv_term",
        kind: Kind::Gauge,
        labels: &[],
        help: "The Raft term; it increases with each election.",
        read: |snapshot| snapshot.member(|status| status.term.0),
    },
    Family {
        name: "rusty_kv_voters",
        kind: Kind::Gauge,
        labels: &[],
        help: "Voting members; more than half of them must be up.",
        read: |snapshot| snapshot.member(|status| status.membership.voters.len() as u64),
    },
    Family {
        name: "rusty_kv_last_index",
        kind: Kind::Gauge,
        labels: &[],
        help: "The last entry in this node's log.",
        read: |snapshot| snapshot.member(|status| status.last.index),
    },
    Family {
        name: "rusty_kv_commit_index",
        kind: Kind::Gauge,
        labels: &[],
        help: "The last entry known here to be on the disks of a majority.",
        read: |snapshot| snapshot.member(|status| status.commit),
    },
    Family {
        name: "rusty_kv_applied_index",
        kind: Kind::Gauge,
        labels: &[],
        help: "The last entry that this node's state includes.",
        read: |snapshot| snapshot.member(|status| status.applied),
    },
    Family {
        name: "rusty_kv_proposals_pending",
        kind: Kind::Gauge,
        labels: &[],
        help: "Writes that this node took as leader and that wait for their commit.",
        read: |snapshot| snapshot.member(|status| status.proposals as u64),
    },
    Family {
        name: "rusty_kv_proposals_failed_total",
        kind: Kind::Counter,
        labels: &["outcome"],
        help: "Write requests that were not executed, or whose outcome is unknown; those sent on to the \
               leader do not count.",
        read: |snapshot| {
            let counts = &snapshot.node.counts;
            vec![
                labelled(["not_executed"], counts.writes_not_executed.get()),
                labelled(["unknown"], counts.writes_unknown.get()),
            ]
        },
    },
    Family {
        name: "rusty_kv_request_duration_seconds",
        kind: Kind::Histogram,
        labels: &["request"],
        help: "Requests carried out by this node, from their arrival to their answer: read, write, and \
               upload with the time that its bytes took to arrive.",
        read: |snapshot| {
            let counts = &snapshot.node.counts;
            vec![
                durations(["read"], &counts.reads),
                durations(["write"], &counts.writes),
                durations(["upload"], &counts.uploads),
            ]
        },
    },
    Family {
        name: "rusty_kv_log_sync_duration_seconds",
        kind: Kind::Histogram,
        labels: &[],
        help: "How long the disk took to write entries of the log and to sync them (fsync); every write \
               waits for it on a majority of the nodes.",
        read: |snapshot| vec![durations([], &snapshot.node.counts.log_syncs)],
    },
    Family {
        name: "rusty_kv_peer_lag_entries",
        kind: Kind::Gauge,
        labels: &["peer", "name"],
        help: "Reported by the leader: entries that a member's disk lacks.",
        read: |snapshot| snapshot.peers(|status, peer| Some(status.last.index.saturating_sub(peer.durable?))),
    },
    Family {
        name: "rusty_kv_peer_silent_seconds",
        kind: Kind::Gauge,
        labels: &["peer", "name"],
        help: "Reported by the leader: time since a member was last both heard and reached.",
        read: |snapshot| snapshot.peers(|_, peer| Some(snapshot.since_contact(peer).as_secs())),
    },
    Family {
        name: "rusty_kv_peer_suspect",
        kind: Kind::Gauge,
        labels: &["peer", "name"],
        help: "Reported by the leader: 1 if a member's disk has lost what it had acknowledged, so that it is not \
               counted any more.",
        read: |snapshot| snapshot.peers(|_, peer| Some(peer.forgot.into())),
    },
    Family {
        name: "rusty_kv_states_differ",
        kind: Kind::Gauge,
        labels: &[],
        help: "1 if the members' data differ and no majority agrees on what is right.",
        read: |snapshot| unlabelled(!snapshot.node.alarm().is_empty()),
    },
    Family {
        name: "rusty_kv_disk_written_bytes_total",
        kind: Kind::Counter,
        labels: &["purpose"],
        help: "Bytes written to the disk: log (Raft entries), state (the database, including compactions), \
               blobs (large values).",
        read: |snapshot| {
            // The names that the engine and RocksDB give their threads.
            let threads =
                [("log", written::by_threads("persist")), ("state", written::by_threads("rocksdb:"))];
            let counted =
                threads.into_iter().chain([("blobs", Some(snapshot.node.blobs.files.written_bytes()))]);
            counted.filter_map(|(purpose, bytes)| Some(labelled([purpose], bytes?))).collect()
        },
    },
    Family {
        name: "rusty_kv_disk_free_bytes",
        kind: Kind::Gauge,
        labels: &[],
        help: "Free space on the file system of the data directory.",
        read: |snapshot| unlabelled(snapshot.node.disk.space.borrow().free_bytes),
    },
    Family {
        name: "rusty_kv_disk_low_mark_bytes",
        kind: Kind::Gauge,
        labels: &[],
        help: "Free space below which the node takes no new data.",
        read: |snapshot| unlabelled(snapshot.node.disk.space.borrow().low_mark_bytes),
    },
    Family {
        name: "rusty_kv_disk_full_seconds",
        kind: Kind::Gauge,
        labels: &[],
        help: "Time until the free space reaches the low mark, at the rate of the last hours. Absent while \
               that is unknown or years away.",
        read: |snapshot| snapshot.node.disk.full_in_s().into_iter().flat_map(unlabelled).collect(),
    },
    Family {
        name: "rusty_kv_log_bytes",
        kind: Kind::Gauge,
        labels: &[],
        help: "Disk space used by the log; some of it is kept for boards that were off.",
        read: |snapshot| unlabelled(snapshot.node.disk.log_bytes()),
    },
    Family {
        name: "rusty_kv_blobs_missing",
        kind: Kind::Gauge,
        labels: &[],
        help: "Large values that this node lacks and fetches from others.",
        read: |snapshot| unlabelled(snapshot.node.blobs.missing()),
    },
    Family {
        name: "rusty_kv_blobs_lost",
        kind: Kind::Gauge,
        labels: &[],
        help: "Large values that this node lacks and no voter has.",
        read: |snapshot| unlabelled(snapshot.node.blobs.lost().len() as u64),
    },
    Family {
        name: "rusty_kv_blobs_repaired_total",
        kind: Kind::Counter,
        labels: &[],
        help: "Large values fetched from another node because they were missing or damaged here.",
        read: |snapshot| unlabelled(snapshot.node.counts.blobs_repaired.get()),
    },
    Family {
        name: "rusty_kv_blobs_verified_total",
        kind: Kind::Counter,
        labels: &[],
        help: "Large values that were read again from this node's disk, and were intact.",
        read: |snapshot| unlabelled(snapshot.node.counts.blobs_verified.get()),
    },
    Family {
        name: "rusty_kv_blobs_damaged_total",
        kind: Kind::Counter,
        labels: &[],
        help: "Large values whose copies on this node's disk were found damaged.",
        read: |snapshot| unlabelled(snapshot.node.blobs.damaged()),
    },
    Family {
        name: "rusty_kv_values_damaged",
        kind: Kind::Gauge,
        labels: &[],
        help: "Values in this node's database that are damaged and not repaired yet.",
        read: |snapshot| unlabelled(snapshot.node.damage.values()),
    },
    Family {
        name: "rusty_kv_values_repaired_total",
        kind: Kind::Counter,
        labels: &[],
        help: "Damaged values in this node's database that were replaced by another node's copy.",
        read: |snapshot| unlabelled(snapshot.node.damage.repaired.get()),
    },
    Family {
        name: "rusty_kv_watchers",
        kind: Kind::Gauge,
        labels: &[],
        help: "Clients that watch keys at this node.",
        read: |snapshot| unlabelled(snapshot.node.changes.watchers() as u64),
    },
    Family {
        name: "rusty_kv_watches_too_old_total",
        kind: Kind::Counter,
        labels: &[],
        help: "Watches that ended or did not begin here because the node no longer knew all changes that they \
               needed: the client was slow, or had been away.",
        read: |snapshot| unlabelled(snapshot.node.counts.watches_too_old.get()),
    },
    Family {
        name: "rusty_kv_bucket_values",
        kind: Kind::Gauge,
        labels: &["bucket"],
        help: "Values in a bucket with rules.",
        read: |snapshot| snapshot.buckets(|usage| usage.values),
    },
    Family {
        name: "rusty_kv_bucket_bytes",
        kind: Kind::Gauge,
        labels: &["bucket"],
        help: "The total size of the values in a bucket with rules.",
        read: |snapshot| snapshot.buckets(|usage| usage.bytes),
    },
    Family {
        name: "rusty_kv_bucket_deleted_values_total",
        kind: Kind::Counter,
        labels: &["bucket"],
        help: "Values that the rules of a bucket have deleted since it got them. All nodes report the same.",
        read: |snapshot| snapshot.buckets(|usage| usage.retired_values),
    },
    Family {
        name: "rusty_kv_bucket_deleted_bytes_total",
        kind: Kind::Counter,
        labels: &["bucket"],
        help: "The total size of the values that the rules of a bucket have deleted since it got them.",
        read: |snapshot| snapshot.buckets(|usage| usage.retired_bytes),
    },
    Family {
        name: "rusty_kv_backup_age_seconds",
        kind: Kind::Gauge,
        labels: &[],
        help: "Time since the last backup of all keys was complete. Absent if there was none yet.",
        read: |snapshot| snapshot.node.last_backup.age_s().into_iter().flat_map(unlabelled).collect(),
    },
    Family {
        name: "rusty_kv_mirror_behind_seconds",
        kind: Kind::Gauge,
        labels: &["mirror"],
        help: "For how long the oldest file that a mirror has not recorded as sent has waited. It records at most \
               once a minute.",
        read: |snapshot| snapshot.mirrors(|status| status.behind_s(crate::clock::now())),
    },
    Family {
        name: "rusty_kv_mirror_missed_files_total",
        kind: Kind::Counter,
        labels: &["mirror"],
        help: "Files that the rules of a bucket have deleted before its mirror recorded them as sent.",
        read: |snapshot| snapshot.mirrors(|status| status.mirror.missed),
    },
    Family {
        name: "rusty_kv_certificate_left_seconds",
        kind: Kind::Gauge,
        labels: &[],
        help: "In a closed cluster: time until this node's certificate ends, by the cluster's own clock. It \
               is renewed when a third is left.",
        read: |snapshot| snapshot.node.tls.certificate_left_s().into_iter().flat_map(unlabelled).collect(),
    },
    Family {
        name: "rusty_kv_callers_refused_total",
        kind: Kind::Counter,
        labels: &[],
        help: "In a closed cluster: callers that failed authentication.",
        read: |snapshot| unlabelled(snapshot.node.tls.refused_count()),
    },
];

impl MetricsSnapshot<'_> {
    pub fn at(node: &Node) -> MetricsSnapshot<'_> {
        MetricsSnapshot { node, status: node.member().map(|member| member.engine.status()) }
    }

    /// One sample from the engine's status; none if the node belongs to no cluster.
    fn member(&self, read: impl Fn(&EngineStatus) -> u64) -> Vec<Sample> {
        self.status.iter().flat_map(|status| unlabelled(read(status))).collect()
    }

    /// One sample for each peer; none unless this node leads.
    fn peers(&self, read: impl Fn(&EngineStatus, &PeerStatus) -> Option<u64>) -> Vec<Sample> {
        let Some(status) = &self.status else { return Vec::new() };
        let sample = |peer: &PeerStatus| {
            let name = self.node.book.nodes.name_of(peer.id).unwrap_or_default();
            Some(labelled([peer.id.to_string(), name], read(status, peer)?))
        };
        status.peers.iter().filter_map(sample).collect()
    }

    /// One sample for each bucket with rules.
    fn buckets(&self, read: impl Fn(&BucketUsage) -> u64) -> Vec<Sample> {
        let buckets = self.node.counts.buckets().into_iter();
        buckets.filter_map(|bucket| Some(labelled([bucket.name], read(&bucket.usage?)))).collect()
    }

    /// One sample for each mirror.
    fn mirrors(&self, read: impl Fn(&replica::state::MirrorStatus) -> u64) -> Vec<Sample> {
        let mirrors = self.node.alerts().mirrors();
        mirrors.iter().map(|status| labelled([&status.mirror.settings.name], read(status))).collect()
    }

    /// Returns the time since the last contact with a peer, or since this process started if there was none.
    fn since_contact(&self, peer: &PeerStatus) -> Duration {
        self.node.since_two_way_contact(peer.id).unwrap_or_else(|| self.node.started.elapsed())
    }
}

fn unlabelled(value: impl Into<u64>) -> Vec<Sample> {
    vec![Sample { labels: Vec::new(), value: Value::Number(value.into()) }]
}

fn labelled<const N: usize>(labels: [impl Into<String>; N], value: u64) -> Sample {
    Sample { labels: labels.map(Into::into).into(), value: Value::Number(value) }
}

fn durations<const N: usize>(labels: [&str; N], durations: &DurationHistogram) -> Sample {
    Sample { labels: labels.map(Into::into).into(), value: Value::Histogram(durations.totals()) }
}
