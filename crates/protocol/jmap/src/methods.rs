//! The table of methods, and those of the core.

mod copy;
mod email;
mod identity;
mod mailbox;
mod quota;
mod script;
mod snippet;
mod standard;
mod submission;
mod thread;
mod vacation;

use std::collections::BTreeSet;
use std::future::ready;

use futures::future::BoxFuture;
use serde_json::{Map, Value, json};

use crate::call::{Arguments, Call, MethodResult};
use crate::error::{MethodError, SetError};
use crate::ids::MailboxIds;
use crate::session::{CORE, MAIL, QUOTA, SIEVE, SUBMISSION, VACATION};
pub(crate) use email::SORTS as EMAIL_SORTS;
pub(crate) use script::capability as sieve_capability;
pub(crate) use submission::capability as submission_capability;

type Handler = for<'a, 'b> fn(&'a mut Call<'b>, Arguments) -> BoxFuture<'a, MethodResult>;

#[derive(Clone, Copy)]
pub(crate) struct Method {
    pub(crate) name: &'static str,
    capability: &'static str,
    handler: Handler,
}

macro_rules! methods {
    ($($name:literal in $capability:ident = $handler:path;)+) => {
        &[$(Method { name: $name, capability: $capability, handler: |call, arguments| Box::pin($handler(call, arguments)) }),+]
    };
}

const METHODS: &[Method] = methods! {
    "Core/echo" in CORE = echo;
    "Blob/copy" in CORE = copy::blobs;
    "PushSubscription/get" in CORE = push_get;
    "PushSubscription/set" in CORE = push_set;
    "Mailbox/get" in MAIL = mailbox::get;
    "Mailbox/changes" in MAIL = mailbox::changes;
    "Mailbox/query" in MAIL = mailbox::query;
    "Mailbox/queryChanges" in MAIL = mailbox::query_changes;
    "Mailbox/set" in MAIL = mailbox::set;
    "Thread/get" in MAIL = thread::get;
    "Thread/changes" in MAIL = thread::changes;
    "Email/get" in MAIL = email::get;
    "Email/changes" in MAIL = email::changes;
    "Email/query" in MAIL = email::query;
    "Email/queryChanges" in MAIL = email::query_changes;
    "Email/set" in MAIL = email::set;
    "Email/copy" in MAIL = copy::emails;
    "Email/import" in MAIL = email::import;
    "Email/parse" in MAIL = email::parse;
    "SearchSnippet/get" in MAIL = snippet::get;
    "Identity/get" in SUBMISSION = identity::get;
    "Identity/changes" in SUBMISSION = identity::changes;
    "Identity/set" in SUBMISSION = identity::set;
    "EmailSubmission/get" in SUBMISSION = submission::get;
    "EmailSubmission/changes" in SUBMISSION = submission::changes;
    "EmailSubmission/query" in SUBMISSION = submission::query;
    "EmailSubmission/queryChanges" in SUBMISSION = submission::query_changes;
    "EmailSubmission/set" in SUBMISSION = submission::set;
    "VacationResponse/get" in VACATION = vacation::get;
    "VacationResponse/set" in VACATION = vacation::set;
    "Quota/get" in QUOTA = quota::get;
    "Quota/changes" in QUOTA = quota::changes;
    "Quota/query" in QUOTA = quota::query;
    "Quota/queryChanges" in QUOTA = quota::query_changes;
    "SieveScript/get" in SIEVE = script::get;
    "SieveScript/set" in SIEVE = script::set;
    "SieveScript/query" in SIEVE = script::query;
    "SieveScript/validate" in SIEVE = script::validate;
};

/// Returns the names of all methods.
pub fn method_names() -> impl Iterator<Item = &'static str> {
    METHODS.iter().map(|method| method.name)
}

/// The methods that find Emails, and then read the content of their copies.
const CONTENT_READERS: [&str; 2] = ["Email/get", "SearchSnippet/get"];

impl Method {
    /// Returns a method of a capability that the request uses. Mail implies the core, submission and quotas, which clients leave out.
    pub(crate) fn named(name: &str, call: &Call<'_>) -> Option<Self> {
        let uses = |capability: &str| call.using.iter().any(|used| used == capability);
        let is_usable = |method: &Self| {
            uses(method.capability) || ([CORE, SUBMISSION, QUOTA].contains(&method.capability) && uses(MAIL))
        };
        METHODS.iter().copied().find(|method| method.name == name).filter(is_usable)
    }

    pub(crate) async fn run(self, call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
        call.user = call.account(arguments.get("accountId")).unwrap_or(call.user);
        if call.user.is_guest() && ![CORE, MAIL].contains(&self.capability) {
            call.user.check_account().await?;
            return Err(MethodError::new(
                "accountNotSupportedByMethod",
                "a shared account has only mail; send from your own account",
            ));
        }
        let again = CONTENT_READERS.contains(&self.name).then(|| arguments.clone());
        let reserved = call.memory.bytes();
        let mut response = match ((self.handler)(call, arguments).await, again) {
            (Err(error), Some(arguments)) if error == MethodError::REMOVED => {
                call.memory.shrink_to(reserved);
                (self.handler)(call, arguments).await?
            }
            (response, _) => response?,
        };
        if self.capability != CORE {
            response["accountId"] = call.user.account_id().into();
        }
        Ok(response)
    }
}

/// Runs the parsers of arguments that need no account; for fuzzing.
pub(crate) fn check_arguments(arguments: &Arguments) {
    drop(
        arguments
            .get("filter")
            .map(|filter| email::parse_filter(filter, &|id| MailboxIds::default().parse(id))),
    );
}

fn echo(_: &mut Call<'_>, arguments: Arguments) -> impl Future<Output = MethodResult> + use<> {
    ready(Ok(Value::Object(arguments)))
}

fn push_get(_: &mut Call<'_>, mut arguments: Arguments) -> impl Future<Output = MethodResult> + use<> {
    ready(
        standard::take::<BTreeSet<String>>(&mut arguments, "ids")
            .map(|ids| json!({ "list": [], "notFound": ids })),
    )
}

/// The server calls no URL that a user has chosen.
#[expect(clippy::needless_pass_by_value, reason = "the signature of a method")]
fn push_set(_: &mut Call<'_>, arguments: Arguments) -> impl Future<Output = MethodResult> + use<> {
    let refuse = |argument: &str, error: SetError| {
        let keys = arguments
            .get(argument)
            .and_then(Value::as_object)
            .into_iter()
            .flat_map(Map::keys)
            .map(String::as_str);
        let items =
            arguments.get(argument).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
        let ids = keys.chain(items).take(crate::limits::OBJECTS_MAX);
        standard::or_null(ids.map(|id| (id.to_owned(), error.clone().into_value())).collect())
    };
    ready(Ok(json!({
        "notCreated": refuse("create", SetError::new("forbidden", "push subscriptions are not offered; use the event source")),
        "notUpdated": refuse("update", SetError::not_found()),
        "notDestroyed": refuse("destroy", SetError::not_found()),
    })))
}
