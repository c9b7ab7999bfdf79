//! Restores removed accounts as removed. A removed account accepts no mail, so it is removed again as the last step of its restore,
//! while it is not served yet.

use mailstore::StoreError;
use mailstore::account::{Account, AccountState, Restoration};
use mailstore::border::AccountMarks;
use mailstore::domain::DomainName;
use mailstore::time::Timestamp;

use super::target::Target;
use super::{Restorer, Saved};

const REMOVED: &str = "the account has been removed; run `facteur account restore` first, or use --to; after its retention period, purge it first";
const RESTORED_AS_REMOVED: &str =
    "restored as a removed account; `facteur account restore` brings it back until it is purged";

impl Restorer {
    /// Reports a saved account that is removed and must not return, and returns whether it is one. `has_domain` says whether the
    /// backup has a domain.
    pub(super) fn report_left_out(
        &self,
        target: &mut Target,
        saved: &Account,
        has_domain: impl Fn(&DomainName) -> bool,
    ) -> bool {
        let Some(purge_after) = purge_time(saved) else {
            return false;
        };
        let remedy = format!("to get its mail, use `{} --to ADDRESS` instead of --all", saved.id);
        if purge_after <= self.began {
            target.step.waiting = 0;
            target.note(&format!("removed, and left out because its retention has ended; {remedy}"));
            return true;
        }
        // The domain's name may be another customer's by now.
        let cause = match DomainName::of(&saved.address) {
            _ if is_former(saved) => "its domain has been removed too",
            Some(domain) if !has_domain(&domain) => {
                "the backup has no settings and no other account of its domain"
            }
            Some(_) | None => return false,
        };
        target.step.skipped = std::mem::take(&mut target.step.waiting);
        target.fail(format!("removed, and left out because {cause}; {remedy}"));
        true
    }

    /// Ends the restore of an account by removing it. The account is `None` if a dry run has not created it.
    pub(super) async fn remove_again(
        &self,
        target: &mut Target,
        existing: Option<&Account>,
        restoration: Restoration,
        purge_after: Timestamp,
    ) -> Result<(), StoreError> {
        if let Some(existing) = existing
            && !self.request.is_dry_run
        {
            // If this is interrupted after the removal, the next attempt must know whether the result is partial.
            let unfinished = Restoration { is_complete: false, ..restoration };
            self.set_restoration(target, unfinished).await?;
            self.service.router.restore_removal(existing, purge_after).await?;
            self.set_restoration(target, restoration).await?;
        }
        target.note(RESTORED_AS_REMOVED);
        Ok(())
    }

    /// Handles a target that is removed, to which nothing can be added. If a restore has removed it, that restore is finished.
    pub(super) async fn finish_removed(
        &self,
        target: &mut Target,
        saved: Saved<'_>,
        existing: &Account,
    ) -> Result<(), StoreError> {
        let purge_after = saved.purge_after.filter(|saved| purge_time(existing) == Some(*saved));
        let (Some(purge_after), Some(earlier)) = (purge_after, self.earlier_restore(existing, saved.id))
        else {
            target.fail(REMOVED.to_owned());
            return Ok(());
        };
        if !earlier.is_complete {
            target.id = existing.id;
            let restoration = Restoration { is_complete: true, ..earlier };
            self.remove_again(target, Some(existing), restoration, purge_after).await?;
        }
        match earlier.partial_at {
            Some(_) => target.fail(format!("restored in part, and {REMOVED}")),
            None => target.step.present += std::mem::take(&mut target.step.waiting),
        }
        Ok(())
    }
}

/// Returns when an account may be purged, if it has been removed.
pub(super) fn purge_time(account: &Account) -> Option<Timestamp> {
    match account.state {
        AccountState::Removed { purge_after } => Some(purge_after),
        AccountState::Active | AccountState::Suspended => None,
    }
}

/// Returns whether an account belongs to a removed domain, and so no longer has its address.
pub(super) fn is_former(account: &Account) -> bool {
    account.marks.has(AccountMarks::FORMER)
}
