//! Spreads a restore of all accounts over the nodes.
//!
//! Each node takes one part of the backup after the other. The node that runs the restore takes parts too, and afterwards does
//! what another node could not: a part in which that node failed, and the few accounts that depend on the whole backup.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use backup::{Coverage, Damage, GroupState, Handover};
use futures::future::{try_join, try_join_all};
use futures::{StreamExt, TryFutureExt};
use mailstore::address::Address;
use mailstore::ids::SLOT_COUNT;
use mailstore::ports::backup::{RestoreInventory, RestoreRequest, RestoreShare, RestoreStage, ShareStep};
use mailstore::undelete::PointInTime;
use mailstore::{AccountId, GroupId, Slot, StoreError};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::Restorer;
use super::all::{Pass, SavedGroup};
use super::successor::Successors;
use super::target::Target;
use crate::error::store_error;
use crate::service::send_progress;

/// A node that is silent for this long counts as failed.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A restore of all accounts, on the node that runs it.
pub(super) struct Spread<'a> {
    pub(super) restorer: &'a Restorer,
    pub(super) coverage: &'a Coverage,
    pub(super) unrecorded: BTreeMap<GroupId, Vec<Damage>>,
    pub(super) successors: Successors,
    pub(super) inventory: Mutex<RestoreInventory>,
    /// What concerns no single account.
    pub(super) report: Mutex<Target>,
}

/// The slots of a saved group that leave this remainder.
#[derive(Clone, Copy)]
struct Part {
    group: GroupId,
    remainder: usize,
    divisor: usize,
}

/// What another node has left of a part.
enum Rest {
    /// The accounts that the node was told to leave out.
    Excepted,
    /// All accounts but those that the node has reported as done.
    Unreported(BTreeSet<Address>),
}

/// The work of one stage.
struct Work {
    stage: RestoreStage,
    parts: Mutex<VecDeque<Part>>,
    /// Only this node knows the successors, and the domains that decide on a removed account.
    excepted: BTreeSet<AccountId>,
}

impl Work {
    fn next_part(&self) -> Option<Part> {
        self.parts.lock().pop_front()
    }
}

impl Spread<'_> {
    /// Takes all accounts through a stage.
    pub(super) async fn run(&self, stage: RestoreStage) -> Result<(), StoreError> {
        let nodes = self.restorer.service.router.other_nodes();
        let groups = &self.coverage.groups;
        let divisor = (nodes.len() + 1).div_ceil(groups.len().max(1));
        let parts = groups
            .iter()
            .flat_map(|&group| (0..divisor).map(move |remainder| Part { group, remainder, divisor }));
        let mut excepted = self.inventory.lock().removed.clone();
        excepted.extend(self.successors.keys());
        let work = &Work { stage, parts: Mutex::new(parts.collect()), excepted };
        let own = async {
            while let Some(part) = work.next_part() {
                self.visit(part, stage.into(), |_, _| true).await?;
            }
            Ok(())
        };
        let others = try_join_all(nodes.iter().map(|node| self.delegate(node, work)));
        let ((), rests) = try_join(own, others).await?;
        for (part, rest) in rests.into_iter().flatten() {
            let is_left = |group: &GroupState, id| match &rest {
                Rest::Excepted => work.excepted.contains(&id),
                Rest::Unreported(done) => {
                    work.excepted.contains(&id)
                        || group.address_of(id).is_none_or(|address| !done.contains(address))
                }
            };
            self.visit(part, stage.into(), is_left).await?;
        }
        self.visit_handovers(stage.into(), |_| true).await
    }

    pub(super) async fn create_removed_accounts(&self) -> Result<(), StoreError> {
        let removed = self.inventory.lock().removed.clone();
        if removed.is_empty() {
            return Ok(());
        }
        for &group in &self.coverage.groups {
            let whole = Part { group, remainder: 0, divisor: 1 };
            self.visit(whole, Pass::RemovedAccounts, |_, id| removed.contains(&id)).await?;
        }
        self.visit_handovers(Pass::RemovedAccounts, |id| removed.contains(&id)).await
    }

    /// Runs a pass on the selected accounts that had left one group, and that their new one had not saved yet.
    async fn visit_handovers(
        &self,
        pass: Pass,
        is_selected: impl Fn(AccountId) -> bool,
    ) -> Result<(), StoreError> {
        let Restorer { repository, at, .. } = self.restorer;
        for handover in &self.coverage.handovers {
            let states = async {
                let then = repository.handed_over(handover, *at).await?;
                let latest = match at {
                    Some(_) => repository.group(handover.to).state_at(None).await?,
                    None => None,
                };
                backup::Result::Ok((then, latest))
            };
            let (then, latest) = match states.await {
                Ok(states) => states,
                Err(error) if error.is_loss() => {
                    self.report.lock().fail(format!("group {}: {error}", handover.from.0));
                    continue;
                }
                Err(error) => return Err(store_error(error)),
            };
            self.report.lock().note(&describe(handover));
            let group = &SavedGroup {
                then,
                latest,
                unrecorded: &[],
                successors: &self.successors,
                inventory: &self.inventory,
            };
            let is_selected = |id: AccountId| handover.slots.contains(&id.slot()) && is_selected(id);
            self.restorer.visit_group(group, pass, is_selected).await?;
        }
        Ok(())
    }

    /// Returns whether a part has the newest state of a slot.
    fn has(&self, part: Part, slot: Slot) -> bool {
        usize::from(slot.0) % part.divisor == part.remainder && !self.coverage.is_superseded(part.group, slot)
    }

    /// Runs a pass on the selected accounts of a part, on this node.
    async fn visit(
        &self,
        part: Part,
        pass: Pass,
        is_selected: impl Fn(&GroupState, AccountId) -> bool,
    ) -> Result<(), StoreError> {
        let (then, latest) = match self.restorer.saved_group(part.group).await {
            Ok(Some(states)) => states,
            Ok(None) => return Ok(()),
            Err(error) if error.is_loss() => {
                self.report.lock().fail(format!("group {}: {error}", part.group.0));
                return Ok(());
            }
            Err(error) => return Err(store_error(error)),
        };
        let group = &SavedGroup {
            then,
            latest,
            unrecorded: self.unrecorded.get(&part.group).map_or(&[], Vec::as_slice),
            successors: &self.successors,
            inventory: &self.inventory,
        };
        let is_selected = |id: AccountId| self.has(part, id.slot()) && is_selected(&group.then, id);
        self.restorer.visit_group(group, pass, is_selected).await
    }

    /// Gives a node parts until there is none or it fails, and returns what it has left of them.
    ///
    /// # Errors
    /// Only when the client has disconnected.
    async fn delegate(&self, node: &str, work: &Work) -> Result<Vec<(Part, Rest)>, StoreError> {
        let mut rests = Vec::new();
        while let Some(part) = work.next_part() {
            let share = self.share_of(part, work);
            let has_exceptions = !share.except.is_empty();
            let mut done = BTreeSet::new();
            let mut has_begun = false;
            let router = &self.restorer.service.router;
            let mut client = self.restorer.progress.clone();
            let mut steps = router.restore_share(node, share).try_flatten_stream().boxed();
            let outcome = loop {
                match timeout(SILENCE_MAX, steps.next()).await {
                    Ok(Some(Ok(ShareStep::Progress(step)))) => {
                        has_begun = true;
                        if step.is_done {
                            done.extend(step.address.clone());
                        }
                        send_progress(&mut client, step).await?;
                    }
                    Ok(Some(Ok(ShareStep::Running))) => {}
                    Ok(Some(Ok(ShareStep::Done(found)))) => break Ok(found),
                    Ok(Some(Err(error))) => break Err(error),
                    Ok(None) | Err(_) => break Err(StoreError::unavailable("it has stopped reporting")),
                }
            };
            match outcome {
                Ok(found) => self.inventory.lock().merge(found),
                Err(error) => {
                    tracing::warn!(node, group = part.group.0, %error, "a node failed to run its share of a restore; taking it over");
                    if has_begun && work.stage == RestoreStage::Mail {
                        self.report.lock().note(&format!(
                            "{node} failed during its share, which another node completed; the accounts that it finished last, and what failed in them, may not be listed"
                        ));
                    }
                    rests.push((part, Rest::Unreported(done)));
                    break;
                }
            }
            if has_exceptions {
                rests.push((part, Rest::Excepted));
            }
        }
        Ok(rests)
    }

    fn share_of(&self, part: Part, work: &Work) -> RestoreShare {
        let restorer = self.restorer;
        let excepted = work.excepted.iter().copied();
        RestoreShare {
            request: RestoreRequest { at: restorer.at.map(PointInTime::At), ..restorer.request.clone() },
            began: restorer.began,
            stage: work.stage,
            group: part.group,
            as_of: self.coverage.as_of.get(&part.group).copied().unwrap_or_default(),
            slots: (0..SLOT_COUNT).map(Slot).filter(|slot| self.has(part, *slot)).collect(),
            except: excepted.filter(|id| self.has(part, id.slot())).collect(),
        }
    }
}

fn describe(handover: &Handover) -> String {
    let Handover { from, to, .. } = handover;
    let which = if handover.is_exact { "at the move" } else { "at the last backup before it" };
    format!(
        "the backup of group {} does not have the accounts that had just moved there from group {}; their state {which} is used, whose time is shown under AS OF",
        to.0, from.0,
    )
}
