//! The memory in which requests compose, import, copy and send messages.
//!
//! A request waits for all that it needs before its first call, so a shortage cannot stop it between destroying a draft and sending its
//! successor. It asks once and holds none of this memory while it waits, which excludes a deadlock. Its body has arrived by then, and
//! its response is sent afterwards, so no client's speed matters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::join_all;
use mailstore::emails::Selection;
use mailstore::message::EmailId;
use opentelemetry::KeyValue;
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::blobs::BlobName;
use crate::call::Arguments;
use crate::error::{MethodError, Problem};
use crate::ids;
use crate::limits::WAIT_MAX;
use crate::login::User;
use crate::sharing::PATIENCE;

/// The methods that hold a message in memory, each with the argument that has its records.
const METHODS: [(&str, &str); 5] = [
    ("Blob/copy", "blobIds"),
    ("Email/copy", "create"),
    ("Email/set", "create"),
    ("Email/import", "emails"),
    ("EmailSubmission/set", "create"),
];
/// A message is in memory once as its parts, and needs up to twice their size when it is encoded.
const COPIES: usize = 3;
/// Room for the header fields that the server adds.
const OVERHEAD_BYTES: usize = 16 * 1024;
/// Requests that need at most this much have a share of their own, so that they never wait for large messages.
const SMALL_BYTES_MAX: usize = 1 << 20;
const SMALL_SHARES: usize = 8;
/// Maximum number of Emails whose sizes are looked up. Further ones use the memory of requests.
const EMAILS_MAX: usize = 64;
const UNIT_BYTES: usize = 1024;

/// The memory of a process.
pub(crate) struct MessageMemory {
    small: MemoryPool,
    large: MemoryPool,
    /// The most that one request gets. If that exceeds its pool, it has the pool to itself.
    request_bytes_max: usize,
}

/// Memory that is handed out in the order of the requests.
struct MemoryPool {
    free: Arc<Semaphore>,
    units: u32,
}

/// The memory of one request, which is returned when this is dropped.
pub(crate) struct Grant {
    pub(crate) bytes: usize,
    _permits: Vec<OwnedSemaphorePermit>,
}

impl MemoryPool {
    fn new(bytes: usize) -> Self {
        let units = units(bytes);
        let free = Arc::new(Semaphore::new(units as usize));
        Self { free, units }
    }

    async fn take(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let free = Arc::clone(&self.free);
        free.acquire_many_owned(units(bytes).min(self.units)).await.ok()
    }
}

fn units(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX)
}

impl MessageMemory {
    pub(crate) fn new(bytes: usize) -> Self {
        Self {
            small: MemoryPool::new(bytes / SMALL_SHARES),
            large: MemoryPool::new(bytes - bytes / SMALL_SHARES),
            request_bytes_max: bytes.saturating_add(bytes / 2),
        }
    }

    /// Waits for memory; `None` if that takes too long. `account` admits one large request of an account at a time.
    async fn wait_for(&self, bytes: usize, account: &Arc<Semaphore>) -> Option<Grant> {
        let bytes = bytes.min(self.request_bytes_max);
        let permits = async {
            Some(match bytes {
                0 => Vec::new(),
                1..=SMALL_BYTES_MAX => vec![self.small.take(bytes).await?],
                _ => vec![Arc::clone(account).acquire_owned().await.ok()?, self.large.take(bytes).await?],
            })
        };
        let _permits = timeout(WAIT_MAX, permits).await.ok()??;
        Some(Grant { bytes, _permits })
    }
}

/// Waits for the memory that the largest message of these calls needs.
pub(crate) async fn reserve(user: &User, calls: &[(String, Arguments, String)]) -> Result<Grant, Problem> {
    let mut messages = Vec::new();
    let mut methods = Vec::new();
    let mut shared = BTreeMap::new();
    for (name, arguments, _) in calls {
        if let Some((method, argument)) = METHODS.into_iter().find(|(method, _)| method == name) {
            match arguments.get(argument) {
                Some(Value::Object(records)) => messages.extend(records.values().map(Content::of)),
                Some(Value::Array(blobs)) => {
                    messages.extend(blobs.iter().map(|id| Content::of(&json!({ "blobId": id }))))
                }
                _ => continue,
            }
            methods.push(method);
            let accounts =
                ["accountId", "fromAccountId"].map(|name| user.named_account(arguments.get(name)?.as_str()?));
            let guests = accounts.into_iter().flatten().filter(User::is_guest);
            shared.extend(guests.map(|guest| (guest.account(), guest)));
        }
    }
    let emails: BTreeSet<_> = messages.iter().flat_map(|message| &message.emails).copied().collect();
    let emails = emails.into_iter().take(EMAILS_MAX).collect();
    let sizes = Box::pin(sizes(user, shared.into_values().collect(), emails)).await?;
    let largest = messages.iter().map(|message| {
        let stored = message.emails.iter().filter_map(|id| sizes.get(id)).sum();
        message.bytes.saturating_add(stored)
    });
    // A larger message is refused once that much of it has been read.
    let largest = largest.max().map(|bytes| bytes.min(user.service.options.message_bytes_max));
    let bytes = largest.map_or(0, |bytes| bytes.saturating_mul(COPIES).saturating_add(OVERHEAD_BYTES));
    let granted = user.service.message_memory.wait_for(bytes, &user.session.share.large_messages);
    granted.await.ok_or_else(|| {
        tracing::warn!(account = %user.account(), bytes, "timed out waiting for the memory of a message; the request is refused");
        for method in methods {
            let labels = [KeyValue::new("method", method), KeyValue::new("result", "unavailable")];
            user.service.calls.add(1, &labels);
        }
        Problem::unavailable("other requests use the memory that this one needs; nothing was changed")
    })
}

/// Looks for Emails in the user's own account, then in the shared ones that the calls name, and then in all others, whose blobs can be
/// read through the user's own. An owner who does not answer fails only the calls that need them.
async fn sizes(
    user: &User,
    named: Vec<User>,
    mut emails: Vec<EmailId>,
) -> Result<BTreeMap<EmailId, usize>, Problem> {
    let mut sizes = sizes_in(user, &emails).await?;
    emails.retain(|id| !sizes.contains_key(id));
    sizes.append(&mut shared_sizes(&named, &emails).await);
    emails.retain(|id| !sizes.contains_key(id));
    if !emails.is_empty() {
        let owners = user.owners().await.unwrap_or_default().found;
        let others: Vec<_> = owners.iter().map(|owner| user.in_account(owner.account)).collect();
        sizes.append(&mut shared_sizes(&others, &emails).await);
    }
    Ok(sizes)
}

async fn shared_sizes(guests: &[User], emails: &[EmailId]) -> BTreeMap<EmailId, usize> {
    let asked = guests.iter().map(|guest| timeout(PATIENCE, sizes_in(guest, emails)));
    let answers = join_all(asked).await.into_iter();
    answers.filter_map(|answer| answer.ok()?.ok()).flatten().collect()
}

async fn sizes_in(user: &User, emails: &[EmailId]) -> Result<BTreeMap<EmailId, usize>, MethodError> {
    if emails.is_empty() {
        return Ok(BTreeMap::new());
    }
    let selection = Selection { emails: emails.to_vec(), includes_removed: true, ..Selection::default() };
    let found = user.snapshot(selection).await?.emails;
    Ok(found.iter().map(|email| (email.id, email.size as usize)).collect())
}

/// What a record puts into a message.
#[derive(Default, PartialEq, Debug)]
struct Content {
    /// The size of the record's text and uploads.
    bytes: usize,
    /// The Emails that the record sends, copies, or has parts of.
    emails: BTreeSet<EmailId>,
}

impl Content {
    fn of(record: &Value) -> Self {
        let mut content = Self::default();
        let mut open = vec![("", record)];
        while let Some((name, value)) = open.pop() {
            match (name, value) {
                ("emailId" | "id", Value::String(id)) => content.emails.extend(ids::parse_email(id)),
                ("blobId", Value::String(id)) => {
                    let Some(blob) = BlobName::parse(id) else { continue };
                    content.emails.extend(blob.email());
                    content.bytes = content.bytes.saturating_add(blob.upload_size().unwrap_or(0) as usize);
                }
                (_, Value::String(text)) => content.bytes = content.bytes.saturating_add(text.len()),
                (_, Value::Array(values)) => open.extend(values.iter().map(|value| ("", value))),
                (_, Value::Object(members)) => {
                    open.extend(members.iter().map(|(name, value)| (name.as_str(), value)))
                }
                (_, Value::Null | Value::Bool(_) | Value::Number(_)) => {}
            }
        }
        content
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn account() -> Arc<Semaphore> {
        Arc::new(Semaphore::new(1))
    }

    #[test]
    fn a_record_counts_its_text_its_uploads_and_each_email_once() {
        let upload = ids::hex("U", &[&[0; 32][..], &5_000_u32.to_be_bytes(), &[0; 24]].concat());
        let email = BlobName::of_email(EmailId([1; 12]));
        let parts = [upload, email.part(1).to_string(), email.part(2).to_string()]
            .map(|blob| json!({ "blobId": blob }));
        let expected = Content { bytes: 5_005, emails: [EmailId([1; 12])].into() };
        assert_eq!(Content::of(&json!({ "subject": "hello", "attachments": parts })), expected);
    }

    #[tokio::test(start_paused = true)]
    async fn large_requests_wait_in_turn_for_a_bounded_time_and_small_ones_pass() {
        let memory = MessageMemory::new(16 << 20);
        let accounts = [account(), account(), account()];
        let first = memory.wait_for(usize::MAX, &accounts[0]).await.expect("the whole pool");
        let mut second = Box::pin(memory.wait_for(10 << 20, &accounts[1]));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(memory.wait_for(SMALL_BYTES_MAX, &accounts[1]).await.is_some());
        drop(first);
        let _second = second.await.expect("its turn");

        let start = tokio::time::Instant::now();
        assert!(memory.wait_for(10 << 20, &accounts[2]).await.is_none());
        assert_eq!(start.elapsed(), WAIT_MAX);
        assert!(memory.wait_for(2 << 20, &accounts[1]).await.is_none());
        assert!(memory.wait_for(2 << 20, &accounts[2]).await.is_some());
    }
}
