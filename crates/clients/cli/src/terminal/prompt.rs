//! Questions to the user at the terminal.

use std::io::{IsTerminal as _, stdin};
use std::sync::Mutex;

use client::{Error, Kind};

/// The cluster that the command has chosen among several logins; `None` if there was no choice.
static CLUSTER: Mutex<Option<String>> = Mutex::new(None);

/// Sets the cluster that `ask_yes_no` names from now on, and returns the previous one.
pub fn replace_cluster(label: String) -> Option<String> {
    CLUSTER.lock().unwrap().replace(label)
}

/// Asks a question, and returns true for `y` or `yes`, in upper or lower case. Any other answer means no, and
/// the command must then end with `Console::declined`.
pub async fn ask_yes_no(question: &str) -> Result<bool, Error> {
    let place = CLUSTER.lock().unwrap().as_ref().map(|cluster| format!("in {cluster}: ")).unwrap_or_default();
    let answer = ask_for_line(&format!("{place}{question} [y/N]")).await?;
    Ok(matches!(answer.to_ascii_lowercase().as_str(), "y" | "yes"))
}

/// Asks as `ask_yes_no` does, if stdin is a terminal. Otherwise fails with a usage error whose message begins
/// with `what`, and whose advice is `next`.
pub async fn confirm(question: &str, what: &str, next: &str) -> Result<bool, Error> {
    if !stdin().is_terminal() {
        return Err(Error::new(Kind::Usage, format!("{what} there is no terminal to confirm on"), next));
    }
    ask_yes_no(question).await
}

/// Prints a question to stderr, and returns the line that the user types, trimmed.
pub async fn ask_for_line(question: &str) -> Result<String, Error> {
    let question = format!("{question} ");
    let answer = tokio::task::spawn_blocking(move || {
        eprint!("{question}");
        let mut answer = String::new();
        stdin().read_line(&mut answer).map(|_| answer)
    });
    let answer = answer.await.expect("reading a line does not panic");
    let answer = answer.map_err(|error| Error::file("cannot read the answer", error))?;
    Ok(answer.trim().to_string())
}
