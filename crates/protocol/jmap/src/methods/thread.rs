//! Threads (RFC 8621 §3).

use std::collections::{BTreeMap, BTreeSet};

use mailstore::emails::{ObjectType, Selection, State};
use mailstore::message::ThreadId;
use serde_json::json;

use super::email;
use super::standard::{self, Get};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::MethodError;
use crate::ids;
use crate::limits::CONFLICTS_MAX;

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let (threads, state) = match &request.ids {
        Some(given) => (given.iter().filter_map(|id| ids::parse_thread(id)).collect(), None),
        None => all(call).await.map(|(threads, state)| (threads, Some(state)))?,
    };
    let snapshot = call.user.snapshot(Selection { threads, ..Selection::default() }).await?;
    let mut members = BTreeMap::<_, Vec<String>>::new();
    for email in &snapshot.emails {
        members.entry(email.thread).or_default().push(ids::email(email.id));
    }
    let threads =
        members.into_iter().map(|(id, emails)| json!({ "id": ids::thread(id), "emailIds": emails }));
    request.respond(
        call,
        &ids::state(state.unwrap_or(snapshot.states.thread)),
        &["id", "emailIds"],
        threads.collect(),
    )
}

/// Returns the state at the start of the call, and those of its threads that still exist.
async fn all(call: &mut Call<'_>) -> Result<(Vec<ThreadId>, State), MethodError> {
    let state = call.user.snapshot(Selection::default()).await?.states.thread;
    for _ in 0..CONFLICTS_MAX {
        let (emails, _) = email::all(call, true).await?;
        let count = emails.len();
        let selection = Selection { emails, ..Selection::default() };
        let found = call.user.snapshot(selection).await?.emails;
        // A destroyed Email may have stood for a thread that has others.
        if found.len() == count {
            let changes =
                standard::logged_changes(call, ObjectType::Thread, &ids::state(state), u64::MAX).await?;
            let newer: BTreeSet<_> = changes.created.iter().map(|id| ThreadId(id.0)).collect();
            let threads = found.iter().map(|email| email.thread);
            return Ok((threads.filter(|thread| !newer.contains(thread)).collect(), state));
        }
    }
    Err(MethodError::unavailable("the account keeps changing"))
}

pub(super) async fn changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    Ok(standard::changes(call, ObjectType::Thread, arguments).await?.0)
}
