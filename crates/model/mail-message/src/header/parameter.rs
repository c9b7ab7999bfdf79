//! Parameters of Content-Type and Content-Disposition (RFC 2045 §5.1, RFC 2183), with the
//! continuations of RFC 2231 §3 joined.

use super::field::trim_end;
use super::lexer::{Lexer, is_token};
use crate::limits::PARAMETERS_MAX;

/// A parameter. A value with RFC 2231 §4 encoding keeps it, and its name keeps the `*` that says so,
/// because BODYSTRUCTURE sends parameters undecoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Parameter {
    pub name: Vec<u8>,
    pub value: Vec<u8>,
}

impl Parameter {
    /// Returns the charset and bytes of an RFC 2231 encoded value.
    ///
    /// `extended-initial-value = [charset] "'" [language] "'" extended-other-values` (RFC 2231 §7)
    pub fn decoded(&self) -> (&[u8], Vec<u8>) {
        let mut fields = self.value.splitn(3, |byte| *byte == b'\'');
        match (fields.next(), fields.next(), fields.next()) {
            (Some(charset), Some(_language), Some(value)) => (charset, percent_decode(value)),
            _ => (b"", percent_decode(&self.value)),
        }
    }
}

fn percent_decode(value: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(value.len());
    let mut rest = value;
    while let Some((&byte, behind)) = rest.split_first() {
        if byte == b'%'
            && let Some((digits, after)) = behind.split_at_checked(2)
            && let Ok(digits) = std::str::from_utf8(digits)
            && let Ok(octet) = u8::from_str_radix(digits, 16)
        {
            out.push(octet);
            rest = after;
        } else {
            out.push(byte);
            rest = behind;
        }
    }
    out
}

/// Returns the value of the first parameter with this name.
pub(crate) fn parameter<'p>(parameters: &'p [Parameter], name: &str) -> Option<&'p [u8]> {
    parameters.iter().find(|p| p.name.eq_ignore_ascii_case(name.as_bytes())).map(|p| p.value.as_slice())
}

/// Parses `*(";" parameter)` to the end of the field body, up to [`PARAMETERS_MAX`] parameters.
///
/// Junk is skipped, and missing or doubled semicolons are tolerated, because a missed boundary loses all parts of a
/// message.
pub(crate) fn parse_parameters(lexer: &mut Lexer<'_>) -> Vec<Parameter> {
    let mut plain = Vec::new();
    let mut sections = Vec::new();
    while plain.len() + sections.len() < PARAMETERS_MAX
        && let Some(found) = next_parameter(lexer)
    {
        match Section::of(&found) {
            Some(section) => sections.push(section),
            None => plain.push(found),
        }
    }
    join_sections(sections, &mut plain);
    plain
}

/// `parameter = attribute "=" value` (RFC 2045 §5.1)
fn next_parameter(lexer: &mut Lexer<'_>) -> Option<Parameter> {
    let mut is_after_semicolon = false;
    loop {
        lexer.skip_cfws().ok()?;
        if lexer.is_at_end() {
            return None;
        }
        if lexer.eat(b';') {
            is_after_semicolon = true;
            continue;
        }
        let name = lexer.run(is_token);
        lexer.skip_cfws().ok()?;
        // Directly after a semicolon, a value without a name still counts as a parameter.
        if (is_after_semicolon || !name.is_empty()) && lexer.eat(b'=') {
            let value = value(name, lexer)?;
            let name = name.to_vec();
            return Some(Parameter { name, value });
        }
        if name.is_empty() {
            lexer.bump();
        }
        is_after_semicolon = false;
    }
}

/// `value = token / quoted-string` (RFC 2045 §5.1), also accepting values that should have been quoted.
fn value(name: &[u8], lexer: &mut Lexer<'_>) -> Option<Vec<u8>> {
    lexer.skip_cfws().ok()?;
    if lexer.peek() == Some(b'"') {
        let mut behind_quote = lexer.clone();
        behind_quote.bump();
        let mut quoted = Vec::new();
        if lexer.quoted_string(&mut quoted).is_ok() {
            return Some(quoted);
        }
        // Skip an unclosed quote, or it would swallow the rest of the field.
        *lexer = behind_quote;
    }
    let mut value = Vec::new();
    let len = bare_len(name, lexer.rest());
    value.extend(lexer.take(len).iter().filter(|byte| !matches!(byte, b'\r' | b'\n')));
    Some(value)
}

/// Returns the length of an unquoted value.
///
/// RFC 2045 §5.1 requires quotes around `=`, `/`, `?` and others. Without them, the value extends to the next semicolon
/// or white space; a file name may span several words.
fn bare_len(name: &[u8], text: &[u8]) -> usize {
    let is_named = |names: &[&str]| names.iter().any(|n| name.eq_ignore_ascii_case(n.as_bytes()));
    let end = memchr::memchr(b';', text).unwrap_or(text.len());
    let text = text.get(..end).unwrap_or(text);
    let word = until(text, is_space);
    let meant = if is_named(&["charset"]) {
        // Charset names contain only token characters.
        match until(word, |byte| !is_token(byte)) {
            [] => word,
            token => token,
        }
    } else if is_named(&["name", "filename"]) {
        words_of_name(text, word.len())
    } else {
        word
    };
    without_comment(text, meant)
}

/// Returns the words before the start of the next parameter.
fn words_of_name(text: &[u8], first_len: usize) -> &[u8] {
    let behind = text.get(first_len..).unwrap_or_default();
    let next = memchr::memchr(b'=', behind).and_then(|equals| {
        let before = trim_end(behind.get(..equals)?);
        before.iter().rposition(|byte| is_space(*byte))
    });
    let end = next.map_or(text.len(), |next| first_len + next);
    trim_end(text.get(..end).unwrap_or(text))
}

/// Returns the length of `meant`, a prefix of `text`, without a trailing comment. Parentheses followed by more text are
/// not a comment: `report(1).pdf`.
fn without_comment(text: &[u8], meant: &[u8]) -> usize {
    let comment = memchr::memchr(b'(', meant).filter(|open| {
        let close = memchr::memchr(b')', text.get(*open..).unwrap_or_default());
        close.is_some_and(|close| open + close + 1 >= meant.len())
    });
    comment.map_or(meant.len(), |open| trim_end(meant.get(..open).unwrap_or_default()).len())
}

fn until(text: &[u8], is_end: impl Fn(u8) -> bool) -> &[u8] {
    let len = text.iter().take_while(|byte| !is_end(**byte)).count();
    text.get(..len).unwrap_or(text)
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\r' | b'\n')
}

/// One section of a continued or encoded parameter: `name*3`, `name*3*`, or `name*`, which is the only
/// section of its parameter (RFC 2231 §3, §4).
struct Section {
    base: Vec<u8>,
    number: usize,
    is_extended: bool,
    value: Vec<u8>,
}

impl Section {
    fn of(parameter: &Parameter) -> Option<Self> {
        const DIGITS_MAX: usize = 4;
        let star = parameter.name.iter().position(|byte| *byte == b'*')?;
        let base = parameter.name.get(..star)?;
        let rest = parameter.name.get(star + 1..)?;
        let (digits, is_extended) = match rest.strip_suffix(b"*") {
            Some(digits) => (digits, true),
            None => (rest, rest.is_empty()),
        };
        let plain = digits.len() <= DIGITS_MAX && digits.iter().all(u8::is_ascii_digit);
        let number =
            plain.then(|| digits.iter().fold(0, |sum, digit| sum * 10 + usize::from(digit - b'0')))?;
        Some(Self { base: base.to_vec(), number, is_extended, value: parameter.value.clone() })
    }

    /// Turns the section back into the parameter that it came from.
    fn apart(self) -> Parameter {
        let star = if self.is_extended { "*" } else { "" };
        let name = [self.base.as_slice(), format!("*{}{star}", self.number).as_bytes()].concat();
        Parameter { name, value: self.value }
    }
}

/// Joins sections into parameters. If a section is missing or duplicated, they are emitted unjoined: that loses
/// nothing, and RFC 2231 §3 does not specify the case.
fn join_sections(mut sections: Vec<Section>, out: &mut Vec<Parameter>) {
    sections.sort_by_cached_key(|section| (section.base.to_ascii_lowercase(), section.number));
    let mut joined = Vec::new();
    let mut rest = sections.into_iter().peekable();
    while let Some(first) = rest.next() {
        let mut group = vec![first];
        while let Some(next) = rest
            .next_if(|next| group.first().is_some_and(|first| first.base.eq_ignore_ascii_case(&next.base)))
        {
            group.push(next);
        }
        if group.iter().enumerate().all(|(at, section)| at == section.number) {
            joined.extend(join(group));
        } else {
            out.extend(group.into_iter().map(Section::apart));
        }
    }
    out.extend(joined);
}

/// Joins sections 0..n. If one is percent-encoded, all become so (RFC 2231 §4.1 lets them mix).
fn join(group: Vec<Section>) -> Option<Parameter> {
    let extended = group.iter().any(|section| section.is_extended);
    let first = group.first()?;
    let mut name = first.base.clone();
    let mut value = Vec::new();
    if extended {
        name.push(b'*');
        // Charset and language come from section 0; if it is not encoded, both are empty.
        if !first.is_extended {
            value.extend_from_slice(b"''");
        }
    }
    for section in group {
        if extended && !section.is_extended {
            percent_encode(&section.value, &mut value);
        } else {
            value.extend(section.value);
        }
    }
    Some(Parameter { name, value })
}

/// Escapes `%`, which an RFC 2231 §4 decoder would otherwise interpret.
fn percent_encode(value: &[u8], out: &mut Vec<u8>) {
    for &byte in value {
        if byte == b'%' {
            out.extend_from_slice(b"%25");
        } else {
            out.push(byte);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(body: &str, expected: &[(&str, &str)]) {
        let found = parse_parameters(&mut Lexer::new(body.as_bytes()));
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let found: Vec<(String, String)> = found.iter().map(|p| (text(&p.name), text(&p.value))).collect();
        let found: Vec<(&str, &str)> = found.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
        assert_eq!(found, expected, "{body}");
    }

    #[test]
    fn plain_parameters() {
        check("; a=b; c=\"d; e\" (comment); f=", &[("a", "b"), ("c", "d; e"), ("f", "")]);
        check("; junk; a=b; ???; c=d;", &[("a", "b"), ("c", "d")]);
    }

    /// RFC 2045 §5.1 requires quotes around all of these.
    #[test]
    fn unquoted_values_are_parsed_whole() {
        for value in ["=_mf00", "----=_Part_0_1.2", "a:b", "a/b?c", "<x>", "@x", "[x]", "a(x)b", "a,b"] {
            check(&format!("; boundary={value}; c=d"), &[("boundary", value), ("c", "d")]);
            check(&format!("; boundary={value} (x)"), &[("boundary", value)]);
        }
        check("; boundary=a(x)", &[("boundary", "a")]);
        check("; boundary=a(x y); c=d", &[("boundary", "a"), ("c", "d")]);
        check("; boundary=a(x; c=d", &[("boundary", "a(x"), ("c", "d")]);
        check("; boundary=\"=_b; c=d", &[("boundary", "=_b"), ("c", "d")]);
        check("; type=text/html start=<a@b>", &[("type", "text/html"), ("start", "<a@b>")]);
    }

    #[test]
    fn unquoted_file_names_keep_all_words() {
        for name in ["a/b.pdf", "report(1).pdf", "my report (1) new.pdf", "a=b.txt", "=?utf-8?Q?a?="] {
            check(&format!("; name={name}; x=y"), &[("name", name), ("x", "y")]);
            check(&format!("; filename={name} size=1"), &[("filename", name), ("size", "1")]);
        }
        check("; name=my\r\n report.pdf (x)", &[("name", "my report.pdf")]);
    }

    #[test]
    fn charset_ends_at_first_invalid_character() {
        for odd in ["utf-8,", "utf-8/", "utf-8 junk", "utf-8(x)", "\"utf-8", "\"utf-8\"junk"] {
            check(&format!("; charset={odd}; x=y"), &[("charset", "utf-8"), ("x", "y")]);
        }
    }

    #[test]
    fn missing_or_extra_semicolons_are_tolerated() {
        for body in ["; a=b c=d", ";; a=b;;c=d; ;", "; a=\"b\"c=d", "; a=b\r\n\tc=d;", " a=b ;c=d"] {
            check(body, &[("a", "b"), ("c", "d")]);
        }
    }

    #[test]
    fn continuations_are_joined() {
        check("; f*1=b; f*0=a", &[("f", "ab")]);
        check("; f*0*=utf-8''a%20; f*1=\"b c\"; x=y", &[("x", "y"), ("f*", "utf-8''a%20b c")]);
        check("; f*=utf-8''x", &[("f*", "utf-8''x")]);
    }

    #[test]
    fn incomplete_continuations_stay_apart() {
        check("; f*0=a; f*2*=c; g*0=d", &[("f*0", "a"), ("f*2*", "c"), ("g", "d")]);
        check("; f*=a; f*0=b", &[("f*0*", "a"), ("f*0", "b")]);
    }

    #[test]
    fn parameters_are_capped() {
        let many = "; a*1=b".repeat(50_000);
        assert_eq!(parse_parameters(&mut Lexer::new(many.as_bytes())).len(), PARAMETERS_MAX);
        let junk = ";;;(".repeat(50_000);
        assert!(parse_parameters(&mut Lexer::new(junk.as_bytes())).is_empty());
    }
}
