//! Compiles Sieve tests (RFC 5228 §5 and extensions).

use super::Compiler;
use super::arguments::{Arguments, Tag, Takes, extension_tag, tag};
use super::matcher::{ADDRESS, INDEX, LIST, MATCH, address_part, field_index};
use crate::context::VerdictKind;
use crate::error::Diagnostic;
use crate::extension::Extension;
use crate::program::*;
use crate::syntax::{Literal, Node, Tests};

/// RFC 5703 §4
const MIME: &[Tag] = &[
    extension_tag("mime", Extension::Mime, Takes::Nothing),
    extension_tag("anychild", Extension::Mime, Takes::Nothing),
];

/// `MIMEOPTS` (RFC 5703 §4.1)
const CONTENT: &[Tag] = &[
    extension_tag("type", Extension::Mime, Takes::Nothing),
    extension_tag("subtype", Extension::Mime, Takes::Nothing),
    extension_tag("contenttype", Extension::Mime, Takes::Nothing),
    extension_tag("param", Extension::Mime, Takes::List),
];

impl Compiler<'_> {
    pub(super) fn test_kind(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        match &*node.name {
            "true" | "false" => {
                Arguments::of(node, &[], self)?.finish()?;
                Ok(TestKind::Constant(&*node.name == "true"))
            }
            "not" => match &node.tests {
                Tests::One(test) => {
                    Arguments::allowing_children(node, &[], self)?.finish()?;
                    Ok(TestKind::Not(Box::new(self.test(test)?)))
                }
                Tests::None | Tests::List(_) => {
                    Err(Diagnostic::new(node.span.start, "\"not\" needs one test."))
                }
            },
            "allof" => self.tests(node).map(TestKind::All),
            "anyof" => self.tests(node).map(TestKind::Any),
            "header" => self.header(node),
            "address" => self.address(node),
            "envelope" => self.envelope(node),
            "exists" => self.exists(node),
            "size" => self.size(node),
            "body" => self.body(node),
            "date" => self.date(node, true),
            "currentdate" => self.date(node, false),
            "duplicate" => self.duplicate(node),
            "hasflag" => self.has_flag(node),
            "ihave" => self.ihave(node),
            "string" => self.string(node),
            "spamtest" | "virustest" => self.verdict(node),
            _ => self.external_test(node),
        }
    }

    /// Compiles tests of state outside the message.
    fn external_test(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        let name = &*node.name;
        let at = node.span.start;
        let extension = match name {
            "environment" => Extension::Environment,
            "mailboxexists" => Extension::Mailbox,
            "mailboxidexists" => Extension::Mailboxid,
            "specialuse_exists" => Extension::SpecialUse,
            "metadata" | "metadataexists" => Extension::Mboxmetadata,
            "servermetadata" | "servermetadataexists" => Extension::Servermetadata,
            "notify_method_capability" | "valid_notify_method" => Extension::Enotify,
            "valid_ext_list" => Extension::Extlists,
            _ => {
                return Err(Diagnostic::missing_extension(at, format!("Unknown test \"{name}\".")));
            }
        };
        self.need(extension, at, &format!("\"{name}\""))?;
        let has_keys =
            matches!(name, "environment" | "metadata" | "servermetadata" | "notify_method_capability");
        let mut arguments = Arguments::of(node, if has_keys { &[MATCH] } else { &[] }, self)?;
        let test_kind = match name {
            "environment" => ExternalTest::Environment {
                name: arguments.next_text("an item name", self)?,
                matcher: self.matcher(&mut arguments)?,
            },
            "mailboxexists" => {
                let names = arguments.next_list("a list of mailbox names", self)?;
                self.record_tested_mailboxes(&names);
                ExternalTest::MailboxExists(names)
            }
            "mailboxidexists" => {
                ExternalTest::MailboxIdExists(arguments.next_list("a list of mailbox IDs", self)?)
            }
            "specialuse_exists" => ExternalTest::SpecialUseExists {
                mailbox: match arguments.len() {
                    0 | 1 => None,
                    _ => Some(arguments.next_text("a mailbox name", self)?),
                },
                uses: arguments.next_list("a list of special-use attributes", self)?,
            },
            "metadata" | "servermetadata" => ExternalTest::Metadata {
                mailbox: self.mailbox_of_metadata(&mut arguments)?,
                name: arguments.next_text("an annotation name", self)?,
                matcher: self.matcher(&mut arguments)?,
            },
            "metadataexists" | "servermetadataexists" => ExternalTest::MetadataExists {
                mailbox: self.mailbox_of_metadata(&mut arguments)?,
                names: arguments.next_list("a list of annotation names", self)?,
            },
            "notify_method_capability" => ExternalTest::NotifyCapability {
                method: arguments.next_text("a notification URI", self)?,
                capability: arguments.next_text("a capability name", self)?,
                matcher: self.matcher(&mut arguments)?,
            },
            "valid_notify_method" => {
                ExternalTest::ValidNotifyMethod(arguments.next_list("a list of notification URIs", self)?)
            }
            _ => ExternalTest::ValidList(arguments.next_list("a list of external list names", self)?),
        };
        arguments.finish()?;
        Ok(TestKind::ExternalTest(test_kind))
    }

    fn mailbox_of_metadata(&mut self, arguments: &mut Arguments<'_>) -> Result<Option<Text>, Diagnostic> {
        let is_of_server = arguments.name.starts_with("server");
        let mailbox = (!is_of_server).then(|| arguments.next_text("a mailbox name", self));
        mailbox.transpose()
    }

    /// `allof <tests: test-list>`, `anyof <tests: test-list>`
    fn tests(&mut self, node: &Node) -> Result<Vec<Test>, Diagnostic> {
        Arguments::allowing_children(node, &[], self)?.finish()?;
        match &node.tests {
            Tests::List(tests) => tests.iter().map(|test| self.test(test)).collect(),
            Tests::One(test) => Ok(vec![self.test(test)?]),
            Tests::None => {
                let message = format!("\"{}\" needs tests in parentheses.", node.name);
                Err(Diagnostic::new(node.span.end, message))
            }
        }
    }

    /// `header [COMPARATOR] [MATCH-TYPE] <header-names: string-list> <key-list: string-list>` (RFC 5228 §5.7)
    fn header(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        let mut arguments = Arguments::of(node, &[MATCH, LIST, INDEX, MIME, CONTENT], self)?;
        let of_content = match arguments.one_of(&["type", "subtype", "contenttype", "param"])? {
            Some("type") => Some(ContentPart::Type),
            Some("subtype") => Some(ContentPart::Subtype),
            Some("contenttype") => Some(ContentPart::ContentType),
            Some(_) => arguments.list("param", self)?.map(ContentPart::Parameters),
            None => None,
        };
        let scope = scope(&arguments)?;
        if of_content.is_some() && scope == Scope::Message {
            return Err(Diagnostic::new(
                arguments.at,
                "\":type\", \":subtype\", \":contenttype\" and \":param\" require \":mime\".",
            ));
        }
        let test = HeaderTest {
            names: arguments.next_list("a list of header names", self)?,
            scope,
            field_index: field_index(&arguments)?,
            of_content,
            matcher: self.matcher(&mut arguments)?,
        };
        arguments.finish()?;
        Ok(TestKind::Header(Box::new(test)))
    }

    /// `address [COMPARATOR] [ADDRESS-PART] [MATCH-TYPE] <header-list: string-list> <key-list: string-list>`
    /// (RFC 5228 §5.1)
    fn address(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        let mut arguments = Arguments::of(node, &[MATCH, LIST, ADDRESS, INDEX, MIME], self)?;
        let literals = arguments.next_literals("a list of header names")?;
        let names = self.texts(literals)?;
        for (literal, name) in literals.iter().zip(&names) {
            let constant = name.constant().map(<[u8]>::to_ascii_lowercase);
            if constant.is_some_and(|name| WITHOUT_ADDRESSES.contains(&&*String::from_utf8_lossy(&name))) {
                let message = "This header does not contain addresses; use \"header\".";
                return Err(Diagnostic::new(literal.at, message));
            }
        }
        let test = AddressTest {
            names,
            scope: scope(&arguments)?,
            field_index: field_index(&arguments)?,
            part: address_part(&arguments)?,
            matcher: self.matcher(&mut arguments)?,
        };
        arguments.finish()?;
        Ok(TestKind::Address(Box::new(test)))
    }

    /// `envelope [COMPARATOR] [ADDRESS-PART] [MATCH-TYPE] [":zone" <time-zone: string>] <envelope-part: string-list>
    /// <key-list: string-list>` (RFC 5228 §5.4, RFC 6009 §5)
    fn envelope(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        const ZONE: &[Tag] = &[extension_tag("zone", Extension::EnvelopeDeliverby, Takes::Text)];
        self.need(Extension::Envelope, node.span.start, "\"envelope\"")?;
        let mut arguments = Arguments::of(node, &[MATCH, LIST, ADDRESS, ZONE], self)?;
        let mut items = Vec::new();
        for literal in arguments.next_literals("a list of envelope parts")? {
            let name = self.constant(literal, "An envelope part")?;
            let (item, extension) = envelope_item(&name).ok_or_else(|| {
                let message = format!("Unknown envelope part \"{name}\"; use \"from\" or \"to\".");
                Diagnostic::new(literal.at, message)
            })?;
            self.need(extension, literal.at, &format!("The envelope part \"{name}\""))?;
            // RFC 6009 §4, §5
            if !item.is_address()
                && let Some(tag) = ADDRESS.iter().find(|tag| arguments.has(tag.name))
            {
                let message = format!(
                    "The envelope part \"{name}\" is not an address and does not accept \":{}\".",
                    tag.name
                );
                return Err(Diagnostic::new(arguments.offset_of(tag.name), message));
            }
            items.push(item);
        }
        let test = EnvelopeTest {
            items,
            zone: self.zone(&arguments)?,
            part: address_part(&arguments)?,
            matcher: self.matcher(&mut arguments)?,
        };
        arguments.finish()?;
        Ok(TestKind::Envelope(Box::new(test)))
    }

    /// `exists <header-names: string-list>` (RFC 5228 §5.5)
    fn exists(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        let mut arguments = Arguments::of(node, &[MIME], self)?;
        let names = arguments.next_list("a list of header names", self)?;
        let scope = scope(&arguments)?;
        arguments.finish()?;
        Ok(TestKind::Exists { names, scope })
    }

    /// `size <":over" / ":under"> <limit: number>` (RFC 5228 §5.9)
    fn size(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        let tags = &[tag("over", Takes::Nothing), tag("under", Takes::Nothing)];
        let mut arguments = Arguments::of(node, &[tags], self)?;
        let Some(side) = arguments.one_of(&["over", "under"])? else {
            return Err(Diagnostic::new(arguments.at, "\"size\" needs \":over\" or \":under\"."));
        };
        let limit = arguments.next_number("a number")?;
        arguments.finish()?;
        let over = side == "over";
        Ok(TestKind::Size { over, limit })
    }

    /// `body [COMPARATOR] [MATCH-TYPE] [BODY-TRANSFORM] <key-list: string-list>` (RFC 5173 §4)
    fn body(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        self.need(Extension::Body, node.span.start, "\"body\"")?;
        let tags = &[tag("raw", Takes::Nothing), tag("text", Takes::Nothing), tag("content", Takes::List)];
        let mut arguments = Arguments::of(node, &[MATCH, tags], self)?;
        let transform = match arguments.one_of(&["raw", "text", "content"])? {
            Some("raw") => BodyTransform::Raw,
            Some("content") => BodyTransform::Content(arguments.list("content", self)?.unwrap_or_default()),
            _ => BodyTransform::Text,
        };
        let matcher = self.matcher(&mut arguments)?;
        arguments.finish()?;
        Ok(TestKind::Body(Box::new(BodyTest { transform, matcher })))
    }

    /// `date [<":zone" <time-zone: string>> / ":originalzone"] [COMPARATOR] [MATCH-TYPE] <header-name: string>
    /// <date-part: string> <key-list: string-list>`, and `currentdate` (RFC 5260 §4, §5)
    fn date(&mut self, node: &Node, of_header: bool) -> Result<TestKind, Diagnostic> {
        const ZONE: &[Tag] = &[tag("zone", Takes::Text)];
        const ORIGINAL: &[Tag] = &[tag("originalzone", Takes::Nothing)];
        self.need(Extension::Date, node.span.start, &format!("\"{}\"", node.name))?;
        let rules: &[&[Tag]] =
            if of_header { &[MATCH, LIST, ZONE, ORIGINAL, INDEX] } else { &[MATCH, LIST, ZONE] };
        let mut arguments = Arguments::of(node, rules, self)?;
        let zone = self.zone(&arguments)?;
        let header = of_header.then(|| arguments.next_text("a header name", self));
        let header = header.transpose()?;
        let literal = arguments.next_literal("a date part")?;
        let part = self.constant(literal, "A date part")?;
        let part = date_part(&part).ok_or_else(|| {
            let message =
                format!("Unknown date part \"{part}\"; use for example \"date\", \"time\" or \"weekday\".");
            Diagnostic::new(literal.at, message)
        })?;
        let test = DateTest {
            header,
            field_index: field_index(&arguments)?,
            zone,
            part,
            matcher: self.matcher(&mut arguments)?,
        };
        arguments.finish()?;
        Ok(TestKind::Date(Box::new(test)))
    }

    /// `":zone" <time-zone: string> / ":originalzone"` (RFC 5260 §4.1)
    fn zone(&mut self, arguments: &Arguments<'_>) -> Result<Zone, Diagnostic> {
        let zone = match arguments.one_of(&["zone", "originalzone"])? {
            Some("originalzone") => Zone::Original,
            _ => arguments.text("zone", self)?.map_or(Zone::Local, Zone::Given),
        };
        match &zone {
            Zone::Given(Text::Constant(given)) if crate::run::zone_minutes(given).is_none() => {
                let message = "\":zone\" expects an offset such as \"+0100\".";
                Err(Diagnostic::new(arguments.offset_of("zone"), message))
            }
            Zone::Local | Zone::Original | Zone::Given(_) => Ok(zone),
        }
    }

    /// `"duplicate" [":handle" <handle: string>] [":header" <header-name: string> / ":uniqueid" <value: string>]
    /// [":seconds" <timeout: number>] [":last"]` (RFC 7352 §3)
    fn duplicate(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        self.need(Extension::Duplicate, node.span.start, "\"duplicate\"")?;
        let tags = &[
            tag("handle", Takes::Text),
            tag("header", Takes::Text),
            tag("uniqueid", Takes::Text),
            tag("seconds", Takes::Number),
            tag("last", Takes::Nothing),
        ];
        let arguments = Arguments::of(node, &[tags], self)?;
        let source = match arguments.one_of(&["header", "uniqueid"])? {
            Some("uniqueid") => arguments.text("uniqueid", self)?.map(DuplicateSource::UniqueId),
            _ => arguments.text("header", self)?.map(DuplicateSource::Header),
        };
        let message_id = || DuplicateSource::Header(Text::Constant(b"Message-ID".as_slice().into()));
        let test = DuplicateTest {
            handle: arguments.text("handle", self)?,
            source: source.unwrap_or_else(message_id),
            seconds: arguments.number("seconds"),
            last: arguments.has("last"),
        };
        arguments.finish()?;
        Ok(TestKind::Duplicate(Box::new(test)))
    }

    /// `hasflag [MATCH-TYPE] [COMPARATOR] [<variable-list: string-list>] <list-of-flags: string-list>` (RFC 5232 §4)
    fn has_flag(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        self.need(Extension::Imap4flags, node.span.start, "\"hasflag\"")?;
        let mut arguments = Arguments::of(node, &[MATCH], self)?;
        let mut variables = Vec::new();
        if arguments.len() > 1 {
            self.need(Extension::Variables, node.span.start, "A flag variable")?;
            for literal in arguments.next_literals("a list of variable names")? {
                let name = self.constant(literal, "A variable name")?;
                variables.push(self.variable(&name, literal.at)?);
            }
        }
        let keys = split_flags(arguments.next_literals("flags")?);
        let matcher = self.matcher_of(&arguments, &keys)?;
        arguments.finish()?;
        Ok(TestKind::HasFlag { variables, matcher })
    }

    /// `string [MATCH-TYPE] [COMPARATOR] <source: string-list> <key-list: string-list>` (RFC 5229 §5)
    fn string(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        self.need(Extension::Variables, node.span.start, "\"string\"")?;
        let mut arguments = Arguments::of(node, &[MATCH, LIST], self)?;
        let sources = arguments.next_list("a list of source strings", self)?;
        let matcher = self.matcher(&mut arguments)?;
        arguments.finish()?;
        Ok(TestKind::Texts { sources, matcher })
    }

    /// `spamtest [":percent"] [COMPARATOR] [MATCH-TYPE] <value: string>`, and `virustest` (RFC 5235 §3)
    fn verdict(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        let (extension, rules): (_, &[&[Tag]]) = match &*node.name {
            "virustest" => (Extension::Virustest, &[MATCH]),
            _ => (
                Extension::Spamtest,
                &[MATCH, &[extension_tag("percent", Extension::Spamtestplus, Takes::Nothing)]],
            ),
        };
        self.need(extension, node.span.start, &format!("\"{}\"", node.name))?;
        let mut arguments = Arguments::of(node, rules, self)?;
        let about = match (extension, arguments.has("percent")) {
            (Extension::Virustest, _) => VerdictKind::Virus,
            (_, true) => VerdictKind::SpamPercent,
            (_, false) => VerdictKind::Spam,
        };
        let matcher = self.matcher(&mut arguments)?;
        arguments.finish()?;
        Ok(TestKind::ExternalTest(ExternalTest::Verdict { about, matcher }))
    }
}

/// Splits space-separated flags (RFC 5232 §2). Strings with variables are split at run time, after expansion.
fn split_flags(literals: &[Literal]) -> Vec<Literal> {
    let mut flags = Vec::new();
    for literal in literals {
        if memchr::memmem::find(&literal.bytes, b"${").is_some() {
            flags.push(literal.clone());
            continue;
        }
        let words = literal.bytes.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        flags.extend(words.map(|word| Literal { bytes: word.to_vec(), ..*literal }));
    }
    flags
}

/// Well-known fields that hold no addresses (RFC 5228 §5.1: only fields that do can be tested).
const WITHOUT_ADDRESSES: [&str; 8] =
    ["subject", "date", "message-id", "received", "content-type", "mime-version", "comments", "keywords"];

fn scope(arguments: &Arguments<'_>) -> Result<Scope, Diagnostic> {
    match (arguments.has("mime"), arguments.has("anychild")) {
        (false, false) => Ok(Scope::Message),
        (true, false) => Ok(Scope::Part),
        (true, true) => Ok(Scope::Parts),
        (false, true) => {
            let message = "\":anychild\" requires \":mime\".";
            Err(Diagnostic::new(arguments.offset_of("anychild"), message))
        }
    }
}

fn envelope_item(name: &str) -> Option<(EnvelopeItem, Extension)> {
    let dsn = Extension::EnvelopeDsn;
    let deliverby = Extension::EnvelopeDeliverby;
    Some(match name.to_ascii_lowercase().as_str() {
        "from" => (EnvelopeItem::From, Extension::Envelope),
        "to" => (EnvelopeItem::To, Extension::Envelope),
        "notify" => (EnvelopeItem::Notify, dsn),
        "ret" => (EnvelopeItem::Ret, dsn),
        "orcpt" => (EnvelopeItem::Orcpt, dsn),
        "envid" => (EnvelopeItem::Envid, dsn),
        "bytimeabsolute" => (EnvelopeItem::ByTimeAbsolute, deliverby),
        "bytimerelative" => (EnvelopeItem::ByTimeRelative, deliverby),
        "bymode" => (EnvelopeItem::ByMode, deliverby),
        "bytrace" => (EnvelopeItem::ByTrace, deliverby),
        _ => return None,
    })
}

fn date_part(name: &str) -> Option<DatePart> {
    Some(match name.to_ascii_lowercase().as_str() {
        "year" => DatePart::Year,
        "month" => DatePart::Month,
        "day" => DatePart::Day,
        "date" => DatePart::Date,
        "julian" => DatePart::Julian,
        "hour" => DatePart::Hour,
        "minute" => DatePart::Minute,
        "second" => DatePart::Second,
        "time" => DatePart::Time,
        "iso8601" => DatePart::Iso8601,
        "std11" => DatePart::Std11,
        "zone" => DatePart::Zone,
        "weekday" => DatePart::Weekday,
        _ => return None,
    })
}
