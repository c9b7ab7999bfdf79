//! Tells an account from the earlier holders of its address.

use std::path::Path;
use std::time::{Duration, SystemTime};

use mailstore::account::{Account, Restoration};
use mailstore::address::Address;
use mailstore::{AccountId, ClusterId};

use crate::error::ImportError;

/// The coarsest resolution of modification times in a file system.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);

/// The account that an export or a state file belongs to.
#[derive(Clone, Debug)]
pub struct AccountIdentity {
    /// The address that the operator knows it by.
    pub address: Address,
    pub(crate) id: AccountId,
    pub(crate) cluster: Option<ClusterId>,
    /// A restore may give an account a new ID.
    pub(crate) restored_from: Option<AccountId>,
    pub(crate) created: SystemTime,
    /// Whether the export only supplements this very account, whatever its address is by then.
    pub(crate) is_supplement: bool,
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
            is_supplement: false,
        }
    }

    /// Marks the export as one that no other account may import.
    #[must_use]
    pub fn with_supplement(self, is_supplement: bool) -> Self {
        Self { is_supplement, ..self }
    }

    /// Describes both accounts if `file` was written for another one with this address. Earlier versions recorded no
    /// ID; their file is another account's if it is older than this one.
    pub(crate) fn conflict(&self, recorded: Option<&str>, file: &Path) -> Option<String> {
        let other = match recorded {
            Some(recorded) => self
                .restored_from
                .into_iter()
                .chain([self.id])
                .all(|id| id.to_string() != recorded)
                .then(|| format!("account {recorded}")),
            None => {
                let written = file.metadata().ok()?.modified().ok()?;
                let is_older = written + TIME_RESOLUTION < self.created && self.restored_from.is_none();
                is_older.then(|| "an earlier account".to_owned())
            }
        }?;
        Some(format!("{other}, but {} is now account {}", self.address, self.id))
    }

    #[cfg(test)]
    pub(crate) fn example(address: &str, id: u8) -> Self {
        Self {
            address: Address::parse(address).expect("an address"),
            id: AccountId([id; 16]),
            cluster: Some(ClusterId([1; 16])),
            restored_from: None,
            created: SystemTime::UNIX_EPOCH,
            is_supplement: false,
        }
    }
}

/// Checks that an export does not mistake mail that is not restored yet for deleted mail.
///
/// # Errors
/// While the restore is unfinished; after a partial one, if the export `removes` messages.
pub fn check_restored(restoration: Option<Restoration>, removes: bool) -> Result<(), ImportError> {
    let lacks_mail =
        |restoration: Restoration| !restoration.is_complete || (removes && restoration.partial_at.is_some());
    if restoration.is_some_and(lacks_mail) { Err(ImportError::NotRestored) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MailLocation;
    use crate::files::manifest::MANIFEST;

    #[test]
    fn incomplete_restore_is_not_exported_as_the_whole_account() {
        let allowed = |is_complete, partial_at| {
            [false, true].map(|removes| {
                check_restored(Some(Restoration { of: None, is_complete, partial_at }), removes).is_ok()
            })
        };
        assert_eq!(allowed(false, None), [false, false]);
        assert_eq!(allowed(true, Some(7)), [true, false]);
        assert_eq!(allowed(true, None), [true, true]);
    }

    #[tokio::test]
    async fn account_gets_only_its_own_export_of_a_replaced_cluster() {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path().join("boss");
        let owner = serde_json::json!({"id": AccountId([1; 16]).to_string(), "cluster": "old"});
        let line = serde_json::json!({"export": {"account": "boss@example.org", "layout": crate::Layout::NestedMaildir, "owner": owner}});
        std::fs::create_dir(&root).expect("created");
        std::fs::write(root.join(MANIFEST), format!("{line}\n")).expect("written");
        let location: MailLocation =
            format!("maildir:{}/%u", directory.path().display()).parse().expect("a location");
        for (source, predecessor, is_allowed) in [
            (Some(1), "old", true),
            (Some(2), "unrelated", false),
            (None, "old", false),
            (None, "unrelated", true),
        ] {
            let account = AccountIdentity {
                restored_from: source.map(|source| AccountId([source; 16])),
                ..AccountIdentity::example("boss@example.org", 9)
            };
            let checked =
                location.check_exported_account("boss", &account, async |cluster| Ok(cluster == predecessor));
            assert_eq!(checked.await.is_ok(), is_allowed, "{source:?} {predecessor}");
        }
    }
}
