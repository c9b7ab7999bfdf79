//! `site takeover --keep-caches`: no name, UIDVALIDITY and UID names two messages (RFC 9051 §2.3.1.1), and clients with QRESYNC converge
//! (RFC 7162 §3.2), also when the sites take over from each other in turn.

use mailstore::BlobId;
use mailstore::border::AccountMarks;
use mailstore::command::MailboxCommand;
use mailstore::flags::{FlagBits, FlagOperation, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::query::{MailboxChanges, MailboxRef, MessageParts, Vanished};
use mailstore::rights::{GrantChange, Grantee, Rights};
use mailstore::{Rejection, StoreError};
use simulation::Session;
use topology::DEFAULT_SITE;

use super::*;
use crate::delivery::{deliver, resolve};
use crate::external_credentials::session_of;

const NAMES: [&str; 4] = ["INBOX", "Sent", "A", "B"];
/// This account is in no team, so its deliveries wait for no standby.
const USER: &str = "user-3@example.org";

fn keeping_caches(site: &str) -> TakeoverRequest {
    TakeoverRequest { site: site.to_owned(), keeps_caches: true, ..TakeoverRequest::default() }
}

/// What a client has stored of a mailbox.
struct Cache {
    uid_validity: UidValidity,
    modseq: ModSeq,
    flags: BTreeMap<Uid, FlagBits>,
}

#[derive(Default)]
struct Client {
    caches: BTreeMap<&'static str, Cache>,
}

async fn changes(session: &Session, mailbox: &str, since: ModSeq) -> Option<MailboxChanges> {
    match session.changes(MailboxRef::Name(support::name(mailbox)), since).await {
        Err(StoreError::Rejected(Rejection::NoSuchMailbox)) => None,
        found => Some(found.expect("the storage answers")),
    }
}

fn flags_of(changes: &MailboxChanges) -> BTreeMap<Uid, FlagBits> {
    let states = changes.changed.iter();
    states.map(|state| (state.uid, state.flags)).collect()
}

impl Client {
    /// Asks only for the changes, checks that they lead to the server's state, and returns the number of messages to download.
    async fn synchronize(&mut self, session: &Session) -> usize {
        let mut downloads = 0;
        for mailbox in NAMES {
            let Some(all) = changes(session, mailbox, ModSeq::ZERO).await else {
                continue;
            };
            let uid_validity = all.mailbox.uid_validity;
            let known = self.caches.remove(mailbox);
            let mut cache = known.filter(|known| known.uid_validity == uid_validity).unwrap_or(Cache {
                uid_validity,
                modseq: ModSeq::ZERO,
                flags: BTreeMap::new(),
            });
            let news = changes(session, mailbox, cache.modseq).await.expect("a mailbox");
            cache.flags.retain(|uid, _| match &news.vanished {
                Vanished::Exactly(gone) => !gone.contains(*uid),
                Vanished::AllBut { present } => present.contains(*uid),
            });
            let known = cache.flags.len();
            cache.flags.extend(flags_of(&news));
            downloads += cache.flags.len() - known;
            cache.modseq = news.mailbox.highest_modseq;
            assert_eq!(cache.flags, flags_of(&all), "{mailbox} has not converged");
            self.caches.insert(mailbox, cache);
        }
        downloads
    }
}

struct Story {
    cluster: ClusterFixture,
    random: Random,
    delivered: u8,
    /// Every message that a client could have seen.
    named: BTreeMap<(&'static str, UidValidity, Uid), BlobId>,
    /// It synchronizes at random moments, and last before each disaster.
    eager: Client,
    /// It never sees a change that is lost.
    lucky: Client,
}

impl Story {
    async fn session(&self) -> Session {
        until("a login", async || self.cluster.world.session(USER, PASSWORD).await.ok()).await
    }

    async fn work(&mut self, steps: usize) {
        let mut session = self.session().await;
        for _ in 0..steps {
            let outcome = Box::pin(self.step(&mut session)).await;
            assert!(matches!(outcome, Ok(()) | Err(StoreError::Rejected(_))), "{outcome:?}");
            self.check_names(&session).await;
            if self.random.chance(20) {
                self.eager.synchronize(&session).await;
            }
        }
        self.eager.synchronize(&session).await;
    }

    async fn step(&mut self, session: &mut Session) -> Result<(), StoreError> {
        let from = NAMES[self.random.index(NAMES.len())];
        let target = support::name(NAMES[self.random.index(NAMES.len())]);
        let command = match self.random.below(12) {
            0 | 1 => MailboxCommand::Create { name: target, special_use: SpecialUse::NONE },
            2 if from != "INBOX" => MailboxCommand::Rename { from: support::name(from), to: target },
            3 => MailboxCommand::Delete { name: target },
            4..8 => {
                self.deliver().await;
                return Ok(());
            }
            _ => return self.change_message(session, from, target).await,
        };
        session.mailbox(command).await.map(drop)
    }

    async fn deliver(&mut self) {
        self.delivered += 1;
        let world = &self.cluster.world;
        let router = world.router();
        let recipient = resolve(&router, USER).await.expect("a recipient");
        let message = support::mail(&format!("message-{}", self.delivered), "text");
        let outcomes = deliver(&router, &[recipient], &message, &envelope(world, self.delivered)).await;
        assert_eq!(outcomes, [DeliveryOutcome::Done]);
    }

    /// Copies, moves, flags or expunges a message of a mailbox, or of INBOX if that one has none.
    async fn change_message(
        &mut self,
        session: &mut Session,
        from: &str,
        target: mailstore::name::MailboxName,
    ) -> Result<(), StoreError> {
        let found = match changes(session, from, ModSeq::ZERO).await {
            Some(found) if !found.changed.is_empty() => found,
            Some(_) | None => everything(session, "INBOX").await,
        };
        let Some(state) = self.random.pick(&found.changed) else {
            return Ok(());
        };
        let mailbox = found.mailbox.id;
        let uids = uids(&[state.uid.get()]);
        let store = |flag| MessageCommand::Store {
            mailbox,
            uids: uids.clone(),
            operation: FlagOperation::Add,
            flags: support::flagged(flag),
            unchanged_since: None,
        };
        let command = match self.random.below(4) {
            0 => MessageCommand::Copy {
                mailbox,
                uids: uids.clone(),
                target,
                trash_allowance: Default::default(),
                requires_all: false,
            },
            1 => MessageCommand::Move { mailbox, uids: uids.clone(), target },
            2 => store(SystemFlag::Seen),
            _ => {
                session.change(store(SystemFlag::Deleted)).await?;
                MessageCommand::Expunge { mailbox, uids: None }
            }
        };
        session.change(command).await.map(drop)
    }

    async fn check_names(&mut self, session: &Session) {
        for mailbox in NAMES {
            let all = changes(session, mailbox, ModSeq::ZERO).await;
            let Some(all) = all.filter(|all| !all.changed.is_empty()) else {
                continue;
            };
            let uids = all.changed.iter().map(|state| state.uid).collect();
            let messages = session.messages(all.mailbox.id, uids, MessageParts::default());
            for message in messages.await.expect("listed") {
                let key = (mailbox, all.mailbox.uid_validity, message.record.uid);
                let first = *self.named.entry(key).or_insert(message.record.blob);
                assert_eq!(first, message.record.blob, "{key:?} names two messages");
            }
        }
    }

    /// Loses the primary site with its last changes. Each survivor also loses power while it takes over.
    async fn lose(&mut self, lost: [u64; 3], survivor: u64, request: TakeoverRequest) {
        self.work(20).await;
        let session = self.session().await;
        self.lucky.synchronize(&session).await;
        sleep(5 * SECOND).await;
        self.cluster.world.cut_sites(Cut::Silent);
        self.work(20).await;
        for node in lost {
            self.cluster.world.cut_power(&name(node)).await;
        }
        self.cluster.world.network.heal();
        sleep(4 * SECOND).await;
        let keeps_caches = request.keeps_caches;
        let ordered = Reporter::new(self.cluster.replicas(survivor)).take_over(request).await;
        assert_eq!(ordered, Ok(()));
        self.cluster.execute_takeover(|| self.random.below(120)).await;
        self.cluster.at_rest().await;
        let session = self.session().await;
        let downloads = self.lucky.synchronize(&session).await;
        assert!(!keeps_caches || downloads == 0, "{downloads} downloads");
        self.eager.synchronize(&session).await;
    }

    /// Brings back the first site with empty disks, as the standby site.
    async fn refill_first_site(&mut self) {
        for node in (1..=3).map(name) {
            let world = &mut self.cluster.world;
            world.wipe(&node).await;
            world.machine_mut(&node).options.site = Some(DEFAULT_SITE.to_owned());
            let placement = world.join(&node).await.expect("joined");
            world.machine_mut(&node).initial_placement = Some(placement);
            world.boot(&node).await.expect("the node boots");
        }
        self.cluster.at_rest().await;
        let added = Command::ChangeSites(SiteChange::AddWith(DEFAULT_SITE.to_owned(), 1));
        assert_eq!(self.cluster.submit(&added, false).await, Ok(()));
        self.cluster.at_rest().await;
    }
}

async fn play(seed: u64) {
    let Disaster { cluster, random, .. } = Disaster::new(seed, 1, None).await;
    let mut story = Story {
        cluster,
        random,
        delivered: 0,
        named: BTreeMap::new(),
        eager: Client::default(),
        lucky: Client::default(),
    };
    let request = |site, keeps_caches| TakeoverRequest { keeps_caches, ..keeping_caches(site) };
    Box::pin(story.lose([1, 2, 3], 5, request(SECOND_SITE, seed % 4 != 2))).await;
    Box::pin(story.refill_first_site()).await;
    Box::pin(story.lose([4, 5, 6], 2, request(DEFAULT_SITE, seed % 4 != 1))).await;
    Box::pin(story.work(20)).await;
}

#[test]
fn kept_caches_converge_and_no_uid_names_two_messages_after_two_takeovers() {
    let failures = Vec::from_iter(
        seeds("0..3").filter_map(|seed| Some((seed, run_seed(seed, move || play(seed)).err()?))),
    );
    assert_eq!(failures, []);
}

#[tokio::test(start_paused = true)]
async fn keeping_caches_is_refused_with_accepted_risk() {
    let mut cluster = Box::pin(Disaster::with_machines(1, 1, |_| {})).await.cluster;
    cluster.lose_primary_site().await;
    let request = TakeoverRequest { accepts_risk: true, ..keeping_caches(SECOND_SITE) };
    let ordered = Reporter::new(cluster.replicas(5)).take_over(request).await;
    let refusal = ordered.expect_err("a refusal").to_string();
    assert!(refusal.contains("with --accept-risk"), "{refusal}");
    // A prepared takeover would be in the way of this one.
    assert_eq!(cluster.order_takeover().await, Ok(()));
}

async fn needs_new_modseqs(cluster: &ClusterFixture, account: AccountId) -> bool {
    let stored = until("a leader", async || {
        let leader = support::leader_of(&cluster.world, cluster.group_of(account))?;
        cluster.world.running(&leader)?.node.stored_account(account).await.ok()
    });
    stored.await.marks.has(AccountMarks::NEEDS_NEW_MODSEQS)
}

#[tokio::test(start_paused = true)]
async fn modseqs_rise_at_once_in_a_shared_account_and_otherwise_at_a_login_of_a_master_too() {
    const MASTER: &str = "user-0@example.org";
    let disaster =
        Disaster::with_machines(1, 1, |machine| machine.options.node.masters = [address(MASTER)].into());
    let Disaster { mut cluster, accounts, .. } = Box::pin(disaster).await;
    let (owner, shared) = &accounts[2];
    let (_, private) = accounts[3];
    let grant = MailboxCommand::Grant(GrantChange {
        mailbox: inbox(),
        to: Grantee::Account { account: private, address: address(USER) },
        denied: false,
        removed: Rights::NONE,
        added: Rights::READ,
    });
    let mut session = cluster.world.session(owner, PASSWORD).await.expect("a login");
    session.mailbox(grant).await.expect("granted");
    sleep(2 * SECOND).await;
    cluster.lose_primary_site().await;
    let ordered = Reporter::new(cluster.replicas(5)).take_over(keeping_caches(SECOND_SITE)).await;
    assert_eq!(ordered, Ok(()));
    cluster.execute_takeover(|| u64::MAX).await;
    cluster.at_rest().await;
    until("the reconciliation", async || cluster.topology().sites.reconciliation.is_done().then_some(()))
        .await;
    assert!(!needs_new_modseqs(&cluster, *shared).await);
    assert!(needs_new_modseqs(&cluster, private).await);
    session_of(&cluster.world, USER, MASTER).await;
    assert!(!needs_new_modseqs(&cluster, private).await);
}
