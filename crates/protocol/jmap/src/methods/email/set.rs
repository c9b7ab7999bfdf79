//! `Email/set` and `Email/import` (RFC 8621 §4.6, §4.8).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mail_message::entity::fields_named;
use mailstore::MailboxId;
use mailstore::command::{Command, MessageCommand};
use mailstore::emails::{Selection, flags_of};
use mailstore::flags::KEYWORDS_MAX;
use mailstore::message::{EmailId, NewMessage};
use mailstore::time::InternalDate;
use serde::Deserialize;
use serde_json::{Value, json};

use super::compose::compose;
use super::edit::Edits;
use super::line_ends::with_crlf;
use super::plan::{Edit, SetPatch};
use crate::blobs::BlobName;
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{Failure, MethodError, SetError};
use crate::limits::MAILBOXES_PER_EMAIL_MAX;
use crate::methods::mailbox::Tree;
use crate::methods::standard::{Object, Set, SetResponse, check_count, without_conflict};
use crate::references::unescape;
use crate::{dates, ids};

/// Where and how a new Email is filed.
struct Filing {
    mailboxes: BTreeSet<MailboxId>,
    keywords: BTreeSet<String>,
    received: Option<i64>,
}

pub(in crate::methods) async fn set(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Set::parse(call, arguments)?;
    run_set(call, request).await
}

pub(in crate::methods) async fn run_set(call: &mut Call<'_>, request: Set) -> MethodResult {
    let mut response = begin(call, request.if_in_state).await?;
    let mut has_lost_draft = false;
    for (name, mut record) in request.create {
        let created = Box::pin(create(call, &mut response, &mut record)).await;
        has_lost_draft |= created.is_err();
        response.record_creation(call, name, created)?;
    }
    let mut updates = BTreeMap::new();
    for (id, patch) in request.update {
        let id = call.id(&id).to_owned();
        match ids::parse_email(&id)
            .ok_or_else(SetError::not_found)
            .and_then(|email| Ok((email, parse_patch(call, &id, &patch)?)))
        {
            Ok((email, edit)) => drop(updates.insert(email, edit)),
            Err(error) => response.record_update(id, Err(error.into()))?,
        }
    }
    for (id, outcome) in Box::pin(Edits::run(call, &mut response, updates)).await? {
        response.record_update(ids::email(id), outcome.map(|()| Value::Null).map_err(Into::into))?;
    }
    let mut destroyed = Vec::new();
    for id in &request.destroy {
        match ids::parse_email(call.id(id)) {
            Some(email) => destroyed.push(email),
            None => response.record_destruction(id.clone(), Err(SetError::not_found().into()))?,
        }
    }
    if has_lost_draft {
        destroyed = spare_drafts(call, &mut response, destroyed).await?;
    }
    let destructions = destroyed.into_iter().map(|id| (id, Edit::Destroy)).collect();
    for (id, outcome) in Box::pin(Edits::run(call, &mut response, destructions)).await? {
        response.record_destruction(ids::email(id), outcome.map_err(Into::into))?;
    }
    finish(call, response).await
}

async fn begin(call: &Call<'_>, if_in_state: Option<String>) -> Result<SetResponse, MethodError> {
    let (now, mut response) = (
        call.user.snapshot(Selection::default()).await?,
        SetResponse::new(if_in_state),
    );
    response.begin_at(call, now.modseq);
    response
        .observe(call, ids::state(now.states.email))
        .map(|()| response)
}

async fn finish(call: &Call<'_>, response: SetResponse) -> MethodResult {
    let now = call.user.snapshot(Selection::default()).await?;
    Ok(response.finish_at(call, ids::state(now.states.email), now.modseq))
}

/// Refuses to destroy drafts, and returns the other Emails. A client replaces a draft by one call that creates and destroys.
async fn spare_drafts(
    call: &Call<'_>,
    response: &mut SetResponse,
    mut emails: Vec<EmailId>,
) -> Result<Vec<EmailId>, MethodError> {
    let selection = Selection {
        emails: emails.clone(),
        ..Selection::default()
    };
    for draft in call
        .user
        .snapshot(selection)
        .await?
        .emails
        .iter()
        .filter(|email| email.keywords().contains("$draft"))
    {
        emails.retain(|id| *id != draft.id);
        let error = SetError::new(
            "forbidden",
            "the draft is kept, because a creation in the same call has failed",
        );
        response.record_destruction(ids::email(draft.id), Err(error.into()))?;
    }
    Ok(emails)
}

fn parse_patch(call: &Call<'_>, id: &str, patch: &Object) -> Result<Edit, SetError> {
    let (mut mailboxes, mut keywords) = (SetPatch::default(), SetPatch::default());
    for (path, value) in patch {
        let (property, member) = path
            .split_once('/')
            .map_or((path.as_str(), None), |(property, member)| {
                (property, Some(member))
            });
        if member.is_some_and(|member| member.contains('/') || patch.contains_key(property)) {
            return Err(SetError::new(
                "invalidPatch",
                "a path is too long, or lies within another",
            ));
        }
        let given = (member.map(unescape), value);
        match property {
            // Nothing is in a mailbox that does not exist.
            "mailboxIds" => extend_patch(&mut mailboxes, given, |id| {
                Some(ids::parse_mailbox(call.id(id)).unwrap_or(MailboxId(0)))
            }),
            "keywords" => extend_patch(&mut keywords, given, super::keyword),
            _ => (path == "id" && value == id).then_some(()),
        }
        .ok_or_else(|| SetError::property(property, "the property is invalid, or cannot be changed"))?;
    }
    if keywords.added.len() > KEYWORDS_MAX {
        return Err(SetError::bare("tooManyKeywords"));
    }
    match keywords.added.is_disjoint(&keywords.removed) && mailboxes.added.is_disjoint(&mailboxes.removed) {
        true => Ok(Edit::Update { mailboxes, keywords }),
        false => Err(SetError::new(
            "invalidPatch",
            "the same member is both added and removed",
        )),
    }
}

/// Adds the change of one member to a patch, or of the whole set.
fn extend_patch<T: Ord>(
    patch: &mut SetPatch<T>,
    given: (Option<String>, &Value),
    parse: impl Fn(&str) -> Option<T>,
) -> Option<()> {
    match given {
        (Some(member), Value::Bool(true)) => _ = patch.added.insert(parse(&member)?),
        // Some clients write false for null.
        (Some(member), Value::Null | Value::Bool(false)) => _ = patch.removed.insert(parse(&member)?),
        (None, Value::Null) => patch.replaces = true,
        (None, Value::Object(members)) => {
            patch.replaces = true;
            for (member, value) in members {
                patch.added.insert(parse(member).filter(|_| *value == true)?);
            }
        }
        _ => return None,
    }
    Some(())
}

impl Filing {
    /// Removes its properties from a record.
    fn take(call: &Call<'_>, record: &mut Object) -> Result<Self, SetError> {
        let sets =
            ["mailboxIds", "keywords"].map(|name| (name.to_owned(), record.remove(name).unwrap_or_default()));
        let Edit::Update { mailboxes, keywords } = parse_patch(call, "", &sets.into_iter().collect())? else {
            return Err(SetError::bare("invalidProperties"));
        };
        if mailboxes.added.len() > MAILBOXES_PER_EMAIL_MAX {
            return Err(SetError::bare("tooManyMailboxes"));
        }
        let received = record.remove("receivedAt").filter(|value| !value.is_null());
        let received = received.map(|value| {
            value
                .as_str()
                .and_then(dates::parse)
                .ok_or_else(|| SetError::property("receivedAt", "it is not a date"))
        });
        Ok(Self {
            mailboxes: mailboxes.added,
            keywords: keywords.added,
            received: received.transpose()?.map(|date| date.unix_seconds),
        })
    }
}

async fn create(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    record: &mut Object,
) -> Result<Value, Failure> {
    let filing = Filing::take(call, record)?;
    let message = compose(call, record).await?;
    file(call, response, message, filing).await
}

/// Stores a message as a new Email.
async fn file(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    content: Bytes,
    filing: Filing,
) -> Result<Value, Failure> {
    let service = &call.user.service;
    if content.len() > service.options.message_bytes_max {
        return Err(SetError::bare("tooLarge").into());
    }
    let (id, seconds) = (
        EmailId(service.random()),
        filing.received.unwrap_or_else(|| service.now()),
    );
    let flags = flags_of(filing.keywords.iter().map(String::as_str))
        .ok_or_else(|| SetError::property("keywords", "a keyword is invalid"))?;
    let stored = call.user.store(content).await?;
    let message = NewMessage {
        blob: stored.blob,
        size: stored.size,
        flags,
        internal_date: InternalDate {
            seconds,
            zone_minutes: 0,
        },
        email_id: id,
    };
    without_conflict!(append(call, response, &message, &filing.mailboxes).await)?;
    if filing.mailboxes.len() > 1 {
        let mailboxes = SetPatch {
            added: filing.mailboxes,
            ..SetPatch::default()
        };
        let edit = Edit::Update {
            mailboxes,
            keywords: SetPatch::default(),
        };
        if let Some(Err(error)) = Box::pin(Edits::run(call, response, [(id, edit)].into()))
            .await?
            .remove(&id)
        {
            Box::pin(Edits::run(call, response, [(id, Edit::Destroy)].into())).await?;
            return Err(error.into());
        }
    }
    let selection = Selection {
        emails: vec![id],
        includes_removed: true,
        ..Selection::default()
    };
    let thread = call
        .user
        .snapshot(selection)
        .await?
        .emails
        .pop()
        .map(|email| ids::thread(email.thread));
    Ok(
        json!({ "id": ids::email(id), "blobId": BlobName::of_email(id).to_string(), "threadId": thread, "size": stored.size }),
    )
}

/// Adds a message to the first of its mailboxes, if all exist.
async fn append(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    message: &NewMessage,
    mailboxes: &BTreeSet<MailboxId>,
) -> Result<(), Failure> {
    let snapshot = call.user.mailboxes().await?;
    response.observe(call, ids::state(snapshot.states.email))?;
    let tree = Tree::of(snapshot.mailboxes);
    let all: Option<Vec<_>> = mailboxes.iter().map(|id| tree.0.get(id)).collect();
    let first = all.and_then(|all| all.into_iter().next());
    let append = MessageCommand::Append {
        mailbox: first
            .ok_or_else(|| {
                SetError::property(
                    "mailboxIds",
                    "an Email is in at least one mailbox, and all must exist",
                )
            })?
            .name
            .clone(),
        messages: vec![message.clone()],
        create: false,
    };
    call.submit(
        Command::Message(append),
        Some(snapshot.modseq),
        Default::default(),
    )
    .await
    .map(drop)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Import {
    if_in_state: Option<String>,
    emails: BTreeMap<String, Object>,
}

pub(in crate::methods) async fn import(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Import = call.parse(arguments)?;
    check_count(request.emails.len())?;
    let mut response = begin(call, request.if_in_state).await?;
    for (name, mut record) in request.emails {
        let created = Box::pin(import_one(call, &mut response, &mut record)).await;
        response.record_creation(call, name, created)?;
    }
    let mut response = finish(call, response).await?;
    response
        .as_object_mut()
        .into_iter()
        .for_each(|members| members.retain(|name, _| name.ends_with("reated") || name.ends_with("State")));
    Ok(response)
}

async fn import_one(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    record: &mut Object,
) -> Result<Value, Failure> {
    let (mut filing, blob) = (Filing::take(call, record)?, record.remove("blobId"));
    if let Some(unknown) = record.keys().next() {
        return Err(SetError::property(unknown, "an import has no such property").into());
    }
    let content = call
        .user
        .read_blob(
            blob.as_ref().and_then(Value::as_str).unwrap_or_default(),
            &call.memory,
        )
        .await?;
    let content = content.ok_or_else(|| SetError::property("blobId", "there is no such blob"))?;
    let content = crate::blobs::without_bom(&content);
    if !super::read::is_message(&content) {
        return Err(SetError::new("invalidEmail", "the blob does not begin with a header field").into());
    }
    let arrival = fields_named(&content, "Received")
        .next()
        .and_then(|field| field.date());
    filing.received = filing.received.or(arrival.map(|date| date.unix_seconds));
    let content = with_crlf(content, &call.memory)?;
    file(call, response, content, filing).await
}
