//! Compiles filing actions and commands that set variables and flags.

use super::Compiler;
use super::arguments::{Arguments, Tag, Takes, extension_tag, tag};
use crate::error::Diagnostic;
use crate::extension::Extension;
use crate::program::{Action, ByTime, FlagChange, Mailbox, Modifier, Modifiers, Redirect, Text, Variable};
use crate::syntax::Node;

const FLAGS: Tag = extension_tag("flags", Extension::Imap4flags, Takes::List);

/// Tagged arguments that qualify a target mailbox.
pub(super) const MAILBOX: &[Tag] = &[
    FLAGS,
    extension_tag("create", Extension::Mailbox, Takes::Nothing),
    extension_tag("specialuse", Extension::SpecialUse, Takes::Text),
    extension_tag("mailboxid", Extension::Mailboxid, Takes::Text),
];

const COPY: &[Tag] = &[extension_tag("copy", Extension::Copy, Takes::Nothing)];

/// RFC 6134, RFC 6009
const REDIRECT: &[Tag] = &[
    extension_tag("list", Extension::Extlists, Takes::Nothing),
    extension_tag("notify", Extension::RedirectDsn, Takes::Text),
    extension_tag("ret", Extension::RedirectDsn, Takes::Text),
    extension_tag("bytimerelative", Extension::RedirectDeliverby, Takes::Number),
    extension_tag("bytimeabsolute", Extension::RedirectDeliverby, Takes::Text),
    extension_tag("bymode", Extension::RedirectDeliverby, Takes::Text),
    extension_tag("bytrace", Extension::RedirectDeliverby, Takes::Nothing),
];

/// `MODIFIER` with its precedence (RFC 5229 §4.1, RFC 5435 §6)
const MODIFIERS: [(&str, u8, Modifier); 8] = [
    ("lower", 40, Modifier::Lower),
    ("upper", 40, Modifier::Upper),
    ("lowerfirst", 30, Modifier::LowerFirst),
    ("upperfirst", 30, Modifier::UpperFirst),
    ("quotewildcard", 20, Modifier::QuoteWildcard),
    ("quoteregex", 20, Modifier::QuoteRegex),
    ("encodeurl", 15, Modifier::EncodeUrl),
    ("length", 10, Modifier::Length),
];

pub(super) const MODIFIER_TAGS: &[Tag] = &[
    tag("lower", Takes::Nothing),
    tag("upper", Takes::Nothing),
    tag("lowerfirst", Takes::Nothing),
    tag("upperfirst", Takes::Nothing),
    tag("quotewildcard", Takes::Nothing),
    extension_tag("quoteregex", Extension::Regex, Takes::Nothing),
    extension_tag("encodeurl", Extension::Enotify, Takes::Nothing),
    tag("length", Takes::Nothing),
];

impl Compiler<'_> {
    /// Compiles a command; returns `None` for declarations.
    pub(super) fn command(&mut self, node: &Node) -> Result<Option<Action>, Diagnostic> {
        self.count(node)?;
        let at = node.span.start;
        Ok(Some(match &*node.name {
            "elsif" | "else" => {
                let message = format!("\"{}\" must follow an \"if\" block.", node.name);
                return Err(Diagnostic::new(at, message));
            }
            "require" => {
                return Err(Diagnostic::new(at, "\"require\" must come before all other commands."));
            }
            "keep" => self.keep(node)?,
            "stop" => self.without_arguments(node, Action::Stop)?,
            "discard" => self.without_arguments(node, Action::Discard)?,
            "fileinto" => self.fileinto(node)?,
            "redirect" => self.redirect(node)?,
            "reject" => self.reject(node, Extension::Reject)?,
            "ereject" => self.reject(node, Extension::Ereject)?,
            "vacation" => self.vacation(node)?,
            "notify" => self.notify(node)?,
            "set" => self.set(node)?,
            "setflag" => self.flags(node, FlagChange::Set)?,
            "addflag" => self.flags(node, FlagChange::Add)?,
            "removeflag" => self.flags(node, FlagChange::Remove)?,
            "mark" => self.mark(node, FlagChange::Add)?,
            "unmark" => self.mark(node, FlagChange::Remove)?,
            "include" => self.include(node)?,
            "return" => {
                self.need(Extension::Include, at, "\"return\"")?;
                self.without_arguments(node, Action::Return)?
            }
            "global" => {
                self.global(node)?;
                return Ok(None);
            }
            "error" => self.error(node)?,
            "foreverypart" => self.for_every_part(node)?,
            "break" => self.break_loop(node)?,
            "extracttext" => self.extract_text(node)?,
            "replace" => self.replace(node)?,
            "enclose" => self.enclose(node)?,
            "addheader" => self.add_header(node)?,
            "deleteheader" => self.delete_header(node)?,
            name => {
                let message = format!("Unknown command \"{name}\".");
                return Err(Diagnostic::missing_extension(at, message));
            }
        }))
    }

    /// A command without any argument.
    fn without_arguments(&mut self, node: &Node, action: Action) -> Result<Action, Diagnostic> {
        Arguments::of(node, &[], self)?.finish()?;
        Ok(action)
    }

    /// `keep [":flags" <list-of-flags: string-list>]` (RFC 5228 §4.3, RFC 5232 §5)
    fn keep(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        let arguments = Arguments::of(node, &[&[FLAGS]], self)?;
        let flags = arguments.list("flags", self)?;
        arguments.finish()?;
        Ok(Action::Keep { flags })
    }

    /// `fileinto [":copy"] [":create"] … <mailbox: string>` (RFC 5228 §4.1, RFC 3894, RFC 5490, RFC 8579, RFC 9042)
    fn fileinto(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Fileinto, node.span.start, "\"fileinto\"")?;
        let mut arguments = Arguments::of(node, &[MAILBOX, COPY], self)?;
        let name = arguments.next_text("a mailbox name", self)?;
        let action = Action::Fileinto {
            mailbox: Box::new(self.mailbox(&arguments, name)?),
            copy: arguments.has("copy"),
        };
        arguments.finish()?;
        Ok(action)
    }

    pub(super) fn mailbox(&mut self, arguments: &Arguments<'_>, name: Text) -> Result<Mailbox, Diagnostic> {
        if name.constant().is_some_and(<[u8]>::is_empty) {
            return Err(Diagnostic::new(arguments.at, "The mailbox name must not be empty."));
        }
        // RFC 9042 §4.2
        arguments.one_of(&["specialuse", "mailboxid"])?;
        let special_use = arguments.text("specialuse", self)?;
        let constant = special_use.as_ref().and_then(|special_use| special_use.constant());
        if constant.is_some_and(|special_use| !crate::run::is_special_use(special_use)) {
            let message = "\":specialuse\" expects a special-use attribute such as \"\\\\Junk\".";
            return Err(Diagnostic::new(arguments.offset_of("specialuse"), message));
        }
        Ok(Mailbox {
            name,
            create: arguments.has("create"),
            special_use,
            id: arguments.text("mailboxid", self)?,
            flags: arguments.list("flags", self)?,
        })
    }

    /// `redirect [":copy"] [":list"] … <address: string>` (RFC 5228 §4.2, RFC 3894, RFC 6134, RFC 6009)
    fn redirect(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        let mut arguments = Arguments::of(node, &[COPY, REDIRECT], self)?;
        let is_list = arguments.has("list");
        let literal = arguments.next_literal("an address")?;
        let address = self.text(literal)?;
        if !is_list
            && let Some(address) = address.constant()
            && crate::mail::address::outbound(address).is_none()
        {
            let message = format!("\"{}\" is not a valid email address.", String::from_utf8_lossy(address));
            return Err(Diagnostic::new(literal.at, message));
        }
        let by_time = match arguments.one_of(&["bytimerelative", "bytimeabsolute"])? {
            Some("bytimerelative") => arguments.number("bytimerelative").map(ByTime::Relative),
            _ => arguments.text("bytimeabsolute", self)?.map(ByTime::Absolute),
        };
        if by_time.is_none() && (arguments.has("bymode") || arguments.has("bytrace")) {
            let message = "\":bymode\" and \":bytrace\" require \":bytimerelative\" or \":bytimeabsolute\".";
            return Err(Diagnostic::new(arguments.at, message));
        }
        let redirect = Redirect {
            address,
            is_list,
            copy: arguments.has("copy"),
            notify: arguments.text("notify", self)?,
            ret: arguments.text("ret", self)?,
            by_time,
            by_mode: arguments.text("bymode", self)?,
            by_trace: arguments.has("bytrace"),
        };
        arguments.finish()?;
        Ok(Action::Redirect(Box::new(redirect)))
    }

    /// `reject <reason: string>`, `ereject <reason: string>` (RFC 5429 §2)
    fn reject(&mut self, node: &Node, by: Extension) -> Result<Action, Diagnostic> {
        self.need(by, node.span.start, &format!("\"{}\"", node.name))?;
        let mut arguments = Arguments::of(node, &[], self)?;
        let reason = arguments.next_text("a reason", self)?;
        arguments.finish()?;
        Ok(Action::Reject { reason, by })
    }

    /// `error <message: string>` (RFC 5463 §5)
    fn error(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Ihave, node.span.start, "\"error\"")?;
        let mut arguments = Arguments::of(node, &[], self)?;
        let message = arguments.next_text("a message", self)?;
        arguments.finish()?;
        Ok(Action::Error(message))
    }

    /// `set [MODIFIER] <name: string> <value: string>` (RFC 5229 §4)
    fn set(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Variables, node.span.start, "\"set\"")?;
        let mut arguments = Arguments::of(node, &[MODIFIER_TAGS], self)?;
        let modifiers = modifiers(&arguments)?;
        let variable = self.next_variable(&mut arguments)?;
        let value = arguments.next_text("a value", self)?;
        arguments.finish()?;
        self.variables.set(&variable);
        Ok(Action::Set { variable, modifiers, value })
    }

    pub(super) fn next_variable(&mut self, arguments: &mut Arguments<'_>) -> Result<Variable, Diagnostic> {
        let literal = arguments.next_literal("a variable name")?;
        let name = self.constant(literal, "A variable name")?;
        self.variable(&name, literal.at)
    }

    /// `setflag [<variablename: string>] <list-of-flags: string-list>`, `addflag` and `removeflag` (RFC 5232 §3)
    fn flags(&mut self, node: &Node, change: FlagChange) -> Result<Action, Diagnostic> {
        self.need_flags(node)?;
        let mut arguments = Arguments::of(node, &[], self)?;
        let variable = if arguments.len() > 1 {
            self.need(Extension::Variables, node.span.start, "A flag variable")?;
            Some(self.next_variable(&mut arguments)?)
        } else {
            None
        };
        let flags = arguments.next_list("flags", self)?;
        arguments.finish()?;
        if let Some(variable) = &variable {
            self.variables.set(variable);
        }
        Ok(Action::Flags { change, variable, flags })
    }

    /// `mark` and `unmark`, which exist only in `imapflags`.
    fn mark(&mut self, node: &Node, change: FlagChange) -> Result<Action, Diagnostic> {
        self.need(Extension::Imapflags, node.span.start, &format!("\"{}\"", node.name))?;
        let flags = vec![Text::Constant(b"\\Flagged".as_slice().into())];
        let action = Action::Flags { change, variable: None, flags };
        self.without_arguments(node, action)
    }

    fn need_flags(&mut self, node: &Node) -> Result<(), Diagnostic> {
        if self.enabled.has(Extension::Imapflags) {
            return Ok(());
        }
        self.need(Extension::Imap4flags, node.span.start, &format!("\"{}\"", node.name))
    }
}

/// Returns the modifiers in order of precedence (RFC 5229 §4.1).
pub(super) fn modifiers(arguments: &Arguments<'_>) -> Result<Modifiers, Diagnostic> {
    let mut found: Vec<Modifier> = Vec::new();
    let mut last = None;
    for (name, precedence, modifier) in MODIFIERS.iter().filter(|(name, ..)| arguments.has(name)) {
        if last == Some(precedence) {
            let message = format!("\":{name}\" conflicts with another modifier of the same precedence.");
            return Err(Diagnostic::new(arguments.offset_of(name), message));
        }
        last = Some(precedence);
        found.push(*modifier);
    }
    Ok(Modifiers(found))
}
