//! Warnings: problems that an operator should know of, but that do not change the verdict.

use proto::v1::StatusResponse;

use crate::view::{CERTIFICATE_WARNING_S, DAY_S, MemberView, Standing, features, quorum};

/// Returns all warnings, each as a sentence for the user.
pub fn warnings(members: &[MemberView]) -> Vec<String> {
    let mut warnings = Vec::new();

    let voters = members.iter().filter(|member| member.standing == Standing::Voter).count();
    if voters > 0 && voters % 2 == 0 {
        let spare = voters - quorum(voters);
        warnings.push(format!(
            "{voters} voters survive the loss of {spare}, as {} do; an odd number is better",
            voters - 1
        ));
    }

    let answers: Vec<(&str, &StatusResponse)> = members
        .iter()
        .filter_map(|member| member.status.as_ref().map(|status| (member.label.as_str(), status)))
        .collect();
    if answers.iter().any(|(_, status)| status.insecure) {
        warnings.push("--insecure: traffic is neither encrypted nor authenticated".into());
    }
    if answers.iter().any(|(_, status)| status.authorities.len() > 1) {
        warnings.push(
            "two authorities are trusted: `rusty-kv ca rotate --finish` when every login in use \
                       has heard of the new one"
                .into(),
        );
    }

    let expires_soon = |left: Option<u64>| left.is_some_and(|left| left < CERTIFICATE_WARNING_S);
    for (label, status) in answers.iter().filter(|(_, status)| expires_soon(status.certificate_left_s)) {
        let days = status.certificate_left_s.unwrap_or_default() / DAY_S;
        warnings.push(format!(
            "the certificate of {label} expires in {days} days and was not renewed; its log says why"
        ));
    }

    for member in members {
        warnings.extend(
            member.files_to_fetch().map(|files| format!("{} has yet to fetch {files}", member.label)),
        );
    }
    warnings.extend(features::blocked_warning(members));
    warnings
}
