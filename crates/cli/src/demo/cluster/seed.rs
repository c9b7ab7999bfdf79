//! Seeds the demo account and its mail through the cluster.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use accounts::AccountRouter;
use consensus::Formats;
use host::exit::{Exit, Failure};
use mailstore::ports::{Administration, LeaderStatus};
use pki::Certificates;
use rpc::AddressBook;
use server::compose::static_topology::StaticTopology;
use server::compose::{ProcessContext, connections};
use settings::Settings;
use tls::Role;

use super::super::{account, health, populate};
use super::layout::DemoLayout;

/// The name of this process in the cluster.
const NAME: &str = "demo";
/// Timeout for every group to have a leader, covering process startup, table rebuilds and elections.
const START_TIME_MAX: Duration = Duration::from_secs(120);
const START_INTERVAL: Duration = Duration::from_millis(250);

/// Returns the supervisor's context as a cluster administrator.
pub fn context(layout: &DemoLayout, of_proxy: Settings) -> Result<ProcessContext, Failure> {
    let mut settings = of_proxy;
    settings.server.data_dir = layout.data.path().to_owned();
    settings.server.host_name = Some(NAME.to_owned());
    let topology = StaticTopology::of(&settings)?;
    Ok(ProcessContext {
        version: env!("CARGO_PKG_VERSION"),
        certificates: Certificates::open(&settings, &layout.data, topology.is_networked())?,
        topology,
        data: layout.data.clone(),
        name: NAME.parse().expect("invariant: letters"),
        host: NAME.to_owned(),
        formats: Formats::default(),
        address_book: AddressBook::default(),
        known: router::TopologyCache::default(),
        settings,
    })
}

/// Waits until the cluster is ready, creates the account and its mail if necessary, and returns the password.
///
/// # Errors
///
/// Fails if the cluster does not come up or rejects a request.
pub async fn seed(context: &ProcessContext, admin_socket: Option<&Path>) -> Result<String, Failure> {
    let router = connections::router(context, Role::Admin, None)?.without_identity_source();
    await_leaders(context, &router).await?;
    health::wait(admin_socket).await;
    let password = account::password(&context.data)?;
    let delivery = connections::router(context, Role::Lmtp, None)?;
    if populate(&context.data, &router, &delivery, &password).await? {
        // One node may still lack the mail.
        health::wait(admin_socket).await;
    }
    Ok(password)
}

/// Waits until every node responds and every group has been seen with a leader. With many groups, some
/// leadership transfer is always under way.
async fn await_leaders(context: &ProcessContext, router: &AccountRouter) -> Result<(), Failure> {
    let groups = context.topology.layout.slots().groups();
    let elected = async {
        let mut led = BTreeSet::new();
        loop {
            if let Ok(nodes) = router.status().await {
                let known = nodes.iter().flat_map(|node| &node.groups);
                led.extend(
                    known.filter(|group| group.leader == LeaderStatus::Local).map(|group| group.group),
                );
                let all = nodes.len() == context.topology.nodes.len();
                if all && groups.iter().all(|group| led.contains(group)) {
                    return;
                }
            }
            tokio::time::sleep(START_INTERVAL).await;
        }
    };
    tokio::time::timeout(START_TIME_MAX, elected).await.map_err(|_| {
        let seconds = START_TIME_MAX.as_secs();
        Failure::new(Exit::Unavailable, format!("some group has no leader after {seconds} s"))
            .advise(format!("see the logs in {}/*/", context.data.path().display()))
    })
}
