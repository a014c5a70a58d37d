//! How the advice in errors names the user's options. By default it names those of the command line; the Python
//! module has others.

use std::sync::OnceLock;

/// What a user types to set each option.
#[derive(Debug)]
pub struct Wording {
    /// The option for the nodes' addresses.
    pub addr: &'static str,
    /// The same with the placeholder HOST.
    pub addr_host: &'static str,
    pub cluster: &'static str,
    /// The same with the placeholder NAME.
    pub cluster_name: &'static str,
    pub timeout: &'static str,
    pub ttl: &'static str,
    /// What a user without a login can do, up to and including the words "log in".
    pub without_login: &'static str,
}

const COMMAND_LINE: Wording = Wording {
    addr: "--addr",
    addr_host: "--addr HOST",
    cluster: "--cluster",
    cluster_name: "--cluster NAME",
    timeout: "--timeout",
    ttl: "--ttl",
    without_login: "on one of the cluster's boards, repeat the command with sudo. Or log in",
};

static WORDING: OnceLock<Wording> = OnceLock::new();

/// Sets the wording of all later errors in this process. Only the first call counts.
pub fn set_wording(wording: Wording) {
    WORDING.get_or_init(|| wording);
}

pub(crate) fn wording() -> &'static Wording {
    WORDING.get().unwrap_or(&COMMAND_LINE)
}
