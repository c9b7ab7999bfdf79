//! Threads (RFC 8621 §3).

use std::collections::BTreeMap;

use mailstore::emails::{ObjectType, Selection, State};
use mailstore::message::ThreadId;
use serde_json::json;

use super::email;
use super::standard::{self, Get};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::MethodError;
use crate::ids;

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let (threads, state) = match &request.ids {
        Some(given) => (
            given.iter().filter_map(|id| ids::parse_thread(id)).collect(),
            None,
        ),
        None => all(call).await.map(|(threads, state)| (threads, Some(state)))?,
    };
    let snapshot = call
        .user
        .snapshot(Selection {
            threads,
            ..Selection::default()
        })
        .await?;
    let mut members = BTreeMap::<_, Vec<String>>::new();
    for email in &snapshot.emails {
        members
            .entry(email.thread)
            .or_default()
            .push(ids::email(email.id));
    }
    let threads = members
        .into_iter()
        .map(|(id, emails)| json!({ "id": ids::thread(id), "emailIds": emails }));
    request.respond(
        call,
        &ids::state(state.unwrap_or(snapshot.states.thread)),
        &["id", "emailIds"],
        threads.collect(),
    )
}

/// Returns all threads, and the state in which there were exactly those.
async fn all(call: &mut Call<'_>) -> Result<(Vec<ThreadId>, State), MethodError> {
    for _ in 0..standard::CONFLICTS_MAX {
        let (emails, state) = email::all(call, true).await?;
        let found = call
            .user
            .snapshot(Selection {
                emails,
                ..Selection::default()
            })
            .await?;
        if found.states.email == state {
            return Ok((
                found.emails.iter().map(|email| email.thread).collect(),
                found.states.thread,
            ));
        }
    }
    Err(MethodError::unavailable("the account keeps changing"))
}

pub(super) async fn changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    Ok(standard::changes(call, ObjectType::Thread, arguments).await?.0)
}
