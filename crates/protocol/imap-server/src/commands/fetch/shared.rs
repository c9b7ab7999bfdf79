//! Adjacent FETCH commands that change nothing share the call that synchronizes the mailbox and reads small messages.
//!
//! All of them have arrived before that call, so each gets a state that the storage had, and authorised, after it was sent.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use imap_wire::command::{CommandBody, Fetch};
use mailstore::Uid;
use mailstore::rights::Rights;
use mailstore::small_read::{BYTES_MAX, FoundMessages, MESSAGES_MAX, WantedMessages};
use tokio::time::{Duration, Instant};

use super::plan::Plan;
use super::prefetch;
use crate::cache::snapshot::Snapshot;
use crate::commands::pipeline;
use crate::completion::Failure;
use crate::connection::Connection;
use crate::session::selected::{Expunges, merged};

/// Maximum number of commands that share the calls of an earlier one.
const FOLLOWING_MAX: usize = 63;
/// A client that reads slowly has its access checked again after this time.
const AGE_MAX: Duration = Duration::from_secs(1);

/// A view of the mailbox if it was needed, and messages.
type Answer = (Option<Arc<Snapshot>>, FoundMessages);

/// The state of a run of adjacent FETCH commands.
pub(in crate::commands) struct SharedReads {
    /// The messages that each command after the current one will probably need.
    following: VecDeque<WantedMessages>,
    /// When the storage last answered.
    answered_at: Instant,
    view: Option<Arc<Snapshot>>,
    /// The last request for messages, and its response.
    request: WantedMessages,
    found: FoundMessages,
    /// The sizes that responses have shown, by which later requests are kept small.
    sizes: BTreeMap<Uid, u32>,
    /// How many messages to ask for. It falls to the number that the leader has had at hand.
    messages_max: u64,
}

/// Like [`Connection::sync_and_read`], with as few storage calls as the adjacent commands allow.
pub(super) async fn sync_and_read(
    connection: &mut Connection,
    fetch: &Fetch,
    expunges: Expunges,
    needs_view: bool,
    wanted: WantedMessages,
) -> Result<Answer, Failure> {
    let mut reads = if let Some(reads) = connection.pipeline.reads.take() {
        if let Some(answer) = reads.answer(connection, needs_view, &wanted) {
            connection.pipeline.reads = Some(reads);
            return Ok(answer);
        }
        connection.client.transport.flush().await?;
        reads
    } else if let Some(reads) = SharedReads::begin(connection, fetch) {
        reads
    } else {
        return connection.sync_and_read(expunges, needs_view, wanted).await;
    };
    let request = reads.with_following(wanted);
    // A view that is still referenced would be copied by its update.
    reads.view = None;
    // A failure ends the run, and the next command asks for itself.
    let (view, found) = connection.sync_and_read(expunges, needs_view, request.clone()).await?;
    reads.record(request, view.clone(), &found);
    connection.pipeline.reads = Some(reads);
    Ok((view, found))
}

impl SharedReads {
    /// Starts a run with the current command, if others can follow it.
    fn begin(connection: &Connection, fetch: &Fetch) -> Option<Box<Self>> {
        if connection.client.transport.unread().is_empty() || wanted_if_shared(connection, fetch).is_none() {
            return None;
        }
        let following: VecDeque<_> = pipeline::arrived(connection, fetch.addressing)
            .take(FOLLOWING_MAX)
            .map_while(|body| match body {
                CommandBody::Fetch(next) => wanted_if_shared(connection, &next),
                _ => None,
            })
            .collect();
        if following.is_empty() {
            return None;
        }
        Some(Box::new(Self {
            following,
            answered_at: Instant::now(),
            view: None,
            request: WantedMessages::default(),
            found: FoundMessages::default(),
            sizes: BTreeMap::new(),
            messages_max: MESSAGES_MAX,
        }))
    }

    /// Moves on to the next command, and returns whether it belongs to the run.
    pub(in crate::commands) fn advance(&mut self) -> bool {
        if self.following.pop_front().is_none() {
            return false;
        }
        let age = self.answered_at.elapsed();
        if age >= AGE_MAX {
            tracing::debug!(
                ?age,
                "the read for pipelined FETCH commands is too old; authorising the rest again"
            );
            return false;
        }
        true
    }

    /// Returns all that the current command needs, if it is here.
    fn answer(&self, connection: &Connection, needs_view: bool, wanted: &WantedMessages) -> Option<Answer> {
        let mut view = None;
        if needs_view {
            // The client must not get older flags than it has been sent meanwhile.
            let known = connection.session.selected()?.resume_point;
            view = Some(self.view.clone().filter(|view| !known.is_past(view.modseq()))?);
        }
        if wanted.uids.is_empty() {
            return Some((view, FoundMessages::default()));
        }
        let FoundMessages { answered, batch, content } = &self.found;
        let with_content = content.iter().filter(|chunk| chunk.last).count();
        let lacks_content = wanted.content_bytes_max > 0
            && batch.iter().skip(with_content).any(|message| wanted.uids.contains(message.record.uid));
        if !is_alike(wanted, &self.request) || !wanted.uids.difference(answered).is_empty() || lacks_content {
            return None;
        }
        Some((view, self.found.clone()))
    }

    /// Adds the messages of the next commands to a request, as far as they want the same of them and the response stays small.
    fn with_following(&self, own: WantedMessages) -> WantedMessages {
        if own.uids.is_empty() || self.content_bytes(&own) > u64::from(own.content_bytes_max) {
            return own;
        }
        let mut request = own;
        for next in self.following.iter().filter(|next| !next.uids.is_empty()) {
            let content_bytes_max = request.content_bytes_max.saturating_add(next.content_bytes_max);
            let larger = WantedMessages {
                uids: merged(&request.uids, &next.uids),
                content_bytes_max: content_bytes_max.min(BYTES_MAX),
                ..request
            };
            if !is_alike(&request, next)
                || larger.uids.len() > self.messages_max
                || self.content_bytes(&larger) > u64::from(larger.content_bytes_max)
            {
                break;
            }
            request = larger;
        }
        request
    }

    /// Returns the size of the requested content, without the messages whose size is not known yet.
    fn content_bytes(&self, wanted: &WantedMessages) -> u64 {
        if wanted.content_bytes_max == 0 || self.sizes.is_empty() {
            return 0;
        }
        let sizes = wanted.uids.iter().filter_map(|uid| self.sizes.get(&uid));
        sizes.map(|size| u64::from(size.saturating_sub(wanted.offset).min(wanted.length).max(1))).sum()
    }

    fn record(&mut self, request: WantedMessages, view: Option<Arc<Snapshot>>, found: &FoundMessages) {
        self.answered_at = Instant::now();
        self.view = view;
        if request.uids.is_empty() {
            return;
        }
        if found.answered.len() < request.uids.len() {
            self.messages_max = found.answered.len();
        }
        self.sizes.extend(found.batch.iter().map(|message| (message.record.uid, message.record.size)));
        self.request = request;
        self.found = found.clone();
    }
}

/// Returns the messages that a FETCH will probably need, if it can be part of a run: it is small, it is no write, and it needs no
/// call of its own.
fn wanted_if_shared(connection: &Connection, fetch: &Fetch) -> Option<WantedMessages> {
    let plan = Plan::new(&fetch.items);
    let is_write = plan.sets_seen && connection.session.selected()?.may(Rights::SEEN);
    let enables_condstore =
        (plan.modseq || fetch.changed_since.is_some()) && !connection.session.enabled.condstore;
    let wanted = prefetch::wanted(connection, fetch, &plan);
    let is_large = plan.needs_record() && wanted.uids.is_empty();
    (!is_write && !enables_condstore && !fetch.vanished && !is_large).then_some(wanted)
}

/// Returns whether two requests want the same of their messages.
fn is_alike(one: &WantedMessages, other: &WantedMessages) -> bool {
    let shape =
        |wanted: &WantedMessages| (wanted.parts, wanted.offset, wanted.length, wanted.content_bytes_max > 0);
    shape(one) == shape(other)
}
