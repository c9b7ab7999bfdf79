//! Notices that the server itself sends to the owner of an account.

use std::time::Duration;

use account_store::{AccountStore, Proposal};
use bytes::Bytes;
use jiff::tz::TimeZone;
use mailstore::address::{Address, with_ascii_domain};
use mailstore::command::{Command, MessageCommand, NewDelivery};
use mailstore::message::EmailId;
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};
use replicas::random;

use crate::copies::copy_for;
use crate::decision::Keep;

/// A message to the owner of an account.
pub(crate) struct OwnerNotice {
    pub(crate) bytes: Bytes,
    /// The deduplication key.
    pub(crate) about: TrackingKey,
    /// How long the same notice is suppressed.
    pub(crate) pause: Duration,
}

/// Composes and stores notices.
#[derive(Clone)]
pub(crate) struct OwnerNotifier {
    pub(crate) store: AccountStore,
    /// The host name that notices come from.
    pub(crate) host_name: String,
}

impl OwnerNotifier {
    /// Stores a notice in INBOX regardless of quota, unless the owner already got it. That is recorded in the account,
    /// so any leader may try. Returns whether the notice was stored now.
    pub(crate) async fn notify_owner(
        &self,
        account: AccountId,
        notice: OwnerNotice,
    ) -> Result<bool, StoreError> {
        let (content, inline_blobs) =
            self.store.stage_content(self.store.group_of(account), notice.bytes).await?;
        let email_id = EmailId(random(self.store.environment()));
        let delivery = NewDelivery {
            copies: vec![copy_for(&self.store, Keep::inbox(), content, email_id)?],
            tracking_records: vec![TrackingRecord {
                key: notice.about,
                until: self.store.steady_now().after(notice.pause),
                was_known: false,
            }],
            beyond_quota: true,
            ..NewDelivery::default()
        };
        let command = Command::Message(MessageCommand::Deliver(delivery));
        let proposed = self.store.propose(Proposal::with_content(account, command, inline_blobs));
        match proposed.await {
            Ok(_) => Ok(true),
            Err(StoreError::Rejected(Rejection::DecisionConflict)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Composes a message to the account owner with this address.
    pub(crate) fn compose_notice(&self, address: &Address, subject: &str, text: &str) -> Bytes {
        let host = &self.host_name;
        let address = with_ascii_domain(address.as_str());
        let date = date(self.store.environment().now());
        let name = u128::from_be_bytes(random(self.store.environment()));
        let fields = format!(
            "From: Postmaster <postmaster@{host}>\r\nTo: <{address}>\r\nDate: {date}\r\nMessage-ID: <{name:032x}@{host}>\r\n\
             Auto-Submitted: auto-generated\r\n"
        );
        [fields.into_bytes(), sieve::plain_text(subject, text)].concat().into()
    }
}

/// RFC 5322 §3.3, in UTC.
pub(crate) fn date(time: Timestamp) -> String {
    let seconds = i64::try_from(time.seconds()).unwrap_or(i64::MAX);
    let instant = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    jiff::fmt::rfc2822::to_string(&instant.to_zoned_datetime(TimeZone::UTC)).unwrap_or_default()
}
