//! `SearchSnippet/get` (RFC 8621 §5).

use std::collections::HashSet;
use std::ops::Range;

use mail_message::search::visible::{fold, fold_into};
use mailstore::emails::Selection;
use mailstore::emails::query::Filter;
use mailstore::message::EmailId;
use mailstore::search::SearchKey;
use serde::Deserialize;
use serde_json::{Value, json};

use super::email::{Source, parse_filter};
use super::standard::{check_count, kept, object};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::MethodError;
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

struct Snippet {
    email: EmailId,
    subject: Option<String>,
    preview: Option<String>,
}

/// What a filter looks for, folded as the search does.
#[derive(Default)]
struct Terms {
    subject: Vec<String>,
    body: Vec<String>,
}

impl Terms {
    fn add_filter(&mut self, filter: &Filter, is_negated: bool) {
        match filter {
            Filter::All(operands) | Filter::Any(operands) => {
                operands.iter().for_each(|operand| self.add_filter(operand, is_negated))
            }
            Filter::None(operands) => {
                operands.iter().for_each(|operand| self.add_filter(operand, !is_negated))
            }
            Filter::Found(key) if !is_negated => self.add_key(key),
            _ => {}
        }
    }

    fn add_key(&mut self, key: &SearchKey) {
        let term = |text: &String| Some(fold(text)).filter(|folded| !folded.is_empty());
        match key {
            SearchKey::And(keys) => keys.iter().for_each(|key| self.add_key(key)),
            SearchKey::Header { name, value } if name.eq_ignore_ascii_case("subject") => {
                self.subject.extend(term(value))
            }
            SearchKey::Body(text) => self.body.extend(term(&collapsed(text))),
            SearchKey::Text(text) => {
                self.subject.extend(term(text));
                self.body.extend(term(&collapsed(text)));
            }
            _ => {}
        }
    }
}

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let mut request: Request = call.parse(arguments)?;
    check_count(request.email_ids.len())?;
    let mut seen = HashSet::new();
    request.email_ids.retain(|id| seen.insert(call.id(id).to_owned()));
    let mut terms = Terms::default();
    terms.add_filter(&parse_filter(&request.filter, &|_| None)?, false);
    let mut list = Vec::new();
    let mut not_found = Vec::new();
    for batch in request.email_ids.chunks(BATCH_EMAILS) {
        let emails = batch.iter().filter_map(|id| ids::parse_email(call.id(id))).collect();
        let snapshot =
            call.user.snapshot(Selection { emails, has_summaries: true, ..Selection::default() }).await?;
        let mut snippets = Vec::new();
        for id in batch {
            let Some(email) =
                snapshot.emails.iter().find(|email| Some(email.id) == ids::parse_email(call.id(id)))
            else {
                not_found.push(id.clone());
                continue;
            };
            let source = Source::read(
                call.user,
                email,
                if terms.body.is_empty() { 0 } else { SOURCE_BYTES_MAX },
                &call.memory,
            )
            .await?;
            let subject =
                source.subject.and_then(|subject| mark(&subject, &terms.subject, usize::MAX, usize::MAX));
            let text = collapsed(&source.text);
            let preview = mark(&text, &terms.body, CONTEXT_BYTES, PREVIEW_BYTES_MAX);
            snippets.push(Snippet { email: email.id, subject, preview });
        }
        add_previews_of_attachments(call, &terms.body, &mut snippets).await?;
        for Snippet { email, subject, preview } in snippets {
            list.push(kept(
                call,
                json!({ "emailId": ids::email(email), "subject": subject, "preview": preview }),
            )?);
        }
    }
    Ok(object([("list", list.into()), ("notFound", Some(not_found).filter(|ids| !ids.is_empty()).into())]))
}

/// Gives the snippets without a preview one from the attachments, whose text only the storage node has.
async fn add_previews_of_attachments(
    call: &Call<'_>,
    terms: &[String],
    snippets: &mut [Snippet],
) -> Result<(), MethodError> {
    let emails: Vec<_> =
        snippets.iter().filter(|snippet| snippet.preview.is_none()).map(|snippet| snippet.email).collect();
    if terms.is_empty() || emails.is_empty() {
        return Ok(());
    }
    let selection = Selection { emails, excerpt_terms: terms.to_vec(), ..Selection::default() };
    for email in call.user.snapshot(selection).await?.emails {
        if let Some(snippet) = snippets.iter_mut().find(|snippet| snippet.email == email.id) {
            snippet.preview = mark(&collapsed(&email.excerpt), terms, CONTEXT_BYTES, PREVIEW_BYTES_MAX);
        }
    }
    Ok(())
}

/// Returns a text with one space between its words.
fn collapsed(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns each character with its offset, and its range in the folded text.
fn folded_characters(text: &str) -> impl Iterator<Item = (usize, char, Range<usize>)> {
    text.char_indices().scan(String::new(), |folded, (offset, character)| {
        let start = folded.len();
        if character.is_ascii_graphic() {
            folded.push(character);
        } else {
            fold_into(character.encode_utf8(&mut [0; 4]), folded);
        }
        Some((offset, character, start..folded.len()))
    })
}

/// Returns HTML with the matches marked, from some bytes before the first and up to a size; `None` if there is no match.
fn mark(text: &str, terms: &[String], context_bytes: usize, bytes_max: usize) -> Option<String> {
    let folded = fold(text);
    let found = terms.iter().filter_map(|term| folded.find(term)).min()?;
    let (first, ..) = folded_characters(text).find(|(.., range)| range.contains(&found))?;
    let mut start = text.ceil_char_boundary(first.saturating_sub(context_bytes));
    if start > 0 {
        start += text[start..first].find(' ').map_or(0, |space| space + 1);
    }
    let end_of_match = |at: usize| {
        let matching = terms.iter().filter(|term| folded.as_bytes()[at..].starts_with(term.as_bytes()));
        matching.map(|term| at + term.len()).max()
    };
    let mut html = String::new();
    let mut marked_end = 0;
    for (_, character, range) in folded_characters(text).skip_while(|(offset, ..)| *offset < start) {
        let is_open = range.start < marked_end;
        marked_end = range.clone().filter_map(end_of_match).fold(marked_end, usize::max);
        let is_marked = range.start < marked_end;
        let opening = if is_marked && !is_open { OPEN } else { "" };
        let escaped = quick_xml::escape::partial_escape(character.to_string());
        if html.len() + opening.len() + escaped.len() + CLOSE.len() > bytes_max {
            html.push_str(if is_open { CLOSE } else { "" });
            break;
        }
        let closes = is_marked && marked_end <= range.end;
        html.extend([opening, &*escaped, if closes { CLOSE } else { "" }]);
    }
    Some(html)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn matches_are_marked_and_the_rest_is_escaped() {
        let terms = ["grü", "üß"].map(fold);
        let marked = mark("<b> GRÜße & grün", &terms, 50, 255);
        assert_eq!(marked.as_deref(), Some("&lt;b&gt; <mark>GRÜß</mark>e &amp; <mark>grü</mark>n"));
        assert_eq!(mark("nothing", &terms, 50, 255), None);
    }

    #[test]
    fn whole_characters_are_marked_where_search_matches_a_part() {
        let terms = ["cafe", "ish"].map(fold);
        let marked = mark("é ﬁsh Café!", &terms, 50, 255);
        assert_eq!(marked.as_deref(), Some("é <mark>ﬁsh</mark> <mark>Café</mark>!"));
    }

    proptest! {
        #[test]
        fn a_preview_is_short_and_balanced(text in "[aBİé<& ]{0,400}", term in "[abé]{1,3}") {
            let html = mark(&text, &[fold(&term)], CONTEXT_BYTES, PREVIEW_BYTES_MAX).unwrap_or_default();
            prop_assert!(html.len() <= PREVIEW_BYTES_MAX && html.matches(OPEN).count() == html.matches(CLOSE).count());
        }
    }
}
