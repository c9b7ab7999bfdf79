//! AUTHENTICATE (RFC 3501 §6.2.2, RFC 4959).

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use imap_wire::parse::{AuthenticateLine, authenticate_line};
use imap_wire::response::{self, ResponseCode};
use imap_wire::types::{Atom, Secret};
use listener::Transport;
use logins::SaslPrompter;
use sasl::Mechanism;

use super::login;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::client::Input;

pub(super) async fn authenticate(
    connection: &mut Connection,
    mechanism: &Atom,
    initial_response: Option<Secret>,
) -> CommandResult {
    let offered = connection.offer().logins;
    if !offered.passwords {
        return Ok(login::privacy_required());
    }
    let mechanism = mechanism.as_str().parse().ok();
    let Some(mechanism) = mechanism.filter(|one: &Mechanism| offered.has(*one)) else {
        return Ok(Completion::no(ResponseCode::Cannot, "Mechanism is not available"));
    };
    let initial = initial_response.map(|response| {
        connection.client.transport.erase_consumed();
        Bytes::from_owner(response)
    });
    let services = Arc::clone(&connection.services);
    let mut exchange = login::begin(connection, &services, mechanism);
    let verdict = exchange.run(initial, connection).await;
    login::conclude(connection, verdict)
}

#[async_trait]
impl SaslPrompter for Connection {
    type Failure = Failure;

    async fn send_challenge(&mut self, challenge: &[u8]) -> Result<Bytes, Failure> {
        response::continuation_base64(self.out(), challenge);
        self.client.framer.expect_line();
        let input = self.client.next().await?;
        self.client.transport.erase_consumed();
        match input {
            Input::Line(line) => match authenticate_line(&line) {
                Ok(AuthenticateLine::Response(response)) => Ok(Bytes::from_owner(response)),
                Ok(AuthenticateLine::Cancel) => Err(Completion::bad("Login was cancelled").into()),
                Err(_) => Err(Completion::bad("Invalid base64").into()),
            },
            _ => Err(Completion::bad("Invalid SASL response").into()),
        }
    }

    fn transport(&self) -> Option<&Transport> {
        Some(&self.client.transport)
    }

    fn on_abandoned(&mut self, reason: Failure) -> Failure {
        login::count_failure(self).err().unwrap_or(reason)
    }
}
