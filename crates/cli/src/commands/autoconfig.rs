//! `facteur autoconfig`.

use autoconfig::records;
use host::exit::{Exit, Failure};
use host::output;
use mailstore::address::to_ascii_address;
use server::{compose, options};
use settings::Settings;

use crate::arguments::{AutoconfigCommand, SettingsArguments};
use crate::commands;

/// Prints the DNS records for client autoconfiguration.
pub fn run(arguments: &SettingsArguments, command: &AutoconfigCommand) -> Result<(), Failure> {
    let settings = commands::load(arguments, None)?;
    options::check(&settings)?;
    let AutoconfigCommand::Records { domain } = command;
    output::print(&zone(&settings, domain)?)
}

fn zone(settings: &Settings, domain: &str) -> Result<String, Failure> {
    // Zone files use A-labels.
    let address = to_ascii_address(&format!("x@{domain}"));
    let in_ascii = address.as_deref().and_then(|address| address.strip_prefix("x@"));
    let in_ascii =
        in_ascii.ok_or_else(|| Failure::new(Exit::Usage, format!("`{domain}` is not a valid domain")))?;
    let offers = options::autoconfig::offers(settings, &compose::host_name(settings));
    let autoconfig = &settings.autoconfig;
    let has_documents = !autoconfig.http.is_empty() || !autoconfig.https.is_empty();
    let jmap = options::jmap::discovery(settings, &offers.host);
    // RFC 8620 §2.2.
    let jmap = jmap.map(|(host, port)| format!("_jmap._tcp.{in_ascii}. 3600 IN SRV 0 1 {port} {host}.\n"));
    Ok(records(&offers, in_ascii, has_documents) + &jmap.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    #[test]
    fn zone_uses_ascii_domain() {
        let settings = settings_of(&[("autoconfig.host", "mail.example.org")]);
        let lines = zone(&settings, "b\u{fc}cher.example").expect("records");
        let first = "_imaps._tcp.xn--bcher-kva.example. 3600 IN SRV 0 1 993 mail.example.org.\n";
        assert!(lines.starts_with(first) && !lines.contains("CNAME"), "{lines}");
        assert!(zone(&settings, "not a domain").is_err());
    }

    #[test]
    fn jmap_is_announced_where_clients_can_discover_it() {
        for (setting, value, expected) in [
            ("jmap.url", "", None),
            ("jmap.https", "[::]:8443", Some("8443 mail.example.org.")),
            ("jmap.url", "https://web.example.org/", Some("443 web.example.org.")),
            ("jmap.url", "https://web.example.org:444", Some("444 web.example.org.")),
            ("jmap.url", "https://web.example.org/mail", None),
            ("jmap.url", "http://web.example.org", None),
        ] {
            let settings = settings_of(&[("autoconfig.host", "mail.example.org"), (setting, value)]);
            let lines = zone(&settings, "example.org").expect("records");
            let record = |line| str::strip_prefix(line, "_jmap._tcp.example.org. 3600 IN SRV 0 1 ");
            assert_eq!(lines.lines().find_map(record), expected, "{value}");
        }
    }
}
