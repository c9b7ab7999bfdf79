//! Random deliveries, suspensions, removals and purges of accounts that redirect and reply, with outages of the smarthost and restarts.
//! Each accepted message leaves exactly once, nothing leaves during a hold, and no reply leaves after its account's purge.

use std::time::Duration;

use mailstore::ports::{AccountSelector, Administration, DeliveryOutcome};
use simulation::Random;
use tokio::time::sleep;

use super::{MINUTE, REDIRECT, by_id, purge_due};
use crate::delivery::{deliver, envelope, resolve};
use crate::filtering::{VACATION, activate};
use crate::support::PASSWORD;
use crate::teams::Office;

/// Long enough for an attempt that has begun to end.
const ATTEMPT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Active,
    Suspended,
    Removed,
    Purged,
}

struct User {
    address: String,
    account: AccountSelector,
    state: State,
    /// The bodies of the messages that it has accepted.
    accepted: Vec<String>,
    /// What had left when it ceased to be active.
    sent_before_hold: Sent,
}

/// How often each of a user's messages has left, and the number of their replies that have.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Sent {
    copies: Vec<usize>,
    replies: usize,
}

impl User {
    async fn add(office: &Office, number: usize) -> Self {
        let address = format!("user{number}@example.org");
        office.world.add_account(&address, PASSWORD).await.expect("an account");
        let mut session = office.world.session(&address, PASSWORD).await.expect("a login");
        activate(&mut session, &format!("{VACATION} {REDIRECT}")).await;
        let account = by_id(office, &address).await;
        Self {
            address,
            account,
            state: State::Active,
            accepted: Vec::new(),
            sent_before_hold: Sent::default(),
        }
    }

    fn sent(&self, office: &Office) -> Sent {
        let all = office.sent();
        let copies =
            |body: &String| all.iter().filter(|sent| sent.ends_with(&format!("\r\n{body}\r\n"))).count();
        let replies = all.iter().filter(|sent| sent.contains("I am away.") && sent.contains(&self.address));
        Sent { copies: self.accepted.iter().map(copies).collect(), replies: replies.count() }
    }

    async fn receive(&mut self, office: &Office, number: u8) {
        let (address, body) = (&self.address, format!("M{number}"));
        let message = format!(
            "Return-Path: <ada@example.com>\r\nReceived: by lmtp id {number}\r\nTo: {address}\r\nSubject: News\r\n\r\n{body}\r\n"
        );
        let recipient = resolve(&office.router, address).await.expect("a recipient");
        let mut envelope = envelope(&office.world, number);
        envelope.sender = office.sender.to_owned();
        let outcomes = deliver(&office.router, &[recipient], message.as_bytes(), &envelope).await;
        assert_eq!(outcomes, [DeliveryOutcome::Done]);
        self.accepted.push(body);
    }

    async fn step(&mut self, office: &Office, choice: u64, number: u8) {
        let (router, account, before) = (&office.router, self.account.clone(), self.state);
        self.state = match (before, choice) {
            (State::Active, 0) => {
                router.account_suspend(&account, true).await.expect("suspended");
                State::Suspended
            }
            (State::Active, 1) => {
                router.account_remove(&account, None).await.expect("removed");
                State::Removed
            }
            (State::Active, _) => {
                self.receive(office, number).await;
                State::Active
            }
            (State::Suspended, _) => {
                router.account_suspend(&account, false).await.expect("resumed");
                State::Active
            }
            (State::Removed, 0) => {
                router.account_restore(&account).await.expect("restored");
                State::Active
            }
            (State::Removed, _) => {
                router.account_purge(&account).await.expect("its retention ends");
                State::Purged
            }
            (State::Purged, _) => State::Purged,
        };
        sleep(ATTEMPT).await;
        if before == State::Active {
            self.sent_before_hold = self.sent(office);
        }
    }

    fn check(&self, office: &Office, trace: &[String]) {
        let (sent, held) = (self.sent(office), &self.sent_before_hold);
        let is_right = match self.state {
            State::Active => true,
            State::Suspended | State::Removed => sent == *held,
            State::Purged => sent.replies == held.replies,
        };
        assert!(
            is_right && sent.copies.iter().all(|count| *count <= 1),
            "{}: {sent:?}\n{}",
            self.address,
            trace.join("\n")
        );
    }
}

/// Takes ten steps. The node's tasks run throughout, because only a restart may interrupt them.
async fn live(office: &Office, users: &mut [User], random: &mut Random, trace: &mut Vec<String>) {
    sleep(ATTEMPT).await;
    for _ in 0..10 {
        let (number, is_down) = (u8::try_from(trace.len()).expect("few steps"), random.chance(92));
        office.smarthost.set_down(is_down);
        let user = &mut users[random.index(4)];
        user.step(office, random.below(5), number).await;
        trace.push(format!("{number}: {} is {:?}; smarthost down: {is_down}", user.address, user.state));
        sleep(MINUTE).await;
        for user in &*users {
            user.check(office, trace);
        }
    }
    // A power failure during an attempt may send its message twice.
    office.smarthost.set_down(true);
    sleep(ATTEMPT).await;
}

#[tokio::test(start_paused = true)]
async fn accepted_mail_leaves_once_whatever_happens_to_its_account() {
    let mut sent_by_purges = 0;
    for seed in 0..4 {
        let (mut office, mut random) = (Office::new().await, Random::new(seed));
        let mut users = Vec::new();
        for number in 0..4 {
            users.push(User::add(&office, number).await);
        }
        let mut trace = vec![format!("seed {seed}")];
        for _ in 0..3 {
            office.world.with_maintenance(Box::pin(live(&office, &mut users, &mut random, &mut trace))).await;
            trace.push("the power fails".to_owned());
            office.world.cut_power("node-1").await;
            office.world.boot("node-1").await.expect("the node restarts");
            office.router = office.world.router();
        }
        office.smarthost.set_down(false);
        let drain = async {
            sleep(ATTEMPT).await;
            for user in
                users.iter_mut().filter(|user| matches!(user.state, State::Suspended | State::Removed))
            {
                user.step(&office, 1, 0).await;
            }
            sleep(10 * MINUTE).await;
        };
        office.world.with_maintenance(Box::pin(drain)).await;
        purge_due(&office).await;
        for user in &users {
            user.check(&office, &trace);
            assert_eq!(
                user.sent(&office).copies,
                vec![1; user.accepted.len()],
                "{}\n{}",
                user.address,
                trace.join("\n")
            );
            if user.state == State::Purged {
                assert!(office.router.account_show(&user.account).await.is_err(), "{} remains", user.address);
                sent_by_purges += user.accepted.len() - user.sent_before_hold.copies.iter().sum::<usize>();
            }
        }
    }
    assert!(sent_by_purges > 0, "no purge has sent a message");
}
