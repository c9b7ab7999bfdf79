//! A client that issues random operations on one account sequentially.

mod reads;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;

use mailstore::address::Address;
use mailstore::flags::{FlagBits, NamedFlags, SystemFlag};
use mailstore::name::MailboxName;
use mailstore::view::MailboxView;
use mailstore::{MailboxId, Uid, UidSet};
use parking_lot::Mutex;

use crate::checker::Client as ClientNumber;
use crate::history::{AccountNumber, History};
use crate::holders::BlobHolders;
use crate::pace::Pace;
use crate::random::Random;
use crate::session::Session;

/// The mailbox names that clients use; few, so that clients contend for them.
const NAMES: [&str; 8] = ["INBOX", "a", "a/b", "a/b/c", "b", "b/x", "Sent", "archive"];

/// Maximum body size of most messages; a few are much larger.
const USUAL_BYTES_MAX: u64 = 6000;
const LARGE_BYTES: u64 = 300_000;

/// A client.
pub struct Client {
    /// Its number.
    pub number: ClientNumber,
    /// The account it acts on.
    pub account: AccountNumber,
    /// The account's address.
    pub address: Address,
    session: Session,
    random: Random,
    history: Arc<Mutex<History>>,
    views: Views,
    holders: BlobHolders,
    mailboxes: Vec<(MailboxName, MailboxId)>,
    messages_made: u64,
}

/// Clients' cached mailbox views. Like a mail client's on-disk cache, they outlive sessions and servers.
#[derive(Clone, Default)]
pub struct Views {
    views: Arc<Mutex<BTreeMap<ViewKey, MailboxView>>>,
}

type ViewKey = (AccountNumber, MailboxId, ClientNumber);

impl Views {
    fn get(&self, client: &Client, mailbox: MailboxId) -> MailboxView {
        let views = self.views.lock();
        let view = views.get(&(client.account, mailbox, client.number));
        view.cloned().unwrap_or_default()
    }

    fn put(&self, client: &Client, mailbox: MailboxId, view: MailboxView) {
        let key = (client.account, mailbox, client.number);
        self.views.lock().insert(key, view);
    }

    /// Returns every view of a mailbox.
    fn of(&self, account: AccountNumber, mailbox: MailboxId) -> Vec<MailboxView> {
        let views = self.views.lock();
        let of = views.iter().filter(|(key, _)| (key.0, key.1) == (account, mailbox));
        of.map(|(_, view)| view.clone()).collect()
    }
}

/// A client's identity and shared state.
#[derive(Clone)]
pub struct Identity {
    /// Its number.
    pub number: ClientNumber,
    /// The account it acts on.
    pub account: AccountNumber,
    /// The account's address.
    pub address: Address,
    /// The cached views of all clients.
    pub views: Views,
    /// Verifies that acknowledged content is replicated.
    pub holders: BlobHolders,
}

impl Client {
    /// Returns a client with no knowledge of the account.
    #[must_use]
    pub fn new(identity: Identity, session: Session, random: Random, history: Arc<Mutex<History>>) -> Self {
        Self {
            number: identity.number,
            account: identity.account,
            address: identity.address,
            session,
            random,
            history,
            views: identity.views,
            holders: identity.holders,
            mailboxes: Vec::new(),
            messages_made: 0,
        }
    }

    /// Runs the given number of operations at this pace.
    pub async fn run(mut self, operations: u32, pace: Pace) {
        self.read_tree().await;
        for _ in 0..operations {
            pace.pause(&mut self.random).await;
            self.act().await;
        }
    }

    /// Runs the given number of read-only operations at this pace.
    pub(crate) async fn run_reads(mut self, reads: u32, pace: Pace) {
        self.read_tree().await;
        for _ in 0..reads {
            pace.pause(&mut self.random).await;
            match self.random.below(10) {
                0..6 => self.read_quota().await,
                6..9 => self.sync_mailbox().await,
                _ => self.read_tree().await,
            }
        }
    }

    async fn act(&mut self) {
        match self.random.below(100) {
            0..22 => self.append().await,
            22..30 => self.deliver().await,
            30..44 => self.store().await,
            44..56 => self.transfer().await,
            56..64 => self.expunge().await,
            64..68 => self.create().await,
            68..70 => self.delete().await,
            70..73 => self.rename().await,
            73..75 => self.subscribe().await,
            75..77 => self.claim_recent().await,
            77..88 => self.sync_mailbox().await,
            88..93 => self.read_tree().await,
            93..95 => self.read_quota().await,
            _ => self.read_messages().await,
        }
    }

    fn name(&mut self) -> MailboxName {
        let name = self.random.pick(&NAMES).copied().unwrap_or("INBOX");
        MailboxName::parse(name).expect("invariant: a name")
    }

    /// Returns a mailbox that existed when the client last read the tree.
    fn mailbox(&mut self) -> MailboxId {
        // Real clients mostly use INBOX.
        let inbox = self.mailboxes.iter().find(|(name, _)| name.is_inbox());
        match inbox {
            Some((_, inbox)) if self.random.chance(50) => *inbox,
            _ => self.random.pick(&self.mailboxes).map_or(MailboxId(1), |(_, id)| *id),
        }
    }

    /// Returns UIDs of messages that the client knows, and sometimes others.
    fn uids(&mut self, mailbox: MailboxId) -> UidSet {
        let mut uids = UidSet::new();
        let known = self.views.get(self, mailbox);
        let known: Vec<Uid> = known.messages().iter().map(|state| state.uid).collect();
        if self.random.chance(10) {
            return UidSet::range(Uid::MIN, Uid::MAX);
        }
        for _ in 0..=self.random.below(4) {
            let (one, length) = (self.random.index(known.len()), self.random.below(3));
            let some = known.iter().skip(one).take(usize::try_from(length).unwrap_or(0) + 1);
            some.for_each(|uid| uids.insert(*uid));
        }
        if uids.is_empty() {
            uids.insert(Uid::MIN);
        }
        uids
    }

    fn flags(&mut self) -> NamedFlags {
        let flags = SystemFlag::ALL.iter().filter(|_| self.random.chance(30));
        NamedFlags {
            system: flags.fold(FlagBits::EMPTY, |bits, flag| bits.with(FlagBits::system(*flag))),
            keywords: Vec::new(),
        }
    }

    /// Returns the bytes of a unique message.
    fn bytes(&mut self) -> Vec<u8> {
        self.messages_made += 1;
        let length = match self.random.below(100) {
            0 => LARGE_BYTES,
            _ => self.random.below(USUAL_BYTES_MAX),
        };
        let mut bytes = format!(
            "X-Chk: {}-{}-{:x}\r\nSubject: {}\r\n\r\n",
            self.number.0,
            self.messages_made,
            self.random.draw(),
            self.messages_made
        )
        .into_bytes();
        let mut noise = vec![0; usize::try_from(length).unwrap_or(0)];
        self.random.fill(&mut noise);
        bytes.extend(noise.iter().map(|byte| b' ' + byte % 90));
        bytes
    }
}
