//! Dovecot's extra fields, as a passwd-file or the columns of a query give them.

use std::net::IpAddr;

use ipnet::IpNet;
use mailstore::source_key::SourceId;
use sasl::Restrictions;

use crate::entry::Entry;

/// What a field means.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    User,
    Quota,
    Aliases,
    StableId,
    Networks,
    /// Forbids logins: by its meaning, or because it is a restriction that cannot be enforced.
    Lock,
    /// Concerns only Dovecot's own storage.
    Irrelevant,
    Unknown,
}

impl Field {
    /// Classifies a name in lower case.
    pub(crate) fn named(name: &str) -> Self {
        match name.trim_prefix("userdb_") {
            "user" => Self::User,
            "quota_rule" | "quota_storage_size" => Self::Quota,
            // Dovecot's `userdb_quota` names a quota backend.
            "quota" if name == "quota" => Self::Quota,
            "aliases" => Self::Aliases,
            "stable_id" => Self::StableId,
            "allow_nets" => Self::Networks,
            "nologin"
            | "fail"
            | "deny"
            | "tempfail"
            | "noauthenticate"
            | "allow_real_nets"
            | "delay_until"
            | "check_client_fp"
            | "check_client_cert_fp"
            | "check_client_pubkey_fp" => Self::Lock,
            "uid" | "gid" | "home" | "mail" | "reason" => Self::Irrelevant,
            _ => Self::Unknown,
        }
    }
}

impl Entry {
    /// Applies a field, whose name is in lower case, from the source of this `kind`.
    pub(crate) fn with_field(mut self, kind: &str, name: &str, value: &str) -> Self {
        match Field::named(name) {
            Field::User => value.clone_into(&mut self.address),
            Field::Quota => return self.with_quota(Some(value), 1),
            Field::Aliases => self.aliases.extend(items(value).map(str::to_owned)),
            Field::StableId if value.is_empty() => self.id = None,
            Field::StableId => self.id = Some(SourceId { kind: kind.to_owned(), value: value.into() }),
            Field::Networks => restrict_networks(&mut self.restrictions, name, value),
            Field::Lock => self.restrictions.locked_by = Some(name.to_owned()),
            Field::Irrelevant => {}
            Field::Unknown => self.restrictions.ignored.push(name.to_owned()),
        }
        self
    }
}

/// Applies `allow_nets` as Dovecot does: an invalid item matches no client, and neither does an empty list.
pub(crate) fn restrict_networks(restrictions: &mut Restrictions, name: &str, value: &str) {
    let network = |item: &str| item.parse().or_else(|_| item.parse::<IpAddr>().map(IpNet::from)).ok();
    restrictions.rules.networks = items(&value.replace(['[', ']'], "")).filter_map(network).collect();
    if restrictions.rules.networks.is_empty() {
        restrictions.locked_by = Some(name.to_owned());
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(|character: char| character == ',' || character.is_whitespace())
        .filter(|item| !item.is_empty())
}
