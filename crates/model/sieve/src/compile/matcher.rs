//! How a test compares: match type, comparator and keys (RFC 5228 §2.7).

use super::Compiler;
use super::arguments::{Arguments, Tag, Takes, extension_tag, tag};
use crate::error::Diagnostic;
use crate::extension::Extension;
use crate::matching::{Comparator, MatchType, Pattern, Relation};
use crate::program::{AddressPart, FieldIndex, Key, Matcher, Text};
use crate::syntax::Literal;

/// `MATCH-TYPE` and `COMPARATOR`
pub(super) const MATCH: &[Tag] = &[
    tag("is", Takes::Nothing),
    tag("contains", Takes::Nothing),
    tag("matches", Takes::Nothing),
    extension_tag("regex", Extension::Regex, Takes::Nothing),
    extension_tag("value", Extension::Relational, Takes::Text),
    extension_tag("count", Extension::Relational, Takes::Text),
    tag("comparator", Takes::Text),
];

/// The `:list` match type, for tests that support external lists (RFC 6134 §2.2).
pub(super) const LIST: &[Tag] = &[extension_tag("list", Extension::Extlists, Takes::Nothing)];

/// `ADDRESS-PART`
pub(super) const ADDRESS: &[Tag] = &[
    tag("all", Takes::Nothing),
    tag("localpart", Takes::Nothing),
    tag("domain", Takes::Nothing),
    extension_tag("user", Extension::Subaddress, Takes::Nothing),
    extension_tag("detail", Extension::Subaddress, Takes::Nothing),
];

/// RFC 5260 §6
pub(super) const INDEX: &[Tag] = &[
    extension_tag("index", Extension::Index, Takes::Number),
    extension_tag("last", Extension::Index, Takes::Nothing),
];

impl Compiler<'_> {
    /// Parses the key list along with its match type and comparator.
    pub(super) fn matcher(&mut self, arguments: &mut Arguments<'_>) -> Result<Matcher, Diagnostic> {
        let keys = arguments.next_literals("a key list")?;
        self.matcher_of(arguments, keys)
    }

    pub(super) fn matcher_of(
        &mut self,
        arguments: &Arguments<'_>,
        keys: &[Literal],
    ) -> Result<Matcher, Diagnostic> {
        let match_type = match_type(arguments)?;
        // RFC 6134 §2.2: the list provider does the comparison.
        arguments.one_of(&["list", "comparator"])?;
        let comparator = self.comparator(arguments)?;
        let is_substring = matches!(match_type, MatchType::Contains | MatchType::Matches | MatchType::Regex);
        if is_substring && comparator == Comparator::Numeric {
            let message = "The comparator \"i;ascii-numeric\" does not support substring matching.";
            return Err(Diagnostic::new(arguments.offset_of("comparator"), message));
        }
        // Counts always compare numerically, even if the script omits the comparator.
        let comparator = match match_type {
            MatchType::Count(_) => Comparator::Numeric,
            _ => comparator,
        };
        let mut ready = Vec::with_capacity(keys.len());
        for literal in keys {
            let text = self.text(literal)?;
            ready.push(match text {
                Text::Constant(key) => {
                    let pattern = Pattern::new(match_type, comparator, &key, &mut self.regex_bytes_left);
                    let pattern = pattern.map_err(|reason| Diagnostic::new(literal.at, reason))?;
                    if let Pattern::Regex(regex) = &pattern {
                        self.regex_bytes_kept += regex.memory_usage();
                    }
                    Key::Compiled(pattern)
                }
                text @ Text::Interpolated(_) => Key::Interpolated(text),
            });
        }
        Ok(Matcher { match_type, comparator, keys: ready })
    }

    /// `":comparator" <comparator-name: string>` (RFC 5228 §2.7.3)
    fn comparator(&mut self, arguments: &Arguments<'_>) -> Result<Comparator, Diagnostic> {
        let Some(literal) = arguments.literal("comparator") else {
            return Ok(Comparator::default());
        };
        let name = self.constant(literal, "A comparator name")?;
        let (comparator, extension) = match name.as_str() {
            "i;ascii-casemap" => (Comparator::Ascii, Extension::ComparatorAscii),
            "i;octet" => (Comparator::Octet, Extension::ComparatorOctet),
            "i;ascii-numeric" => (Comparator::Numeric, Extension::ComparatorNumeric),
            "i;unicode-casemap" => (Comparator::Unicode, Extension::ComparatorUnicode),
            _ => {
                let message = format!("Unknown comparator \"{name}\".");
                return Err(Diagnostic::missing_extension(literal.at, message));
            }
        };
        self.need(extension, literal.at, &format!("The comparator \"{name}\""))?;
        Ok(comparator)
    }
}

fn match_type(arguments: &Arguments<'_>) -> Result<MatchType, Diagnostic> {
    let types = ["is", "contains", "matches", "regex", "value", "count", "list"];
    let name = arguments.one_of(&types)?.unwrap_or("is");
    let relation = || {
        let literal = arguments.literal(name);
        let relation = literal.and_then(|literal| Relation::named(&literal.bytes));
        relation.ok_or_else(|| {
            let at = literal.map_or(arguments.at, |literal| literal.at);
            let message = format!("\":{name}\" expects \"gt\", \"ge\", \"lt\", \"le\", \"eq\" or \"ne\".");
            Diagnostic::new(at, message)
        })
    };
    Ok(match name {
        "contains" => MatchType::Contains,
        "matches" => MatchType::Matches,
        "regex" => MatchType::Regex,
        "value" => MatchType::Value(relation()?),
        "count" => MatchType::Count(relation()?),
        "list" => MatchType::List,
        _ => MatchType::Is,
    })
}

pub(super) fn address_part(arguments: &Arguments<'_>) -> Result<AddressPart, Diagnostic> {
    let found = arguments.one_of(&["all", "localpart", "domain", "user", "detail"])?;
    Ok(match found {
        Some("localpart") => AddressPart::Local,
        Some("domain") => AddressPart::Domain,
        Some("user") => AddressPart::User,
        Some("detail") => AddressPart::Detail,
        _ => AddressPart::All,
    })
}

/// `":index" <fieldno: number> [":last"]` (RFC 5260 §6)
pub(super) fn field_index(arguments: &Arguments<'_>) -> Result<Option<FieldIndex>, Diagnostic> {
    let number = arguments.number("index");
    let from_last = arguments.has("last");
    match number {
        None if from_last => {
            Err(Diagnostic::new(arguments.offset_of("last"), "\":last\" requires \":index\"."))
        }
        Some(0) => Err(Diagnostic::new(arguments.offset_of("index"), "\":index\" must be at least 1.")),
        number => Ok(number.map(|number| FieldIndex { number, from_last })),
    }
}
