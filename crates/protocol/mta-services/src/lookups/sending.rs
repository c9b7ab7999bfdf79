//! The policy for users who send: Postfix asks before each recipient, with `policy_context=submission`.

use std::time::Duration;

use mailstore::address::Address;
use mailstore::ports::MtaDirectory;
use mailstore::support::SendingVerdict;
use tokio::time::timeout;

const UNAVAILABLE: &str = "451 4.3.0 Sending cannot be checked at present, try again";

/// The attributes of such a request.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct SendingQuery {
    /// Whether the request has that context.
    pub(super) is_asked: bool,
    login: String,
    client: String,
    is_recipient: bool,
}

impl SendingQuery {
    pub(super) fn read(&mut self, name: &[u8], value: &[u8]) {
        match name {
            b"policy_context" => self.is_asked = value.eq_ignore_ascii_case(b"submission"),
            b"protocol_state" => self.is_recipient = value == b"RCPT",
            b"sasl_username" => self.login = String::from_utf8_lossy(value).into_owned(),
            b"client_address" => self.client = String::from_utf8_lossy(value).into_owned(),
            _ => {}
        }
    }

    /// Returns the action for Postfix. It permits nothing: that is left to the restrictions after it.
    pub(super) async fn action(&self, directory: &dyn MtaDirectory, storage_max: Duration) -> &'static str {
        if self.login.is_empty() {
            return "dunno";
        }
        let Some((login, client)) = Address::parse(&self.login).zip(self.client.parse().ok()) else {
            return UNAVAILABLE;
        };
        match timeout(
            storage_max,
            directory.admit_sender(&login, client, self.is_recipient.into()),
        )
        .await
        {
            Ok(Ok(SendingVerdict::Allowed)) => "dunno",
            Ok(Ok(SendingVerdict::Forbidden)) => "550 5.7.1 This account may not send mail",
            // Postfix then closes the connection.
            Ok(Ok(SendingVerdict::LogInAgain)) => "421 4.7.0 The account has changed, log in again",
            Ok(Ok(SendingVerdict::OverBudget)) => {
                "450 4.7.1 This account has reached its hourly limit of recipients, try again later"
            }
            Ok(Ok(SendingVerdict::Unspecified) | Err(_)) | Err(_) => UNAVAILABLE,
        }
    }
}
