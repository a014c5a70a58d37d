//! Facts for the tests of the checks: three models of Raspberry Pi, and a healthy cluster of three boards.
//! Board `n` is called pi`n`, and has the node id `n << 32` and the address `10.0.0.n`.

use proto::v1::{Member, Role, StatusResponse};

use crate::commands::doctor::facts::{
    ClockFacts, ClusterFacts, Config, Facts, LocalNode, MachineFacts, ServiceFacts, Syncs, WifiInterface,
};
use client::{Survey, find::Seen};

const NOW_S: u64 = 1_797_000_000;
const GIB: u64 = 1 << 30;

fn pi(board: &str, features: &str, page_bytes: u64) -> MachineFacts {
    MachineFacts {
        board: Some(board.into()),
        kernel: Some("aarch64".into()),
        packages: Some("arm64".into()),
        features: features.split(' ').map(str::to_owned).collect(),
        page_bytes,
        clock: ClockFacts { now_s: NOW_S, is_synchronised: Some(true), is_kept: Some(true) },
        throttled: Some(0),
        journal_is_kept: Some(true),
        ..MachineFacts::default()
    }
}

pub fn pi3() -> MachineFacts {
    let wifi = WifiInterface { interface: "wlan0".into(), saves_power: Ok(false) };
    MachineFacts {
        wifi: vec![wifi],
        ..pi("Raspberry Pi 3 Model B Plus Rev 1.3", "fp asimd evtstrm crc32 cpuid", 4_096)
    }
}

pub fn pi4() -> MachineFacts {
    pi("Raspberry Pi 4 Model B Rev 1.4", "fp asimd evtstrm crc32 cpuid", 4_096)
}

pub fn pi5() -> MachineFacts {
    let features =
        "fp asimd evtstrm aes pmull sha1 sha2 crc32 atomics fphp asimdhp cpuid asimdrdm lrcpc dcpop asimddp";
    pi("Raspberry Pi 5 Model B Rev 1.0", features, 16_384)
}

/// The facts about pi1, one of three healthy boards, as root sees them there.
pub fn board(machine: MachineFacts) -> Facts {
    let answers: Vec<_> = (1..=3).map(|n| (format!("10.0.0.{n}").parse().unwrap(), status(n))).collect();
    let node = LocalNode {
        large_files: Vec::new(),
        thumbnail_bytes: 0,
        service: Some(ServiceFacts {
            state: "active".into(),
            detail: "running".into(),
            starts_at_boot: true,
            ..ServiceFacts::default()
        }),
        status_reply: Some(Ok(status(1))),
        config: Some(Ok(Config {
            data_dir: "/var/lib/rusty-kv".into(),
            port: 50051,
            mdns: true,
            mdns_when_closed: true,
            ..Config::default()
        })),
        port_taken: Some(true),
        disk: Some(Ok(Syncs { median_ms: 8, longest_ms: 30 })),
    };

    let cluster = ClusterFacts {
        survey: Ok(Survey { answers, silent: Vec::new() }),
        caveat: None,
        login: None,
        was_named: false,
        has_cameras: None,
        has_receivers: None,
        has_heartbeat: None,
        has_mirrors: None,
        has_viewer_key: None,
        failing_receivers: Vec::new(),
        without_trash: Vec::new(),
        too_wide_credentials: Vec::new(),
        unmatched_mirrors: Vec::new(),
        uncopied_buckets: Vec::new(),
        has_data: false,
        filtered_ports: Vec::new(),
        unsynchronized: Vec::new(),
        alerts: Some(Ok(Default::default())),
    };

    Facts {
        machine: Some(machine),
        node: Some(node),
        cluster,
        discovered: Ok((1..=3).map(discovered).collect()),
    }
}

/// The mDNS announcement of pi`n`.
pub fn discovered(n: u64) -> Seen {
    Seen {
        node_id: n << 32,
        name: format!("pi{n}"),
        cluster_name: "home".into(),
        cluster_id: None,
        state: "formed".into(),
        addresses: vec![format!("10.0.0.{n}").parse().unwrap()],
    }
}

/// The status of pi`n`, which hears from all others; pi2 leads.
pub fn status(n: u64) -> StatusResponse {
    let member = |id: u64| Member {
        node_id: id << 32,
        name: format!("pi{id}"),
        addresses: vec![format!("10.0.0.{id}:50051")],
        voter: true,
        feature_level: Some(rules::floor::LEVEL),
        last_contact_ms: Some(40),
        ..Member::default()
    };

    StatusResponse {
        node_id: n << 32,
        name: format!("pi{n}"),
        version: env!("CARGO_PKG_VERSION").into(),
        cluster_name: "home".into(),
        cluster_id: vec![7; 16].into(),
        role: if n == 2 { Role::Leader } else { Role::Follower }.into(),
        term: 3,
        leader_id: 2 << 32,
        free_bytes: 20 * GIB,
        low_mark_bytes: GIB,
        members: (1..=3).map(member).collect(),
        clock_ms: NOW_S * 1_000,
        port: 50051,
        closed: true,
        feature_level: rules::floor::LEVEL,
        ..StatusResponse::default()
    }
}
