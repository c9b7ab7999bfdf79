//! The customers of a new demo, with the requests that a help desk gets: a stolen account, a full one, deleted mail, and phishing.
//!
//! The server dates the accounts and their history, so all events happen at the first start. No two large messages are equal, so the
//! accounts add up to what the cluster stores.

use accounts::AccountRouter;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::{QuotaChange, QuotaLimits};
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::command::{AccountCommand, Command};
use mailstore::flags::SystemFlag;
use mailstore::forwarding::Forward;
use mailstore::login::{AppPasswordName, LoginChange, Protocols};
use mailstore::ports::{AccountSelector, Administration, ForwardingAdministration, TenantAdministration};
use mailstore::support::{Actor, Attribution, HistoryItem, HistoryKind, Party};
use mailstore::undelete::{Deletion, SelfServicePolicy, UndeleteCommand};
use mailstore::{AccountId, Rejection, StoreError};
use server::Machine;

use super::account;
use super::mail::{Destination, new_message};

const CARELESS: &str = "anne.martin@brasserie.example";
const STOLEN: &str = "luc.bernard@brasserie.example";
const TEAM: &str = "contact@brasserie.example";
const SHARED: &str = "orders@brasserie.example";
const MEMBERS: [&str; 2] = ["camille.roux@brasserie.example", "hugo.petit@brasserie.example"];
/// Has a real letter and a draft with the words of the phishing campaign in their subjects.
const WARNED: &str = "mayor@town.example";
const FULL: &str = "ines.costa@studio.example";
const SUSPENDED: &str = "intern@studio.example";
/// The customers without a problem, by domain.
const OTHERS: [(&str, &str); 3] = [
    ("brasserie.example", "camille.roux hugo.petit lea.moreau marc.girard nadia.benali orders"),
    ("studio.example", "joao.silva maya.klein sofia.rossi tom.weber"),
    (
        "town.example",
        "alice.dubois archive ben.okafor clara.martin david.novak eva.lindqvist farid.haddad library mayor noah.smith paula.garcia \
         yuki.tanaka",
    ),
];
/// From a range that is reserved for documentation, like the owners' addresses.
const THIEF: &str = "203.0.113.66";
const QUOTA_BYTES: u64 = 10 << 20;
const CONCURRENT_ACCOUNTS: usize = 8;

/// Where the story plays. All of its accounts get the demo's password.
pub struct Stage<'a> {
    admin: &'a AccountRouter,
    delivery: &'a AccountRouter,
    password: &'a str,
}

impl<'a> Stage<'a> {
    /// Takes a router that may administer, and one that may upload.
    pub fn new(admin: &'a AccountRouter, delivery: &'a AccountRouter, password: &'a str) -> Self {
        Self { admin, delivery, password }
    }

    /// Creates the customers. It can be repeated after an interruption.
    pub async fn tell(&self) -> Result<(), StoreError> {
        self.lose_mail(self.add(CARELESS, 3).await?).await?;
        self.steal(self.add(STOLEN, 9).await?).await?;
        self.fill(self.add(FULL, 8).await?).await?;
        let suspended = AccountSelector::Id(self.add(SUSPENDED, 1).await?.account);
        self.admin.account_suspend(&suspended, true).await?;
        let targets = [CARELESS, STOLEN].map(address);
        unless_refused(self.admin.team_add(address(TEAM), targets.into()).await)?;
        let others = OTHERS
            .iter()
            .flat_map(|(domain, users)| users.split(' ').map(move |user| format!("{user}@{domain}")));
        let others: Vec<_> = others.zip(1..=u8::MAX).collect();
        let added = stream::iter(others).map(|(user, number)| async move {
            let destination = self.add(&user, number % 4 + 1).await?;
            phish(destination, &user, number).await
        });
        added.buffer_unordered(CONCURRENT_ACCOUNTS).try_collect::<()>().await?;
        let shared = AccountSelector::Address(address(SHARED));
        let members = MEMBERS.map(address).into();
        unless_refused(self.admin.member_change(&shared, members, Vec::new()).await)
    }

    /// Adds an account with this many large messages, and the logins of two devices.
    async fn add(&self, user: &str, photos: u8) -> Result<Destination<'a>, StoreError> {
        let destination = Destination {
            admin: self.admin,
            delivery: self.delivery,
            account: account::ensure_user(self.admin, address(user), self.password).await?,
        };
        if destination.has_mail("Archive").await? {
            return Ok(destination);
        }
        let devices = [("Thunderbird", "198.51.100"), ("iPhone Mail", "192.0.2")];
        let logins = devices.map(|(program, network)| {
            let actor =
                Actor { program: program.to_owned(), ..owner_at(&format!("{network}.{}", user.len())) };
            tally(HistoryKind::Login, actor, 1)
        });
        self.set_quota(destination.account, QUOTA_BYTES, logins.into()).await?;
        let login = AccountCommand::ChangeLogin(LoginChange::RecordLogin(Machine::timestamp()));
        destination.propose(Command::Account(login)).await?;
        add_photos(destination, "Archive", photos).await?;
        Ok(destination)
    }

    /// The change also takes these logins and refusals into the history.
    async fn set_quota(
        &self,
        account: AccountId,
        bytes: u64,
        tallies: Vec<HistoryItem>,
    ) -> Result<(), StoreError> {
        let limits = QuotaLimits { storage_bytes: Some(bytes), ..QuotaLimits::default() };
        // Another limit would take a second command, which would count the tallies again.
        let change = QuotaChange { keeps_messages: true, keeps_mailboxes: true, ..limits.into() };
        let router = self.admin.clone().attributed_to(Attribution { tallies, ..Attribution::default() });
        router.account_set_limits(&AccountSelector::Id(account), change).await.map(drop)
    }

    async fn lose_mail(&self, destination: Destination<'_>) -> Result<(), StoreError> {
        destination.deliver_to("Lists/distributed", "INBOX", &[SystemFlag::Deleted]).await?;
        let inbox = destination.mailbox("INBOX").await?.ok_or(Rejection::NoSuchMailbox)?;
        let expunge = UndeleteCommand::Keep {
            deletion: Deletion::Messages { mailbox: inbox.id, uids: None },
            self_service: SelfServicePolicy { mailbox: None, purge: false },
        };
        destination.propose(Command::Undelete(expunge)).await?;
        destination.deliver_to("Projects/Facteur", "INBOX", &[]).await
    }

    /// The thief has guessed the password, and left two ways back.
    async fn steal(&self, destination: Destination<'_>) -> Result<(), StoreError> {
        destination.deliver_to("Archive", "INBOX", &[]).await?;
        let thief = owner_at(THIEF);
        let stranger = Actor { party: 0, ..thief.clone() };
        let break_in = vec![
            tally(HistoryKind::LoginFailed, stranger, 41).with_detail("wrong password"),
            tally(HistoryKind::Login, thief.clone(), 1),
        ];
        self.set_quota(destination.account, 2 * QUOTA_BYTES, break_in).await?;
        let by = Attribution {
            actor: Some(Actor { protocol: "api".to_owned(), ..thief }),
            ..Attribution::default()
        };
        let router = self.admin.acting_for(Agent::Owner).attributed_to(by);
        let account = AccountSelector::Id(destination.account);
        let forward = Forward { targets: [address("collector@thief.example")].into(), keeps_copy: true };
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
            // The last one just exceeds the usual quota.
            self.set_quota(destination.account, 2 * QUOTA_BYTES, Vec::new()).await?;
            add_photos(destination, FOLDER, 34).await?;
        }
        let refused = HistoryItem {
            sender: "bookings@gallery.example".to_owned(),
            ..tally(HistoryKind::OverQuota, Actor::default(), 1)
        };
        self.set_quota(destination.account, QUOTA_BYTES, vec![refused]).await
    }
}

async fn add_photos(destination: Destination<'_>, mailbox: &str, count: u8) -> Result<(), StoreError> {
    let mut messages = Vec::new();
    for days in (1..=u32::from(count)).rev() {
        let id = format!("{}.{}.{days}", destination.account, mailbox.len());
        let stored = destination.upload(&photo(&id), days * 24).await?;
        messages.push(new_message(stored, days * 24, &[SystemFlag::Seen]));
    }
    destination.append(mailbox, messages).await
}

/// Returns a message of 244 KiB, with a plain blue picture of 304 by 200 pixels.
fn photo(id: &str) -> String {
    const HEADER: &str = "From: Photo Lab <lab@photos.example>\nDate: {date}\nSubject: Your picture\nMIME-Version: 1.0\n\
        Content-Type: image/bmp; name=picture.bmp\nContent-Disposition: attachment\nContent-Transfer-Encoding: base64\n\n\
        Qk22yAIAAAAAADYAAAAoAAAAMAEAAMgAAAABABgAAAAAAIDIAgATCwAAEwsAAAAAAAAAAAAA\n";
    let pixels = ("xFsf".repeat(19) + "\n").repeat(16 * 200);
    format!("Message-ID: <{id}@photos.example>\n{HEADER}{pixels}")
}

/// Stores a customer's copy of the campaign. Each has its own subject and Message-ID.
async fn phish(destination: Destination<'_>, user: &str, number: u8) -> Result<(), StoreError> {
    let mut inbox = vec![include_str!("../../demo/phishing.eml")];
    let mut drafts = Vec::new();
    if user == WARNED {
        inbox.push(include_str!("../../demo/phishing-warning.eml"));
        drafts.push(include_str!("../../demo/phishing-draft.eml"));
    }
    let ticket = (4700 + u32::from(number)).to_string();
    for (mailbox, texts) in [("INBOX", inbox), ("Drafts", drafts)] {
        if texts.is_empty() || destination.has_mail(mailbox).await? {
            continue;
        }
        let mut messages = Vec::new();
        for text in texts {
            let text = text.replace("{to}", user).replace("{number}", &ticket);
            messages.push(new_message(destination.upload(&text, 0).await?, 0, &[]));
        }
        destination.append(mailbox, messages).await?;
    }
    Ok(())
}

fn owner_at(address: &str) -> Actor {
    Actor {
        party: Party::Owner.into(),
        protocol: "imap".to_owned(),
        address: address.to_owned(),
        ..Actor::default()
    }
}

/// Returns what has just happened `count` times.
fn tally(kind: HistoryKind, actor: Actor, count: u64) -> HistoryItem {
    let now = Machine::timestamp().0;
    HistoryItem { time: now, until: now, actor: Some(actor), count, ..kind.into() }
}

fn address(text: &str) -> Address {
    Address::parse(text).expect("invariant: the demo's addresses are valid")
}

/// An earlier start may have made the change, or the settings may rule it out.
fn unless_refused<T>(outcome: Result<T, StoreError>) -> Result<(), StoreError> {
    match outcome {
        Ok(_) | Err(StoreError::Rejected(_) | StoreError::Refused(_) | StoreError::Limit(_)) => Ok(()),
        Err(error) => Err(error),
    }
}
