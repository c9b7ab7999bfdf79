//! What a method call works with.

use std::collections::BTreeMap;

use bytes::Bytes;
use mailstore::annotation::{
    Annotate, AnnotationChange, AnnotationQuery, AnnotationScope, EntryDepth, EntryName,
};
use mailstore::command::{Command, MailboxCommand};
use mailstore::emails::{Profile, Selection, Snapshot};
use mailstore::name::MailboxName;
use mailstore::policy::Guard;
use mailstore::{ModSeq, Reply, RequestId, StoreError};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::error::{Failure, MethodError};
use crate::login::User;
use crate::memory::Reservation;
use crate::sharing::Visit;

pub(crate) type Arguments = Map<String, Value>;
pub(crate) type MethodResult = Result<Value, MethodError>;

/// The state of a request, and of its current call.
pub(crate) struct Call<'a> {
    /// The user, in the account of the current call.
    pub(crate) user: &'a User,
    /// The user in their own account, and then in each other one that the request names.
    accounts: &'a [User],
    /// Whether another account has turned out to share nothing, so that the client's session is out of date.
    pub(crate) has_lost_account: bool,
    /// Holds the request and its responses.
    pub(crate) memory: Reservation,
    pub(crate) using: Vec<String>,
    /// The IDs of the records that the request has created, by their creation IDs.
    pub(crate) created_ids: BTreeMap<String, String>,
    /// Whether the current call may have changed something.
    pub(crate) may_have_changed: bool,
    /// By how much the commands of the request have raised the account's modification sequence.
    pub(crate) own_steps: u64,
    /// Whether the request has failed to create an Email. It may have been meant to replace a draft that a later call destroys.
    pub(crate) keeps_drafts: bool,
    /// The response of a call that the current one has made.
    pub(crate) implicit_response: Option<(&'static str, Value)>,
}

impl<'a> Call<'a> {
    pub(crate) fn new(
        accounts: &'a [User],
        memory: Reservation,
        using: Vec<String>,
        created_ids: BTreeMap<String, String>,
    ) -> Self {
        Self {
            user: &accounts[0],
            accounts,
            has_lost_account: false,
            memory,
            using,
            created_ids,
            may_have_changed: false,
            own_steps: 0,
            keeps_drafts: false,
            implicit_response: None,
        }
    }

    /// Begins the next call, and returns the memory that is in use before it.
    pub(crate) fn begin(&mut self) -> usize {
        self.may_have_changed = false;
        self.implicit_response = None;
        self.user = &self.accounts[0];
        self.memory.bytes()
    }

    /// Returns the user in the account that an argument names.
    pub(crate) fn account(&self, id: Option<&Value>) -> Option<&'a User> {
        let id = crate::ids::parse_account(id?.as_str()?)?;
        self.accounts.iter().find(|user| user.account() == id)
    }

    /// Checks `accountId`, and parses the other arguments.
    pub(crate) fn parse<T: DeserializeOwned>(&self, mut arguments: Arguments) -> Result<T, MethodError> {
        match arguments.remove("accountId") {
            Some(Value::String(id)) if id == self.user.account_id() => {}
            Some(Value::String(_)) => return Err(MethodError::bare("accountNotFound")),
            _ => return Err(MethodError::arguments("accountId must be a string")),
        }
        // Clients send null for any argument that they do not use.
        arguments.retain(|_, value| !value.is_null());
        serde_json::from_value(Value::Object(arguments))
            .map_err(|error| MethodError::arguments(format!("{:.300}", error.to_string())))
    }

    /// Returns the ID itself, or that of the record which a creation ID with `#` names.
    pub(crate) fn id<'b>(&'b self, given: &'b str) -> &'b str {
        given.strip_prefix('#').and_then(|name| self.created_ids.get(name)).map_or(given, String::as_str)
    }

    pub(crate) fn next_request(&self) -> RequestId {
        self.user.session.storage.next_request(self.user.service.parts.environment.steady_now())
    }

    /// Awaits a change. Unless it is refused, it may have taken effect, also if this is cancelled.
    pub(crate) async fn changing<T>(
        &mut self,
        change: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, Failure> {
        let before = std::mem::replace(&mut self.may_have_changed, true);
        let result = change.await;
        if matches!(
            result,
            Err(StoreError::Rejected(_)
                | StoreError::Refused(_)
                | StoreError::Limit(_)
                | StoreError::NoSpace)
        ) {
            self.may_have_changed = before;
        }
        Ok(result?)
    }

    /// Commits a command, unless the account has changed in a way that the guard excludes.
    pub(crate) async fn submit(
        &mut self,
        command: Command,
        guard: Guard,
        context: logins::ChangeContext,
    ) -> Result<Reply, Failure> {
        let user = self.user;
        let request = self.next_request();
        let sent = &command;
        let parts = &user.service.parts;
        let guard = &guard;
        let submitted = user.call("submit", |caller| async move {
            match (guard.modseq, &guard.conditions[..]) {
                (None, []) => parts.mail.submit(&caller, request, sent.clone(), Vec::new()).await,
                (Some(modseq), []) => parts.emails.submit_if(&caller, request, sent.clone(), modseq).await,
                _ => parts.emails.submit_guarded(&caller, request, sent.clone(), guard).await,
            }
        });
        let reply = self.changing(submitted).await?;
        self.own_steps += u64::from(matches!(command, Command::Mailbox(_)) || own_modseq(&reply).is_some());
        user.session.storage.log_change(user.account(), &command, &reply, context);
        Ok(reply)
    }

    /// Sets or removes a private annotation of a mailbox, or of the account.
    pub(crate) async fn annotate(
        &mut self,
        mailbox: Option<MailboxName>,
        entry: &str,
        value: Option<String>,
        guard: Guard,
    ) -> Result<(), Failure> {
        let value = value.map(Into::into);
        let annotate = Annotate {
            mailbox,
            user: self.user.account(),
            changes: EntryName::parse(entry)
                .map(|entry| AnnotationChange { entry, value })
                .into_iter()
                .collect(),
            special_use: None,
            search: None,
        };
        self.submit(Command::Mailbox(MailboxCommand::Annotate(annotate)), guard, Default::default())
            .await
            .map(drop)
    }
}

/// Returns the modification sequence of a change of messages; `None` if nothing has changed, and it may be somebody else's.
pub(crate) fn own_modseq(reply: &Reply) -> Option<ModSeq> {
    match reply {
        Reply::Appended(appended) => Some(appended.modseq),
        Reply::Copied(copied) => Some(copied.modseq),
        Reply::Stored(stored) if !stored.changed.is_empty() => Some(stored.modseq),
        Reply::Expunged(expunged) if !expunged.uids.is_empty() => Some(expunged.modseq),
        _ => None,
    }
}

impl User {
    pub(crate) async fn snapshot(&self, selection: Selection) -> Result<Snapshot, MethodError> {
        let emails = &self.service.parts.emails;
        let selection = &selection;
        Ok(self.call("snapshot", |caller| async move { emails.snapshot(&caller, selection).await }).await?)
    }

    /// Returns the mailboxes and the states. In another account, also the user's rights, which are at least as new.
    pub(crate) async fn mailboxes(&self) -> Result<(Snapshot, Option<Visit>), MethodError> {
        let selection = Selection { has_mailboxes: true, ..Selection::default() };
        let mut snapshot = self.snapshot(selection).await?;
        let visit = Box::pin(self.visit()).await?;
        if let Some(visit) = &visit {
            snapshot.states.mailbox = visit.convert(snapshot.states.mailbox);
            for mailbox in &mut snapshot.mailboxes {
                mailbox.is_subscribed = visit.is_subscribed(mailbox.id, &mailbox.name);
            }
        }
        Ok((snapshot, visit))
    }

    pub(crate) async fn profile(&self) -> Result<Profile, MethodError> {
        let emails = &self.service.parts.emails;
        Ok(self.call("profile", |caller| async move { emails.profile(&caller).await }).await?)
    }

    /// Returns a private annotation of the account.
    pub(crate) async fn annotation(&self, entry: &str) -> Result<Option<Bytes>, MethodError> {
        let query = &AnnotationQuery {
            scope: AnnotationScope::Server,
            entries: EntryName::parse(entry).into_iter().collect(),
            depth: EntryDepth::Entry,
        };
        let mail = &self.service.parts.mail;
        let found =
            self.call("annotations", |caller| async move { mail.annotations(&caller, query).await }).await?;
        Ok(found.into_iter().next().map(|found| found.value))
    }
}
