//! `SearchSnippet/get` (RFC 8621 §5).

use std::ops::Range;

use mailstore::emails::Selection;
use mailstore::emails::query::Filter;
use mailstore::search::SearchKey;
use serde::Deserialize;
use serde_json::{Value, json};

use super::email::{Source, parse_filter};
use super::standard::{check_count, kept, object};
use crate::call::{Arguments, Call, MethodResult};
use crate::ids;

const BATCH_EMAILS: usize = 100;
/// How much of a message is looked at.
const SOURCE_BYTES_MAX: u32 = 1024 * 1024;
const PREVIEW_BYTES_MAX: usize = 255;
/// How much text precedes the first match.
const CONTEXT_BYTES: usize = 50;
const OPEN: &str = "<mark>";
const CLOSE: &str = "</mark>";

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Request {
    #[serde(default)]
    filter: Value,
    email_ids: Vec<String>,
}

/// What a filter looks for, in lower case.
#[derive(Default)]
struct Terms {
    subject: Vec<String>,
    body: Vec<String>,
}

impl Terms {
    fn add_filter(&mut self, filter: &Filter, is_negated: bool) {
        match filter {
            Filter::All(operands) | Filter::Any(operands) => operands
                .iter()
                .for_each(|operand| self.add_filter(operand, is_negated)),
            Filter::None(operands) => operands
                .iter()
                .for_each(|operand| self.add_filter(operand, !is_negated)),
            Filter::Found(key) if !is_negated => self.add_key(key),
            _ => {}
        }
    }

    fn add_key(&mut self, key: &SearchKey) {
        let term = |text: &String| (!text.is_empty()).then(|| folded(text));
        match key {
            SearchKey::And(keys) => keys.iter().for_each(|key| self.add_key(key)),
            SearchKey::Header { name, value } if name.eq_ignore_ascii_case("subject") => {
                self.subject.extend(term(value))
            }
            SearchKey::Body(text) => self.body.extend(term(text)),
            SearchKey::Text(text) => {
                self.subject.extend(term(text));
                self.body.extend(term(text));
            }
            _ => {}
        }
    }
}

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Request = call.parse(arguments)?;
    check_count(request.email_ids.len())?;
    let mut terms = Terms::default();
    terms.add_filter(
        &parse_filter(&request.filter, &|id| call.id(id).to_owned())?,
        false,
    );
    let (mut list, mut not_found) = (Vec::new(), Vec::new());
    for batch in request.email_ids.chunks(BATCH_EMAILS) {
        let emails = batch
            .iter()
            .filter_map(|id| ids::parse_email(call.id(id)))
            .collect();
        let snapshot = call
            .user
            .snapshot(Selection {
                emails,
                has_summaries: true,
                ..Selection::default()
            })
            .await?;
        for id in batch {
            let Some(email) = snapshot
                .emails
                .iter()
                .find(|email| Some(email.id) == ids::parse_email(call.id(id)))
            else {
                not_found.push(id.clone());
                continue;
            };
            let source = Source::read(
                call.user,
                email,
                if terms.body.is_empty() {
                    0
                } else {
                    SOURCE_BYTES_MAX
                },
                &call.memory,
            )
            .await?;
            let subject = source
                .subject
                .and_then(|subject| mark(&subject, &terms.subject, (usize::MAX, usize::MAX)));
            let text = Vec::from_iter(source.text.split_whitespace()).join(" ");
            let preview = mark(&text, &terms.body, (CONTEXT_BYTES, PREVIEW_BYTES_MAX));
            list.push(kept(
                call,
                json!({ "emailId": ids::email(email.id), "subject": subject, "preview": preview }),
            )?);
        }
    }
    Ok(object([
        ("list", list.into()),
        ("notFound", Some(not_found).filter(|ids| !ids.is_empty()).into()),
    ]))
}

/// Returns a text in lower case, as far as that keeps each character's length.
fn folded(text: &str) -> String {
    let fold = |character: char| {
        character
            .to_lowercase()
            .next()
            .filter(|lower| lower.len_utf8() == character.len_utf8())
            .unwrap_or(character)
    };
    text.chars().map(fold).collect()
}

/// Returns HTML with the matches marked, from some bytes before the first and up to a size; `None` if there is no match.
fn mark(text: &str, terms: &[String], (context_bytes, bytes_max): (usize, usize)) -> Option<String> {
    let lower = folded(text);
    let first = terms.iter().filter_map(|term| lower.find(term)).min()?;
    let mut start = text.ceil_char_boundary(first.saturating_sub(context_bytes));
    if start > 0 {
        start += text[start..first].find(' ').map_or(0, |space| space + 1);
    }
    let (mut html, mut marked): (String, Range<usize>) = Default::default();
    for (at, character) in text[start..]
        .char_indices()
        .map(|(offset, character)| (start + offset, character))
    {
        let longest = terms
            .iter()
            .filter(|term| lower[at..].starts_with(*term))
            .map(String::len)
            .max();
        let opens = longest.is_some() && !marked.contains(&at);
        let escaped = match character {
            '&' => "&amp;".to_owned(),
            '<' => "&lt;".to_owned(),
            '>' => "&gt;".to_owned(),
            other => other.to_string(),
        };
        if html.len() + usize::from(opens) * OPEN.len() + escaped.len() + CLOSE.len() > bytes_max {
            html.push_str(if marked.contains(&at) { CLOSE } else { "" });
            break;
        }
        marked = longest.map_or(marked.clone(), |length| at..marked.end.max(at + length));
        let closes = marked.end == at + character.len_utf8();
        html.extend([
            if opens { OPEN } else { "" },
            &escaped,
            if closes { CLOSE } else { "" },
        ]);
    }
    Some(html)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn matches_are_marked_and_the_rest_is_escaped() {
        let terms = ["grü".to_owned(), "üß".to_owned()];
        let marked = mark("<b> GRÜße & grün", &terms, (50, 255));
        assert_eq!(
            marked.as_deref(),
            Some("&lt;b&gt; <mark>GRÜß</mark>e &amp; <mark>grü</mark>n")
        );
        assert_eq!(mark("nothing", &terms, (50, 255)), None);
    }

    proptest! {
        #[test]
        fn a_preview_is_short_and_balanced(text in "[aBİé<& ]{0,400}", term in "[abé]{1,3}") {
            let html = mark(&text, &[term], (CONTEXT_BYTES, PREVIEW_BYTES_MAX)).unwrap_or_default();
            prop_assert!(html.len() <= PREVIEW_BYTES_MAX && html.matches(OPEN).count() == html.matches(CLOSE).count());
        }
    }
}
