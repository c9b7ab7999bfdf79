//! Spawns the server's background tasks: replicas, maintenance and membership.

use std::sync::Arc;

use accounts::AccountRouter;
use data_dir::at_rest::rotation::KeyRotation;
use data_dir::blob_maintenance;
use host::exit::{Exit, Failure, OrExit};
use replicas::{BackgroundJob, Content, Controller, Environment, SnapshotScrubOptions};
use router::find_moved_nodes;
use storage_node::{Membership, Node};

use super::Server;
use crate::compose::checks::Checks;
use crate::compose::enrolment::renewing::Renewer;
use crate::compose::joining::InitialState;
use crate::compose::links::{self, LinkWatcher};
use crate::compose::moved_nodes::KnownPeers;
use crate::compose::progress::{Progress, Sign};
use crate::compose::storage::Storage;
use crate::compose::topology_clients::TopologyClients;
use crate::compose::{connections, fencing, maintenance, time};
use crate::machine::Machine;
use crate::options;

impl Server {
    /// Starts the local replicas, if any. A replica that cannot start ends the process.
    pub(super) fn start_replicas(&mut self, progress: Progress) {
        let started = self.started.clone();
        let Some(replicas) = self.storage.as_ref().map(|storage| storage.replicas.clone()) else {
            return started.cancel();
        };
        let stop = self.tasks.stop_token();
        self.tasks.spawn(async move {
            progress.enter("starting the replicas", Sign::Replicas(replicas.clone()));
            // An interrupted start resumes at the next one.
            let starting = Box::pin(stop.run_until_cancelled_owned(Storage::start_replicas(&replicas))).await;
            if starting.transpose()?.is_some() {
                started.cancel();
            }
            Ok(())
        });
    }

    /// Tells the storage nodes about this process, unless it is one of them.
    pub(super) fn send_heartbeats(&mut self, checks: Arc<Checks>) {
        if self.storage.is_none() {
            let leaving = self.administration.clone();
            self.tasks.spawn(async move {
                checks.send_heartbeats(leaving).await;
                Ok(())
            });
        }
    }

    /// Spawns the maintenance tasks of the local storage node, if any.
    pub(super) fn maintain(&mut self) -> Result<(), Failure> {
        let Some(node) = self.storage.as_ref().map(|storage| storage.node.clone()) else {
            return Ok(());
        };
        let router = self
            .following_router(Some(&node))?
            .map_router(|router| router.with_topology(self.access.clone()));
        let Some(storage) = &self.storage else {
            return Ok(());
        };
        let node = storage.node.clone();
        let replicas = storage.replicas.clone();
        let stop = self.tasks.stop_token();
        let tasks = &mut self.tasks;
        let issuer = self.clients.issuers.clone();
        let content = storage.content.clone();
        let scripts = Arc::clone(&storage.scripts);
        let watched = replicas.clone();
        tasks.spawn_until_stopped(async move { watched.watch_disk_space().await });
        if let Some(sources) = self.clients.sources.clone() {
            tasks.spawn_until_stopped(async move { sources.run_keepalive().await });
        }
        if let Some(issuer) = issuer {
            tasks.spawn_until_stopped(async move { issuer.run_key_refresh().await });
        }
        tasks.spawn(maintenance::fill_replicas(replicas.clone(), stop.clone()));
        let watched = replicas.clone();
        tasks.spawn_until_stopped(async move { watched.watch_readiness().await });
        let watched = replicas.clone();
        tasks.spawn_until_stopped(async move { watched.watch_settings().await });
        tasks.spawn(maintenance::repair_replicas(replicas, stop.clone()));
        tasks.spawn(maintenance::watch_content(content, stop.clone()));
        tasks.spawn(maintenance::watch_scripts(scripts, stop.clone()));
        tasks.spawn(async move {
            node.maintain(router, stop).await;
            Ok(())
        });
        self.maintain_blobs();
        self.scrub_snapshots();
        Ok(())
    }

    /// Spawns the compaction, the re-encryption and the scrub of the local blob store, if any.
    fn maintain_blobs(&mut self) {
        let Some(storage) = &self.storage else { return };
        let node = &storage.node;
        let blobs = storage.blobs.clone();
        let content = storage.content.clone();
        let stop = self.tasks.stop_token();
        let tasks = &mut self.tasks;
        let rate = options::storage::repair_rate(&self.context.settings).get();
        tasks.spawn(blob_maintenance::compact_blobs(
            blobs.clone(),
            rate,
            content.pacer().clone(),
            node.jobs().clone(),
            stop.clone(),
        ));
        if let Some(encryption) = self.context.data.encryption().cloned() {
            let rotation = KeyRotation {
                encryption,
                settings: Arc::new(self.context.settings.clone()),
                data: self.context.data.path().to_owned(),
                blobs: blobs.clone(),
                reserves: content.reserves().clone(),
                pace: content.pacer().pace(throttle::DiskJob::Compaction),
                health: node.jobs().clone(),
            };
            let replicas = storage.replicas.clone();
            let has_complete_logs = move || replicas.has_complete_logs();
            tasks.spawn(rotation.run(self.started.clone(), has_complete_logs, stop.clone()));
        }
        if let Some(pace) = options::storage::scrub(&self.context.settings) {
            let damaged = blob_maintenance::damage_counter(self.metrics.as_ref());
            let saver = content.clone();
            let status = storage.scrub.clone();
            let progress = blob_maintenance::ScrubProgress {
                saved: content.progress(BackgroundJob::Scrub).unwrap_or_default().to_vec(),
                save: Arc::new(move |state| {
                    status.record(state);
                    saver.save_progress(BackgroundJob::Scrub, state);
                }),
                now: Machine.steady_now(),
            };
            storage.scrub.record(&progress.saved);
            let pacer = content.pacer().clone();
            let report = move |group, blob| content.report_missing(group, blob);
            tasks.spawn(blob_maintenance::scrub_blobs(
                blobs,
                pace,
                pacer,
                progress,
                blob_maintenance::DamageReports { damaged, report },
                node.jobs().clone(),
                stop,
            ));
        }
    }

    /// Spawns the scrub of the local snapshots, if any. It also has those rewritten that the start found damaged.
    fn scrub_snapshots(&mut self) {
        let Some(storage) = &self.storage else { return };
        let counter = self.metrics.as_ref().map(|metrics| {
            let counter = metrics.meter("server").u64_counter("facteur_snapshots_damaged").build();
            // The first increase is visible only after a sample of zero.
            counter.add(0, &[]);
            counter
        });
        let settings = &self.context.settings;
        let interval = options::storage::scrub(settings).map(|pace| pace.interval);
        let bytes_per_second_max = settings.storage.scrub_bytes_per_second_max.bytes();
        let damaged = storage.tables.damaged_snapshots.clone();
        let replicas = storage.replicas.clone();
        let started = self.started.clone();
        let stop = self.tasks.stop_token();
        self.tasks.spawn_until_stopped(async move {
            started.cancelled().await;
            let options = SnapshotScrubOptions {
                interval,
                bytes_per_second_max,
                now: Machine.steady_now(),
                damaged,
                count_damage: Box::new(move || counter.iter().for_each(|counter| counter.add(1, &[]))),
            };
            replicas.scrub_snapshots(options, stop).await;
        });
    }

    /// Returns a router for the storage node's own use that follows the topology.
    pub(super) fn following_router(&mut self, local: Option<&Node>) -> Result<AccountRouter, Failure> {
        let router = connections::router(&self.context, tls::Role::Storage, local)?;
        let following = connections::follow(
            &self.context,
            tls::Role::Storage,
            &router,
            local,
            self.access.known().follow(),
        )?;
        self.tasks.spawn_until_stopped(following);
        Ok(router)
    }

    /// Advertises this node's address, discovers those of nodes that have moved, and watches the links to all.
    pub(super) fn find_nodes(&mut self, started: Option<&InitialState>, clients: Arc<TopologyClients>) {
        let book = self.context.address_book.clone();
        if let Some(start) = started {
            book.set_own_address(self.context.name.as_str(), &start.announcement.address);
        }
        if let Some(metrics) = &self.metrics {
            links::measure(book.links().clone(), &metrics.meter("server"));
        }
        let watcher = LinkWatcher {
            links: book.links().clone(),
            known: self.access.known().clone(),
            clients: Arc::clone(&clients),
            own: self.storage.as_ref().map(|_| self.context.name.as_str().to_owned()),
        };
        self.tasks.spawn_until_stopped(watcher.run());
        let peers = KnownPeers { clients, known: self.access.known().clone(), book };
        self.tasks.spawn_until_stopped(async move { find_moved_nodes(&peers.book, &peers).await });
    }

    /// Follows the topology and, on a storage node, runs membership and the placement controller.
    pub(super) fn run_membership(&mut self, started: Option<InitialState>) -> Result<(), Failure> {
        let access = self.access.clone();
        let stop = self.tasks.stop_token();
        let followed = access.clone();
        self.tasks.spawn_until_stopped(async move { followed.follow(stop).await });
        self.tasks.spawn_until_stopped(time::keep_synchronized(access.clone(), self.context.data.clone()));
        let Some((storage, start)) = self.storage.as_ref().zip(started) else {
            return Ok(());
        };
        let cluster = self.context.address_book.cluster().clone();
        let fenced = fencing::watch(storage.replicas.clone(), cluster, access.clone());
        let stop = self.tasks.stop_token();
        self.tasks.spawn(async move { stop.run_until_cancelled(fenced).await.map_or(Ok(()), Err) });
        let membership = Membership {
            replicas: storage.replicas.clone(),
            node: storage.node.clone(),
            access,
            announcement: start.announcement,
            members: storage.members.clone(),
        };
        let controller = Controller::new(
            storage.replicas.clone(),
            options::storage::controller(&self.context.settings, start.founding),
        );
        let stop = self.tasks.stop_token();
        self.tasks.spawn(async move { membership.run(stop).await.or_exit(Exit::Config, "cluster") });
        let stop = self.tasks.stop_token();
        self.tasks.spawn_until_stopped(async move { controller.run(stop).await });
        Ok(())
    }

    /// Renews certificates, and watches for changed ones and for the removal of the data directory.
    pub(super) fn watch_files(&mut self) {
        let period = self.context.settings.tls.reload_interval;
        let stop = self.tasks.stop_token();
        let check = self.certificate_check();
        self.tasks.spawn(maintenance::watch_certificates(period, check, stop.clone()));
        let context = &self.context;
        let renewer =
            Renewer::new(context.certificates.clone(), context.known.clone(), context.address_book.clone());
        self.tasks.spawn_until_stopped(renewer.run(period));
        self.tasks.spawn(self.presence().watch(stop));
    }
}
