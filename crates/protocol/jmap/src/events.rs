//! Pushes changes of state as server-sent events (RFC 8620 §7.3).

use std::time::Duration;

use axum::body::Body;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use futures::future::OptionFuture;
use futures::{FutureExt, StreamExt, stream};
use mailstore::ModSeq;
use mailstore::emails::{Selection, State, States};
use mailstore::event::Event;
use mailstore::ports::BoxStream;
use serde::Deserialize;
use serde_json::{Map, json};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep, sleep_until};

use crate::error::{MethodError, Problem};
use crate::ids;
use crate::login::User;
use crate::server::CONNECTION_AGE_MAX;

pub(crate) const PATH: &str = "/jmap/events";
/// The least time between two reads of the states, so that a stream of changes does not cause a stream of events.
const READ_INTERVAL_MIN: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const PING_SECONDS_MAX: u64 = 300;
/// Reverse proxies end a response that is silent for 50 or 60 seconds.
const SILENCE_MAX: Duration = Duration::from_secs(25);

#[derive(Deserialize)]
pub(crate) struct Parameters {
    types: Option<String>,
    closeafter: Option<String>,
    ping: Option<u64>,
}

/// The states of an account, and the modification sequence that they stand for. The same one can have a provisional and a final form.
#[derive(Clone, Copy, Default)]
struct Position {
    states: States,
    modseq: Option<ModSeq>,
}

/// What one client is told.
struct Source {
    user: User,
    types: Option<Vec<String>>,
    /// `None` after the subscription was lost.
    hints: Option<BoxStream<Event>>,
    /// The states that the client knows.
    told: Position,
    /// When the states are to be read, if they may have changed, and when they were last.
    due: Option<Instant>,
    last_read: Option<Instant>,
    _permit: OwnedSemaphorePermit,
}

pub(crate) async fn serve(
    user: User,
    headers: HeaderMap,
    parameters: Result<Query<Parameters>, QueryRejection>,
) -> Result<Response, Problem> {
    let Query(parameters) =
        parameters.map_err(|error| Problem::new(StatusCode::BAD_REQUEST, error.body_text()))?;
    let closes = match parameters.closeafter.as_deref() {
        Some("state") => true,
        Some("no") | None => false,
        Some(_) => {
            return Err(Problem::new(
                StatusCode::BAD_REQUEST,
                "closeafter is `state` or `no`",
            ));
        }
    };
    let permit = user.session.share.event_sources.clone().try_acquire_owned();
    let mut source = Source {
        _permit: permit.map_err(|_| {
            Problem::new(
                StatusCode::TOO_MANY_REQUESTS,
                "the account has too many event sources",
            )
        })?,
        user,
        types: parameters
            .types
            .filter(|types| types != "*")
            .map(|types| types.split(',').map(str::to_owned).collect()),
        hints: None,
        told: Position::default(),
        due: None,
        last_read: None,
    };
    source.told = Box::pin(source.read()).await?;
    source.last_read = None;
    if let Some(known) = headers.get("last-event-id") {
        source.told = known.to_str().ok().and_then(parse_event_id).unwrap_or_default();
        source.due = Some(Instant::now());
    }
    let ping = parameters
        .ping
        .filter(|seconds| *seconds > 0)
        .map(|seconds| seconds.min(PING_SECONDS_MAX));
    let until = Instant::now() + CONNECTION_AGE_MAX;
    // An ID without data is no event, but a client that reconnects sends it, and so misses nothing.
    let opening = format!("id: {}\n\n", event_id(source.told));
    let events = stream::unfold(Some(source), move |source| async move {
        let mut source = source?;
        let (service, ended) = (source.user.service.clone(), source.user.session.ended.clone());
        let (text, is_last) = tokio::select! {
            change = Box::pin(source.next_change()) => (change, closes),
            Some(()) = OptionFuture::from(ping.map(Duration::from_secs).map(sleep)) => {
                (format!("event: ping\ndata: {}\n\n", json!({ "interval": ping })), false)
            }
            () = ended.cancelled() => return None,
            () = service.connections.drain.begun() => return None,
            () = sleep_until(until) => return None,
        };
        Some((text, (!is_last).then_some(source)))
    });
    let body = Body::from_stream(
        stream::iter([opening])
            .chain(without_silence(events.boxed()))
            .map(Ok::<_, std::convert::Infallible>),
    );
    let unbuffered = (HeaderName::from_static("x-accel-buffering"), "no");
    Ok(([(CONTENT_TYPE, "text/event-stream"), unbuffered], body).into_response())
}

impl Source {
    /// Subscribes if necessary, and then reads the states, so that no later change goes unnoticed.
    async fn read(&mut self) -> Result<Position, MethodError> {
        let mail = &self.user.service.parts.mail;
        let hints = match &mut self.hints {
            Some(hints) => hints,
            none => none.insert(
                self.user
                    .call("watch", |caller| async move { mail.watch(&caller, None).await })
                    .await?,
            ),
        };
        while let Some(hint) = hints.next().now_or_never() {
            if hint.is_none() {
                self.hints = None;
                return Err(MethodError::unavailable("the subscription has ended"));
            }
        }
        self.last_read = Some(Instant::now());
        let now = self
            .user
            .snapshot(Selection {
                is_for_push: true,
                ..Selection::default()
            })
            .await?;
        Ok(Position {
            states: now.states,
            modseq: Some(now.modseq),
        })
    }

    /// Returns the next event. Cancel-safe.
    async fn next_change(&mut self) -> String {
        loop {
            if let (None, Some(hints)) = (self.due, &mut self.hints)
                && hints.next().await.is_none()
            {
                self.hints = None;
            }
            let soonest = self
                .last_read
                .map_or_else(Instant::now, |last| last + READ_INTERVAL_MIN);
            sleep_until(*self.due.get_or_insert(soonest)).await;
            let Ok(now) = self.read().await else {
                self.due = Some(Instant::now() + RETRY_DELAY);
                continue;
            };
            self.due = None;
            let before = std::mem::replace(&mut self.told, now);
            if before.modseq == now.modseq {
                continue;
            }
            let pairs = named(now.states).into_iter().zip(named(before.states));
            let is_wanted = |name: &str| {
                self.types
                    .as_ref()
                    .is_none_or(|types| types.iter().any(|wanted| wanted == name))
            };
            let changed = pairs.filter(|(now, before)| now != before && is_wanted(now.0));
            let changed: Map<_, _> = changed
                .map(|((name, state), _)| (name.to_owned(), ids::state(state).into()))
                .collect();
            if !changed.is_empty() {
                let change =
                    json!({ "@type": "StateChange", "changed": { self.user.account_id(): changed } });
                return format!("event: state\nid: {}\ndata: {change}\n\n", event_id(now));
            }
        }
    }
}

fn named(states: States) -> [(&'static str, State); 4] {
    [
        ("Mailbox", states.mailbox),
        ("Thread", states.thread),
        ("Email", states.email),
        ("EmailDelivery", states.delivery),
    ]
}

fn event_id(position: Position) -> String {
    let states = named(position.states)
        .map(|(_, state)| ids::state(state))
        .join(".");
    position
        .modseq
        .into_iter()
        .fold(states, |states, modseq| format!("{states}.{}", modseq.0))
}

fn parse_event_id(text: &str) -> Option<Position> {
    let mut fields = text.split('.');
    let mut state = || ids::parse_state(fields.next()?);
    let states = States {
        mailbox: state()?,
        thread: state()?,
        email: state()?,
        delivery: state()?,
    };
    Some(Position {
        states,
        modseq: fields.next().and_then(|number| number.parse().ok()).map(ModSeq),
    })
}

/// Adds a comment to each long pause.
fn without_silence(events: BoxStream<String>) -> impl futures::Stream<Item = String> {
    stream::unfold(events, |mut events| async move {
        let text = tokio::time::timeout(SILENCE_MAX, events.next())
            .await
            .unwrap_or_else(|_| Some(":\n".to_owned()))?;
        Some((text, events))
    })
}
