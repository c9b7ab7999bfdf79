//! The history as clients observed it: written to a human-readable trace and fed to the checkers incrementally.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::time::Duration;

use mailstore::command::MessageCommand;
use mailstore::{BlobId, Reply, StoreError, UidSet};
use testkit::model::AccountModel;
use tokio::time::Instant;

use crate::checker::{Client, Facts, LinearizeError, Linearizer, Observed, Operation, OperationId};

/// Maximum length of an operation's or response's description in the trace.
const DESCRIPTION_CHARS_MAX: usize = 240;

/// How long an abandoned change may still take effect. A partitioned leader's entry is either committed when the
/// partition heals, or never.
const LATE_EFFECT_MAX: Duration = Duration::from_secs(30);

/// Identifies an account in a run.
pub type AccountNumber = usize;

/// Statistics of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Operations started.
    pub operations: u64,
    /// Operations that succeeded.
    pub accepted: u64,
    /// Operations without a response.
    pub unknown: u64,
    /// Faults.
    pub faults: u64,
    /// Replicas that were quiesced at the time of a fault, summed over all faults.
    pub quiesced: u64,
    /// Messages whose content was read and compared.
    pub contents: u64,
    /// Unreferenced blobs that were garbage-collected.
    pub collected: u64,
    /// Messages that a check found in the bucket only.
    pub offloaded: u64,
    /// Packs that were deleted from it.
    pub packs_deleted: u64,
    /// Events that the webhook's receiver got.
    pub events: u64,
    /// Further arrivals of those events.
    pub events_repeated: u64,
    /// Copies that the checks found with the members of a team.
    pub team_copies: u64,
    /// IMAP commands.
    pub commands: u64,
    /// IMAP commands with an unknown outcome.
    pub commands_unknown: u64,
    /// Accounts with too many unanswered commands to finish the linearizability check.
    pub undecided: u64,
    /// Commands of the operator that were carried out.
    pub changes: u64,
    /// Commands of the operator that were refused as unsafe.
    pub refusals: u64,
}

impl Counts {
    /// Adds the statistics of another run.
    pub fn add(&mut self, other: &Self) {
        self.operations += other.operations;
        self.accepted += other.accepted;
        self.unknown += other.unknown;
        self.faults += other.faults;
        self.quiesced += other.quiesced;
        self.contents += other.contents;
        self.collected += other.collected;
        self.offloaded += other.offloaded;
        self.packs_deleted += other.packs_deleted;
        self.events += other.events;
        self.events_repeated += other.events_repeated;
        self.team_copies += other.team_copies;
        self.commands += other.commands;
        self.commands_unknown += other.commands_unknown;
        self.undecided += other.undecided;
        self.changes += other.changes;
        self.refusals += other.refusals;
    }
}

/// A kind of check.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Check {
    /// The history is linearizable.
    Order,
    /// A UID permanently identifies one message, and counters never decrease.
    Facts,
    /// Applying the reported changes to a client's view yields the current state.
    Views,
    /// Content is readable and matches what was stored.
    Content,
    /// Acknowledged data is replicated as required.
    Durable,
    /// IMAP clients receive only valid responses, and exactly one tagged response per command.
    Imap,
    /// The caches of JMAP clients converge and have the same mail as IMAP; their edits are atomic, and do not fail in a healthy cluster.
    Jmap,
    /// Each message of an IMAP client or to a team address has the expected number of copies.
    Mail,
    /// The webhook's receiver is told of exactly the changes that were made, in order.
    Events,
    /// Nodes start, stop and detect failures.
    Node,
    /// Raft, the nodes and the topology agree on the voters.
    Agreement,
    /// Waiting clients are served in time once the faults are over.
    Liveness,
    /// While every group has its quorum, each command succeeds in time.
    Service,
}

/// A violated invariant.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The check that found it.
    pub check: Check,
    /// What happened.
    pub what: String,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{:?}: {}", self.check, self.what)
    }
}

/// The history of a run.
pub struct History {
    origin: Instant,
    trace: Vec<String>,
    violations: Vec<Violation>,
    accounts: BTreeMap<AccountNumber, Account>,
    counts: Counts,
    under_fault: bool,
}

struct Account {
    linearizer: Linearizer,
    /// Whether there were too many unanswered commands to decide linearizability.
    undecided: bool,
    /// Unanswered changes, with the time at which each was abandoned.
    given_up: VecDeque<(Instant, OperationId)>,
    facts: Facts,
    operations: BTreeMap<OperationId, Operation>,
}

/// An in-flight operation.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    account: AccountNumber,
    client: Client,
    id: OperationId,
}

impl History {
    /// Returns an empty history that starts now.
    #[must_use]
    pub fn new() -> Self {
        Self {
            origin: Instant::now(),
            trace: Vec::new(),
            violations: Vec::new(),
            accounts: BTreeMap::new(),
            counts: Counts::default(),
            under_fault: false,
        }
    }

    /// Registers an account that is in this state and has no operation in flight.
    pub fn begin(&mut self, account: AccountNumber, model: AccountModel) {
        let begun = Account {
            linearizer: Linearizer::new(model),
            undecided: false,
            given_up: VecDeque::new(),
            facts: Facts::default(),
            operations: BTreeMap::new(),
        };
        self.accounts.insert(account, begun);
    }

    /// Adds a line to the trace.
    pub fn log(&mut self, what: impl AsRef<str>) {
        let line = format!("{:>8} {}", self.origin.elapsed().as_millis(), what.as_ref());
        self.trace.push(line);
    }

    /// Records the result of an operator's command.
    pub(crate) fn command<T: Debug, R: Debug>(
        &mut self,
        command: &str,
        result: &Result<Result<T, R>, StoreError>,
    ) {
        self.counts.changes += u64::from(matches!(result, Ok(Ok(_))));
        self.counts.refusals += u64::from(matches!(result, Err(StoreError::Limit(_))));
        self.log(format!("operator: {command}: {result:?}"));
    }

    pub(crate) fn counts_mut(&mut self) -> &mut Counts {
        &mut self.counts
    }

    /// Records a fault.
    pub fn fault(&mut self, fault: &impl Debug) {
        self.counts.faults += 1;
        self.log(format!("fault {fault:?}"));
    }

    /// Counts replicas that are quiesced when a fault happens.
    pub fn quiesced(&mut self, replicas: u64) {
        self.counts.quiesced += replicas;
    }

    /// Records a violation.
    pub fn violation(&mut self, check: Check, what: impl AsRef<str>) {
        let what = what.as_ref().to_owned();
        let violation = Violation { check, what };
        self.log(format!("VIOLATION {violation}"));
        self.violations.push(violation);
    }

    /// Sets whether faults are active. If so, the only replicas that hold a blob may be down, and it may be
    /// unavailable.
    pub fn set_under_fault(&mut self, under_fault: bool) {
        self.under_fault = under_fault;
    }

    /// Records that a message's content was reported as unavailable.
    pub fn content_unavailable(&mut self) {
        if self.under_fault {
            self.log("read failed: content is unavailable");
        } else {
            self.violation(Check::Content, "content of a message is unavailable");
        }
    }

    /// Records the outcome of a check.
    pub fn require(&mut self, check: Check, outcome: Result<(), String>) {
        if let Err(what) = outcome {
            self.violation(check, what);
        }
    }

    /// Records a call.
    pub fn call(&mut self, account: AccountNumber, client: Client, operation: &Operation) -> Call {
        self.counts.operations += 1;
        let known = self.accounts.get_mut(&account);
        let known = known.expect("invariant: clients act on registered accounts");
        known.close_old();
        let id = known.linearizer.call(operation.clone());
        known.operations.insert(id, operation.clone());
        let text = short(operation);
        self.log(format!("account {account} client {} call {} {text}", client.0, id.0));
        Call { account, client, id }
    }

    /// Records a response.
    pub fn answer(&mut self, call: Call, observed: &Observed) {
        self.counts.accepted += u64::from(!matches!(observed, Observed::Refused(_)));
        let text = short(observed);
        self.log(format!("account {} answer {} {text}", call.account, call.id.0));
        let Some(known) = self.accounts.get_mut(&call.account) else {
            return;
        };
        let Some(operation) = known.operations.remove(&call.id) else {
            return;
        };
        let explained = known.explain(call.id, observed);
        let facts = known.check_facts(call.client, &operation, observed);
        if explained == Err(LinearizeError::TooManyOrders) {
            self.counts.undecided += 1;
            self.log(format!(
                "linearizability of account {} is undecided; no longer checking it",
                call.account
            ));
        } else if let Err(LinearizeError::Impossible(what)) = explained {
            self.violation(Check::Order, what);
        }
        self.require(Check::Facts, facts);
    }

    /// Records that a call ended without a response. Queries, and changes that failed for lack of space or
    /// authorization, had no effect; the outcome of other changes is unknown.
    pub fn give_up(&mut self, call: Call, why: &StoreError) {
        self.log(format!("account {} unknown {} {}", call.account, call.id.0, short(why)));
        let Some(known) = self.accounts.get_mut(&call.account) else {
            return;
        };
        match known.operations.remove(&call.id) {
            Some(Operation::Mailbox(_) | Operation::Message(_) | Operation::Deliver { .. })
                if !matches!(why, StoreError::NoSpace | StoreError::Unauthorized) =>
            {
                self.counts.unknown += 1;
                known.given_up.push_back((Instant::now(), call.id));
            }
            None => {}
            Some(Operation::Mailbox(_) | Operation::Message(_) | Operation::Deliver { .. }) => {
                known.linearizer.forget(call.id);
            }
            Some(Operation::Tree | Operation::Changes(..) | Operation::Records(_) | Operation::Quota) => {
                known.linearizer.forget(call.id);
            }
        }
    }

    /// Records that all processes were restarted and every account has been read since.
    pub fn settle(&mut self) {
        for account in self.accounts.values_mut() {
            account.operations.clear();
            account.given_up.clear();
            account.linearizer.settle();
        }
    }

    /// Verifies content that was read in full.
    pub fn content(&mut self, expected: BlobId, bytes: &[u8]) {
        self.counts.contents += 1;
        let read = BlobId::of(bytes);
        if read != expected {
            self.violation(Check::Content, format!("content of {expected} hashes to {read}"));
        }
    }

    /// Counts an IMAP command.
    pub(crate) fn imap_command(&mut self) {
        self.counts.commands += 1;
    }

    /// Counts an IMAP command with an unknown outcome.
    pub(crate) fn imap_unknown(&mut self) {
        self.counts.commands_unknown += 1;
    }

    /// Counts a message that an IMAP client read in full.
    pub(crate) fn imap_content(&mut self) {
        self.counts.contents += 1;
    }

    /// Records that unreferenced blobs were garbage-collected.
    pub fn collected(&mut self, blobs: u64) {
        self.counts.collected += blobs;
        self.log(format!("{blobs} blobs were collected"));
    }

    /// Records the check of an account's offloaded mail.
    pub(crate) fn offloaded(&mut self, checked: Result<u64, String>) {
        let counted = checked.map(|messages| self.counts.offloaded += messages);
        self.require(Check::Durable, counted);
    }

    /// Records how many packs have been deleted so far.
    pub(crate) fn packs_deleted(&mut self, packs: u64) {
        self.counts.packs_deleted = packs;
    }

    /// Returns the statistics.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Returns the trace and the violations.
    #[must_use]
    pub fn into_parts(self) -> (Vec<String>, Vec<Violation>) {
        (self.trace, self.violations)
    }
}

impl Default for History {
    fn default() -> Self {
        Self::new()
    }
}

impl Account {
    /// Closes changes that were abandoned so long ago that they have either taken effect or never will.
    fn close_old(&mut self) {
        while let Some((since, id)) = self.given_up.front().copied()
            && since.elapsed() > LATE_EFFECT_MAX
        {
            self.given_up.pop_front();
            self.linearizer.close(id);
        }
    }

    fn explain(&mut self, id: OperationId, observed: &Observed) -> Result<(), LinearizeError> {
        if self.undecided {
            return Ok(());
        }
        let explained = self.linearizer.answer(id, observed);
        self.undecided = explained == Err(LinearizeError::TooManyOrders);
        explained
    }

    fn check_facts(
        &mut self,
        client: Client,
        operation: &Operation,
        observed: &Observed,
    ) -> Result<(), String> {
        match (operation, observed) {
            (
                Operation::Message(MessageCommand::Append { messages, .. }),
                Observed::Reply(Reply::Appended(appended)),
            ) => {
                let blobs: Vec<_> = messages.iter().map(|message| message.blob).collect();
                self.facts.appended(appended, &blobs)
            }
            (
                Operation::Message(MessageCommand::ClaimRecent { mailbox, below: Some(below) }),
                Observed::Reply(Reply::RecentClaimed { first: Some(first) }),
            ) => {
                let last = mailstore::Uid::new(below.get() - 1);
                let claimed = last.map_or_else(UidSet::new, |last| UidSet::range(*first, last));
                self.facts.claimed(*mailbox, &claimed)
            }
            (Operation::Changes(..), Observed::Changes(changes)) => self.facts.mailbox(client, changes),
            _ => Ok(()),
        }
    }
}

fn short(what: &impl Debug) -> String {
    let mut text = format!("{what:?}");
    if let Some((end, _)) = text.char_indices().nth(DESCRIPTION_CHARS_MAX) {
        text.truncate(end);
        text.push('…');
    }
    text
}
