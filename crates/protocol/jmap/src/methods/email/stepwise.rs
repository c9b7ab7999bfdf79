//! Edits and sending below feature level 13, where no entry carries an edit. The proxy sends IMAP's commands one by one, on the
//! condition that the whole account is as it was read, so an edit is not atomic and fails beside a busy client.
//!
//! A version that requires level 13 can delete this module except for [`append`], and with it `send` of the `Emails` port.

mod plan;
mod rounds;

use std::collections::BTreeSet;

use mailstore::command::{Command, MessageCommand};
use mailstore::emails::edit::{Edits, NewEmail, Operation, Patch, SetPatch};
use mailstore::emails::{DRAFT, Selection, SendRefusal, Submission};
use mailstore::mailbox::SpecialUse;
use mailstore::message::EmailId;
use mailstore::policy::Guard;

use super::commit::Refusals;
use crate::call::Call;
use crate::error::{Failure, MethodError, SetError};
use crate::ids;
use crate::methods::mailbox::Tree;
use crate::methods::standard::{SetResponse, without_conflict};
use plan::Edit;
use rounds::Rounds;

pub(super) async fn commit(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    mut edits: Edits,
) -> Result<Refusals, MethodError> {
    let mut refusals = Refusals::new();
    for new in &edits.create {
        let created = Box::pin(create(call, response, new)).await;
        if let Err(error) = response.of_record(created)? {
            refusals.insert((Operation::Create, new.message.email_id), error);
        }
    }
    let keeps_drafts = edits.keeps_drafts || !refusals.is_empty();
    let updates = edits
        .update
        .into_iter()
        .map(|(id, Patch { mailboxes, keywords })| (id, Edit::Update { mailboxes, keywords }));
    for (id, outcome) in Box::pin(Rounds::run(call, response, updates.collect())).await? {
        refusals.extend(outcome.err().map(|error| ((Operation::Update, id), error)));
    }
    if keeps_drafts {
        for id in drafts(call, &edits.destroy).await? {
            edits.destroy.remove(&id);
            refusals.insert((Operation::Destroy, id), SetError::kept_draft());
        }
    }
    let destructions = edits.destroy.into_iter().map(|id| (id, Edit::Destroy));
    for (id, outcome) in Box::pin(Rounds::run(call, response, destructions.collect())).await? {
        refusals.extend(outcome.err().map(|error| ((Operation::Destroy, id), error)));
    }
    Ok(refusals)
}

/// Queues a message, or returns why the user may not send it.
pub(super) async fn send(
    call: &mut Call<'_>,
    submission: &Submission,
) -> Result<Option<SendRefusal>, Failure> {
    let user = call.user;
    let request = call.next_request();
    let emails = &user.service.parts.emails;
    let sent = user.call("send", |caller| async move { emails.send(&caller, request, submission).await });
    call.changing(sent).await
}

async fn drafts(call: &Call<'_>, emails: &BTreeSet<EmailId>) -> Result<Vec<EmailId>, MethodError> {
    let selection =
        Selection { emails: emails.iter().copied().collect(), has_mailboxes: true, ..Selection::default() };
    let found = call.user.snapshot(selection).await?;
    let has_drafts = |id| {
        let mut mailboxes = found.mailboxes.iter();
        mailboxes.any(|mailbox| mailbox.id == id && mailbox.special_use.contains(SpecialUse::DRAFTS))
    };
    let drafts = found.emails.iter().filter(|email| {
        email.keywords().contains(DRAFT) || email.copies.iter().any(|copy| has_drafts(copy.mailbox))
    });
    Ok(drafts.map(|draft| draft.id).collect())
}

async fn create(call: &mut Call<'_>, response: &mut SetResponse, new: &NewEmail) -> Result<(), Failure> {
    without_conflict!(append(call, response, new).await)?;
    if new.mailboxes.len() == 1 {
        return Ok(());
    }
    let id = new.message.email_id;
    let edit = Edit::Update {
        mailboxes: SetPatch { added: new.mailboxes.clone(), ..SetPatch::default() },
        keywords: SetPatch::default(),
    };
    if let Some(Err(error)) = Box::pin(Rounds::run(call, response, [(id, edit)].into())).await?.remove(&id) {
        Box::pin(Rounds::run(call, response, [(id, Edit::Destroy)].into())).await?;
        return Err(error.into());
    }
    Ok(())
}

/// Adds a message to the first of its mailboxes, if all exist.
pub(super) async fn append(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    new: &NewEmail,
) -> Result<(), Failure> {
    let (tree, snapshot) = Tree::read(call.user).await?;
    response.observe(call, ids::state(snapshot.states.email))?;
    let all: Option<Vec<_>> = new.mailboxes.iter().map(|id| tree.0.get(id)).collect();
    let first = all.and_then(|all| all.into_iter().next());
    let append = MessageCommand::Append {
        mailbox: first.ok_or_else(SetError::no_mailbox)?.name.clone(),
        messages: vec![new.message.clone()],
        create: false,
    };
    let guard = Guard::at(Some(snapshot.modseq));
    call.submit(Command::Message(append), guard, Default::default()).await.map(drop)
}
