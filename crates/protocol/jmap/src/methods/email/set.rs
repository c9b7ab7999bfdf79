//! `Email/set` and `Email/import` (RFC 8621 §4.6, §4.8).

use std::collections::BTreeMap;

use mailstore::emails::edit::{Edits, NewEmail, Operation};
use mailstore::emails::{Email, Selection};
use mailstore::message::EmailId;
use serde::Deserialize;
use serde_json::{Value, json};

use super::commit::{self, Refusals};
use super::{create, patch};
use crate::blobs::BlobName;
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{Failure, MethodError, SetError};
use crate::ids;
use crate::login::User;
use crate::methods::standard::{Object, Set, SetResponse, check_count};

pub(in crate::methods) async fn set(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Set::parse(call, arguments)?;
    let outcome = Outcome::begin(call, request.if_in_state).await?;
    let mut records = Records::default();
    records.edits.keeps_drafts = call.keeps_drafts;
    for (name, mut record) in request.create {
        let new = Box::pin(create::composed(call, &mut record)).await;
        records.create(name, outcome.response.of_record(new)?);
    }
    for (id, patch) in &request.update {
        records.update(call, id, patch);
    }
    for id in &request.destroy {
        records.destroy(call, id);
    }
    outcome.finish(call, records).await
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
    let outcome = Outcome::begin(call, request.if_in_state).await?;
    let mut records = Records::default();
    for (name, mut record) in request.emails {
        let new = Box::pin(create::imported(call, &mut record)).await;
        records.create(name, outcome.response.of_record(new)?);
    }
    outcome.finish(call, records).await.map(only_creations)
}

/// Creates Emails from those of another account. Each record has its creation ID and its original, if that exists.
pub(in crate::methods) async fn copy(
    call: &mut Call<'_>,
    source: &User,
    if_in_state: Option<String>,
    copies: Vec<(String, Object, Option<&Email>)>,
) -> MethodResult {
    let outcome = Outcome::begin(call, if_in_state).await?;
    let mut records = Records::default();
    for (name, mut record, original) in copies {
        let new = Box::pin(create::copied(call, &mut record, source, original)).await;
        records.create(name, outcome.response.of_record(new)?);
    }
    outcome.finish(call, records).await.map(only_creations)
}

fn only_creations(mut response: Value) -> Value {
    if let Some(members) = response.as_object_mut() {
        members.retain(|name, _| name.ends_with("reated") || name.ends_with("State"));
    }
    response
}

/// The parsed records of a call.
#[derive(Default)]
pub(in crate::methods) struct Records {
    edits: Edits,
    /// The IDs and sizes of the new Emails, by their creation IDs.
    created: BTreeMap<String, (EmailId, u32)>,
    /// The records that are no edits, by the client's names for them.
    invalid: Vec<(Operation, String, SetError)>,
}

impl Records {
    fn create(&mut self, name: String, new: Result<NewEmail, SetError>) {
        match new {
            Ok(new) => {
                self.created.insert(name, (new.message.email_id, new.message.size));
                self.edits.create.push(new);
            }
            Err(error) => {
                self.invalid.push((Operation::Create, name, error));
                self.edits.keeps_drafts = true;
            }
        }
    }

    pub(in crate::methods) fn update(&mut self, call: &Call<'_>, given: &str, patch: &Object) {
        let parsed =
            self.find(call, given).and_then(|id| Ok((id, patch::parse(call, &ids::email(id), patch)?)));
        match parsed {
            Ok((id, patch)) => {
                self.edits.update.insert(id, patch);
            }
            Err(error) => self.invalid.push((Operation::Update, call.id(given).to_owned(), error)),
        }
    }

    pub(in crate::methods) fn destroy(&mut self, call: &Call<'_>, given: &str) {
        match self.find(call, given) {
            Ok(id) => _ = self.edits.destroy.insert(id),
            Err(error) => self.invalid.push((Operation::Destroy, given.to_owned(), error)),
        }
    }

    pub(in crate::methods) fn edits(&self) -> Edits {
        self.edits.clone()
    }

    /// Returns the Email that an ID names, which may be one that this call creates.
    fn find(&self, call: &Call<'_>, given: &str) -> Result<EmailId, SetError> {
        let created = given.strip_prefix('#').and_then(|name| self.created.get(name));
        let id = created.map(|(id, _)| *id).or_else(|| ids::parse_email(call.id(given)));
        id.ok_or_else(SetError::not_found)
    }
}

/// The response of an explicit or implicit call, while its edits are made.
pub(in crate::methods) struct Outcome {
    response: SetResponse,
}

impl Outcome {
    pub(in crate::methods) async fn begin(
        call: &Call<'_>,
        if_in_state: Option<String>,
    ) -> Result<Self, MethodError> {
        let now = call.user.snapshot(Selection::default()).await?;
        let mut response = SetResponse::new(if_in_state);
        response.begin_at(call, now.modseq);
        response.observe(call, ids::state(now.states.email))?;
        Ok(Self { response })
    }

    /// Notes what has become of the updates and destructions among some records.
    pub(in crate::methods) fn record(
        &mut self,
        call: &mut Call<'_>,
        records: Records,
        refusals: &mut Refusals,
    ) -> Result<(), MethodError> {
        let edits = records.edits.operations().filter(|(operation, _)| *operation != Operation::Create);
        let edits =
            edits.map(|(operation, id)| (operation, ids::email(id), refusals.remove(&(operation, id))));
        let invalid =
            records.invalid.into_iter().map(|(operation, name, error)| (operation, name, Some(error)));
        for (operation, name, refusal) in edits.chain(invalid) {
            let outcome = refusal.map_or(Ok(Value::Null), |error| Err(Failure::Record(error)));
            match operation {
                Operation::Create => self.response.record_creation(call, name, outcome)?,
                Operation::Update => self.response.record_update(name, outcome)?,
                Operation::Destroy => self.response.record_destruction(name, outcome.map(drop))?,
            }
        }
        Ok(())
    }

    /// Makes the edits of the last records, and returns the response.
    pub(in crate::methods) async fn finish(
        mut self,
        call: &mut Call<'_>,
        mut records: Records,
    ) -> MethodResult {
        let mut refusals = Box::pin(commit::edit(call, &mut self.response, records.edits())).await?;
        let created = std::mem::take(&mut records.created);
        self.record(call, records, &mut refusals)?;
        let stored = created.values().map(|(id, _)| *id);
        let selection = Selection {
            emails: stored.filter(|id| !refusals.contains_key(&(Operation::Create, *id))).collect(),
            includes_removed: true,
            ..Selection::default()
        };
        let now = call.user.snapshot(selection).await?;
        let threads: BTreeMap<_, _> =
            now.emails.iter().map(|email| (email.id, ids::thread(email.thread))).collect();
        for (name, (id, size)) in created {
            let outcome = match refusals.remove(&(Operation::Create, id)) {
                Some(error) => Err(error.into()),
                None => Ok(json!({
                    "id": ids::email(id), "blobId": BlobName::of_email(id).to_string(), "threadId": threads.get(&id), "size": size,
                })),
            };
            self.response.record_creation(call, name, outcome)?;
        }
        Ok(self.response.finish_at(call, ids::state(now.states.email), now.modseq))
    }
}
