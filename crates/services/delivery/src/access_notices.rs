//! Tells owners of a new app password, forward or download that was made with their login, because that may be stolen.

mod french;

use std::time::Duration;

use account_store::tables;
use futures::future::BoxFuture;
use mailstore::command::{AccountCommand, Command};
use mailstore::forwarding::ForwardingCommand;
use mailstore::login::LoginChange;
use mailstore::script::TrackingKey;
use mailstore::support::{Attribution, NoticeStyle, Party, SupportCommand};
use mailstore::target::BoundTargets;
use mailstore::{AccountId, RequestId, StoreError};

use crate::owner_notices::{OwnerNotice, OwnerNotifier};

/// For how long a repetition of the same request causes no second notice.
const REPETITION_MAX: Duration = Duration::from_hours(1);

/// The notice of one change.
pub struct AccessNotice {
    subject: String,
    text: String,
}

/// The access that a change has added.
enum Access<'a> {
    /// An app password with this name.
    AppPassword(&'a str),
    /// A forward to these addresses.
    Forward(String),
    /// A download of all mail.
    Download,
}

impl Access<'_> {
    fn outlives_password(&self) -> bool {
        match self {
            Self::AppPassword(_) | Self::Forward(_) => true,
            Self::Download => false,
        }
    }
}

impl AccessNotice {
    /// Returns the notice that a command calls for, if any.
    #[must_use]
    pub fn of(command: &Command, by: &Attribution) -> Option<Self> {
        let actor = by.actor.as_ref().filter(|actor| actor.party() == Party::Owner)?;
        let Command::Account(command) = command else {
            return None;
        };
        let access = match command {
            AccountCommand::ChangeLogin(LoginChange::AddAppPassword(new)) => {
                Access::AppPassword(new.name.as_str())
            }
            AccountCommand::Forwarding(ForwardingCommand::SetForward(forward)) => {
                forwarded(&forward.targets)?
            }
            AccountCommand::Forwarding(ForwardingCommand::ChangeForward { change, .. }) => {
                forwarded(&change.added)?
            }
            AccountCommand::Support(SupportCommand::RecordDownload) => Access::Download,
            _ => return None,
        };
        let client = Some(actor.address.as_str()).filter(|address| !address.is_empty());
        let NoticeStyle { language, provider } = by.notice_style.clone().unwrap_or_default();
        let mut notice = match language.as_str() {
            "fr" => french::notice(&access, client),
            _ => Self::english(&access, client),
        };
        if !provider.is_empty() {
            notice.subject = format!("[{provider}] {}", notice.subject);
            notice.text = format!("{}\n\n{provider}", notice.text);
        }
        Some(notice)
    }

    fn english(access: &Access<'_>, client: Option<&str>) -> Self {
        let (subject, change) = match access {
            Access::AppPassword(name) => (
                "An app password was added to your account",
                format!("The app password \"{name}\" was added to your account"),
            ),
            Access::Forward(targets) => {
                ("Your mail is now forwarded", format!("A forward of your mail to {targets} was set up"))
            }
            Access::Download => {
                ("Your mail is being downloaded", "A download of all your mail was started".to_owned())
            }
        };
        let lasting = if access.outlives_password() { ", and a new password does not end this" } else { "" };
        let origin = client.map(|address| format!(", from the IP address {address}"));
        let text = format!(
            "{change}{}.\n\nIf that was you, there is nothing to do.\n\nOtherwise somebody else can use your account{lasting}. \
             Open the page of your account and choose \"Somebody is using my account\", or ask your help desk to \
             secure it.",
            origin.unwrap_or_default()
        );
        let subject = subject.to_owned();
        Self { subject, text }
    }
}

fn forwarded(targets: &BoundTargets) -> Option<Access<'static>> {
    let addresses: Vec<_> = targets.iter().map(|target| target.address.as_str()).collect();
    (!addresses.is_empty()).then(|| Access::Forward(addresses.join(", ")))
}

/// Stores the notices of new app passwords, forwards and downloads.
pub struct AccessNotices(pub(crate) OwnerNotifier);

impl AccessNotices {
    /// Stores the notice of a request in INBOX, once, past filters, forwards and the quota.
    pub fn store(
        &self,
        account: AccountId,
        request: RequestId,
        notice: AccessNotice,
    ) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let notifier = &self.0;
            let address = notifier.store.read_account(account, tables::account).await?.address;
            let notice = OwnerNotice {
                bytes: notifier.compose_notice(&address, &notice.subject, &notice.text),
                about: TrackingKey::of(&[b"new access", &request.session.0, &request.sequence.to_be_bytes()]),
                pause: REPETITION_MAX,
            };
            notifier.notify_owner(account, notice).await.map(drop)
        })
    }
}
