//! A local account as the target of an import.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use mailstore::import::tracked::{
    ImportOrigin, ImportStatus, ImportStep, OriginRecord, SourceId, TrackedImport,
};
use mailstore::import::{ImportReply, ImportedMailbox};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::MailboxName;
use mailstore::plural::counted;
use mailstore::ports::{AccountExtras, MessageWithContent};
use mailstore::{MailboxId, Rejection, StoreError, Uid, UidSet};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::account::Account;
use crate::account::departed::Candidates;
use crate::account::writer::AccountWriter;
use crate::error::ImportError;
use crate::extras::Coverage;
use crate::identity::AccountIdentity;
use crate::mover::MoveOptions;
use crate::report::Finding;
use crate::source::{AccountInventory, FoundMailbox};
use crate::state::State;
use crate::target::{Mode, Outcome, Target, Writer};

/// The reason reported when an import may only add messages.
pub(super) const IN_USE: &str = "the account is in use here; --force overrides this";

/// A local account that one source is imported into.
pub struct AccountTarget {
    account: Account,
    source: SourceId,
    options: MoveOptions,
    state: State,
    context: OnceCell<Arc<Context>>,
    /// Known before the context is loaded.
    is_supplement: AtomicBool,
    /// Opened mailboxes with a special use, which a mailbox that is retired later may still hold.
    special: Mutex<Vec<(ImportOrigin, ImportedMailbox)>>,
}

/// What all mailboxes of one import share: the account as it was at the start, and the operator's choices.
pub(super) struct Context {
    pub(super) account: Account,
    pub(super) status: ImportStatus,
    pub(super) mailboxes: BTreeMap<MailboxName, Mailbox>,
    /// The origins of this source and their local mailboxes, keyed by the name they were imported under.
    origins: BTreeMap<MailboxName, Vec<(ImportOrigin, MailboxId)>>,
    names: BTreeMap<MailboxId, MailboxName>,
    /// Whether the source was imported before.
    pub(super) has_imported: bool,
    candidates: OnceCell<Candidates>,
    pub(super) state: State,
    pub(super) force: bool,
    pub(super) follow_source: bool,
    /// Whether the source is this account's own last mail, of which only what it has nowhere is wanted.
    pub(super) is_supplement: bool,
}

impl AccountTarget {
    /// Creates a target that imports `source` into `account`.
    #[must_use]
    pub fn new(account: Account, source: SourceId, options: &MoveOptions, state: State) -> Self {
        Self {
            account,
            source,
            options: options.clone(),
            state,
            context: OnceCell::new(),
            is_supplement: AtomicBool::default(),
            special: Mutex::default(),
        }
    }

    async fn context(&self) -> Result<&Arc<Context>, ImportError> {
        let load = async || {
            let status = self.account.status(None).await?;
            let tree = self.account.storage.mailbox_list(&self.account.selector).await?;
            let mailboxes: BTreeMap<_, _> =
                tree.entries.into_iter().filter_map(|entry| Some((entry.name, entry.mailbox?))).collect();
            let mut origins = BTreeMap::<_, Vec<_>>::new();
            for record in status.origins.iter().filter(|record| record.origin.source == self.source) {
                let known = origins.entry(record.origin.mailbox.clone()).or_default();
                known.push((record.origin.clone(), record.mailbox));
            }
            Ok(Arc::new(Context {
                account: self.account.clone(),
                status,
                names: mailboxes.iter().map(|(name, mailbox)| (mailbox.id, name.clone())).collect(),
                mailboxes,
                has_imported: !origins.is_empty() || !self.state.names().is_empty(),
                candidates: OnceCell::new(),
                origins,
                state: self.state.clone(),
                force: self.options.force,
                follow_source: self.options.follow_source,
                is_supplement: self.is_supplement.load(Ordering::Relaxed),
            }))
        };
        self.context.get_or_try_init(load).await
    }
}

#[async_trait]
impl Target for AccountTarget {
    async fn accept(&self, inventory: &AccountInventory) -> Result<(), ImportError> {
        let Some((path, owner)) = &inventory.supplement else {
            return Ok(());
        };
        self.is_supplement.store(true, Ordering::Relaxed);
        let account = self.account.storage.account_show(&self.account.selector).await?.account;
        let conflict = AccountIdentity::new(&account, None).conflict(Some(owner), path);
        conflict.map_or(Ok(()), |accounts| Err(ImportError::OtherAccount {
            path: path.clone(),
            accounts,
            remedy: "import it under that account's present address. If that account is lost, and this one replaces it, remove the file \
                     .facteur-export there",
        }))
    }

    async fn prepare(&self, _: &[FoundMailbox], _: Mode) -> Result<Vec<Finding>, ImportError> {
        if !self.context().await?.has_imported {
            self.state.set_extras_pending(true)?;
        }
        Ok(Vec::new())
    }

    async fn open(&self, mailbox: &ImportedMailbox, mode: Mode) -> Result<Box<dyn Writer>, ImportError> {
        let context = self.context().await?;
        let origin = mailbox.uid_validity.map(|uid_validity| ImportOrigin {
            source: self.source,
            mailbox: mailbox.name.clone(),
            uid_validity,
        });
        let mut mailbox = mailbox.clone();
        // The user may have renamed it locally.
        if let Some(name) = context.renamed(&mailbox.name, origin.as_ref()) {
            mailbox.name = name.clone();
        }
        if let Some(origin) = &origin
            && mailbox.special_use != SpecialUse::NONE
        {
            self.special.lock().push((origin.clone(), mailbox.clone()));
        }
        let writer = AccountWriter::open(Arc::clone(context), origin, mailbox, mode).await?;
        Ok(Box::new(writer))
    }

    async fn extras(&self, extras: AccountExtras, mode: Mode) -> Result<Vec<Finding>, ImportError> {
        self.context().await?.add_extras(extras, mode).await
    }

    async fn sync_extras(
        &self,
        extras: AccountExtras,
        coverage: &Coverage<'_>,
        mode: Mode,
    ) -> Result<Vec<Finding>, ImportError> {
        self.context().await?.sync_extras(extras, coverage, mode).await
    }

    fn earlier_mailboxes(&self) -> Vec<MailboxName> {
        let context = self.context.get().into_iter();
        context.flat_map(|context| context.origins.keys().cloned()).collect()
    }

    async fn retire(&self, name: &MailboxName, mode: Mode) -> Result<Outcome, ImportError> {
        let context = self.context().await?;
        let kept =
            |why| Outcome::deferred(Finding::notice(name, format!("no longer at the source; kept: {why}")));
        let Some(origins) = context.origins.get(name) else {
            return Ok(if context.mailboxes.contains_key(name) {
                kept("there is no record of which messages this source brought")
            } else {
                Outcome::default()
            });
        };
        if let Some(obstacle) = context.removal_obstacle() {
            return Ok(kept(obstacle));
        }
        let mut outcome = Outcome::default();
        let mut ids: Vec<MailboxId> = origins.iter().map(|(_, id)| *id).collect();
        ids.dedup();
        for id in ids {
            let records = self.account.status(Some(id)).await?.origins.into_iter();
            let is_own = |record: &OriginRecord| origins.iter().any(|(origin, _)| *origin == record.origin);
            let (own, others): (Vec<_>, Vec<_>) = records.partition(is_own);
            let removable = context.existing(id, &local_uids(&own).difference(&local_uids(&others))).await?;
            if mode == Mode::Write && !context.retire(id, &own).await? {
                return Ok(kept(IN_USE));
            }
            outcome.removed += removable;
        }
        let held_uses = context.mailboxes.get(name).map_or(0, |mailbox| mailbox.special_use.0);
        let special = self.special.lock().clone();
        for (origin, mailbox) in special {
            if mode == Mode::Write && mailbox.special_use.0 & held_uses != 0 {
                context.step(&origin, ImportStep::Open(mailbox)).await?;
            }
        }
        let reason = format!("no longer at the source; removed its {}", counted(outcome.removed, "message"));
        outcome.findings.push(Finding::notice(name, reason));
        Ok(outcome)
    }
}

/// Returns the local UIDs of all messages of these origins.
pub(super) fn local_uids(records: &[OriginRecord]) -> UidSet {
    records.iter().flat_map(|record| record.uids.values().copied()).collect()
}

impl Context {
    /// Returns the current name of the local mailbox that a source mailbox was imported into, preferring that of
    /// `origin`.
    pub(super) fn renamed(&self, name: &MailboxName, origin: Option<&ImportOrigin>) -> Option<&MailboxName> {
        let known = self.origins.get(name)?;
        let (_, id) = known.iter().find(|(known, _)| Some(known) == origin).or(known.last())?;
        self.names.get(id)
    }

    /// Returns the messages that the user may have moved or deleted. They are listed once for all mailboxes.
    pub(super) async fn candidates(&self) -> Result<&Candidates, StoreError> {
        let ids =
            self.mailboxes.values().filter(|mailbox| !mailbox.is_virtual).map(|mailbox| mailbox.id).collect();
        self.candidates.get_or_try_init(|| Candidates::list(&self.account, ids, self.is_supplement)).await
    }

    /// Returns whether the account was in use at the start.
    pub(super) fn is_in_use(&self) -> bool {
        self.status.is_in_use != Some(false)
    }

    /// Returns why the import may not modify existing data.
    pub(super) fn change_obstacle(&self) -> Option<&'static str> {
        (!self.force && self.is_in_use()).then_some(IN_USE)
    }

    /// Returns why the import may not remove messages.
    pub(super) fn removal_obstacle(&self) -> Option<&'static str> {
        let is_final = !self.status.has_undelete && !self.force;
        self.change_obstacle().or(is_final.then_some("undelete is off; --force removes them permanently"))
    }

    pub(super) async fn step(
        &self,
        origin: &ImportOrigin,
        step: ImportStep<MessageWithContent>,
    ) -> Result<ImportReply, StoreError> {
        let import = TrackedImport { force: self.force, ..TrackedImport::new(origin.clone(), step) };
        self.account.storage.import_step(&self.account.selector, import).await
    }

    /// Runs a step that changes messages. Returns false if the account came into use during the run.
    pub(super) async fn change(
        &self,
        origin: &ImportOrigin,
        step: ImportStep<MessageWithContent>,
    ) -> Result<bool, StoreError> {
        match self.step(origin, step).await {
            Err(StoreError::Rejected(Rejection::AccountState)) => Ok(false),
            reply => reply.map(|_| true),
        }
    }

    /// Retires origins; see [`change`](Self::change).
    pub(super) async fn retire(
        &self,
        mailbox: MailboxId,
        records: &[OriginRecord],
    ) -> Result<bool, StoreError> {
        for record in records {
            if !self.change(&record.origin, ImportStep::Retire { mailbox }).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Counts the messages in `uids` that exist.
    pub(super) async fn existing(&self, mailbox: MailboxId, uids: &UidSet) -> Result<u64, StoreError> {
        let contents = self.account.list(mailbox, uids.first().unwrap_or(Uid::MAX)).await?;
        Ok(contents.keys().filter(|uid| uids.contains(**uid)).count() as u64)
    }
}
