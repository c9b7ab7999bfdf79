//! Consistency of the sort key cache while messages are added and removed.

use mailstore::account::QuotaUsage;
use mailstore::command::{MailboxCommand, MessageCommand};
use mailstore::mailbox::SpecialUse;
use mailstore::ports::Mail;
use mailstore::reply::Copied;
use mailstore::search::{
    Comparator, SearchKey, SearchProgram, SortCriterion, SortKey, ThreadAlgorithm, ThreadProgram,
};
use mailstore::{MailboxId, Reply, Uid, UidSet};
use simulation::{Random, Session};

use crate::support::{everything, inbox, mailbox_id, name, no_flags, world};

const ROUNDS: u32 = 60;

const KEYS: [SortKey; 9] = [
    SortKey::Arrival,
    SortKey::Cc,
    SortKey::Date,
    SortKey::From,
    SortKey::Size,
    SortKey::Subject,
    SortKey::To,
    SortKey::DisplayFrom,
    SortKey::DisplayTo,
];

const SUBJECTS: [&str; 6] =
    ["lunch", "Lunch", "Re: lunch", "", "=?UTF-8?Q?=C3=84pfel?=", "=?UTF-8?Q?=C3=A4pfel?="];

/// How a mailbox is sorted and threaded.
#[derive(Debug)]
struct SortQuery {
    comparator: Comparator,
    order: Vec<SortCriterion>,
    algorithm: ThreadAlgorithm,
}

impl SortQuery {
    fn new(random: &mut Random) -> Self {
        let comparators = [Comparator::UnicodeCasemap, Comparator::AsciiCasemap];
        let algorithms =
            [ThreadAlgorithm::OrderedSubject, ThreadAlgorithm::References, ThreadAlgorithm::Refs];
        let criteria = (0..=random.below(2))
            .map(|_| SortCriterion { key: KEYS[random.index(KEYS.len())], reverse: random.chance(50) });
        Self {
            order: criteria.collect(),
            comparator: comparators[random.index(comparators.len())],
            algorithm: algorithms[random.index(algorithms.len())],
        }
    }

    /// Sorts and threads some messages. Each is identified by its position among `messages`.
    async fn ask(
        &self,
        session: &Session,
        mailbox: MailboxId,
        messages: &UidSet,
    ) -> (Vec<usize>, Vec<(Option<usize>, u32)>) {
        let position = |uid: Uid| messages.iter().position(|asked| asked == uid).expect("asked for");
        let program = SearchProgram {
            key: SearchKey::All,
            comparator: self.comparator,
            within: messages.clone(),
            order: self.order.clone(),
            relevancy: false,
        };
        let found = session.router.search(&session.caller, mailbox, program).await;
        let found = found.expect("a result");
        assert_eq!(found.uids, *messages);
        let program = ThreadProgram {
            algorithm: self.algorithm,
            key: SearchKey::All,
            comparator: self.comparator,
            within: messages.clone(),
        };
        let threads = session.router.threads(&session.caller, mailbox, program).await;
        let threads = threads.expect("threads").into_iter();
        let threads = threads.map(|member| (member.uid.map(position), member.depth));
        (found.order.into_iter().map(position).collect(), threads.collect())
    }
}

/// Returns a random message whose fields often equal those of others.
fn message(random: &mut Random) -> Vec<u8> {
    let people = ["Ada <ada@example.org>", "\"B\" <bert@example.org>", "zoe@example.org"];
    let mut someone = || people[random.index(people.len())];
    let (from, to, cc) = (someone(), someone(), someone());
    let subject = SUBJECTS[random.index(SUBJECTS.len())];
    let (day, id, answered) = (1 + random.below(28), random.below(40), random.below(40));
    let text = "text ".repeat(random.index(4));
    format!(
        "From: {from}\r\nTo: {to}\r\nCc: {cc}\r\nSubject: {subject}\r\nDate: {day} Jan 2026 10:00:00 +0100\r\n\
         Message-ID: <{id}@example.org>\r\nReferences: <{answered}@example.org>\r\n\r\n{text}\r\n"
    )
    .into_bytes()
}

/// Returns some of the messages in INBOX, at least one.
async fn some(session: &Session, random: &mut Random, percent: u64) -> UidSet {
    let all = everything(session, "INBOX").await.changed;
    let some = all.iter().map(|state| state.uid);
    let some: UidSet = some.filter(|_| random.chance(percent)).collect();
    if some.is_empty() { all.first().map(|state| state.uid).into_iter().collect() } else { some }
}

/// Copies messages to a new mailbox, which has no cached sort keys.
async fn copied(session: &mut Session, mailbox: MailboxId, uids: &UidSet, target: &str) -> Copied {
    let create = MailboxCommand::Create { name: name(target), special_use: SpecialUse::NONE };
    session.mailbox(create).await.expect("created");
    let copy = MessageCommand::Copy {
        mailbox,
        uids: uids.clone(),
        target: name(target),
        trash_allowance: QuotaUsage::default(),
        requires_all: false,
    };
    let reply = session.change(copy).await.expect("copied");
    let copied = match reply {
        Reply::Copied(copied) => Some(copied),
        _ => None,
    };
    copied.expect("the answer to COPY")
}

/// The copies sort in the same order, although all their keys have to be read.
#[tokio::test(start_paused = true)]
async fn cached_sort_equals_uncached_sort() {
    let (_world, mut session) = world().await;
    let mailbox = mailbox_id(&session, "INBOX").await;
    let mut random = Random::new(18);
    for round in 0..ROUNDS {
        for _ in 0..=random.below(3) {
            let appended = session.append(&inbox(), &message(&mut random), no_flags()).await;
            appended.expect("appended");
        }
        if random.chance(25) {
            let gone = MessageCommand::Move {
                mailbox,
                uids: some(&session, &mut random, 60).await,
                target: name("Trash"),
            };
            session.change(gone).await.expect("moved");
            continue;
        }
        let (query, percent) = (SortQuery::new(&mut random), [40, 100][random.index(2)]);
        let asked = some(&session, &mut random, percent).await;
        let copies = copied(&mut session, mailbox, &asked, &format!("copies-{round}")).await;
        let cached = query.ask(&session, mailbox, &asked).await;
        let fresh = query.ask(&session, copies.target, &copies.uids).await;
        assert_eq!(cached, fresh, "round {round}: {query:?} of {asked:?}");
    }
}
