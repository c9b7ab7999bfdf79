//! Has the account's leader make edits and send mail.

use std::collections::BTreeMap;

use mailstore::command::{Command, MessageCommand};
use mailstore::emails::edit::{EditRequest, Edits, NewEmail, Operation};
use mailstore::emails::{Selection, SendRefusal, Submission};
use mailstore::message::EmailId;
use mailstore::policy::Guard;
use mailstore::{Rejection, StoreError};

use crate::call::Call;
use crate::error::{Failure, MethodError, SetError};
use crate::ids;
use crate::methods::mailbox::Tree;
use crate::methods::standard::{SetResponse, without_conflict};

/// The edits that have changed nothing.
pub(in crate::methods) type Refusals = BTreeMap<(Operation, EmailId), SetError>;

/// Makes edits, in as few entries as can carry them.
pub(super) async fn edit(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    mut edits: Edits,
) -> Result<Refusals, MethodError> {
    let mut refusals = Refusals::new();
    while !edits.is_empty() {
        let mut request = EditRequest { edits: edits.take_entry(), ..EditRequest::default() };
        let committed = without_conflict!(edit_in_state(call, response, &mut request).await);
        match response.of_record(committed)? {
            Ok(refused) => refusals.extend(refused),
            Err(error) => {
                refusals.extend(request.edits.operations().map(|edit| (edit, error.clone())));
                if call.user.is_guest() && error == refusal(Rejection::AccountNotActive, true) {
                    Box::pin(append_to_suspended(call, response, &request.edits, &mut refusals)).await?;
                }
            }
        }
        edits.keeps_drafts |= refusals.keys().any(|(operation, _)| *operation == Operation::Create);
    }
    Ok(refusals)
}

/// Repeats the creations among refused edits as IMAP's APPEND, the only change of its mail that a suspended account accepts.
async fn append_to_suspended(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    edits: &Edits,
    refusals: &mut Refusals,
) -> Result<(), MethodError> {
    // A second mailbox would need a COPY.
    for new in edits.create.iter().filter(|new| new.mailboxes.len() == 1) {
        let appended = without_conflict!(append(call, response, new).await);
        let creation = (Operation::Create, new.message.email_id);
        match response.of_record(appended)? {
            Ok(()) => refusals.remove(&creation),
            Err(error) => refusals.insert(creation, error),
        };
    }
    Ok(())
}

/// Appends a new Email to its only mailbox.
async fn append(call: &mut Call<'_>, response: &mut SetResponse, new: &NewEmail) -> Result<(), Failure> {
    let (tree, snapshot) = Tree::read(call.user).await?;
    response.observe(call, ids::state(snapshot.states.email))?;
    let mailbox = new.mailboxes.first().and_then(|id| tree.0.get(id)).ok_or_else(SetError::no_mailbox)?;
    let append = MessageCommand::Append {
        mailbox: mailbox.name.clone(),
        messages: vec![new.message.clone()],
        create: false,
    };
    call.submit(Command::Message(append), Guard::at(Some(snapshot.modseq)), Default::default()).await?;
    Ok(())
}

/// Queues a message and edits its Email in one entry, or returns why the user may not send it.
pub(in crate::methods) async fn send(
    call: &mut Call<'_>,
    submission: Submission,
    edits: Edits,
) -> Result<Result<Refusals, SendRefusal>, Failure> {
    let before = call.may_have_changed;
    let request = EditRequest { edits, modseq: None, submission: Some(submission) };
    let outcome = commit(call, &request).await?;
    if outcome.is_err() {
        call.may_have_changed = before;
    }
    Ok(outcome)
}

/// Commits edits. With `ifInState`, the first are made only if the account has not changed since its state was compared.
async fn edit_in_state(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    request: &mut EditRequest,
) -> Result<Refusals, Failure> {
    if response.is_conditional(call) {
        let now = call.user.snapshot(Selection::default()).await?;
        response.observe(call, ids::state(now.states.email))?;
        request.modseq = Some(now.modseq);
    }
    let refused =
        |_| MethodError::new("serverFail", "the storage has refused a message that was not sent").into();
    commit(call, request).await?.map_err(refused)
}

async fn commit(
    call: &mut Call<'_>,
    request: &EditRequest,
) -> Result<Result<Refusals, SendRefusal>, Failure> {
    let user = call.user;
    let id = call.next_request();
    let emails = &user.service.parts.emails;
    let committed = user.call("edit", |caller| async move {
        match emails.edit(&caller, id, request).await {
            // The Email of a submission has been destroyed meanwhile.
            Err(StoreError::Rejected(Rejection::NoSuchMessage)) => Ok(None),
            outcome => outcome.map(Some),
        }
    });
    let edited = match call.changing(committed).await?.ok_or_else(SetError::no_email)? {
        Ok(edited) => edited,
        Err(refusal) => return Ok(Err(refusal)),
    };
    call.own_steps += edited.modseq_steps;
    for relocation in &edited.relocations {
        let (command, reply) = relocation.as_imap();
        user.session.storage.log_change(user.account(), &command, &reply, Default::default());
    }
    let refusals = edited.refusals.into_iter().map(|((operation, id), rejection)| {
        tracing::debug!(account = %user.account(), email = ids::email(id), ?operation, %rejection, "refused to edit an Email");
        ((operation, id), refusal(rejection, user.is_guest()))
    });
    Ok(Ok(refusals.collect()))
}

fn refusal(rejection: Rejection, is_guest: bool) -> SetError {
    match rejection {
        Rejection::NoSuchMessage => SetError::not_found(),
        Rejection::NoSuchMailbox => SetError::no_mailbox(),
        Rejection::TooManyMailboxes => SetError::bare("tooManyMailboxes"),
        Rejection::NotPermitted if is_guest => {
            SetError::new("forbidden", "the owner has not allowed this in that mailbox")
        }
        Rejection::NotPermitted => SetError::kept_draft(),
        other => match Failure::from(StoreError::from(other.clone())) {
            Failure::Record(error) => error,
            // The other edits of the entry have taken effect, so the call cannot fail as a whole.
            Failure::Conflict | Failure::Call(_) => SetError::new("forbidden", other.to_string()),
        },
    }
}
