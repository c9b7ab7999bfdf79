//! ID (RFC 2971).

use std::sync::Arc;

use imap_wire::response;
use listener::{Client, contain};

use crate::completion::Completion;
use crate::connection::Connection;

/// Maximum length of a client-supplied value in the log.
const LOGGED_BYTES_MAX: usize = 64;

/// The fields in which a webmail passes its user's address and port.
const CLIENT_ADDRESS: &str = "x-originating-ip";
const CLIENT_PORT: &str = "x-originating-port";

/// The ID name of the service that reads mail for Outlook on phones. It enables UIDONLY whenever offered, then uses
/// sequence numbers anyway.
const NEEDS_NUMBERS: &str = "Microsoft Office 365";

/// Identifies the server and logs the client's fields. RFC 2971 §1 forbids changing behaviour based on them; the only
/// exception is to withhold an extension that breaks a known client. The originating address from a trusted webmail
/// describes its user, not the client software.
pub(super) fn id(connection: &mut Connection, fields: &[(String, Option<String>)]) -> Completion {
    let field = |name: &str| {
        let value = value_of(fields, name).unwrap_or_default();
        value.chars().take(LOGGED_BYTES_MAX).collect::<String>()
    };
    tracing::debug!(name = field("name"), version = field("version"), "client sent ID");
    connection.session.needs_numbers |= field("name").eq_ignore_ascii_case(NEEDS_NUMBERS);
    if !field("name").is_empty() {
        let program = format!("{} {}", field("name"), field("version"));
        connection.session.program = Some(Arc::new(program.trim_end().to_owned()));
        if let Some(login) = &connection.session.login {
            login.store.session().set_program(connection.session.program.clone());
        }
    }
    apply_originating_ip(connection, fields);
    let services = Arc::clone(&connection.services);
    let own = services.options.id_fields.iter();
    let own: Vec<_> = own.map(|(name, value)| (name.as_str(), value.as_str())).collect();
    response::id(connection.out(), &own);
    Completion::ok("Pleased to meet you")
}

fn value_of<'a>(fields: &'a [(String, Option<String>)], name: &str) -> Option<&'a str> {
    let (_, value) = fields.iter().find(|(field, _)| field.eq_ignore_ascii_case(name))?;
    value.as_deref()
}

/// Attributes the connection, in limits and logs, to the originating address that a trusted webmail supplies.
fn apply_originating_ip(connection: &mut Connection, fields: &[(String, Option<String>)]) {
    let services = &connection.services;
    let trusted = contain(&services.options.webmails, connection.peer.address);
    if connection.session.login.is_some() || !trusted {
        return;
    }
    if let Some(address) = value_of(fields, CLIENT_ADDRESS).and_then(|address| address.parse().ok()) {
        // The hop from the webmail to this server is unchanged.
        let client = Client {
            is_local: connection.peer.is_local,
            ..services.connections.admission.networks().client(address)
        };
        let client = client.at_port(value_of(fields, CLIENT_PORT).and_then(|port| port.parse().ok()));
        let named_by = std::mem::replace(&mut connection.peer, client);
        // The named client may itself be a webmail and name another address.
        connection.webmail.get_or_insert(named_by);
    }
}
