//! Limits that the state machine enforces and that every replica must therefore agree on. They are constants:
//! changing one changes the meaning of log entries and requires a new feature level.

use std::time::Duration;

use crate::account::QuotaUsage;

/// Maximum number of mailboxes per account.
pub const MAILBOXES_MAX: u32 = 10_000;
/// Maximum number of virtual mailboxes per account. Each may have rows for all of the account's messages, which do not
/// count towards the quota.
pub const VIRTUAL_MAILBOXES_MAX: usize = 32;
/// Maximum number of subscriptions per account.
pub const SUBSCRIPTIONS_MAX: u32 = 10_000;
/// Number of subscriptions up to which an existing mailbox can be subscribed. Subscriptions outlive their mailboxes
/// (RFC 9051 §6.3.7), so they accumulate.
pub const SUBSCRIPTIONS_WITH_STALE_MAX: u32 = 30_000;
/// Maximum number of messages in one APPEND.
pub const APPEND_MESSAGES_MAX: usize = 1_000;
/// Maximum number of messages that one import entry adds or updates.
pub const IMPORT_MESSAGES_MAX: usize = 1_000;
/// Number of UIDs reserved above the source's, for messages that may still arrive there.
pub const IMPORT_UIDS_RESERVED: u32 = 1_024;
/// Number of UIDs and UIDVALIDITY values at the top of the range that imports leave free for later use.
pub const IMPORT_UID_HEADROOM: u32 = 1 << 24;
/// Maximum number of messages that one STORE, COPY or MOVE can address.
pub const COMMAND_MESSAGES_MAX: usize = 1_000_000;
/// Maximum number of Emails that one entry creates, updates and destroys.
pub const EDITED_EMAILS_MAX: usize = 1_000;
/// Maximum number of mailboxes that it files them into, added up over those Emails. Each can take a command of its own.
pub const EDITED_PLACES_MAX: usize = 4_000;
/// Maximum number of mailboxes of an Email that an edit files into a further one.
pub const MAILBOXES_PER_EMAIL_MAX: usize = 100;
/// Maximum size of a draft or sent message that JMAP stores for an account that is full, in bytes.
pub const SHORT_MESSAGE_BYTES_MAX: u32 = 256 * 1024;
/// How far such messages may take an account beyond its quota. They draw on the same overdraft as copies to Trash.
pub const WRITING_ALLOWANCE: QuotaUsage = QuotaUsage { storage_bytes: 2 * 1024 * 1024, messages: 100 };
/// Maximum number of messages that one entry auto-expunges.
pub const EXPIRED_MESSAGES_MAX: u64 = 10_000;
/// Maximum number of restorable deleted mailboxes per account; equal to the mailbox limit. Beyond it, the oldest
/// deletions are dropped.
pub const DELETED_MAILBOXES_MAX: usize = MAILBOXES_MAX as usize;
/// Maximum number of messages in one transfer to another account.
pub const TRANSFER_MESSAGES_MAX: usize = 1_000;
/// Maximum number of messages in one COPY to another account. COPY is atomic, so they go in a single transfer
/// regardless of size.
pub const TRANSFER_COPY_MESSAGES_MAX: usize = 100_000;
/// Replaces [`TRANSFER_COPY_MESSAGES_MAX`] in old entries, whose policy lacks the wide limits.
pub const EARLIER_TRANSFER_COPY_MESSAGES_MAX: usize = 5_000;
/// Number of the most recently deleted messages among which drafts are evicted first. It bounds the work of one deletion.
pub const DRAFT_SEARCH_MESSAGES: u32 = 1_000;
/// Maximum total size of a transfer with more than one message, in bytes. If the sending leader fails midway, all of it
/// is sent again.
pub const TRANSFER_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Maximum length of an account's transfer queue.
pub const TRANSFERS_MAX: u32 = 16;
/// Maximum length of the transfer queue including the copies that Sieve scripts file into other accounts. Beyond it, deliveries
/// that would add one are deferred.
pub const SHARED_COPIES_MAX: u32 = 1_000;
/// Maximum number of transfer outcomes that an account retains for requesters.
pub const TRANSFER_OUTCOMES_MAX: usize = 64;
/// Maximum number of rows in a mailbox's expunge log, which has one per command that removed messages.
pub const EXPUNGE_LOG_ROWS_MAX: u32 = 2_000;
/// Maximum number of UID ranges in a mailbox's expunge log.
pub const EXPUNGE_LOG_RANGES_MAX: u32 = 100_000;
/// How long the records of expunged messages are retained for sessions that have not been notified yet.
pub const EXPUNGED_RETENTION: Duration = Duration::from_secs(15 * 60);
/// Maximum number of records of expunged messages per account.
pub const EXPUNGED_RECORDS_MAX: u32 = 50_000;
/// How long the reply to a request is retained, in whole minutes. A request older than this, or no newer than a pruned
/// one, is not executed. The window is generous because it compares the requesters' clocks with each other and with the
/// leader's: two clocks that are an hour off in opposite directions must not block an account.
pub const REQUEST_RETENTION: Duration = Duration::from_secs(130 * 60);
/// Maximum number of replies retained per session and minute, and therefore of a session's in-flight requests on one
/// account.
pub const REQUESTS_MAX: u8 = 16;
/// Maximum number of STOREs in a batch.
pub const BATCH_STORES_MAX: usize = 64;
/// Maximum number of UIDs that the STOREs of a batch name together. Their states are recorded for retries.
pub const BATCH_MESSAGES_MAX: u64 = 256;
/// Maximum size of an annotation value, in bytes (RFC 5464 §4.1 requires at least 1024).
pub const ANNOTATION_BYTES_MAX: usize = 64 * 1024;
/// Bytes charged per annotation in addition to its name and value.
pub const ANNOTATION_OVERHEAD_BYTES: u64 = 32;
/// Total size of an account's annotations by all authors up to which other users can add to them, in bytes. In old entries,
/// whose policy has no origin, it also applies to the owner.
pub const ANNOTATIONS_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The limit on the size of annotations for the owner, who thus has room for [`ANNOTATIONS_BYTES_MAX`] whatever others have stored.
pub const OWNER_ANNOTATIONS_BYTES_MAX: u64 = 2 * ANNOTATIONS_BYTES_MAX;
/// Maximum size of the annotations that a user sees on a mailbox of another account and can still add to, in bytes. It applies
/// to their private entries and to the shared ones separately.
pub const GUEST_ANNOTATIONS_BYTES_MAX: u64 = 256 * 1024;
/// Bytes of storage quota for each message of an account without a message quota. Real messages are larger; a tiny one costs more
/// in rows than in content.
pub const QUOTA_BYTES_PER_MESSAGE: u64 = 512;
/// Lower bound of the message limit that follows from a storage quota.
pub const IMPLIED_MESSAGES_MIN: u64 = 10_000;
/// Maximum number of accounts listed in one mailbox's ACL.
pub const GRANTS_MAX: usize = 1_000;
/// Maximum number of ACL entries across all mailboxes of an account. A new mailbox inherits its parent's entries.
pub const ACCOUNT_GRANTS_MAX: u32 = 100_000;
/// Maximum number of accounts that share mailboxes with one account.
pub const SHARERS_MAX: u32 = 10_000;
/// Maximum number of aliases per account.
pub const ALIASES_MAX: usize = 1_000;
/// Maximum number of app passwords per account.
pub const APP_PASSWORDS_MAX: usize = 100;
/// Maximum number of Sieve scripts per account.
pub const SCRIPTS_MAX: usize = 256;
/// Maximum size of a Sieve script, in bytes: twice Pigeonhole's default.
pub const SCRIPT_BYTES_MAX: u64 = 2 * 1024 * 1024;
/// Maximum total size of an account's Sieve scripts, in bytes.
pub const SCRIPTS_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Maximum number of Sieve tracking records per account. Beyond it, those that expire soonest are evicted.
pub const TRACKING_RECORDS_MAX: u32 = 20_000;
/// Maximum length of an account's outgoing queue. An account that redirects all its mail can reach it while the smarthost is
/// unreachable; further messages are then kept instead.
pub const OUTGOING_MAX: u32 = 10_000;
/// No further mail is scheduled in a queue of this length, which leaves the rest to mail that is due.
pub const SCHEDULED_MAX: u32 = 1_000;
/// For how long the record of a submission is at least kept after its message has left the queue.
pub const SUBMISSION_RETENTION: Duration = Duration::from_hours(24);
/// Maximum number of pending IMAPSIEVE events per account (RFC 6785).
pub const IMAPSIEVE_EVENTS_MAX: u32 = 10_000;
/// Maximum inline size of an outgoing message, in bytes. Larger content is stored as a blob first.
pub const OUTGOING_BYTES_MAX: usize = 128 * 1024;
/// Percentage points by which usage must drop after a quota warning before the same warning is sent again.
pub const QUOTA_WARNING_HYSTERESIS_PERCENT: u8 = 5;
/// Maximum number of targets of a team address.
pub const TEAM_TARGETS_MAX: usize = 1_000;
/// Maximum number of targets of an account's forward.
pub const FORWARD_TARGETS_MAX: usize = 10;
/// Maximum number of members of an account.
pub const MEMBERS_MAX: usize = 100;
/// Maximum number of queued webhook events per account. Beyond it, the oldest are dropped.
pub const WEBHOOK_EVENTS_MAX: u32 = 10_000;
/// Maximum number of UID ranges in one event, whose JSON then has at most 12 kB of them.
pub const WEBHOOK_EVENT_RANGES_MAX: usize = 500;
/// Maximum total size of an account's queued events, in bytes. Only events with many scattered UIDs reach it.
pub const WEBHOOK_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// Maximum difference between the clocks of a group's leaders. A time that lies further ahead was read from a wrong clock.
pub const CLOCK_ERROR_MAX: Duration = Duration::from_mins(15);
