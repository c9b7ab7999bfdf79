//! Tells an account from the earlier holders of its address.

use std::path::Path;
use std::time::{Duration, SystemTime};

use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::{AccountId, ClusterId};

/// Some file systems round modification times to this.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);

/// The account that an export or a state file belongs to.
#[derive(Clone, Debug)]
pub struct AccountIdentity {
    /// The address that the operator knows it by.
    pub address: Address,
    pub(crate) id: AccountId,
    pub(crate) cluster: Option<ClusterId>,
    /// A restore gives an account a new ID.
    pub(crate) restored_from: Option<AccountId>,
    pub(crate) created: SystemTime,
}

impl AccountIdentity {
    /// Identifies an account of a cluster.
    #[must_use]
    pub fn new(account: &Account, cluster: Option<ClusterId>) -> Self {
        Self {
            address: account.address.clone(),
            id: account.id,
            cluster,
            restored_from: account.restoration.and_then(|restoration| restoration.of),
            created: SystemTime::UNIX_EPOCH + Duration::from_millis(account.created.0),
        }
    }

    /// Describes both accounts if `file` was written for another one with this address. Earlier versions recorded no
    /// ID; their file is another account's if it is older than this one.
    pub(crate) fn conflict(&self, recorded: Option<&str>, file: &Path) -> Option<String> {
        let other = match recorded {
            Some(recorded) => {
                let mut own = self.restored_from.into_iter().chain([self.id]);
                own.all(|id| id.to_string() != recorded)
                    .then(|| format!("account {recorded}"))
            }
            None => {
                let written = file.metadata().ok()?.modified().ok()?;
                let is_older = written + TIME_RESOLUTION < self.created && self.restored_from.is_none();
                is_older.then(|| "an earlier account".to_owned())
            }
        }?;
        Some(format!(
            "{other}, but {} is now account {}",
            self.address, self.id
        ))
    }

    #[cfg(test)]
    pub(crate) fn example(address: &str, id: u8) -> Self {
        Self {
            address: Address::parse(address).expect("an address"),
            id: AccountId([id; 16]),
            cluster: Some(ClusterId([1; 16])),
            restored_from: None,
            created: SystemTime::UNIX_EPOCH,
        }
    }
}
