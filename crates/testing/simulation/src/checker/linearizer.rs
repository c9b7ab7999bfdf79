//! A linearizability checker for one account.
//!
//! It follows Lowe's just-in-time linearization: it tracks every state that the account may be in, together with the
//! in-flight operations. An answered query or command must have taken effect between its call and its response; a state
//! is dropped if no order of the in-flight operations leads from it to that response.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use testkit::model::AccountModel;

use super::model;
use super::operation::{Observed, Operation};

/// Maximum number of states kept, or explored for one response. A run that exceeds it has too many unanswered commands.
const STATES_MAX: usize = 4096;

/// Why a response could not be linearized.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LinearizeError {
    /// No order of the operations produces it.
    Impossible(String),
    /// There are too many orders to decide.
    TooManyOrders,
}

/// Identifies an operation on one account.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct OperationId(pub u64);

/// A state that the account may be in.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Candidate {
    model: AccountModel,
    /// In-flight operations, with the effects of those that have already been applied.
    open: BTreeMap<OperationId, Option<Effect>>,
}

impl Candidate {
    /// Closes an operation and applies it. Returns `None` for a query.
    fn apply(&mut self, id: OperationId, operation: &Operation) -> Option<Observed> {
        match (self.open.remove(&id), operation) {
            (Some(Some(Effect::ChoseInbox)), &Operation::Deliver { blob, size, .. }) => {
                let detail = None;
                model::apply(&mut self.model, &Operation::Deliver { blob, size, detail })
            }
            _ => model::apply(&mut self.model, operation),
        }
    }
}

fn is_waiting(effect: &Option<Effect>) -> bool {
    matches!(effect, None | Some(Effect::ChoseInbox))
}

/// The effect of an operation that has no response yet.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Effect {
    /// The response that a command will get.
    Answer(Observed),
    /// The state from which a query will be answered.
    Snapshot(Arc<AccountModel>),
    /// A delivery has found no mailbox for its detail. It has yet to store the message, in INBOX even if the mailbox exists by then.
    ChoseInbox,
}

/// All states that one account may be in.
pub struct Linearizer {
    possible: Vec<Candidate>,
    operations: BTreeMap<OperationId, Operation>,
    next: u64,
}

impl Linearizer {
    /// Returns a checker for an account in this state.
    #[must_use]
    pub fn new(model: AccountModel) -> Self {
        let possible = Candidate { model, open: BTreeMap::new() };
        Self { possible: vec![possible], operations: BTreeMap::new(), next: 0 }
    }

    /// Records a call.
    pub fn call(&mut self, operation: Operation) -> OperationId {
        let id = OperationId(self.next);
        self.next += 1;
        self.operations.insert(id, operation);
        for possible in &mut self.possible {
            possible.open.insert(id, None);
        }
        id
    }

    /// Records a response.
    ///
    /// # Errors
    /// Fails, with the expected responses, if no order of the operations explains it; also fails if that is
    /// undecidable.
    pub fn answer(&mut self, id: OperationId, observed: &Observed) -> Result<(), LinearizeError> {
        let Some(operation) = self.operations.get(&id).cloned() else {
            let text = format!("response without a call: {observed:?}");
            return Err(LinearizeError::Impossible(text));
        };
        let before = std::mem::take(&mut self.possible);
        let mut search = Search {
            operations: &self.operations,
            sought: (id, &operation, observed),
            visited: States::default(),
            found: States::default(),
            expected: Vec::new(),
        };
        for possible in &before {
            search.explain(possible.clone());
        }
        let Search { found: after, mut expected, visited, .. } = search;
        if visited.count > STATES_MAX {
            return Err(LinearizeError::TooManyOrders);
        }
        if after.count == 0 {
            self.possible = before;
            self.possible.iter_mut().for_each(|possible| {
                possible.open.remove(&id);
            });
            self.operations.remove(&id);
            expected.dedup();
            expected.truncate(3);
            return Err(LinearizeError::Impossible(format!(
                "{operation:?} returned {observed:?}, expected {expected:?}"
            )));
        }
        self.operations.remove(&id);
        self.possible = after.into_list();
        Ok(())
    }

    /// Records that the process is gone and everything has been read since, so any operation that has not taken effect
    /// never will.
    pub fn settle(&mut self) {
        self.operations.clear();
        self.change(|possible| {
            possible.open.clear();
            true
        });
    }

    /// Records that an operation has either taken effect by now or never will.
    pub fn close(&mut self, id: OperationId) {
        self.operations.remove(&id);
        self.change(|possible| {
            possible.open.remove(&id);
            true
        });
    }

    /// Records that an operation has not taken effect and never will.
    pub fn forget(&mut self, id: OperationId) {
        self.operations.remove(&id);
        let is_without_effect =
            |effect| matches!(effect, Some(None | Some(Effect::Snapshot(_) | Effect::ChoseInbox)));
        self.change(|possible| is_without_effect(possible.open.remove(&id)));
    }

    /// Applies `change` to every state, keeps those for which it returns `true`, and removes duplicates.
    fn change(&mut self, mut change: impl FnMut(&mut Candidate) -> bool) {
        let mut after = States::default();
        for mut possible in std::mem::take(&mut self.possible) {
            if change(&mut possible) {
                after.add(possible);
            }
        }
        self.possible = after.into_list();
    }

    /// Returns a state that the account may be in.
    #[must_use]
    pub fn state(&self) -> Option<&AccountModel> {
        self.possible.first().map(|possible| &possible.model)
    }

    /// Counts the states that the account may be in.
    #[must_use]
    pub fn states(&self) -> usize {
        self.possible.len()
    }
}

/// The search for states in which an operation produces its observed response.
struct Search<'a> {
    operations: &'a BTreeMap<OperationId, Operation>,
    sought: (OperationId, &'a Operation, &'a Observed),
    visited: States,
    found: States,
    /// The responses that it would have produced in other states.
    expected: Vec<Observed>,
}

impl Search<'_> {
    fn explain(&mut self, possible: Candidate) {
        let (id, operation, observed) = self.sought;
        if self.visited.count > STATES_MAX || !self.visited.add(possible.clone()) {
            return;
        }
        if let Some(Some(effect)) = possible.open.get(&id).filter(|effect| !is_waiting(effect)) {
            let agrees = match effect {
                Effect::Answer(answer) => {
                    self.expected.push(answer.clone());
                    matches(answer, observed)
                }
                Effect::Snapshot(model) => model::is_valid_response(model, operation, observed),
                Effect::ChoseInbox => false,
            };
            if agrees {
                let mut done = possible;
                done.open.remove(&id);
                self.found.add(done);
            }
            return;
        }
        for (other, _) in possible.open.iter().filter(|(_, effect)| effect.is_none()) {
            if let Some(Operation::Deliver { detail: Some(name), .. }) = self.operations.get(other)
                && !model::is_open_to_senders(&possible.model, name)
            {
                let mut next = possible.clone();
                next.open.insert(*other, Some(Effect::ChoseInbox));
                self.explain(next);
            }
        }
        if let Some(done) = self.effect(&possible) {
            self.found.add(done);
        }
        let waiting = possible.open.iter();
        let waiting = waiting.filter(|(other, effect)| **other != id && is_waiting(effect));
        for other in waiting.map(|(other, _)| *other) {
            let mut next = possible.clone();
            let Some(operation) = self.operations.get(&other) else {
                continue;
            };
            let effect = match next.apply(other, operation) {
                Some(answer) => Effect::Answer(answer),
                None => Effect::Snapshot(Arc::new(next.model.clone())),
            };
            next.open.insert(other, Some(effect));
            self.explain(next);
        }
    }

    /// Returns the state after the operation, if it can produce the observed response.
    fn effect(&mut self, possible: &Candidate) -> Option<Candidate> {
        let (id, operation, observed) = self.sought;
        let mut next = possible.clone();
        let agrees = match next.apply(id, operation) {
            Some(answer) => {
                let agrees = matches(&answer, observed);
                self.expected.push(answer);
                agrees
            }
            None => model::is_valid_response(&next.model, operation, observed),
        };
        agrees.then_some(next)
    }
}

/// Ignores message states: a retry's reply has none, and those of a first reply are verified by later queries.
fn matches(answer: &Observed, observed: &Observed) -> bool {
    use mailstore::Reply;
    match (answer, observed) {
        (Observed::Reply(Reply::Stored(answer)), Observed::Reply(Reply::Stored(observed))) => {
            answer.modseq == observed.modseq
                && answer.changed == observed.changed
                && answer.modified == observed.modified
                && answer.missing == observed.missing
        }
        // `Facts` checks which session claims `\Recent`.
        (Observed::Reply(Reply::RecentClaimed { .. }), Observed::Reply(Reply::RecentClaimed { .. })) => true,
        _ => answer == observed,
    }
}

/// A set of states in insertion order.
#[derive(Default)]
struct States {
    by_hash: BTreeMap<u64, Vec<(usize, Candidate)>>,
    count: usize,
}

impl States {
    /// Adds a state and returns whether it was new.
    fn add(&mut self, state: Candidate) -> bool {
        let mut hasher = DefaultHasher::new();
        state.model.hash(&mut hasher);
        state.open.len().hash(&mut hasher);
        let alike = self.by_hash.entry(hasher.finish()).or_default();
        if alike.iter().any(|(_, other)| *other == state) {
            return false;
        }
        alike.push((self.count, state));
        self.count += 1;
        true
    }

    fn into_list(self) -> Vec<Candidate> {
        let mut list: Vec<_> = self.by_hash.into_values().flatten().collect();
        list.sort_by_key(|(position, _)| *position);
        list.into_iter().map(|(_, state)| state).collect()
    }
}
