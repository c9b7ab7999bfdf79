//! Small scenarios against one process, each of which exposes a defect injected between a client and the server.

use history_checker::{Bounds, Checker, Command, Report};

use super::client::{Distortion, ProxyAccess};
use super::dump::dump;
use super::journal::Journal;
use super::worker::{HOT, Worker, WorkerContext};
use crate::Server;
use crate::server::PASSWORD;

/// Repetitions of a scenario, so that an intermittent defect shows at least twice.
const TIMES: usize = 4;
/// Number of messages that a scenario starts with.
const MESSAGES: usize = 3;
/// The mailbox of scenarios that need one.
const MAILBOX: &str = HOT[1];

/// A fault-free server for running scenarios.
#[derive(Debug)]
pub struct ScenarioRunner {
    server: Server,
    scenarios: u64,
}

impl ScenarioRunner {
    /// Starts a server.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start() -> Self {
        Self { server: Server::start(), scenarios: 0 }
    }

    /// Runs a defect's scenario, with or without the defect, and returns the checker's report.
    ///
    /// # Panics
    /// If a connection is lost.
    pub fn play(&mut self, scenario: Distortion, with_defect: bool) -> Report {
        self.scenarios += 1;
        // Use a new account: the checker must know a mailbox's whole history.
        let account = format!("scene-{}@example.org", self.scenarios);
        self.server.add_account(&account, PASSWORD, &[]);
        let journal = Journal::begin();
        let proxy = ProxyAccess { name: "proxy-1".to_owned(), access: self.server.access().clone() };
        let (proxies, accounts) = ([proxy], [account]);
        let context = WorkerContext { accounts: &accounts, proxies: &proxies, journal: &journal };
        let [mut first, mut second] = [0, 1].map(|number| Worker::new(number, self.scenarios, &context));
        let mut checker = Checker::new(Bounds::lenient());
        checker.allow_skipped_uids();
        let made = prepare(&mut first, &mut second);
        assert!(made.is_some(), "a connection was lost with no fault active");
        dump(&accounts, &proxies, &journal);
        let mut report = checker.round(&journal.take());
        let defect = with_defect.then_some(scenario);
        second.client.distortion = defect;
        // The checker needs one client that observes the true state.
        first.client.distortion = defect.filter(|defect| !defect.affects_observer_only());
        let played = (0..TIMES).try_for_each(|_| play(scenario, &mut first, &mut second));
        assert!(played.is_some(), "a connection was lost with no fault active");
        dump(&accounts, &proxies, &journal);
        report.add(checker.round(&journal.take()));
        report
    }
}

fn prepare(first: &mut Worker, second: &mut Worker) -> Option<()> {
    for worker in [&mut *first, &mut *second] {
        worker.client.resyncs = true;
        worker.client.connect(0).then_some(())?;
    }
    let command = Command::Create { name: MAILBOX.to_owned() };
    first.client.run(command, format!("CREATE {MAILBOX}")).map(drop)
}

/// Runs a scenario once.
fn play(scenario: Distortion, first: &mut Worker, second: &mut Worker) -> Option<()> {
    match scenario {
        Distortion::BlindRetry | Distortion::ReuseUid => {
            first.append_to(MAILBOX, false)?;
            first.select(MAILBOX, false)
        }
        Distortion::MoveInSteps => move_one(first, second),
        Distortion::LastWriteWins => {
            share_one(first, second)?;
            for _ in 0..3 {
                first.store()?;
                second.store()?;
            }
            first.fetch_all()
        }
        Distortion::StaleAnswer => {
            share_one(first, second)?;
            first.compare_and_set()?;
            second.fetch_all()
        }
        Distortion::DropRemoval => {
            remove_one(first, second)?;
            second.noop()
        }
        Distortion::RemovalDuringFetch => {
            remove_one(first, second)?;
            let uid = second.any_uid()?;
            second.fetch_one(uid, true)?;
            second.noop()
        }
        Distortion::HighestAhead => {
            remove_one(first, second)?;
            let uid = second.any_uid()?;
            second.store_one(uid, true)?;
            second.client.connect(0).then_some(())?;
            second.select(MAILBOX, true)
        }
    }
}

/// The second worker polls both mailboxes while the first moves a message between them.
fn move_one(first: &mut Worker, second: &mut Worker) -> Option<()> {
    let [from, to] = HOT;
    first.append_to(from, true)?;
    first.select(from, false)?;
    std::thread::scope(|scope| {
        let moving = scope.spawn(|| first.move_own_message());
        while !moving.is_finished() {
            second.select(to, false)?;
            second.select(from, false)?;
        }
        moving.join().ok().flatten()
    })
}

/// Makes both workers cache the flags of one message.
fn share_one(first: &mut Worker, second: &mut Worker) -> Option<()> {
    if first.view().is_none() {
        first.append_to(MAILBOX, false)?;
    }
    first.select(MAILBOX, false)?;
    second.select(MAILBOX, false)
}

/// Expunges a message that the second worker knows, without that worker being notified yet.
fn remove_one(first: &mut Worker, second: &mut Worker) -> Option<()> {
    for _ in 0..MESSAGES {
        first.append_to(MAILBOX, false)?;
    }
    first.select(MAILBOX, false)?;
    if !second.client.is_connected() {
        second.client.connect(0).then_some(())?;
    }
    second.select(MAILBOX, true)?;
    second.noop()?;
    first.remove()
}
