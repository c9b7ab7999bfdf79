//! The IMAP role.

use std::num::NonZeroU32;

use super::memory::MemoryBudget;

use imap_server::{BeforeLoginLimits, CommandLimits, ProxyOptions, Timeouts, can_be_hidden};
use listener::{ConnectionLimits, Networks};
use mailstore::address::Address;
use settings::{NamedValue, Settings};

/// Returns the IMAP options for a process with this name.
pub fn proxy(settings: &Settings, name: &str) -> ProxyOptions {
    let limits = &settings.limits;
    ProxyOptions {
        logins: super::logins::logins(settings, name),
        hidden_capabilities: settings.imap.hide_capabilities.clone(),
        webmails: settings.imap.client_address_from.clone(),
        id_fields: id_fields(settings),
        admin_contact: settings.imap.admin_contact.clone(),
        name_style: super::accounts::name_style(settings).unwrap_or_default(),
        public_account: Address::prepared(&settings.imap.public_account),
        compress: settings.imap.compress,
        unauthenticate: settings.imap.unauthenticate,
        before_login: BeforeLoginLimits {
            literal_bytes_max: limits.preauth_literal_bytes_max.as_usize(),
            command_bytes_max: limits.preauth_command_bytes_max.as_usize(),
            bad_commands_max: limits.preauth_bad_commands_max,
            time_max: limits.preauth_timeout,
        },
        command: CommandLimits {
            line_bytes_max: limits.line_bytes_max.as_usize(),
            command_bytes_max: limits.command_bytes_max.as_usize(),
            append_bytes_max: u32::try_from(limits.append_bytes_max.bytes()).unwrap_or(u32::MAX),
            bad_commands_max: limits.bad_commands_max,
            messages_max: NonZeroU32::new(limits.messages_per_command_max),
            saved_max: NonZeroU32::new(limits.messages_per_copy_max),
        },
        connections: connections(settings),
        times: times(settings),
        output_bytes_max: limits.output_bytes_max.as_usize(),
        buffered_bytes_max: MemoryBudget::of(settings).buffered.as_usize(),
        view_messages_max: count(MemoryBudget::of(settings).view_messages),
        // The caller fills this in, because it knows the host name.
        sieve_server: None,
    }
}

/// Returns the connection limits of a protocol with logins.
pub fn connections(settings: &Settings) -> ConnectionLimits {
    let limits = &settings.limits;
    ConnectionLimits {
        total_max: count(limits.connections_max),
        before_login_per_peer_max: count(limits.preauth_connections_per_ip_max),
        before_login_per_shared_peer_max: count(limits.trusted_preauth_connections_per_ip_max),
        per_account_and_peer_max: count(limits.connections_per_user_and_ip_max),
        networks: networks(settings),
    }
}

/// Returns the connection limits of an HTTP listener.
pub fn http_connections(settings: &Settings) -> ConnectionLimits {
    ConnectionLimits {
        networks: Networks {
            shared: [networks(settings).shared, settings.listen.http_trusted_proxies.clone()].concat(),
            balancers: settings.listen.http_proxy_protocol_from.clone(),
            reverse_proxies: settings.listen.http_trusted_proxies.clone(),
        },
        ..connections(settings)
    }
}

/// Returns the networks with special treatment. A webmail server counts as shared, because its connections carry its
/// own address until it reports the client's.
pub fn networks(settings: &Settings) -> Networks {
    let named = [&settings.limits.trusted_networks, &settings.imap.client_address_from];
    Networks {
        shared: named.into_iter().flatten().copied().collect(),
        balancers: settings.listen.proxy_protocol_from.clone(),
        reverse_proxies: Vec::new(),
    }
}

/// Returns the ID fields. An empty `version` is filled in with the running version, which a setting could not keep
/// current.
fn id_fields(settings: &Settings) -> Vec<(String, String)> {
    let field = |field: &NamedValue| {
        let own = field.name.eq_ignore_ascii_case("version") && field.value.is_empty();
        let value = if own { env!("CARGO_PKG_VERSION") } else { &field.value };
        (field.name.clone(), value.to_owned())
    };
    settings.imap.id_fields.iter().map(field).collect()
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub fn problems(settings: &Settings) -> Vec<String> {
    let mut problems = Vec::new();
    let imap = &settings.imap;
    for name in imap.hide_capabilities.iter().filter(|name| !can_be_hidden(name)) {
        problems.push(format!(
            "settings: `imap.hide_capabilities`: `{name}` is not a capability that can be hidden"
        ));
    }
    if !imap.public_account.is_empty() && Address::prepared(&imap.public_account).is_none() {
        let address = &imap.public_account;
        problems.push(format!("settings: `imap.public_account`: `{address}` is not a valid account address"));
    }
    // RFC 2971 §3.3.
    if imap.id_fields.len() > 30 {
        problems.push("settings: `imap.id_fields`: more than 30 fields (RFC 2971)".to_owned());
    }
    for field in &imap.id_fields {
        if field.name.len() > 30 || field.value.len() > 1024 {
            let name = &field.name;
            problems.push(format!("settings: `imap.id_fields`: `{name}` is too long (RFC 2971)"));
        }
    }
    problems
}

fn times(settings: &Settings) -> Timeouts {
    Timeouts {
        autologout: settings.imap.inactivity_timeout,
        idle_keepalive: settings.imap.idle_keepalive,
        write_max: settings.limits.output_stall_timeout,
        append_max: settings.limits.append_timeout,
        view_idle: settings.imap.idle_view_ttl,
        handshake_max: settings.tls.handshake_timeout,
        drain_max: settings.server.shutdown_timeout,
        ..Timeouts::default()
    }
}

fn count(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn settings_reach_the_role() {
        let mut settings = Settings::default();
        settings.limits.append_bytes_max = "1MiB".parse().expect("a size");
        settings.imap.inactivity_timeout = Duration::from_secs(3600);
        settings.limits.connections_per_user_and_ip_max = 3;
        let options = proxy(&settings, "node-1");
        assert_eq!(&*options.logins.name, "node-1");
        assert_eq!(options.command.append_bytes_max, 1024 * 1024);
        assert_eq!(options.times.autologout, Duration::from_secs(3600));
        assert_eq!(options.connections.per_account_and_peer_max, 3);
        assert!(!options.logins.plaintext_on_loopback, "no password without TLS");
        settings.imap.plaintext_on_loopback = true;
        assert!(proxy(&settings, "node-1").logins.plaintext_on_loopback);
    }

    #[test]
    fn webmail_address_is_shared() {
        let mut settings = Settings::default();
        settings.imap.client_address_from = vec!["192.0.2.80/32".parse().expect("an address")];
        for (address, is_shared) in [("192.0.2.80", true), ("127.0.0.1", true), ("192.0.2.81", false)] {
            let client = networks(&settings).client(address.parse().expect("an address"));
            assert_eq!(client.is_shared, is_shared, "{address}");
        }
    }

    #[test]
    fn id_fields_follow_the_settings() {
        let mut settings = Settings::default();
        let version = ("version".to_owned(), env!("CARGO_PKG_VERSION").to_owned());
        assert_eq!(proxy(&settings, "x").id_fields, [("name".to_owned(), "Facteur".to_owned()), version]);
        settings.imap.id_fields.clear();
        assert!(proxy(&settings, "x").id_fields.is_empty());
    }

    #[test]
    fn invalid_imap_settings_are_reported() {
        let mut settings = Settings::default();
        assert!(problems(&settings).is_empty());
        settings.imap.hide_capabilities = vec!["QRESYNC".to_owned(), "STARTTLS".to_owned()];
        settings.imap.public_account = "every body".to_owned();
        settings.imap.id_fields[0].value = "x".repeat(1025);
        let problems = problems(&settings);
        assert_eq!(problems.len(), 3, "{problems:?}");
        for (problem, named) in problems.iter().zip(["`STARTTLS`", "`every body`", "`name`"]) {
            assert!(problem.contains(named), "{problem}");
        }
    }

    #[test]
    fn append_limit_saturates_at_the_protocol_maximum() {
        let mut settings = Settings::default();
        settings.limits.append_bytes_max = "4GiB".parse().expect("a size");
        assert_eq!(proxy(&settings, "x").command.append_bytes_max, u32::MAX);
    }
}
