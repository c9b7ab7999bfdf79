//! The customers of a new demo, with the tickets that a help desk gets: a stolen account, a full one, and deleted mail.

use std::net::Ipv4Addr;

use accounts::AccountRouter;
use mailstore::account::QuotaLimits;
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::command::{Command, Subject};
use mailstore::flags::SystemFlag;
use mailstore::forwarding::Forward;
use mailstore::login::{AppPasswordName, Protocols};
use mailstore::ports::{
    AccountSelector, Administration, Authentication, ChannelBinding, ForwardingAdministration, LoginRequest,
    NodeAdmin, NodeSupport, SaslOutcome,
};
use mailstore::support::{Actor, Attribution, HistoryItem, HistoryKind, Party};
use mailstore::undelete::{Deletion, SelfServicePolicy, UndeleteCommand};
use mailstore::{AccountId, Rejection, StoreError};
use storage_node::Node;

use super::account;
use super::mail::Destination;

const CARELESS: &str = "anne.martin@brasserie.example";
const STOLEN: &str = "luc.bernard@brasserie.example";
const TEAM: &str = "contact@brasserie.example";
const FULL: &str = "ines.costa@studio.example";
const SUSPENDED: &str = "intern@studio.example";
/// From a range that is reserved for documentation.
const THIEF: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 66);
const GUESSES: usize = 12;

/// Where the story plays. All of its accounts get the demo's password.
pub struct Stage<'a> {
    pub router: &'a AccountRouter,
    pub node: &'a Node,
    pub password: &'a str,
}

impl Stage<'_> {
    /// Creates the customers. It can be repeated after an interruption.
    ///
    /// # Errors
    ///
    /// Fails on a storage error.
    pub async fn tell(&self) -> Result<(), StoreError> {
        self.lose_mail(self.add(CARELESS).await?).await?;
        self.steal(self.add(STOLEN).await?).await?;
        self.fill(self.add(FULL).await?).await?;
        let suspended = AccountSelector::Id(self.add(SUSPENDED).await?);
        self.router.account_suspend(&suspended, true).await?;
        let members = [CARELESS, STOLEN].map(address);
        unless_refused(self.router.team_add(address(TEAM), members.into()).await)
    }

    async fn add(&self, user: &str) -> Result<AccountId, StoreError> {
        account::ensure_user(self.router, address(user), self.password).await
    }

    async fn lose_mail(&self, account: AccountId) -> Result<(), StoreError> {
        let destination = self.destination(account);
        destination
            .deliver_to("Lists/distributed", "INBOX", &[SystemFlag::Deleted])
            .await?;
        let tree = self.node.account_tree(account).await?;
        let inbox = tree.entries.into_iter().find(|entry| entry.name.is_inbox());
        let inbox = inbox
            .and_then(|entry| entry.mailbox)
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
        self.node
            .propose(Subject::Account(account), None, Command::Undelete(expunge))
            .await?;
        destination.deliver_to("Projects/Facteur", "INBOX", &[]).await
    }

    /// The thief has guessed the password, and left two ways back.
    async fn steal(&self, account: AccountId) -> Result<(), StoreError> {
        self.destination(account)
            .deliver_to("Archive", "INBOX", &[])
            .await?;
        let thief = Actor {
            protocol: "api".to_owned(),
            address: THIEF.to_string(),
            ..Actor::default()
        };
        let guess = HistoryItem {
            actor: Some(thief.clone()),
            ..HistoryKind::LoginFailed.into()
        };
        for _ in 0..GUESSES {
            self.node
                .record_failed_login(account, guess.clone().with_detail("wrong password"))
                .await?;
        }
        self.log_in_as_thief().await?;
        let by = Attribution {
            actor: Some(Actor {
                party: Party::Owner.into(),
                ..thief
            }),
            ..Attribution::default()
        };
        let router = self.router.acting_for(Agent::Owner).attributed_to(by);
        let account = AccountSelector::Id(account);
        let forward = Forward {
            targets: [address("collector@thief.example")].into(),
            keeps_copy: true,
        };
        unless_refused(router.forward_set(&account, forward).await)?;
        let name = AppPasswordName::parse("Mail sync").expect("invariant: a short name");
        unless_refused(router.app_password_add(&account, name, Protocols::ALL).await)
    }

    async fn log_in_as_thief(&self) -> Result<(), StoreError> {
        let request = LoginRequest {
            user: STOLEN.to_owned(),
            mechanism: "PLAIN".to_owned(),
            protocol: "imap",
            peer: THIEF.into(),
            peer_is_shared: false,
            secure: true,
            binding: ChannelBinding::default(),
            proxy: "demo".into(),
            certificate: None,
            handoff_token: None,
            supports_passthrough: false,
            default_backend: None,
            program: None,
        };
        let mut exchange = self.router.begin_login(request).await?;
        let credentials = format!("\0{STOLEN}\0{}", self.password);
        if let SaslOutcome::Success { login, .. } = exchange.respond(credentials.into()).await? {
            self.router.logout(&login.caller()).await;
        }
        Ok(())
    }

    /// Most of the quota is in Trash.
    async fn fill(&self, account: AccountId) -> Result<(), StoreError> {
        let destination = self.destination(account);
        destination.deliver_to("INBOX", "Trash", &[]).await?;
        destination.deliver_to("Archive", "INBOX", &[]).await?;
        let account = AccountSelector::Id(account);
        let limits = QuotaLimits {
            storage_bytes: Some(
                self.router
                    .account_show(&account)
                    .await?
                    .account
                    .usage
                    .storage_bytes,
            ),
            ..QuotaLimits::default()
        };
        self.router
            .account_set_limits(&account, limits.into())
            .await
            .map(drop)
    }

    fn destination(&self, account: AccountId) -> Destination<'_> {
        Destination {
            admin: self.node,
            delivery: self.node,
            group: self.router.group_at(account),
            account,
        }
    }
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
