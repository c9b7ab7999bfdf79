//! Runs scripts on stored messages: after a change by a client (RFC 6785), or when the user refilters them
//! (FILTER=SIEVE).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use account_store::tables;
use mail_message::entity::fields_named;
use mailstore::filter::FilterSelection;
use mailstore::flags::{FlagBits, Keyword, SystemFlag};
use mailstore::login::Protocols;
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::query::{AccountInfo, MailboxRef};
use mailstore::script::{Script as StoredScript, ScriptName};
use mailstore::{MailboxId, StoreError};
use mailstore_engine::read;
use sieve::{Envelope, Extension, Extensions, ImapEvent, Script};

use super::decide::DecisionBuilder;
use super::site::NamedScript;
use super::{RunResult, SieveFilter, environment};
use crate::decision::Decision;
use crate::incoming::{Incoming, Owner};

pub(super) const SYSTEM_FLAGS: [(&str, SystemFlag); 5] = [
    ("\\Answered", SystemFlag::Answered),
    ("\\Flagged", SystemFlag::Flagged),
    ("\\Deleted", SystemFlag::Deleted),
    ("\\Seen", SystemFlag::Seen),
    ("\\Draft", SystemFlag::Draft),
];

/// What triggered scripts on a stored message.
#[derive(Clone, Debug)]
pub enum ScriptTrigger {
    /// A client added or changed it.
    Changed(ImapEvent),
    /// The owner is refiltering the message. Holds its current flags.
    Refiltered(Vec<String>),
}

impl ScriptTrigger {
    /// Returns the flags that the message has.
    pub(super) fn flags(&self) -> &[String] {
        match self {
            Self::Changed(event) => &event.flags,
            Self::Refiltered(flags) => flags,
        }
    }
}

/// The scripts to run on stored messages, and their account.
pub(crate) struct ScriptSet {
    scripts: Vec<NamedScript>,
    included: BTreeMap<String, Arc<Script>>,
    pub(crate) account: AccountInfo,
    /// Whether the scripts may send mail. A user's own may not if the user could not submit it either.
    pub(crate) may_send: bool,
}

/// The result of running scripts on a stored message.
pub(crate) struct ScriptResult {
    /// The decision, or a human-readable script error. Filing into the message's own mailbox means leaving it there.
    pub(crate) decision: Result<Decision, String>,
    /// The scripts' CPU time.
    pub(crate) spent: Duration,
}

/// Returns the names of flags.
pub(crate) fn flag_names(flags: FlagBits, keywords: &[Keyword]) -> Vec<String> {
    let system = SYSTEM_FLAGS.iter().filter(|(_, flag)| flags.has(*flag));
    let system = system.map(|(name, _)| (*name).to_owned());
    let keywords = flags.keyword_indexes().filter_map(|index| keywords.get(index));
    system.chain(keywords.map(ToString::to_string)).collect()
}

impl SieveFilter {
    /// Returns whether the site has an IMAPSIEVE script for any mailbox.
    pub(crate) fn has_scripts_for_changes(&self) -> bool {
        self.site.current().has_any_for_changes()
    }

    /// Returns whether a site script may run for changes in this mailbox or, if it is virtual, in one of its sources.
    pub(crate) fn has_site_script_for(&self, mailbox: &Mailbox) -> bool {
        mailbox.is_virtual || !self.site.current().for_changes(mailbox).is_empty()
    }

    /// Returns the IMAPSIEVE scripts of a mailbox, the site's first. Returns `None` if there are none or the mailbox is
    /// gone.
    pub(crate) async fn for_changes(
        &self,
        owner: Owner<'_>,
        mailbox: MailboxId,
    ) -> Result<Option<(Mailbox, ScriptSet)>, StoreError> {
        let found = owner.query(move |rows| {
            let Some(mailbox) = read::mailbox(rows, &MailboxRef::Id(mailbox))? else {
                return Ok(None);
            };
            let name = read::imapsieve_script(rows, mailbox.id)?;
            let name = name.and_then(|name| ScriptName::parse(std::str::from_utf8(&name).ok()?));
            // RFC 6785 §2.3.1: one that does not exist does not run.
            let content = match &name {
                Some(name) => read::script(rows, name)?,
                None => None,
            };
            let own = name.zip(content);
            let own = own.map(|(name, content)| StoredScript { name, content });
            Ok(Some((mailbox, own, tables::account_info(rows)?)))
        });
        let Some((mailbox, own, account)) = found.await? else {
            return Ok(None);
        };
        let mut scripts = self.site.current().for_changes(&mailbox);
        if let Some(own) = own {
            scripts.extend(self.compile_user_script(owner, own, &mut None).await?);
        }
        scripts.retain(|named| match delivery_only_extension(named.script.extensions()) {
            Some(extension) => {
                let what = unfit(extension, "incoming messages, not for changes by IMAP clients");
                self.log_script_error(owner.account, &format!("{}: {what}", named.name));
                false
            }
            None => true,
        });
        if scripts.is_empty() {
            return Ok(None);
        }
        let script_set = self.with_included(owner, scripts, account).await?;
        Ok(Some((mailbox, script_set)))
    }

    /// Returns the scripts that a FILTER command selects, or a human-readable error.
    pub(crate) async fn for_filter(
        &self,
        owner: Owner<'_>,
        filter: &FilterSelection,
    ) -> Result<Result<ScriptSet, String>, StoreError> {
        let account = owner.query(tables::account_info).await?;
        let own = match filter {
            FilterSelection::Delivery => {
                let active = owner.query(|rows| Ok(read::active_script(rows)?)).await?;
                active.map(|script| (script.name.to_string(), script.content))
            }
            FilterSelection::Personal(name) => {
                let key = name.clone();
                let content = owner.query(move |rows| Ok(read::script(rows, &key)?)).await?;
                let Some(content) = content else {
                    return Ok(Err(format!("You have no script \"{name}\".")));
                };
                Some((name.to_string(), content))
            }
            FilterSelection::Global(name) => {
                let Some(script) = self.site.current().included(name.as_str()) else {
                    return Ok(Err(format!("There is no global script \"{name}\".")));
                };
                let name = name.to_string();
                let scripts = vec![NamedScript { name, script, is_own: false }];
                return self.with_included(owner, scripts, account).await.map(Ok);
            }
            FilterSelection::Script(content) => Some(("script".to_owned(), content.clone())),
        };
        let own = match own {
            Some((name, content)) => match self.compile(owner.store, content).await? {
                Ok(script) if script.extensions().has(Extension::Imapsieve) => {
                    return Ok(Err(unfit(Extension::Imapsieve, "changes by IMAP clients, not for FILTER")));
                }
                Ok(script) => Some(NamedScript { name, script, is_own: true }),
                Err(errors) => return Ok(Err(errors.to_string())),
            },
            None => None,
        };
        let scripts = match filter {
            FilterSelection::Delivery => {
                let domain = environment::domain_of(account.account.address.as_str());
                self.site.current().chain(&domain.unwrap_or_default(), own)
            }
            FilterSelection::Personal(_) | FilterSelection::Global(_) | FilterSelection::Script(_) => {
                own.into_iter().collect()
            }
        };
        self.with_included(owner, scripts, account).await.map(Ok)
    }

    async fn with_included(
        &self,
        owner: Owner<'_>,
        scripts: Vec<NamedScript>,
        account: AccountInfo,
    ) -> Result<ScriptSet, StoreError> {
        let included = self.included(owner, &scripts, &mut None).await?;
        let is_site_only = included.is_empty() && scripts.iter().all(|script| !script.is_own);
        Ok(ScriptSet {
            may_send: is_site_only || account.login_rules.protocols.contains(Protocols::SUBMISSION),
            included,
            scripts,
            account,
        })
    }

    /// Runs scripts on a stored message.
    pub(crate) async fn run_on_stored(
        &self,
        incoming: &Incoming<'_>,
        script_set: &ScriptSet,
        here: &MailboxName,
        mut trigger: ScriptTrigger,
    ) -> Result<ScriptResult, StoreError> {
        let _permit = self.reserve_budget(incoming.content.size).await?;
        let message = incoming.bytes(0, incoming.content.size).await?;
        let known = self.prefetch(incoming, &script_set.scripts, &script_set.included).await?;
        let envelope = envelope_of(&message, &incoming.envelope.recipient);
        let mut context = self.context(incoming, message, &script_set.account, known).await?;
        context.included.clone_from(&script_set.included);
        context.envelope = envelope;
        if let ScriptTrigger::Changed(event) = &mut trigger {
            event.mailbox = context.name_style.show(&event.mailbox).into_owned();
        }
        context.trigger = Some(trigger);
        let RunResult { outcome, context, fault, spent } =
            self.run(incoming.owner(), &script_set.scripts, context).await?;
        let decision = match fault {
            Some(fault) => {
                if matches!(context.trigger, Some(ScriptTrigger::Changed(_))) {
                    self.log_script_error(incoming.account, &fault.logged);
                }
                Err(fault.text)
            }
            None => Ok(DecisionBuilder::new(self, incoming, &script_set.scripts, &context, here.clone())
                .decide(outcome)
                .await?),
        };
        Ok(ScriptResult { decision, spent })
    }
}

/// Returns a required extension that is only valid at delivery (RFC 6785 §3.11).
fn delivery_only_extension(required: Extensions) -> Option<Extension> {
    let unfit = [Extension::Reject, Extension::Ereject, Extension::Vacation];
    unfit.into_iter().find(|extension| required.has(*extension))
}

fn unfit(extension: Extension, purpose: &str) -> String {
    format!("The extension \"{}\" is for {purpose}.", extension.name())
}

/// Reconstructs a message's envelope from the header fields that LMTP added.
fn envelope_of(message: &[u8], owner: &str) -> Envelope {
    let address = |name: &str| {
        let field = fields_named(message, name).next()?;
        let text = field.text();
        let text = text.trim().trim_start_matches('<').trim_end_matches('>');
        Some(text.to_owned())
    };
    let author = || {
        let author = fields_named(message, "From").next()?.addresses().into_iter().next()?;
        Some(format!("{}@{}", author.local, author.domain))
    };
    Envelope {
        from: address("Return-Path").or_else(author).unwrap_or_default(),
        to: address("Delivered-To").unwrap_or_else(|| owner.to_owned()),
        ..Envelope::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn envelope_is_reconstructed_from_header() {
        let check = |header: &str, from: &str, to: &str| {
            let envelope = envelope_of(format!("{header}\r\n\r\nx").as_bytes(), "ada@example.org");
            assert_eq!((envelope.from.as_str(), envelope.to.as_str()), (from, to));
        };
        check(
            "Return-Path: <bob@example.net>\r\nDelivered-To: ada+x@example.org\r\nFrom: c@example.net",
            "bob@example.net",
            "ada+x@example.org",
        );
        check("Return-Path: <>", "", "ada@example.org");
        check("From: Cy <cy@example.net>", "cy@example.net", "ada@example.org");
    }

    #[test]
    fn flags_map_to_names() {
        let keywords = ["$Work", "$Junk"].map(|name| Keyword::new(name).expect("a keyword"));
        let flags = FlagBits::system(SystemFlag::Seen).with(FlagBits::keyword(1));
        assert_eq!(flag_names(flags, &keywords), ["\\Seen", "$Junk"]);
    }
}
