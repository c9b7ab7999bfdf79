//! Secures an account again if the abandoned history was the last to do so. The thief may have used it since the recovery.

use account_store::tables;
use mailstore::StoreError;
use mailstore::border::AccountMarks;
use mailstore::command::{AccountCommand, Command};
use mailstore::support::SupportCommand;
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::marks::Mark;
use super::{CatchUp, Stage};
use crate::restore::parts::apply_locally;
use crate::restore::target::Target;

impl CatchUp<'_> {
    /// For an account that is or was secured again, returns its ancestor secured likewise. Compared with that, whatever the owner set up
    /// after the first securing is a change of the abandoned history alone.
    pub(super) async fn merge_securing(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<Option<MemoryRows>, StoreError> {
        let saved = sides.saved;
        let secure = AccountCommand::Support(SupportCommand::Secure {
            credentials: Some(saved.account.credentials.clone()),
            is_temporary: saved.account.marks.has(AccountMarks::TEMPORARY_PASSWORD),
        });
        let present = read::safeguards(&target.rows)?;
        if read::safeguards(&saved.state.rows)?.secured <= present.secured {
            target.is_secured_again = self.is_marked(target, Mark::Secured(present.secured_version))?;
        } else {
            if self.is_dry_run() {
                apply_locally(&mut target.rows, u64::MAX, self.restorer.began, secure.clone())?;
            } else {
                self.restorer.change(target, Command::Account(secure.clone())).await?;
                // The saved time may be ahead of this cluster's clock.
                if let Some(time) =
                    read::safeguards(&saved.state.rows)?.secured.filter(|time| *time > self.restorer.began)
                {
                    let restore = AccountCommand::Support(SupportCommand::RestoreSecured(time));
                    self.restorer.change(target, Command::Account(restore)).await?;
                }
                self.read_present(target, sides).await?;
                self.mark(target, Mark::Secured(read::safeguards(&target.rows)?.secured_version)).await?;
            }
            target.is_secured_again = true;
            if stage == Stage::Access || !self.is_dry_run() {
                target.changed("secured again, with the saved password".to_owned());
            }
        }
        if !target.is_secured_again {
            return Ok(None);
        }
        let Some(mut ancestor) = sides.ancestor.cloned() else {
            return Ok(None);
        };
        apply_locally(&mut ancestor, u64::MAX, self.restorer.began, secure)?;
        debug_assert_eq!(tables::account(&ancestor)?.id, saved.id);
        Ok(Some(ancestor))
    }
}
