//! Options for the roles of administrators and for the REST API.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use admin_http::{ApiOptions, ConsoleOptions, Logo, MailServer};
use autoconfig::{Service, SocketType};
use host::exit::{Exit, Failure, OrExit};
use mailstore::address::Address;
use settings::{Role, Settings};

/// Users' downloads get this part of the memory budget, from the half that no cache takes.
const DOWNLOAD_MEMORY_DIVISOR: u64 = 8;
/// The schemes of a help link. Any other could run a script.
const HELP_SCHEMES: [&str; 4] = ["https://", "http://", "mailto:", "tel:"];

/// Returns the options of the REST API for a process with this name and host name.
pub fn api(settings: &Settings, name: &str, host: &str) -> Result<ApiOptions, Failure> {
    Ok(ApiOptions {
        connections: super::proxy::http_connections(settings),
        handshake_max: settings.tls.handshake_timeout,
        requests_per_second_max: settings.limits.api_requests_per_second_max,
        self_service: settings.auth.self_service,
        download_bytes_max: super::memory::MemoryBudget::of(settings).bytes.bytes() / DOWNLOAD_MEMORY_DIVISOR,
        logins: super::logins::logins(settings, name),
        console: settings.console.enabled.then(|| console(settings, host)).transpose()?,
    })
}

fn console(settings: &Settings, host: &str) -> Result<ConsoleOptions, Failure> {
    let console = &settings.console;
    let name = console.name.as_ref().or(settings.autoconfig.display_name.as_ref());
    let logo = console.logo_file.as_deref().map(|file| {
        let context = super::file_context("console.logo_file", file);
        let bytes = read_logo(file).or_exit(Exit::Config, &context)?;
        Logo::new(&bytes).map_err(|cause| Failure::new(Exit::Config, format!("{context}: {cause}")))
    });
    Ok(ConsoleOptions {
        name: name.map_or("Facteur", String::as_str).to_owned(),
        logo: logo.transpose()?,
        help_url: console.help_url.clone(),
        servers: mail_servers(settings, host),
        sends_mail: settings.submission.smarthost.is_some(),
        allows_forwards: settings.sieve.redirects_max > 0,
    })
}

/// Reads one byte more than a logo may have, at most.
fn read_logo(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(file)?.take(Logo::BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns the servers that autoconfiguration advertises. A storage node's own name is not that of the proxies.
fn mail_servers(settings: &Settings, host: &str) -> Vec<MailServer> {
    if settings.autoconfig.host.is_none() && !settings.server.roles.contains(&Role::Proxy) {
        return Vec::new();
    }
    let offers = super::autoconfig::offers(settings, host).servers.into_iter();
    let servers = offers.filter_map(|offer| {
        Some(MailServer {
            protocol: match offer.service {
                Service::Imap => "imap",
                Service::Pop3 => "pop3",
                Service::Submission => "submission",
                Service::ManageSieve => return None,
            },
            host: offer.host,
            port: offer.port,
            starttls: offer.socket_type == SocketType::StartTls,
        })
    });
    servers.collect()
}

/// Returns what is wrong with `[console]`.
pub fn problems(settings: &Settings) -> Vec<String> {
    let oauth = &settings.oauth;
    let console = &settings.console;
    let is_served = console.enabled && settings.server.roles.contains(&Role::Storage);
    let is_link = |url: &String| HELP_SCHEMES.iter().any(|scheme| url.to_lowercase().starts_with(scheme));
    let rules = [
        (is_served && settings.listen.api.is_empty(), "`console.enabled` needs `listen.api`"),
        (
            console.client_id.is_some() && (oauth.issuer.is_none() || oauth.keys_url.is_none()),
            "`console.client_id` needs `oauth.issuer` and `oauth.keys_url`",
        ),
        (
            console.client_id.as_ref().is_some_and(|id| oauth.audiences.contains(id)),
            "`console.client_id` must not be among `oauth.audiences`, or a mail client's token would open the console",
        ),
        (
            console.client_secret_file.is_some() && console.client_id.is_none(),
            "`console.client_secret_file` needs `console.client_id`",
        ),
        (
            !console.help_url.iter().all(is_link),
            "`console.help_url` must begin with https://, mailto: or tel:",
        ),
    ];
    let broken = rules.into_iter().filter(|(is_broken, _)| *is_broken);
    let mut problems: Vec<_> = broken.map(|(_, problem)| format!("settings: {problem}")).collect();
    // The check of files reports one that cannot be read.
    if let Some(file) = console.logo_file.as_deref()
        && is_served
        && let Ok(Err(cause)) = read_logo(file).map(|bytes| Logo::new(&bytes))
    {
        problems.push(format!("{}: {cause}", super::file_context("console.logo_file", file)));
    }
    problems
}

/// Returns the accounts that reach the mail of other users.
pub fn privileged_accounts(settings: &Settings) -> BTreeSet<Address> {
    let auth = &settings.auth;
    let names = auth.master_users.iter().chain(&auth.submission_users).chain([&settings.imap.public_account]);
    names.flat_map(|name| Address::candidates(name)).collect()
}
