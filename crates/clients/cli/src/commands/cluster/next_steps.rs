//! Tells the user what is left to do after `cluster join`: set up the services that the cluster uses but
//! cannot install on a new card, replace the old card's node, or add a third board.
//!
//! The board has joined by now, so nothing here makes the command fail.

use std::fs;
use std::path::Path;
use std::time::Duration;

use client::view::{ClusterView, Intent, Standing};
use client::{Client, Error, Kind, Options, Targets, admission};
use rules::board::backup_timer_ms;
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{membership::future_role, survey::POLL_INTERVAL},
    terminal::{console::Console, text::clean},
};

/// How long to keep asking the cluster before giving up.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// The time limit for one request. The node of an old card never responds, so a survey may take all of it.
const REQUEST_TIME: Duration = Duration::from_secs(2);

// These paths are relative to the card's root directory.
const KEEPALIVED: &str = "usr/sbin/keepalived";
const ENABLED_SERVICES: &str = "etc/systemd/system/multi-user.target.wants";

/// The facts about the cluster from which the remaining steps follow.
#[derive(Default)]
struct ClusterFacts {
    /// The number of voters, including the learners that are about to be promoted.
    voters: usize,
    has_shared_address: bool,
    has_backup: bool,
    mirrors: Vec<String>,
    /// Why the mirrors could not be listed.
    mirrors_error: Option<Error>,
    /// For each new card that waits to replace its old one, how to do that now.
    replacements: Vec<String>,
}

/// Prints the remaining steps for this board, whose node listens on `socket`.
pub async fn report(socket: &Path, console: &Console) {
    if !console.shows_messages() {
        return;
    }

    let asking = async {
        loop {
            // The node may not have heard from the leader yet.
            match fetch_cluster_facts(socket).await {
                Some(cluster) => return cluster,
                None => sleep(POLL_INTERVAL).await,
            }
        }
    };

    match timeout(TIME_LIMIT, asking).await {
        Ok(cluster) => steps(&cluster, Path::new("/")).iter().for_each(|step| console.message(step)),
        Err(_) => console.message("to see what this board still lacks, run this command again later"),
    }
}

/// Logs in through the local node, and asks the cluster. Returns `None` if that fails or no leader answers.
async fn fetch_cluster_facts(socket: &Path) -> Option<ClusterFacts> {
    let login = admission::log_in_locally(socket, REQUEST_TIME).await.ok()?;
    let targets = Targets::Given(login.peers.clone());
    let options =
        Options { login: Some(login), remember: false, timeout: REQUEST_TIME, ..Options::default() };
    let client = Client::connect(targets, options).await.ok()?;

    let view = ClusterView::of(&client.survey(REQUEST_TIME).await);
    let leader = view.leader()?.status.as_ref()?;
    let promoted = Standing::Learner(Intent::Promote);
    let mut endpoints = view.members.iter().filter_map(|member| member.status.as_ref()?.shared.as_ref());
    let (mirrors, mirrors_error) = match client.list_mirrors().await {
        Ok(mirrors) => (mirrors, None),
        Err(error) => (Vec::new(), Some(error)),
    };

    Some(ClusterFacts {
        voters: view.members.iter().filter(|member| member.voter || member.standing == promoted).count(),
        has_shared_address: endpoints.any(|shared| !shared.address.is_empty()),
        has_backup: leader.backup_age_s.is_some(),
        mirrors: mirrors.into_iter().filter_map(|mirror| Some(clean(&mirror.settings?.name))).collect(),
        mirrors_error,
        replacements: replacements(&view),
    })
}

fn replacements(view: &ClusterView) -> Vec<String> {
    let waiting = view
        .members
        .iter()
        .filter(|member| member.standing == Standing::Learner(Intent::Stay) && !member.is_silent());
    waiting
        .filter_map(|member| Some(format!("{} {}", clean(&member.label), future_role(member, view)?)))
        .collect()
}

/// Returns one message for each remaining step. `root` is the root directory of the card.
fn steps(cluster: &ClusterFacts, root: &Path) -> Vec<String> {
    let mut steps = cluster.replacements.clone();
    if cluster.has_shared_address && !root.join(KEEPALIVED).exists() {
        steps.push("this board cannot take the cameras over yet: `sudo apt install keepalived`".into());
    }

    // A rejected request would only be rejected again.
    if cluster.mirrors_error.as_ref().is_some_and(|error| error.kind != Kind::Rejected) {
        steps.push("to see which mirrors this board still lacks, run this command again".into());
    }
    for name in &cluster.mirrors {
        if !has_unit(&root.join(ENABLED_SERVICES), &format!("rusty-kv-mirror@{name}.service")) {
            steps.push(format!(
                "this board does not run the mirror {name}. To run it, install rclone, copy /etc/rusty-kv/mirror \
                 from another board, and run `sudo systemctl enable --now rusty-kv-mirror@{name}`"
            ));
        }
    }

    if cluster.has_backup && backup_timer_ms(root).is_none() {
        steps.push(
            "this board makes no nightly backup. If its old card did, mount the backup disk again, and run `sudo \
             systemctl enable --now \"$(systemd-escape --path --template=rusty-kv-backup@.timer DIR)\"`"
                .into(),
        );
    }

    if cluster.voters == 2 {
        steps.push("two voters stop more often than one, because each needs the other; add a third".into());
    }

    steps
}

/// Returns whether `dir` has a systemd unit whose name begins with `prefix`; false if `dir` cannot be read.
fn has_unit(dir: &Path, prefix: &str) -> bool {
    let mut units = fs::read_dir(dir).into_iter().flatten().flatten();
    units.any(|unit| unit.file_name().to_string_lossy().starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use rules::board::ENABLED_TIMERS;

    use super::*;

    #[test]
    fn steps_go_away_as_they_are_done() {
        let card = tempfile::tempdir().unwrap();
        let mirrors = vec!["offsite".into(), "off".into()];
        let cluster = ClusterFacts {
            voters: 3,
            has_shared_address: true,
            has_backup: true,
            mirrors,
            ..ClusterFacts::default()
        };

        for (step, file) in [
            ("install keepalived", KEEPALIVED.to_owned()),
            ("mirror offsite.", format!("{ENABLED_SERVICES}/rusty-kv-mirror@offsite.service")),
            ("mirror off.", format!("{ENABLED_SERVICES}/rusty-kv-mirror@off.service")),
            ("nightly backup", format!("{ENABLED_TIMERS}/rusty-kv-backup@mnt-usb.timer")),
        ] {
            assert!(steps(&cluster, card.path())[0].contains(step), "{step}");
            let file = card.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        assert_eq!(steps(&cluster, card.path()), [""; 0]);
    }

    #[test]
    fn a_timeout_does_not_mean_that_there_are_no_mirrors() {
        let steps_after = |kind| {
            let mirrors_error = Some(Error::new(kind, "", ""));
            steps(&ClusterFacts { mirrors_error, ..ClusterFacts::default() }, Path::new("/")).concat()
        };
        assert!(steps_after(Kind::NotExecuted).contains("which mirrors"));
        assert_eq!(steps_after(Kind::Rejected), "");
    }

    #[test]
    fn new_card_learns_how_to_replace_its_old_one() {
        use proto::v1::{LearnerIntent, Member, MemberKind, Role, StatusResponse};
        let member = |number: u64, name: &str, kind: MemberKind| Member {
            node_id: number << 32,
            name: name.into(),
            voter: kind == MemberKind::Voter,
            kind: kind.into(),
            intent: LearnerIntent::Stay.into(),
            ..Member::default()
        };
        let members = [
            member(1, "pi1", MemberKind::Voter),
            member(2, "pi2", MemberKind::Voter),
            member(3, "pi2", MemberKind::Learner),
        ];
        let answers = [(&members[0], Role::Leader), (&members[2], Role::Follower)].map(|(own, role)| {
            let status = StatusResponse {
                node_id: own.node_id,
                name: own.name.clone(),
                cluster_id: vec![1; 16].into(),
                role: role.into(),
                leader_id: members[0].node_id,
                members: members.to_vec(),
                ..StatusResponse::default()
            };
            (own.name.parse().unwrap(), status)
        });

        let view = ClusterView::of(&client::Survey { answers: answers.into(), silent: Vec::new() });
        let cluster = ClusterFacts { replacements: replacements(&view), ..ClusterFacts::default() };
        let printed = steps(&cluster, Path::new("/")).concat();
        assert!(printed.ends_with("rusty-kv member replace 00000002 00000003"), "{printed}");
    }

    #[test]
    fn a_new_cluster_lacks_only_its_third_voter() {
        let card = tempfile::tempdir().unwrap();
        for voters in 1..=7 {
            let cluster = ClusterFacts { voters, ..ClusterFacts::default() };
            assert_eq!(steps(&cluster, card.path()).len(), usize::from(voters == 2));
        }
    }
}
