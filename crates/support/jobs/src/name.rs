//! The list of all jobs. xtask includes this file as source, so it uses only the standard library.

use std::time::Duration;

/// How a job's rounds show progress, and thus when one counts as hung.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Progress {
    /// A round takes seconds, so only its end counts. That also exposes a round that polls for ever.
    Short,
    /// A round grows with the data. Everything that it awaits is a step, such as a read, an upload or a pause between two pages.
    Steps,
    /// As `Steps`, but one step may be long: it rewrites a large file, or waits for a lock that other long work holds.
    LongSteps,
    /// As `LongSteps`, but only the steps within `JobHealth::count_steps` count. It suits a round
    /// that runs a timer beside its work, and a job whose rounds run concurrently.
    Marked,
}

impl Progress {
    /// Returns the time without progress after which a round counts as hung.
    pub(crate) fn hung_after(self) -> Duration {
        match self {
            Self::Short | Self::Steps => Duration::from_mins(10),
            Self::LongSteps | Self::Marked => Duration::from_hours(1),
        }
    }
}

macro_rules! job_names {
    ($($job:ident = $name:literal, $progress:ident;)*) => {
        /// A periodic job of a storage node. `docs/runbooks/BackgroundJobFailing.md` says what each one does.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum JobName {
            $(#[doc = concat!("`", $name, "`.")] $job,)*
        }

        impl JobName {
            /// The names of all jobs in the log, the doctor and the metric. Alerts select by them, so they never change.
            pub const NAMES: &[&str] = &[$($name),*];

            /// Returns the job of that name. Another version may report a job that this one lacks.
            #[must_use]
            pub fn parse(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$job),)*
                    _ => None,
                }
            }

            /// Returns the job's name in the log, the doctor and the metric.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$job => $name,)*
                }
            }

            pub(crate) const fn progress(self) -> Progress {
                match self {
                    $(Self::$job => Progress::$progress,)*
                }
            }
        }
    };
}

job_names! {
    AccountScan = "account_scan", Steps;
    Announcement = "announcement", Short;
    BackupComparison = "backup_comparison", Steps;
    BackupLog = "backup_log", Short;
    BackupLogHeads = "backup_log_heads", Short;
    BackupRuns = "backup_runs", Steps;
    BodyCheck = "body_check", Steps;
    CatchUp = "catch_up", Marked;
    Compaction = "compaction", Steps;
    DateCheck = "date_check", Steps;
    DomainIndex = "domain_index", Steps;
    DomainLeftovers = "domain_leftovers", Steps;
    DomainLists = "domain_lists", Steps;
    DomainPolicies = "domain_policies", Steps;
    Expiry = "expiry", Steps;
    ExtractorCheck = "extractor_check", Short;
    ForwardTargets = "forward_targets", Steps;
    GroupBootstrap = "group_bootstrap", Short;
    GroupSizes = "group_sizes", Steps;
    IndexCompletion = "index_completion", Steps;
    IndexSpace = "index_space", Short;
    Indexing = "indexing", Marked;
    KeyRotation = "key_rotation", LongSteps;
    LastUse = "last_use", Steps;
    Leaders = "leaders", Short;
    LearnerBackfill = "learner_backfill", Steps;
    OffloadCacheAgeing = "offload_cache_ageing", LongSteps;
    OffloadCacheTrim = "offload_cache_trim", LongSteps;
    OffloadClaim = "offload_claim", Short;
    OffloadDamage = "offload_damage", Steps;
    OffloadRepairs = "offload_repairs", LongSteps;
    OffloadRoom = "offload_room", LongSteps;
    OffloadRuns = "offload_runs", LongSteps;
    PageFill = "page_fill", Steps;
    QueueScan = "queue_scan", Steps;
    RecoveryPoints = "recovery_points", Short;
    ReplicaChanges = "replica_changes", Short;
    ReplicaErasure = "replica_erasure", LongSteps;
    ReplicaSetup = "replica_setup", LongSteps;
    Scrub = "scrub", Steps;
    SlotMoves = "slot_moves", Steps;
    SnapshotScrub = "snapshot_scrub", Steps;
    Splits = "splits", Short;
    Sweep = "sweep", LongSteps;
    TakeoverChecks = "takeover_checks", Steps;
    TakeoverDuplicates = "takeover_duplicates", Steps;
    TakeoverRestores = "takeover_restores", Steps;
    ThoroughCompaction = "thorough_compaction", Steps;
    VoterBackfill = "voter_backfill", LongSteps;
}
