//! Counts the answers to clients and MTAs, by the service that a user would miss. Every command has a span, so no protocol can forget this.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;

/// The values of the labels `path` and `request`. Prometheus Operator would overwrite a label `service`.
const PATHS: [(&str, &str); 10] = [
    ("reading", "imap"),
    ("reading", "pop3"),
    ("reading", "managesieve"),
    ("jmap", "jmap"),
    ("receiving", "lmtp"),
    ("receiving", "recipients"),
    ("receiving", "domains"),
    ("sending", "senders"),
    ("sending", "policy"),
    ("sending", "submission"),
];
const OUTCOMES: [&str; 3] = ["ok", "refused", "failed"];

/// The counts of a process.
#[derive(Default)]
pub struct Answers([[AtomicU64; OUTCOMES.len()]; PATHS.len()]);

impl Answers {
    pub(super) fn count(&self, protocol: &str, command: &str, outcome: &str) {
        let request = match (protocol, command) {
            // `facteur_logins` has these.
            (_, "login" | "authenticate" | "auth" | "pass") => return,
            // These succeed without storage, so clients that reconnect would hide an outage.
            (_, "capability" | "capa" | "id" | "starttls" | "stls" | "lhlo" | "logout")
                if outcome == "ok" =>
            {
                return;
            }
            ("lookup", map) => map,
            ("jmap", "EmailSubmission/set") => "submission",
            _ => protocol,
        };
        let path = PATHS.iter().position(|(_, known)| *known == request);
        if let Some((path, outcome)) = path.zip(OUTCOMES.iter().position(|known| *known == outcome)) {
            self.0[path][outcome].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Exports every series from the start, so that its first increase is visible.
    pub fn observe(self: Arc<Self>, meter: &Meter) {
        meter
            .u64_observable_counter("facteur_answers")
            .with_callback(move |observer| {
                for ((service, request), counts) in PATHS.into_iter().zip(&self.0) {
                    for (outcome, count) in OUTCOMES.into_iter().zip(counts) {
                        let labels = [
                            KeyValue::new("path", service),
                            KeyValue::new("request", request),
                            KeyValue::new("outcome", outcome),
                        ];
                        observer.observe(count.load(Ordering::Relaxed), &labels);
                    }
                }
            })
            .build();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_need_no_storage_do_not_hide_an_outage() {
        let answers = Answers::default();
        for command in ["capability", "id", "starttls", "login", "logout"] {
            answers.count("imap", command, "ok");
        }
        answers.count("imap", "select", "failed");
        assert_eq!(answers.0[0].each_ref().map(|count| count.load(Ordering::Relaxed)), [0, 0, 1]);
    }
}
