//! Maps settings to the components' options. Apart from the memory budget, no policy lives here:
//! names, units and defaults belong to `settings`, limits and behaviour to each component.

pub(crate) mod accounts;
pub(crate) mod admin;
pub mod autoconfig;
pub mod backup;
pub mod destination;
pub mod jmap;
pub(crate) mod line_protocol;
pub(crate) mod lmtp;
pub mod logins;
pub(crate) mod managesieve;
pub mod memory;
pub(crate) mod mta_services;
pub mod offload;
pub mod otlp;
pub(crate) mod outgoing;
pub mod passthrough;
pub(crate) mod pop3;
pub(crate) mod proxy;
pub(crate) mod rspamd;
pub mod sieve;
pub mod storage;
pub mod table_format;
pub(crate) mod telemetry;
pub mod user_sources;
pub mod webhook;

use std::path::Path;

use host::exit::{Exit, Failure, OrExit};
use sasl::Secret;
use settings::{Role, Settings};

/// Runs the validation that needs the components, beyond that of the `settings` crate.
///
/// # Errors
///
/// Returns every problem, one per line.
pub fn check(settings: &Settings) -> Result<(), Failure> {
    let mut problems = proxy::problems(settings);
    problems.extend(memory::MemoryBudget::of(settings).problem());
    problems.extend(telemetry::problem(settings));
    problems.extend(logins::problems(settings));
    problems.extend(user_sources::problems(settings));
    problems.extend(sieve::problems(settings));
    problems.extend(outgoing::problems(settings));
    problems.extend(rspamd::problem(settings));
    problems.extend(webhook::problems(settings));
    problems.extend(passthrough::problems(settings));
    problems.extend(autoconfig::problems(settings));
    problems.extend(jmap::problem(settings));
    problems.extend(destination::problems(settings));
    problems.extend(accounts::problems(settings));
    problems.extend(admin::problems(settings));
    if settings.server.roles.contains(&Role::Storage) && !settings.cluster.seeds.is_empty() {
        let failure = crate::compose::joining::advertised_address(settings).err();
        problems.extend(failure.iter().flat_map(Failure::lines).cloned());
    }
    if let Err(error) = accounts::name_style(settings) {
        problems.push(format!("settings: `imap.personal_prefix` and `imap.hierarchy_separator`: {error}"));
    }
    if let Err(error) = storage::undelete_mailbox(settings) {
        problems.push(format!("settings: `undelete.mailbox`: {error}"));
    }
    if storage::message_bytes_max(settings) > settings.limits.spool_bytes_max.bytes() {
        problems.push("settings: `limits.spool_bytes_max` is too small for the largest message".to_owned());
    }
    if problems.is_empty() { Ok(()) } else { Err(Failure::of_lines(Exit::Config, problems)) }
}

/// Returns whether the process needs the client-facing certificate.
pub fn faces_clients(settings: &Settings) -> bool {
    let has_frontend = settings.server.roles.iter().any(|role| matches!(role, Role::Proxy | Role::Lmtp));
    has_frontend || !settings.listen.api.is_empty()
}

/// Reads a secret from the file that a setting names.
pub fn read_secret(option: &str, file: &Path) -> Result<Secret<String>, Failure> {
    let context = format!("settings: `{option}` ({})", file.display());
    let secret =
        host::text_file::read(file, host::bounded_file::SECRET_BYTES_MAX).or_exit(Exit::Config, context)?;
    // The trailing newline that editors add is not part of the secret.
    Ok(secret.trim_end_matches('\n').to_owned().into())
}

/// Like [`read_secret`], for a secret that must not be empty.
///
/// # Errors
///
/// Fails if the file cannot be read, or is empty.
pub fn read_required_secret(option: &str, file: &Path) -> Result<Secret<String>, Failure> {
    let secret = read_secret(option, file)?;
    if secret.expose().is_empty() {
        Err(Failure::new(
            Exit::Config,
            format!("settings: `{option}` ({}): the file is empty", file.display()),
        ))
    } else {
        Ok(secret)
    }
}

/// Returns the prefix for an error about a file: the setting, and the path.
pub fn file_context(key: &str, file: &Path) -> String {
    format!("settings: `{key}` ({})", file.display())
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    #[test]
    fn secret_is_independent_of_file_encoding() {
        let directory = tempfile::tempdir().expect("a directory");
        let read = |bytes: &[u8]| {
            let file = directory.path().join("secret");
            std::fs::write(&file, bytes).expect("written");
            read_secret("secret", &file).map(|secret| secret.expose().clone())
        };
        let wide: Vec<u8> = "\u{feff}sésame\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in ["sésame".as_bytes(), "\u{feff}sésame\r\n\r\n".as_bytes(), &wide] {
            assert_eq!(read(bytes).expect("read"), "sésame");
        }
        assert_eq!(read(b"\r\n").expect("read"), "");
        assert!(read_required_secret("secret", &directory.path().join("secret")).is_err());
        let refused = read(b"s\xe9same").expect_err("the encoding is not guessed");
        assert!(refused.lines()[0].contains("UTF-8"), "{refused:?}");
    }

    #[test]
    fn defaults_are_valid() {
        assert_eq!(check(&Settings::default()), Ok(()));
    }

    #[test]
    fn all_problems_are_reported_together() {
        let settings = settings_of(&[
            ("account.mailboxes", r"Sent=\Outbox"),
            ("imap.hide_capabilities", "LOGINDISABLED"),
            ("limits.spool_bytes_max", "150MiB"),
            ("lmtp.message_bytes_max", "153599KiB"),
            ("undelete.mailbox", "Recover//Mail"),
        ]);
        let failure = check(&settings).expect_err("refused");
        assert_eq!(failure.exit(), Exit::Config);
        assert_eq!(failure.lines().len(), 4, "{:?}", failure.lines());
    }

    /// The fixed limits in the reference match the components' constants.
    #[test]
    fn fixed_limits_match_the_components() {
        use mail_message::limits as message;
        use mailstore::{address, flags, limits, name};
        let parts: &[(&str, u64)] = &[
            ("Mailboxes per account", limits::MAILBOXES_MAX as u64),
            ("Virtual mailboxes per account", limits::VIRTUAL_MAILBOXES_MAX as u64),
            ("Subscriptions per account", limits::SUBSCRIPTIONS_MAX as u64),
            ("Mailbox name", name::NAME_BYTES_MAX as u64),
            ("Mailbox hierarchy depth", name::NAME_DEPTH_MAX as u64),
            ("Keywords in use per mailbox", flags::KEYWORDS_MAX as u64),
            ("Keyword", flags::KEYWORD_BYTES_MAX as u64),
            ("Account address length", address::ADDRESS_BYTES_MAX as u64),
            ("Queued outgoing Sieve messages per account", limits::OUTGOING_MAX as u64),
            ("Messages per APPEND", limits::APPEND_MESSAGES_MAX as u64),
            ("Messages per STORE, COPY or MOVE", limits::COMMAND_MESSAGES_MAX as u64),
            ("Messages per COPY to another account", limits::TRANSFER_COPY_MESSAGES_MAX as u64),
            ("Expunge log entries per mailbox", limits::EXPUNGE_LOG_ROWS_MAX as u64),
            ("Expunge log UID ranges per mailbox", limits::EXPUNGE_LOG_RANGES_MAX as u64),
            ("Session token lifetime", sasl::TOKEN_LIFETIME.as_secs()),
            ("Command tag length", imap_wire::types::TAG_BYTES_MAX as u64),
            ("Alternatives of nested ORs in SEARCH", imap_wire::types::SEARCH_ALTERNATIVES_MAX as u64),
            (
                "Nesting depth in SEARCH, where 1024 alternatives count as 10",
                imap_wire::types::SEARCH_DEPTH_MAX as u64,
            ),
            ("Wildcards per LIST pattern", imap_wire::list_match::WILDCARDS_MAX as u64),
            ("Size of a message that gets a summary", message::MESSAGE_BYTES_MAX as u64),
            ("MIME nesting depth", message::DEPTH_MAX as u64),
            ("MIME parts per message", message::PARTS_MAX as u64),
            ("Header size parsed per part", message::HEADER_PARSE_BYTES_MAX as u64),
            ("Addresses per ENVELOPE field", message::ADDRESSES_MAX as u64),
            ("Parameters per MIME header field", message::PARAMETERS_MAX as u64),
        ];
        assert_eq!(parts.len(), settings::FIXED_LIMITS.len());
        for (limit, (name, value)) in settings::FIXED_LIMITS.iter().zip(parts) {
            assert!(limit.name.starts_with(name), "{} is not {name}", limit.name);
            assert_eq!(limit.value, *value, "{name}");
        }
    }

    /// A setting that nothing reads would have no effect.
    #[test]
    fn every_option_is_read() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let readers = ["server", "cli", "auth/pki", "storage/data-dir", "support/host"];
        let source = readers.map(|reader| product_source(&crates.join(reader).join("src"))).concat();
        let unread: Vec<_> = Settings::default()
            .effective()
            .iter()
            .filter(|option| {
                let (section, name) = option.key.split_once('.').expect("a section and a name");
                !source.contains(&format!("{section}.{name}")) && !source.contains(&format!(".{name}"))
            })
            .map(|option| option.key)
            .collect();
        assert!(unread.is_empty(), "{unread:?}");
    }

    /// Returns the source of all files under a directory, without their tests.
    fn product_source(directory: &Path) -> String {
        let mut source = String::new();
        for entry in std::fs::read_dir(directory).expect("a list") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                source.push_str(&product_source(&path));
                continue;
            }
            let text = std::fs::read_to_string(&path).expect("text");
            source.push_str(text.split("#[cfg(test)]").next().unwrap_or_default());
        }
        source
    }
}
