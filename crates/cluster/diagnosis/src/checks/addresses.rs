//! Addresses that disagree with the identity source.

use std::collections::{BTreeMap, BTreeSet};

use crate::fix::{Fix, word};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Returns one problem for each kind of conflict, with all its addresses.
pub(super) fn conflicts(cluster: &Diagnosis) -> Vec<Problem> {
    let mut kinds: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for conflict in cluster.processes.iter().flat_map(|process| &process.address_conflicts) {
        kinds.entry(&conflict.kind).or_default().insert(&conflict.address);
    }
    let problems = kinds.into_iter().filter_map(|(kind, addresses)| {
        let (text, fix) = explain(kind, &word(addresses.first()?));
        let detail = format!("{text}: {}", addresses.into_iter().collect::<Vec<_>>().join(", "));
        Some(Problem::new(Check::UserSources, text, fix).in_detail(&detail))
    });
    problems.collect()
}

fn explain(kind: &str, address: &str) -> (&'static str, Fix) {
    let (text, advice, command) = match kind {
        "owner_missing" => (
            "mail is deferred for accounts whose user the identity source no longer finds",
            "If the user has a new address, rename the account; if they have got mail in a second account there, first move it with \
             `facteur mailbox transfer`. For a new login name, use `facteur account passwd --from-source --login-name`. \
             If they have left, use `facteur account remove`, or give it a forward or a member. After seven days its mail is refused.",
            format!("facteur account rename {address} NEW-ADDRESS"),
        ),
        "other_user" => (
            "mail is deferred for accounts whose address the identity source gives to another user",
            "If it is the same person in a recreated entry, use `facteur account passwd --from-source`. Otherwise give the account another \
             address.",
            format!("facteur account rename {address} OTHER-ADDRESS"),
        ),
        "not_renamed" => (
            "accounts cannot take their user's new address from the identity source, which can defer mail for the old one",
            "Free the new address. If two users have swapped theirs, give one of the accounts any other address, and both follow. For another \
             domain, rename the account to its new address, which shows what prevents that.",
            format!("facteur account rename {address} OTHER-ADDRESS"),
        ),
        "vacated" => (
            "mail is deferred for the former addresses of renamed accounts, which the identity source still has",
            "Change the address in the source. If it is another person's now, create their account, and then run `facteur account passwd \
             --from-source` for it.",
            format!("facteur account add {address}"),
        ),
        "administrators_alias" => (
            "aliases that an administrator has set keep addresses from the users whom the identity source gives them to",
            "Their mail goes to the alias's account. Remove the alias, or take the address from the user in the source.",
            format!("facteur alias remove {address}"),
        ),
        // This is also what a later version's kind gets.
        _ => (
            "mail is deferred for addresses whose users the identity source does not name clearly",
            "A shared alias can have 1,000 users, within the LDAP server's size limit, and the filter or query must compare the domain. \
             Correct the source, and test the address on a storage node.",
            format!("facteur identity test {address} --protocol lmtp"),
        ),
    };
    (text, Fix::new(format!("{advice} The report follows within two minutes."), command))
}
