//! The memory budget: sizes the caches and buffers that are set to `auto`.
//!
//! A fixed amount is set aside for what no setting sizes. The caches get shares of the rest that add up to about half of
//! it. The other half is for sessions, messages in transit, the allocator and the page cache.

use std::num::NonZeroUsize;

use host::memory::MemoryLimits;
use settings::{Auto, ByteSize, Role, Settings, TableEngine};
use wal::WalOptions;

use super::table_format::TableFormat;
use crate::extractor::EXTRACTION_BYTES;

const MIB: u64 = 1024 * 1024;

/// Threads, TLS, gRPC and telemetry of any process.
const PROCESS_BYTES: u64 = 32 * MIB;
/// The blob index, and the buffers of the log and of snapshots.
const STORAGE_BYTES: u64 = 64 * MIB;
/// What a storage node needs beyond its fixed memory: default password hashing and log caches, and the smallest caches.
const STORAGE_BYTES_MIN: u64 = 72 * MIB;
/// What a proxy needs beyond its fixed memory, with the smallest buffers.
const PROXY_BYTES_MIN: u64 = 24 * MIB;
/// The part of a machine without a cgroup limit that is used before half is left to other programs.
const MACHINE_BYTES_MIN: u64 = 1024 * MIB;

/// The lower ends of the settings' ranges.
const TABLE_CACHE_BYTES_MIN: u64 = 8 * MIB;
const BUFFERED_BYTES_MIN: u64 = 16 * MIB;
const VIEW_MESSAGES_MIN: u64 = 10_000;

/// What "auto" is at least.
const HASH_THREADS_MIN: u64 = 2;
const LOGINS_MIN: u64 = 10_000;

/// An account uses one extractor at a time, so a second one keeps its slow documents from delaying other accounts.
const EXTRACTORS_MIN: u64 = 2;

/// The log cache of 128 replicas.
const LOG_CACHE_BYTES_MAX: u64 = 64 * MIB;

/// Memory of one entry in the login cache.
const LOGIN_BYTES: u64 = 128;
/// Memory of one message in a mailbox view.
const VIEW_MESSAGE_BYTES: u64 = 32;

/// The budget of a process, and the effective values of the settings that it sizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    /// The whole budget.
    pub bytes: ByteSize,
    /// `storage.engine`; never `Auto`.
    pub engine: TableEngine,
    /// `storage.cache_bytes`.
    pub table_cache: ByteSize,
    /// `storage.summary_cache_bytes`.
    pub summary_cache: ByteSize,
    /// `limits.buffered_bytes_max`.
    pub buffered: ByteSize,
    /// `limits.view_messages_max`.
    pub view_messages: u32,
    /// `auth.hash_threads`.
    pub hash_threads: u32,
    /// `auth.login_cache_entries_max`.
    pub cached_logins: u32,
    /// The number of attachments whose text is extracted at once; 0 without `storage.attachment_search`.
    pub extractors: u32,
    /// Where the budget comes from.
    source: &'static str,
    minimum: u64,
    /// The fixed memory plus all caches and buffers when they are full.
    planned: u64,
    /// The limit of the cgroup, or else of the machine.
    available: u64,
}

impl MemoryBudget {
    /// Returns the budget of a process with these settings on this machine.
    pub fn of(settings: &Settings) -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let engine = match settings.storage.engine {
            TableEngine::Auto => stored_engine(settings).unwrap_or(TableEngine::Auto),
            set => set,
        };
        Self::within(settings, engine, host::memory::limits(), cpus as u64)
    }

    /// If `engine` is `Auto`, chooses one for new tables.
    fn within(settings: &Settings, engine: TableEngine, limits: MemoryLimits, cpus: u64) -> Self {
        let (bytes, source) = total(settings, limits);
        let has_role = |role| u64::from(settings.server.roles.contains(&role));
        let storage = has_role(Role::Storage);
        let proxy = has_role(Role::Proxy);
        let available = limits.cgroup_bytes.unwrap_or(limits.machine_bytes);
        // A stranger's document can fill a child to its limit, and a kubelet then kills the whole container. So no budget buys
        // more extractors than the cgroup can hold.
        let extractors = if settings.storage.attachment_search {
            storage * extractors(bytes.min(available), cpus)
        } else {
            0
        };
        let base_with = |engine| {
            PROCESS_BYTES
                + storage * (STORAGE_BYTES + engine_memory(engine).0)
                + extractors * EXTRACTION_BYTES
        };
        let minimum_with = |engine| base_with(engine) + storage * STORAGE_BYTES_MIN + proxy * PROXY_BYTES_MIN;
        let engine = match engine {
            TableEngine::Auto if bytes >= minimum_with(TableEngine::Fjall) => TableEngine::Fjall,
            TableEngine::Auto => TableEngine::Sled,
            given => given,
        };
        let (_, cache_factor) = engine_memory(engine);
        let hash_threads = hash_threads(settings, bytes.saturating_sub(extractors * EXTRACTION_BYTES), cpus);
        let hashing = settings.auth.argon2_memory.bytes() * u64::from(hash_threads);
        let fixed = base_with(engine) + storage * (hashing + log_cache_bytes(bytes));
        let sixteenth = bytes.saturating_sub(fixed) / 16;
        let [tables, summaries, buffers, views] = match (storage, proxy) {
            (1, 1) => [4, 1, 2, 1],
            (1, _) => [6, 1, 0, 0],
            _ => [0, 0, 6, 2],
        }
        .map(|sixteenths| sixteenths * sixteenth);
        // Each protocol has the limit to itself. ManageSieve transfers too little to count.
        let listen = &settings.listen;
        let protocols = 1 + u64::from(!listen.pop3.is_empty() || !listen.pop3s.is_empty());
        let size = |set: Auto<ByteSize>, share: u64| set.0.unwrap_or(ByteSize::new(share / MIB * MIB));
        let table_cache =
            size(settings.storage.cache_bytes, (tables / cache_factor).max(TABLE_CACHE_BYTES_MIN));
        let summary_cache = size(settings.storage.summary_cache_bytes, summaries);
        let buffered =
            size(settings.limits.buffered_bytes_max, (buffers / protocols).max(BUFFERED_BYTES_MIN));
        let views = u32::try_from((views / VIEW_MESSAGE_BYTES).max(VIEW_MESSAGES_MIN)).unwrap_or(u32::MAX);
        let view_messages = settings.limits.view_messages_max.0.unwrap_or(views);
        let logins = u32::try_from((sixteenth / 4 / LOGIN_BYTES).max(LOGINS_MIN)).unwrap_or(u32::MAX);
        let cached_logins = settings.auth.login_cache_entries_max.0.unwrap_or(logins);
        // The fixed memory covers the smallest login cache.
        let of_logins = u64::from(cached_logins).saturating_sub(LOGINS_MIN) * LOGIN_BYTES;
        let of_storage = table_cache.bytes() * cache_factor + 2 * summary_cache.bytes() + of_logins;
        let of_proxy = buffered.bytes() * protocols + u64::from(view_messages) * VIEW_MESSAGE_BYTES;
        Self {
            bytes: ByteSize::new(bytes),
            engine,
            table_cache,
            summary_cache,
            buffered,
            view_messages,
            hash_threads,
            cached_logins,
            extractors: u32::try_from(extractors).unwrap_or(u32::MAX),
            source,
            minimum: minimum_with(engine),
            planned: fixed + storage * of_storage + proxy * of_proxy,
            available,
        }
    }

    /// Returns the memory for the newest log entries of all replicas.
    pub fn log_cache(&self) -> ByteSize {
        ByteSize::new(log_cache_bytes(self.bytes.bytes()))
    }

    /// Returns why the process cannot work within the budget.
    pub fn problem(&self) -> Option<String> {
        if self.extractors > 0 && self.available < self.minimum && self.minimum <= self.bytes.bytes() {
            return Some(format!(
                "settings: `storage.attachment_search`: one attachment could get the process killed, because it needs {} \
                 with this setting, and only {} are available; give the process more memory, or disable the setting",
                ByteSize::new(self.minimum),
                ByteSize::new(self.available / MIB * MIB)
            ));
        }
        (self.bytes.bytes() < self.minimum).then(|| {
            let alternative = if self.extractors > 0 {
                let bytes = ByteSize::new(u64::from(self.extractors) * EXTRACTION_BYTES);
                format!(", or disable `storage.attachment_search`, which takes {bytes} of that minimum")
            } else {
                String::new()
            };
            format!(
                "settings: `server.memory_budget_bytes`: the budget of {} ({}) is below the minimum of {} for these \
                 roles and this table engine; give the process more memory{alternative}",
                self.bytes,
                self.source,
                ByteSize::new(self.minimum)
            )
        })
    }

    /// Returns the ways in which explicit settings risk running out of memory.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let rounded = |bytes: u64| ByteSize::new(bytes.next_multiple_of(MIB));
        if self.bytes.bytes() > self.available {
            warnings.push(format!(
                "`server.memory_budget_bytes` is {}, but only {} are available; the process may run out of memory",
                self.bytes,
                rounded(self.available)
            ));
        }
        if self.planned > self.bytes.bytes() {
            warnings.push(format!(
                "the settings allow {} of memory, more than the budget of {} ({}); the process may run out of memory. \
                 Set `storage.cache_bytes`, `storage.summary_cache_bytes`, `limits.buffered_bytes_max` and \
                 `limits.view_messages_max` to \"auto\", lower `auth.hash_threads`, or raise the budget",
                rounded(self.planned),
                self.bytes,
                self.source
            ));
        }
        warnings
    }

    /// Logs the sizes that apply to the process's roles, and the warnings.
    pub(crate) fn log(&self, roles: &[Role]) {
        let size = |role, size| roles.contains(&role).then(|| tracing::field::display(size));
        tracing::info!(
            budget = %self.bytes,
            source = self.source,
            engine = roles.contains(&Role::Storage).then_some(self.engine.word()),
            cache_bytes = size(Role::Storage, self.table_cache),
            summary_cache_bytes = size(Role::Storage, self.summary_cache),
            hash_threads = roles.contains(&Role::Storage).then_some(self.hash_threads),
            cached_logins = roles.contains(&Role::Storage).then_some(self.cached_logins),
            extractors = (self.extractors > 0).then_some(self.extractors),
            buffered_bytes_max = size(Role::Proxy, self.buffered),
            view_messages_max = roles.contains(&Role::Proxy).then_some(self.view_messages),
            "memory budget"
        );
        for warning in self.warnings() {
            tracing::warn!("{warning}");
        }
    }
}

/// Returns the engine of a storage node's existing tables. Tables that cannot be read are reported when they are opened.
fn stored_engine(settings: &Settings) -> Option<TableEngine> {
    if !settings.server.roles.contains(&Role::Storage) {
        return None;
    }
    TableFormat::of(&settings.server.data_dir).ok()?.map(TableFormat::engine)
}

/// Returns the budget in bytes and its source.
fn total(settings: &Settings, limits: MemoryLimits) -> (u64, &'static str) {
    let machine = limits.machine_bytes;
    let (bytes, source) = match (settings.server.memory_budget_bytes.0, limits.cgroup_bytes) {
        (Some(set), _) => return (set.bytes(), "set explicitly"),
        (None, Some(limit)) => (limit, "the cgroup's limit"),
        (None, None) => {
            ((machine / 2).max(machine.min(MACHINE_BYTES_MIN)), "derived from the machine's memory")
        }
    };
    (bytes / MIB * MIB, source)
}

/// Returns the size of an engine's write buffers, and the memory that it takes for each byte of its cache.
fn engine_memory(engine: TableEngine) -> (u64, u64) {
    match engine {
        // sled counts a page as it is serialised, not as it is in memory.
        TableEngine::Sled => (32 * MIB, 3),
        TableEngine::Fjall | TableEngine::Auto => (80 * MIB, 1),
        TableEngine::Memory => (0, 1),
    }
}

/// A quarter of the CPUs stays free for Raft, so that a wave of logins causes no elections.
fn hash_threads(settings: &Settings, budget_bytes: u64, cpus: u64) -> u32 {
    let fitting = budget_bytes / 8 / settings.auth.argon2_memory.bytes();
    let threads = (cpus * 3 / 4).min(fitting).max(HASH_THREADS_MIN);
    settings.auth.hash_threads.0.unwrap_or(u32::try_from(threads).unwrap_or(u32::MAX))
}

/// Beyond the minimum, extractors get at most a quarter of the budget and half of the CPUs.
fn extractors(budget_bytes: u64, cpus: u64) -> u64 {
    (budget_bytes / 4 / EXTRACTION_BYTES).min(cpus / 2).max(EXTRACTORS_MIN)
}

/// The replicas of a node share this, however many it has.
fn log_cache_bytes(budget: u64) -> u64 {
    (budget / 256).clamp(WalOptions::default().cache_bytes_max as u64, LOG_CACHE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    const STANDALONE: &str = "proxy, storage, lmtp";

    fn budget(roles: &str, limit_mib: u64, more: &[(&str, &str)]) -> MemoryBudget {
        budget_on(2, roles, limit_mib, more)
    }

    fn budget_on(cpus: u64, roles: &str, limit_mib: u64, more: &[(&str, &str)]) -> MemoryBudget {
        let mut settings = settings_of(more);
        let all = [("proxy", Role::Proxy), ("storage", Role::Storage), ("lmtp", Role::Lmtp)];
        let listed = all.into_iter().filter(|(name, _)| roles.contains(name));
        settings.server.roles = listed.map(|(_, role)| role).collect();
        let limits = MemoryLimits { machine_bytes: 1 << 50, cgroup_bytes: Some(limit_mib * MIB) };
        MemoryBudget::within(&settings, settings.storage.engine, limits, cpus)
    }

    #[test]
    fn machine_without_a_cgroup_limit_is_shared_above_one_gibibyte() {
        for (machine, expected) in [(512, 512), (1536, 1024), (8192, 4096)] {
            let limits = MemoryLimits { machine_bytes: machine * MIB + 1, cgroup_bytes: None };
            assert_eq!(total(&Settings::default(), limits).0, expected * MIB);
        }
    }

    /// `docs/install/sizing.md` lists these.
    #[test]
    fn shares_follow_the_roles_and_the_engine() {
        let sled = [("storage.engine", "sled")];
        let storage =
            |budget: MemoryBudget| [budget.table_cache, budget.summary_cache].map(|size| size.bytes() / MIB);
        let proxy = |budget: MemoryBudget| (budget.buffered.bytes() / MIB, budget.view_messages);
        assert_eq!(storage(budget("storage", 1024, &[])), [300, 50]);
        assert_eq!(storage(budget(STANDALONE, 1024, &sled)), [70, 53]);
        assert_eq!(proxy(budget(STANDALONE, 1024, &sled)), (106, 1_740_800));
        assert_eq!(proxy(budget("proxy, lmtp", 2048, &[])), (756, 8_257_536));
        assert_eq!(proxy(budget("proxy", 2048, &[("listen.pop3", "127.0.0.1:110")])).0, 378);
    }

    #[test]
    fn budget_below_the_minimum_is_refused_and_any_other_fits() {
        let cases = [
            ("lmtp", "sled", 32),
            ("proxy, lmtp", "sled", 56),
            ("storage", "sled", 200),
            ("storage", "fjall", 248),
            (STANDALONE, "sled", 224),
            (STANDALONE, "fjall", 272),
        ];
        for (roles, engine, minimum) in cases {
            let budget = |limit| budget(roles, limit, &[("storage.engine", engine)]);
            let problem = budget(minimum - 1).problem().expect("refused");
            assert!(problem.contains(&format!("minimum of {minimum}MiB")), "{problem}");
            for limit in [minimum, minimum + 50, 1024, 1 << 24] {
                assert_eq!(
                    (budget(limit).problem(), budget(limit).warnings()),
                    (None, vec![]),
                    "{roles} {limit}"
                );
            }
        }
    }

    #[test]
    fn at_least_two_extractors_have_their_memory_set_aside() {
        let enabled = [("storage.attachment_search", "true"), ("storage.engine", "fjall")];
        for (cpus, limit_mib, extractors) in
            [(1, 632, 2), (2, 1024, 2), (16, 1024, 2), (2, 8192, 2), (16, 8192, 8)]
        {
            let budget = budget_on(cpus, "storage", limit_mib, &enabled);
            assert_eq!((budget.extractors, budget.problem(), budget.warnings()), (extractors, None, vec![]));
        }
        assert_eq!(budget("proxy", 1024, &enabled).extractors, 0);
        assert_eq!(budget("storage", 1024, &[]).extractors, 0);
    }

    #[test]
    fn attachment_search_is_refused_without_memory_for_two_extractors() {
        let enabled = [("storage.attachment_search", "true"), ("storage.engine", "fjall")];
        for (roles, minimum) in [("storage", 632), (STANDALONE, 656)] {
            let problem = budget(roles, minimum - 1, &enabled).problem().expect("refused");
            assert!(problem.contains(&format!("minimum of {minimum}MiB")), "{problem}");
            assert!(problem.contains("`storage.attachment_search`, which takes 384MiB"), "{problem}");
            assert_eq!(budget(roles, minimum, &enabled).problem(), None);
        }
    }

    #[test]
    fn extractors_fit_into_the_cgroup_whatever_the_budget() {
        let enabled = [("storage.attachment_search", "true"), ("storage.engine", "fjall")];
        for (cpus, limit_mib) in [(1, 656), (64, 656), (64, 1024), (64, 3072), (64, 65_536)] {
            for roles in ["storage", STANDALONE] {
                let budget = budget_on(cpus, roles, limit_mib, &enabled);
                assert!(budget.planned <= limit_mib * MIB, "{budget:?}");
            }
        }
        let raised = [enabled[0], enabled[1], ("server.memory_budget_bytes", "16GiB")];
        let budget = budget_on(64, "storage", 1024, &raised);
        assert_eq!((budget.extractors, budget.problem()), (2, None));
        let problem = budget_on(64, "storage", 512, &raised).problem().expect("refused");
        assert!(problem.contains("needs 632MiB with this setting, and only 512MiB"), "{problem}");
    }

    #[test]
    fn new_tables_get_fjall_if_the_budget_allows() {
        for (roles, minimum) in [("storage", 248), (STANDALONE, 272)] {
            for (limit, engine) in [(minimum - 1, TableEngine::Sled), (minimum, TableEngine::Fjall)] {
                let budget = budget(roles, limit, &[]);
                assert_eq!((budget.engine, budget.problem()), (engine, None));
            }
        }
    }

    #[test]
    fn logins_scale_with_cpus_and_memory() {
        for (cpus, limit_mib, threads, logins) in
            [(1, 200, 2, 10_000), (2, 1024, 2, 108_800), (16, 1024, 6, 99_072), (16, 8192, 12, 998_912)]
        {
            let budget = budget_on(cpus, "storage", limit_mib, &[("storage.engine", "sled")]);
            assert_eq!(
                (budget.hash_threads, budget.cached_logins, budget.warnings()),
                (threads, logins, vec![])
            );
        }
        assert_eq!(budget_on(16, "storage", 8192, &[("auth.hash_threads", "1")]).hash_threads, 1);
    }

    #[test]
    fn explicit_settings_win_with_a_warning_if_they_do_not_fit() {
        let cache = |size| budget(STANDALONE, 1024, &[("storage.cache_bytes", size)]);
        assert_eq!((cache("128MiB").table_cache.bytes(), cache("128MiB").warnings()), (128 * MIB, vec![]));
        assert_eq!((cache("2GiB").table_cache.bytes(), cache("2GiB").problem()), (2048 * MIB, None));
        assert!(cache("2GiB").warnings()[0].contains("more than the budget of 1GiB"));
        let raised = budget(STANDALONE, 100, &[("server.memory_budget_bytes", "1GiB")]);
        assert_eq!((raised.bytes.bytes(), raised.problem()), (1024 * MIB, None));
        assert!(raised.warnings()[0].contains("only 100MiB are available"));
    }
}
