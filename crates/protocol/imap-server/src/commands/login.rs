//! LOGIN (RFC 3501 §6.2.3), and the code it shares with AUTHENTICATE.

use std::sync::Arc;

use imap_wire::response::{Condition, ResponseCode, Status};
use imap_wire::types::{Secret, Tag};
use listener::{AdmissionPermit, Limit};
use logins::{Admitted, BackendConnection, Exchange, StorageSession, Verdict};
use mailstore::ports::{Login, LoginFailure};
use mailstore::{StoreError, UidSet};
use sasl::Mechanism;

use crate::account_handle::AccountHandle;
use crate::completion::{Code, CommandResult, Completion, Disconnect, Failure};
use crate::connection::Connection;
use crate::connection::passthrough::PassthroughSession;
use crate::services::Services;
use crate::session::LoggedIn;

/// Logs in by name and password.
pub(super) async fn login(connection: &mut Connection, user: &[u8], password: &Secret) -> CommandResult {
    connection.client.transport.erase_consumed();
    if !connection.offer().logins.passwords {
        return Ok(privacy_required());
    }
    let services = Arc::clone(&connection.services);
    let exchange = begin(connection, &services, Mechanism::Plain);
    let client = Some(&connection.client.transport);
    let verdict = exchange.password(user, password.expose(), client).await;
    conclude(connection, verdict.map_err(Failure::from))
}

/// Starts a login exchange for this connection.
pub(super) fn begin<'a>(
    connection: &Connection,
    services: &'a Services,
    mechanism: Mechanism,
) -> Exchange<'a> {
    let logins = &services.logins;
    let connections = &services.connections;
    logins
        .begin(connections, connection.protocol, connection.peer, &connection.security, mechanism)
        .with_program(connection.session.program.clone())
}

/// RFC 5530 §3: the client may try again once the connection is encrypted.
pub(super) fn privacy_required() -> Completion {
    Completion::no(ResponseCode::PrivacyRequired, "Start TLS first")
}

/// Responds to a finished login exchange.
pub(super) fn conclude(connection: &mut Connection, verdict: Result<Verdict, Failure>) -> CommandResult {
    if matches!(verdict, Err(Failure::Store(StoreError::Overloaded))) {
        // The command is not completed: fetchmail and mutt take any NO for a wrong password, whatever its code.
        connection.write_status(Status {
            tag: None,
            condition: Condition::Bye,
            code: Some(ResponseCode::Unavailable),
            text: "Server is overloaded, try again",
        });
        return Err(Disconnect::Silent.into());
    }
    match verdict? {
        Ok(Admitted { login, permit, passthrough: backend, subscription }) => {
            let session = storage_session(connection, &login).with_subscription(subscription);
            match backend {
                None => Ok(accept(connection, session, permit)),
                Some(backend) => Err(pass_through(connection, session, backend, permit).into()),
            }
        }
        Err(failure) => {
            if logins::is_guess(failure) {
                count_failure(connection)?;
            }
            Ok(refusal(failure))
        }
    }
}

/// Enters the authenticated state. The response carries the post-login capabilities.
fn accept(connection: &mut Connection, session: StorageSession, permit: AdmissionPermit) -> Completion {
    let store = Arc::new(AccountHandle::new(Arc::clone(&connection.services), session));
    connection.session.login = Some(LoggedIn {
        selected_store: Arc::clone(&store),
        selected_level: None,
        store,
        selected: None,
        opening: None,
        notify: None,
        saved: UidSet::new(),
        _permit: permit,
    });
    connection.before_login = None;
    if !connection.services.options.unauthenticate {
        // The certificate cannot be used for another login (RFC 8437 §4.2).
        connection.security.certificate = None;
    }
    connection.adjust_client();
    let capabilities = connection.capabilities();
    Completion::ok("Logged in").with(Code::Capability(capabilities))
}

/// Passes the session through to a backend. The response carries the backend's capabilities.
fn pass_through(
    connection: &mut Connection,
    session: StorageSession,
    backend: BackendConnection,
    permit: AdmissionPermit,
) -> Disconnect {
    let tag = connection.session.tag.as_ref().map_or("*", Tag::as_str);
    let response = format!("{tag} OK [CAPABILITY {}] Logged in\r\n", backend.capabilities);
    connection.out().extend_from_slice(response.as_bytes());
    connection.before_login = None;
    connection.passthrough = Some(PassthroughSession::new(session, backend, permit));
    Disconnect::PassedThrough
}

fn storage_session(connection: &Connection, login: &Login) -> StorageSession {
    let protocol = connection.services.logins.protocol;
    let session = StorageSession::new(login, protocol, connection.peer.address);
    session.set_program(connection.session.program.clone());
    session
}

/// RFC 5530 §3: only bad credentials are reported as such, so that users are not needlessly prompted for their
/// password.
fn refusal(failure: LoginFailure) -> Completion {
    let text = logins::explain(failure);
    match failure {
        LoginFailure::Credentials | LoginFailure::AccessToken(_) | LoginFailure::Certificate => {
            Completion::no(ResponseCode::AuthenticationFailed, text)
        }
        LoginFailure::Forbidden(_) => Completion::no(ResponseCode::ContactAdmin, text),
        LoginFailure::Malformed | LoginFailure::Cancelled => Completion::bad(text),
        LoginFailure::TooManySessions(_) => Completion::no(ResponseCode::Limit, text),
        LoginFailure::Limited(_) | LoginFailure::Mechanism | LoginFailure::Unavailable => {
            Completion::no(ResponseCode::Unavailable, text)
        }
    }
}

/// Counts a failed login, and closes the connection after too many.
pub(super) fn count_failure(connection: &mut Connection) -> Result<(), Failure> {
    connection.session.failed_logins += 1;
    if connection.session.failed_logins < connection.services.logins.options.failures_max {
        return Ok(());
    }
    connection.record_rejection(Limit::FailuresPerConnection);
    let bye = Disconnect::Bye(Some(ResponseCode::AuthenticationFailed), "Too many failed logins");
    Err(Failure::Disconnect(bye))
}
