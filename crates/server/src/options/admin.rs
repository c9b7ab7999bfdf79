//! Options for the roles of administrators and for the REST API.

use std::collections::BTreeSet;

use admin_http::ApiOptions;
use mailstore::address::Address;
use settings::{Role, Settings};

/// Returns the options of the REST API for a process with this name.
pub fn api(settings: &Settings, name: &str) -> ApiOptions {
    ApiOptions {
        connections: super::proxy::http_connections(settings),
        handshake_max: settings.tls.handshake_timeout,
        requests_per_second_max: settings.limits.api_requests_per_second_max,
        self_service: settings.auth.self_service,
        has_console: settings.console.enabled,
        logins: super::logins::logins(settings, name),
    }
}

/// Returns what is wrong with `[console]`.
pub fn problems(settings: &Settings) -> Vec<String> {
    let (oauth, console) = (&settings.oauth, &settings.console);
    let problem = match &console.client_id {
        _ if console.enabled
            && settings.listen.api.is_empty()
            && settings.server.roles.contains(&Role::Storage) =>
        {
            "`console.enabled` needs `listen.api`"
        }
        Some(_) if oauth.issuer.is_none() || oauth.keys_url.is_none() => {
            "`console.client_id` needs `oauth.issuer` and `oauth.keys_url`"
        }
        Some(id) if oauth.audiences.contains(id) => {
            "`console.client_id` must not be among `oauth.audiences`, or a mail client's token would open the console"
        }
        Some(_) | None => return Vec::new(),
    };
    vec![format!("settings: {problem}")]
}

/// Returns the accounts that reach the mail of other users.
pub fn privileged_accounts(settings: &Settings) -> BTreeSet<Address> {
    let auth = &settings.auth;
    let names = auth
        .master_users
        .iter()
        .chain(&auth.submission_users)
        .chain([&settings.imap.public_account]);
    names.flat_map(|name| Address::candidates(name)).collect()
}
