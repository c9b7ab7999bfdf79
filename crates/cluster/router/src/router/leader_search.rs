//! Decides which node a call asks next, and when it gives up.

use std::sync::Arc;

use futures::future::BoxFuture;
use mailstore::ports::StorageNode;
use mailstore::{GroupId, StoreError};
use tokio::time::timeout_at;

use super::{Router, Routes, name_destination};
use crate::destination::Destination;
use crate::group_gate::{GroupGate, Place};
use crate::request_limiter::Admitted;
use crate::retry::{Attempts, group_unavailable, is_no_response, should_retry};

/// One call's search for the leader of its group.
pub(super) struct LeaderSearch<'a> {
    router: &'a Router,
    attempts: &'a mut Attempts,
    destination: Destination,
    /// Whether an earlier request may have taken effect.
    is_uncertain: bool,
    /// The pass in progress, except while its request is in flight.
    pass: Option<SearchPass>,
}

/// One pass over the replicas of a group.
struct SearchPass {
    group: GroupId,
    gate: GroupGate,
    place: Option<Place>,
    /// The next node to ask comes last.
    candidates: Vec<String>,
    asked: Vec<String>,
    failures: Vec<(String, StoreError)>,
}

/// A request in flight, with its permit.
pub(super) struct Request {
    node: String,
    admitted: Admitted,
    pass: SearchPass,
}

/// The node to ask, and the request that it has admitted.
type Admission = (Arc<dyn StorageNode>, Request);

impl<'a> LeaderSearch<'a> {
    pub(super) fn new(router: &'a Router, attempts: &'a mut Attempts, destination: Destination) -> Self {
        Self { router, attempts, destination, is_uncertain: false, pass: None }
    }

    /// Returns the next node to ask, after a pause if a whole pass has failed.
    ///
    /// # Errors
    /// Why no leader has served the call in time.
    pub(super) fn next_request(&mut self) -> BoxFuture<'_, Result<Admission, StoreError>> {
        Box::pin(async move {
            let router = self.router;
            loop {
                let mut pass = match self.pass.take() {
                    Some(pass) => pass,
                    None => self.begin_pass().await?,
                };
                while let Some(name) = pass.candidates.pop() {
                    pass.asked.push(name.clone());
                    let Some((node, limiter)) = router.node(&name).zip(router.limiter(&name)) else {
                        continue;
                    };
                    name_destination(&name, pass.group);
                    let admitted = limiter.admit(self.attempts, || router.inner.links.to(&name)).await;
                    let request = Request {
                        admitted: admitted.map_err(|error| final_error(error, self.is_uncertain))?,
                        node: name,
                        pass,
                    };
                    return Ok((node, request));
                }
                self.end_pass(pass).await?;
            }
        })
    }

    /// Completes when a request has waited too long for its response.
    pub(super) fn expired<'b>(&'b self, request: &'b mut Request) -> BoxFuture<'b, ()> {
        Box::pin(request.admitted.expired(self.attempts))
    }

    /// Records the leader that has served the call.
    pub(super) fn succeeded(&self, Request { node, admitted, pass }: Request) {
        admitted.finish(None);
        self.router.note_response(&node, None);
        self.router.remember(pass.group, node);
        self.note_answer(&pass);
    }

    /// Records the failure of a request.
    ///
    /// # Errors
    /// The error of the call, if it must not be retried.
    pub(super) fn failed(&mut self, request: Request, error: StoreError) -> Result<(), StoreError> {
        let Request { node, admitted, mut pass } = request;
        let group = pass.group;
        admitted.finish(Some(&error));
        self.router.note_response(&node, Some(&error));
        match error {
            StoreError::NotLeader { hint } => {
                // The leader may be on a node that has just joined the group.
                let untried_leader = hint.as_ref().filter(|leader| !pass.asked.contains(leader));
                pass.candidates.extend(untried_leader.cloned());
                self.router.follow(group, &node, hint, &mut pass.candidates);
            }
            // The next pass begins at once, in the slot's new group.
            error if self.router.redirect(self.destination, &error) => return Ok(()),
            StoreError::Overloaded if self.attempts.login_step.is_some() => return Err(error),
            error if should_retry(&error) => {
                tracing::debug!(group = group.0, %node, %error, "call failed; retrying");
                self.is_uncertain |= may_have_taken_effect(&error);
                self.router.forget(group, &node);
                pass.failures.push((node, error));
            }
            error => {
                self.note_answer(&pass);
                return Err(final_error(error, self.is_uncertain));
            }
        }
        self.pass = Some(pass);
        Ok(())
    }

    fn note_answer(&self, pass: &SearchPass) {
        if self.attempts.needs_quorum {
            pass.gate.mark_up(pass.group);
        }
    }

    async fn begin_pass(&mut self) -> Result<SearchPass, StoreError> {
        // Older nodes would misread the call. The wait is short unless one of them holds the level back.
        while let Some(reason) = self.router.routes().layout.below_floor.clone() {
            self.router.pause(self.attempts).await.map_err(|_| StoreError::Unavailable(reason.into()))?;
        }
        let group = self.router.group_at(self.destination);
        let gate = self.router.inner.gates.of(group);
        Ok(SearchPass {
            group,
            place: self.router.take_place(&gate, self.attempts).await?,
            gate,
            candidates: self.router.candidates(group),
            asked: Vec::new(),
            failures: Vec::new(),
        })
    }

    /// Waits for the next pass, after one that has found no leader.
    async fn end_pass(&mut self, pass: SearchPass) -> Result<(), StoreError> {
        let SearchPass { group, gate, place, asked, failures, .. } = pass;
        let cause = group_unavailable(group, &failures);
        let silent = failures.iter().filter(|(_, error)| is_no_response(error));
        let lacks_majority = silent.count() * 2 > asked.len();
        if lacks_majority || failures.iter().all(|(_, error)| shows_outage(error, self.attempts)) {
            gate.mark_down(group, cause.clone());
        }
        drop(place);
        self.router.check_not_lost(group).map_err(|error| final_error(error, self.is_uncertain))?;
        let end = self.attempts.end_of_patience(gate.down_since());
        let turn = self.router.await_turn(&gate, self.attempts);
        let paused = match end {
            Some(end) => timeout_at(end, turn).await.ok().and_then(Result::ok),
            None => turn.await.ok(),
        };
        paused.ok_or_else(|| final_error(cause, self.is_uncertain))
    }
}

impl Router {
    /// Waits for one of the gate's places, which limit how many subscriptions search a group at once. Other calls need none.
    async fn take_place(&self, gate: &GroupGate, attempts: &Attempts) -> Result<Option<Place>, StoreError> {
        let Some(kind) = attempts.subscription else {
            return Ok(None);
        };
        let entered = Box::pin(gate.enter(kind, attempts.deadline(), || self.jitter()));
        entered.await.map(Some)
    }

    /// Backs off after a failed pass. While the group is down, a call skips the passes that another has just made.
    async fn await_turn(&self, gate: &GroupGate, attempts: &mut Attempts) -> Result<(), StoreError> {
        loop {
            let shortest_pause = attempts.backoff() / 2;
            attempts.pause(self.jitter()).await?;
            if attempts.subscription.is_some() || gate.take_turn(shortest_pause) {
                return Ok(());
            }
        }
    }

    /// Updates the slot map from a `WrongGroup` error. Returns whether the map changed.
    fn redirect(&self, destination: Destination, refusal: &StoreError) -> bool {
        let (Destination::Slot(slot), StoreError::WrongGroup { epoch, group: Some(group) }) =
            (destination, refusal)
        else {
            return false;
        };
        let mut routes = self.inner.routes.write();
        let mut layout = routes.layout.clone();
        let changed = layout.learn(slot, *group, *epoch);
        if changed {
            *routes =
                Arc::new(Routes { layout, nodes: routes.nodes.clone(), limiters: routes.limiters.clone() });
        }
        changed
    }
}

/// Returns whether a node's failure would meet every call to its group. Overload and slot moves do not, and a command can be
/// unavailable for a reason of its own, such as an index that is being built.
fn shows_outage(error: &StoreError, attempts: &Attempts) -> bool {
    is_no_response(error) || (attempts.subscription.is_some() && matches!(error, StoreError::Unavailable(_)))
}

/// Returns whether a call that failed with this error may have been applied, or may still be.
fn may_have_taken_effect(error: &StoreError) -> bool {
    matches!(error, StoreError::OutcomeUnknown)
}

/// Returns the error to report when earlier attempts may have been applied. Only a rejection is conclusive, because it
/// comes from the node that holds the request's deduplication record.
fn final_error(error: StoreError, uncertain: bool) -> StoreError {
    match error {
        StoreError::Rejected(_) => error,
        _ if uncertain => StoreError::OutcomeUnknown,
        _ => error,
    }
}
