//! Options for the storage node: log, tables, blobs, replication and logins.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use blobstore::BlobStoreOptions;
use consensus::{GroupOptions, ReadPolicy};
use data_dir::blob_maintenance::ScrubPace;
use kv::{BootId, FjallOptions, KvError, ShardCount, SledOptions};
use mailstore::account::QuotaUsage;
use mailstore::name::{MailboxName, NameError};
use mailstore::undelete::SelfServicePolicy;
use replicas::ControllerOptions;
use sasl::{HashParameters, LimiterOptions, LoginCacheOptions, RateLimit};
use settings::{ByteSize, Settings};
use storage_node::{
    NodeOptions, OutgoingOptions, QuotaOptions, QuotaWarnings, Retention, SessionLimits, UndeleteOptions,
};
use topology::Topology;
use wal::WalOptions;

use super::memory::MemoryBudget;

/// Flush interval of the tables, which bounds the log replay after a process crash.
const TABLE_FLUSH_INTERVAL: Duration = Duration::from_secs(5);

/// Larger memtables save little compaction, and a start has more to replay.
const MEMTABLE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The largest log that a disk's size alone leads to.
const AUTO_LOG_BYTES_MAX: u64 = 1 << 30;
/// Interval between the controller's passes over nodes and groups.
const CONTROLLER_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum concurrent membership changes per node, which leaves capacity for clients.
const CHANGES_PER_NODE_MAX: usize = 4;
/// Queue length per blocking thread before further work is rejected.
const WAITING_PER_THREAD: usize = 64;
/// Minimum number of concurrent replica starts, even with fewer CPUs, because they also wait for the disk.
const STARTS_MIN: usize = 4;

/// Descending free-space thresholds below which writes are rejected.
///
/// New mail is rejected first. Most of the reserve is for the changes that remain allowed, so that users can keep
/// setting flags, moving mail and freeing space. Below that all changes are rejected, and the rest is for Raft votes
/// and cleanup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reserve {
    /// Below this, new mail, mailboxes and accounts are rejected.
    pub content: u64,
    /// Below this, all changes are rejected.
    pub entries: u64,
    /// Below this, the log rejects entries.
    pub log: u64,
}

impl Reserve {
    /// Returns the reserve on a disk of this size.
    pub fn of(settings: &Settings, disk_bytes: u64) -> Self {
        let share = disk_bytes / 100 * u64::from(settings.storage.reserve_percent);
        Self::for_content(settings.storage.reserve_bytes.bytes().max(share))
    }

    /// Returns the thresholds that follow from the first.
    pub fn for_content(content: u64) -> Self {
        Self { content, entries: content / 8, log: content / 16 }
    }
}

/// Returns the log's options, with its default reserve.
pub fn wal(settings: &Settings) -> WalOptions {
    WalOptions {
        segment_bytes: settings.storage.wal_segment_bytes.bytes(),
        batch_bytes_max: settings.storage.wal_batch_bytes_max.as_usize(),
        cache_bytes_max: MemoryBudget::of(settings).log_cache().as_usize(),
        ..WalOptions::default()
    }
}

/// Returns the options of the blob store.
pub fn blobs(settings: &Settings, reserve: Reserve, salt: u64) -> BlobStoreOptions {
    BlobStoreOptions {
        segment_bytes: settings.storage.blob_segment_bytes.bytes(),
        upload_buffer_bytes_max: settings.limits.append_memory_bytes_max.as_usize(),
        blob_bytes_max: message_bytes_max(settings),
        reserve_bytes: reserve.content,
        salt,
        ..BlobStoreOptions::default()
    }
}

/// Returns the number of KV shards.
///
/// # Errors
///
/// Fails if it is out of range.
pub fn partitions(settings: &Settings) -> Result<ShardCount, KvError> {
    ShardCount::new(u16::try_from(settings.storage.kv_shards).unwrap_or(u16::MAX))
}

/// Returns the options of the table engine in `directory` for this boot.
///
/// # Errors
///
/// Fails if the shard count is out of range.
pub fn sled(settings: &Settings, directory: PathBuf, boot_id: BootId) -> Result<SledOptions, KvError> {
    let partitions = partitions(settings)?;
    Ok(SledOptions {
        directory,
        shards: partitions,
        cache_bytes_per_shard: MemoryBudget::of(settings).table_cache.bytes() / u64::from(partitions.get()),
        flush_interval: Some(TABLE_FLUSH_INTERVAL),
        boot_id,
    })
}

/// Returns the options of the fjall engine in `directory`.
pub fn fjall(settings: &Settings, directory: PathBuf) -> FjallOptions {
    let cache_bytes = MemoryBudget::of(settings).table_cache.bytes();
    FjallOptions { directory, cache_bytes, memtable_bytes: (cache_bytes / 16).min(MEMTABLE_BYTES_MAX) }
}

/// Returns the options of the Raft groups on a disk of this size.
pub fn groups(settings: &Settings, disk_bytes: u64) -> GroupOptions {
    let cluster = &settings.cluster;
    let snapshot_log_bytes = settings.storage.snapshot_log_bytes.bytes();
    // A longer log means fewer snapshots. Its index is in memory, and a start reads all of it.
    let affordable = (disk_bytes / 1000).min(MemoryBudget::of(settings).bytes.bytes() / 4);
    let log_bytes_max = affordable
        .clamp(GroupOptions::default().log_bytes_max, AUTO_LOG_BYTES_MAX)
        .max(snapshot_log_bytes.saturating_mul(2));
    GroupOptions {
        heartbeat_interval: cluster.heartbeat_interval,
        election_timeout_min: cluster.election_timeout_min,
        election_timeout_max: cluster.election_timeout_max,
        read_policy: match cluster.read_policy {
            settings::ReadPolicy::Lease => ReadPolicy::Lease,
            settings::ReadPolicy::ReadIndex => ReadPolicy::ReadIndex,
        },
        snapshot_log_bytes,
        snapshot_bytes_per_second: repair_rate(settings),
        log_bytes_max: settings.storage.wal_bytes_max.0.map_or(log_bytes_max, ByteSize::bytes),
        ..GroupOptions::default()
    }
}

/// Returns the rate limit of repairs in bytes per second.
pub fn repair_rate(settings: &Settings) -> NonZeroU64 {
    NonZeroU64::new(settings.storage.repair_bytes_per_second_max.bytes()).unwrap_or(NonZeroU64::MIN)
}

/// Returns the controller's options, with the initial topology if the cluster is being bootstrapped.
pub fn controller(settings: &Settings, founding: Option<Box<Topology>>) -> ControllerOptions {
    ControllerOptions {
        interval: CONTROLLER_INTERVAL,
        node_gone_after: settings.cluster.node_gone_after,
        changes_per_node_max: CHANGES_PER_NODE_MAX,
        rebalances: settings.cluster.rebalance.0,
        group_bytes_max: settings.cluster.group_bytes_max.0.map(ByteSize::bytes),
        initial_topology: founding,
    }
}

/// Returns the options of the storage node with this name.
pub fn node(settings: &Settings, name: &str, version: &str, outgoing: OutgoingOptions) -> NodeOptions {
    let limits = &settings.limits;
    let auth = &settings.auth;
    let readers = blocking_threads(settings);
    let memory = MemoryBudget::of(settings);
    NodeOptions {
        // No setting enables it while no command, metric or alert covers it.
        offload: None,
        attachments: (memory.extractors > 0).then(|| storage_node::AttachmentOptions {
            extractor: std::sync::Arc::new(crate::extractor::ChildExtractor),
            concurrency: count(memory.extractors),
        }),
        name: name.to_owned(),
        version: version.to_owned(),
        message_bytes_max: message_bytes_max(settings),
        inline_blob_bytes_max: settings.storage.inline_blob_bytes_max.as_usize(),
        search_budget: limits.command_cpu_max,
        refresh_timeout: refresh_timeout(settings),
        policy: super::accounts::entry_policy(settings),
        may_be_put_back: settings.backup.destination.is_none(),
        budgets: budgets(settings),
        sharing: super::accounts::sharing(settings),
        email_views_bytes_max: memory.summary_cache.as_usize().max(memory.bytes.as_usize() / 10),
        key_cache_bytes_max: memory.summary_cache.as_usize(),
        indexers: indexers(&memory),
        sweep_bytes: memory.bytes.as_usize() / 64,
        delivery_wait_max: settings.cluster.leaderless_timeout * 2 / 3,
        content_readers: readers,
        content_readers_waiting: readers * WAITING_PER_THREAD,
        hashers: count(memory.hash_threads),
        hashers_waiting: count(auth.hash_queue_max),
        sessions: SessionLimits {
            per_account_and_peer: count(limits.connections_per_user_and_ip_max),
            per_account: count(limits.sessions_per_account_max),
            ..SessionLimits::default()
        },
        hash: hash(settings),
        exchange: sasl::Limits { message_bytes_max: auth.sasl_bytes_max.as_usize() },
        limiter: limiter(settings),
        masters: super::logins::masters(settings),
        quota_masters: super::logins::quota_masters(settings),
        submission_users: super::logins::submission_users(settings),
        names: super::logins::names(settings),
        accounts_by_token: settings.identity.accounts_by_token,
        login_cache: auth.login_cache.then(|| LoginCacheOptions {
            entries_max: count(memory.cached_logins),
            lifetime: auth.login_cache_ttl,
        }),
        blob_grace: settings.storage.blob_retention,
        outgoing,
        notifies_script_failures: settings.sieve.failure_notices,
        logs_message_ids: settings.log.mail_addresses,
        detail_filing: if settings.lmtp.file_by_detail {
            super::accounts::name_style(settings).ok()
        } else {
            None
        },
        body_key_lifetime: body_key_lifetime(settings),
        quota: quota(settings),
        retention: Retention {
            trash: limited(settings.account.trash_retention),
            junk: limited(settings.account.junk_retention),
        },
        undelete: UndeleteOptions {
            retention: limited(settings.undelete.retention),
            self_service: SelfServicePolicy {
                // An invalid name was already rejected at startup.
                mailbox: undelete_mailbox(settings).unwrap_or_default(),
                purge: settings.undelete.purge_by_users,
            },
        },
    }
}

/// A refresh is part of SELECT and STATUS, for which clients do not wait as long as for a search.
fn refresh_timeout(settings: &Settings) -> Duration {
    if settings.is_set("limits.command_cpu_max") {
        settings.limits.command_cpu_max
    } else {
        Duration::from_secs(10)
    }
}

/// Account keys are stored in the account's rows, so they are useful only if those are encrypted.
fn body_key_lifetime(settings: &Settings) -> Option<Duration> {
    let encryption = &settings.encryption;
    (encryption.keys_file.is_some() && encryption.account_keys).then_some(encryption.account_key_lifetime)
}

/// Returns the mailbox that shows users their deleted mail, if configured.
pub fn undelete_mailbox(settings: &Settings) -> Result<Option<MailboxName>, NameError> {
    let name = settings.undelete.mailbox.as_deref();
    name.map(MailboxName::parse).transpose()
}

fn budgets(settings: &Settings) -> storage_node::BudgetOptions {
    storage_node::BudgetOptions {
        upload_factor: settings.quota.upload_factor,
        upload_bytes_min: settings.quota.upload_bytes_min.bytes(),
        script_cpu: settings.sieve.cpu_per_hour_max,
        sent_recipients: settings.jmap.recipients_per_hour_max,
        tallies_bytes: MemoryBudget::of(settings).bytes.bytes() / 64,
        script_recipients: settings.sieve.recipients_per_hour_max,
    }
}

fn quota(settings: &Settings) -> QuotaOptions {
    let quota = &settings.quota;
    let levels = quota.warnings.iter();
    let levels: Vec<u8> = levels.filter_map(|level| u8::try_from(*level).ok()).collect();
    QuotaOptions {
        grace_bytes: quota.grace_bytes.bytes(),
        trash_allowance: QuotaUsage {
            storage_bytes: quota.trash_allowance_bytes.bytes(),
            messages: quota.trash_allowance_messages,
        },
        warnings: (!levels.is_empty()).then(|| QuotaWarnings {
            levels,
            subject: quota.warning_subject.clone(),
            text: quota.warning_text.clone(),
            feature_level: if settings.is_set("quota.warnings") {
                0
            } else {
                topology::FeatureLevel::QUOTA_WARNING_BY_DEFAULT.0
            },
        }),
    }
}

/// Returns the hash parameters for new passwords.
pub fn hash(settings: &Settings) -> HashParameters {
    let auth = &settings.auth;
    HashParameters {
        argon2_kib: u32::try_from(auth.argon2_memory.bytes() / 1024).unwrap_or(u32::MAX),
        argon2_passes: auth.argon2_passes,
        argon2_lanes: auth.argon2_parallelism,
        scram_iterations: auth.scram_iterations,
    }
}

fn limiter(settings: &Settings) -> LimiterOptions {
    let per_minute = |failures_max| RateLimit { failures_max, window: Duration::from_secs(60) };
    LimiterOptions {
        per_user: per_minute(settings.auth.failures_per_user_and_minute_max),
        per_address: per_minute(settings.auth.failures_per_ip_and_minute_max),
        per_shared_address: per_minute(settings.auth.failures_per_trusted_ip_and_minute_max),
        entries_max: NonZeroUsize::new(100_000).unwrap_or(NonZeroUsize::MIN),
        ..LimiterOptions::default()
    }
}

/// Returns the maximum stored message size, including the trace fields that delivery adds.
pub fn message_bytes_max(settings: &Settings) -> u64 {
    let append = settings.limits.append_bytes_max.bytes();
    let delivered = settings.lmtp.message_bytes_max.bytes();
    append.max(delivered.saturating_add(lmtp::TRACE_BYTES_MAX))
}

/// Returns the scrub schedule, or `None` if scrubbing is disabled.
pub fn scrub(settings: &Settings) -> Option<ScrubPace> {
    let storage = &settings.storage;
    (!storage.scrub_interval.is_zero()).then(|| ScrubPace {
        interval: storage.scrub_interval,
        bytes_per_second_max: storage.scrub_bytes_per_second_max.bytes(),
    })
}

/// Returns the size of the blocking thread pool.
pub fn blocking_threads(settings: &Settings) -> usize {
    count(settings.server.blocking_threads)
}

/// Returns the number of concurrent replica starts: one per CPU, but leaving half of the blocking threads to the
/// replicas that already serve.
pub fn starts_max(settings: &Settings) -> NonZeroUsize {
    let cpus = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let starts = cpus.max(STARTS_MIN).min(blocking_threads(settings) / 2);
    NonZeroUsize::new(starts).unwrap_or(NonZeroUsize::MIN)
}

/// Returns how many groups are indexed at once. Each takes two threads and about 50 MiB, a twentieth of its share of the budget.
fn indexers(memory: &MemoryBudget) -> usize {
    const INDEXERS_MAX: usize = 8;
    const BUDGET_BYTES_EACH: usize = 1 << 30;
    let cpus = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    (cpus / 2).min(memory.bytes.as_usize() / BUDGET_BYTES_EACH).clamp(1, INDEXERS_MAX)
}

/// Returns the number of concurrent content writes and the length of their queue.
pub fn content_writers(settings: &Settings) -> (usize, usize) {
    let writers = blocking_threads(settings);
    (writers, writers * WAITING_PER_THREAD)
}

/// In the settings, zero means unlimited.
fn limited(time: Duration) -> Option<Duration> {
    (!time.is_zero()).then_some(time)
}

fn count(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn larger_reserve_wins_and_mail_is_rejected_first() {
        let mut settings = Settings::default();
        settings.storage.reserve_bytes = "1GiB".parse().expect("a size");
        settings.storage.reserve_percent = 5;
        let gib = 1 << 30;
        let reserve = |disk_bytes| Reserve::of(&settings, disk_bytes);
        assert_eq!(reserve(10 * gib).content, gib);
        assert!(reserve(100 * gib).content > 4 * gib);
        let Reserve { content, entries, log } = reserve(100 * gib);
        assert!(content > entries && entries > log && log > 0);
    }

    #[test]
    fn cache_is_divided_among_shards() {
        let settings = testkit::settings_of(&[("storage.cache_bytes", "256MiB")]);
        let sled = sled(&settings, PathBuf::new(), BootId::new("boot")).expect("valid");
        let whole = sled.cache_bytes_per_shard * u64::from(sled.shards.get());
        assert_eq!(whole, 256 << 20);
    }

    #[test]
    fn log_bound_yields_to_a_larger_snapshot_threshold_unless_it_is_set() {
        let bound = |set: &[(&str, &str)]| groups(&testkit::settings_of(set), 0).log_bytes_max >> 20;
        let (large, small) = (("storage.snapshot_log_bytes", "1GiB"), ("storage.snapshot_log_bytes", "1MiB"));
        assert_eq!([bound(&[]), bound(&[small]), bound(&[large])], [128, 128, 2048]);
        assert_eq!(bound(&[large, ("storage.wal_bytes_max", "16MiB")]), 16);
    }

    #[test]
    fn log_bound_follows_the_disk_as_far_as_memory_allows() {
        for (gigabytes, memory, mebibytes) in
            [(50, "8GiB", 128), (500, "8GiB", 476), (8000, "8GiB", 1024), (8000, "1GiB", 256)]
        {
            let settings = testkit::settings_of(&[("server.memory_budget_bytes", memory)]);
            assert_eq!(groups(&settings, gigabytes * 1_000_000_000).log_bytes_max >> 20, mebibytes);
        }
    }

    /// RFC 1870 §6.1: a message of the advertised SIZE is accepted.
    #[test]
    fn advertised_maximum_size_can_be_stored() {
        let mut settings = Settings::default();
        settings.limits.append_bytes_max = "1MiB".parse().expect("a size");
        settings.lmtp.message_bytes_max = "2MiB".parse().expect("a size");
        let announced = crate::options::lmtp::lmtp(&settings, "x").message_bytes_max;
        assert_eq!(announced, 2 * 1024 * 1024);
        assert!(message_bytes_max(&settings) >= announced + lmtp::TRACE_BYTES_MAX);
        settings.limits.append_bytes_max = "3MiB".parse().expect("a size");
        assert_eq!(message_bytes_max(&settings), 3 * 1024 * 1024);
    }

    #[test]
    fn hash_memory_is_converted_to_kib() {
        let mut settings = Settings::default();
        settings.auth.argon2_memory = "19MiB".parse().expect("a size");
        assert_eq!(hash(&settings).argon2_kib, 19 * 1024);
    }

    #[test]
    fn disabled_login_cache_is_none() {
        let mut settings = Settings::default();
        let outgoing = crate::options::outgoing::outgoing(&settings, "mail").expect("valid");
        let cache = |settings: &Settings| node(settings, "node-1", "1.0.0", outgoing.clone()).login_cache;
        assert!(cache(&settings).is_some());
        settings.auth.login_cache = false;
        assert!(cache(&settings).is_none());
    }
}
