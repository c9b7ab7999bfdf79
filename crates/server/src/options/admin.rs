//! Options for the roles of administrators and for the REST API.

use std::collections::BTreeSet;

use admin_http::ApiOptions;
use mailstore::address::Address;
use settings::Settings;

/// Returns the options of the REST API for a process with this name.
pub fn api(settings: &Settings, name: &str) -> ApiOptions {
    ApiOptions {
        connections: super::proxy::http_connections(settings),
        handshake_max: settings.tls.handshake_timeout,
        requests_per_second_max: settings.limits.api_requests_per_second_max,
        self_service: settings.auth.self_service,
        logins: super::logins::logins(settings, name),
    }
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
