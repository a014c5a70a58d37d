//! The arguments of `member`.

use clap::Subcommand;

/// NODE is a node's name or a prefix of its id.
#[derive(Subcommand)]
pub enum Member {
    /// List the members, and the nodes that wait to become one
    List,
    /// Add a pending node; it becomes a voter once it has caught up
    Add(AddMember),
    /// Make a learner a voter once it has caught up
    Promote(PromoteMember),
    /// Replace a voter, which may be down, with another node
    Replace(ReplaceMember),
    /// Remove a node from the cluster permanently; its id can never be used again
    Remove(RemoveMember),
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv member add [OPTIONS] <NODE>")]
pub struct AddMember {
    /// A pending node or a learner, by its name or a prefix of its id
    pub node: String,
    /// Add it as a learner, which receives all data but does not vote until it is promoted
    #[arg(long)]
    pub learner: bool,
    #[command(flatten)]
    pub waiting: WaitOptions,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv member promote [OPTIONS] <NODE>")]
pub struct PromoteMember {
    /// A learner, by its name or a prefix of its id
    pub node: String,
    #[command(flatten)]
    pub waiting: WaitOptions,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv member replace [OPTIONS] <OLD> <NEW>")]
pub struct ReplaceMember {
    /// A voter, by its name or a prefix of its id
    pub old: String,
    /// A pending node or a learner
    pub new: String,
    #[command(flatten)]
    pub waiting: WaitOptions,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv member remove [OPTIONS] <NODE>")]
pub struct RemoveMember {
    /// A member, by its name or a prefix of its id
    pub node: String,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub waiting: WaitOptions,
}

#[derive(clap::Args)]
pub struct WaitOptions {
    /// Wait until the change is complete, which is the default
    #[arg(long)]
    pub wait: bool,
    /// Return as soon as the cluster has accepted the change
    #[arg(long, conflicts_with = "wait")]
    pub no_wait: bool,
}
