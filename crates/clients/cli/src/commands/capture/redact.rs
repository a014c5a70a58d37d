//! Removes passwords from a command's error output.
//!
//! ffmpeg, for one, repeats the camera's URL in its errors. Passwords are recognized in URLs, in parameters
//! such as `password=`, and after options such as `--user`.

/// Parts of the names of parameters and options whose values are secret.
const SECRET_NAMES: [&str; 5] = ["pass", "pwd", "token", "secret", "key"];
/// Options whose value is `USER:PASSWORD`.
const USER_OPTIONS: [&str; 2] = ["-u", "--user"];

/// Returns `text` with `***` in place of every password that is recognized in `command` or in `text` itself.
pub fn redact(text: &str, command: &[String]) -> String {
    let arguments: Vec<&str> = command.iter().map(String::as_str).collect();
    let mut secrets = find_secrets(&arguments);
    // Split the arguments into words too, because one may be a whole command line for a shell.
    for line in arguments.iter().chain([&text]) {
        let words = line.split(|c: char| c.is_whitespace() || c == '\'' || c == '"');
        secrets.extend(find_secrets(&words.filter(|word| !word.is_empty()).collect::<Vec<_>>()));
    }

    secrets.retain(|secret| !secret.is_empty());
    // Replace the longest first, because one secret may be part of another.
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***"))
}

/// Returns the parts of `words` that look like passwords.
fn find_secrets<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let password_of = |login: &'a str| login.split_once(':').map(|(_, password)| password);
    let mut secrets = Vec::new();
    for (at, word) in words.iter().copied().enumerate() {
        // In a URL: `rtsp://USER:PASSWORD@HOST`.
        let login = word.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
        secrets.extend(login.and_then(|(login, _)| password_of(login)));

        for parameter in word.split(['?', '&']) {
            // In a parameter. Some cameras have those in the path: `/user=admin_password=...`.
            let mut splits = parameter.match_indices('=').map(|(at, _)| parameter.split_at(at));
            let secret =
                splits.find(|(before, _)| before.rsplit(['/', '=']).next().is_some_and(is_secret_name));
            secrets.extend(secret.map(|(_, value)| &value[1..]));
        }

        // In an option: `-u USER:PASSWORD`, `--password PASSWORD` or `-uUSER:PASSWORD`.
        let next = words.get(at + 1).copied();
        if USER_OPTIONS.contains(&word) {
            secrets.extend(next.and_then(password_of));
        } else if word.starts_with('-') && !word.contains('=') && is_secret_name(word) {
            secrets.extend(next);
        } else if USER_OPTIONS.iter().any(|option| word.starts_with(option)) {
            secrets.extend(password_of(word));
        }
    }

    secrets
}

fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_NAMES.iter().any(|secret| name.contains(secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_in_urls_are_removed() {
        for (text, expected) in [
            ("rtsp://admin:p@ss:1@cam:554/live: refused", "rtsp://admin:***@cam:554/live: refused"),
            ("GET /snap?user=admin&Password=hunter2&n=1", "GET /snap?user=admin&Password=***&n=1"),
            ("rtsp://cam/user=admin_password=hunter2 failed", "rtsp://cam/user=admin_password=*** failed"),
            ("http://cam:80/snap.jpg: 401", "http://cam:80/snap.jpg: 401"),
        ] {
            assert_eq!(redact(text, &[]), expected);
        }
    }

    #[test]
    fn passwords_of_the_command_line_are_removed() {
        for command in [
            &["curl", "-u", "admin:hunter 2"][..],
            &["curl", "-uadmin:hunter 2"],
            &["wget", "--password=hunter 2"],
            &["wget", "--http-password", "hunter 2"],
            &["ffmpeg", "-i", "rtsp://admin:hunter 2@cam/"],
        ] {
            let command: Vec<String> = command.iter().map(|word| (*word).into()).collect();
            assert_eq!(redact("bad login hunter 2.", &command), "bad login ***.", "{command:?}");
        }

        let shell = ["sh", "-xc", "curl --user 'admin:hunter2' cam"].map(String::from);
        assert_eq!(redact("denied: hunter2", &shell), "denied: ***");
    }
}
