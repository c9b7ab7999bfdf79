//! Webhooks while leaders are killed and the receiver is stopped (docs/operate/webhooks.md, "Guarantees").

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Instant;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::imap::Status;
use cluster_tests::network::Party;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::webhook::{WebhookReceiver, WebhookRequest};
use cluster_tests::{Access, Imap, lmtp, mail, wait};
use serde_json::{Value, json};

const USERS: [&str; 3] = [ACCOUNTS[0], ACCOUNTS[1], "carol@example.org"];

/// The lowest feature level at which events are recorded.
const EVENTS_LEVEL: u64 = 11;

/// Number of changes that are acknowledged before and after each fault.
const CHANGES: usize = 30;

/// A change that a client has made.
#[derive(Debug)]
enum Change {
    /// The message with this subject was delivered.
    Delivered(String),
    /// The message with this UID was flagged.
    Flagged(u64),
}

/// A change as the receiver learns of it, with the message's UID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Event {
    MessageNew(u64),
    FlagsSet(u64),
}

/// The only client of an account. It makes one change at a time.
struct Client {
    access: Access,
    session: Option<Imap>,
    attempts: usize,
    acknowledged: Vec<Change>,
}

impl Client {
    fn deliver(&mut self) -> io::Result<()> {
        self.attempts += 1;
        let subject = format!("{} {}", self.access.user, self.attempts);
        let message = mail::message(&subject, "while leaders die");
        let reply =
            lmtp::deliver(self.access.lmtp, std::slice::from_ref(&self.access.user), &message)?.concat();
        if !reply.starts_with("250") {
            return Err(io::Error::other(reply));
        }
        self.acknowledged.push(Change::Delivered(subject));
        Ok(())
    }

    fn flag_newest(&mut self) -> io::Result<()> {
        let mut session = match self.session.take() {
            Some(session) => session,
            None => Imap::try_login(&self.access, &self.access.user)?,
        };
        let selected = session.run("SELECT INBOX")?;
        let next = selected.code_numbers("UIDNEXT").pop();
        let uid = next.ok_or_else(|| io::Error::other(selected.text))? - 1;
        let stored = session.run(format!("UID STORE {uid} +FLAGS (\\Flagged)"))?;
        if stored.status != Status::Ok {
            return Err(io::Error::other(stored.text));
        }
        self.acknowledged.push(Change::Flagged(uid));
        self.session = Some(session);
        Ok(())
    }

    /// Compares the account's events with its INBOX, and with the order of the acknowledgements.
    fn check(&mut self, receiver: &WebhookReceiver) {
        // Events arrive in order, so none follows that of this message.
        wait::until("the last delivery", || self.deliver().ok());
        let stored = Imap::login(&self.access).dump("INBOX");
        let user = &self.access.user;
        let last = Event::MessageNew(stored.last().expect("a message").uid);
        let events = wait::until(&format!("the last event of {user}"), || {
            Some(first_arrivals(&receiver.requests(), user)).filter(|events| events.contains(&last))
        });

        let flagged = stored.iter().filter(|message| message.flags.iter().any(|flag| flag == "\\Flagged"));
        let mut happened: Vec<_> = stored.iter().map(|message| Event::MessageNew(message.uid)).collect();
        happened.extend(flagged.map(|message| Event::FlagsSet(message.uid)));
        let mut announced = events.clone();
        announced.sort_unstable();
        assert_eq!(announced, happened, "{user} must have one event for each change");

        let uids: BTreeMap<_, _> = stored
            .iter()
            .map(|message| (mail::header(&message.body, "Subject").expect("a subject"), message.uid))
            .collect();
        let mut later = events.iter();
        for change in &self.acknowledged {
            let event = match change {
                Change::Delivered(subject) => {
                    Event::MessageNew(*uids.get(subject).expect("an acknowledged message"))
                }
                Change::Flagged(uid) => Event::FlagsSet(*uid),
            };
            assert!(
                later.any(|other| *other == event),
                "{user}: {event:?} is missing or early in {events:?}"
            );
        }
    }
}

/// Returns an account's events without repetitions, and checks that their sequence numbers increase.
fn first_arrivals(requests: &[WebhookRequest], user: &str) -> Vec<Event> {
    let mut seen = BTreeSet::new();
    let payloads: Vec<Value> = requests
        .iter()
        .filter(|request| seen.insert(&request.id))
        .map(WebhookRequest::payload)
        .filter(|payload| payload["data"]["address"] == user)
        .collect();
    let sequences: Vec<_> = payloads.iter().map(|payload| payload["data"]["sequence"].as_u64()).collect();
    assert!(sequences.is_sorted_by(|earlier, later| earlier < later), "{user}: {sequences:?}");
    let event = |payload: &Value| {
        let uid = payload["data"]["uids"][0][0].as_u64().unwrap_or_default();
        assert_eq!(payload["data"]["uids"], json!([[uid, uid]]), "{payload}");
        if payload["type"] == "MessageNew" {
            Event::MessageNew(uid)
        } else {
            assert_eq!(payload["type"], "FlagsSet", "{payload}");
            Event::FlagsSet(uid)
        }
    };
    payloads.iter().map(event).collect()
}

/// Causes a fault while all clients make changes.
fn under_load(clients: &mut [Client], fault: impl FnOnce()) {
    let (changes, is_over) = (&AtomicUsize::new(0), &AtomicBool::new(false));
    let progress = || {
        let goal = changes.load(Ordering::SeqCst) + CHANGES;
        wait::until("acknowledged changes", || (changes.load(Ordering::SeqCst) >= goal).then_some(()));
    };
    // Ends the clients if the test fails.
    let deadline = Instant::now() + wait::LIMIT * 2;
    std::thread::scope(|scope| {
        for client in clients {
            scope.spawn(move || {
                while !is_over.load(Ordering::SeqCst) && Instant::now() < deadline {
                    wait::until("a delivery", || client.deliver().ok());
                    changes.fetch_add(1 + usize::from(client.flag_newest().is_ok()), Ordering::SeqCst);
                }
            });
        }
        progress();
        fault();
        progress();
        is_over.store(true, Ordering::SeqCst);
    });
}

fn kill_leader_under_load(cluster: &mut Cluster, clients: &mut [Client]) {
    let leader = cluster.leader();
    under_load(clients, || cluster.nodes[leader].kill());
    cluster.revive_nodes();
    cluster.settle();
}

#[test]
fn every_change_has_one_event_in_order_despite_killed_leaders_and_receiver() {
    let mut receiver = WebhookReceiver::start();
    let mut cluster = Cluster::build(Plan::default(), |party, options| {
        let options = options.slow_elections().set("storage", "groups", "1");
        match party {
            Party::Node(_) => receiver.configure(options),
            Party::Proxy(_) | Party::Clients => options,
        }
    });
    // A new cluster records no events until it has raised its feature level.
    wait::until("the feature level", || {
        let status = cluster.nodes[0].administer(&["cluster", "status", "--output", "json"], "");
        let status: Value = serde_json::from_str(&status.text()).ok()?;
        (status["feature_level"].as_u64()? >= EVENTS_LEVEL).then_some(())
    });
    cluster.nodes[0].add_account(USERS[2], PASSWORD, &[]);
    let mut clients = USERS.map(|user| Client {
        access: Access { user: user.to_owned(), ..cluster.access().clone() },
        session: None,
        attempts: 0,
        acknowledged: Vec::new(),
    });

    kill_leader_under_load(&mut cluster, &mut clients);
    under_load(&mut clients, || receiver.stop());
    // The next leader inherits a backlog.
    kill_leader_under_load(&mut cluster, &mut clients);
    under_load(&mut clients, || receiver.restart());
    kill_leader_under_load(&mut cluster, &mut clients);

    for client in &mut clients {
        client.check(&receiver);
    }
    let (requests, mut bodies) = (receiver.requests(), BTreeMap::new());
    for request in &requests {
        let first = *bodies.entry(&request.id).or_insert(&request.body);
        assert_eq!(&request.body, first, "the event {} has changed", request.id);
    }
    assert!(requests.len() > bodies.len(), "no fault has repeated an event");
}
