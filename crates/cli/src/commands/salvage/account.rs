//! Writes one account. A second run only adds messages: the node that it reads may be behind the one that the first read.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use import::{
    AccountIdentity, FileTarget, Finding, FoundMailbox, ImportError, Layout, Mode, Report, SourceCounters,
    Target, Writer,
};
use mailstore::account::AccountState;
use mailstore::import::ImportedMailbox;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, MessageWithContent, StoredBlob};
use mailstore::query::AccountInfo;
use mailstore::time::Timestamp;
use mailstore::{AccountId, ModSeq, StoreError};
use storage_node::{Node, StoredMailbox};

/// Size of a write batch, in bytes.
const BATCH_BYTES: u64 = 2 * 1024 * 1024;

/// Writes an account to its directory in `root`, and returns that directory. An import finds a directory by address, so
/// an account that may have lost its address gets another name. With a time, it writes only the messages saved since then,
/// and returns `None` if there are none.
pub(super) async fn salvage(
    node: &Node,
    info: &AccountInfo,
    root: &Path,
    mode: Mode,
    since: Option<Timestamp>,
    may_lack_bodies: bool,
) -> Option<(PathBuf, Report)> {
    let account = &info.account;
    let mut stored = node.stored_mailboxes(account.id).await;
    if let (Ok(stored), Some(since)) = (&mut stored, since) {
        stored.retain_mut(|stored| {
            stored.messages.retain(|(record, _)| record.saved >= since);
            !stored.messages.is_empty()
        });
        stored.first()?;
    }
    let identity = AccountIdentity::new(account, None).with_supplement(since.is_some());
    let target =
        |directory: &Path| FileTarget::new(directory.to_owned(), Layout::NestedMaildir, identity.clone());
    let mut directory = root.join(import::file_name(account.address.as_str()));
    let finding = match account.state {
        AccountState::Removed { .. } => Some(Finding::notice(account.id, "a removed account")),
        AccountState::Active | AccountState::Suspended => {
            target(&directory).is_of_other_account().then(|| {
                let reason =
                    "holds another account with this address; choose one of the two before importing";
                Finding::skipped(directory.display(), reason)
            })
        }
    };
    if finding.is_some() {
        directory = root.join(import::file_name(&format!("{}~{}", account.address, account.id)));
    }
    let mut report = Report::default();
    match stored {
        Ok(stored) => {
            report =
                write(node, account.id, &stored, &target(&directory), mode, since.is_none(), may_lack_bodies)
                    .await
        }
        Err(error) => report.record([Finding::failed("mailboxes", &error)]),
    }
    report.record(finding);
    Some((directory, report))
}

/// Writes what can be read of an account, and reports the rest.
async fn write(
    node: &Node,
    account: AccountId,
    stored: &[StoredMailbox],
    target: &FileTarget,
    mode: Mode,
    has_extras: bool,
    may_lack_bodies: bool,
) -> Report {
    let mut report = Report { mailboxes: stored.len(), ..Report::default() };
    let subject = "subscriptions, scripts, rights and annotations";
    let extras = node.stored_extras(account).await;
    let extras = extras.map_err(|error| report.record([Finding::failed(subject, &error)])).ok();
    let subscribed: BTreeSet<_> = extras.iter().flat_map(|extras| &extras.subscriptions).collect();
    let found = stored.iter().map(|StoredMailbox { mailbox, .. }| FoundMailbox {
        name: mailbox.name.clone(),
        location: Vec::new().into(),
        special_use: mailbox.special_use,
        subscribed: subscribed.contains(&mailbox.name),
    });
    let found: Vec<_> = found.collect();
    match target.prepare(&found, mode).await {
        Ok(findings) => report.record(findings),
        Err(error) => {
            let messages = stored.iter().map(|stored| stored.messages.len() as u64).sum();
            report.record([Finding::failed("account", &error).with_messages(messages)]);
            return report;
        }
    }
    for (stored, found) in stored.iter().zip(&found) {
        let mut copy = MailboxCopy { node, account, stored, may_lack_bodies, report: Report::default() };
        if let Err(error) = copy.run(found, target, mode).await {
            let rest = (stored.messages.len() as u64).saturating_sub(copy.report.balance.found);
            copy.report.record([Finding::failed(&found.name, &error).with_messages(rest)]);
        }
        report += copy.report;
    }
    if let Some(mut extras) = extras
        && has_extras
    {
        report.record(restrict_extras(&found, &mut extras));
        let written = target.extras(extras, mode).await;
        report.record(written.unwrap_or_else(|error| vec![Finding::failed(subject, &error)]));
    }
    report
}

/// Removes from `extras` what the written mailboxes already record. Also removes and reports the entries of virtual
/// mailboxes.
fn restrict_extras(written: &[FoundMailbox], extras: &mut AccountExtras) -> Vec<Finding> {
    let written: BTreeSet<&MailboxName> = written.iter().map(|found| &found.name).collect();
    extras.subscriptions.retain(|name| !written.contains(name));
    let rights = extras.rights.extract_if(.., |grant| !written.contains(&grant.mailbox));
    let mut findings: Vec<_> =
        rights.map(|grant| Finding::skipped(grant.mailbox, "rights in a virtual mailbox")).collect();
    extras.annotations.retain(|annotation| {
        let unwritten = annotation.mailbox.as_ref().filter(|name| !written.contains(name));
        findings.extend(unwritten.map(|name| {
            let entry = annotation.entry.as_str();
            let value = String::from_utf8_lossy(&annotation.value);
            Finding::notice(
                name,
                format!(
                    "a virtual mailbox has no messages of its own; to recreate it, set {entry} to {value:?}"
                ),
            )
        }));
        unwritten.is_none()
    });
    findings
}

struct MailboxCopy<'a> {
    node: &'a Node,
    account: AccountId,
    stored: &'a StoredMailbox,
    /// Whether the replica is a standby, whose voters have the bodies that it lacks.
    may_lack_bodies: bool,
    report: Report,
}

impl MailboxCopy<'_> {
    async fn run(
        &mut self,
        found: &FoundMailbox,
        target: &FileTarget,
        mode: Mode,
    ) -> Result<(), ImportError> {
        let StoredMailbox { mailbox, messages } = self.stored;
        let numbers = SourceCounters {
            uid_validity: Some(mailbox.uid_validity),
            uid_next: mailbox.uid_next,
            ..SourceCounters::default()
        };
        let imported = ImportedMailbox {
            name: found.name.clone(),
            special_use: found.special_use,
            subscribed: found.subscribed,
            uid_validity: numbers.uid_validity,
            uid_next: numbers.uid_next,
            highest_modseq: ModSeq::ZERO,
        };
        let mut writer = target.open(&imported, mode).await?;
        let present = writer.present();
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (record, state) in messages {
            if present.contains(record.uid) {
                self.report.balance.found += 1;
                self.report.balance.present += 1;
                continue;
            }
            let blob = record.blob;
            let size = record.size;
            match self.node.stored_content(self.account, StoredBlob { blob, size }).await {
                Ok(octets) => batch.push(MessageWithContent {
                    content: octets.into(),
                    flags: mailbox.named_flags(state.flags),
                    internal_date: record.internal_date,
                    saved: None,
                    uid: Some(record.uid),
                    uidl: None,
                }),
                Err(StoreError::ContentUnavailable) if self.may_lack_bodies => {
                    let subject = format!("{} UID {}", mailbox.name, record.uid.get());
                    self.report.record([Finding::notice(
                        subject,
                        "its body is in the other site, which has the group's voters",
                    )]);
                }
                Err(error) => self.fail(record.uid, &error),
            }
            bytes += u64::from(record.size);
            if bytes >= BATCH_BYTES {
                self.add(&mut *writer, std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
        }
        self.add(&mut *writer, batch).await?;
        let outcome = writer.finish(numbers, self.report.is_complete()).await?;
        self.report.record(outcome.findings);
        Ok(())
    }

    async fn add(
        &mut self,
        writer: &mut dyn Writer,
        batch: Vec<MessageWithContent>,
    ) -> Result<(), ImportError> {
        let mut sizes: Vec<_> =
            batch.iter().map(|message| (message.uid, message.content.len() as u64)).collect();
        for (uid, error) in writer.add(batch).await?.refused {
            sizes.retain(|(stored, _)| *stored != Some(uid));
            self.fail(uid, &error);
        }
        self.report.balance.found += sizes.len() as u64;
        self.report.balance.stored += sizes.len() as u64;
        self.report.bytes += sizes.iter().map(|(_, size)| size).sum::<u64>();
        Ok(())
    }

    fn fail(&mut self, uid: mailstore::Uid, error: &dyn std::error::Error) {
        let subject = format!("{} UID {}", self.stored.mailbox.name, uid.get());
        self.report.record([Finding::failed(subject, error).with_messages(1)]);
    }
}
