//! The options that change a domain's settings.

use clap::Args;
use clap::builder::BoolishValueParser;
use mailstore::domain::{DomainChange, DomainField, DomainName, DomainSettings, Hosting};
use mailstore::sharing::SharingPolicy;

use crate::arguments::addresses::parse_domain;
use crate::arguments::size::{Limit, count_limit, storage_limit};

/// The value that leaves a setting to the site.
const SITE: &str = "site";

/// A value that an option sets or clears.
#[derive(Clone, Debug)]
struct Setting<T>(Option<T>);

/// Settings of a domain.
#[derive(Clone, Debug, Args)]
pub struct SettingArguments {
    /// Storage quota of new accounts, e.g. 2GiB, or `site` for the configured default
    #[arg(long, value_name = "SIZE", value_parser = parse_default_storage)]
    default_storage: Option<Limit>,
    /// Message quota of new accounts, or `site`
    #[arg(long, value_name = "COUNT", value_parser = parse_default_count)]
    default_messages: Option<Limit>,
    /// Mailbox quota of new accounts, or `site`
    #[arg(long, value_name = "COUNT", value_parser = parse_default_count)]
    default_mailboxes: Option<Limit>,
    /// Maximum number of accounts, or `none`
    #[arg(long, value_name = "COUNT", value_parser = count_limit)]
    max_accounts: Option<Limit>,
    /// Maximum sum of the accounts' storage quotas, e.g. 500GiB, or `none`
    #[arg(long, value_name = "SIZE", value_parser = storage_limit)]
    max_storage: Option<Limit>,
    /// With whom its users share mailboxes: `off`, `domain`, `anywhere`, or `site` for the configured policy
    #[arg(long, value_name = "POLICY", value_parser = parse_sharing)]
    sharing: Option<Setting<SharingPolicy>>,
    /// Deliver its mail to the same users in this other domain, or `none`
    #[arg(long, value_name = "DOMAIN", value_parser = parse_alias_target)]
    alias_of: Option<Setting<DomainName>>,
    /// Whether MTAs deliver its mail here; `no` for a domain whose MX has not moved yet
    #[arg(long, value_name = "yes|no", value_parser = BoolishValueParser::new())]
    hosted: Option<bool>,
}

impl SettingArguments {
    /// Converts the given options to a change.
    pub(crate) fn change_of(&self, name: &DomainName) -> DomainChange {
        let limit = |given: Option<Limit>| given.and_then(|limit| limit.0);
        let mut settings = DomainSettings {
            accounts_max: limit(self.max_accounts),
            assigned_bytes_max: limit(self.max_storage),
            sharing: self.sharing.clone().and_then(|setting| setting.0),
            alias_of: self.alias_of.clone().and_then(|setting| setting.0),
            hosting: Hosting::switched(self.hosted.unwrap_or(true)),
            ..DomainSettings::default()
        };
        settings.default_limits.storage_bytes = limit(self.default_storage);
        settings.default_limits.messages = limit(self.default_messages);
        settings.default_limits.mailboxes = limit(self.default_mailboxes);
        let given = [
            self.default_storage.map(|_| DomainField::DefaultStorage),
            self.default_messages.map(|_| DomainField::DefaultMessages),
            self.default_mailboxes.map(|_| DomainField::DefaultMailboxes),
            self.max_accounts.map(|_| DomainField::AccountsMax),
            self.max_storage.map(|_| DomainField::AssignedMax),
            self.sharing.as_ref().map(|_| DomainField::Sharing),
            self.alias_of.as_ref().map(|_| DomainField::AliasOf),
            self.hosted.map(|_| DomainField::Hosting),
        ];
        DomainChange { name: name.clone(), settings, fields: given.into_iter().flatten().collect() }
    }
}

fn parse_default_storage(text: &str) -> Result<Limit, &'static str> {
    parse_default_limit(text, storage_limit)
        .ok_or("expected a number above 0 with B, KiB, MiB, GiB or TiB, or `site`")
}

fn parse_default_count(text: &str) -> Result<Limit, &'static str> {
    parse_default_limit(text, count_limit).ok_or("expected a number above 0, or `site`")
}

/// Refuses `none` and 0, which would be read as unlimited.
fn parse_default_limit(text: &str, parse: fn(&str) -> Result<Limit, &'static str>) -> Option<Limit> {
    if text.eq_ignore_ascii_case(SITE) {
        Some(Limit(None))
    } else {
        parse(text).ok().filter(|limit| limit.0 > Some(0))
    }
}

fn parse_sharing(text: &str) -> Result<Setting<SharingPolicy>, &'static str> {
    let text = text.to_ascii_lowercase();
    match SharingPolicy::parse(&text) {
        None if text != SITE => Err("expected `off`, `domain`, `anywhere` or `site`"),
        policy => Ok(Setting(policy)),
    }
}

fn parse_alias_target(text: &str) -> Result<Setting<DomainName>, &'static str> {
    if text.eq_ignore_ascii_case("none") {
        Ok(Setting(None))
    } else {
        parse_domain(text).map(|name| Setting(Some(name)))
    }
}
