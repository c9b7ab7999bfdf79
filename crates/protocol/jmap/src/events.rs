//! Pushes changes of state as server-sent events (RFC 8620 §7.3).

use std::time::Duration;

use axum::body::Body;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use futures::future::{OptionFuture, join_all, select_all};
use futures::{FutureExt, StreamExt, stream};
use mailstore::ModSeq;
use mailstore::emails::{Selection, State, States};
use mailstore::event::Event;
use mailstore::ports::BoxStream;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::error::{MethodError, Problem};
use crate::ids;
use crate::login::User;
use crate::server::CONNECTION_AGE_MAX;
use crate::sharing::PATIENCE;

pub(crate) const PATH: &str = "/jmap/events";
/// The least time between two reads of the states, so that a stream of changes does not cause a stream of events.
const READ_INTERVAL_MIN: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often an account that shares nothing any more is asked again.
const REVOKED_RETRY_DELAY: Duration = Duration::from_mins(1);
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
    own: Watched,
    /// The accounts that share mailboxes with the user, except the public one.
    shared: Vec<Watched>,
    types: Option<Vec<String>>,
    _permit: OwnedSemaphorePermit,
}

/// One account of a source.
struct Watched {
    user: User,
    /// `None` after the subscription was lost.
    hints: Option<BoxStream<Event>>,
    /// The states that the client knows.
    told: Position,
    /// When the states are to be read, if they may have changed, and when they were last.
    due: Option<Instant>,
    last_read: Option<Instant>,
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
            return Err(Problem::new(StatusCode::BAD_REQUEST, "closeafter is `state` or `no`"));
        }
    };
    let permit = user.session.share.event_sources.clone().try_acquire_owned();
    let mut source = Source {
        _permit: permit.map_err(|_| {
            Problem::new(StatusCode::TOO_MANY_REQUESTS, "the account has too many event sources")
        })?,
        own: Watched::of(user),
        shared: Vec::new(),
        types: parameters
            .types
            .filter(|types| types != "*")
            .map(|types| types.split(',').map(str::to_owned).collect()),
    };
    let last_event = headers.get("last-event-id").map(|id| id.to_str().unwrap_or_default());
    Box::pin(source.open(last_event)).await?;
    let ping = parameters.ping.filter(|seconds| *seconds > 0).map(|seconds| seconds.min(PING_SECONDS_MAX));
    let until = Instant::now() + CONNECTION_AGE_MAX;
    // An ID without data is no event, but a client that reconnects sends it, and so misses nothing.
    let opening = format!("id: {}\n\n", source.event_id());
    let events = stream::unfold(Some(source), move |source| async move {
        let mut source = source?;
        let service = source.own.user.service.clone();
        let ended = source.own.user.session.ended.clone();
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
    let body =
        Body::from_stream(stream::iter([opening]).chain(without_silence(events.boxed())).map(Ok::<_, !>));
    let unbuffered = (HeaderName::from_static("x-accel-buffering"), "no");
    Ok(([(CONTENT_TYPE, "text/event-stream"), unbuffered], body).into_response())
}

impl Source {
    /// Reads the states from which the events begin. A client that names its last event is told what it has missed.
    async fn open(&mut self, last_event: Option<&str>) -> Result<(), MethodError> {
        self.own.told = self.own.read().await?;
        self.own.last_read = None;
        let mut owners = self.own.user.owners().await?.found;
        owners.retain(|owner| !owner.is_public);
        self.shared =
            owners.iter().map(|owner| Watched::of(self.own.user.in_account(owner.account))).collect();
        let reads = self.shared.iter_mut().map(|watched| async move {
            match timeout(PATIENCE, watched.read()).await {
                Ok(Ok(now)) => watched.told = now,
                _ => watched.due = Some(Instant::now()),
            }
        });
        join_all(reads).await;
        if let Some(last) = last_event {
            let (own, shared) = last.split_once('+').unwrap_or((last, ""));
            self.own.resume(parse_event_id(own).unwrap_or_default());
            if self.shared_digest().is_some_and(|digest| digest != shared) {
                self.shared.iter_mut().for_each(|watched| watched.resume(Position::default()));
            }
        }
        Ok(())
    }

    fn shared_digest(&self) -> Option<String> {
        let states: Vec<_> = self.shared.iter().map(|watched| event_id(watched.told)).collect();
        (!states.is_empty()).then(|| ids::digest(&json!(states)))
    }

    fn event_id(&self) -> String {
        let own = event_id(self.own.told);
        self.shared_digest().into_iter().fold(own, |own, shared| format!("{own}+{shared}"))
    }

    /// Returns the next event. Cancel-safe.
    async fn next_change(&mut self) -> String {
        let types = self.types.as_deref();
        let all = std::iter::once(&mut self.own).chain(&mut self.shared);
        let changed = select_all(all.map(|watched| Box::pin(watched.next_change(types)))).await.0;
        let change = json!({ "@type": "StateChange", "changed": changed });
        format!("event: state\nid: {}\ndata: {change}\n\n", self.event_id())
    }
}

impl Watched {
    fn of(user: User) -> Self {
        Self { user, hints: None, told: Position::default(), due: None, last_read: None }
    }

    fn resume(&mut self, told: Position) {
        self.told = told;
        self.due = Some(Instant::now());
    }

    /// Subscribes if necessary, and then reads the states, so that no later change goes unnoticed.
    async fn read(&mut self) -> Result<Position, MethodError> {
        let mail = &self.user.service.parts.mail;
        let hints = match &mut self.hints {
            Some(hints) => hints,
            none => {
                let watched =
                    self.user.call("watch", |caller| async move { mail.watch(&caller, None).await }).await;
                if watched.is_err() {
                    self.user.check_account().await?;
                }
                none.insert(watched?)
            }
        };
        while let Some(hint) = hints.next().now_or_never() {
            if hint.is_none() {
                self.hints = None;
                return Err(MethodError::unavailable("the subscription has ended"));
            }
        }
        self.last_read = Some(Instant::now());
        let selection = Selection { is_for_push: true, ..Selection::default() };
        let now = self.user.snapshot(selection).await?;
        if let Some(visit) = Box::pin(self.user.visit()).await? {
            let mailbox = visit.convert(now.states.mailbox);
            // The owner's modification sequence would show hidden activity.
            return Ok(Position { states: States { mailbox, ..now.states }, modseq: None });
        }
        Ok(Position { states: now.states, modseq: Some(now.modseq) })
    }

    /// Returns the next changed states of these types, by the account's ID. Cancel-safe.
    async fn next_change(&mut self, types: Option<&[String]>) -> Value {
        loop {
            if let (None, Some(hints)) = (self.due, &mut self.hints)
                && hints.next().await.is_none()
            {
                self.hints = None;
            }
            let soonest = self.last_read.map_or_else(Instant::now, |last| last + READ_INTERVAL_MIN);
            sleep_until(*self.due.get_or_insert(soonest)).await;
            let (now, retry) = match self.read().await {
                Ok(now) => (now, None),
                // Empty states make the client ask, and so learn of the revocation.
                Err(error) if error.is_no_account() && self.user.is_guest() => {
                    (Position::default(), Some(REVOKED_RETRY_DELAY))
                }
                Err(_) => (self.told, Some(RETRY_DELAY)),
            };
            self.due = retry.map(|delay| Instant::now() + delay);
            let before = std::mem::replace(&mut self.told, now);
            if now.modseq.is_some() && before.modseq == now.modseq {
                continue;
            }
            let pairs = named(now.states).into_iter().zip(named(before.states));
            let is_wanted = |name: &str| types.is_none_or(|types| types.iter().any(|wanted| wanted == name));
            let changed = pairs.filter(|(now, before)| now != before && is_wanted(now.0));
            let changed: Map<_, _> =
                changed.map(|((name, state), _)| (name.to_owned(), ids::state(state).into())).collect();
            if !changed.is_empty() {
                return json!({ self.user.account_id(): changed });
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
    let states = named(position.states).map(|(_, state)| ids::state(state)).join(".");
    position.modseq.into_iter().fold(states, |states, modseq| format!("{states}.{}", modseq.0))
}

fn parse_event_id(text: &str) -> Option<Position> {
    let mut fields = text.split('.');
    let mut state = || ids::parse_state(fields.next()?);
    let states = States { mailbox: state()?, thread: state()?, email: state()?, delivery: state()? };
    Some(Position { states, modseq: fields.next().and_then(|number| number.parse().ok()).map(ModSeq) })
}

/// Adds a comment to each long pause.
fn without_silence(events: BoxStream<String>) -> impl futures::Stream<Item = String> {
    stream::unfold(events, |mut events| async move {
        let text = timeout(SILENCE_MAX, events.next()).await.unwrap_or_else(|_| Some(":\n".to_owned()))?;
        Some((text, events))
    })
}
