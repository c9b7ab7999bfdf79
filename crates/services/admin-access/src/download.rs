//! The one way in which somebody other than a site administrator reads an account's mail: its owner's download.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::border::{AccountMarks, BorderError};
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::{AccountSelector, Export, ExportItem, ExportQuery, ExportedMessage};
use mailstore::query::AccountInfo;
use mailstore::support::NoticeStyle;
use mailstore::{MailboxId, StoreError};
use throttle::DiskPace;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::guard::{Guard, Ports};
use crate::owners::{TicketRefusal, TicketUse};

/// How often a running download asks the identity source whether its login still holds.
const SOURCE_INTERVAL: Duration = Duration::from_mins(1);

/// Why a download may not start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DownloadRefusal {
    /// Its login is refused.
    Ticket(TicketRefusal),
    /// The account may use none of IMAP, POP3 and JMAP.
    NoProtocol,
}

/// A download that may start. It reads no mail until it has left its traces.
pub struct DownloadPermit {
    /// The account, as it was when the download was allowed.
    pub info: AccountInfo,
    /// The number of its messages.
    pub messages: u64,
    ports: Arc<Ports>,
    guard: Guard,
    ticket: TicketUse,
}

/// The mail of one account, without deleted and queued mail and without its grantees. Each call checks that the login still holds.
pub struct Download {
    ports: Arc<Ports>,
    ticket: TicketUse,
    pace: DiskPace,
    source_asked: Mutex<Instant>,
}

impl Ports {
    /// Decides whether a login may download its account's mail.
    ///
    /// # Errors
    /// [`BorderError::TemporaryPassword`] while a help desk knows the password, or if the account's group or the identity source is
    /// unavailable.
    pub async fn permit_download(
        self: &Arc<Self>,
        ticket: TicketUse,
    ) -> Result<Result<DownloadPermit, DownloadRefusal>, StoreError> {
        let info = match self.check_download(TicketUse { is_change: true, ..ticket.clone() }).await? {
            Ok(info) => info,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let guard = self.guard_for_owner(
            ticket.account,
            &info.account.address,
            ticket.credentials_version,
            ticket.client,
        );
        let tree = guard.administration.mailbox_list(&AccountSelector::Id(ticket.account)).await?;
        let messages = tree
            .entries
            .into_iter()
            .filter_map(|entry| entry.mailbox)
            .filter(|mailbox| !mailbox.is_virtual)
            .map(|mailbox| u64::from(mailbox.messages))
            .sum();
        Ok(Ok(DownloadPermit { info, messages, ports: Arc::clone(self), guard, ticket }))
    }

    async fn check_download(
        &self,
        ticket: TicketUse,
    ) -> Result<Result<AccountInfo, DownloadRefusal>, StoreError> {
        let info = match self.check_ticket(ticket).await? {
            Ok(info) => info,
            Err(refusal) => return Ok(Err(DownloadRefusal::Ticket(refusal))),
        };
        if info.account.marks.has(AccountMarks::TEMPORARY_PASSWORD) {
            return Err(BorderError::TemporaryPassword.into());
        }
        // JMAP follows the switch of IMAP.
        let protocols = info.login_rules.protocols;
        if !protocols.contains("imap") && !protocols.contains("pop3") {
            return Ok(Err(DownloadRefusal::NoProtocol));
        }
        Ok(Ok(info))
    }
}

impl DownloadPermit {
    /// Records the download in the audit log, the history and INBOX, and then opens the mail.
    ///
    /// # Errors
    /// If that is not confirmed.
    pub async fn start(self, style: NoticeStyle, pace: DiskPace) -> Result<Download, StoreError> {
        let Self { ports, guard, ticket, .. } = self;
        guard.with_notice_style(style).record_download(ticket.account).await?;
        Ok(Download { ports, ticket, pace, source_asked: Mutex::new(Instant::now()) })
    }
}

impl Download {
    async fn check(&self, account: &AccountSelector) -> Result<(), StoreError> {
        if *account != AccountSelector::Id(self.ticket.account) {
            return Err(StoreError::Unauthorized);
        }
        let check = |is_change| self.ports.check_download(TicketUse { is_change, ..self.ticket.clone() });
        let mut source_asked = self.source_asked.lock().await;
        let asks_source = source_asked.elapsed() >= SOURCE_INTERVAL;
        let mut checked = check(asks_source).await;
        if asks_source {
            *source_asked = Instant::now();
            // An outage of the identity source ends no session either.
            if checked.is_err() {
                checked = check(false).await;
            }
        }
        match checked? {
            Ok(_) => Ok(()),
            Err(refusal) => {
                tracing::info!(account = %self.ticket.account, ?refusal, "ending a download, because its login no longer holds");
                Err(StoreError::Unauthorized)
            }
        }
    }
}

#[async_trait]
impl Export for Download {
    async fn export_messages(
        &self,
        account: &AccountSelector,
        query: ExportQuery,
    ) -> Result<Vec<ExportedMessage>, StoreError> {
        if query.mailbox == MailboxId::DELETED {
            return Err(StoreError::Unauthorized);
        }
        self.check(account).await?;
        self.pace.query(self.ports.export.export_messages(account, query)).await
    }

    async fn export_items(&self, account: &AccountSelector) -> Result<Vec<ExportItem>, StoreError> {
        self.check(account).await?;
        let mut items = self.pace.query(self.ports.export.export_items(account)).await?;
        items.retain(|item| match item {
            ExportItem::Deleted(..) | ExportItem::Queued(_) | ExportItem::Grant(_) => false,
            ExportItem::Mailbox(_)
            | ExportItem::Messages(..)
            | ExportItem::Script(..)
            | ExportItem::ActiveScript(_)
            | ExportItem::Annotation(_) => true,
        });
        Ok(items)
    }

    async fn export_queued(
        &self,
        _: &AccountSelector,
        _: OutgoingNumber,
        _: u32,
    ) -> Result<Bytes, StoreError> {
        Err(StoreError::Unauthorized)
    }
}
