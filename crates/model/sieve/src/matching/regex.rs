//! `:regex`: POSIX extended regular expressions, plus the PCRE features that need no backtracking.
//!
//! Existing scripts use both. Matching takes linear time; features that would prevent this are rejected with a
//! diagnostic. `docs/operate/sieve.md` describes the dialect.

use regex_automata::Input;
use regex_automata::meta::{BuildError, Regex};
use regex_automata::util::syntax;

use super::{CAPTURES_MAX, Captures, Comparator};

/// Maximum nesting depth of groups.
const NESTING_MAX: u32 = 50;

const TOO_LARGE: &str = "The regular expressions in this script are too large in total.";

/// Compiles an expression, deducting its memory from `bytes_left`. The error is a user-facing message.
pub(super) fn compile(key: &[u8], comparator: Comparator, bytes_left: &mut usize) -> Result<Regex, String> {
    let key = std::str::from_utf8(key).map_err(|_| "A regular expression must be valid UTF-8.".to_owned())?;
    let expression = translated(key)?;
    // The other engines are faster on long texts, but their memory use grows at run time.
    let engine = Regex::config()
        .utf8_empty(false)
        .nfa_size_limit(Some(*bytes_left))
        .backtrack(false)
        .dfa(false)
        .hybrid(false)
        .onepass(false);
    let syntax = syntax::Config::new()
        .utf8(false)
        // POSIX without REG_NEWLINE: a line end is an ordinary character.
        .dot_matches_new_line(true)
        .case_insensitive(matches!(comparator, Comparator::Ascii | Comparator::Unicode))
        .nest_limit(NESTING_MAX);
    let built = Regex::builder().configure(engine).syntax(syntax).build(&expression);
    let regex = built.map_err(|error| reason(&error))?;
    // Matching tracks every group's position per state, which costs about the same again for each group.
    let bytes = regex.memory_usage().saturating_mul(1 + regex.captures_len());
    *bytes_left = bytes_left.checked_sub(bytes).ok_or(TOO_LARGE)?;
    Ok(regex)
}

fn reason(error: &BuildError) -> String {
    if error.size_limit().is_some() {
        return TOO_LARGE.to_owned();
    }
    let text = error.syntax_error().map(ToString::to_string).unwrap_or_else(|| error.to_string());
    // The last line is the error; the preceding lines show its position.
    let reason = text.lines().last().unwrap_or_default();
    let reason = reason.trim_start_matches("error: ");
    format!("Invalid regular expression: {reason}.")
}

/// Returns whether the expression matches, filling `captures` with the groups if so.
pub(super) fn matches(regex: &Regex, value: &[u8], captures: Option<&mut Captures>) -> bool {
    // The expression's own pool would keep a cache for each of several threads, beyond what a cached script is charged.
    let mut cache = regex.create_cache();
    let input = Input::new(value);
    let Some(captures) = captures else {
        return regex.is_match_with(&mut cache, &input);
    };
    let mut found = regex.create_captures();
    regex.search_captures_with(&mut cache, &input, &mut found);
    if found.is_match() {
        let groups = found.iter().take(CAPTURES_MAX);
        let texts = groups.map(|group| group.and_then(|group| value.get(group.range())));
        *captures = texts.map(|text| text.unwrap_or_default().to_vec()).collect();
    }
    found.is_match()
}

/// Returns the cost factor per byte of a value. Each byte is checked in every active NFA state, so the cost grows with
/// the expression's size.
pub(super) fn cost_factor(regex: &Regex) -> usize {
    16 + regex.memory_usage() / 256
}

/// Translates the expression into the syntax of the `regex` crate.
fn translated(key: &str) -> Result<String, String> {
    let mut out = String::with_capacity(key.len() + 8);
    let mut rest = key;
    while let Some(character) = rest.chars().next() {
        rest = match character {
            '\\' => escape(rest, &mut out)?,
            '[' => match word_boundary(rest, &mut out) {
                Some(behind) => behind,
                None => bracket(rest, &mut out)?,
            },
            '(' => group(rest, &mut out)?,
            '{' if !is_count(rest) => push(rest, "\\{", &mut out),
            '{' if rest.starts_with("{,") => push(rest, "{0", &mut out),
            '*' | '+' | '?' | '}' if rest.get(1..).is_some_and(|behind| behind.starts_with('+')) => {
                return Err(
                    "Possessive quantifiers such as \"*+\" are not supported in regular expressions.".into(),
                );
            }
            _ => push(rest, character.encode_utf8(&mut [0; 4]), &mut out),
        };
    }
    Ok(out)
}

/// Appends the translation of the first character and returns the rest.
fn push<'k>(rest: &'k str, text: &str, out: &mut String) -> &'k str {
    out.push_str(text);
    let mut characters = rest.chars();
    characters.next();
    characters.as_str()
}

fn escape<'k>(rest: &'k str, out: &mut String) -> Result<&'k str, String> {
    let Some(escaped) = rest.chars().nth(1) else {
        return Err("A regular expression cannot end with a backslash.".into());
    };
    let (text, behind) = rest.split_at(1 + escaped.len_utf8());
    match escaped {
        '1'..='9' | 'k' => {
            return Err(format!(
                "Backreferences such as \"{text}\" are not supported in regular expressions."
            ));
        }
        // The braces of `\p{Greek}` and `\x{44f}` are part of the escape.
        'p' | 'P' | 'x' | 'u' if behind.starts_with('{') => {
            let end = rest.find('}').map_or(rest.len(), |end| end + 1);
            let (text, behind) = rest.split_at(end);
            out.push_str(text);
            return Ok(behind);
        }
        'Z' => out.push_str("\\z"),
        'h' => out.push_str("[ \\t]"),
        // The `regex` crate rejects escaped non-ASCII characters.
        escaped if !escaped.is_ascii() => out.push(escaped),
        _ => out.push_str(text),
    }
    Ok(behind)
}

/// Returns whether `{` starts a repetition count; otherwise it is a literal.
fn is_count(rest: &str) -> bool {
    let inside = rest.get(1..).and_then(|behind| behind.split_once('}'));
    inside.is_some_and(|(inside, _)| {
        inside.contains(|c: char| c.is_ascii_digit())
            && inside.chars().all(|c| c.is_ascii_digit() || c == ',')
    })
}

fn group<'k>(rest: &'k str, out: &mut String) -> Result<&'k str, String> {
    let refused = [
        ("(?=", "Lookahead"),
        ("(?!", "Lookahead"),
        ("(?<=", "Lookbehind"),
        ("(?<!", "Lookbehind"),
        ("(?>", "An atomic group"),
        ("(?(", "A conditional"),
        ("(?R", "Recursion"),
    ];
    match refused.iter().find(|(start, _)| rest.starts_with(start)) {
        Some((start, what)) => Err(format!("{what} (\"{start}\") is not supported in regular expressions.")),
        None => Ok(push(rest, "(", out)),
    }
}

/// Translates BSD's `[[:<:]]` or `[[:>:]]` at the start of `rest`, and returns what follows it.
fn word_boundary<'k>(rest: &'k str, out: &mut String) -> Option<&'k str> {
    let boundaries = [("[[:<:]]", "\\<"), ("[[:>:]]", "\\>")];
    let (behind, boundary) =
        boundaries.iter().find_map(|(written, boundary)| Some((rest.strip_prefix(written)?, boundary)))?;
    out.push_str(boundary);
    Some(behind)
}

/// Translates a bracket expression (POSIX.1 §9.3.5), in which the `regex` crate gives more characters a meaning.
fn bracket<'k>(rest: &'k str, out: &mut String) -> Result<&'k str, String> {
    let mut rest = push(rest, "[", out);
    if rest.starts_with('^') {
        rest = push(rest, "^", out);
    }
    if let Some(first @ (']' | '-')) = rest.chars().next() {
        rest = member(rest, first, out);
    }
    while let Some(character) = rest.chars().next() {
        rest = match character {
            ']' => return Ok(push(rest, "]", out)),
            '\\' if is_bracket_escape(rest, out) => {
                let is_class = rest.chars().nth(1).is_some_and(|escaped| "dDwWsS".contains(escaped));
                match escape(rest, out)? {
                    // A class cannot start a range.
                    behind if is_class && behind.starts_with('-') => member(behind, '-', out),
                    behind => behind,
                }
            }
            '[' if rest.starts_with("[:") => {
                let end = rest.find(":]").map(|end| end + 2);
                let (class, behind) = rest.split_at(end.unwrap_or(rest.len()));
                out.push_str(class);
                behind
            }
            '[' if rest.starts_with("[=") || rest.starts_with("[.") => collating_element(rest, out)?,
            // A range that ends with a hyphen; two of them would be a set difference.
            '-' if rest.starts_with("--") => member(push(rest, "-", out), '-', out),
            '-' => push(rest, "-", out),
            _ => member(rest, character, out),
        };
    }
    Err("Unclosed \"[\" in regular expression.".into())
}

/// Appends the first character as a literal member of a bracket expression, and returns the rest.
fn member<'k>(rest: &'k str, character: char, out: &mut String) -> &'k str {
    if "[]\\-^&~".contains(character) {
        out.push('\\');
    }
    push(rest, character.encode_utf8(&mut [0; 4]), out)
}

/// Returns whether a backslash in brackets begins one of PCRE's escapes. Otherwise it is a literal, as in POSIX.
fn is_bracket_escape(rest: &str, before: &str) -> bool {
    let mut following = rest.chars().skip(1);
    match following.next() {
        // `[^\]]` is PCRE and `[^\]` is POSIX: the bracket is escaped only if another one closes the expression.
        Some(']') => {
            while let Some(character) = following.next() {
                match character {
                    '\\' => {
                        following.next();
                    }
                    '[' => return false,
                    ']' => return true,
                    _ => {}
                }
            }
            false
        }
        Some(escaped) => {
            // Read as POSIX, `[\(-\)]` would be a range up to the backslash, with all digits and capitals in it.
            let ends_range = before.ends_with('-') && !before.ends_with("\\-");
            let is_in_range = ends_range || following.next() == Some('-');
            "\\[-dDwWsShtrnfvxupP".contains(escaped) || (is_in_range && escaped.is_ascii_punctuation())
        }
        None => false,
    }
}

/// Translates `[.c.]` or `[=c=]`, each of which is one character in the POSIX locale.
fn collating_element<'k>(rest: &'k str, out: &mut String) -> Result<&'k str, String> {
    let (opening, inside) = rest.split_at("[.".len());
    let closing = if opening == "[." { ".]" } else { "=]" };
    let behind = inside.chars().next().map(|character| member(inside, character, out));
    behind
        .and_then(|behind| behind.strip_prefix(closing))
        .ok_or_else(|| format!("Exactly one character is required between \"{opening}\" and \"{closing}\"."))
}
