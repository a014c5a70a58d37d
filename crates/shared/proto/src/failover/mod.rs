//! Decides which boards could take the cameras over, from the statuses of the members that responded. It does
//! no I/O.
//!
//! Cameras upload to a *shared address*, which one board holds at a time. A board is *able* to take over if
//! it has the settings that cameras expect, can use them, and its address service is ready. Alerts,
//! `can-stop` and the ranking for the shared address all ask here, so they agree.
//!
//! Cameras are assumed to use the cluster's value of a setting, and without one the value that most voters
//! have. "Off" never outvotes a value, because every newly installed board starts with it.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;

use crate::v1::{AddressService, RememberedSettings, SharedEndpoint, SharedSettings, StatusResponse};

const CHOOSE_ANOTHER: &str = "fix that on the board, or choose another value with `rusty-kv cluster set`";
const REMOVE_OWN: &str = "change or delete that setting in /etc/rusty-kv on the board, and restart its node";

/// The shared settings of the responding boards, compared with those that cameras expect.
pub struct Failover<'a> {
    /// The responding boards, the one with the highest applied index first.
    boards: Vec<Board<'a>>,
    /// The values that the cluster stores, according to the first of `boards`.
    cluster: SharedSettings,
    /// The values that cameras are assumed to use.
    expected: SharedSettings,
    /// The most common HTTP port among the voters; `None` if none serves HTTP.
    http_port: Option<u32>,
}

struct Board<'a> {
    status: &'a StatusResponse,
    shared: &'a SharedEndpoint,
    is_voter: bool,
}

/// Why a board could not serve the cameras, and how to fix that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoardProblem {
    pub node_id: u64,
    pub name: String,
    pub why: String,
    pub advice: String,
}

/// A report on settings that existed only on boards which are now down or gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostSettings {
    /// Describes the loss, and names the command that restores the settings.
    pub message: String,
    pub advice: String,
}

impl<'a> Failover<'a> {
    /// Derives the expected settings from the members' statuses.
    pub fn of(statuses: impl IntoIterator<Item = &'a StatusResponse>) -> Failover<'a> {
        let mut boards: Vec<Board> = statuses.into_iter().filter_map(Board::of).collect();
        boards.sort_by_key(|board| (Reverse(board.status.applied_index), board.status.node_id));
        let cluster = boards.first().map(|board| board.shared.of_cluster()).unwrap_or_default();

        let voters = || boards.iter().filter(|board| board.is_voter).map(|board| board.shared);
        let address =
            cluster.address.clone().or_else(|| most_common(voters().map(|shared| shared.address.clone())));
        // The router id is usually derived from the address, so that of another address says nothing.
        let with_address = voters().filter(|shared| address.as_ref() == Some(&shared.address));
        let usual = SharedSettings {
            address: address.clone(),
            name: most_common(voters().map(|shared| shared.name.clone())),
            ftp_port: most_common(voters().map(|shared| shared.ftp_port)),
            router_id: most_common(with_address.map(|shared| shared.router_id)),
        };
        let http_port = most_common(voters().map(|shared| shared.http_port));

        Failover { expected: cluster.clone().or(usual), cluster, http_port, boards }
    }

    /// The values that the cluster stores.
    pub fn cluster(&self) -> &SharedSettings {
        &self.cluster
    }

    /// The shared address that cameras are assumed to use, if there is one.
    pub fn address(&self) -> Option<&str> {
        self.expected.address.as_deref()
    }

    /// Returns the voters that could not take the cameras over. Without a shared address there are none.
    pub fn unable(&self) -> Vec<BoardProblem> {
        let voters = self.boards.iter().filter(|board| board.is_voter);
        sorted_by_name(voters.filter_map(|board| self.first_problem(board)))
    }

    /// Returns the voters that need an address service or keepalived, but lack it. Waiting does not help
    /// them.
    pub fn lacking_software(&self) -> Vec<BoardProblem> {
        let lacking = self.boards.iter().filter(|board| {
            let service = board.shared.settings.as_ref().map(|report| report.service());
            let is_needed = board.is_voter && self.address().is_some();
            is_needed && matches!(service, Some(AddressService::Absent | AddressService::NoKeepalived))
        });
        sorted_by_name(lacking.filter_map(Board::service_problem))
    }

    /// Whether cameras would fail at this member even if it held the address.
    pub fn is_incomplete(&self, node_id: u64) -> bool {
        let board = self.boards.iter().find(|board| board.status.node_id == node_id);
        board.is_some_and(|board| self.difference(board).or_else(|| board.unusable_settings()).is_some())
    }

    /// Whether this member can serve the cameras, and no other one could.
    pub fn is_last_able(&self, node_id: u64) -> bool {
        let with_address = self.boards.iter().filter(|board| self.address() == Some(&board.shared.address));
        let able = with_address.filter(|board| self.first_problem(board).is_none());
        able.map(|board| board.status.node_id).eq([node_id])
    }

    /// Returns the voters that cannot use one of their settings. Learners are left out, because a learner may
    /// be at another site, where no camera needs it.
    pub fn bad_values(&self) -> Vec<BoardProblem> {
        sorted_by_name(self.boards.iter().filter(|board| board.is_voter).filter_map(Board::unusable_settings))
    }

    /// Reports the settings from the files of absent boards that neither the cluster nor a responding board
    /// has. Returns `None` if there are none.
    pub fn forgotten(&self) -> Option<LostSettings> {
        let remembered = &self.boards.first()?.shared.settings.as_ref()?.remembered;
        let absent = remembered.iter().filter(|known| self.is_from_absent_board(known));
        let values = absent.filter_map(|known| known.settings.clone()).reduce(SharedSettings::or)?;

        let present = self.boards.iter().map(|board| board.shared.in_effect());
        let mut lost = values.missing_from(&present.fold(self.cluster.clone(), SharedSettings::or));
        if lost.address.is_none() {
            lost.router_id = None;
        }

        let command = lost.command()?;
        let off: String = lost.flags().iter().map(|(flag, _)| format!(" {flag} off")).collect();
        Some(LostSettings {
            message: format!(
                "settings for the cameras were only on boards that are down or gone; `{command}` brings them back"
            ),
            advice: format!("run `{command}`; if nothing uses them any more, `rusty-kv cluster set{off}`"),
        })
    }

    /// Whether the board that had these settings is absent, so that they may be lost. A member that is only
    /// down counts only if it had the shared address; otherwise its own alert says enough.
    fn is_from_absent_board(&self, known: &RememberedSettings) -> bool {
        let has_responded = self.boards.iter().any(|board| board.status.node_id == known.node_id);
        let is_member = self.boards[0].status.members.iter().any(|member| member.node_id == known.node_id);
        let had_address = known.settings.as_ref().is_some_and(|settings| settings.address.is_some());
        !has_responded && (had_address || !is_member)
    }

    /// Returns the first reason why `board` could not take over. `None` if it could, or if there is no
    /// shared address.
    fn first_problem(&self, board: &Board) -> Option<BoardProblem> {
        self.address()?;
        self.difference(board).or_else(|| board.unusable_settings()).or_else(|| board.service_problem())
    }

    /// Describes how the board's settings differ from those that cameras expect; `None` if they do not.
    fn difference(&self, board: &Board) -> Option<BoardProblem> {
        let actual = board.shared.in_effect();
        let expected = &self.expected;
        let http_port = Some(board.shared.http_port).filter(|port| *port != 0);
        let differences = [
            // The router id is usually derived from the address.
            describe_mismatch("shared address", &actual.address, &expected.address)
                .or_else(|| describe_mismatch("router id", &actual.router_id, &expected.router_id)),
            describe_mismatch("shared name", &actual.name, &expected.name),
            describe_mismatch("FTP port", &actual.ftp_port, &expected.ftp_port),
            describe_mismatch("HTTP port", &http_port, &self.http_port),
        ];
        let why = differences.into_iter().flatten().reduce(|all, next| format!("{all}, and {next}"))?;

        // `cluster set` helps only with values that the cluster lacks, and that this board does not override.
        let mut only_in_files =
            expected.clone().missing_from(&self.cluster).missing_from(&board.shared.own());
        if self.boards.iter().all(|other| other.shared.own().router_id.is_none()) {
            only_in_files.router_id = None;
        }
        let advice = match only_in_files.command() {
            Some(command) => format!("`{command}` gives the settings to every board"),
            None => REMOVE_OWN.to_owned(),
        };
        Some(board.problem(&why, &advice))
    }
}

impl<'a> Board<'a> {
    fn of(status: &'a StatusResponse) -> Option<Board<'a>> {
        let is_voter = status.members.iter().any(|member| member.node_id == status.node_id && member.voter);
        Some(Board { status, shared: status.shared.as_ref()?, is_voter })
    }

    /// Returns the board's own complaints about settings that it cannot use, if it has any.
    fn unusable_settings(&self) -> Option<BoardProblem> {
        let problems = &self.shared.settings.as_ref()?.problems;
        (!problems.is_empty()).then(|| self.problem(&problems.join("; "), CHOOSE_ANOTHER))
    }

    /// Describes why the board's address service is not ready. `None` if it is ready, if its state is
    /// unknown, or if the board holds the address.
    fn service_problem(&self) -> Option<BoardProblem> {
        if self.shared.holds_address {
            return None;
        }

        let (why, command) = match self.shared.settings.as_ref()?.service() {
            AddressService::Ready | AddressService::Unspecified => return None,
            AddressService::NoKeepalived => ("keepalived is not installed", "sudo apt install keepalived"),
            AddressService::Absent => {
                ("its address service does not run", "sudo systemctl enable --now rusty-kv-address")
            }
            AddressService::Waiting | AddressService::Taken => {
                ("its address service is not ready", "systemctl status rusty-kv-address")
            }
        };
        Some(self.problem(why, &format!("run `{command}` on {}", self.status.name)))
    }

    fn problem(&self, why: &str, advice: &str) -> BoardProblem {
        let name = self.status.name.clone();
        BoardProblem { node_id: self.status.node_id, name, why: why.into(), advice: advice.into() }
    }
}

fn sorted_by_name(boards: impl Iterator<Item = BoardProblem>) -> Vec<BoardProblem> {
    let mut boards: Vec<BoardProblem> = boards.collect();
    boards.sort_by(|one, other| one.name.cmp(&other.name));
    boards
}

/// The most frequent value other than off. The lowest one wins a tie, so that all boards choose the same.
fn most_common<T: Ord + Clone + Default>(values: impl Iterator<Item = T>) -> Option<T> {
    let values: Vec<T> = values.filter(|value| *value != T::default()).collect();
    let count = |value: &T| values.iter().filter(|other| *other == value).count();
    values.iter().min_by_key(|value| (Reverse(count(value)), *value)).cloned()
}

/// Describes how one setting differs from its expected value. `None` if they match, or no value is expected.
fn describe_mismatch<T: PartialEq + std::fmt::Display>(
    setting: &str,
    actual: &Option<T>,
    expected: &Option<T>,
) -> Option<String> {
    let expected = expected.as_ref()?;
    match actual {
        Some(actual) if actual == expected => None,
        Some(actual) => Some(format!("its {setting} is {actual} instead of {expected}")),
        None => Some(format!("it lacks the {setting} {expected}")),
    }
}
