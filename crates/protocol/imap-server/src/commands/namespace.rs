//! NAMESPACE (RFC 2342).

use std::borrow::Cow;

use imap_wire::response::{NamespaceResponse, NamespaceRoot};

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
    let others = format!("{OTHERS}{separator}");
    let public = connection.services.options.public_account.is_some().then(|| format!("{PUBLIC}{separator}"));
    let public = public.as_deref().map(|prefix| NamespaceRoot { prefix });
    let response = NamespaceResponse {
        personal: &[NamespaceRoot { prefix: style.prefix() }],
        other_users: &[NamespaceRoot { prefix: &others }],
        shared: public.as_slice(),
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
