//! The bucket keeps what a second site still needs.

use mailstore::ports::offload::OffloadTask;
use simulation::World;

use super::deletion::DAY;
use super::{Site, noise};
use crate::cluster_fixture::ClusterFixture;
use crate::sites::six_machines;

#[tokio::test(start_paused = true)]
async fn no_pack_is_deleted_until_the_standby_has_the_recalled_bodies() {
    let messages = (0..3).map(|number| noise(number, 70_000)).collect();
    let mut site = Site::in_world(World::new(&six_machines(1)), messages, |_| {}).await.offloaded().await;
    let mut fixture = ClusterFixture { world: site.world, written: Vec::new() };
    fixture.add_second_site().await;
    site.world = fixture.world;
    for node in ["node-4", "node-5", "node-6"] {
        site.world.network.withhold_content(node);
    }
    let (packs, messages) = (site.objects(), site.list().await);
    assert!(site.command(OffloadTask::Recall).await.is_err());
    site.pass(DAY).await;
    drop(site.run().await);
    assert_eq!(site.objects(), packs);

    site.world.network.heal();
    site.command(OffloadTask::Recall).await.expect("recalled");
    site.pass(DAY).await;
    site.command(OffloadTask::Run).await.expect("cleaned up");
    assert_eq!(site.objects(), []);
    for message in messages {
        assert_eq!(site.copies(message.record.blob), 4);
    }
}
