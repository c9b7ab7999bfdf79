//! Seeds the demo account and its mail through the cluster.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use accounts::AccountRouter;
use consensus::Formats;
use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use mailstore::GroupId;
use mailstore::ports::{Administration, LeaderStatus, NodeStatus};
use pki::Certificates;
use rpc::{AddressBook, NodeClient};
use server::compose::static_topology::StaticTopology;
use server::compose::{ProcessContext, connections};
use settings::Settings;
use tls::Role;

use super::super::mail::Destination;
use super::super::{DELIVERED_FILE, account, health, mail};
use super::layout::DemoLayout;

/// The name of this process in the cluster.
const NAME: &str = "demo";
/// Timeout for every group to have a leader, covering process startup, table rebuilds and elections.
const START_TIME_MAX: Duration = Duration::from_secs(120);
const START_INTERVAL: Duration = Duration::from_millis(250);
/// The leader may change during delivery.
const DELIVERY_ATTEMPTS_MAX: usize = 5;

/// Returns the supervisor's context as a cluster administrator.
///
/// # Errors
///
/// Fails if the settings or certificates are unusable.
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
    let router = connections::router(context, Role::Admin, None)?;
    leaders(context, &router).await?;
    health::wait(admin_socket).await;
    let password = account::password(&context.data)?;
    let account = account::ensure(&router, &password).await?;
    let marker = context.data.join(DELIVERED_FILE);
    if !marker.exists() {
        deliver(context, &router, account).await?;
        durable_file::replace(&marker, b"").or_exit(Exit::CannotCreate, marker.display())?;
        // One node may still lack the mail.
        health::wait(admin_socket).await;
    }
    Ok(password)
}

/// Delivers the mail to the leader of the account's group.
async fn deliver(
    context: &ProcessContext,
    router: &AccountRouter,
    account: mailstore::AccountId,
) -> Result<(), Failure> {
    let group = context.topology.layout.slots().group_of(account.slot());
    let (admin, delivery) = (clients(context, Role::Admin)?, clients(context, Role::Lmtp)?);
    let mut delivered = Ok(());
    for _ in 0..DELIVERY_ATTEMPTS_MAX {
        let leaders = leaders(context, router).await?;
        let leader = leaders.get(&group);
        let parts = leader.and_then(|name| admin.get(name).zip(delivery.get(name)));
        let (admin, delivery) =
            parts.ok_or_else(|| Failure::new(Exit::Software, "the group's leader is not a known node"))?;
        let destination = Destination {
            admin,
            delivery,
            group,
            account,
        };
        delivered = mail::deliver(&destination).await;
        if delivered.is_ok() {
            break;
        }
    }
    delivered
}

fn clients(context: &ProcessContext, role: Role) -> Result<BTreeMap<String, NodeClient>, Failure> {
    let dialers = connections::dialers(context, role)?;
    let client = |(name, dialer)| (name, NodeClient::new(&dialer));
    Ok(dialers.into_iter().map(client).collect())
}

/// Returns each group's leader, once every node responds and every group has been seen with one. With many groups, some
/// leadership transfer is always under way.
async fn leaders(
    context: &ProcessContext,
    router: &AccountRouter,
) -> Result<BTreeMap<GroupId, String>, Failure> {
    let groups = context.topology.layout.slots().groups();
    let elected = async {
        let mut leaders = BTreeMap::new();
        loop {
            if let Ok(nodes) = router.status().await {
                leaders.extend(leaders_in(&nodes));
                let all = nodes.len() == context.topology.nodes.len();
                if all && groups.iter().all(|group| leaders.contains_key(group)) {
                    return leaders;
                }
            }
            tokio::time::sleep(START_INTERVAL).await;
        }
    };
    tokio::time::timeout(START_TIME_MAX, elected).await.map_err(|_| {
        let seconds = START_TIME_MAX.as_secs();
        Failure::new(
            Exit::Unavailable,
            format!("some group has no leader after {seconds} s"),
        )
        .advise(format!("see the logs in {}/*/", context.data.path().display()))
    })
}

fn leaders_in(nodes: &[NodeStatus]) -> BTreeMap<GroupId, String> {
    let led = |node: &NodeStatus| {
        let name = node.node.clone();
        let led = node
            .groups
            .iter()
            .filter(|group| group.leader == LeaderStatus::Local);
        led.map(|group| (group.group, name.clone())).collect::<Vec<_>>()
    };
    nodes.iter().flat_map(led).collect()
}
