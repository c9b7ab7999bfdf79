//! `facteur serve --demo --nodes 3 --proxies 2`: a local cluster for trying out failover.
//!
//! Each storage node and proxy is a process with its own directory and loopback address, configured as if on its own
//! machine: its settings list the nodes, and its certificates are issued externally. This supervisor sets them up,
//! starts them, seeds the account and mail, and shuts them down gracefully. It does not restart a process but prints
//! the command that does. However the supervisor exits, the others follow, because each watches its lock
//! (`parent_watch.rs` in `host`).

mod certificates;
mod console;
mod launch;
mod layout;
mod member;
mod processes;
mod second_site;
mod seed;

use data_dir::DataDir;
use host::exit::{Exit, Failure, OrExit};
use host::service_manager::{State, notify};
use host::signals::Signals;
use host::{durable_file, output};
use server::compose::ProcessContext;

use crate::arguments::SettingsArguments;
use crate::commands;

use super::size::DemoSize;
use launch::Launch;
use layout::DemoLayout;
use member::Member;
use processes::{ExitedProcess, Processes};

pub use layout::is_cluster;

/// Marks a demo whose second site has been added.
const SITE_ADDED_FILE: &str = "demo-site-added";

/// Runs the cluster demo until a signal arrives.
pub fn run(
    arguments: &SettingsArguments,
    size: DemoSize,
    warning: Option<&'static str>,
) -> Result<(), Failure> {
    if let Some(warning) = size.warning() {
        output::print_error(warning);
    }
    let data = DataDir::open(&commands::load(arguments, None)?)?;
    let layout = DemoLayout::prepare(data, size, arguments)?;
    certificates::issue(&layout)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.or_exit(Exit::Software, "runtime")?;
    let demo = Demo::new(layout, arguments, warning)?;
    runtime.block_on(Box::pin(demo.run()))
}

struct Demo {
    layout: DemoLayout,
    launch: Launch,
    /// The supervisor's own context as a cluster client.
    context: ProcessContext,
    lines: console::ClusterBanner,
    /// A warning for the banner.
    warning: Option<&'static str>,
}

impl Demo {
    fn new(
        layout: DemoLayout,
        arguments: &SettingsArguments,
        warning: Option<&'static str>,
    ) -> Result<Self, Failure> {
        let lines = console::ClusterBanner::new(&layout, arguments)?;
        Ok(Self {
            launch: Launch::new(&layout, arguments)?,
            context: seed::context(&layout, lines.first_proxy.clone())?,
            lines,
            warning,
            layout,
        })
    }

    async fn run(self) -> Result<(), Failure> {
        let mut signals = Signals::listen()?;
        let mut processes = Processes::start(&self.layout, &self.launch)?;
        let outcome = self.supervise(&mut processes, &mut signals).await;
        notify(State::Stopping);
        tokio::select! {
            () = Box::pin(self.stop(processes)) => outcome,
            () = signals.stop() => Err(Failure::new(Exit::TemporaryFailure, "graceful shutdown aborted by a second signal")),
        }
    }

    /// Stops the child processes, then waits for those restarted manually, which watch the lock.
    async fn stop(self, mut processes: Processes) {
        processes.stop().await;
        let members: Vec<Member> = self.layout.members().cloned().collect();
        drop(self);
        processes::wait_for_others(&members).await;
    }

    /// Seeds the cluster and adds its second site, and returns the password.
    async fn prepare(&self) -> Result<String, Failure> {
        let socket = self.lines.admin_socket.as_deref();
        let marker = self.layout.data.join(SITE_ADDED_FILE);
        if marker.exists() {
            // The leaders may be in either site, and seeding knows only the first.
            super::health::wait(socket).await;
            return super::account::password(&self.context.data);
        }
        let password = seed::seed(&self.context, socket).await?;
        if !self.layout.second_site.is_empty() {
            second_site::add(socket).await?;
            durable_file::replace(&marker, b"").or_exit(Exit::CannotCreate, marker.display())?;
        }
        Ok(password)
    }

    /// Waits for the cluster, prints the banner, and reports process exits until a signal arrives.
    async fn supervise(&self, processes: &mut Processes, signals: &mut Signals) -> Result<(), Failure> {
        // A signal during startup simply stops the cluster.
        let password = tokio::select! {
            password = Box::pin(self.prepare()) => password?,
            ended = processes.next_exit() => return Err(console::failed_start(&ended)),
            () = signals.stop() => return Ok(()),
        };
        output::print(&self.lines.banner(&password, &processes.started, self.warning).await)?;
        notify(State::Ready);
        loop {
            let ended: ExitedProcess = tokio::select! {
                ended = processes.next_exit() => ended,
                () = signals.stop() => return Ok(()),
            };
            output::print(&console::ended(&ended))?;
        }
    }
}
