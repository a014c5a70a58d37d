//! `member add`, `promote`, `replace`, `remove`: each makes one membership change. `list` shows the members.
//!
//! - If the requested state already holds, the command says so and succeeds, so that scripts can repeat it.
//!   This does not apply to a name that no node has: a node that is gone is recognised only by its full id.
//! - A change is accepted first and completed later. Each command waits for the completion, except with
//!   `--no-wait`. After the deadline the change still continues, so its outcome is unknown.

mod args;
mod json;
pub mod list;

use std::time::Duration;

use tokio::time::{Instant, sleep};

pub use self::args::Member;
use self::args::{AddMember, PromoteMember, RemoveMember, ReplaceMember, WaitOptions};
use crate::{
    cluster::{
        connect::connect,
        membership::{CatchUp, ChangeProgress, MembershipGoal, small_disk_advice},
        survey::{POLL_INTERVAL, time_until, wait_for_leader},
    },
    input::settings::Settings,
    json_output,
    operands::node_name::{self, NodeCandidate, find_node, report_unknown_node},
    process::exit::{Exit, rejected},
    terminal::{console::Console, program::program, prompt::confirm, spinner::Spinner},
};
use client::{
    Change, Client, Error, Kind, Stage,
    view::{ClusterView, Intent, Standing},
};
use proto::v1::Reason;

/// Without `--timeout`, how long a command waits after the new member has last advanced.
const DEFAULT_TIMEOUT: Duration = Duration::from_mins(5);
/// The time within which an accepted change must show in the list of members, which may be slightly stale.
const VISIBLE_WITHIN: Duration = Duration::from_secs(5);
/// How long a learner's disk may seem too small before the command gives up. One report is not enough,
/// because the space on both boards varies a little.
const UNFIT_TIME: Duration = Duration::from_secs(15);
/// The fewest voters with which a cluster survives the loss of one.
const SAFE_VOTERS: usize = 3;

pub async fn run(command: Member, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Member::List => list::list(settings, console).await,
        Member::Add(args) => add(args, settings, console).await,
        Member::Promote(args) => promote(args, settings, console).await,
        Member::Replace(args) => replace(args, settings, console).await,
        Member::Remove(args) => remove(args, settings, console).await,
    }
}

async fn add(args: AddMember, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let operation = MembershipChange::begin("add", settings, console, args.waiting).await?;
    let candidates = operation.all_nodes();
    let Some(node) = find_node(&args.node, &candidates)? else {
        return Ok(report_unknown_node(console, &args.node, &candidates));
    };
    refuse_removed(&node)?;

    let node_id = node.node_id;
    let standing = operation.view.member(node_id).map(|member| member.standing);
    let change = match standing {
        None => Some(Change::Add { node_id, as_voter: !args.learner, address: node.address }),
        Some(Standing::Learner(Intent::Stay)) if !args.learner => Some(Change::Promote { node_id }),
        Some(_) => None,
    };

    let is_voter = standing.is_some_and(|standing| !matches!(standing, Standing::Learner(_)));
    let what = if args.learner && !is_voter { "a learner" } else { "a voter" };
    let goal = if args.learner { MembershipGoal::Member(node_id) } else { MembershipGoal::Voter(node_id) };
    operation.apply(node_id, change, goal, format!("is {what}")).await
}

async fn promote(args: PromoteMember, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let operation = MembershipChange::begin("promote", settings, console, args.waiting).await?;
    let members = node_name::members(&operation.view);
    let Some(node) = find_node(&args.node, &members)? else {
        if let Some(pending) = find_node(&args.node, &node_name::pending(&operation.view))? {
            let message = format!("{} is not a member yet", operation.label(pending.node_id));
            let next = format!("to add it: rusty-kv member add {}", args.node);
            return Err(Error::new(Kind::Rejected, message, next).because(Reason::NotAMember));
        }
        return Ok(report_unknown_node(console, &args.node, &members));
    };

    let node_id = node.node_id;
    let stays_learner = operation
        .view
        .member(node_id)
        .is_some_and(|member| member.standing == Standing::Learner(Intent::Stay));
    operation
        .apply(
            node_id,
            stays_learner.then_some(Change::Promote { node_id }),
            MembershipGoal::Voter(node_id),
            "is a voter".into(),
        )
        .await
}

async fn replace(args: ReplaceMember, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let operation = MembershipChange::begin("replace", settings, console, args.waiting).await?;
    let (voters, learners): (Vec<NodeCandidate>, Vec<NodeCandidate>) = node_name::members(&operation.view)
        .into_iter()
        .partition(|member| operation.view.member(member.node_id).is_some_and(|member| member.voter));
    let non_voters = [node_name::pending(&operation.view), learners.clone()].concat();

    // A wiped board has the name of the voter that it replaces, so the voters are searched last.
    let new = match find_node(&args.new, &non_voters)? {
        Some(new) => Some(new),
        None => find_node(&args.new, &voters)?,
    };
    let Some(new) = new else { return Ok(report_unknown_node(console, &args.new, &operation.all_nodes())) };
    refuse_removed(&new)?;
    let is_voter = voters.contains(&new);

    let Some(old) = find_node(&args.old, &voters)? else {
        if let Some(learner) = find_node(&args.old, &learners)? {
            let message = format!(
                "{} is a learner, and only a voter can be replaced",
                operation.label(learner.node_id)
            );
            return Err(Error::new(Kind::Rejected, message, "to remove it: rusty-kv member remove NODE")
                .because(Reason::NotAMember));
        }
        if !is_voter || !node_name::is_full_id(&args.old) {
            return Ok(report_unknown_node(console, &args.old, &operation.all_nodes()));
        }
        // The command is probably being repeated: the new node votes, and the old id is gone.
        let state = format!("is a voter, and {} is not", args.old);
        return operation.apply(new.node_id, None, MembershipGoal::Voter(new.node_id), state).await;
    };

    if is_voter && !operation.view.is_joint() {
        let message = format!(
            "{} is a voter itself and cannot replace {}",
            operation.label(new.node_id),
            operation.label(old.node_id)
        );
        return Err(Error::new(
            Kind::Rejected,
            message,
            "to reduce the number of voters: rusty-kv member remove OLD",
        ));
    }

    let old_id = old.node_id;
    let new_id = new.node_id;
    let in_progress = operation
        .view
        .member(new_id)
        .is_some_and(|member| member.standing == Standing::Learner(Intent::Replace(old_id)));
    let change =
        (!in_progress && !is_voter).then_some(Change::Replace { old_id, new_id, address: new.address });

    let state = format!("is the replacement for {}", operation.label(old_id));
    let warning = operation.card_warning(old_id);
    let exit =
        operation.apply(new_id, change, MembershipGoal::Replaced { old: old_id, new: new_id }, state).await?;
    warning.into_iter().for_each(|text| console.message(&text));
    Ok(exit)
}

async fn remove(args: RemoveMember, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let operation = MembershipChange::begin("remove", settings, console, args.waiting).await?;
    let members = node_name::members(&operation.view);
    let Some(node) = find_node(&args.node, &members)? else {
        // A full id is not a typing mistake: its node has already been removed. A name may be misspelt.
        if !node_name::is_full_id(&args.node) {
            return Ok(report_unknown_node(console, &args.node, &members));
        }
        console.json(&json::Change {
            result: "unchanged",
            change: "remove",
            node_id: None,
            name: args.node.clone(),
            next: None,
        })?;
        console.message(&format!(
            "{} is already removed; the members are {}",
            args.node,
            node_name::list(&members)
        ));
        return Ok(Exit::Done);
    };

    let node_id = node.node_id;
    let voters = operation.view.members.iter().filter(|member| member.standing == Standing::Voter);
    let voters: Vec<u64> = voters.map(|member| member.node_id).collect();
    if voters == [node_id] {
        let message =
            format!("{} is the only voter; without it there is no cluster", operation.label(node_id));
        return Err(rejected(message, Reason::LastVoter));
    }

    let left = voters.len() - 1;
    if !args.yes && voters.contains(&node_id) && (left < SAFE_VOTERS || left.is_multiple_of(2)) {
        let spare = left - client::view::quorum(left);
        let voters = voters.len();
        let what = format!(
            "{} is one of {voters} voters, and the {left} left can lose {spare}",
            operation.label(node_id)
        );
        if !confirm(&format!("{what}; remove it?"), &format!("{what};"), "add --yes to confirm").await? {
            return Ok(console.declined("nothing was changed"));
        }
    }

    let warning = operation.card_warning(node_id);
    let exit = operation
        .apply(
            node_id,
            Some(Change::Remove { node_id }),
            MembershipGoal::Gone(node_id),
            "is not a member".into(),
        )
        .await?;
    warning.into_iter().for_each(|text| console.message(&text));
    Ok(exit)
}

/// Fails if the node was removed from this cluster, because its id can never be a member again. This is known
/// without asking the node.
fn refuse_removed(node: &NodeCandidate) -> Result<(), Error> {
    if node.what != node_name::REMOVED {
        return Ok(());
    }
    let message = format!(
        "{} was removed from this cluster, and its id cannot be used again",
        node_name::list(std::slice::from_ref(node))
    );
    Err(Error::new(Kind::Rejected, message, "wipe its board: it then has a new id").because(Reason::Removed))
}

/// One membership change, from the first survey of the cluster on.
struct MembershipChange<'a> {
    /// The name of the command.
    verb: &'static str,
    client: Client,
    console: &'a Console,
    /// The latest view of the cluster.
    view: ClusterView,
    /// Whether to wait until the change is complete; false with `--no-wait`.
    waits: bool,
    deadline: Instant,
    /// Whether progress moves `deadline`; false with `--timeout`.
    is_patient: bool,
    started: Instant,
}

impl<'a> MembershipChange<'a> {
    /// Connects, and waits for a view of the cluster that has a leader.
    async fn begin(
        verb: &'static str,
        settings: &Settings,
        console: &'a Console,
        waiting: WaitOptions,
    ) -> Result<MembershipChange<'a>, Error> {
        let started = Instant::now();
        let deadline = started + settings.timeout.unwrap_or(DEFAULT_TIMEOUT);
        let is_patient = settings.timeout.is_none();
        let client = connect(settings).await?;
        let view = wait_for_leader(&client, Instant::now() + client.options.timeout).await?;
        Ok(MembershipChange {
            verb,
            client,
            console,
            view,
            waits: !waiting.no_wait,
            deadline,
            is_patient,
            started,
        })
    }

    /// All nodes that can be named: those outside the cluster, and those that are members already.
    fn all_nodes(&self) -> Vec<NodeCandidate> {
        [node_name::pending(&self.view), node_name::members(&self.view)].concat()
    }

    fn label(&self, node_id: u64) -> String {
        self.view.label(node_id)
    }

    /// Returns a warning that the SD card of a leaving member holds the authority's key, which is enough to
    /// admit others. `None` in an open cluster.
    fn card_warning(&self, node_id: u64) -> Option<String> {
        self.view.closed.then(|| card_advice(&self.label(node_id)))
    }

    /// Requests the change, waits for `goal` unless `--no-wait` is given, and prints the result. `change` is
    /// `None` if no request is needed. `state` describes the node afterwards, as in "is a voter".
    async fn apply(
        mut self,
        node_id: u64,
        change: Option<Change>,
        goal: MembershipGoal,
        state: String,
    ) -> Result<Exit, Error> {
        let label = self.label(node_id);
        let Some(change) = change else {
            if goal.progress(&self.view) == ChangeProgress::Done {
                return self.report(node_id, &label, "unchanged", "", &format!("{label} {state} already"));
            }
            if !self.waits {
                let next = "the change is already in progress";
                return self.report(node_id, &label, "under_way", next, &format!("{label}: {next}"));
            }
            return self.wait_for(node_id, goal, &state, "done", None).await;
        };

        // A request that was lost on its way to a leader that failed is repeated. This is safe, because a
        // repeated request does not make the change twice.
        let mut first_error: Option<Error> = None;
        let changed = loop {
            self.client.options.timeout = self.client.options.timeout.min(time_until(self.deadline));
            let error = match self.client.change_member(&change).await {
                Ok(changed) => break changed,
                Err(error) if error.kind == Kind::Unknown && self.waits => first_error.unwrap_or(error),
                Err(error) => return Err(first_error.unwrap_or(error)),
            };

            // The membership itself may show whether the change was made.
            match self.wait_for(node_id, goal, &state, "done", Some(error)).await {
                Err(error) if error.kind == Kind::Unknown && Instant::now() < self.deadline => {
                    first_error = Some(error)
                }
                outcome => return outcome,
            }
        };

        let is_done = matches!(changed.stage, Stage::Done | Stage::Unchanged);
        if changed.stage == Stage::Done || !self.waits {
            let next =
                if changed.next.is_empty() { "the change continues automatically" } else { &changed.next };
            let text = if is_done { format!("{label} {state}") } else { format!("{label}: {next}") };
            let result = if is_done { "done" } else { "under_way" };
            return self.report(node_id, &label, result, &changed.next, &text);
        }

        if !changed.next.is_empty() {
            let next = match goal {
                // The leader's text names the old member by its id.
                MembershipGoal::Replaced { old, .. } => {
                    changed.next.replace(&format!("{old:016x}"), &self.label(old))
                }
                _ => changed.next,
            };
            self.console.message(&format!("{label}: {next}"));
        }
        self.wait_for(node_id, goal, &state, if is_done { "unchanged" } else { "done" }, None).await
    }

    /// Polls the cluster until the goal is reached, and then reports `result`.
    ///
    /// `unknown_outcome` is the error of a request that may or may not have been accepted. It is returned if
    /// the change does not appear or finish in time.
    async fn wait_for(
        &mut self,
        node_id: u64,
        goal: MembershipGoal,
        state: &str,
        result: &'static str,
        unknown_outcome: Option<Error>,
    ) -> Result<Exit, Error> {
        let spinner = Spinner::new(self.console);
        let mut unseen_since = None;
        let mut last_fit = Instant::now();
        let mut catch_up = CatchUp::default();

        let label = loop {
            let label = self.label(node_id);
            let polled_at = Instant::now();
            match wait_for_leader(&self.client, self.deadline).await {
                Ok(view) => self.view = view,
                Err(error) => return Err(unknown_outcome.unwrap_or_else(|| unfinished_error(error.message))),
            }
            if self.is_patient
                && self.view.member(node_id).is_some_and(|member| catch_up.has_advanced(member))
            {
                self.deadline = Instant::now() + DEFAULT_TIMEOUT;
            }
            let is_past_deadline = polled_at >= self.deadline;

            let progress = match goal.progress(&self.view) {
                ChangeProgress::Done => break label,
                ChangeProgress::Running(progress) => {
                    unseen_since = None;
                    progress
                }
                ChangeProgress::NotStarted => {
                    let since = *unseen_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= VISIBLE_WITHIN {
                        return Err(unknown_outcome.unwrap_or_else(|| superseded_error(&label)));
                    }
                    "the leader does not show the change yet".into()
                }
            };

            match small_disk_advice(&self.view, node_id) {
                Some(message) if is_past_deadline || last_fit.elapsed() >= UNFIT_TIME => {
                    return Err(disk_too_small_error(message));
                }
                Some(_) => {}
                None => last_fit = Instant::now(),
            }
            if is_past_deadline {
                let seconds = self.started.elapsed().as_secs();
                let message =
                    format!("timed out after {seconds} s waiting until {label} {state}: {progress}");
                return Err(unknown_outcome.unwrap_or_else(|| unfinished_error(message)));
            }

            spinner.set_message(&progress);
            sleep(POLL_INTERVAL.min(time_until(self.deadline))).await;
        };

        drop(spinner);
        self.report(node_id, &label, result, "", &format!("{label} {state}"))
    }

    /// Prints the result as JSON, or as `text`. `next` says what will still happen, and may be empty.
    fn report(
        &self,
        node_id: u64,
        label: &str,
        result: &'static str,
        next: &str,
        text: &str,
    ) -> Result<Exit, Error> {
        let name = self.view.member(node_id).map_or(label, |member| &member.name).to_string();
        let next = Some(next.to_string()).filter(|next| !next.is_empty());
        let node_id = Some(json_output::node_id(node_id));
        self.console.json(&json::Change { result, change: self.verb, node_id, name, next })?;
        self.console.message(text);
        Ok(Exit::Done)
    }
}

/// Returns the error for a change that was accepted, and may still complete.
fn unfinished_error(message: String) -> Error {
    let next = "the change continues: `rusty-kv status` shows its progress, and the same command waits \
         for it again";
    Error::new(Kind::Unknown, message, next)
}

fn disk_too_small_error(message: String) -> Error {
    let next = "if that board has an SSD, check that it is mounted; the board stays a learner, and the change \
         continues once all files fit";
    Error::new(Kind::Unknown, message, next)
}

/// Says what to do with the card of the former member `label`. After a loss of data, a new node runs on the same
/// card, and only the owner knows whether the card was swapped.
fn card_advice(label: &str) -> String {
    format!(
        "if {label} leaves a card that no member uses now, erase that one: it holds the key of the cluster's \
         authority\n  \
         if it is lost: `{program} ca rotate`, at once `{program} ca rotate --finish`,\n  \
         and then `{program} ca rotate --https`",
        program = program()
    )
}

fn superseded_error(label: &str) -> Error {
    let message = format!(
        "the change of {label} was accepted, but the leader does not show it: another change superseded it"
    );
    Error::new(Kind::NotExecuted, message, "look at `rusty-kv member list`, then try again")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_card_in_use_is_not_to_be_erased() {
        assert!(
            card_advice("pi3").starts_with("if pi3 leaves a card that no member uses now, erase that one")
        );
    }
}
