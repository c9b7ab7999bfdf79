//! Replays each client's responses, record by record, and derives [`Facts`] from them.
//!
//! Anything that depends on a single session's stream is checked here: message numbering, when responses may be sent,
//! and the state that a client rebuilds after reconnecting.

mod changes;
mod resync;
mod session;
mod untagged;

use std::collections::BTreeMap;

use crate::carry::CarriedState;
use crate::facts::{Facts, Span};
use crate::names::{Account, Accounts};
use crate::record::{Command, Record};
use crate::report::Findings;

pub use resync::MISSING;
use session::Client;

/// The client state that is kept across rounds.
#[derive(Debug, Default)]
pub struct Replay {
    pub accounts: Accounts,
    clients: BTreeMap<String, Client>,
}

/// A record being replayed.
#[derive(Clone, Copy)]
struct Step<'a> {
    record: &'a Record,
    at: usize,
    account: Account,
    /// The same session's record that was still in flight when this one was sent.
    after: Option<usize>,
}

impl Step<'_> {
    fn span(&self) -> Span {
        Span { invoked: self.record.t_invoke, completed: self.record.effect_end(), record: self.at }
    }

    /// Returns the span from invocation to response.
    fn answered(&self) -> Span {
        Span { completed: self.record.t_complete, ..self.span() }
    }
}

impl Replay {
    /// Replays a round whose records are sorted by invocation time.
    pub fn round(&mut self, records: &[Record], carry: &CarriedState, findings: &mut Findings) -> Facts {
        let mut facts = Facts::default();
        let mut last: BTreeMap<(&str, u32), usize> = BTreeMap::new();
        for (at, record) in records.iter().enumerate() {
            if matches!(record.command, Command::Fault { .. } | Command::Heal) {
                continue;
            }
            let session = (record.process.as_str(), record.session);
            let before = last.insert(session, at);
            let pending = before.filter(|before| {
                let before = records.get(*before);
                before.is_some_and(|before| before.t_complete > record.t_invoke)
            });
            let step = Step { record, at, account: self.accounts.of(&record.account), after: pending };
            let client = self.clients.entry(record.process.clone()).or_default();
            client.replay_record(step, &mut facts, findings);
        }
        facts.propagate_deleted_flags(carry);
        facts
    }
}

impl Client {
    /// Replays one record.
    fn replay_record(&mut self, step: Step<'_>, facts: &mut Facts, findings: &mut Findings) {
        let record = step.record;
        // A lost response does not end the view: commands that were pipelined behind it may still have run.
        if self.connection != record.session {
            self.connection = record.session;
            self.selected = None;
        }
        self.record_sent(step, facts);
        let before = self.view();
        self.begin_select(step);
        // Compare first: replaying the responses updates the cache.
        self.compare(step, &before, facts);
        self.apply_responses(step, &before, facts, findings);
        self.finish(step, &before, facts, findings);
    }
}
