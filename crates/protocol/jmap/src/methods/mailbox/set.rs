//! `Mailbox/set` (RFC 8621 §2.5). IMAP's commands name mailboxes, so each is made on the condition that those names still
//! mean the same mailboxes.

use std::collections::BTreeMap;

use logins::ChangeContext;
use mailstore::annotation::Annotate;
use mailstore::command::{AccountCommand, Command, MailboxCommand};
use mailstore::emails::{CountedMailbox, SORT_ORDER_ENTRY, Snapshot};
use mailstore::mailbox::SpecialUse;
use mailstore::members::MembersCommand;
use mailstore::name::{MailboxName, SEPARATOR, normal_form};
use mailstore::policy::{Condition, Guard};
use mailstore::rights::Rights;
use mailstore::{MailboxId, ModSeq, Reply};
use serde_json::{Value, json};

use super::{Tree, role};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{Failure, MethodError, SetError};
use crate::ids;
use crate::methods::standard::{
    Object, Set, SetResponse, differences, patched, property, take, without_conflict,
};
use crate::sharing::Visit;

const SETTABLE: [&str; 5] = ["name", "parentId", "role", "sortOrder", "isSubscribed"];
/// The properties that take a command of their own, once the mailbox has its name.
const SET_AFTER_NAME: [&str; 3] = ["role", "sortOrder", "isSubscribed"];

/// What a mailbox is to be.
struct Wanted {
    name: MailboxName,
    /// The condition that the parent still has the name with which `name` begins.
    parent: Option<Condition>,
    /// `None` to keep the mailbox's special uses, of which its role shows only one.
    special_use: Option<SpecialUse>,
    sort_order: u32,
    is_subscribed: bool,
}

/// One call's changes.
struct Editor<'a, 'b> {
    call: &'a mut Call<'b>,
    response: SetResponse,
}

pub(in crate::methods) async fn set(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    let removes_emails: bool = take(&mut arguments, "onDestroyRemoveEmails")?;
    let request = Set::parse(call, arguments)?;
    let mut editor = Editor { response: SetResponse::new(request.if_in_state), call };
    let (tree, modseq) = editor.read().await?;
    editor.response.begin_at(editor.call, modseq);
    for (name, record) in parents_first(request.create) {
        let created = Box::pin(editor.create(&record)).await;
        editor.response.record_creation(editor.call, name, created)?;
    }
    for (id, patch) in request.update {
        let id = editor.call.id(&id).to_owned();
        let updated = Box::pin(editor.update(&id, &patch)).await;
        editor.response.record_update(id, updated)?;
    }
    let mut destroyed: Vec<_> = request.destroy.iter().map(|id| editor.call.id(id).to_owned()).collect();
    destroyed.sort_by_key(|id| {
        std::cmp::Reverse(tree.find(id).map_or(usize::MAX, |mailbox| mailbox.name.as_str().len()))
    });
    for id in destroyed {
        let outcome = without_conflict!(editor.destroy(&id, removes_emails).await);
        editor.response.record_destruction(id, outcome)?;
    }
    let now = match editor.call.user.mailboxes().await {
        // The user has destroyed the last mailbox that was shared with them.
        Err(error) if error.is_no_account() && editor.call.user.is_guest() => Snapshot::default(),
        now => now?.0,
    };
    Ok(editor.response.finish_at(editor.call, ids::state(now.states.mailbox), now.modseq))
}

/// Orders creations so that each follows the one that it names as its parent. Those in a cycle come last, and fail.
fn parents_first(creations: BTreeMap<String, Object>) -> Vec<(String, Object)> {
    let depth = |name: &String| {
        let ancestors = std::iter::successors(Some(name.as_str()), |name| {
            creations.get(*name)?.get("parentId")?.as_str()?.strip_prefix('#')
        });
        ancestors.take(mailstore::name::NAME_DEPTH_MAX + 1).count()
    };
    let depths: Vec<_> = creations.keys().map(depth).collect();
    let mut ordered: Vec<_> = depths.into_iter().zip(creations).collect();
    ordered.sort_by_key(|(depth, _)| *depth);
    ordered.into_iter().map(|(_, creation)| creation).collect()
}

fn named(mailbox: &CountedMailbox) -> Condition {
    Condition::Named(mailbox.name.clone(), mailbox.id)
}

/// See [`Wanted::special_use`].
fn wanted_use(
    tree: &Tree,
    record: &Value,
    current: Option<&CountedMailbox>,
) -> Result<Option<SpecialUse>, SetError> {
    let role_name: Option<String> = property(record, "role")?;
    let special_use = match &role_name {
        name if current.is_some_and(|current| role(current) == *name) => None,
        _ if current.is_some_and(|current| current.name.is_inbox()) => {
            return Err(SetError::property("role", "INBOX keeps its role"));
        }
        Some(name) => {
            let special_use = SpecialUse::named(&format!("\\{name}"));
            let is_free = |special_use: &SpecialUse| {
                tree.0
                    .values()
                    .all(|other| !other.special_use.contains(*special_use) || Some(other) == current)
            };
            Some(special_use.filter(is_free).ok_or_else(|| {
                SetError::property("role", "the role is unknown, or another mailbox has it")
            })?)
        }
        None => Some(SpecialUse::NONE),
    };
    Ok(special_use)
}

impl Editor<'_, '_> {
    /// Returns the guard of a command that was planned at a modification sequence, and depends on these conditions.
    fn guard(&self, modseq: ModSeq, conditions: impl IntoIterator<Item = Condition>) -> Guard {
        Guard {
            modseq: self.response.is_conditional(self.call).then_some(modseq),
            conditions: conditions.into_iter().collect(),
        }
    }

    async fn read(&mut self) -> Result<(Tree, ModSeq), MethodError> {
        let (tree, snapshot) = Tree::read(self.call.user).await?;
        self.response.observe(self.call, ids::state(snapshot.states.mailbox))?;
        Ok((tree, snapshot.modseq))
    }

    async fn submit(
        &mut self,
        command: MailboxCommand,
        guard: Guard,
        mailbox: Option<MailboxId>,
    ) -> Result<Reply, Failure> {
        self.call.submit(Command::Mailbox(command), guard, ChangeContext { mailbox, target: None }).await
    }

    /// Subscriptions are in the user's own account, also those to the mailboxes of another.
    async fn subscribe(
        &mut self,
        tree: &Tree,
        name: MailboxName,
        subscribed: bool,
        guard: Guard,
    ) -> Result<(), Failure> {
        let Some(visit) = &tree.1 else {
            return self.submit(MailboxCommand::Subscribe { name, subscribed }, guard, None).await.map(drop);
        };
        let command = &if visit.is_of_member() {
            let mailbox =
                tree.0.values().find(|mailbox| mailbox.name == name).ok_or_else(SetError::not_found)?.id;
            let subscribe = MembersCommand::Subscribe { account: self.call.user.owner, mailbox, subscribed };
            Command::Account(AccountCommand::Members(subscribe))
        } else {
            Command::Mailbox(MailboxCommand::Subscribe { name: visit.subscription(&name)?, subscribed })
        };
        let home = self.call.user.at_home();
        let request = self.call.next_request();
        let mail = &home.service.parts.mail;
        let submitted = home.call("submit", |caller| async move {
            mail.submit(&caller, request, command.clone(), Vec::new()).await
        });
        self.call.changing(submitted).await.map(drop)
    }

    /// Checks the settable properties of a record, which describes a new mailbox or this one.
    fn wanted(
        &self,
        tree: &Tree,
        record: &Value,
        current: Option<&CountedMailbox>,
    ) -> Result<Wanted, SetError> {
        let parent = property::<Option<String>>(record, "parentId").and_then(|id| {
            id.map(|id| {
                tree.find(self.call.id(&id))
                    .ok_or_else(|| SetError::property("parentId", "there is no such mailbox"))
            })
            .transpose()
        });
        let name = self.wanted_name(tree, record, parent.clone().unwrap_or_default(), current);
        let special_use = wanted_use(tree, record, current);
        let sort_order = property::<u32>(record, "sortOrder").and_then(|order| {
            (order < 1 << 31)
                .then_some(order)
                .ok_or_else(|| SetError::property("sortOrder", "it must be below 2^31"))
        });
        let is_subscribed = property::<Option<bool>>(record, "isSubscribed");
        let errors = [
            parent.as_ref().err(),
            name.as_ref().err(),
            special_use.as_ref().err(),
            sort_order.as_ref().err(),
            is_subscribed.as_ref().err(),
        ];
        SetError::merge(errors.into_iter().flatten().cloned())?;
        Ok(Wanted {
            name: name?,
            parent: parent?.map(named),
            special_use: special_use?,
            sort_order: sort_order?,
            is_subscribed: is_subscribed?.unwrap_or(true),
        })
    }

    fn wanted_name(
        &self,
        tree: &Tree,
        record: &Value,
        parent: Option<&CountedMailbox>,
        current: Option<&CountedMailbox>,
    ) -> Result<MailboxName, SetError> {
        let own: String = property(record, "name")?;
        let keeps_name = current.is_some_and(|current| tree.own_name(current) == own);
        if !keeps_name && (own.trim().is_empty() || own.contains([SEPARATOR, '%', '*'])) {
            return Err(SetError::property("name", "a name is not empty, and has no /, % or *"));
        }
        let own = if keeps_name { own.as_str().into() } else { normal_form(&own) };
        let name =
            parent.map_or_else(|| own.to_string(), |parent| format!("{}{SEPARATOR}{own}", parent.name));
        let name =
            MailboxName::parse(&name).map_err(|error| SetError::property("name", error.to_string()))?;
        if current.is_none_or(|current| current.name != name) {
            self.check_new_name(tree, &name, current)?;
        }
        Ok(name)
    }

    fn check_new_name(
        &self,
        tree: &Tree,
        name: &MailboxName,
        current: Option<&CountedMailbox>,
    ) -> Result<(), SetError> {
        if current.is_some_and(|current| current.name.is_inbox()) {
            return Err(SetError::new("forbidden", "INBOX cannot be renamed or moved"));
        }
        if current.is_some_and(|current| name.is_below(&current.name)) {
            return Err(SetError::property("parentId", "a mailbox cannot be below itself"));
        }
        if let Some(other) = tree.0.values().find(|other| other.name == *name) {
            return Err(SetError::new("alreadyExists", "its parent has a mailbox of this name")
                .with("existingId", tree.id(other.id).into()));
        }
        if self.call.user.service.options.reserved_names.iter().any(|reserved| reserved == name.as_str()) {
            Err(SetError::property("name", "the name is reserved for shared mailboxes"))
        } else {
            Ok(())
        }
    }

    async fn create(&mut self, record: &Object) -> Result<Value, Failure> {
        let blank =
            json!({ "name": null, "parentId": null, "role": null, "sortOrder": 0, "isSubscribed": true });
        let requested = patched(blank, record, &SETTABLE)?;
        let (id, wanted) = without_conflict!(self.make(&requested).await)?;
        let tree = self.converge(id, &wanted, &SET_AFTER_NAME).await?;
        let created = tree.0.get(&id).ok_or_else(SetError::not_found)?;
        Ok(differences(&tree.object(created), &Value::Object(record.clone())))
    }

    async fn make(&mut self, record: &Value) -> Result<(MailboxId, Wanted), Failure> {
        let (tree, modseq) = self.read().await?;
        let mut wanted = self.wanted(&tree, record, None)?;
        let name = wanted.name.clone();
        let special_use = wanted.special_use.take().unwrap_or_default();
        let guard = self.guard(modseq, wanted.parent.clone());
        match self.submit(MailboxCommand::Create { name, special_use }, guard, None).await? {
            Reply::Created { mailbox } => Ok((mailbox, wanted)),
            _ => Err(MethodError::new("serverFail", "the storage has not named the new mailbox").into()),
        }
    }

    async fn update(&mut self, id: &str, patch: &Object) -> Result<Value, Failure> {
        let (id, wanted, requested) = without_conflict!(self.rename(id, patch).await)?;
        // Writing back the others would undo a concurrent change.
        let mut named = SET_AFTER_NAME.to_vec();
        named.retain(|property| patch.contains_key(*property));
        let tree = self.converge(id, &wanted, &named).await?;
        let actual = tree.0.get(&id).map(|mailbox| tree.object(mailbox)).ok_or_else(SetError::not_found)?;
        Ok(differences(&actual, &requested))
    }

    /// Checks a patch, and gives the mailbox its name. The entry moves the owner's subscriptions. Those of another user are
    /// stored by name in that user's account, so they follow one by one, unless the user is a member.
    async fn rename(&mut self, id: &str, patch: &Object) -> Result<(MailboxId, Wanted, Value), Failure> {
        let (tree, modseq) = self.read().await?;
        let current = tree.find(id).ok_or_else(SetError::not_found)?;
        let requested = patched(tree.object(current), patch, &SETTABLE)?;
        let wanted = self.wanted(&tree, &requested, Some(current))?;
        if wanted.name != current.name {
            let from = current.name.clone();
            let to = wanted.name.clone();
            let guard = self.guard(modseq, wanted.parent.clone().into_iter().chain([named(current)]));
            self.submit(MailboxCommand::Rename { from, to }, guard, Some(current.id)).await?;
            if tree.1.as_ref().is_none_or(Visit::is_of_member) {
                return Ok((current.id, wanted, requested));
            }
            let moved = tree
                .0
                .values()
                .filter(|mailbox| mailbox.id == current.id || mailbox.name.is_below(&current.name));
            for old in moved.filter(|mailbox| mailbox.is_subscribed).map(|mailbox| &mailbox.name) {
                let new = old.rebased(&current.name, &wanted.name).unwrap_or_else(|| wanted.name.clone());
                for (name, subscribed) in [(old.clone(), false), (new, true)] {
                    self.subscribe(&tree, name, subscribed, Guard::default()).await?;
                }
            }
        }
        Ok((current.id, wanted, requested))
    }

    /// Gives a mailbox these properties, and returns the account's mailboxes as they are then.
    async fn converge(
        &mut self,
        id: MailboxId,
        wanted: &Wanted,
        properties: &[&str],
    ) -> Result<Tree, Failure> {
        for property in properties {
            // The mailbox may have been created or renamed already, so a refusal is reported as another value of the property.
            let changed = without_conflict!(self.change(id, wanted, property).await);
            drop(self.response.of_record(changed)?);
        }
        Ok(self.read().await?.0)
    }

    async fn change(&mut self, id: MailboxId, wanted: &Wanted, property: &str) -> Result<(), Failure> {
        let (tree, modseq) = self.read().await?;
        let current = tree.0.get(&id).ok_or_else(SetError::not_found)?;
        let name = current.name.clone();
        let guard = self.guard(modseq, [named(current)]);
        let command = match property {
            "role" if wanted.special_use.is_some_and(|uses| uses != current.special_use) => {
                MailboxCommand::Annotate(Annotate {
                    mailbox: Some(name),
                    user: self.call.user.account(),
                    changes: Vec::new(),
                    special_use: wanted.special_use,
                    search: None,
                })
            }
            "sortOrder" if wanted.sort_order != current.sort_order && tree.1.is_none() => {
                let order = (wanted.sort_order > 0).then(|| wanted.sort_order.to_string());
                return self.call.annotate(Some(name), SORT_ORDER_ENTRY, order, guard).await;
            }
            "isSubscribed" if wanted.is_subscribed != current.is_subscribed => {
                return self.subscribe(&tree, name, wanted.is_subscribed, guard).await;
            }
            _ => return Ok(()),
        };
        self.submit(command, guard, Some(id)).await.map(drop)
    }

    async fn destroy(&mut self, id: &str, removes_emails: bool) -> Result<(), Failure> {
        let (tree, modseq) = self.read().await?;
        let mailbox = tree.find(id).ok_or_else(SetError::not_found)?;
        if mailbox.name.is_inbox() {
            return Err(SetError::new("forbidden", "INBOX cannot be destroyed").into());
        }
        if tree.0.values().any(|other| other.parent == Some(mailbox.id)) {
            return Err(SetError::bare("mailboxHasChild").into());
        }
        let rights = tree.rights(mailbox.id);
        if !rights.contains(Rights::DELETE_MAILBOX) {
            return Err(SetError::new("forbidden", "the owner has not allowed this in that mailbox").into());
        }
        // Whether an unreadable mailbox is empty must not show.
        if (mailbox.counts.emails > 0 || !rights.contains(Rights::READ)) && !removes_emails {
            return Err(SetError::bare("mailboxHasEmail").into());
        }
        let name = mailbox.name.clone();
        let mut conditions = vec![named(mailbox)];
        // Neither must hidden children, which stay as in IMAP.
        if tree.1.is_none() {
            conditions.push(Condition::Childless(name.clone()));
        }
        if !removes_emails {
            conditions.push(Condition::Empty(mailbox.id));
        }
        let guard = self.guard(modseq, conditions);
        self.submit(MailboxCommand::Delete { name: name.clone() }, guard, Some(mailbox.id)).await?;
        if mailbox.is_subscribed && !tree.1.as_ref().is_some_and(Visit::is_of_member) {
            self.subscribe(&tree, name, false, Guard::default()).await?;
        }
        Ok(())
    }
}
