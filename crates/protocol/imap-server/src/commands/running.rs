//! The trace and the metrics of a command.

use std::time::Duration;

use imap_wire::command::{Addressing, CommandKind};
use imap_wire::response::{Condition, ResponseCode, Status};
use imap_wire::types::Tag;
use tokio::time::Instant;
use trace_context::{command_span, mark_failed};
use tracing::{Instrument, Span};

use crate::completion::{Code, CommandResult, Completion, Disconnect};
use crate::connection::Connection;
use crate::metrics::{command_name, outcome};
use crate::session::selected::Expunges;

/// A running command's span and timer.
pub(super) struct RunningCommand {
    name: String,
    pub(super) span: Span,
    begun: Instant,
    /// How long the connection had waited for its client by then.
    waited: Duration,
}

impl RunningCommand {
    pub(super) fn begin(connection: &Connection, kind: CommandKind, addressing: Addressing) -> Self {
        let name = command_name(kind, addressing);
        let span =
            command_span!("imap.command", command = name.as_str(), client.address = %connection.peer.address);
        Self { name, span, begun: Instant::now(), waited: connection.client.transport.waited() }
    }

    pub(super) async fn finish(
        self,
        connection: &mut Connection,
        tag: &Tag,
        result: CommandResult,
        sync: Option<Expunges>,
    ) -> Result<(), Disconnect> {
        if let Some(login) = &connection.session.login {
            login.store.session().record_account(&self.span);
        }
        let concluded =
            super::finish(connection, Some(tag), result, sync).instrument(self.span.clone()).await;
        connection.session.tag = None;
        let condition = match &concluded {
            Ok(condition) => *condition,
            Err(Disconnect::LoggedOut | Disconnect::PassedThrough) => Condition::Ok,
            Err(Disconnect::Bye(Some(ResponseCode::Unavailable), _)) => {
                mark_failed(&self.span, "unavailable");
                Condition::No
            }
            Err(Disconnect::Lost(_) | Disconnect::Bye(..) | Disconnect::Interrupted) => Condition::No,
            Err(Disconnect::Silent) => {
                mark_failed(&self.span, "aborted");
                Condition::No
            }
        };
        self.span.record("outcome", outcome(condition));
        let of_client = connection.client.transport.waited().saturating_sub(self.waited);
        connection.services.metrics.command(
            &self.name,
            condition,
            self.begun.elapsed().saturating_sub(of_client),
        );
        concluded.map(drop)
    }
}

/// Writes the tagged response of the current command. If the server has failed, its text ends with the support code.
pub(super) fn write_completion(connection: &mut Connection, tag: Option<&Tag>, completion: &Completion) {
    let status = completion.status(tag);
    let error_type = match completion.code {
        Some(Code::Plain(ResponseCode::Unavailable)) => "unavailable",
        Some(Code::Plain(ResponseCode::ServerBug)) => "internal",
        _ => return connection.write_status(status),
    };
    let translated = connection.session.language.translated(status.text);
    let text =
        [translated.as_deref().unwrap_or(status.text), &mark_failed(&Span::current(), error_type)].concat();
    connection.write_status(Status { text: &text, ..status });
}
