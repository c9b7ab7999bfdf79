//! Options for compiling and running Sieve scripts.

use jiff::tz::TimeZone;
use mailstore::address::Address;
use mailstore::limits::SCRIPT_BYTES_MAX;
use settings::Settings;
use sieve::{Extension, Extensions, Options, RunOptions, VacationSender};
use storage_node::{ScannerHeaders, SieveOptions, SiteScripts};

use super::memory::MemoryBudget;

/// Compiled scripts may take one part in this many of the memory budget.
const CACHE_SHARES: usize = 32;

/// Returns the compiler options for user scripts.
pub fn language(settings: &Settings) -> Options {
    let disabled = settings.sieve.disabled_extensions.iter();
    let disabled = disabled.filter_map(|name| Extension::named(name));
    Options { extensions: disabled.fold(Extensions::all(), Extensions::without), ..language_of_site() }
}

/// Returns the compiler options for site-wide scripts.
fn language_of_site() -> Options {
    Options {
        extensions: Extensions::all(),
        script_bytes_max: usize::try_from(SCRIPT_BYTES_MAX).unwrap_or(usize::MAX),
        ..Options::default()
    }
}

/// Returns the loader of site-wide scripts.
pub fn site_scripts(settings: &Settings) -> SiteScripts {
    SiteScripts::new(settings.sieve.scripts_dir.clone(), language_of_site())
}

/// Returns the delivery filter's options for this host name.
pub fn filter(settings: &Settings, host: &str) -> SieveOptions {
    let sieve = &settings.sieve;
    let count = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
    SieveOptions {
        language: language(settings),
        cache_bytes: MemoryBudget::of(settings).bytes.as_usize() / CACHE_SHARES,
        run: RunOptions {
            steps_max: sieve.steps_max,
            includes_max: count(sieve.includes_max),
            redirects_max: count(sieve.redirects_max),
            notifies_max: count(sieve.notifications_max),
            memory_seconds_max: u32::try_from(sieve.tracking_period_max.as_secs()).unwrap_or(u32::MAX),
            vacation_sender: vacation_sender(settings).unwrap_or_default(),
            ..RunOptions::default()
        },
        scanner_headers: ScannerHeaders {
            spam_header: sieve.spam_header.clone(),
            spam_score_max: sieve.spam_score_max,
            virus_header: sieve.virus_header.clone(),
        },
        time_zone: time_zone(settings).unwrap_or(TimeZone::UTC),
        host_name: host.to_owned(),
        delimiters: super::lmtp::delimiters(settings).unwrap_or_default(),
        name_style: super::accounts::name_style(settings).unwrap_or_default(),
        public_account: Address::prepared(&settings.imap.public_account),
        subscribes_created: sieve.subscribe_created,
    }
}

fn vacation_sender(settings: &Settings) -> Option<VacationSender> {
    match settings.sieve.vacation_envelope_sender.as_str() {
        "" | "<>" => Some(VacationSender::Null),
        "account" => Some(VacationSender::Account),
        address => {
            let has_domain = address.contains('@') && address.trim() == address;
            let is_valid = has_domain && Address::unquoted(address).is_some();
            is_valid.then(|| VacationSender::Fixed(address.to_owned()))
        }
    }
}

fn time_zone(settings: &Settings) -> Option<TimeZone> {
    match settings.sieve.time_zone.as_str() {
        "" => Some(TimeZone::system()),
        name => TimeZone::get(name).ok(),
    }
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub fn problems(settings: &Settings) -> Vec<String> {
    let sieve = &settings.sieve;
    let disabled = sieve.disabled_extensions.iter();
    let unknown = disabled.filter(|name| Extension::named(name).is_none());
    let unknown = unknown.map(|name| {
        format!("settings: `sieve.disabled_extensions`: `{name}` is not a known Sieve extension")
    });
    let mut problems: Vec<String> = unknown.collect();
    if time_zone(settings).is_none() {
        let name = &sieve.time_zone;
        problems
            .push(format!("settings: `sieve.time_zone`: `{name}` is not a time zone such as Europe/Berlin"));
    }
    if vacation_sender(settings).is_none() {
        let sender = &sieve.vacation_envelope_sender;
        problems.push(format!(
            "settings: `sieve.vacation_envelope_sender`: {sender:?} is neither empty, \"account\" nor a mail address"
        ));
    }
    if super::lmtp::delimiters(settings).is_none() {
        let text = &settings.lmtp.recipient_delimiter;
        problems.push(format!(
            "settings: `lmtp.recipient_delimiter`: {text:?} is not a set of punctuation characters such as \"+\" or \"+-\"; \
             to disable subaddresses, set `lmtp.subaddress = false`"
        ));
    }
    problems
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn settings_reach_scripts() {
        let mut settings = Settings::default();
        settings.sieve.disabled_extensions = vec!["regex".to_owned()];
        settings.sieve.redirects_max = 0;
        settings.sieve.tracking_period_max = Duration::from_secs(9);
        settings.sieve.time_zone = "Asia/Tokyo".to_owned();
        let options = filter(&settings, "mail.example.org");
        assert!(!options.language.extensions.has(Extension::Regex));
        assert!(language_of_site().extensions.has(Extension::Regex));
        assert_eq!((options.run.redirects_max, options.run.memory_seconds_max), (0, 9));
        assert_eq!(options.time_zone.iana_name(), Some("Asia/Tokyo"));
        assert_eq!(problems(&settings), [""; 0]);
    }

    #[test]
    fn invalid_sieve_settings_are_reported() {
        let mut settings = Settings::default();
        settings.sieve.disabled_extensions = vec!["Regex".to_owned()];
        settings.sieve.time_zone = "Mars/Olympus".to_owned();
        settings.sieve.vacation_envelope_sender = "recipient".to_owned();
        settings.lmtp.recipient_delimiter = "@".to_owned();
        assert_eq!(problems(&settings).len(), 4);
    }
}
