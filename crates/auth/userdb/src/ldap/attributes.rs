//! Converts the attributes of a directory entry.

use std::collections::HashMap;

use ldap3::SearchEntry;
use mailstore::source_key::SourceId;
use sasl::Secret;

use super::{LdapOptions, locks};
use crate::entry::{Entry, StoredPassword};
use crate::fields::restrict_networks;

/// Returns the attributes to ask for. A server ignores those that it does not know (RFC 4511 §4.5.1.8).
pub(super) fn wanted(options: &LdapOptions) -> Vec<String> {
    let optional = [&options.password, &options.quota, &options.aliases, &options.networks];
    let configured = optional.into_iter().flatten().chain([&options.address]).chain(&options.ids);
    configured.cloned().chain(locks::attributes().map(str::to_owned)).collect()
}

/// Returns the user of an entry. One without an address is not a mail user.
pub(super) fn entry(found: &SearchEntry, options: &LdapOptions) -> Option<Entry> {
    let values = |name: &Option<String>| name.as_ref().map_or(&[][..], |name| texts(found, name));
    let (address, others) = texts(found, &options.address).split_first()?;
    let password = match values(&options.password).first() {
        _ if options.password.is_none() => StoredPassword::BindDn(found.dn.clone()),
        Some(hash) => StoredPassword::Hash(Secret::new(hash.clone())),
        None => StoredPassword::None,
    };
    // Active Directory's `proxyAddresses` have their type in front.
    let aliases = others.iter().chain(values(&options.aliases)).map(|alias| match alias.split_once(':') {
        Some((kind, address)) if kind.eq_ignore_ascii_case("smtp") => address.to_owned(),
        _ => alias.clone(),
    });
    let mut entry = Entry::new(address.clone(), password, aliases.collect());
    entry.id = options
        .ids
        .iter()
        .find_map(|name| Some(SourceId { kind: name.clone(), value: first_value(found, name)?.to_vec() }));
    entry.restrictions = locks::restrictions(|name| first_value(found, name), jiff::Timestamp::now());
    if let (Some(name), networks @ [_, ..]) = (&options.networks, values(&options.networks)) {
        restrict_networks(&mut entry.restrictions, name, &networks.join(","));
    }
    Some(entry.with_quota(values(&options.quota).first().map(String::as_str), options.quota_unit))
}

/// Returns whether an entry shows another ID of the same kind, so that a search for this one cannot have found it.
pub(super) fn has_other_id(found: &SearchEntry, id: &SourceId) -> bool {
    first_value(found, &id.kind).is_some_and(|value| !value.eq_ignore_ascii_case(&id.value))
}

/// Attribute names are case-insensitive.
fn named<'a, V>(attributes: &'a HashMap<String, Vec<V>>, attribute: &str) -> Option<&'a [V]> {
    let found = attributes.iter().find(|(name, _)| name.eq_ignore_ascii_case(attribute));
    found.map(|(_, values)| values.as_slice())
}

fn texts<'a>(found: &'a SearchEntry, attribute: &str) -> &'a [String] {
    named(&found.attrs, attribute).unwrap_or_default()
}

/// The client library files a binary value as text if it happens to be valid UTF-8.
fn first_value<'a>(found: &'a SearchEntry, attribute: &str) -> Option<&'a [u8]> {
    match named(&found.bin_attrs, attribute) {
        Some(values) => values.first().map(Vec::as_slice),
        None => texts(found, attribute).first().map(String::as_bytes),
    }
}
