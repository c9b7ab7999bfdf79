//! A linearizability checker: the Wing and Gong search with Lowe's memoization.
//!
//! It tracks every state that a register may be in, each with the in-flight operations that have already taken effect
//! in it. An operation must have taken effect by the time it completes. A read takes effect as early as it can, which
//! loses no linearization, so only writes multiply the states.

use std::collections::BTreeSet;

/// Maximum number of concurrent operations; with more, the result is undecided.
const OPEN_MAX: usize = 16;
/// Maximum number of states to explore.
const STATES_MAX: usize = 20_000;

/// An operation on a register.
#[derive(Clone, Debug)]
pub struct Operation<E> {
    /// The time at which it was invoked.
    pub invoked: u64,
    /// The time after which it cannot take effect.
    pub completed: u64,
    /// Whether it must take effect at all.
    pub required: bool,
    /// Whether it is read-only.
    pub is_read: bool,
    /// What it does.
    pub effect: E,
    /// The index of its record.
    pub record: usize,
    /// The same session's preceding operation, if it was still in flight (RFC 9051 §5.5).
    pub after: Option<usize>,
}

/// Why no linearization was found.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LinearizeError {
    /// No order explains the operation at this index.
    At(usize),
    /// There are too many concurrent operations to decide.
    Undecided,
}

type Configuration<S> = (S, u32);

/// Searches for a linearization and returns the possible final states of the register.
///
/// # Errors
/// Fails if none is found.
pub fn linearize<S: Clone + Ord, E>(
    initial: BTreeSet<S>,
    operations: &[Operation<E>],
    apply: impl Fn(&S, &E) -> Option<S>,
) -> Result<BTreeSet<S>, LinearizeError> {
    let mut search = Search {
        operations,
        apply,
        slots: Vec::new(),
        configurations: initial.into_iter().map(|state| (state, 0)).collect(),
    };
    for (_, ends, at) in events(operations) {
        if ends {
            search.end(at)?;
        } else {
            search.begin(at)?;
        }
    }
    Ok(search.configurations.into_iter().map(|(state, _)| state).collect())
}

/// Returns invocations and completions in time order. On a tie the invocation comes first, which is the lenient choice.
fn events<E>(operations: &[Operation<E>]) -> Vec<(u64, bool, usize)> {
    let mut events = Vec::with_capacity(operations.len() * 2);
    for (at, operation) in operations.iter().enumerate() {
        events.push((operation.invoked, false, at));
        if operation.completed != u64::MAX {
            events.push((operation.completed, true, at));
        }
    }
    events.sort_unstable();
    events
}

struct Search<'a, S, E, A> {
    operations: &'a [Operation<E>],
    apply: A,
    /// In-flight operations, indexed by their bit in the mask.
    slots: Vec<Option<usize>>,
    configurations: BTreeSet<Configuration<S>>,
}

impl<S: Clone + Ord, E, A: Fn(&S, &E) -> Option<S>> Search<'_, S, E, A> {
    fn begin(&mut self, at: usize) -> Result<(), LinearizeError> {
        let free = self.slots.iter().position(Option::is_none);
        let slot = free.unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        if slot >= OPEN_MAX {
            return Err(LinearizeError::Undecided);
        }
        if let Some(entry) = self.slots.get_mut(slot) {
            *entry = Some(at);
        }
        let before = std::mem::take(&mut self.configurations);
        self.configurations = before.into_iter().map(|one| self.apply_reads(one)).collect();
        Ok(())
    }

    fn end(&mut self, at: usize) -> Result<(), LinearizeError> {
        let Some(slot) = self.slots.iter().position(|open| *open == Some(at)) else {
            return Ok(());
        };
        let bit = 1 << slot;
        let required = self.operations.get(at).is_some_and(|operation| operation.required);
        let mut found = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut stack: Vec<_> = std::mem::take(&mut self.configurations).into_iter().collect();
        while let Some(configuration) = stack.pop() {
            if !seen.insert(configuration.clone()) {
                continue;
            }
            if seen.len() > STATES_MAX {
                return Err(LinearizeError::Undecided);
            }
            let (state, mask) = &configuration;
            if mask & bit != 0 || !required {
                found.insert((state.clone(), mask & !bit));
            }
            if mask & bit == 0 {
                stack.extend(self.steps(&configuration));
            }
        }
        if let Some(entry) = self.slots.get_mut(slot) {
            *entry = None;
        }
        if found.is_empty() {
            return Err(LinearizeError::At(at));
        }
        self.configurations = found;
        Ok(())
    }

    /// Returns the configurations reached by applying one more in-flight write.
    fn steps(&self, (state, mask): &Configuration<S>) -> Vec<Configuration<S>> {
        let open = self.slots.iter().enumerate();
        let open = open.filter_map(|(slot, at)| Some((slot, self.operations.get((*at)?)?)));
        let waiting = open.filter(|(slot, operation)| {
            mask & (1 << slot) == 0 && !operation.is_read && self.may_follow(operation, *mask)
        });
        let after = waiting.filter_map(|(slot, operation)| {
            let state = (self.apply)(state, &operation.effect)?;
            Some(self.apply_reads((state, mask | (1 << slot))))
        });
        after.collect()
    }

    /// Applies every in-flight read that is consistent with this state.
    fn apply_reads(&self, (state, mut mask): Configuration<S>) -> Configuration<S> {
        loop {
            let before = mask;
            for (slot, at) in self.slots.iter().enumerate() {
                let operation = at.and_then(|at| self.operations.get(at));
                let Some(operation) = operation.filter(|operation| operation.is_read) else {
                    continue;
                };
                if self.may_follow(operation, mask) && (self.apply)(&state, &operation.effect).is_some() {
                    mask |= 1 << slot;
                }
            }
            if mask == before {
                return (state, mask);
            }
        }
    }

    /// Returns whether the session's preceding operation has taken effect or completed.
    fn may_follow(&self, operation: &Operation<E>, mask: u32) -> bool {
        let open = |before: usize| self.slots.iter().position(|open| *open == Some(before));
        let slot = operation.after.and_then(open);
        slot.is_none_or(|slot| mask & (1 << slot) != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(invoked: u64, completed: u64, value: u8) -> Operation<(bool, u8)> {
        Operation {
            invoked,
            completed,
            required: completed != u64::MAX,
            is_read: false,
            effect: (false, value),
            record: 0,
            after: None,
        }
    }

    fn read(invoked: u64, completed: u64, value: u8) -> Operation<(bool, u8)> {
        Operation { is_read: true, effect: (true, value), ..write(invoked, completed, value) }
    }

    fn check(operations: &[Operation<(bool, u8)>]) -> Result<BTreeSet<u8>, LinearizeError> {
        linearize([0].into(), operations, |state, (is_read, value)| {
            if *is_read { (state == value).then_some(*state) } else { Some(*value) }
        })
    }

    #[test]
    fn acknowledged_write_is_visible() {
        assert_eq!(check(&[write(1, 2, 7), read(3, 4, 7)]), Ok([7].into()));
        assert_eq!(check(&[write(1, 2, 7), read(3, 4, 0)]), Err(LinearizeError::At(1)));
    }

    #[test]
    fn concurrent_operations_have_one_order() {
        assert_eq!(check(&[write(1, 9, 7), read(2, 3, 0), read(4, 5, 7)]), Ok([7].into()));
        assert_eq!(check(&[write(1, 9, 7), read(2, 3, 7), read(4, 5, 0)]), Err(LinearizeError::At(2)));
        let both = check(&[write(1, 9, 7), write(1, 9, 8)]);
        assert_eq!(both, Ok([7, 8].into()));
    }

    #[test]
    fn unanswered_write_may_apply_late_but_only_once() {
        let open = write(1, u64::MAX, 7);
        let late = [open.clone(), read(2, 3, 0), read(50, 51, 7), read(60, 61, 7)];
        assert!(check(&late).is_ok());
        let undone = [open, read(2, 3, 7), read(50, 51, 0)];
        assert_eq!(check(&undone), Err(LinearizeError::At(2)));
    }

    #[test]
    fn pipelined_commands_apply_in_order() {
        let second = Operation { after: Some(0), ..write(1, 9, 8) };
        let operations = [write(1, 9, 7), second];
        assert_eq!(check(&operations), Ok([8].into()));
    }

    #[test]
    fn too_much_concurrency_is_undecided() {
        let many: Vec<_> = (0..40).map(|value| write(1, u64::MAX, value)).collect();
        assert_eq!(check(&many), Err(LinearizeError::Undecided));
    }
}
