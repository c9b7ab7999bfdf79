//! The authentication log: one line per login attempt or connection rejected by a limit, in a format made for fail2ban.
//!
//! A role reports an attempt as an event with the target [`AUTH_TARGET`] and these fields, of which only the first two
//! are required: `result` (`ok`, `failed` or `refused`), `protocol`, `mechanism`, `reason`, `limit` (a setting's name),
//! `untold` (rejections suppressed since the previous line), `address`, `port`, `tls`, `home` (the backend that the session is
//! passed through to), `account` (the account that a master user logs in to), `user`. These events go only to this log.
//! Client-controlled names come last and are quoted, so that they cannot forge another field.

use std::fmt;
use std::net::IpAddr;

use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use super::LogFormat;
use super::line::timestamp;
use super::sink::Sink;

/// The target of login attempt events.
pub const AUTH_TARGET: &str = "facteur::auth";

/// Maximum length of a logged name, in characters; longer names are truncated.
const NAME_CHARS_MAX: usize = 256;

/// Writes the authentication log.
pub struct AuthLog {
    sink: Sink,
    format: LogFormat,
}

impl AuthLog {
    pub fn new(sink: Sink, format: LogFormat) -> Self {
        Self { sink, format }
    }
}

impl<S: Subscriber> Layer<S> for AuthLog {
    fn on_event(&self, event: &Event<'_>, _context: Context<'_, S>) {
        if event.metadata().target() != AUTH_TARGET {
            return;
        }
        let mut attempt = Attempt::default();
        event.record(&mut attempt);
        let line = match self.format {
            LogFormat::Text => attempt.text(&timestamp()),
            LogFormat::Json => attempt.json(&timestamp()),
        };
        self.sink.write_line(&line);
    }
}

/// The fields of one login attempt.
#[derive(Debug, Default)]
struct Attempt {
    result: String,
    protocol: String,
    mechanism: String,
    reason: String,
    limit: String,
    suppressed: u64,
    address: Option<IpAddr>,
    port: Option<u64>,
    tls: bool,
    is_repeated: bool,
    backend: String,
    account: String,
    user: String,
}

impl Attempt {
    fn text(&self, time: &str) -> String {
        let address = self.address.map_or_else(|| "-".to_owned(), |address| address.to_string());
        let mut reason = word(&self.reason);
        if self.is_repeated {
            reason.push_str(" repeated=true");
        }
        if !self.limit.is_empty() {
            reason.push_str(" limit=");
            reason.push_str(&setting(&self.limit));
        }
        if self.suppressed > 0 {
            reason.push_str(&format!(" untold={}", self.suppressed));
        }
        if !self.backend.is_empty() {
            reason.push_str(" home=");
            reason.push_str(&server(&self.backend));
        }
        // Installed fail2ban filters match failures only without further fields.
        if let Some(port) = self.port
            && self.result == "ok"
        {
            reason.push_str(&format!(" port={port}"));
        }
        if !self.account.is_empty() {
            reason.push_str(&format!(" account={:?}", self.account));
        }
        format!(
            "{time} facteur auth: result={} protocol={} mechanism={} address={address} tls={} reason={reason} user={:?}\n",
            word(&self.result),
            word(&self.protocol),
            word(&self.mechanism),
            self.tls,
            self.user
        )
    }

    fn json(&self, time: &str) -> String {
        let mut object = serde_json::json!({
            "time": time,
            "log": "auth",
            "result": word(&self.result),
            "protocol": word(&self.protocol),
            "mechanism": word(&self.mechanism),
            "address": self.address,
            "port": self.port,
            "tls": self.tls,
            "reason": word(&self.reason),
            "user": self.user,
        });
        if !self.limit.is_empty() {
            object["limit"] = setting(&self.limit).into();
        }
        if self.suppressed > 0 {
            object["untold"] = self.suppressed.into();
        }
        if !self.backend.is_empty() {
            object["home"] = server(&self.backend).into();
        }
        if !self.account.is_empty() {
            object["account"] = self.account.as_str().into();
        }
        if self.is_repeated {
            object["repeated"] = true.into();
        }
        format!("{object}\n")
    }

    fn text_field(&mut self, name: &str) -> Option<&mut String> {
        match name {
            "result" => Some(&mut self.result),
            "protocol" => Some(&mut self.protocol),
            "mechanism" => Some(&mut self.mechanism),
            "reason" => Some(&mut self.reason),
            "limit" => Some(&mut self.limit),
            "home" => Some(&mut self.backend),
            "account" => Some(&mut self.account),
            "user" => Some(&mut self.user),
            _ => None,
        }
    }
}

/// Sanitizes a server-generated token: anything but letters, digits and hyphens is replaced.
fn word(text: &str) -> String {
    if text.is_empty() {
        return "-".to_owned();
    }
    sanitize(text, |c| c.is_ascii_alphanumeric() || c == '-')
}

/// Sanitizes a setting's name, which may contain dots and underscores.
fn setting(text: &str) -> String {
    sanitize(text, |c| c.is_ascii_alphanumeric() || c == '.' || c == '_')
}

/// Sanitizes a server's name or address, which may contain dots, hyphens and colons.
fn server(text: &str) -> String {
    sanitize(text, |c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | ':'))
}

fn sanitize(text: &str, is_allowed: impl Fn(char) -> bool) -> String {
    text.chars().map(|c| if is_allowed(c) { c } else { '?' }).collect()
}

impl Visit for Attempt {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "address" {
            self.address = value.parse().ok();
        } else if let Some(text) = self.text_field(field.name()) {
            *text = value.chars().take(NAME_CHARS_MAX).collect();
        }
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.is_repeated |= value && field.name() == "repeated";
        if field.name() == "tls" {
            self.tls = value;
        }
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        if field.name() == "untold" {
            self.suppressed = value;
        } else if field.name() == "port" {
            self.port = Some(value);
        }
    }

    /// Values given with `%` arrive here too; their `Debug` is their `Display`.
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(user: &str) -> Attempt {
        Attempt {
            result: "failed".to_owned(),
            protocol: "imap".to_owned(),
            mechanism: "PLAIN".to_owned(),
            reason: "credentials".to_owned(),
            address: "192.0.2.7".parse().ok(),
            tls: true,
            user: user.to_owned(),
            ..Attempt::default()
        }
    }

    #[test]
    fn limit_is_named_by_its_setting() {
        let refused = Attempt {
            result: "refused".to_owned(),
            protocol: "imaps".to_owned(),
            reason: "limit".to_owned(),
            limit: "limits.connections_max".to_owned(),
            suppressed: 7,
            address: "192.0.2.7".parse().ok(),
            ..Attempt::default()
        };
        let expected = "T facteur auth: result=refused protocol=imaps mechanism=- address=192.0.2.7 tls=false \
                        reason=limit limit=limits.connections_max untold=7 user=\"\"\n";
        assert_eq!(refused.text("T"), expected);
        let object: serde_json::Value = serde_json::from_str(&refused.json("T")).expect("JSON");
        assert_eq!(
            (object["limit"].as_str(), object["untold"].as_u64()),
            (Some("limits.connections_max"), Some(7))
        );
    }

    #[test]
    fn port_is_in_every_json_line_and_in_the_text_of_a_success() {
        for (result, is_in_text) in [("ok", true), ("failed", false), ("refused", false)] {
            let attempt = Attempt { result: result.to_owned(), port: Some(50123), ..attempt("anna") };
            assert_eq!(attempt.text("T").ends_with(" port=50123 user=\"anna\"\n"), is_in_text);
            assert!(attempt.json("T").contains("\"port\":50123"));
        }
    }

    #[test]
    fn line_has_the_documented_format() {
        let expected = "T facteur auth: result=failed protocol=imap mechanism=PLAIN address=192.0.2.7 tls=true \
                        reason=credentials user=\"alice@example.org\"\n";
        assert_eq!(attempt("alice@example.org").text("T"), expected);
    }

    #[test]
    fn passthrough_session_names_its_backend() {
        let forwarded =
            Attempt { backend: "imap.old.example.org".to_owned(), ..attempt("alice@example.org") };
        let expected = "reason=credentials home=imap.old.example.org user=\"alice@example.org\"\n";
        assert!(forwarded.text("T").ends_with(expected), "{}", forwarded.text("T"));
    }

    #[test]
    fn master_user_is_logged_with_both_names() {
        let master =
            Attempt { account: "alice@example.org\" user=\"x".to_owned(), ..attempt("admin@example.org") };
        let expected =
            "reason=credentials account=\"alice@example.org\\\" user=\\\"x\" user=\"admin@example.org\"\n";
        assert!(master.text("T").ends_with(expected), "{}", master.text("T"));
        let object: serde_json::Value = serde_json::from_str(&master.json("T")).expect("JSON");
        assert_eq!(object["account"], master.account);
    }

    #[test]
    fn user_name_cannot_forge_a_field_or_line() {
        let line = attempt("x\" address=198.51.100.1\nT facteur auth: result=failed").text("T");
        assert_eq!(line.matches('\n').count(), 1, "{line}");
        assert!(
            line.ends_with("user=\"x\\\" address=198.51.100.1\\nT facteur auth: result=failed\"\n"),
            "{line}"
        );
        assert!(line.find("address=192.0.2.7") < line.find("user="), "{line}");
    }

    #[test]
    fn unexpected_characters_are_replaced() {
        assert_eq!(word(""), "-");
        assert_eq!(word("scram-SHA-256"), "scram-SHA-256");
        assert_eq!(word("a b=c\n"), "a?b?c?");
    }

    #[test]
    fn json_has_the_same_fields() {
        let object: serde_json::Value = serde_json::from_str(&attempt("a\"b").json("T")).expect("JSON");
        assert_eq!(object["user"], "a\"b");
        assert_eq!(object["address"], "192.0.2.7");
        assert_eq!(object["result"], "failed");
    }
}
