//! Stores the subscriptions, scripts, rights and annotations of an imported account individually, so that one rejected
//! item does not block the others.

use bytes::Bytes;
use mailstore::StoreError;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, AccountSelector};
use mailstore::script::ScriptName;

use crate::account::Account;
use crate::account::target::Context;
use crate::error::ImportError;
use crate::extras;
use crate::report::{Finding, FindingKind, Part};
use crate::target::{Mode, unsupported};

impl Context {
    /// Stores the extras and returns what was not stored. An account in use gets them only with the first import from a
    /// source, and only where they replace nothing: later runs would undo what the user has changed.
    pub(super) async fn add_extras(
        &self,
        mut extras: AccountExtras,
        mode: Mode,
    ) -> Result<Vec<Finding>, ImportError> {
        let mut findings = Vec::new();
        if let Some(obstacle) = self.change_obstacle() {
            if !self.state.are_extras_pending() {
                let notice =
                    || Finding::notice("scripts, rights and annotations", format!("not updated: {obstacle}"));
                return Ok(extras::subjects(&extras).next().map(|_| notice()).into_iter().collect());
            }
            findings = self.keep_additions(&mut extras, obstacle).await?;
        }
        let empty = AccountExtras::default;
        let mut parts = Vec::new();
        for name in extras.subscriptions {
            let subject = format!("subscription {name}");
            parts.push((subject, None, AccountExtras { subscriptions: vec![name], ..empty() }));
        }
        findings.extend(self.store_scripts(extras.scripts, extras.active_script, mode).await?);
        for annotation in extras.annotations {
            let subject = extras::annotation(&annotation);
            parts.push((
                subject,
                Some(Part::Annotations),
                AccountExtras { annotations: vec![annotation], ..empty() },
            ));
        }
        for grant in extras.rights {
            parts.push((
                extras::grant(&grant),
                Some(Part::Rights),
                AccountExtras { rights: vec![grant], ..empty() },
            ));
        }
        for (subject, part, extras) in parts {
            findings.extend(self.store_part(subject, part, extras, mode).await?);
        }
        if findings.iter().all(|finding| finding.kind != FindingKind::Failed) {
            self.state.set_extras_pending(false)?;
        }
        Ok(findings)
    }

    /// Stores the scripts. Every call also sets the active script, so that script goes first; if it fails, the
    /// previously active script stays active.
    async fn store_scripts(
        &self,
        mut scripts: Vec<(ScriptName, Bytes)>,
        wanted: Option<ScriptName>,
        mode: Mode,
    ) -> Result<Vec<Finding>, ImportError> {
        let mut findings = Vec::new();
        let mut active = self.account.storage.script_list(&self.account.selector).await?.active;
        scripts.sort_by_key(|(name, _)| Some(name) != wanted.as_ref());
        for script in scripts {
            let switches = wanted.as_ref().is_none_or(|wanted| *wanted == script.0);
            let active_script = if switches { wanted.clone() } else { active.clone() };
            let subject = extras::script(&script.0);
            let part = AccountExtras {
                active_script: active_script.clone(),
                scripts: vec![script],
                ..AccountExtras::default()
            };
            match self.store_part(subject, Some(Part::Scripts), part, mode).await? {
                None => active = active_script,
                failure => findings.extend(failure),
            }
        }
        Ok(findings)
    }

    /// Stores one part, and returns its permanent failure.
    async fn store_part(
        &self,
        subject: String,
        part: Option<Part>,
        extras: AccountExtras,
        mode: Mode,
    ) -> Result<Option<Finding>, ImportError> {
        let Account { storage, selector } = &self.account;
        let grantee = extras.rights.first().and_then(|grant| grant.to.clone());
        let stored = match (mode, grantee) {
            (Mode::Write, _) => storage.import_extras(selector, extras).await,
            (Mode::DryRun, Some(to)) => storage.account_show(&AccountSelector::Address(to)).await.map(drop),
            (Mode::DryRun, None) => Ok(()),
        };
        match stored.map_err(ImportError::from) {
            Err(error) if error.is_retryable() => Err(error),
            stored => Ok(stored.err().map(|error| Finding { part, ..Finding::failed(subject, &error) })),
        }
    }

    /// Removes the extras that would overwrite existing data, and reports them as skipped.
    async fn keep_additions(
        &self,
        extras: &mut AccountExtras,
        obstacle: &str,
    ) -> Result<Vec<Finding>, StoreError> {
        let Account { storage, selector } = &self.account;
        let existed = |name: &MailboxName| self.mailboxes.contains_key(name);
        let annotations =
            extras.annotations.extract_if(.., |annotation| annotation.mailbox.as_ref().is_none_or(existed));
        let mut skipped = AccountExtras {
            annotations: annotations.collect(),
            rights: extras.rights.extract_if(.., |grant| existed(&grant.mailbox)).collect(),
            ..AccountExtras::default()
        };
        let own = storage.script_list(selector).await?;
        for (name, content) in std::mem::take(&mut extras.scripts) {
            if !own.sizes.contains_key(&name) {
                extras.scripts.push((name, content));
            } else if storage.script_get(selector, &name).await? != content {
                skipped.scripts.push((name, content));
            }
        }
        let mut findings = unsupported(&skipped, obstacle);
        if !own.sizes.is_empty() {
            let wanted = std::mem::replace(&mut extras.active_script, own.active);
            let inactive = wanted.filter(|name| Some(name) != extras.active_script.as_ref());
            findings.extend(inactive.map(|name| {
                Finding::changed(extras::script(&name), format!("not activated: {obstacle}"))
                    .about(Part::Scripts)
            }));
        }
        Ok(findings)
    }
}
