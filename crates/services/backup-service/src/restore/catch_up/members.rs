//! Catches up with the members of an account. Whoever either history has removed stays out.

use account_store::tables;
use mailstore::Rejection;
use mailstore::StoreError;
use mailstore::command::{AccountCommand, Command};
use mailstore::members::{Members, MembersCommand, MembersError};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;

use super::account::Sides;
use super::{CatchUp, Stage};
use crate::restore::parts::Part;
use crate::restore::setting::Setting;
use crate::restore::target::Target;

const NOT_CONVERTED: &str = "it is a team address here, and an account in the backup; run `facteur team convert`, and repeat the command";

impl CatchUp<'_> {
    /// Fails the account if only the abandoned history has converted it, since nobody could read its mail in a team address.
    /// Returns whether the catch-up can go on.
    pub(super) fn check_converted(
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<bool, StoreError> {
        let is_behind = matches!(stage, Stage::Settings | Stage::Mail)
            && !sides.saved.account.is_team()
            && tables::account(&target.rows)?.is_team();
        if is_behind {
            target.fail(NOT_CONVERTED.to_owned());
        }
        Ok(!is_behind)
    }

    /// Removes members in any stage, and adds them in [`Stage::Settings`], when their accounts exist.
    pub(super) async fn merge_members(
        &self,
        target: &mut Target,
        sides: Sides<'_>,
        stage: Stage,
    ) -> Result<(), StoreError> {
        let present = read::members(&target.rows)?;
        let saved = read::members(&sides.saved.state.rows)?;
        if present.is_empty() && saved.is_empty() {
            return Ok(());
        }
        let at_fork = sides.ancestor.map(readers).transpose()?;
        let abandoned = self.as_known_here(readers(&sides.saved.state.rows)?).await?;
        let earlier = self.as_known_here(at_fork.clone().unwrap_or_default()).await?;
        for (id, address) in &present {
            if abandoned.contains_key(id) {
                continue;
            }
            let what = Setting::Member(*id, address.clone());
            if at_fork.is_none() {
                // The account is about to hold the mail of both histories.
                target.conflict(format!(
                    "{what}: removed, because the backup neither has them nor shows who changed that"
                ));
            } else if !earlier.contains_key(id) {
                continue;
            }
            let change =
                MembersCommand::Change { added: Members::new(), removed: [(*id, address.clone())].into() };
            let outcome =
                self.restorer.change(target, Command::Account(AccountCommand::Members(change))).await;
            target.record(&format!("end of {what}"), outcome)?;
        }
        if stage != Stage::Settings {
            return Ok(());
        }
        for (id, address) in saved {
            let here = self.restorer.member_here(id, &address).await?.unwrap_or(id);
            if present.contains_key(&here) || earlier.contains_key(&here) {
                continue;
            }
            let what = Setting::Member(id, address.clone());
            if at_fork.is_none() {
                target.conflict(format!(
                    "{what}: left out, because the backup does not show whether they were removed here"
                ));
                continue;
            }
            match self.restorer.store_part(target, Part::Member(id, address)).await {
                Err(StoreError::Rejected(
                    refusal @ (Rejection::NoSuchAccount
                    | Rejection::Members(MembersError::WasRemoved | MembersError::TooMany)),
                )) => target.conflict(format!("{what}: {refusal}")),
                outcome => target.record(&what.to_string(), outcome)?,
            }
        }
        Ok(())
    }

    /// Replaces the IDs of saved members with those that a restore has given their accounts.
    async fn as_known_here(&self, saved: Members) -> Result<Members, StoreError> {
        let mut members = Members::new();
        for (id, address) in saved {
            members.insert(self.restorer.member_here(id, &address).await?.unwrap_or(id), address);
        }
        Ok(members)
    }
}

/// Returns the members of an account, or the targets of a team address, which a conversion makes its members.
fn readers(rows: &MemoryRows) -> Result<Members, StoreError> {
    let Some(targets) = read::team_targets(rows)? else {
        return Ok(read::members(rows)?);
    };
    let bound = targets.into_iter().filter_map(|target| Some((target.account()?, target.address)));
    Ok(bound.collect())
}
