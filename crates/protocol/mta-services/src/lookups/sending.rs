//! The policy for users who send. Postfix asks before each recipient and, with `policy_context=message`, again at the end of the message.

use std::time::Duration;

use mailstore::address::Address;
use mailstore::members::SentMail;
use mailstore::ports::MtaDirectory;
use mailstore::support::SendingVerdict;
use tokio::time::timeout;

use super::Outcome;

const UNAVAILABLE: &str = "451 4.3.0 Sending cannot be checked at present, try again";

/// When recipients count towards the sending limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Charging {
    /// At RCPT, whatever becomes of the message: `policy_context=submission`.
    EachRecipient,
    /// Once the message is complete: `policy_context=message`.
    WholeMessage,
}

/// The attributes of such a request.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct SendingQuery {
    /// `None` if the request has neither context.
    pub(super) charging: Option<Charging>,
    login: String,
    client: String,
    state: String,
    recipients: u32,
    sender: String,
    recipient: String,
    queue_id: String,
}

impl SendingQuery {
    pub(super) fn read(&mut self, name: &[u8], value: &[u8]) {
        let text = String::from_utf8_lossy(value);
        match name {
            b"policy_context" if text.eq_ignore_ascii_case("submission") => {
                self.charging = Some(Charging::EachRecipient)
            }
            b"policy_context" if text.eq_ignore_ascii_case("message") => {
                self.charging = Some(Charging::WholeMessage)
            }
            b"protocol_state" => self.state = text.into_owned(),
            b"recipient_count" => self.recipients = text.parse().unwrap_or_default(),
            b"sasl_username" => self.login = text.into_owned(),
            b"client_address" => self.client = text.into_owned(),
            b"sender" => self.sender = text.into_owned(),
            b"recipient" => self.recipient = text.into_owned(),
            b"queue_id" => self.queue_id = text.into_owned(),
            _ => {}
        }
    }

    /// Returns the outcome, and the action for Postfix. That permits nothing, which is left to the restrictions after it.
    pub(super) async fn action(
        &self,
        directory: &dyn MtaDirectory,
        storage_max: Duration,
    ) -> (Outcome, &'static str) {
        match timeout(storage_max, self.verdict(directory)).await.ok().flatten() {
            Some(SendingVerdict::Allowed) => {
                self.record(directory).await;
                (Outcome::Ok, "dunno")
            }
            Some(SendingVerdict::Forbidden) => (Outcome::Refused, "550 5.7.1 This account may not send mail"),
            // Postfix then closes the connection.
            Some(SendingVerdict::LogInAgain) => {
                (Outcome::Refused, "421 4.7.0 The account has changed, log in again")
            }
            Some(SendingVerdict::OverBudget) => (
                Outcome::Refused,
                "450 4.7.1 This would exceed the account's hourly limit of recipients, try again later",
            ),
            Some(SendingVerdict::TooManyRecipients) => {
                (Outcome::Refused, "550 5.5.3 This account may not send to so many recipients in an hour")
            }
            Some(SendingVerdict::Unspecified) | None => (Outcome::Unavailable, UNAVAILABLE),
        }
    }

    /// Returns the number of recipients that the request is about, and whether they are only checked.
    fn charge(&self) -> Option<(u32, bool)> {
        Some(match (self.charging?, self.state.as_str()) {
            (charging, "RCPT") => (1, charging == Charging::WholeMessage),
            (Charging::WholeMessage, "END-OF-MESSAGE") => (self.recipients, false),
            _ => (0, false),
        })
    }

    /// Tells the history of a shared account that a member has sent as it.
    async fn record(&self, directory: &dyn MtaDirectory) {
        let (Some(login), Some((recipients @ 1.., false))) = (Address::parse(&self.login), self.charge())
        else {
            return;
        };
        let mail = SentMail {
            senders: vec![self.sender.clone()],
            recipients: recipients.into(),
            recipient: self.recipient.clone(),
            queue_id: self.queue_id.clone(),
            protocol: "submission",
            is_scheduled: false,
        };
        directory.record_sending(&login, &mail).await;
    }

    async fn verdict(&self, directory: &dyn MtaDirectory) -> Option<SendingVerdict> {
        if self.login.is_empty() {
            return Some(SendingVerdict::Allowed);
        }
        let (recipients, is_dry_run) = self.charge()?;
        directory
            .admit_sender(&Address::parse(&self.login)?, self.client.parse().ok()?, recipients, is_dry_run)
            .await
            .ok()
    }
}
