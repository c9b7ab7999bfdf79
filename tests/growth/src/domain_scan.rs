//! The daily scan of a domain's index, over the simulated network.

use std::time::Duration;

use cluster_tests::server::PASSWORD;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::StoreError;
use mailstore::domain::DomainName;
use mailstore::ports::Administration;
use simulation::{World, WorldOptions, add_account};
use tokio::time::Instant;

use crate::{MACHINE, Row, TIMES, run};

/// The base size.
const ACCOUNTS: usize = 500;

pub fn measure() -> Vec<Row> {
    vec![Row {
        event: format!("scan of a domain, {ACCOUNTS} accounts"),
        took: TIMES.map(|times| run(scan(ACCOUNTS * times))),
    }]
}

async fn scan(accounts: usize) -> Duration {
    let mut world = World::new(&WorldOptions::single(1));
    let options = &mut world.machine_mut(MACHINE).options;
    options.groups = consensus::GroupOptions::default();
    world.boot_all().await.expect("the node starts");
    let router = world.router();
    let added = stream::iter(0..accounts)
        .map(|number| add(&router, number))
        .buffer_unordered(256)
        .try_collect::<()>();
    added.await.expect("the accounts");
    let found = router.look_up_domain(&DomainName::parse("example.org").expect("a name")).await;
    let domain = found.expect("a lookup").domain.expect("the domain");
    let began = Instant::now();
    router.reconcile_domain(&domain).await.expect("the scan succeeds");
    began.elapsed()
}

pub async fn add(router: &impl Administration, number: usize) -> Result<(), StoreError> {
    let address = format!("user{number}@example.org");
    add_account(router, &address, PASSWORD).await.map(drop)
}
