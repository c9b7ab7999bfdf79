//! Records in each account how far it has caught up. A repeated pass would otherwise reapply a change that the user has since reverted.

use std::time::Duration;

use mailstore::command::{Command, MessageCommand, NewDelivery};
use mailstore::script::{TrackingKey, TrackingRecord};
use mailstore::{MailboxId, StoreError};
use mailstore_engine::read;

use super::{CatchUp, Stage};
use crate::restore::target::Target;

/// How long an account keeps a mark.
const MARK_LIFETIME: Duration = Duration::from_hours(366 * 24);

#[derive(Clone, Copy)]
pub(super) enum Mark {
    /// The account has passed this stage.
    Passed(Stage),
    /// The catch-up has secured the account, which gave its credentials this version.
    Secured(u64),
    /// The catch-up has begun to create this saved mailbox under its own name.
    Mailbox(MailboxId),
}

impl CatchUp<'_> {
    pub(super) fn is_marked(&self, target: &Target, mark: Mark) -> Result<bool, StoreError> {
        Ok(read::is_tracked(&target.rows, self.key(mark), self.restorer.began)?)
    }

    /// Keeps the account's conflicts first, because no later pass would find them.
    pub(super) async fn mark(&self, target: &mut Target, mark: Mark) -> Result<(), StoreError> {
        self.pass.keep_conflicts(target).await?;
        if self.is_marked(target, mark)? {
            return Ok(());
        }
        let record = TrackingRecord {
            key: self.key(mark),
            until: self.restorer.began.after(MARK_LIFETIME),
            was_known: false,
        };
        let delivery = NewDelivery { tracking_records: vec![record], ..NewDelivery::default() };
        self.restorer.change(target, Command::Message(MessageCommand::Deliver(delivery))).await
    }

    /// Accounts store these keys, so the names must not change.
    fn key(&self, mark: Mark) -> TrackingKey {
        let name = match mark {
            Mark::Passed(Stage::Mail) => "caught up".to_owned(),
            Mark::Passed(Stage::Access) => "caught up with access".to_owned(),
            Mark::Passed(Stage::Addresses | Stage::Accounts) => "caught up with the address".to_owned(),
            Mark::Passed(Stage::Settings) => "caught up with settings".to_owned(),
            Mark::Secured(version) => format!("secured again as {version}"),
            Mark::Mailbox(id) => format!("created mailbox {}", id.0),
        };
        TrackingKey::of(&[name.as_bytes(), &self.takeover.0.to_be_bytes(), &self.history.0.to_be_bytes()])
    }
}
