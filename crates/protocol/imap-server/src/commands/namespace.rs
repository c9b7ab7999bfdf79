//! NAMESPACE (RFC 2342).

use std::borrow::Cow;

use imap_wire::response::{NamespaceResponse, NamespaceRoot};
use imap_wire::types::Capability;

use crate::completion::Completion;
use crate::connection::Connection;
use crate::connection::location::{OTHERS, PUBLIC};

pub(super) fn namespace(connection: &mut Connection) -> Completion {
    report(connection);
    Completion::ok("Listed")
}

/// Sends the namespaces: personal, other users', and shared if a public account is configured.
pub(super) fn report(connection: &mut Connection) {
    let language = connection.session.language;
    let names = connection.session.enabled.names();
    let style = connection.name_style().clone();
    let separator = style.separator();
    let shares = connection.offer().has(Capability::Acl);
    let is_public = shares && connection.services.options.public_account.is_some();
    let prefix = |there: bool, level: &str| there.then(|| format!("{level}{separator}"));
    let others = prefix(shares, OTHERS);
    let public = prefix(is_public, PUBLIC);
    let response = NamespaceResponse {
        personal: &[NamespaceRoot { prefix: style.prefix() }],
        other_users: &roots(others.as_deref()),
        shared: &roots(public.as_deref()),
        delimiter: separator,
    };
    // RFC 5255 §3.4.
    let translate = |prefix: &str| {
        let own = prefix.strip_suffix(separator)?;
        let level = language.translated(own).filter(|level| level != own)?;
        Some(Cow::Owned(format!("{level}{separator}")))
    };
    response.encode(connection.out(), names, translate);
}

fn roots(prefix: Option<&str>) -> Vec<NamespaceRoot<'_>> {
    prefix.map(|prefix| NamespaceRoot { prefix }).into_iter().collect()
}
