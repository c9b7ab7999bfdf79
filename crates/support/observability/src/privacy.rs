//! Redaction of logs and traces. Secrets and message content are never emitted. User names and addresses appear only in
//! the authentication log and, if the operator enables it, in the mail log.
//!
//! Passwords are held in types that do not print. Redaction by field name is the second line of defence, which also
//! covers a carelessly added field.

/// The placeholder for a redacted value.
pub const WITHHELD: &str = "[withheld]";

/// Returns whether a word marks a field as private. Names are split at dots and underscores, so `auth.password` and `new_password`
/// both match. So does `token_ttl`: redacting too much is preferred.
fn is_private_word(word: &str) -> bool {
    let is_secret = matches!(
        word,
        "password"
            | "passwd"
            | "secret"
            | "token"
            | "credential"
            | "credentials"
            | "authorization"
            | "salt"
            | "verifier"
    );
    let is_content = matches!(word, "body" | "content" | "literal" | "subject" | "preview" | "payload");
    let is_personal = matches!(
        word,
        "user"
            | "username"
            | "login"
            | "email"
            | "sender"
            | "recipient"
            | "recipients"
            | "mailbox"
            | "address"
            | "peer"
            | "client"
            | "ip"
    );
    is_secret || is_content || is_personal
}

/// The target of events that report what happened to a message or a mailbox.
pub const MAIL_TARGET: &str = "facteur::mail_log";

/// The fields of mail events that the operator may choose to log.
pub(crate) const MAIL_ADDRESSES: &[&str] = &[
    "sender",
    "recipient",
    "recipients",
    "client",
    "user",
    "master_user",
    "mailbox",
    "to_mailbox",
    "message_id",
];

/// Returns whether a field with this name is redacted.
pub fn is_private(field: &str) -> bool {
    match field {
        "mailbox_id" | "to_mailbox_id" => false,
        "message_id" => true,
        _ => field.split(['.', '_']).any(is_private_word),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_content_and_personal_data_are_private() {
        for field in [
            "password",
            "new_password",
            "auth.token",
            "user",
            "mailbox",
            "client.address",
            "message_id",
            "body",
        ] {
            assert!(is_private(field), "{field}");
        }
    }

    #[test]
    fn operational_fields_are_not_private() {
        for field in [
            "message",
            "group",
            "node",
            "command",
            "uid",
            "error",
            "elapsed_ms",
            "mailbox_id",
            "account",
            "bytes",
        ] {
            assert!(!is_private(field), "{field}");
        }
    }
}
