//! The delivery port: mail that arrives from an MTA.

use std::net::IpAddr;

use async_trait::async_trait;
use bytes::Bytes;

use super::BoxStream;
use crate::address::Address;
use crate::backend::BackendServer;
use crate::domain::DomainName;
use crate::envelope_address::EnvelopeAddress;
use crate::error::{Rejection, StoreError};
use crate::ids::AccountId;
use crate::members::SentMail;
pub use crate::message::{DeliveryContent, MessageKey};
use crate::support::SendingVerdict;

/// A recipient that mail can be delivered to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recipient {
    /// The address as given in RCPT TO, in lower case except for its detail.
    pub address: EnvelopeAddress,
    /// The account that the recipient resolves to.
    pub account: AccountId,
    /// The subaddress detail as it was sent, if any (RFC 5233).
    pub detail: Option<String>,
    /// The backend that serves the account and receives the mail, if any.
    pub backend: Option<BackendServer>,
    /// Whether the account is a team address or has a forward.
    pub passes_on: bool,
}

/// Why a recipient was refused at RCPT TO.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RecipientRefusal {
    /// 550 5.1.1: there is no such address.
    Unknown,
    /// 552 5.2.2 or 452 4.2.2, as configured: no quota left.
    OverQuota,
    /// 452 4.3.1: the disk has no free space for more mail.
    NoSpace,
    /// 451 4.3.0: storage is temporarily unavailable.
    Temporary,
    /// 451 4.3.0: the identity source is unreachable, or does not show whose the address is.
    Undecided,
    /// 451 4.3.0: the cluster has no account and no domain, and may have started on the wrong volume.
    NoAccounts,
}

/// The envelope of a delivery, for the message's trace header and for Sieve.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DeliveryEnvelope {
    /// MAIL FROM, empty for bounces.
    pub sender: String,
    /// Identifies the transaction, so that a proxy's retry for one recipient delivers only once.
    pub transaction: [u8; 16],
    /// Whether no other recipient of the transaction resolves to the same account. Set by the router.
    pub is_sole_recipient_of_account: bool,
    /// The recipient address, as in [`Recipient::address`]. Set by the router; empty if the router is an earlier
    /// version.
    pub recipient: String,
    /// Whether the recipient may get the message in other transactions too.
    pub overlap: Overlap,
}

/// Whether copies of a message may reach an account in several transactions. It stores one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Overlap {
    /// No team address or forward is involved.
    #[default]
    None,
    /// The transaction has a team address or a forward among its recipients. Set by the router.
    BesideTeam,
    /// A team address or a forward passes the message on.
    FromTeam(MessageKey),
}

/// The outcome of a delivery to one recipient.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DeliveryOutcome {
    /// 250: durable on a quorum.
    Done,
    /// 5xx or, for [`Rejection::OverQuota`], as configured.
    Refused(Rejection),
    /// 550 with this text: the recipient's Sieve script rejected the message (RFC 5429).
    RejectedByScript(String),
    /// 550: the message has returned to a team address that it has passed.
    Loop,
    /// 4xx: the MTA should retry later.
    Deferred(StoreError),
}

impl DeliveryOutcome {
    /// What the sender is told of a [`Loop`](Self::Loop). Peers of version 0.1.0 recognise it by this text.
    pub const LOOP_TEXT: &str = "Mail forwarding loop";
}

/// Accepts mail from an MTA. Only a process with the `lmtp` role may call it, and it can only add mail.
#[async_trait]
pub trait Delivery: Send + Sync {
    /// Resolves an address to its account, trying the address itself, the address without its detail, then the domain's
    /// rules. The account must have quota for `size` bytes, as announced by the sender; 0 if unknown.
    ///
    /// # Errors
    /// The reason why the recipient is refused.
    async fn resolve(&self, address: &EnvelopeAddress, size: u64) -> Result<Recipient, RecipientRefusal>;

    /// Tells an account's history why a message was refused before it reached the storage. A failure is only logged.
    async fn record_refusal(&self, account: AccountId, sender: &str, reason: &str);

    /// Starts uploading one message for these recipients, once per group that holds any of them.
    ///
    /// # Errors
    /// If no group can accept it.
    async fn upload(
        &self,
        recipients: &[Recipient],
        size: u64,
    ) -> Result<Box<dyn DeliveryUpload>, StoreError>;
}

/// What an MTA asks besides whether a recipient exists. Only a process with the `lmtp` role may call it.
#[async_trait]
pub trait MtaDirectory: Send + Sync {
    /// Returns whether mail for a domain is delivered here: it is [hosted](crate::domain::Hosting), or the settings name a backend for it.
    async fn hosts_domain(&self, name: &DomainName) -> Result<bool, RecipientRefusal>;

    /// Returns the logins that may send as an address: that of the account which receives its mail, other than by a
    /// catch-all, or the targets of a team address in its own domain.
    ///
    /// # Errors
    /// [`RecipientRefusal::Unknown`] if there is none.
    async fn sender_logins(&self, address: &EnvelopeAddress) -> Result<Vec<Address>, RecipientRefusal>;

    /// Decides whether a user who has logged in to the MTA from `client` may go on sending, and charges the recipients to their budget.
    /// A dry run only checks that they fit.
    async fn admit_sender(
        &self,
        login: &Address,
        client: IpAddr,
        recipients: u32,
        is_dry_run: bool,
    ) -> Result<SendingVerdict, StoreError>;

    /// Records mail in the history of each account that the user has sent it as, and of which they are a member. It waits only briefly,
    /// and a failure is logged: the mail leaves in any case.
    async fn record_sending(&self, login: &Address, mail: &SentMail);
}

/// An upload in progress for several recipients.
#[async_trait]
pub trait DeliveryUpload: Send {
    /// Appends at most 64 KiB.
    ///
    /// # Errors
    /// If the content cannot be stored for any recipient.
    async fn push(&mut self, bytes: Bytes) -> Result<(), StoreError>;

    /// Finishes the upload and delivers the message. Trace fields (Return-Path, Received) were pushed before the
    /// content, so all recipients in a group share one blob. Yields each recipient's index and result as it completes.
    ///
    /// # Errors
    /// If no delivery could be attempted.
    async fn deliver(
        self: Box<Self>,
        envelope: DeliveryEnvelope,
    ) -> Result<BoxStream<(usize, DeliveryOutcome)>, StoreError>;
}

/// A message for accounts that a backend serves.
pub struct BackendMail<'a> {
    /// The message's envelope.
    pub envelope: &'a DeliveryEnvelope,
    /// The recipients.
    pub recipients: Vec<&'a EnvelopeAddress>,
    /// The size, in bytes.
    pub size: u64,
    /// The complete content. Lines end with CRLF.
    pub content: BoxStream<Result<Bytes, StoreError>>,
}

/// Relays mail to the backends of accounts that have not been migrated yet.
#[async_trait]
pub trait BackendDelivery: Send + Sync {
    /// Checks whether a backend accepts mail for a user who has no account here.
    ///
    /// # Errors
    /// The reason why the recipient is refused.
    async fn check(&self, backend: &BackendServer, address: &EnvelopeAddress)
    -> Result<(), RecipientRefusal>;

    /// Returns whether the backends look up a whole address before they remove its detail, as MTAs do. Mail stores remove the
    /// detail first, so none of their users has a delimiter in their name.
    fn tries_whole_address(&self) -> bool;

    /// Relays a message and returns the outcome for each recipient, in order.
    async fn relay(&self, backend: &BackendServer, mail: BackendMail<'_>) -> Vec<DeliveryOutcome>;
}

/// What an account that accepts a message will do with it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Acceptance {
    /// Whether an identity source gives the account's main address to somebody else, whose mail it must not get.
    pub has_lost_address: bool,
    /// Whether the account passes the message on, as a team address or by a forward.
    pub passes_on: bool,
}
