//! Evaluates tests of external state: envelope, mailboxes, lists and duplicate tracking.

use super::date::{ZonedTime, instant};
use super::matching::full_list_name;
use super::{Halt, Run};
use crate::compose::notify::Mailto;
use crate::context::{DeliverBy, Envelope, ImapCause, VerdictKind, WhichMailbox};
use crate::program::{
    AddressPart, DatePart, DuplicateSource, DuplicateTest, EnvelopeItem, EnvelopeTest, ExternalTest, Matcher,
    Text, Variable,
};
use crate::tracking::{TrackingEntry, TrackingKey};

use mail_message::entity::FieldAddress;

/// Default expiry of `duplicate` entries (RFC 7352 §3.3).
const DUPLICATE_SECONDS: u64 = 7 * 86_400;

impl Run<'_, '_> {
    pub(super) fn external_test(&mut self, test: &ExternalTest) -> Result<bool, Halt> {
        match test {
            ExternalTest::Environment { name, matcher } => {
                let item = self.environment(&self.text(name)?.to_ascii_lowercase());
                self.compare(item, matcher)
            }
            ExternalTest::MailboxExists(names) => {
                self.all(names, |run, name| Ok(run.context.has_mailbox(WhichMailbox::Named(name))?))
            }
            ExternalTest::MailboxIdExists(ids) => {
                self.all(ids, |run, id| Ok(run.context.has_mailbox(WhichMailbox::WithId(id))?))
            }
            ExternalTest::SpecialUseExists { mailbox, uses } => {
                let mailbox = self.some_text(mailbox.as_ref())?;
                self.all(uses, |run, special_use| {
                    let which = match &mailbox {
                        Some(mailbox) => WhichMailbox::NamedWithUse(mailbox, special_use),
                        None => WhichMailbox::WithUse(special_use),
                    };
                    Ok(run.context.has_mailbox(which)?)
                })
            }
            ExternalTest::Metadata { mailbox, name, matcher } => {
                let mailbox = self.some_text(mailbox.as_ref())?;
                let name = self.text(name)?;
                let value = self.context.annotation(mailbox.as_deref(), &name)?;
                self.compare(value, matcher)
            }
            ExternalTest::MetadataExists { mailbox, names } => {
                let mailbox = self.some_text(mailbox.as_ref())?;
                self.all(names, |run, name| Ok(run.context.annotation(mailbox.as_deref(), name)?.is_some()))
            }
            ExternalTest::ValidNotifyMethod(methods) => {
                self.all(methods, |_, method| Ok(Mailto::parse(method).is_ok()))
            }
            ExternalTest::NotifyCapability { method, capability, matcher } => {
                let method = self.text(method)?;
                let answer = match self.text(capability)?.to_ascii_lowercase().as_str() {
                    // Email has no presence information (RFC 5436 §2.2).
                    "online" => Mailto::parse(&method).is_ok().then_some("maybe"),
                    // RFC 8580 §6.1: the URI need not name a recipient.
                    "fcc" => Mailto::address(&method).map(|_| "yes"),
                    _ => None,
                };
                self.compare(answer.map(str::to_owned), matcher)
            }
            ExternalTest::Verdict { about, matcher } => self.verdict(*about, matcher),
            ExternalTest::ValidList(lists) => {
                self.all(lists, |run, list| Ok(run.context.has_list(&full_list_name(list))?))
            }
        }
    }

    /// Returns whether the predicate holds for all strings.
    fn all(
        &mut self,
        texts: &[Text],
        mut is_true: impl FnMut(&mut Self, &str) -> Result<bool, Halt>,
    ) -> Result<bool, Halt> {
        for text in self.texts(texts)? {
            self.budget.step(10)?;
            if !is_true(self, &text)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Compares one value; without it the test is false, and an empty one is not counted.
    fn compare(&mut self, value: Option<String>, matcher: &Matcher) -> Result<bool, Halt> {
        let Some(value) = value else { return Ok(false) };
        let mut matching = self.matching(matcher)?;
        if !(value.is_empty() && matching.is_counted()) {
            matching.offer(value.as_bytes(), &self.budget)?;
        }
        self.matched(matching)
    }

    /// Returns an item of the environment (RFC 5183 §4.1, RFC 6785 §4).
    fn environment(&self, item: &str) -> Option<String> {
        let event = self.context.imap_event();
        if let Some(of_imap) = item.strip_prefix("imap.") {
            let value = match of_imap {
                "user" => event.map(|event| event.user.clone()),
                "email" => event.map(|event| event.email.clone()),
                "mailbox" => event.map(|event| event.mailbox.clone()),
                "changedflags" => event.map(|event| event.changed_flags.join(" ")),
                "cause" => event.map(|event| {
                    let cause = match event.cause {
                        ImapCause::Append => "APPEND",
                        ImapCause::Copy => "COPY",
                        ImapCause::Flag => "FLAG",
                    };
                    cause.to_owned()
                }),
                _ => return None,
            };
            return Some(value.unwrap_or_default());
        }
        let is_delivery = event.is_none() && self.context.refiltered().is_none();
        match item {
            "location" => Some("MS".to_owned()),
            "phase" if is_delivery => Some("during".to_owned()),
            "phase" => Some("post".to_owned()),
            _ => self.context.environment(item),
        }
    }

    /// RFC 5235 §3: 0 means the message was not tested, and is not counted.
    fn verdict(&mut self, about: VerdictKind, matcher: &Matcher) -> Result<bool, Halt> {
        let verdict = self.context.verdict(about);
        let mut matching = self.matching(matcher)?;
        if verdict.is_some() || !matching.is_counted() {
            let value = verdict.unwrap_or(0).to_string();
            matching.offer(value.as_bytes(), &self.budget)?;
        }
        self.matched(matching)
    }

    pub(super) fn envelope(&mut self, test: &EnvelopeTest) -> Result<bool, Halt> {
        let Some(envelope) = self.context.envelope().cloned() else {
            return Err("The \"envelope\" test cannot run: the message has no envelope.".into());
        };
        let mut matching = self.matching(&test.matcher)?;
        for item in &test.items {
            // RFC 6009 §5
            if let (EnvelopeItem::ByTimeAbsolute, Some(by)) = (item, envelope.parameters.by) {
                let zoned_time = ZonedTime::new(by.time, self.offset(&test.zone, by.time)?);
                if let Some(zoned_time) = zoned_time
                    && zoned_time.offer(DatePart::Iso8601, &mut matching, &self.budget)?
                {
                    return self.matched(matching);
                }
            }
            for value in self.envelope_values(&envelope, *item, test.part) {
                // The sender `<>` is compared as an empty string, and not counted (RFC 5228 §5.4, RFC 5231 §4.2).
                if value.is_empty() && item.is_address() && matching.is_counted() {
                    continue;
                }
                if matching.offer(value.as_bytes(), &self.budget)? {
                    return self.matched(matching);
                }
            }
        }
        self.matched(matching)
    }

    fn envelope_values(&self, envelope: &Envelope, item: EnvelopeItem, part: AddressPart) -> Vec<String> {
        let address = |address: &str| {
            // Source routes do not count (RFC 5228 §5.4).
            let address = match address.strip_prefix('@').and_then(|route| route.split_once(':')) {
                Some((_, address)) => address,
                None => address,
            };
            let (local, domain) = address.rsplit_once('@').unwrap_or((address, ""));
            let address = FieldAddress { local: local.to_owned(), domain: domain.to_owned() };
            if address.local.is_empty() {
                vec![String::new()]
            } else {
                self.address_part(&address, part).map(Into::into).into_iter().collect()
            }
        };
        let parameters = &envelope.parameters;
        let one = |value: &Option<String>| value.clone().into_iter().collect();
        let by = |value: &dyn Fn(DeliverBy) -> String| parameters.by.map(value).into_iter().collect();
        match item {
            EnvelopeItem::From => address(&envelope.from),
            EnvelopeItem::To => address(&envelope.to),
            EnvelopeItem::Notify => {
                let values = parameters.notify.as_deref().unwrap_or_default().split(',');
                values.filter(|value| !value.is_empty()).map(str::to_owned).collect()
            }
            EnvelopeItem::Ret => one(&parameters.ret),
            EnvelopeItem::Orcpt => one(&parameters.orcpt),
            EnvelopeItem::Envid => one(&parameters.envid),
            // Compared as an instant by the caller.
            EnvelopeItem::ByTimeAbsolute => Vec::new(),
            EnvelopeItem::ByTimeRelative => by(&|by| (by.time - self.context.now()).to_string()),
            EnvelopeItem::ByMode => by(&|by| if by.returns { "return" } else { "notify" }.to_owned()),
            EnvelopeItem::ByTrace => by(&|by| if by.traces { "trace" } else { "" }.to_owned()),
        }
    }

    /// Repeated tests in one run give the same result, since tracking entries are only stored afterwards (RFC 7352 §3).
    pub(super) fn duplicate(&mut self, test: &DuplicateTest) -> Result<bool, Halt> {
        let id = match &test.source {
            DuplicateSource::UniqueId(id) => Some(self.value(id)?.into_owned()),
            DuplicateSource::Header(name) => {
                let fields = self.fields(self.frame.root, &[self.value(name)?], None)?;
                fields.first().map(|field| field.text().into_owned().into_bytes())
            }
        };
        let seconds = test.seconds.unwrap_or(DUPLICATE_SECONDS);
        if seconds == 0 {
            return Ok(false);
        }
        let Some(id) = id else {
            return Ok(false);
        };
        let handle = test.handle.as_ref().map(|handle| self.value(handle)).transpose()?;
        let key = TrackingKey::new(&[b"duplicate", handle.as_deref().unwrap_or_default(), &id]);
        // The lookup may hit the disk.
        self.budget.step(100)?;
        let is_known = self.context.is_remembered(key)?;
        if !is_known || test.last {
            if self.plan.remembered() >= self.options.duplicates_max {
                return Err("Too many \"duplicate\" tests.".into());
            }
            self.plan.remember(TrackingEntry { key, until: self.until(seconds), is_reply: false });
        }
        self.trace_value(&id);
        Ok(is_known)
    }

    /// Returns the expiry `seconds` from now, capped at the maximum tracking period.
    pub(super) fn until(&self, seconds: u64) -> i64 {
        let seconds = seconds.min(self.options.memory_seconds_max.into());
        self.context.now().saturating_add_unsigned(seconds)
    }

    pub(super) fn has_flag(&mut self, variables: &[Variable], matcher: &Matcher) -> Result<bool, Halt> {
        let split = |value: std::borrow::Cow<'_, [u8]>| {
            super::flags::split(&value).into_iter().map(|flag| flag.into_bytes().into()).collect()
        };
        let mut matching = self.matching_each(matcher, split)?;
        let flags = match variables {
            [] => self.flags.clone(),
            variables => {
                let of = |variable: &Variable| {
                    let mut flags = super::flags::split(self.variable(variable));
                    // RFC 5232 §4: each variable counts its distinct flags.
                    if matching.is_counted() {
                        flags.iter_mut().for_each(|flag| flag.make_ascii_lowercase());
                        flags.sort_unstable();
                        flags.dedup();
                    }
                    flags
                };
                variables.iter().flat_map(of).collect()
            }
        };
        for flag in flags {
            if matching.offer(flag.as_bytes(), &self.budget)? {
                break;
            }
        }
        self.matched(matching)
    }

    /// Returns the delivery deadline of a redirected message (RFC 6009).
    pub(super) fn deliver_by(&self, time: &crate::program::ByTime) -> Result<i64, Halt> {
        match time {
            crate::program::ByTime::Relative(seconds) => {
                Ok(self.context.now().saturating_add_unsigned(*seconds))
            }
            crate::program::ByTime::Absolute(text) => {
                let text = self.text(text)?;
                instant(text.as_bytes())
                    .ok_or_else(|| format!("\"{text}\" is not a valid time for \":bytimeabsolute\".").into())
            }
        }
    }
}
