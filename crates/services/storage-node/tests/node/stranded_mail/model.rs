//! Random deliveries, suspensions, removals and purges of accounts that redirect and reply, with outages of the smarthost and restarts.
//! Each accepted message leaves exactly once, nothing leaves during a hold, and no reply leaves after its account's purge.

use std::time::Duration;

use mailstore::ports::{AccountSelector, Administration};
use simulation::Random;

use super::{MINUTE, REDIRECT, by_id, purge_due};
use crate::filtering::{VACATION, activate};
use crate::support::PASSWORD;
use crate::teams::Office;

/// The pause between two attempts to send, which is shorter than a step.
const RETRY_PAUSE: Duration = Duration::from_secs(47);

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

    async fn step(&mut self, office: &mut Office, choice: u64, body: String) {
        if self.state == State::Active {
            self.sent_before_hold = self.sent(office);
        }
        let (router, account) = (office.router.clone(), &self.account);
        self.state = match (self.state, choice) {
            (State::Active, 0) => {
                router.account_suspend(account, true).await.expect("suspended");
                State::Suspended
            }
            (State::Active, 1) => {
                router.account_remove(account, None).await.expect("removed");
                State::Removed
            }
            (State::Active, _) => {
                office.send(&body, &[&self.address]).await;
                self.accepted.push(body);
                State::Active
            }
            (State::Suspended, _) => {
                router.account_suspend(account, false).await.expect("resumed");
                State::Active
            }
            (State::Removed, 0) => {
                office.served(router.account_restore(account)).await.expect("restored");
                State::Active
            }
            (State::Removed, _) => {
                router.account_purge(account).await.expect("its retention ends");
                State::Purged
            }
            (State::Purged, _) => State::Purged,
        };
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

#[tokio::test(start_paused = true)]
async fn accepted_mail_leaves_once_whatever_happens_to_its_account() {
    let mut sent_by_purges = 0;
    for seed in 0..4 {
        let mut office = Office::with(|machine| {
            let outgoing = &mut machine.options.node.outgoing;
            (outgoing.pause_min, outgoing.pause_max) = (RETRY_PAUSE, RETRY_PAUSE);
        })
        .await;
        let mut random = Random::new(seed);
        let mut users = Vec::new();
        for number in 0..4 {
            users.push(User::add(&office, number).await);
        }
        let mut trace = vec![format!("seed {seed}")];
        for step in 0..40 {
            let (is_down, restarts) = (random.chance(92), random.chance(8));
            office.smarthost.set_down(is_down);
            let user = &mut users[random.index(4)];
            user.step(&mut office, random.below(5), format!("M{step}")).await;
            trace.push(format!(
                "{step}: {} is {:?}; smarthost down: {is_down}; restart: {restarts}",
                user.address, user.state
            ));
            if restarts {
                office.world.cut_power("node-1").await;
                office.world.boot("node-1").await.expect("the node restarts");
                office.router = office.world.router();
            }
            office.wait(MINUTE).await;
            purge_due(&office).await;
            for user in &users {
                user.check(&office, &trace);
            }
        }
        for user in users.iter_mut().filter(|user| matches!(user.state, State::Suspended | State::Removed)) {
            user.step(&mut office, 1, String::new()).await;
        }
        office.smarthost.set_down(false);
        office.wait(10 * MINUTE).await;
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
    assert!(sent_by_purges > 1, "purges have sent only {sent_by_purges} messages");
}
