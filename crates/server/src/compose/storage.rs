//! Assembles the local storage node: disk, log, blobs, tables and replicas.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use blobstore::{BlobStore, BlobStoreOptions, OpenReport};
use consensus::Blocking;
use data_dir::blob_maintenance::ScrubStatus;
use data_dir::file_systems::{self, FileSystem};
use data_dir::{at_rest, completeness, disk_path};
use disk::{DiskPath, Reserves};
use futures::future::BoxFuture;
use host::exit::{Exit, Failure, OrExit};
use log_lines::with_causes;
use mailstore::ports::{GroupStatus, LeaderStatus};
use replicas::{
    GrpcLinks, Peers, Placement, ReplicaPlacement, Replicas, ReplicasContext, Replication, StartError,
    StoredContent, StoredContentHandler, StoredContentParts,
};
use rpc::{AddressBook, Members, ProcessChecks, Services, TopologyHandler};
use storage_node::{Node, NodeEvents, NodeParts, SieveFilter, SiteScripts, TextIndexes};
use wal::{Log, Wal};

use super::clients::Clients;
use super::tables::Tables;
use super::time::WithClocks;
use super::{ProcessContext, connections, external_auth, maintenance, tables, user_sources};
use crate::machine::Machine;
use crate::options::memory::MemoryBudget;
use crate::options::storage::{self as options, Reserve};
use crate::options::{backup, offload, outgoing, sieve};

/// Timeout and poll interval of the leadership transfer at shutdown.
const HAND_OVER_TIME_MAX: Duration = Duration::from_secs(2);
const HAND_OVER_INTERVAL: Duration = Duration::from_millis(20);

const UNKNOWN_SIZE: &str = "failed to read the disk size";

/// The running local storage node.
pub struct Storage {
    /// The ports that roles call.
    pub node: Node,
    /// The replicas.
    pub replicas: Replicas,
    /// The local blob store.
    pub blobs: BlobStore,
    /// Message content across all replicas.
    pub content: StoredContent,
    /// The storage nodes that are authorized for more than joining.
    pub members: Members,
    /// The site-wide Sieve scripts.
    pub scripts: Arc<SiteScripts>,
    /// How far the scrub of the blobs is.
    pub scrub: ScrubStatus,
    pub(crate) tables: Tables,
}

impl Storage {
    /// Opens the storage without starting the replicas.
    ///
    /// # Errors
    ///
    /// Names any corruption found; nothing is modified in that case.
    pub async fn open(
        context: &ProcessContext,
        clients: &Clients,
        assigned: Placement,
    ) -> Result<Self, Failure> {
        let persisted =
            or_exit_on_start_error(replicas::persisted_topology(&*context.data.disk()), "cannot start")?;
        let topologies = persisted.map(Arc::new).into_iter().chain(context.known.get());
        let newest = topologies.max_by_key(|topology| topology.epoch);
        // A standby cannot refill the only voter.
        let mut groups = newest.iter().flat_map(|topology| topology.groups.values());
        let is_only_voter = groups.any(|group| group.replicas.values().eq([&assigned.this]));
        let has_peers = !assigned.has_only_replica() && !is_only_voter;
        offload::check_configured(&context.settings, newest.as_deref())?;
        Self::open_with(context, clients, assigned, has_peers).await
    }

    /// As [`Storage::open`]. Missing blob segments are acceptable if their blobs can be fetched again, or nothing is written.
    pub(super) async fn open_with(
        context: &ProcessContext,
        clients: &Clients,
        assigned: Placement,
        accepts_missing_segments: bool,
    ) -> Result<Self, Failure> {
        let reserves = reserves(context)?;
        let reserve_of = |part| Reserve::for_content(reserves.of(&disk_path(part)));
        let log = Arc::new(open_log(context, reserve_of("log"))?);
        let (blobs, opened) = open_blobs(context, reserve_of("blobs"), accepts_missing_segments)?;
        let tables = tables::open(context, &log, &assigned)?;
        let peers = Peers::new(Arc::new(GrpcLinks::new(connections::dial_storage(context)?)));
        let placement = ReplicaPlacement::new(peers.clone());
        let content = stored_content(context, &blobs, &placement, reserves.clone());
        let outgoing = outgoing::outgoing(&context.settings, &context.host)?;
        let backups = backup::backups(&context.settings)?;
        let name = context.name.as_str();
        let mut node_options = options::node(&context.settings, name, context.version, outgoing);
        node_options.offload = offload::offload(&context.settings, &context.known)?;
        let events = NodeEvents::new(node_options.sessions);
        let groups = consensus::GroupsContext {
            node: assigned.this,
            disk: context.data.disk(),
            reserves: reserves.map(|content| Reserve::for_content(content).entries),
            log,
            engine: Arc::clone(&tables.engine),
            transport: Arc::new(peers.clone()),
            blocking: Blocking::threads(options::blocking_threads(&context.settings)),
            options: options::groups(&context.settings, log_disk_bytes(context)?),
            formats: context.formats.clone(),
            uptime: Arc::new(host::uptime),
        };
        let parts = ReplicasContext {
            groups,
            peers,
            content: content.clone(),
            events: Arc::new(events.clone()),
            known: context.known.clone(),
            fetch_bytes_per_second_max: options::repair_rate(&context.settings),
            starts_max: options::starts_max(&context.settings),
        };
        let replicas = or_exit_on_start_error(Replicas::open(parts, assigned).await, "cannot start")?;
        placement.set(&replicas);
        replicas.resume_backfill(disk_path("blobs"), &opened);
        describe_node(context, clients, &replicas);
        let scripts = Arc::new(sieve::site_scripts(&context.settings));
        maintenance::reload_scripts(&scripts);
        let filter = SieveFilter::new(sieve::filter(&context.settings, &context.host), Arc::clone(&scripts));
        let parts = node_parts(context, clients, &replicas, &content, events, filter)?;
        let node = Node::new(node_options, parts);
        super::webhook::enable(&node, clients, &context.settings);
        match backups {
            Some(backups) => node.enable_backups(backups, replicas.clone()),
            None => replicas.publish_backup_health(rpc::BackupHealth::default()),
        }
        Ok(Self {
            node,
            replicas,
            blobs,
            content,
            members: Members::of(
                context.address_book.cluster().clone(),
                connections::storage_cluster(context)?,
            ),
            scripts,
            scrub: ScrubStatus::default(),
            tables,
        })
    }

    /// Starts the replicas. Each serves as soon as it has recovered its committed entries; this returns when all do.
    ///
    /// # Errors
    ///
    /// Names any corruption found.
    pub async fn start_replicas(replicas: &Replicas) -> Result<(), Failure> {
        or_exit_on_start_error(replicas.start_all().await, "cannot start")
            .map_err(|failure| with_remedy(failure, replicas))
    }

    /// Returns the handler for this node's view of the topology.
    pub fn topology_handler(&self) -> Arc<dyn TopologyHandler> {
        Arc::new(WithClocks(Arc::new(self.replicas.clone())))
    }

    /// Returns the gRPC services for other cluster processes.
    pub fn services(
        &self,
        book: &AddressBook,
        checks: Arc<dyn ProcessChecks>,
        enrolment: Arc<dyn rpc::EnrolmentHandler>,
    ) -> Services {
        let mut services = Services::default();
        services.add_enrolment(enrolment);
        services.add_process_checks(checks);
        services.add_addresses(book.clone());
        services.add_links(super::links::addresses(self.replicas.topology_cache().clone()));
        rpc::serve_node(&mut services, Arc::new(self.node.clone()));
        services.add_raft(self.replicas.raft_service());
        services.add_control(Arc::new(self.replicas.clone()));
        services.add_slots(Arc::new(self.replicas.clone()));
        services.add_topology(self.topology_handler());
        services.add_content(Arc::new(StoredContentHandler::new(self.content.clone())));
        services.for_members(self.members.clone())
    }

    /// Transfers leadership where another voter can take it and briefly waits for completion, so that clients on other
    /// nodes notice nothing.
    pub async fn hand_over(&self) {
        self.replicas.transfer_leadership().await;
        let handed_over = async {
            while self.replicas.status().iter().any(leads_others) {
                tokio::time::sleep(HAND_OVER_INTERVAL).await;
            }
        };
        if tokio::time::timeout(HAND_OVER_TIME_MAX, handed_over).await.is_err() {
            tracing::info!("leadership transfer timed out for some groups; continuing shutdown");
        }
    }

    /// Stops the replicas and closes the engines, so that the next start can trust the tables. If this fails or is
    /// never called, nothing is lost; the next start only takes longer.
    pub fn close(self) -> BoxFuture<'static, ()> {
        Box::pin(self.close_engines())
    }

    async fn close_engines(self) {
        if let Err(error) = self.replicas.shutdown().await {
            tracing::warn!(%error, "failed to stop the replicas gracefully");
        }
        let blobs = self.blobs;
        let synced = tokio::task::spawn_blocking(move || {
            blobs.sync()?;
            // Without it the next start takes longer.
            if let Err(error) = blobs.checkpoint() {
                tracing::warn!(
                    error = with_causes(&error),
                    "failed to checkpoint the blob store; the next start will take longer"
                );
            }
            Ok::<_, blobstore::Error>(())
        });
        match synced.await {
            Ok(Ok(())) => {}
            // Leave the tables unclean. Otherwise the next start would trust them and not replay the entries that carry
            // inline blobs.
            Ok(Err(error)) => {
                return tracing::warn!(
                    error = with_causes(&error),
                    "failed to sync the blob store; leaving the tables unclean"
                );
            }
            Err(error) => {
                return tracing::warn!(%error, "failed to sync the blob store; leaving the tables unclean");
            }
        }
        let engine = self.tables.engine;
        let closing = tokio::task::spawn_blocking(move || engine.close()).await;
        match closing {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(
                error = with_causes(&error),
                "failed to close the tables; the next start may take longer"
            ),
            Err(error) => {
                tracing::warn!(%error, "failed to close the tables; the next start may take longer")
            }
        }
    }
}

/// Maps a replica error to an exit code. Corruption needs an operator; other failures may be transient, which a restart
/// will show.
pub fn or_exit_on_start_error<T>(outcome: Result<T, StartError>, attempt: &str) -> Result<T, Failure> {
    outcome.or_else(|error| {
        let exit = match error.kind() {
            _ if error.is_damage() => Exit::Software,
            mailstore::ErrorKind::Client => Exit::Config,
            mailstore::ErrorKind::Transient | mailstore::ErrorKind::Internal => Exit::Io,
        };
        Err(error).or_exit(exit, attempt)
    })
}

/// Adds the remedy to the failure of a replica that is beyond local repair.
pub fn with_remedy(failure: Failure, replicas: &Replicas) -> Failure {
    if failure.exit() != Exit::Software {
        return failure;
    }
    let placement = replicas.placement();
    let salvage = "`facteur salvage --to DIR` exports the mail that this node can still read";
    match placement.name(placement.this) {
        Some(name) if placement.nodes.len() > 1 => failure.advise(format!(
            "this replica cannot be repaired locally. If the other nodes are healthy, run `facteur node replace {name}` \
             on one of them, and start this node with an empty data directory. Otherwise {salvage}"
        )),
        _ => failure.advise(salvage),
    }
}

/// Supplies what the node reports about its certificates and settings.
fn describe_node(context: &ProcessContext, clients: &Clients, replicas: &Replicas) {
    let certificates = context.certificates.clone();
    replicas.describe_certificates(move || certificates.first_to_expire());
    let certificates = context.certificates.clone();
    let settings = context.settings.clone();
    let sources = clients.sources.clone();
    replicas.describe_settings(move || {
        let mut digests = certificates.setting_digests(&settings);
        digests.extend(sources.as_deref().and_then(user_sources::passwd_file_digest));
        digests
    });
}

/// Returns whether this node leads a group that has other voters.
fn leads_others(status: &GroupStatus) -> bool {
    status.leader == LeaderStatus::Local && status.voters.len() > 1
}

fn node_parts(
    context: &ProcessContext,
    clients: &Clients,
    replicas: &Replicas,
    content: &StoredContent,
    events: NodeEvents,
    filter: SieveFilter,
) -> Result<NodeParts, Failure> {
    let secret = context.certificates.keys()?;
    let (signer, keys) = secret.tokens()?;
    let known = replicas.topology_cache().get();
    let known = known.map(|known| known.slots.clone());
    Ok(NodeParts {
        environment: Arc::new(Machine),
        replication: Arc::new(replicas.clone()),
        content: Arc::new(content.clone()),
        events,
        slots: known.unwrap_or_else(|| context.topology.layout.slots().clone()),
        keys,
        signer,
        filter: Arc::new(filter),
        smarthost: clients.smarthost.clone().map(|smarthost| smarthost as _),
        spam_filter: clients.rspamd.clone().map(|rspamd| rspamd as _),
        identities: user_sources::port(clients.sources.as_ref(), replicas),
        external_verifiers: external_auth::external_verifiers(&context.settings, clients.issuers.as_ref())?,
        decoy: secret.decoy(options::hash(&context.settings))?,
        text_indexes: text_indexes(context),
    })
}

/// Opens the full-text indexes, or removes them if they are disabled. Mail is still served if either fails.
fn text_indexes(context: &ProcessContext) -> Option<TextIndexes> {
    if context.settings.storage.full_text_index {
        let opened = open_text_indexes(context);
        let opened = opened.inspect_err(|failure| {
            let error = failure.lines().join("; ");
            tracing::warn!(error, "failed to open the full-text index directory; searches will be slower");
        });
        return opened.ok();
    }
    if let Err(error) = file_systems::clear(&context.data.join(TextIndexes::DIRECTORY), None)
        && error.kind() != ErrorKind::NotFound
    {
        tracing::warn!(%error, "failed to remove the disabled full-text indexes; retrying at the next start");
    }
    None
}

fn open_text_indexes(context: &ProcessContext) -> Result<TextIndexes, Failure> {
    let directory = context.data.private(TextIndexes::DIRECTORY)?;
    let Some(encryption) = context.data.encryption() else {
        return Ok(TextIndexes::new(directory));
    };
    let made = at_rest::directory_for_key(&directory, encryption.keys.newest());
    let directory = made.or_exit(Exit::Io, "full-text indexes")?;
    let name = directory.file_name().unwrap_or_default();
    let path = disk_path(TextIndexes::DIRECTORY).join(&name.to_string_lossy());
    let path = path.or_exit(Exit::Software, "full-text indexes")?;
    Ok(TextIndexes::encrypted(directory, context.data.disk(), path))
}

/// Returns the free space below which new mail is rejected, for each file system of the data directory.
fn reserves(context: &ProcessContext) -> Result<Reserves, Failure> {
    let data = context.data.path();
    let reserve = |found: &FileSystem| Reserve::of(&context.settings, found.total_bytes).content;
    let own = FileSystem::of(data, DiskPath::root()).or_exit(Exit::Io, UNKNOWN_SIZE)?;
    let mut reserves = Reserves::new(reserve(&own));
    for mounted in FileSystem::mounted_in(data).or_exit(Exit::Io, UNKNOWN_SIZE)? {
        let reserve_bytes = reserve(&mounted);
        tracing::info!(
            directory = %mounted.directory,
            total_bytes = mounted.total_bytes,
            reserve_bytes,
            "a part of the data directory is on a file system of its own"
        );
        reserves.add(mounted.directory, reserve_bytes);
    }
    Ok(reserves)
}

fn log_disk_bytes(context: &ProcessContext) -> Result<u64, Failure> {
    let data = context.data.path();
    // In a read-only view, the log is not below the path.
    let found = FileSystem::of(data, disk_path("log")).or_else(|_| FileSystem::of(data, DiskPath::root()));
    Ok(found.or_exit(Exit::Io, UNKNOWN_SIZE)?.total_bytes)
}

/// Opens the Raft log.
///
/// # Errors
///
/// Names any corruption found; nothing is modified in that case.
fn open_log(context: &ProcessContext, reserve: Reserve) -> Result<Log, Failure> {
    let mut wal_options = options::wal(&context.settings);
    wal_options.reserve_bytes = reserve.log;
    let wal =
        Wal::open(context.data.disk(), disk_path("log"), wal_options).map_err(|error| match &error {
            wal::Error::Damaged(_) => Failure::new(Exit::Software, with_causes(&error))
                .advise("nothing was changed; `facteur repair` shows what would be lost before it repairs"),
            _ => Failure::new(Exit::Io, format!("log: {}", with_causes(&error))),
        })?;
    Log::spawn(wal).or_exit(Exit::TemporaryFailure, "failed to spawn the log thread")
}

fn open_blobs(
    context: &ProcessContext,
    reserve: Reserve,
    accepts_missing_segments: bool,
) -> Result<(BlobStore, OpenReport), Failure> {
    let salt = u64::from_le_bytes(host::random());
    let blob_options =
        BlobStoreOptions { accepts_missing_segments, ..options::blobs(&context.settings, reserve, salt) };
    let (engine, report) =
        match blobstore::Engine::open(context.data.disk(), disk_path("blobs"), blob_options) {
            Err(error @ blobstore::Error::MissingSegments(_)) => {
                let line = format!("{}: {error}", context.data.join("blobs").display());
                return Err(Failure::new(Exit::Gone, line).advise(completeness::REMEDY));
            }
            opened => opened.or_exit(Exit::Io, "blobs")?,
        };
    for damaged in &report.damaged {
        tracing::error!(?damaged, "blob segment is damaged; the affected blobs are not served");
    }
    if report.dropped > 0 {
        tracing::warn!(blobs = report.dropped, "dropped the blobs of missing segments from the index");
    }
    let blobs =
        BlobStore::spawn(engine).or_exit(Exit::TemporaryFailure, "failed to spawn the blob store thread")?;
    Ok((blobs, report))
}

fn stored_content(
    context: &ProcessContext,
    blobs: &BlobStore,
    placement: &ReplicaPlacement,
    reserves: Reserves,
) -> StoredContent {
    StoredContent::new(StoredContentParts {
        store: blobs.clone(),
        formats: context.formats.clone(),
        placement: Arc::new(placement.clone()),
        environment: Arc::new(Machine),
        summary_cache_bytes: MemoryBudget::of(&context.settings).summary_cache.as_usize(),
        writers: options::content_writers(&context.settings),
        disk: context.data.disk(),
        reserves,
    })
}

#[cfg(test)]
mod tests {
    use consensus::SnapshotError;
    use mailstore::GroupId;

    use super::*;

    #[test]
    fn only_corruption_needs_an_operator() {
        let check = |error, expected| {
            let failure = or_exit_on_start_error::<()>(Err(error), "cannot start").expect_err("failed");
            assert_eq!(failure.exit(), expected, "{failure:?}");
        };
        let replica = |source| StartError::Replica { group: GroupId(1), source };
        let (file, detail) = ("snapshot".to_owned(), "too short".to_owned());
        check(replica(SnapshotError::Damaged { file, detail }.into()), Exit::Software);
        let detail = "a flush".to_owned();
        check(replica(consensus::Error::Failed { detail }), Exit::Io);
        check(StartError::TakenOut, Exit::Config);
    }
}
