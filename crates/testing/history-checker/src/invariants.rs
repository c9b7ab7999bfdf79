//! The invariant checks, by family. Each file lists the invariants that it checks.

mod durability;
mod flags;
mod liveness;
mod modseq;
mod moves;
mod namespace;
mod quota;
mod resync;
mod uids;
mod view;

use std::collections::BTreeMap;

use crate::carry::CarriedState;
use crate::check::CheckInput;
use crate::names::{Accounts, Key};
use crate::report::{Findings, Report};

/// The token of each UID, where known.
pub type Tokens = BTreeMap<Key, String>;

/// Checks all invariants on a round and returns the state to carry into the next.
pub fn check(
    round: &CheckInput<'_>,
    accounts: &mut Accounts,
    findings: &mut Findings,
    report: &mut Report,
) -> CarriedState {
    let tokens = uids::identities(round, findings);
    uids::order(round, findings);
    uids::next(round, findings);
    let validities = uids::validities(round, accounts, findings);
    durability::counts(round, &tokens, findings);
    durability::contents(round, findings);
    durability::owners(round, accounts, findings);
    moves::attributes_preserved(round, &tokens, findings);
    moves::locations(round, &tokens, findings);
    flags::registers(round, findings);
    flags::compare_and_set(round, findings);
    modseq::states(round, findings);
    modseq::highest(round, findings);
    modseq::changed_since(round, findings);
    resync::rebuilt(round, findings);
    view::fresh(round, findings);
    view::omitted(round, findings);
    view::recent(round, findings);
    view::status(round, findings);
    let (listed, subscribed) = namespace::check(round, accounts, findings);
    quota::usage(round, accounts, findings);
    liveness::dropped(round, findings, report);
    liveness::notifications(round, findings);
    liveness::writable(round, report, findings);
    let (known_names, validities) = validities;
    CarriedState {
        listed,
        subscribed,
        known_names,
        validities,
        recent: view::recent_now(round),
        marks: uids::marks(round),
        live: durability::live(round, &tokens),
    }
}
