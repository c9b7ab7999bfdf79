//! `Email/query` and `Email/queryChanges` (RFC 8621 §4.4, §4.5).

use mailstore::MailboxId;
use mailstore::emails::State;
use mailstore::emails::query::{
    Comparator, EmailPage, EmailQuery, Filter, KeywordScope, KeywordTest, SortProperty, Window,
};
use mailstore::message::EmailId;
use mailstore::pasted::is_invisible;
use mailstore::search::SearchKey;
use serde_json::Value;

use crate::call::{Arguments, Call, MethodResult};
use crate::error::MethodError;
use crate::limits::{CONDITIONS_MAX, OBJECTS_MAX, SEARCHES_MAX};
use crate::methods::standard::{
    self, CANNOT_CALCULATE, FilterBuilder, Operator, Query, QueryChanges, build_filter, check_count,
    check_sort, kept, operand, take, unsupported_filter,
};
use crate::{dates, ids};

pub(crate) const SORTS: [&str; 9] = [
    "receivedAt",
    "size",
    "from",
    "to",
    "subject",
    "sentAt",
    "hasKeyword",
    "allInThreadHaveKeyword",
    "someInThreadHaveKeyword",
];
/// Maximum size of the text of one condition.
const TEXT_BYTES_MAX: usize = 1_000;
/// No mailbox has this ID.
const NO_MAILBOX: MailboxId = MailboxId(0);

pub(in crate::methods) async fn query(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    let collapses_threads = take(&mut arguments, "collapseThreads")?;
    let request: Query = call.parse(arguments)?;
    let query = parse_query(call, &request.filter, &request.sort, collapses_threads)?;
    let missing = || MethodError::bare("anchorNotFound");
    let anchor =
        request.anchor.as_ref().map(|id| ids::parse_email(call.id(id)).ok_or_else(missing)).transpose()?;
    let window = Window {
        anchor,
        position: if anchor.is_some() { request.anchor_offset } else { request.position },
        limit: request.limit,
    };
    let page = run(call, &query, window).await?;
    let position = page.position.ok_or_else(missing)?;
    let found = page.ids.into_iter().map(ids::email).collect();
    let mut response = request.respond(&ids::state(page.state), position, page.total, found);
    response["collapseThreads"] = collapses_threads.into();
    kept(call, response)
}

pub(in crate::methods) async fn query_changes(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    let collapses_threads = take(&mut arguments, "collapseThreads")?;
    let request: QueryChanges = call.parse(arguments)?;
    let query = &parse_query(call, &request.filter, &request.sort, collapses_threads)?;
    let since = ids::parse_state(&request.since_query_state).ok_or(CANNOT_CALCULATE)?;
    let emails = &call.user.service.parts.emails;
    let changes = call
        .user
        .call("query_changes", |caller| async move { emails.query_changes(&caller, query, since).await });
    let changes = changes.await?.ok_or(CANNOT_CALCULATE)?;
    let removed = changes.removed.into_iter().map(ids::email).collect();
    let added = changes.added.into_iter().map(|(index, id)| (index, ids::email(id))).collect();
    let mut response = request.respond(&ids::state(changes.state), changes.total, removed, added)?;
    response["collapseThreads"] = collapses_threads.into();
    kept(call, response)
}

/// Returns all Emails, or one of each thread, if one /get may have so many; and the Email state of that list.
pub(in crate::methods) async fn all(
    call: &mut Call<'_>,
    collapses_threads: bool,
) -> Result<(Vec<EmailId>, State), MethodError> {
    let window = Window { limit: Some(OBJECTS_MAX as u64 + 1), ..Window::default() };
    let query = parse_query(call, &Value::Null, &[], collapses_threads)?;
    let found = run(call, &query, window).await?;
    check_count(found.ids.len()).map(|()| (found.ids, found.state))
}

async fn run(call: &mut Call<'_>, query: &EmailQuery, window: Window) -> Result<EmailPage, MethodError> {
    let emails = &call.user.service.parts.emails;
    Ok(call
        .user
        .call("query_emails", |caller| async move { emails.query_emails(&caller, query, window).await })
        .await?)
}

fn parse_query(
    call: &Call<'_>,
    filter: &Value,
    sort: &[standard::Comparator],
    collapses_threads: bool,
) -> Result<EmailQuery, MethodError> {
    check_sort(sort, &SORTS)?;
    let sort = sort.iter().map(|comparator| {
        let test = |scope| {
            keyword_test(comparator.keyword.as_deref().unwrap_or_default(), scope).map(SortProperty::Keyword)
        };
        let property = match comparator.property.as_str() {
            "size" => SortProperty::Size,
            "from" => SortProperty::From,
            "to" => SortProperty::To,
            "subject" => SortProperty::Subject,
            "sentAt" => SortProperty::Sent,
            "hasKeyword" => test(KeywordScope::Email)?,
            "allInThreadHaveKeyword" => test(KeywordScope::AllInThread)?,
            "someInThreadHaveKeyword" => test(KeywordScope::SomeInThread)?,
            _ => SortProperty::Received,
        };
        let is_descending = comparator.is_descending();
        Ok(Comparator { property, is_descending })
    });
    Ok(EmailQuery {
        filter: parse_filter(filter, &|id| call.user.mailbox_ids().parse(call.id(id)))?,
        sort: sort.collect::<Result<_, MethodError>>()?,
        collapses_threads,
    })
}

/// Parses a filter, given a function that resolves the IDs of mailboxes.
pub(in crate::methods) fn parse_filter(
    filter: &Value,
    resolve: &dyn Fn(&str) -> Option<MailboxId>,
) -> Result<Filter, MethodError> {
    build_filter(filter, &mut Builder { resolve, searches: 0 })
}

fn keyword_test(text: &str, scope: KeywordScope) -> Result<KeywordTest, MethodError> {
    let keyword =
        super::keyword(text).ok_or_else(|| MethodError::arguments("a keyword is missing or invalid"))?;
    Ok(KeywordTest { keyword, scope })
}

struct Builder<'a> {
    resolve: &'a dyn Fn(&str) -> Option<MailboxId>,
    searches: usize,
}

impl Builder<'_> {
    fn mailbox(&self, id: &str) -> MailboxId {
        (self.resolve)(id).unwrap_or(NO_MAILBOX)
    }

    /// Returns the condition that each word and quoted phrase of a text is found.
    fn search(&mut self, text: &str, key: impl Fn(String) -> SearchKey) -> Result<Filter, MethodError> {
        let mut keys: Vec<_> = terms(text).into_iter().map(&key).collect();
        // An empty text still asks for the field.
        if keys.is_empty() {
            keys.push(key(String::new()));
        }
        self.searches += keys.len();
        if text.len() <= TEXT_BYTES_MAX && self.searches <= SEARCHES_MAX {
            Ok(Filter::Found(SearchKey::And(keys)))
        } else {
            Err(unsupported_filter("the filter has too much text"))
        }
    }

    fn in_field(&mut self, name: &str, text: &str) -> Result<Filter, MethodError> {
        self.search(text, |value| SearchKey::Header { name: name.to_owned(), value })
    }
}

impl FilterBuilder for Builder<'_> {
    type Filter = Filter;

    fn condition(&mut self, property: &str, value: &Value) -> Result<Filter, MethodError> {
        let text = || operand::<String>(property, value);
        let not = |filter| Filter::None(vec![filter]);
        let keyword = |scope| keyword_test(&text()?, scope).map(Filter::Keyword);
        let before = || {
            let date = dates::parse(&text()?)
                .ok_or_else(|| MethodError::arguments(format!("{property} is not a date")))?;
            Ok::<_, MethodError>(Filter::ReceivedBefore(date.unix_seconds))
        };
        Ok(match property {
            // Clients send null for the conditions that they do not use.
            _ if value.is_null() => Filter::All(Vec::new()),
            "inMailbox" => Filter::InMailbox(self.mailbox(&text()?)),
            "inMailboxOtherThan" => {
                let ids =
                    Some(operand::<Vec<String>>(property, value)?).filter(|ids| ids.len() <= CONDITIONS_MAX);
                Filter::InOtherMailbox(
                    ids.ok_or_else(|| unsupported_filter("the filter is too large"))?
                        .iter()
                        .map(|id| self.mailbox(id))
                        .collect(),
                )
            }
            "before" => before()?,
            "after" => not(before()?),
            "maxSize" => Filter::SmallerThan(operand(property, value)?),
            "minSize" => not(Filter::SmallerThan(operand(property, value)?)),
            "hasKeyword" => keyword(KeywordScope::Email)?,
            "notKeyword" => not(keyword(KeywordScope::Email)?),
            "allInThreadHaveKeyword" => keyword(KeywordScope::AllInThread)?,
            "someInThreadHaveKeyword" => keyword(KeywordScope::SomeInThread)?,
            "noneInThreadHaveKeyword" => not(keyword(KeywordScope::SomeInThread)?),
            "hasAttachment" if operand(property, value)? => Filter::HasAttachment,
            "hasAttachment" => not(Filter::HasAttachment),
            "text" => self.search(&text()?, SearchKey::Text)?,
            "body" => self.search(&text()?, SearchKey::Body)?,
            "from" | "to" | "cc" | "bcc" | "subject" => self.in_field(property, &text()?)?,
            "header" => match &operand::<Vec<String>>(property, value)?[..] {
                [name] if super::headers::is_field_name(name) => self.in_field(name, "")?,
                [name, text] if super::headers::is_field_name(name) => self.in_field(name, text)?,
                _ => {
                    return Err(MethodError::arguments(
                        "header has the name of a field, and may have a text",
                    ));
                }
            },
            _ => {
                return Err(unsupported_filter(format!("Emails have no condition {property:.100}")));
            }
        })
    }

    fn combine(&mut self, operator: Operator, mut operands: Vec<Filter>) -> Filter {
        match operator {
            Operator::And | Operator::Or if operands.len() == 1 => operands.remove(0),
            Operator::And => Filter::All(operands),
            Operator::Or => Filter::Any(operands),
            Operator::Not => Filter::None(operands),
        }
    }
}

/// Splits a text into words, and phrases in matching quotes (RFC 8621 §4.4.1).
fn terms(text: &str) -> Vec<String> {
    // Phones replace quotation marks as they are typed.
    let text = text.replace(is_invisible, "").replace(['“', '”', '„', '«', '»'], "\"");
    let mut terms = Vec::new();
    let mut rest = text.trim_start();
    while terms.len() <= SEARCHES_MAX
        && let Some(first) = rest.chars().next()
    {
        let (term, after) = phrase(rest, first).unwrap_or_else(|| {
            let (word, after) = rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len()));
            // Punctuation is searched for only if the text has nothing else. French puts a space before some of it.
            let bare = without_punctuation(word);
            let is_all = bare.is_empty() && word == text.trim();
            (if is_all { word.trim_end_matches('*') } else { bare }.to_owned(), after)
        });
        if !term.trim().is_empty() {
            terms.push(term.trim().to_owned());
        }
        // What follows a closing quotation mark at once belongs to the sentence around it.
        rest = after.trim_start_matches(['.', ',', ';', ':', '!', '?', ')']).trim_start();
    }
    terms
}

/// Removes the punctuation that comes with a word that is pasted from a sentence. Symbols stay, as in `C++`, `#7` or `.pdf`.
fn without_punctuation(word: &str) -> &str {
    word.trim_start_matches(['(', '[', '{', '<', '"', '\'', '‘', '¿', '¡', '「', '（'])
        // Webmail marks a prefix with an asterisk, and every term is a substring anyway.
        .trim_end_matches([
            ')', ']', '}', '>', '"', '\'', '’', '.', ',', ';', ':', '!', '?', '…', '。', '、', '，', '！',
            '？', '」', '）', '*',
        ])
}

/// Returns the phrase at the start of a text, and what follows it.
fn phrase(text: &str, quote: char) -> Option<(String, &str)> {
    let mut characters = text.strip_prefix(['"', '\''])?.chars();
    let mut phrase = String::new();
    loop {
        match characters.next()? {
            '\\' => phrase.push(characters.next()?),
            character if character == quote => {
                // Bulwark also appends a star to each word of a phrase, and then to its closing quotation mark.
                let rest = characters.as_str();
                return Some((if rest.starts_with('*') { phrase.replace("* ", " ") } else { phrase }, rest));
            }
            character => phrase.push(character),
        }
    }
}
