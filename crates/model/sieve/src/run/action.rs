//! Executes commands (RFC 5228 §3, §4 and extensions).

use super::flags::is_special_use;
use super::value::modified;
use super::{Flow, Halt, Loop, Run};
use crate::context::DeliverBy;
use crate::mail::address;
use crate::outcome::{self, MailboxChoice, Origin, Store, Target};
use crate::program::{Action, Block, Command, Mailbox, Redirect, Test};

impl Run<'_, '_> {
    pub(super) fn command(&mut self, command: &Command) -> Result<Flow, Halt> {
        // For `if`, the tests are traced instead.
        if !matches!(command.what, Action::If { .. }) {
            self.trace(&command.span);
        }
        if matches!(command.what, Action::Discard | Action::Reject { .. }) {
            self.dropped_by = Some(self.origin());
        }
        match &command.what {
            Action::If { branches, otherwise } => return self.condition(branches, otherwise),
            Action::Stop => return Ok(Flow::Stop),
            Action::Return => return Ok(Flow::Return),
            Action::Break(loops) => return Ok(Flow::Break(*loops)),
            Action::ForEveryPart(block) => return self.for_every_part(block),
            Action::Include(include) => return self.include(include),
            Action::Error(message) => return Err(self.text(message)?.into()),
            Action::Unsupported(message) => return Err(message.as_str().into()),
            Action::Discard => self.plan.cancel_keep(),
            Action::Keep { flags } => {
                let flags = self.flags_or_set(flags.as_ref())?;
                let message = self.edited()?;
                self.plan.keep_explicitly(flags, message)?;
            }
            Action::Fileinto { mailbox, copy } => self.fileinto(mailbox, *copy)?,
            Action::Redirect(redirect) => self.redirect(redirect)?,
            Action::Reject { reason, by } => self.reject(reason, *by)?,
            Action::Vacation(vacation) => self.vacation(vacation)?,
            Action::Notify(notify) => self.notify(notify)?,
            Action::Set { variable, modifiers, value } => {
                let value = modified(self.value(value)?, modifiers);
                self.trace_value(&value);
                self.set_variable(variable, value);
            }
            Action::Flags { change, variable, flags } => {
                self.change_flags(*change, variable.as_ref(), flags)?
            }
            Action::ExtractText { variable, modifiers, first } => {
                self.extract_text(variable, modifiers, *first)?
            }
            Action::Replace(replace) => self.replace(replace)?,
            Action::Enclose(enclose) => self.enclose(enclose)?,
            Action::AddHeader { name, value, last } => self.add_header(name, value, *last)?,
            Action::DeleteHeader(delete) => self.delete_header(delete)?,
        }
        Ok(Flow::Next)
    }

    fn condition(&mut self, branches: &[(Test, Block)], otherwise: &Block) -> Result<Flow, Halt> {
        for (test, block) in branches {
            if self.test(test)? {
                return self.block(block);
            }
        }
        self.block(otherwise)
    }

    /// Runs a block for the current part and its descendants, or only the descendants if nested in another loop
    /// (RFC 5703 §3).
    fn for_every_part(&mut self, block: &Block) -> Result<Flow, Halt> {
        let is_nested = self.loops.len() > self.frame.loops;
        let around = self.part();
        let first = if is_nested { around + 1 } else { around };
        let end = self.mail.next_part(around);
        self.loops.push(Loop { part: first, is_replaced: false, end });
        let flow = loop {
            let current = self.loops.last().copied().filter(|current| current.part < current.end);
            let Some(current) = current else { break Flow::Next };
            self.budget.step(1)?;
            if self.mail.part(current.part).is_some() {
                match self.block(block)? {
                    Flow::Next => {}
                    Flow::Break(1) => break Flow::Next,
                    Flow::Break(loops) => break Flow::Break(loops - 1),
                    flow @ (Flow::Return | Flow::Stop) => break flow,
                }
            }
            if let Some(current) = self.loops.last_mut() {
                current.part = if std::mem::take(&mut current.is_replaced) {
                    self.mail.next_part(current.part)
                } else {
                    current.part + 1
                };
            }
        };
        self.loops.pop();
        Ok(flow)
    }

    fn fileinto(&mut self, mailbox: &Mailbox, copy: bool) -> Result<(), Halt> {
        let choice = self.choice(mailbox)?;
        let flags = self.flags_or_set(mailbox.flags.as_ref())?;
        self.trace_value(choice.name.as_bytes());
        let store = Store { target: Target::Mailbox(choice), flags, message: self.edited()? };
        self.plan.store(store, self.options)?;
        // RFC 3894 §3
        if !copy {
            self.plan.cancel_keep();
        }
        Ok(())
    }

    /// Resolves a mailbox argument. An invalid name (RFC 5228 §4.1) or special use (RFC 8579 §4) is an error.
    pub(super) fn choice(&self, mailbox: &Mailbox) -> Result<MailboxChoice, Halt> {
        let name = self.value(&mailbox.name)?.into_owned();
        let name = String::from_utf8(name).map_err(|_| "A mailbox name must be valid UTF-8.")?;
        if name.is_empty() || name.contains(char::is_control) {
            return Err(format!("\"{}\" is not a valid mailbox name.", name.escape_debug()).into());
        }
        let special_use = self.some_text(mailbox.special_use.as_ref())?;
        if let Some(wrong) = special_use.as_ref().filter(|name| !is_special_use(name.as_bytes())) {
            return Err(format!("\"{}\" is not a valid special-use attribute.", wrong.escape_debug()).into());
        }
        Ok(MailboxChoice {
            id: self.some_text(mailbox.id.as_ref())?,
            special_use,
            name,
            create: mailbox.create,
            origin: self.origin(),
        })
    }

    fn origin(&self) -> Origin {
        Origin {
            script: self.frame.script,
            included: self.frame.name.clone(),
            source: self.frame.source.clone(),
            at: self.frame.at,
        }
    }

    fn redirect(&mut self, redirect: &Redirect) -> Result<(), Halt> {
        let address = self.value(&redirect.address)?.into_owned();
        let text = String::from_utf8_lossy(&address);
        let addresses = if redirect.is_list {
            let list = self.list(&text)?;
            self.context.list_addresses(&list)?
        } else {
            vec![text.into_owned()]
        };
        let by = self.redirect_by(redirect)?;
        let notify = self.some_text(redirect.notify.as_ref())?;
        let ret = self.some_text(redirect.ret.as_ref())?;
        check_dsn(notify.as_deref(), ret.as_deref())?;
        // An enclosed message is redirected as it was before `enclose` (RFC 5703 §6).
        let message = match &self.unenclosed {
            Some(message) => message.clone(),
            None => self.edited()?,
        };
        for address in &addresses {
            let person = address::outbound(address.as_bytes());
            let person = person.ok_or_else(|| format!("\"{address}\" is not a valid email address."))?;
            self.trace_value(person.address.as_bytes());
            let redirect = outcome::Redirect {
                to: self.context.written_address(&person.address),
                message: message.clone(),
                notify: notify.clone(),
                ret: ret.clone(),
                by,
                origin: self.origin(),
            };
            self.plan.redirect(redirect, self.options)?;
        }
        // An empty list redirects nowhere, so the implicit keep stays.
        if !redirect.copy && !addresses.is_empty() {
            self.plan.cancel_keep();
        }
        Ok(())
    }

    /// RFC 6009 §7
    fn redirect_by(&self, redirect: &Redirect) -> Result<Option<DeliverBy>, Halt> {
        let Some(time) = &redirect.by_time else {
            return Ok(None);
        };
        let mode = self.some_text(redirect.by_mode.as_ref())?.unwrap_or_else(|| "return".to_owned());
        let returns = match mode.to_ascii_lowercase().as_str() {
            "notify" => false,
            "return" => true,
            _ => return Err(format!("\":bymode\" must be \"notify\" or \"return\", not \"{mode}\".").into()),
        };
        Ok(Some(DeliverBy { time: self.deliver_by(time)?, returns, traces: redirect.by_trace }))
    }

    /// Returns whether a delivery-only command should run. It is an error in an IMAP event (RFC 6785 §3.11), and is
    /// skipped when a message is refiltered.
    pub(super) fn check_delivery_only(&mut self, name: &str) -> Result<bool, Halt> {
        if self.context.imap_event().is_some() {
            return Err(format!("\"{name}\" is only allowed during delivery, not in IMAP events.").into());
        }
        let is_delivery = self.context.refiltered().is_none();
        if !is_delivery {
            self.trace_value(b"skipped: the message was already delivered");
        }
        Ok(is_delivery)
    }
}

/// RFC 6009 §6
fn check_dsn(notify: Option<&str>, ret: Option<&str>) -> Result<(), Halt> {
    let is_valid = notify.is_none_or(|notify| {
        let is_event = |event: &str| {
            ["SUCCESS", "FAILURE", "DELAY"].iter().any(|known| known.eq_ignore_ascii_case(event))
        };
        notify.eq_ignore_ascii_case("NEVER") || notify.split(',').all(is_event)
    });
    if !is_valid {
        return Err(
            "\":notify\" must be \"NEVER\" or a comma-separated list of \"SUCCESS\", \"FAILURE\" and \
             \"DELAY\"."
                .into(),
        );
    }
    if ret.is_none_or(|ret| ret.eq_ignore_ascii_case("FULL") || ret.eq_ignore_ascii_case("HDRS")) {
        Ok(())
    } else {
        Err("\":ret\" must be \"FULL\" or \"HDRS\".".into())
    }
}
