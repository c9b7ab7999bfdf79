//! Turns the records of `Email/set`, `Email/import` and `Email/copy` into stored messages, which no mailbox has yet.

use std::collections::BTreeSet;

use bytes::Bytes;
use mail_message::entity::fields_named;
use mailstore::MailboxId;
use mailstore::emails::edit::{NewEmail, Patch};
use mailstore::emails::{Email, flags_of};
use mailstore::limits::MAILBOXES_PER_EMAIL_MAX;
use mailstore::message::{EmailId, NewMessage};
use mailstore::time::InternalDate;
use serde_json::Value;

use super::compose::{compose, message_fields};
use super::line_ends::with_crlf;
use super::patch;
use crate::blobs::BlobName;
use crate::call::Call;
use crate::dates;
use crate::error::{Failure, SetError};
use crate::login::User;
use crate::methods::standard::Object;

/// Where and how a new Email is filed.
struct Filing {
    mailboxes: BTreeSet<MailboxId>,
    keywords: BTreeSet<String>,
    received: Option<i64>,
}

pub(super) async fn composed(call: &Call<'_>, record: &mut Object) -> Result<NewEmail, Failure> {
    let filing = Filing::take(call, record);
    if let Err(error) = &filing {
        SetError::merge([error.clone()].into_iter().chain(message_fields(record, &call.user.service).err()))?;
    }
    let filing = filing?;
    let content = compose(call, record).await?;
    filing.store(call, content).await
}

pub(super) async fn imported(call: &Call<'_>, record: &mut Object) -> Result<NewEmail, Failure> {
    let mut filing = Filing::take(call, record)?;
    let blob = record.remove("blobId");
    if let Some(unknown) = record.keys().next() {
        return Err(SetError::property(unknown, "an import has no such property").into());
    }
    let content =
        call.user.read_blob(blob.as_ref().and_then(Value::as_str).unwrap_or_default(), &call.memory).await?;
    let content = content.ok_or_else(|| SetError::property("blobId", "there is no such blob"))?;
    let content = crate::blobs::without_bom(&content);
    if !super::read::is_message(&content) {
        return Err(SetError::new("invalidEmail", "the blob does not begin with a header field").into());
    }
    let arrival = fields_named(&content, "Received").next().and_then(|field| field.date());
    filing.received = filing.received.or(arrival.map(|date| date.unix_seconds));
    let content = with_crlf(content, &call.memory)?;
    filing.store(call, content).await
}

/// The keywords and the time of arrival are the original's, unless the record has its own.
pub(super) async fn copied(
    call: &Call<'_>,
    record: &mut Object,
    source: &User,
    original: Option<&Email>,
) -> Result<NewEmail, Failure> {
    let original = original.ok_or_else(SetError::not_found)?;
    let has_keywords = record.get("keywords").is_some_and(|keywords| !keywords.is_null());
    let mut filing = Filing::take(call, record)?;
    if let Some(unknown) = record.keys().find(|name| *name != "id") {
        return Err(SetError::property(unknown, "a copy has no such property").into());
    }
    if !has_keywords {
        filing.keywords = original.keywords().into_iter().map(str::to_owned).collect();
    }
    filing.received.get_or_insert(original.received);
    let content = source.read_blob(&BlobName::of_email(original.id).to_string(), &call.memory).await?;
    filing.store(call, content.ok_or_else(SetError::not_found)?).await
}

impl Filing {
    /// Removes the properties of a filing from a record.
    fn take(call: &Call<'_>, record: &mut Object) -> Result<Self, SetError> {
        let sets =
            ["mailboxIds", "keywords"].map(|name| (name.to_owned(), record.remove(name).unwrap_or_default()));
        let received = record.remove("receivedAt").filter(|value| !value.is_null());
        let Patch { mailboxes, keywords } = patch::parse(call, "", &sets.into_iter().collect())?;
        if mailboxes.added.len() > MAILBOXES_PER_EMAIL_MAX {
            return Err(SetError::bare("tooManyMailboxes"));
        }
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

    async fn store(self, call: &Call<'_>, content: Bytes) -> Result<NewEmail, Failure> {
        let service = &call.user.service;
        if content.len() > service.options.message_bytes_max {
            return Err(SetError::bare("tooLarge").into());
        }
        let flags = flags_of(self.keywords.iter().map(String::as_str))
            .ok_or_else(|| SetError::property("keywords", "a keyword is invalid"))?;
        let stored = call.user.store(content).await?;
        let message = NewMessage {
            blob: stored.blob,
            size: stored.size,
            flags,
            internal_date: InternalDate {
                seconds: self.received.unwrap_or_else(|| service.now()),
                zone_minutes: 0,
            },
            email_id: EmailId(service.random()),
        };
        let mailboxes = self.mailboxes;
        Ok(NewEmail { message, mailboxes })
    }
}
