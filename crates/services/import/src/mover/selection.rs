//! Applies `--exclude` and `--into` to an account inventory.

use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;

use crate::mover::MoveOptions;
use crate::source::{AccountInventory, FoundMailbox};

/// Mailboxes of an inventory that are not copied.
#[derive(Default)]
pub(super) struct LeftOut {
    /// The mailboxes that `--exclude` matches.
    pub(super) excluded: Vec<FoundMailbox>,
    /// The mailboxes whose name is too long or too deep below `--into`.
    pub(super) nameless: Vec<FoundMailbox>,
}

impl MoveOptions {
    /// Removes the mailboxes that are not copied from an inventory, and gives the others their target names.
    pub(super) fn select(&self, inventory: &mut AccountInventory) -> LeftOut {
        let mut left_out = LeftOut::default();
        // A source without subscriptions shows all mailboxes.
        let has_subscriptions =
            inventory.has_exact_subscriptions || inventory.mailboxes.iter().any(|found| found.subscribed);
        for mut found in std::mem::take(&mut inventory.mailboxes) {
            if self.excludes(found.name.as_str()) {
                left_out.excluded.push(found);
            } else if let Some(name) = self.target_name(&found.name) {
                found.name = name;
                found.subscribed |= !has_subscriptions;
                if self.into.is_some() {
                    // An account has one mailbox for each use.
                    found.special_use = SpecialUse::NONE;
                }
                inventory.mailboxes.push(found);
            } else {
                left_out.nameless.push(found);
            }
        }
        let rename = |name: &mut MailboxName| match self.target_name(name) {
            Some(new) if !self.excludes(name.as_str()) => {
                *name = new;
                true
            }
            Some(_) | None => false,
        };
        let extras = &mut inventory.extras;
        extras.subscriptions.retain_mut(rename);
        extras.rights.retain_mut(|grant| rename(&mut grant.mailbox));
        let annotations = &mut extras.annotations;
        annotations.retain_mut(|annotation| annotation.mailbox.as_mut().is_none_or(rename));
        left_out
    }

    /// Returns whether `--exclude` matches a mailbox.
    #[must_use]
    pub fn excludes(&self, name: &str) -> bool {
        self.excluded.iter().any(|pattern| pattern.matches(name))
    }

    /// Returns the name at the target of a mailbox of the source; `None` if it would be too long or too deep.
    pub(crate) fn target_name(&self, name: &MailboxName) -> Option<MailboxName> {
        match &self.into {
            None => Some(name.clone()),
            Some(into) if name.is_inbox() => Some(into.clone()),
            Some(into) => MailboxName::parse(&format!("{into}/{name}")).ok(),
        }
    }

    /// Returns whether a run would copy the source's mailbox that has this name at the target.
    pub(crate) fn covers(&self, name: &MailboxName) -> bool {
        let at_source = match &self.into {
            None => Some(name.as_str()),
            Some(into) if into == name => Some("INBOX"),
            Some(into) => name.as_str().strip_prefix(&format!("{into}/")),
        };
        at_source.is_some_and(|name| !self.excludes(name))
    }
}
