//! Decides whether a user may go on sending. An MTA authenticates a connection only once, so it asks before each recipient.

use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::time::Duration;

use futures::future::BoxFuture;
use lru::LruCache;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::emails::SendRefusal;
use mailstore::ports::Login;
use mailstore::standing::{Ending, HeldLogin, Proof, Standing};
use mailstore::support::{SendingVerdict, SupportCommand};
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};
use mailstore_engine::read;
use parking_lot::Mutex;
use throttle::Cost;

use crate::budgets::{AccountLimit, Bucket};
use crate::store::AccountStore;

const HOUR: Duration = Duration::from_hours(1);
/// For how long after a change of access a client without a known login must log in again.
const DISTRUST_TIME: Duration = Duration::from_hours(1);
const SENDERS_MAX: NonZeroUsize = NonZeroUsize::new(32_768).expect("not zero");

/// The last login for sending from each address of an account.
pub(crate) struct Senders(Mutex<LruCache<(AccountId, IpAddr), Proof>>);

impl Default for Senders {
    fn default() -> Self {
        let mut senders = LruCache::unbounded();
        senders.resize(SENDERS_MAX);
        Self(Mutex::new(senders))
    }
}

impl AccountStore {
    /// Notes a login for sending.
    pub fn record_sender(&self, login: &Login, client: IpAddr) {
        if let Ok(claims) = self.any_session(&login.caller()) {
            self.senders().0.lock().put((login.account, client.to_canonical()), claims.proof());
        }
    }

    /// Decides for a client of an MTA, and charges its recipients. A user of a backend may have no account, and has only the budget.
    pub fn admit_sending(
        &self,
        account: AccountId,
        client: IpAddr,
        recipients: u32,
        is_dry_run: bool,
    ) -> BoxFuture<'_, Result<SendingVerdict, StoreError>> {
        Box::pin(async move {
            let (info, safeguards) = self
                .read_account(account, |rows| Ok((read::account_info(rows)?, read::safeguards(rows)?)))
                .await?;
            if let Some(info) = info {
                let proof = self.senders().0.lock().get(&(account, client.to_canonical())).copied();
                let is_recent = |changed: Timestamp| self.steady_now() < changed.after(DISTRUST_TIME);
                let unknown = HeldLogin::UnknownSender {
                    may_be_outdated: safeguards.access_changed.is_some_and(is_recent),
                };
                match Standing::from(&info).check(proof.map_or(unknown, HeldLogin::Sender)) {
                    Ok(()) => {}
                    Err(Ending::Inactive | Ending::Rules) => return Ok(SendingVerdict::Forbidden),
                    Err(Ending::Outdated | Ending::AppPassword | Ending::Source) => {
                        return Ok(SendingVerdict::LogInAgain);
                    }
                }
            }
            let refusal = self.admit_submission(account, recipients as usize, is_dry_run).await?;
            Ok(match refusal {
                None => SendingVerdict::Allowed,
                Some(SendRefusal::TooManyRecipients) => SendingVerdict::TooManyRecipients,
                Some(_) => SendingVerdict::OverBudget,
            })
        })
    }

    /// Returns to how many recipients an account may send in an hour; 0 for no limit.
    pub async fn sending_limit(&self, account: AccountId) -> Result<u64, StoreError> {
        let own = self.read_account(account, |rows| Ok(read::safeguards(rows)?.recipients_per_hour));
        Ok(own.await?.unwrap_or(self.options().budgets.sent_recipients).into())
    }

    /// Takes the recipients of a user's message from the account's budget, or returns why that is not possible. A dry run takes nothing.
    pub async fn admit_submission(
        &self,
        account: AccountId,
        recipients: usize,
        is_dry_run: bool,
    ) -> Result<Option<SendRefusal>, StoreError> {
        let capacity = self.sending_limit(account).await?;
        let recipients = recipients as u64;
        if capacity == 0 || recipients == 0 {
            return Ok(None);
        }
        if recipients > capacity {
            return Ok(Some(SendRefusal::TooManyRecipients));
        }
        let key = (account, Bucket::SentRecipients);
        let now = self.environment().uptime();
        let cost = Cost::of(recipients, capacity, HOUR);
        let buckets = &self.budgets().buckets;
        let fits = if is_dry_run {
            buckets.lock().wait(key, cost, now).is_zero()
        } else {
            buckets.lock().try_take(key, cost, now)
        };
        if fits {
            return Ok(None);
        }
        self.report_sending_limit(account).await;
        Ok(Some(SendRefusal::Budget))
    }

    /// Returns how long it takes until the account's budget has room for these recipients. Zero if it never will.
    pub async fn sending_pause(&self, account: AccountId, recipients: usize) -> Result<Duration, StoreError> {
        let capacity = self.sending_limit(account).await?;
        let recipients = recipients as u64;
        if capacity == 0 || recipients > capacity {
            return Ok(Duration::ZERO);
        }
        let key = (account, Bucket::SentRecipients);
        let now = self.environment().uptime();
        Ok(self.budgets().buckets.lock().wait(key, Cost::of(recipients, capacity, HOUR), now))
    }

    /// Counts that the account has used up its budget, and records that in its history unless it was done recently.
    pub async fn report_sending_limit(&self, account: AccountId) {
        let report = Command::Account(AccountCommand::Support(SupportCommand::ReportSendingLimit));
        if self.report_limit(account, AccountLimit::SentRecipients)
            && let Err(error) = self.propose_for(Subject::Account(account), None, report).await
        {
            tracing::debug!(%account, %error, "failed to record that the sending budget is used up");
        }
    }

    /// Refills the sending budget of an account.
    pub fn refill_sending(&self, account: AccountId) {
        self.budgets().buckets.lock().refill((account, Bucket::SentRecipients));
    }
}
