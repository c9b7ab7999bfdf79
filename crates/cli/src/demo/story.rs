//! The customers of a new demo, with the requests that a help desk gets: a stolen account, a full one, and deleted mail.

use std::collections::BTreeMap;
use std::time::Duration;

use accounts::AccountRouter;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::{QuotaChange, QuotaLimits};
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::command::{AccountCommand, Command};
use mailstore::flags::SystemFlag;
use mailstore::forwarding::Forward;
use mailstore::login::{AppPasswordName, LoginChange, Protocols};
use mailstore::ports::{AccountSelector, Administration, ForwardingAdministration, StoredBlob};
use mailstore::support::{Actor, Attribution, HistoryItem, HistoryKind, Party};
use mailstore::time::Timestamp;
use mailstore::undelete::{Deletion, SelfServicePolicy, UndeleteCommand};
use mailstore::{AccountId, GroupId, Rejection, StoreError};
use server::Machine;
use tokio::sync::Mutex;

use super::account;
use super::mail::{Destination, new_message};

const CARELESS: &str = "anne.martin@brasserie.example";
const STOLEN: &str = "luc.bernard@brasserie.example";
const TEAM: &str = "contact@brasserie.example";
const FULL: &str = "ines.costa@studio.example";
const SUSPENDED: &str = "intern@studio.example";
/// The customers without a problem, by domain.
const OTHERS: [(&str, &str); 3] = [
    (
        "brasserie.example",
        "camille.roux hugo.petit lea.moreau marc.girard nadia.benali orders",
    ),
    ("studio.example", "joao.silva maya.klein sofia.rossi tom.weber"),
    (
        "town.example",
        "alice.dubois archive ben.okafor clara.martin david.novak eva.lindqvist farid.haddad library mayor noah.smith paula.garcia \
         yuki.tanaka",
    ),
];
/// From a range that is reserved for documentation, like the owners' addresses.
const THIEF: &str = "203.0.113.66";
const QUOTA_BYTES: u64 = 1 << 30;
const CONCURRENT_ACCOUNTS: usize = 8;

/// Where the story plays. All of its accounts get the demo's password.
pub struct Stage<'a> {
    admin: &'a AccountRouter,
    delivery: &'a AccountRouter,
    password: &'a str,
    /// The large message of each group. Copies of it fill the accounts, and take no space on the disk.
    photos: Mutex<BTreeMap<GroupId, StoredBlob>>,
}

impl<'a> Stage<'a> {
    /// Takes a router that may administer, and one that may upload.
    pub fn new(admin: &'a AccountRouter, delivery: &'a AccountRouter, password: &'a str) -> Self {
        let photos = Mutex::default();
        Self {
            admin,
            delivery,
            password,
            photos,
        }
    }

    /// Creates the customers. It can be repeated after an interruption.
    ///
    /// # Errors
    ///
    /// Fails on a storage error.
    pub async fn tell(&self) -> Result<(), StoreError> {
        self.lose_mail(self.add(CARELESS, 31).await?).await?;
        self.steal(self.add(STOLEN, 58).await?).await?;
        self.fill(self.add(FULL, 52).await?).await?;
        let suspended = AccountSelector::Id(self.add(SUSPENDED, 2).await?.account);
        self.admin.account_suspend(&suspended, true).await?;
        let members = [CARELESS, STOLEN].map(address);
        unless_refused(self.admin.team_add(address(TEAM), members.into()).await)?;
        let others = OTHERS
            .iter()
            .flat_map(|(domain, users)| users.split(' ').map(move |user| format!("{user}@{domain}")));
        let others: Vec<_> = others.zip((1..=120).step_by(5)).collect();
        let added =
            stream::iter(others).map(|(user, number)| async move { self.add(&user, number).await.map(drop) });
        added.buffer_unordered(CONCURRENT_ACCOUNTS).try_collect().await
    }

    /// Adds an account with this many large messages, and the logins of the last week.
    async fn add(&self, user: &str, photos: u8) -> Result<Destination<'a>, StoreError> {
        let destination = Destination {
            admin: self.admin,
            delivery: self.delivery,
            account: account::ensure_user(self.admin, address(user), self.password).await?,
        };
        if destination.has_mail("Archive").await? {
            return Ok(destination);
        }
        let last = u64::from(photos % 30) + 1;
        let logins = [
            ("Thunderbird", "198.51.100", 150, last + 20),
            ("iPhone Mail", "192.0.2", 120, last),
        ];
        let logins = logins.map(|(program, network, first, last)| {
            let actor = Actor {
                program: program.to_owned(),
                ..owner_at(&format!("{network}.{photos}"))
            };
            tally(HistoryKind::Login, actor, first, last, first - last)
        });
        self.set_quota(destination.account, QUOTA_BYTES, logins.into())
            .await?;
        let login = AccountCommand::ChangeLogin(LoginChange::RecordLogin(hours_ago(last)));
        destination.propose(Command::Account(login)).await?;
        self.add_photos(destination, "Archive", photos).await?;
        Ok(destination)
    }

    /// The change also takes these earlier logins and refusals into the history.
    async fn set_quota(
        &self,
        account: AccountId,
        bytes: u64,
        tallies: Vec<HistoryItem>,
    ) -> Result<(), StoreError> {
        let limits = QuotaLimits {
            storage_bytes: Some(bytes),
            ..QuotaLimits::default()
        };
        // Another limit would take a second command, which would count the tallies again.
        let change = QuotaChange {
            keeps_messages: true,
            keeps_mailboxes: true,
            ..limits.into()
        };
        let router = self.admin.clone().attributed_to(Attribution {
            tallies,
            ..Attribution::default()
        });
        router
            .account_set_limits(&AccountSelector::Id(account), change)
            .await
            .map(drop)
    }

    async fn add_photos(
        &self,
        destination: Destination<'_>,
        mailbox: &str,
        count: u8,
    ) -> Result<(), StoreError> {
        let mut photos = self.photos.lock().await;
        let group = self.admin.group_at(destination.account);
        let stored = match photos.get(&group) {
            Some(stored) => *stored,
            None => destination.upload(&photo(), 240).await?,
        };
        photos.insert(group, stored);
        drop(photos);
        let messages = (0..count).map(|_| new_message(stored, 240, &[SystemFlag::Seen]));
        destination.append(mailbox, messages.collect()).await
    }

    async fn lose_mail(&self, destination: Destination<'_>) -> Result<(), StoreError> {
        destination
            .deliver_to("Lists/distributed", "INBOX", &[SystemFlag::Deleted])
            .await?;
        let inbox = destination
            .mailbox("INBOX")
            .await?
            .ok_or(Rejection::NoSuchMailbox)?;
        let expunge = UndeleteCommand::Keep {
            deletion: Deletion::Messages {
                mailbox: inbox.id,
                uids: None,
            },
            self_service: SelfServicePolicy {
                mailbox: None,
                purge: false,
            },
        };
        destination.propose(Command::Undelete(expunge)).await?;
        destination.deliver_to("Projects/Facteur", "INBOX", &[]).await
    }

    /// The thief has guessed the password, and left two ways back.
    async fn steal(&self, destination: Destination<'_>) -> Result<(), StoreError> {
        destination.deliver_to("Archive", "INBOX", &[]).await?;
        let thief = owner_at(THIEF);
        let stranger = Actor {
            party: 0,
            ..thief.clone()
        };
        let break_in = vec![
            tally(HistoryKind::LoginFailed, stranger, 75, 27, 412).with_detail("wrong password"),
            tally(HistoryKind::Login, thief.clone(), 26, 0, 9),
        ];
        self.set_quota(destination.account, 2 * QUOTA_BYTES, break_in)
            .await?;
        let by = Attribution {
            actor: Some(Actor {
                protocol: "api".to_owned(),
                ..thief
            }),
            ..Attribution::default()
        };
        let router = self.admin.acting_for(Agent::Owner).attributed_to(by);
        let account = AccountSelector::Id(destination.account);
        let forward = Forward {
            targets: [address("collector@thief.example")].into(),
            keeps_copy: true,
        };
        unless_refused(router.forward_set(&account, forward).await)?;
        let name = AppPasswordName::parse("Mail sync").expect("invariant: a short name");
        unless_refused(router.app_password_add(&account, name, Protocols::ALL).await)
    }

    /// Most of the quota is in a folder that a client has moved into Trash.
    async fn fill(&self, destination: Destination<'_>) -> Result<(), StoreError> {
        const FOLDER: &str = "Trash/Old shoots";
        destination.deliver_to("Trash", "Trash", &[]).await?;
        destination.deliver_to("Archive", "INBOX", &[]).await?;
        if !destination.has_mail(FOLDER).await? {
            self.add_photos(destination, FOLDER, 158).await?;
        }
        let shown = self
            .admin
            .account_show(&AccountSelector::Id(destination.account))
            .await?;
        let refused = HistoryItem {
            sender: "bookings@gallery.example".to_owned(),
            ..tally(HistoryKind::OverQuota, Actor::default(), 49, 3, 6)
        };
        self.set_quota(
            destination.account,
            shown.account.usage.storage_bytes,
            vec![refused],
        )
        .await
    }
}

/// Returns a message of 2.4 MiB, with a plain blue picture of 760 by 800 pixels.
fn photo() -> String {
    const HEADER: &str = "From: Photo Lab <lab@photos.example>\nDate: {date}\nSubject: Your picture\nMIME-Version: 1.0\n\
        Content-Type: image/bmp; name=picture.bmp\nContent-Disposition: attachment\nContent-Transfer-Encoding: base64\n\n\
        Qk021RsAAAAAADYAAAAoAAAA+AIAACADAAABABgAAAAAAADVGwATCwAAEwsAAAAAAAAAAAAA\n";
    HEADER.to_owned() + &("xFsf".repeat(19) + "\n").repeat(40 * 800)
}

fn owner_at(address: &str) -> Actor {
    Actor {
        party: Party::Owner.into(),
        protocol: "imap".to_owned(),
        address: address.to_owned(),
        ..Actor::default()
    }
}

/// Returns what has happened `count` times, between two numbers of hours ago.
fn tally(kind: HistoryKind, actor: Actor, first: u64, last: u64, count: u64) -> HistoryItem {
    HistoryItem {
        time: hours_ago(first).0,
        until: hours_ago(last).0,
        actor: Some(actor),
        count,
        ..kind.into()
    }
}

fn hours_ago(hours: u64) -> Timestamp {
    Machine::timestamp().before(Duration::from_hours(hours))
}

fn address(text: &str) -> Address {
    Address::parse(text).expect("invariant: the demo's addresses are valid")
}

/// An earlier start may have made the change, or the settings may rule it out.
fn unless_refused<T>(outcome: Result<T, StoreError>) -> Result<(), StoreError> {
    match outcome {
        Ok(_) | Err(StoreError::Rejected(_)) => Ok(()),
        Err(error) => Err(error),
    }
}
