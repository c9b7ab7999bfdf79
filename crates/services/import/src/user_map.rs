//! Maps remote user names to local addresses.

use std::collections::BTreeMap;

use mailstore::address::Address;

/// Remote user names and their local login addresses.
#[derive(Clone, Debug, Default)]
pub struct UserMap(BTreeMap<String, Address>);

impl UserMap {
    /// Returns the local address of a user. An unmapped name is used as is if it is an address.
    pub(crate) fn find(&self, name: &str) -> Option<Address> {
        self.listed(name).or_else(|| if name.contains('@') { Address::parse(name) } else { None })
    }

    /// Returns the local address of a user in the list of accounts.
    pub(crate) fn listed(&self, name: &str) -> Option<Address> {
        self.0.get(&name.to_lowercase()).cloned()
    }
}

impl FromIterator<(String, Address)> for UserMap {
    fn from_iter<I: IntoIterator<Item = (String, Address)>>(user_map: I) -> Self {
        let user_map = user_map.into_iter().map(|(name, address)| (name.to_lowercase(), address));
        Self(user_map.collect())
    }
}
