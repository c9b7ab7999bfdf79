//! Options for new accounts and for the router.

use std::path::PathBuf;
use std::time::Duration;

use accounts::AccountDefaults;
use mailstore::account::QuotaLimits;
use mailstore::mailbox::SpecialUse;
use mailstore::name::{MailboxName, SEPARATOR};
use mailstore::name_style::{NameStyle, StyleError};
use mailstore::namespace::is_reserved;
use mailstore::policy::EntryPolicy;
use mailstore::sharing::SharingPolicy;
use router::{RequestLimits, RetryPolicy, RouterOptions, SpoolOptions};
use settings::SharingScope;
use settings::{ByteSize, Settings};

use super::memory::MemoryBudget;
use super::storage::message_bytes_max;
use crate::machine::Machine;

/// The part of the memory budget that uploads share, and its upper bound. Downloads share as much again.
const SHARED_MEMORY_DIVISOR: u64 = 32;
const SHARED_MEMORY_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The special uses by name (RFC 6154 §2, RFC 8457).
const USES: &[(&str, SpecialUse)] = &[
    ("all", SpecialUse::ALL),
    ("archive", SpecialUse::ARCHIVE),
    ("drafts", SpecialUse::DRAFTS),
    ("flagged", SpecialUse::FLAGGED),
    ("important", SpecialUse::IMPORTANT),
    ("junk", SpecialUse::JUNK),
    ("sent", SpecialUse::SENT),
    ("trash", SpecialUse::TRASH),
];

/// Returns the default mailboxes of a new account. Of several with the same special use, the first gets it.
///
/// # Errors
///
/// Fails if `account.mailboxes` is invalid.
pub fn mailboxes(settings: &Settings) -> Result<Vec<(MailboxName, SpecialUse)>, String> {
    let mut mailboxes = listed_mailboxes(settings)?;
    let mut taken = SpecialUse::NONE;
    for (_, uses) in &mut mailboxes {
        uses.0 &= !taken.0;
        taken.0 |= uses.0;
    }
    // A parent that is created for its child would have no use.
    mailboxes.sort_by_key(|(name, _)| name.as_str().matches(SEPARATOR).count());
    Ok(mailboxes)
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub fn problems(settings: &Settings) -> Vec<String> {
    let problem = |cause: String| format!("settings: `account.mailboxes`: {cause}");
    let listed = match listed_mailboxes(settings) {
        Ok(listed) => listed,
        Err(error) => return vec![problem(error)],
    };
    let style = name_style(settings).unwrap_or_default();
    let public = sharing(settings).public_account;
    let deleted = super::storage::undelete_mailbox(settings).unwrap_or_default();
    let cause = |name: &MailboxName| match name.as_str().strip_prefix(style.prefix()) {
        _ if is_reserved(name, public.as_ref()) => Some("is reserved for shared mailboxes".to_owned()),
        _ if deleted.as_ref() == Some(name) => Some("is also `undelete.mailbox`".to_owned()),
        Some(rest) if style.prefix().ends_with('.') => {
            Some(format!("has the personal prefix; write `{}`", rest.replace('.', "/")))
        }
        Some(_) | None => None,
    };
    let causes = listed.iter().filter_map(|(name, _)| Some(format!("`{name}` {}", cause(name)?)));
    causes.map(problem).collect()
}

fn listed_mailboxes(settings: &Settings) -> Result<Vec<(MailboxName, SpecialUse)>, String> {
    let parse = |entry: &settings::NamedValue| {
        let name = MailboxName::parse(&entry.name).map_err(|error| format!("`{}`: {error}", entry.name))?;
        let uses = entry.value.split_whitespace().map(special_use);
        let uses = uses.collect::<Result<Vec<_>, _>>()?;
        Ok((name, SpecialUse(uses.iter().fold(0, |all, one| all | one.0))))
    };
    settings.account.mailboxes.iter().map(parse).collect()
}

/// Returns the policy of log entries. Invalid settings were already rejected at startup.
pub(crate) fn entry_policy(settings: &Settings) -> EntryPolicy {
    let mut special_names = listed_mailboxes(settings).unwrap_or_default();
    special_names.retain(|(_, special_use)| *special_use != SpecialUse::NONE);
    EntryPolicy {
        special_names,
        events: super::webhook::kinds(settings),
        history: Some(settings.history.retention),
        ..EntryPolicy::default()
    }
}

/// Returns the site's settings for sharing.
pub(crate) fn sharing(settings: &Settings) -> storage_node::SharingOptions {
    storage_node::SharingOptions {
        policy: match settings.sharing.policy {
            SharingScope::Auto => None,
            SharingScope::Off => Some(SharingPolicy::Off),
            SharingScope::Domain => Some(SharingPolicy::Domain),
            SharingScope::Anywhere => Some(SharingPolicy::Anywhere),
        },
        public_account: mailstore::address::Address::prepared(&settings.imap.public_account),
    }
}

/// Returns how clients and scripts spell mailbox names.
pub(crate) fn name_style(settings: &Settings) -> Result<NameStyle, StyleError> {
    let imap = &settings.imap;
    NameStyle::new(&imap.personal_prefix, &imap.hierarchy_separator, !imap.public_account.is_empty())
        .map(|style| style.with_dot_leader(imap.dot_leader))
}

/// Parses a special-use attribute such as `\Sent`.
fn special_use(text: &str) -> Result<SpecialUse, String> {
    let name = text.strip_prefix('\\').unwrap_or_default();
    let known = USES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    known
        .map(|(_, special_use)| *special_use)
        .ok_or_else(|| format!("`{text}` is not a special-use attribute (RFC 6154 §2)"))
}

/// Returns the router's options.
#[must_use]
pub fn router(settings: &Settings, spool: PathBuf) -> RouterOptions {
    RouterOptions {
        retry_policy: RetryPolicy { total: settings.cluster.leaderless_timeout, ..RetryPolicy::default() },
        spool: spool_options(settings, spool),
        clock: Machine::clock(),
    }
}

/// Returns the defaults of new accounts.
///
/// # Errors
///
/// Fails if `account.mailboxes` is invalid.
pub fn defaults(settings: &Settings) -> Result<AccountDefaults, String> {
    Ok(AccountDefaults {
        limits: QuotaLimits {
            storage_bytes: limit(settings.quota.storage_bytes.bytes()),
            messages: limit(settings.quota.messages),
            mailboxes: limit(settings.quota.mailboxes),
        },
        mailboxes: mailboxes(settings)?,
        retention: retention(settings),
    })
}

fn spool_options(settings: &Settings, directory: PathBuf) -> SpoolOptions {
    let limits = &settings.limits;
    let total_bytes_max = limits.spool_bytes_max.bytes();
    // The spool may be smaller than the default shares assume.
    let share = |wanted: ByteSize| {
        let most = total_bytes_max - total_bytes_max / 4;
        wanted.bytes().min(most).max(message_bytes_max(settings))
    };
    SpoolOptions {
        directory,
        is_encrypted: settings.encryption.spool || settings.encryption.keys_file.is_some(),
        memory_bytes_max: limits.append_memory_bytes_max.bytes(),
        shared_memory_bytes: if settings.is_set("limits.append_memory_bytes_max") {
            0
        } else {
            shared_memory_bytes(settings)
        },
        total_bytes_max,
        account_bytes_max: share(limits.spool_bytes_per_account_max),
        delivery_bytes_max: share(limits.spool_bytes_for_lmtp_max),
    }
}

/// Returns the memory that is lent to fast transfers in one direction.
pub fn shared_memory_bytes(settings: &Settings) -> u64 {
    (MemoryBudget::of(settings).bytes.bytes() / SHARED_MEMORY_DIVISOR).min(SHARED_MEMORY_BYTES_MAX)
}

/// Returns the request limits per storage node.
pub fn requests(settings: &Settings) -> RequestLimits {
    let count = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
    RequestLimits {
        running_max: count(settings.limits.storage_requests_max),
        waiting_max: count(settings.limits.storage_requests_waiting_max),
    }
}

fn retention(settings: &Settings) -> Duration {
    settings.account.removal_retention
}

/// In the settings, zero means unlimited.
fn limit(value: u64) -> Option<u64> {
    (value != 0).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_accounts_get_special_use_mailboxes() {
        let mailboxes = mailboxes(&Settings::default()).expect("valid");
        let sent = mailboxes.iter().find(|(name, _)| name.as_str() == "Sent").expect("Sent");
        assert_eq!(sent.1, SpecialUse::SENT);
        assert_eq!(mailboxes.len(), 5);
    }

    #[test]
    fn small_spool_is_shared_and_fits_the_largest_message() {
        let check = |total: &str, account: u64, delivery: u64| {
            let mut settings = Settings::default();
            settings.limits.spool_bytes_max = total.parse().expect("a size");
            let spool = spool_options(&settings, PathBuf::new());
            let mib = |bytes: u64| bytes.div_ceil(1024 * 1024);
            let shares = (mib(spool.account_bytes_max), mib(spool.delivery_bytes_max));
            assert_eq!(shares, (account, delivery), "{total}");
        };
        check("4GiB", 1024, 3072);
        check("1GiB", 768, 768);
        // With its trace fields, a delivered message is a little longer than 150 MiB.
        check("151MiB", 151, 151);
    }

    #[test]
    fn zero_quota_is_unlimited() {
        let mut settings = Settings::default();
        settings.quota.messages = 7;
        settings.quota.mailboxes = 8;
        let router = router(&settings, PathBuf::new());
        assert_eq!(
            defaults(&settings).expect("valid").limits,
            QuotaLimits { storage_bytes: None, messages: Some(7), mailboxes: Some(8) }
        );
        assert_eq!(router.retry_policy.total, settings.cluster.leaderless_timeout);
    }

    #[test]
    fn mailboxes_of_dovecots_sample_settings_can_be_created() {
        let listed = r"Old/2024=, Sent=\Sent, Sent Messages=\Sent, Old=\Archive \Sent";
        let settings = testkit::settings_of(&[("account.mailboxes", listed)]);
        assert_eq!(problems(&settings), [""; 0]);
        let created = mailboxes(&settings).expect("valid");
        let created: Vec<_> = created.iter().map(|(name, uses)| (name.as_str(), *uses)).collect();
        let none = SpecialUse::NONE;
        let expected = [
            ("Sent", SpecialUse::SENT),
            ("Sent Messages", none),
            ("Old", SpecialUse::ARCHIVE),
            ("Old/2024", none),
        ];
        assert_eq!(created, expected);
        assert_eq!(entry_policy(&settings).special_names.len(), 3);
    }

    #[test]
    fn mailboxes_that_cannot_work_are_refused() {
        let settings = testkit::settings_of(&[
            ("account.mailboxes", "INBOX.Sent=, Other Users/a=, Recover=, Drafts="),
            ("imap.personal_prefix", "INBOX."),
            ("imap.hierarchy_separator", "."),
            ("undelete.mailbox", "Recover"),
        ]);
        assert_eq!(problems(&settings).len(), 3);
    }
}
