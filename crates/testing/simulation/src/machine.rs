//! A simulated machine: a disk that outlives processes, and the storage node that runs on it.

use std::collections::BTreeSet;
use std::num::{NonZeroU64, NonZeroUsize};
use std::sync::Arc;
use std::time::Duration;

use blobstore::{BlobStore, BlobStoreOptions};
use consensus::{Blocking, Formats, GapPolicy, GroupOptions};
use disk::{Disk, DiskPath};
use kv::{Engine, MemoryEngine, ShardCount};
use mailstore::{ClusterId, Takeover};
use replicas::{
    Environment, FixedLayout, NodeAddress, Peers, Placement, ReplicaPlacement, Replicas, ReplicasContext,
    StartError, StoredContent, StoredContentHandler, StoredContentParts,
};
use router::{Layout, TopologyCache};
use sasl::{
    DecoyCredentials, ExternalVerifiers, HashParameters, IdentitySource, KeyId, KeyRing, LimiterOptions,
    Limits, LoginCacheOptions, NameRules, Secret, TokenSigner,
};
use sim_disk::SimDisk;
use sim_kv::{FaultScript, FaultyEngine};
use smarthost::Smarthost;
use storage_node::{
    BackupOptions, DeliveryFilter, Node, NodeEvents, NodeOptions, NodeParts, OutgoingOptions, QuotaOptions,
    Retention, SessionLimits, SpamFilter, UndeleteOptions, WebhookOptions,
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use topology::{Announcement, DiskId, FeatureLevel};
use wal::{Wal, WalOptions};

use crate::environment::SimEnvironment;
use crate::mutation::{MutatedNode, Mutation};
use crate::network::{Network, Services};
use crate::peer_links::SimPeerLinks;
use crate::plug::Plug;
use crate::slow_disk::SlowDisk;

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;

/// Rate limit for fetching missing blobs.
const FETCH_BYTES_PER_SECOND_MAX: NonZeroU64 = NonZeroU64::new(16 * MIB).expect("not zero");
/// Maximum number of replicas that start concurrently.
const STARTS_MAX: NonZeroUsize = NonZeroUsize::new(4).expect("not zero");

/// The configuration of a machine's storage node.
#[derive(Clone, Debug)]
pub struct MachineOptions {
    /// Storage node options.
    pub node: NodeOptions,
    /// Write-ahead log options.
    pub wal: WalOptions,
    /// Blob store options.
    pub blobs: BlobStoreOptions,
    /// Raft group options.
    pub groups: GroupOptions,
    /// Proposals are rejected while the disk has fewer free bytes than this.
    pub space_reserve_bytes: u64,
    /// The feature level that all nodes are assumed to support.
    pub feature_level: FeatureLevel,
    /// How long a node is unreachable before the controller recreates its replicas elsewhere.
    pub node_gone_after: Duration,
    /// `cluster.group_bytes_max`. Unless it is zero, `cluster.rebalance` is set too.
    pub group_bytes_max: u64,
    /// Whether an operator keeps giving `facteur offload` commands there.
    pub gives_offload_commands: bool,
    /// Its `cluster.site`.
    pub site: Option<String>,
    /// The ID of the cluster that it bootstraps.
    pub cluster: ClusterId,
}

impl MachineOptions {
    /// Returns options with which a short run exercises sealed segments, snapshots and compaction, and password hashing
    /// is nearly free.
    #[must_use]
    pub fn small(name: &str) -> Self {
        Self {
            node: node_options(name),
            wal: WalOptions {
                segment_bytes: 256 * KIB,
                grow_bytes: 32 * KIB,
                reserve_bytes: MIB,
                cache_bytes_per_group: 4096,
                ..WalOptions::default()
            },
            blobs: BlobStoreOptions {
                segment_bytes: 128 * KIB,
                reserve_bytes: 3 * MIB,
                ..BlobStoreOptions::default()
            },
            groups: GroupOptions {
                snapshot_log_bytes: 16 * KIB,
                kept_entries: 16,
                ..GroupOptions::default()
            },
            space_reserve_bytes: 2 * MIB,
            feature_level: FeatureLevel::NEWEST,
            node_gone_after: Duration::MAX,
            group_bytes_max: 0,
            gives_offload_commands: false,
            site: None,
            cluster: ClusterId([1; 16]),
        }
    }
}

fn node_options(name: &str) -> NodeOptions {
    NodeOptions {
        name: name.to_owned(),
        version: "simulation".to_owned(),
        message_bytes_max: MIB,
        inline_blob_bytes_max: 64 * 1024,
        search_budget: Duration::from_secs(10),
        refresh_timeout: Duration::from_secs(10),
        policy: mailstore::policy::EntryPolicy {
            history: Some(Duration::from_hours(14 * 24)),
            ..Default::default()
        },
        may_be_put_back: false,
        sharing: storage_node::SharingOptions::default(),
        budgets: storage_node::BudgetOptions {
            upload_factor: 4,
            upload_bytes_min: 0,
            script_cpu: Duration::from_secs(300),
            script_recipients: 1000,
            sent_recipients: 100,
            tallies_bytes: 1 << 20,
        },
        indexers: 2,
        key_cache_bytes_max: 64 * 1024,
        email_views_bytes_max: 64 * 1024,
        content_readers: 4,
        content_readers_waiting: 64,
        hashers: 2,
        hashers_waiting: 16,
        sessions: SessionLimits::default(),
        hash: cheap_hashes(),
        exchange: Limits::default(),
        limiter: LimiterOptions::default(),
        masters: BTreeSet::new(),
        quota_masters: BTreeSet::new(),
        submission_users: BTreeSet::new(),
        names: NameRules::default(),
        accounts_by_token: false,
        login_cache: Some(LoginCacheOptions::default()),
        blob_grace: Duration::from_secs(24 * 3600),
        sweep_bytes: 0,
        delivery_wait_max: Duration::from_secs(20),
        outgoing: OutgoingOptions {
            host_name: format!("{name}.example.org"),
            senders: 2,
            pause_min: Duration::from_secs(300),
            pause_max: Duration::from_secs(4 * 3600),
            lifetime: Duration::from_secs(5 * 24 * 3600),
            sender_rewriting: None,
        },
        logs_message_ids: true,
        notifies_script_failures: true,
        detail_filing: Some(mailstore::name_style::NameStyle::default()),
        body_key_lifetime: None,
        quota: QuotaOptions::default(),
        retention: Retention::default(),
        undelete: UndeleteOptions::default(),
        offload: None,
        attachments: None,
    }
}

fn cheap_hashes() -> HashParameters {
    HashParameters { argon2_kib: 8, argon2_passes: 1, argon2_lanes: 1, scram_iterations: 4096 }
}

/// Why a storage node did not start.
#[derive(Debug, thiserror::Error)]
pub enum BootError {
    /// The log failed to open.
    #[error("log: {0}")]
    Log(#[from] wal::Error),
    /// The blob store failed to open.
    #[error("content: {0}")]
    Content(#[from] blobstore::Error),
    /// The disk failed.
    #[error("disk: {0}")]
    Disk(#[from] disk::Error),
    /// A replica failed to start.
    #[error(transparent)]
    Replica(#[from] StartError),
}

/// A machine.
pub struct Machine {
    /// Its name, as in the layout.
    pub name: String,
    /// Its disk.
    pub disk: SimDisk,
    /// How many disks it has had before.
    pub(crate) disks_used: u32,
    /// Its clock and randomness.
    pub environment: Arc<SimEnvironment>,
    /// The options of its storage node.
    pub options: MachineOptions,
    /// Filters delivered mail.
    pub filter: Arc<dyn DeliveryFilter>,
    /// Relays outgoing mail.
    pub smarthost: Option<Arc<dyn Smarthost>>,
    /// Where its events go.
    pub(crate) webhook: Option<WebhookOptions>,
    /// Is trained on the messages that users move.
    pub spam_filter: Option<Arc<dyn SpamFilter>>,
    /// The source of user identities.
    pub identities: Arc<dyn IdentitySource>,
    /// Verifies external credentials.
    pub external_verifiers: ExternalVerifiers,
    /// A defect to inject into its storage node, for testing the checkers.
    pub mutation: Option<Mutation>,
    pub(crate) mutated: MutatedNode,
    /// The initial placement of its storage node, overriding the layout.
    pub initial_placement: Option<Placement>,
    /// The write latency of its log.
    pub slow_disk: SlowDisk,
    /// The in-memory tables that a killed process has left for the next one.
    pub(crate) surviving_tables: Option<Arc<MemoryEngine>>,
    /// Its table engine; if unset, tables are in memory and survive only a kill. No faults are injected into this engine.
    pub engine: Option<Arc<dyn Engine>>,
    /// Replaces its simulated disk, for a benchmark. No faults are injected into this one.
    pub real_disk: Option<Arc<dyn Disk>>,
    /// Where it saves the groups that it leads.
    pub backup: Option<BackupOptions>,
}

/// A running storage node.
#[derive(Clone)]
pub struct RunningNode {
    /// The node.
    pub node: Node,
    /// Its replicas.
    pub replicas: Replicas,
    /// Its blob store.
    pub content: StoredContent,
    /// The faults to inject into its tables.
    pub tables: FaultScript,
    pub(crate) rows: Arc<MemoryEngine>,
    /// The report from opening its blob store.
    pub opened: blobstore::OpenReport,
    /// Its connection to the disk.
    pub plug: Plug,
    _log_writer: Arc<JoinSet<()>>,
}

impl Machine {
    /// Starts the machine's storage node from the data on disk.
    ///
    /// # Errors
    /// Fails if the disk fails or holds invalid data.
    pub async fn boot(
        &self,
        layout: &Layout,
        nodes: &[String],
        network: &Network,
    ) -> Result<RunningNode, BootError> {
        self.start(layout, nodes, network, None).await
    }

    /// With the number of a recovery, each replica starts as the only voter of its group.
    pub(crate) async fn start(
        &self,
        layout: &Layout,
        nodes: &[String],
        network: &Network,
        recovery: Option<Takeover>,
    ) -> Result<RunningNode, BootError> {
        let plug = Plug::default();
        let gone = CancellationToken::new();
        // The remains of a failed start must not contact other nodes.
        let failed = gone.clone().drop_guard();
        let disk = self.mount(&plug);
        let (engine, rows, tables) = self.tables();
        let peers = Peers::new(Arc::new(SimPeerLinks::new(network, &self.name, gone.clone())));
        let placement = ReplicaPlacement::new(peers.clone());
        let formats = Formats::default();
        formats.raise(self.options.feature_level);
        let (content, opened) = self.content(&disk, &placement, formats.clone())?;
        let events = NodeEvents::new(self.options.node.sessions);
        let initial_placement = match &self.initial_placement {
            Some(initial_placement) => initial_placement.clone(),
            None => fixed_layout(layout, nodes).placement(&self.name)?,
        };
        let wal = open_log(&disk, self.options.wal.clone())?;
        let (log, log_writer) = self.slow_disk.write(wal, &self.disk);
        let groups = consensus::GroupsContext {
            node: initial_placement.this,
            disk,
            reserves: disk::Reserves::new(self.options.space_reserve_bytes),
            log,
            engine,
            transport: Arc::new(peers.clone()),
            blocking: Blocking::Inline,
            options: Mutation::of_groups(self.mutation, self.options.groups.clone()),
            formats,
            uptime: consensus::uptime_of_timers(),
        };
        let parts = ReplicasContext {
            groups,
            peers,
            content: content.clone(),
            events: Arc::new(events.clone()),
            known: TopologyCache::default(),
            fetch_bytes_per_second_max: FETCH_BYTES_PER_SECOND_MAX,
            starts_max: STARTS_MAX,
        };
        let replicas = start_replicas(parts, initial_placement, recovery).await?;
        placement.set(&replicas);
        replicas.resume_backfill(DiskPath::new("blobs")?, &opened);
        let node = self.node(layout, &replicas, &content, events);
        Box::pin(node.take_over(&replicas)).await?;
        let services = Services {
            raft: replicas.raft_service(),
            content: Arc::new(StoredContentHandler::new(content.clone())),
            control: Arc::new(replicas.clone()),
            slots: Arc::new(replicas.clone()),
            directory: Arc::new(replicas.clone()),
            node: node.clone(),
            gone,
        };
        network.listen(&self.name, services);
        failed.disarm();
        Ok(RunningNode { node, replicas, content, tables, rows, opened, plug, _log_writer: log_writer })
    }

    /// Returns what its storage node tells the topology about itself.
    pub(crate) fn announcement(&self) -> Announcement {
        let hash = blake3::hash(format!("{} {}", self.name, self.disks_used).as_bytes());
        Announcement {
            name: self.name.clone(),
            address: String::new(),
            zone: String::new(),
            site: self.options.site.clone(),
            disk: DiskId(std::array::from_fn(|index| hash.as_bytes()[index])),
            feature_level_max: FeatureLevel::NEWEST,
            version: "simulation".to_owned(),
            returning: None,
        }
    }

    fn mount(&self, plug: &Plug) -> Arc<dyn Disk> {
        let disk = self.real_disk.clone().unwrap_or_else(|| Arc::new(self.disk.mount()));
        Mutation::of_disk(self.mutation, plug.connect(disk))
    }

    /// Returns the engine of a new process, its in-memory tables and their fault script.
    fn tables(&self) -> (Arc<dyn Engine>, Arc<MemoryEngine>, FaultScript) {
        let shards = ShardCount::new(4).expect("invariant: a valid shard count");
        let rows = self.surviving_tables.clone().unwrap_or_else(|| Arc::new(MemoryEngine::new(shards)));
        let script = FaultScript::new();
        let in_memory = Arc::new(FaultyEngine::shared(Arc::clone(&rows), script.clone()));
        (self.engine.clone().unwrap_or(in_memory), rows, script)
    }

    fn content(
        &self,
        disk: &Arc<dyn Disk>,
        placement: &ReplicaPlacement,
        formats: Formats,
    ) -> Result<(StoredContent, blobstore::OpenReport), BootError> {
        let directory = DiskPath::new("blobs")?;
        disk.create_dir_all(&directory)?;
        let (engine, report) =
            blobstore::Engine::open(Arc::clone(disk), directory, self.options.blobs.clone())?;
        let content = StoredContent::new(StoredContentParts {
            store: BlobStore::inline(engine),
            formats,
            placement: Mutation::of_placement(self.mutation, Arc::new(placement.clone())),
            environment: Arc::clone(&self.environment) as Arc<dyn Environment>,
            summary_cache_bytes: 64 * 1024,
            writers: (4, 64),
            disk: Arc::clone(disk),
            reserves: disk::Reserves::new(self.options.blobs.reserve_bytes),
        });
        Ok((content, report))
    }

    fn node(
        &self,
        layout: &Layout,
        replicas: &Replicas,
        content: &StoredContent,
        events: NodeEvents,
    ) -> Node {
        let signer = TokenSigner::from_seed(KeyId(1), &Secret::new([7; 32]));
        let signer = signer.expect("invariant: any seed makes a key");
        let mut keys = KeyRing::default();
        keys.insert(signer.id(), signer.public_key());
        let decoy = DecoyCredentials::new(Secret::new([9; 32]), self.options.node.hash);
        let parts = NodeParts {
            environment: Arc::clone(&self.environment) as Arc<dyn Environment>,
            replication: Mutation::of_replication(
                self.mutation,
                Arc::new(replicas.clone()),
                (&self.mutated, &self.environment),
            ),
            content: Mutation::of_content(self.mutation, Arc::new(content.clone())),
            events,
            slots: layout.slots().clone(),
            keys,
            signer,
            filter: Arc::clone(&self.filter),
            smarthost: self.smarthost.clone(),
            spam_filter: self.spam_filter.clone(),
            identities: Arc::clone(&self.identities),
            external_verifiers: self.external_verifiers.clone(),
            decoy: decoy.expect("invariant: the parameters are within bounds"),
            text_indexes: None,
        };
        let node = Node::new(Mutation::of_node(self.mutation, self.options.node.clone()), parts);
        if let Some(options) = self.webhook.clone() {
            node.webhooks().enable(options);
        }
        if let Some(options) = self.backup.clone() {
            node.enable_backups(options, replicas.clone());
        }
        node
    }
}

/// A takeover starts them itself.
async fn start_replicas(
    parts: ReplicasContext,
    placement: Placement,
    recovery: Option<Takeover>,
) -> Result<Replicas, StartError> {
    let replicas = Replicas::open(parts, placement).await?;
    if let Some(takeover) = recovery {
        assert!(takeover.0 > replicas.highest_number(), "invariant: no number is used again");
        Box::pin(replicas.drop_other_voters(GapPolicy::Refuse, takeover)).await?;
    }
    if !replicas.is_taking_over() {
        replicas.start_all().await?;
    }
    Ok(replicas)
}

fn open_log(disk: &Arc<dyn Disk>, options: WalOptions) -> Result<Wal, BootError> {
    let directory = DiskPath::new("wal")?;
    disk.create_dir_all(&directory)?;
    Ok(Wal::open(Arc::clone(disk), directory, options)?)
}

fn fixed_layout(layout: &Layout, nodes: &[String]) -> FixedLayout {
    let groups = layout.slots().groups().into_iter();
    let replicas = groups.map(|group| (group, layout.replicas(group).to_vec()));
    let node = |name: &String| NodeAddress { name: name.clone(), address: String::new() };
    FixedLayout { nodes: nodes.iter().map(node).collect(), replicas: replicas.collect() }
}
