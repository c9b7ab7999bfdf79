//! Offloads mail to an S3 server, and reads it back. No setting enables that, so the node runs in this process.
//!
//! `S3_ENDPOINT` names another server than moto. It needs a bucket `mail`, and the key `tests` with the secret `any`.

use std::sync::Arc;
use std::time::Duration;

use cluster_tests::s3::S3;
use mailstore::flags::NamedFlags;
use mailstore::name::MailboxName;
use mailstore::{BlobId, ClusterId, GroupId, StoreError, Uid};
use packs::{Bucket, BucketError, Location, ObjectBucket, ObjectName, S3Credentials, S3Identity, S3Location};
use replicas::Content;
use simulation::{SimBucket, World, WorldOptions};
use tokio_stream::StreamExt;

const GROUP: GroupId = GroupId(1);

fn bucket(endpoint: String) -> Arc<ObjectBucket> {
    let location = S3Location {
        bucket: "mail".to_owned(),
        prefix: "old".to_owned(),
        region: "us-east-1".to_owned(),
        endpoint: Some(endpoint),
        ca_pem: None,
        identity: S3Identity::AccessKey(S3Credentials {
            key_id: "tests".to_owned(),
            secret: "any".to_owned().into(),
            token: None,
        }),
        stall_timeout: Duration::from_secs(30),
    };
    Arc::new(ObjectBucket::open(&Location::S3(Box::new(location)), ClusterId([1; 16])).expect("opened"))
}

#[tokio::test]
async fn mail_comes_back_from_s3_until_its_object_is_cut_short() {
    let moto = S3::start();
    let bucket = bucket(std::env::var("S3_ENDPOINT").unwrap_or_else(|_| moto.endpoint()));
    let mut world = World::new(&WorldOptions {
        groups: 1,
        has_topology: true,
        ..WorldOptions::single(1)
    });
    let mut options = SimBucket::new(1).options(1 << 26);
    options.times.claim_interval = Duration::from_secs(4);
    options.tier.bucket = Arc::clone(&bucket) as _;
    world.machine_mut("node-1").options.node.offload = Some(options);
    world.machine_mut("node-1").options.node.blob_grace = Duration::from_secs(2);
    world.boot_all().await.expect("the node boots");
    let account = world
        .add_account("ada@example.org", "secret")
        .await
        .expect("an account");
    let log_in = async || world.session("ada@example.org", "secret").await.expect("a login");
    let (mut session, inbox, mut messages) = (log_in().await, MailboxName::inbox(), Vec::new());
    for lines in [1, 50_000, 300] {
        let body: String = (0..lines).map(|line| format!("line {line}\r\n")).collect();
        let message = format!("Subject: old\r\n\r\n{body}").into_bytes();
        let appended = session.append(&inbox, &message, NamedFlags::default()).await;
        messages.push((appended.expect("appended").mailbox, message));
    }
    let running = world.first_running();
    while messages
        .iter()
        .any(|(_, message)| running.content.has(GROUP, BlobId::of(message)))
    {
        tokio::time::sleep(Duration::from_millis(200)).await;
        running.node.reconcile_content().await;
    }
    let session = log_in().await;
    for ((mailbox, message), uid) in messages.iter().zip((1..).filter_map(Uid::new)) {
        assert!(
            session.content(*mailbox, uid).await == Ok(Some(message.clone())),
            "{uid:?}"
        );
        assert!(running.content.is_cached(BlobId::of(message)));
    }

    let rows = replicas::Replication::rows_at_leader(&running.replicas, GROUP, account).await;
    let pack = mailstore_engine::read::packs(&rows.expect("rows")).expect("intact rows")[0].id;
    let name = ObjectName::Pack(account, pack);
    bucket.put(name, vec![0; 200].into()).await.expect("replaced");
    for _ in 0..2 {
        running.content.age_cache().expect("aged");
    }
    for uid in (1..=3).filter_map(Uid::new) {
        assert_eq!(
            session.content(messages[0].0, uid).await,
            Err(StoreError::OffloadUnavailable)
        );
    }
    assert!(
        bucket
            .packs()
            .collect::<Vec<_>>()
            .await
            .contains(&Ok((account, pack)))
    );
    for _ in 0..2 {
        assert_eq!(bucket.delete(name).await, Ok(()));
    }
    assert_eq!(bucket.get(name, 0..1).await, Err(BucketError::Missing));
}
