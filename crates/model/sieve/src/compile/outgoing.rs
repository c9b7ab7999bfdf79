//! Compiles commands that send mail: `vacation` (RFC 5230, RFC 6131) and `notify` (RFC 5435), with `:fcc` (RFC 8580).

use super::Compiler;
use super::action::MAILBOX;
use super::arguments::{Arguments, Tag, Takes, extension_tag, tag};
use crate::error::Diagnostic;
use crate::extension::Extension;
use crate::mail::address;
use crate::program::{Action, Mailbox, Notify, Text, Vacation};
use crate::syntax::Node;

const FCC: &[Tag] = &[extension_tag("fcc", Extension::Fcc, Takes::Text)];

const VACATION: &[Tag] = &[
    tag("days", Takes::Number),
    extension_tag("seconds", Extension::VacationSeconds, Takes::Number),
    tag("subject", Takes::Text),
    tag("from", Takes::Text),
    tag("addresses", Takes::List),
    tag("mime", Takes::Nothing),
    tag("handle", Takes::Text),
];

const NOTIFY: &[Tag] = &[
    tag("from", Takes::Text),
    tag("importance", Takes::Text),
    tag("options", Takes::List),
    tag("message", Takes::Text),
];

const DAY_SECONDS: u64 = 86_400;

impl Compiler<'_> {
    /// `vacation [":days" number | ":seconds" number] [":subject" string] … <reason: string>` (RFC 5230 §4, RFC 6131 §2)
    pub(super) fn vacation(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Vacation, node.span.start, "\"vacation\"")?;
        let mut arguments = Arguments::of(node, &[VACATION, FCC, MAILBOX], self)?;
        let may_repeat = arguments.one_of(&["days", "seconds"])? == Some("seconds");
        let from = self.senders(&arguments)?;
        let literal = arguments.next_literal("the reply text")?;
        let mut identity = blake3::Hasher::new();
        for tag in ["subject", "from", "mime"] {
            add(&mut identity, arguments.literal(tag).map(|literal| literal.bytes.as_slice()));
        }
        add(&mut identity, arguments.has("mime").then_some(b""));
        add(&mut identity, Some(&literal.bytes));
        let vacation = Vacation {
            seconds: match arguments.number("seconds") {
                Some(seconds) => Some(seconds),
                None => arguments.number("days").map(|days| days.saturating_mul(DAY_SECONDS)),
            },
            may_repeat,
            subject: arguments.text("subject", self)?,
            from,
            addresses: arguments.list("addresses", self)?.unwrap_or_default(),
            mime: arguments.has("mime"),
            handle: arguments.text("handle", self)?,
            identity: crate::tracking::short(&identity),
            reason: self.text(literal)?,
            copy: self.copy(&arguments)?,
        };
        arguments.finish()?;
        Ok(Action::Vacation(Box::new(vacation)))
    }

    /// `":from" string`, the From field of the generated message (RFC 5230 §4.3, RFC 5703 §5).
    pub(super) fn senders(&mut self, arguments: &Arguments<'_>) -> Result<Option<Text>, Diagnostic> {
        let from = arguments.text("from", self)?;
        let constant = from.as_ref().and_then(|from| from.constant());
        if constant.is_some_and(|from| address::mailbox_list(from).is_none()) {
            Err(Diagnostic::new(arguments.offset_of("from"), "\":from\" expects valid email addresses."))
        } else {
            Ok(from)
        }
    }

    /// `notify [":from" string] [":importance" <"1" / "2" / "3">] … <method: string>` (RFC 5435 §3)
    pub(super) fn notify(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Enotify, node.span.start, "\"notify\"")?;
        let mut arguments = Arguments::of(node, &[NOTIFY, FCC, MAILBOX], self)?;
        let importance = arguments.text("importance", self)?;
        let constant = importance.as_ref().and_then(|importance| importance.constant());
        if constant.is_some_and(|importance| !matches!(importance, b"1" | b"2" | b"3")) {
            let message = "\":importance\" expects \"1\", \"2\" or \"3\".";
            return Err(Diagnostic::new(arguments.offset_of("importance"), message));
        }
        // Options are validated, but no supported method uses them.
        for option in arguments.list("options", self)?.unwrap_or_default() {
            if option.constant().is_some_and(|option| !is_option(option)) {
                let message = "Each item of \":options\" must have the form \"name=value\".";
                return Err(Diagnostic::new(arguments.offset_of("options"), message));
            }
        }
        let notify = Notify {
            from: arguments.text("from", self)?,
            importance,
            message: arguments.text("message", self)?,
            method: arguments.next_text("a notification URI such as \"mailto:me@example.org\"", self)?,
            copy: self.copy(&arguments)?,
        };
        arguments.finish()?;
        Ok(Action::Notify(Box::new(notify)))
    }

    /// `":fcc" string` with the mailbox arguments of `fileinto` (RFC 8580)
    fn copy(&mut self, arguments: &Arguments<'_>) -> Result<Option<Mailbox>, Diagnostic> {
        match arguments.text("fcc", self)? {
            Some(name) => self.mailbox(arguments, name).map(Some),
            None => match MAILBOX.iter().find(|tag| arguments.has(tag.name)) {
                Some(tag) => {
                    let message = format!("\":{}\" requires \":fcc\".", tag.name);
                    Err(Diagnostic::new(arguments.offset_of(tag.name), message))
                }
                None => Ok(None),
            },
        }
    }
}

/// `optionname "=" value` (RFC 5435 §3.5)
fn is_option(option: &[u8]) -> bool {
    let name = option.split(|byte| *byte == b'=').next().unwrap_or_default();
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_".contains(byte);
    name.len() < option.len()
        && name.first().is_some_and(u8::is_ascii_alphanumeric)
        && name.iter().all(is_part)
}

/// Hashes an optional value with a length prefix, so that the encoding is unambiguous.
fn add(hasher: &mut blake3::Hasher, value: Option<&[u8]>) {
    match value {
        Some(value) => hasher.update(&[1]).update(&value.len().to_le_bytes()).update(value),
        None => hasher.update(&[0]),
    };
}
