//! Mail events as webhooks.

use std::path::PathBuf;

use crate::section::section;

section! {
    /// Sends mail events to one HTTP endpoint (`docs/operate/webhooks.md`). All storage nodes need the same values.
    Webhook = "webhook" {
        /// URL of the receiver: "https://…", or "http://…" on loopback. If empty, no events are recorded.
        url: Option<String> = "";
        /// File with the signing secret in base64, or two on separate lines during a rotation. Changes take effect within
        /// seconds.
        secret_file: Option<PathBuf> = "";
        /// The event types to send, such as "MessageNew, MessageRead"; all if empty.
        events: Vec<String> = "";
        /// Whether `MessageNew` includes the sender and the subject.
        include_headers: bool = "false";
        /// PEM file with the CA certificates trusted for an https receiver.
        ca_file: PathBuf = "/etc/ssl/certs/ca-certificates.crt";
    }
}
