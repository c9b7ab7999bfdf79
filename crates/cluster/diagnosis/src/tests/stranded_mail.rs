//! What the doctor says about mail that has no way out.

use super::{after, check};

#[test]
fn teams_with_mail_and_blocked_senders_are_named_only_to_administrators() {
    let diagnosis = after(|_, processes| {
        processes[0].teams_with_mail = vec!["sales@example.org".to_owned()];
        processes[1].teams_with_mail = vec!["info@example.org".to_owned()];
        processes[2].blocked_senders = vec!["anna@example.org".to_owned()];
    });
    check(
        &diagnosis,
        &[
            (
                "team addresses keep messages that they could not pass on, and nobody can open them: info@example.org, sales@example.org",
                "facteur mailbox transfer TEAM INBOX ACCOUNT",
            ),
            (
                "scripts, vacation replies or forwards send nothing, because `submission.smarthost` is not set: anna@example.org",
                "facteur sieve list ACCOUNT",
            ),
        ],
    );
    assert!(diagnosis.problems.iter().all(|problem| !problem.public_text.contains('@')));
}
