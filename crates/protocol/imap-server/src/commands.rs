//! Command handlers, one file each: from the parsed command to its untagged and tagged responses.
//!
//! Every command goes through [`execute`]: the command table decides whether it is permitted, a handler runs, pending
//! mailbox updates are sent, and the tagged response completes it.

mod acl;
mod append;
mod authenticate;
mod cancel_update;
mod capability;
mod close;
mod comparator;
mod compress;
mod copy;
mod create;
mod delete;
mod enable;
mod esearch;
mod expunge;
mod fetch;
mod filter;
mod gen_url_auth;
mod id;
mod idle;
mod language;
mod limit;
mod list;
mod login;
mod message_set;
mod metadata;
mod names;
mod namespace;
mod notify;
mod pipeline;
mod post_command;
mod quota;
mod rename;
mod reset_key;
mod running;
mod search;
mod select;
mod sort;
mod starttls;
mod status;
mod store;
mod subscribe;
mod thread;
mod transfer;
mod uid_batches;
mod unauthenticate;
mod url_fetch;
mod urlauth;

use imap_wire::command::{Addressing, Append, Command, CommandBody, CommandKind, CommandSpec, SessionState};
use imap_wire::frame::{Frame, Rejection};
use imap_wire::parse;
use imap_wire::response::{Condition, ResponseCode, Status};
use imap_wire::types::Tag;
use imap_wire::{Found, WireError};
use listener::Limit;
use mailstore::UidSet;
use tracing::Instrument;

use crate::completion::{Code, CommandResult, Completion, Disconnect, Failure};
use crate::connection::Connection;
use crate::connection::client::Input;
use crate::session::selected::{Access, Expunges};
use crate::status as error_status;
use running::{RunningCommand, write_completion};

pub(crate) use fetch::announce_new;
pub(crate) use notify::send_updates;
pub(crate) use pipeline::Pipeline;

/// Executes one client input, from parsing to the tagged response.
pub(crate) async fn execute(connection: &mut Connection, input: Input) -> Result<(), Disconnect> {
    match input {
        Input::Command(frame) => pipeline::execute(connection, frame).await,
        Input::Append(append) => execute_append(connection, append).await,
        Input::Rejected(rejection) => rejected(connection, rejection).await,
        // The framer produces these only on request of a handler, which consumes them itself.
        Input::Line(_)
        | Input::Body(_)
        | Input::BodyEnd { .. }
        | Input::AppendAnother(_)
        | Input::Url(_)
        | Input::Text(_)
        | Input::PartsEnd
        | Input::AppendEnd => Ok(()),
    }
}

/// Executes APPEND or REPLACE, whose messages have not been received yet.
async fn execute_append(connection: &mut Connection, append: Append) -> Result<(), Disconnect> {
    // REPLACE sends mailbox updates itself, in its own order.
    let (kind, addressing, sync) = match &append.replaces {
        None => (CommandKind::Append, Addressing::Sequence, Some(Expunges::Sent)),
        Some(replaced) => (CommandKind::Replace, replaced.addressing, None),
    };
    let _waiting = connection.services.metrics.wait(kind);
    connection.client.transport.flush().await.map_err(Disconnect::Lost)?;
    let tag = append.tag.clone();
    connection.session.tag = Some(tag.clone());
    let running = RunningCommand::begin(connection, kind, addressing);
    let handler = Box::pin(append::append(connection, append));
    let result = handler.instrument(running.span.clone()).await;
    running.finish(connection, &tag, result, sync).await
}

async fn parse_and_execute(connection: &mut Connection, frame: Frame) -> Result<(), Disconnect> {
    if parse::is_done(&frame) {
        // Something else already ended the IDLE that this DONE belongs to, and the client expects no response.
        return Ok(());
    }
    let parsed = parse::command(&frame, connection.parse_options());
    drop(frame);
    let Command { tag, body, leniencies } = match parsed {
        Ok(command) => command,
        Err(error) => {
            let completion = refused(connection, error.error, error.found);
            deselect_on_failed_select(connection, error.kind, &completion);
            return finish(connection, error.tag.as_ref(), Ok(completion), None).await.map(drop);
        }
    };
    let spec = body.kind().spec();
    if !leniencies.is_empty() {
        connection.services.metrics.leniency();
    }
    if let Some(completion) = refusal(connection, &body) {
        return finish(connection, Some(&tag), Ok(completion), None).await.map(drop);
    }
    let waiting = connection.services.metrics.wait(spec.kind);
    let running = RunningCommand::begin(connection, spec.kind, body.addressing());
    let fetches_content = matches!(&body, CommandBody::Fetch(fetch) if fetch::has_sections(fetch));
    let failed = |failure| {
        if fetches_content { fetch::interrupt(failure) } else { failure }
    };
    let leaves = matches!(
        spec.kind,
        CommandKind::Select | CommandKind::Examine | CommandKind::Logout | CommandKind::Unauthenticate
    );
    if connection.session.is_opening()
        && !leaves
        && let Err(failure) = Box::pin(connection.complete_opening()).instrument(running.span.clone()).await
    {
        return running.finish(connection, &tag, Err(failed(failure)), None).await;
    }
    if spec.long && connection.pipeline.reads.is_none() {
        // Batch the responses to pipelined commands, but flush them before a slow command. A FETCH that shares reads does that itself.
        connection.client.transport.flush().await.map_err(Disconnect::Lost)?;
    }
    connection.session.tag = Some(tag.clone());
    let sync = post_command::sync_after(&body);
    let span = running.span.clone();
    let result = dispatch(connection, &tag, body).instrument(span).await;
    running.finish(connection, &tag, result.map_err(failed), sync).await?;
    drop(waiting);
    if connection.session.is_opening() { Box::pin(complete_opening_ahead(connection)).await } else { Ok(()) }
}

/// SELECT and EXAMINE deselect the current mailbox before looking up the next (RFC 9051 §6.3.2), even if the new name
/// is invalid. A malformed command changes nothing.
fn deselect_on_failed_select(
    connection: &mut Connection,
    kind: Option<CommandKind>,
    completion: &Completion,
) {
    let selects = matches!(kind, Some(CommandKind::Select | CommandKind::Examine));
    if selects && completion.condition == Condition::No && connection.session.login.is_some() {
        // Cannot fail after login.
        let _ = select::deselect(connection);
    }
}

/// Loads the mailbox's messages while the client reads the SELECT response.
async fn complete_opening_ahead(connection: &mut Connection) -> Result<(), Disconnect> {
    connection.client.transport.flush().await.map_err(Disconnect::Lost)?;
    match connection.complete_opening().await {
        Ok(()) | Err(Failure::Completion(_)) => Ok(()),
        // The next command retries and reports any failure.
        Err(Failure::Store(error)) => {
            error_status::log(&error);
            Ok(())
        }
        Err(Failure::Disconnect(over)) => Err(over),
    }
}

/// Runs the handler. Each future is boxed, so that an idle session does not hold the memory of the largest one.
async fn dispatch(connection: &mut Connection, tag: &Tag, body: CommandBody) -> CommandResult {
    match body {
        CommandBody::Capability => Ok(capability::capability(connection)),
        CommandBody::Noop | CommandBody::Check => Ok(Completion::ok("Done")),
        CommandBody::Logout => logout(connection, tag).await,
        CommandBody::Unauthenticate => Ok(unauthenticate::unauthenticate(connection)),
        CommandBody::Id(fields) => Ok(id::id(connection, &fields)),
        CommandBody::Language(ranges) => Ok(language::language(connection, &ranges)),
        CommandBody::StartTls => starttls::starttls(connection),
        CommandBody::Authenticate { mechanism, initial_response } => {
            Box::pin(authenticate::authenticate(connection, &mechanism, initial_response)).await
        }
        CommandBody::Login { user, password } => Box::pin(login::login(connection, &user, &password)).await,
        CommandBody::Enable(names) => Box::pin(enable::enable(connection, &names)).await,
        CommandBody::Comparator(orders) => Ok(comparator::comparator(connection, &orders)),
        CommandBody::Namespace => Ok(namespace::namespace(connection)),
        CommandBody::Compress(algorithm) => compress::compress(connection, &algorithm),
        CommandBody::Idle => Box::pin(idle::idle(connection)).await,
        CommandBody::Notify(notify) => Box::pin(notify::notify(connection, notify)).await,
        other => dispatch_mailboxes(connection, tag, other).await,
    }
}

async fn dispatch_mailboxes(connection: &mut Connection, tag: &Tag, body: CommandBody) -> CommandResult {
    match body {
        CommandBody::Select(select) => Box::pin(select::select(connection, select, Access::ReadWrite)).await,
        CommandBody::Examine(select) => Box::pin(select::select(connection, select, Access::ReadOnly)).await,
        CommandBody::Create { mailbox, special_uses } => {
            Box::pin(create::create(connection, &mailbox, &special_uses)).await
        }
        CommandBody::Delete(mailbox) => Box::pin(delete::delete(connection, &mailbox)).await,
        CommandBody::Rename { from, to } => Box::pin(rename::rename(connection, &from, &to)).await,
        CommandBody::Subscribe(mailbox) => Box::pin(subscribe::subscribe(connection, &mailbox, true)).await,
        CommandBody::Unsubscribe(mailbox) => {
            Box::pin(subscribe::subscribe(connection, &mailbox, false)).await
        }
        CommandBody::List(list) => Box::pin(list::list(connection, list)).await,
        CommandBody::Lsub(list) => Box::pin(list::lsub(connection, list)).await,
        CommandBody::Xlist(list) => Box::pin(list::xlist(connection, list)).await,
        CommandBody::Status { mailbox, items } => {
            Box::pin(status::status(connection, &mailbox, &items)).await
        }
        CommandBody::ESearch(search) => Box::pin(esearch::esearch(connection, tag, search)).await,
        CommandBody::GetMetadata(get) => Box::pin(metadata::get_metadata(connection, get)).await,
        CommandBody::SetMetadata(set) => Box::pin(metadata::set_metadata(connection, set)).await,
        CommandBody::SetAcl { mailbox, identifier, action, rights } => {
            Box::pin(acl::set_acl(connection, &mailbox, &identifier, action, &rights)).await
        }
        CommandBody::DeleteAcl { mailbox, identifier } => {
            Box::pin(acl::delete_acl(connection, &mailbox, &identifier)).await
        }
        CommandBody::GetAcl(mailbox) => Box::pin(acl::get_acl(connection, &mailbox)).await,
        CommandBody::ListRights { mailbox, identifier } => {
            Box::pin(acl::list_rights(connection, &mailbox, &identifier)).await
        }
        CommandBody::MyRights(mailbox) => Box::pin(acl::my_rights(connection, &mailbox)).await,
        CommandBody::GetQuota(root) => Box::pin(quota::get_quota(connection, &root)).await,
        CommandBody::GetQuotaRoot(mailbox) => Box::pin(quota::get_quota_root(connection, &mailbox)).await,
        CommandBody::SetQuota { root, limits } => {
            Box::pin(quota::set_quota(connection, &root, &limits)).await
        }
        CommandBody::GenUrlAuth(urls) => Box::pin(gen_url_auth::gen_url_auth(connection, &urls)).await,
        CommandBody::ResetKey(reset) => Box::pin(reset_key::reset_key(connection, &reset)).await,
        CommandBody::UrlFetch(urls) => Box::pin(url_fetch::url_fetch(connection, &urls)).await,
        other => dispatch_messages(connection, tag, other).await,
    }
}

async fn dispatch_messages(connection: &mut Connection, tag: &Tag, body: CommandBody) -> CommandResult {
    match body {
        CommandBody::UidBatches { size, batches } => {
            Box::pin(uid_batches::uid_batches(connection, tag, size, batches)).await
        }
        CommandBody::Close => Box::pin(close::close(connection)).await,
        CommandBody::Unselect => close::unselect(connection),
        CommandBody::Expunge => Box::pin(expunge::expunge(connection, None)).await,
        CommandBody::UidExpunge(set) => Box::pin(expunge::expunge(connection, Some(&set))).await,
        CommandBody::Search(search) => Box::pin(search::search(connection, tag, search)).await,
        CommandBody::Sort(sort) => Box::pin(sort::sort(connection, tag, sort)).await,
        CommandBody::Thread(thread) => Box::pin(thread::thread(connection, thread)).await,
        CommandBody::CancelUpdate(tags) => cancel_update::cancel_update(connection, &tags),
        CommandBody::Filter(filter) => Box::pin(filter::filter(connection, tag, filter)).await,
        CommandBody::Fetch(fetch) => Box::pin(fetch::fetch(connection, fetch)).await,
        CommandBody::Store(store) => Box::pin(store::store(connection, store)).await,
        CommandBody::Copy(copy) => Box::pin(copy::copy(connection, copy)).await,
        CommandBody::Move(copy) => Box::pin(copy::move_messages(connection, copy)).await,
        // Handled by the earlier dispatchers. Listed explicitly, so that a new command cannot be forgotten.
        CommandBody::Capability
        | CommandBody::Noop
        | CommandBody::Check
        | CommandBody::Logout
        | CommandBody::Unauthenticate
        | CommandBody::Id(_)
        | CommandBody::Language(_)
        | CommandBody::StartTls
        | CommandBody::Authenticate { .. }
        | CommandBody::Login { .. }
        | CommandBody::Enable(_)
        | CommandBody::Comparator(_)
        | CommandBody::Namespace
        | CommandBody::Compress(_)
        | CommandBody::Idle
        | CommandBody::Notify(_)
        | CommandBody::Select(_)
        | CommandBody::Examine(_)
        | CommandBody::Create { .. }
        | CommandBody::Delete(_)
        | CommandBody::Rename { .. }
        | CommandBody::Subscribe(_)
        | CommandBody::Unsubscribe(_)
        | CommandBody::List(_)
        | CommandBody::Lsub(_)
        | CommandBody::Xlist(_)
        | CommandBody::Status { .. }
        | CommandBody::ESearch(_)
        | CommandBody::GetMetadata(_)
        | CommandBody::SetMetadata(_)
        | CommandBody::SetAcl { .. }
        | CommandBody::DeleteAcl { .. }
        | CommandBody::GetAcl(_)
        | CommandBody::ListRights { .. }
        | CommandBody::MyRights(_)
        | CommandBody::GetQuota(_)
        | CommandBody::GetQuotaRoot(_)
        | CommandBody::SetQuota { .. }
        | CommandBody::GenUrlAuth(_)
        | CommandBody::ResetKey(_)
        | CommandBody::UrlFetch(_) => Ok(Completion::bad("Unsupported command")),
    }
}

/// LOGOUT (RFC 3501 §6.1.3): sends BYE, then the tagged response, then disconnects.
async fn logout(connection: &mut Connection, tag: &Tag) -> CommandResult {
    let bye = Status { tag: None, condition: Condition::Bye, code: None, text: "Logging out" };
    connection.write_status(bye);
    connection.write_status(Completion::ok("Goodbye").status(Some(tag)));
    connection.client.transport.deliver().await?;
    Err(Disconnect::LoggedOut.into())
}

/// Completes a command: sends mailbox updates, then the tagged response. Too many invalid commands close the
/// connection.
async fn finish(
    connection: &mut Connection,
    tag: Option<&Tag>,
    result: CommandResult,
    sync: Option<Expunges>,
) -> Result<Condition, Disconnect> {
    let (completion, mut over) = match result.map_or_else(Failure::into_completion, Ok) {
        Ok(completion) => (completion, None),
        Err(Disconnect::Bye(code, text)) => {
            (Completion::ending(code, text), Some(Disconnect::Bye(code, text)))
        }
        Err(over) => return Err(over),
    };
    if completion.condition == Condition::Bye {
        connection.correct_resume_point();
        write_completion(connection, None, &completion);
        return Err(Disconnect::Interrupted);
    }
    // After the storage was unavailable, do not wait for it a second time to fetch updates.
    let is_unavailable = completion.code == Some(Code::Plain(ResponseCode::Unavailable));
    // Updates follow the last STORE of a batch: the responses to the others would overwrite newer flags.
    if over.is_none() && !is_unavailable && connection.pipeline.stores.is_none() {
        let sync = if completion.condition == Condition::Bad { None } else { sync };
        over = post_command::send_updates(connection, sync).await;
    }
    connection.correct_resume_point();
    if let Some(selected) = connection.session.selected_mut() {
        selected.just_reported = UidSet::new();
    }
    write_completion(connection, tag, &completion);
    count_bad(connection, completion.condition)?;
    if connection.client.framer.is_closed() {
        // Whichever handler hit the unparsable line, the input after it cannot be framed.
        over = over.or(Some(Disconnect::Bye(None, "Protocol error, closing the connection")));
    }
    if let Some(over) = over {
        return Err(over);
    }
    // Back-pressure: pipelined commands run no faster than the client reads.
    connection.client.transport.checkpoint().await.map_err(Disconnect::Lost)?;
    Ok(completion.condition)
}

fn count_bad(connection: &mut Connection, condition: Condition) -> Result<(), Disconnect> {
    if condition != Condition::Bad {
        connection.session.bad_commands = 0;
        return Ok(());
    }
    connection.session.bad_commands += 1;
    let options = &connection.services.options;
    let limit = match connection.session.login {
        Some(_) => options.command.bad_commands_max,
        None => options.before_login.bad_commands_max,
    };
    if connection.session.bad_commands >= limit {
        if connection.session.login.is_none() {
            connection.record_rejection(Limit::BadCommandsBeforeLogin);
        }
        return Err(Disconnect::Bye(None, "Too many invalid commands"));
    }
    Ok(())
}

/// Responds to input that the framer rejected. If the framer has closed, the connection ends after the response.
async fn rejected(connection: &mut Connection, rejection: Rejection) -> Result<(), Disconnect> {
    let completion = refused(connection, rejection.error, rejection.found);
    finish(connection, rejection.tag.as_ref(), Ok(completion), None).await.map(drop)
}

/// Returns the response to malformed input, as a sentence that a webmail can display. Before login the input is never
/// echoed: it may be a password sent at the wrong time.
fn refused(connection: &Connection, error: WireError, found: Found) -> Completion {
    let found = match connection.session.login {
        Some(_) => found,
        None => found.without_text(),
    };
    let text = found.explain(error);
    match error {
        WireError::MailboxName(_) | WireError::ModifiedUtf7(_) => Completion::no(ResponseCode::Cannot, text),
        WireError::TooManyWildcards => Completion::no(ResponseCode::Limit, text),
        WireError::Tag
        | WireError::UnknownCommand
        | WireError::Syntax { .. }
        | WireError::TooDeep
        | WireError::TooManyElements
        | WireError::CharsetForbidden
        | WireError::Base64
        | WireError::Nul
        | WireError::BareCarriageReturn
        | WireError::BareLineFeed
        | WireError::LineTooLong
        | WireError::CommandTooLong
        | WireError::LiteralTooLarge
        | WireError::LiteralForbidden
        | WireError::WrongState
        | WireError::NotAvailable => Completion::bad(text),
    }
}

/// Returns the rejection of a command that is not permitted in the current state.
fn refusal(connection: &Connection, body: &CommandBody) -> Option<Completion> {
    let spec = body.kind().spec();
    let offer = connection.offer();
    if let Err(error) = spec.check(connection.session.state(), |capability| offer.has(capability)) {
        return Some(not_permitted(connection, spec, error));
    }
    let needs_uids = connection.session.enabled.uid_only && body.uses_sequence_numbers();
    needs_uids.then(uid_required)
}

/// RFC 9586 §3.
fn uid_required() -> Completion {
    Completion::bad("Sequence numbers are not allowed after ENABLE UIDONLY")
        .with_plain(ResponseCode::UidRequired)
}

/// Returns the response to a command that the command table does not permit now, saying what the client must do first.
fn not_permitted(connection: &Connection, spec: &CommandSpec, error: WireError) -> Completion {
    let name = spec.name;
    match (error, connection.session.state()) {
        (WireError::WrongState, SessionState::NotAuthenticated) => {
            Completion::bad(format!("Log in first, then use {name}"))
        }
        (WireError::WrongState, SessionState::Authenticated)
            if spec.states.permit(SessionState::Selected) =>
        {
            Completion::bad(format!("Select a mailbox first, then use {name}"))
        }
        (WireError::WrongState, _) => Completion::bad(format!("{name} is possible before login only")),
        _ => Completion::bad(format!("{name} is not offered on this connection")),
    }
}

/// The error for a storage reply of the wrong type.
fn unexpected_reply() -> Failure {
    mailstore::StoreError::Internal("unexpected reply type for the command".to_owned()).into()
}
