//! UNAUTHENTICATE (RFC 8437): resets the connection to its state after the greeting, so that another user can log in.

use imap_wire::response::ResponseCode;

use crate::completion::{Code, Completion};
use crate::connection::{Connection, Upgrade};
use crate::session::Session;

/// Discards the login and all session state, except the client's ID, which is not user-specific, and the
/// failed-login count, so that a successful login buys no extra guesses.
///
/// This command never returns NO, since the client may have pipelined the next login (RFC 8437 §3). If the connection
/// cannot continue unauthenticated, it is closed after the response.
pub(super) fn unauthenticate(connection: &mut Connection) -> Completion {
    let former = std::mem::take(&mut connection.session);
    connection.session = Session {
        needs_numbers: former.needs_numbers,
        program: former.program,
        failed_logins: former.failed_logins,
        ..Session::default()
    };
    connection.ended_session = former.login.map(|login| login.store);
    connection.upgrade = former.compressed.then_some(Upgrade::Uncompressed);
    // The next user may have a different address.
    connection.forget_originating_ip();
    match connection.services.connections.admission.before_login(&connection.peer) {
        Ok(permit) => connection.before_login = Some(permit),
        Err(limit) => {
            connection.record_rejection(limit);
            connection.control.end(Some(ResponseCode::Unavailable), logins::explain_limit(limit));
        }
    }
    connection.adjust_client();
    let capabilities = connection.capabilities();
    Completion::ok("Logged out, log in again").with(Code::Capability(capabilities))
}
