//! Sieve scripts that file into mailboxes of other accounts, create mailboxes, and split subaddresses.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use mailstore::command::MailboxCommand;
use mailstore::mailbox::SpecialUse;
use mailstore::ports::{Administration, DeliveryOutcome};
use mailstore::subaddress::Delimiters;
use simulation::{Session, World, WorldOptions};
use storage_node::DeliveryFilter;

use crate::delivery::{deliver, envelope, resolve};
use crate::failed_actions::last_failure;
use crate::filtering::{activate, deliver_to, filter_with};
use crate::sharing_fixture::{ADA, ImapClient, PROXY};
use crate::support::{
    DEMO, PASSWORD, address, by_address, mail, mailbox_id, messages_at_most, name, uid, uids_in,
};

const TEAM: &str = "Other Users/ada@example.org/Team";
const REQUIRED: &str = "require [\"envelope\", \"fileinto\", \"imap4flags\", \"mailbox\", \"subaddress\"];";
/// Longer than any transfer takes, on the paused clock.
const SETTLED: Duration = Duration::from_secs(30);

/// Ada owns `Team` and is the public account; the demo user has the script.
struct Fixture {
    world: World,
    ada: ImapClient,
    demo: Session,
    deliveries: u8,
}

impl Fixture {
    async fn new() -> Self {
        let mut world = World::new(&WorldOptions { groups: 8, ..WorldOptions::single(1) });
        let filter = filter_with(&[], |options| {
            options.public_account = Some(address(ADA));
            options.subscribes_created = true;
            options.delimiters = Delimiters::parse("-").expect("a delimiter");
        });
        world.filter_deliveries(&(filter as Arc<dyn DeliveryFilter>));
        for name in world.names().to_vec() {
            let options = &mut world.machine_mut(&name).options;
            options.node.body_key_lifetime = Some(SETTLED);
        }
        world.boot_all().await.expect("the node boots");
        let add = async |user| {
            let account = world.add_account(user, PASSWORD).await.expect("an account");
            world.layout().slots().group_of(account.slot())
        };
        // The two accounts have to be in different groups.
        let group = add(DEMO).await;
        while add(ADA).await == group {
            let (router, ada) = (world.router(), by_address(ADA));
            router.account_remove(&ada, Some(Duration::ZERO)).await.expect("removed");
        }
        world.start_proxy(PROXY);
        let mut ada = ImapClient::log_in(&world, ADA).await;
        ada.ok("CREATE Team").await;
        Self { demo: world.session(DEMO, PASSWORD).await.expect("a login"), world, ada, deliveries: 0 }
    }

    async fn grant(&mut self, rights: &str) {
        self.ada.ok(&format!("SETACL Team {DEMO} {rights}")).await;
    }

    /// Delivers a message under a script, and returns how many messages the user's INBOX and `Team` have gained.
    async fn deliver(&mut self, actions: &str) -> (usize, usize) {
        let before = self.counts().await;
        activate(&mut self.demo, &format!("{REQUIRED} {actions}")).await;
        self.deliveries += 1;
        let work = async {
            tokio::time::sleep(SETTLED).await;
            let delivered = deliver_to(&self.world, DEMO, self.deliveries, &mail("news", "text")).await;
            assert_eq!(delivered, DeliveryOutcome::Done, "{actions}");
            tokio::time::sleep(SETTLED).await;
        };
        self.world.with_maintenance(work).await;
        let after = self.counts().await;
        (after.0 - before.0, after.1 - before.1)
    }

    async fn counts(&mut self) -> (usize, usize) {
        self.demo = self.world.session(DEMO, PASSWORD).await.expect("a login");
        (uids_in(&self.demo, "INBOX").await.len(), uids_in(&self.owner().await, "Team").await.len())
    }

    async fn owner(&self) -> Session {
        self.world.session(ADA, PASSWORD).await.expect("a login")
    }

    /// Returns the user's own mailboxes that would hide shared ones.
    async fn hiding(&self) -> Vec<String> {
        let tree = self.world.first_running().node.clone();
        let tree = mailstore::ports::NodeAdmin::account_tree(&tree, self.demo.caller.owner).await;
        let names = tree.expect("a tree").entries.into_iter().map(|entry| entry.name.to_string());
        names.filter(|name| name.starts_with("Other") || name.starts_with("Public")).collect()
    }
}

/// RFC 4314 §4.
#[tokio::test(start_paused = true)]
async fn fileinto_follows_the_rights_of_the_recipient() {
    let mut fixture = Fixture::new().await;
    let flagged = format!("fileinto :flags \"\\\\Seen $Work\" \"{TEAM}\";");
    assert_eq!(fixture.deliver(&flagged).await, (1, 0));
    for (rights, expected) in [("lrswip", (0, 1)), ("p", (0, 1)), ("is", (0, 1)), ("lrsw", (1, 0))] {
        fixture.grant(rights).await;
        assert_eq!(fixture.deliver(&flagged).await, expected, "{rights}");
    }
    let failure = last_failure(&fixture.world).await.expect("a failure");
    assert!(failure.cause.ends_with("lacks the rights."), "{failure:?}");
    assert!(failure.cause.contains(&format!("\"Team\" of {ADA}:")), "{failure:?}");
    fixture.ada.ok("SELECT Team").await;
    assert_eq!(fixture.ada.flags("1:*").await, ["\\Seen $Work", "", "\\Seen"]);
    let owner = fixture.owner().await;
    let content = owner.content(mailbox_id(&owner, "Team").await, uid(1)).await;
    assert_eq!(content, Ok(Some(mail("news", "text"))));
}

#[tokio::test(start_paused = true)]
async fn fileinto_reaches_an_account_under_an_alias() {
    let mut fixture = Fixture::new().await;
    fixture.grant("lp").await;
    let router = fixture.world.router();
    let added = router.alias_add(&by_address(ADA), address("former@example.org")).await;
    added.expect("an alias");
    assert_eq!(fixture.deliver("fileinto \"Other Users/former@example.org/Team\";").await, (0, 1));
}

#[tokio::test(start_paused = true)]
async fn create_never_hides_a_shared_mailbox() {
    let mut fixture = Fixture::new().await;
    fixture.grant("lrswip").await;
    for (mailbox, expected) in [
        (TEAM, (0, 1)),
        ("Other Users/Ada@Example.org/Team", (0, 1)),
        ("Public Folders/Team", (0, 1)),
        ("Other Users/ada@example.org/Team/New", (1, 0)),
        ("Other Users/ada@example.org", (1, 0)),
        ("Other Users/nobody@example.org/Team", (1, 0)),
        ("Other Users/demo@example.org/Other Users/x", (1, 0)),
        ("Public Folders", (1, 0)),
        ("Other Users/demo@example.org/Own", (0, 0)),
    ] {
        let found = fixture.deliver(&format!("fileinto :create \"{mailbox}\";")).await;
        assert_eq!(found, expected, "{mailbox}");
    }
    assert_eq!(uids_in(&fixture.demo, "Own").await, [1]);
    fixture.grant("lrik").await;
    for _ in 0..2 {
        assert_eq!(fixture.deliver(&format!("fileinto :create \"{TEAM}/New\";")).await, (0, 0));
    }
    assert_eq!(uids_in(&fixture.owner().await, "Team/New").await, [1, 2]);
    assert_eq!(fixture.hiding().await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn private_mailbox_that_hides_a_shared_one_stays_reachable() {
    let mut fixture = Fixture::new().await;
    fixture.grant("lrswip").await;
    let create = MailboxCommand::Create { name: name(TEAM), special_use: SpecialUse::NONE };
    fixture.demo.mailbox(create).await.expect("as earlier versions created it");
    let actions = format!("fileinto :create \"{TEAM}\";");
    assert_eq!(fixture.deliver(&actions).await, (0, 0));
    let mut client = ImapClient::log_in(&fixture.world, DEMO).await;
    client.ok(&format!("RENAME \"{TEAM}\" Rescued")).await;
    assert_eq!(uids_in(&fixture.demo, "Rescued").await, [1]);
    assert_eq!(fixture.deliver(&actions).await, (0, 1));
}

#[tokio::test(start_paused = true)]
async fn refused_shared_copies_keep_the_message_once() {
    let mut fixture = Fixture::new().await;
    fixture.grant("lrswip").await;
    let twice = format!("fileinto \"{TEAM}\"; fileinto \"Public Folders/Team\";");
    assert_eq!(fixture.deliver(&twice).await, (0, 1));
    let limited =
        fixture.world.router().account_set_limits(&by_address(ADA), messages_at_most(1).into()).await;
    limited.expect("limits");
    for more in ["", "keep;", "fileinto \"Public Folders/Missing\";"] {
        assert_eq!(fixture.deliver(&format!("{twice} {more}")).await, (1, 0), "{more}");
    }
}

/// RFC 5490 §3.1.
#[tokio::test(start_paused = true)]
async fn mailboxexists_sees_shared_mailboxes_that_take_mail() {
    let mut fixture = Fixture::new().await;
    let actions = format!("if mailboxexists \"{TEAM}\" {{ fileinto \"{TEAM}\"; }} else {{ discard; }}");
    for (rights, expected) in [("lr", (0, 0)), ("lri", (0, 1))] {
        fixture.grant(rights).await;
        assert_eq!(fixture.deliver(&actions).await, expected, "{rights}");
    }
}

/// A burst exceeds the limit for transfers that users request, and must neither be deferred nor trigger the owner's IMAPSIEVE.
#[tokio::test(start_paused = true)]
async fn burst_of_filed_mail_arrives_and_triggers_no_script() {
    let mut fixture = Fixture::new().await;
    fixture.grant("lrswip").await;
    activate(&mut fixture.owner().await, "require \"fileinto\"; fileinto \"Drafts\";").await;
    fixture.ada.ok("SETMETADATA Team (/shared/imapsieve/script \"main\")").await;
    activate(&mut fixture.demo, &format!("{REQUIRED} fileinto \"{TEAM}\";")).await;
    let message = mail("news", "text");
    let work = async {
        tokio::time::sleep(SETTLED).await;
        let delivered =
            join_all((1..=40).map(|number| deliver_to(&fixture.world, DEMO, number, &message))).await;
        assert_eq!(delivered, vec![DeliveryOutcome::Done; 40]);
        tokio::time::sleep(SETTLED).await;
    };
    fixture.world.with_maintenance(work).await;
    assert_eq!(fixture.counts().await, (0, 40));
    assert!(uids_in(&fixture.owner().await, "Drafts").await.is_empty());
}

/// RFC 5233 §4.
#[tokio::test(start_paused = true)]
async fn hyphen_as_delimiter_files_into_subscribed_mailboxes() {
    let mut fixture = Fixture::new().await;
    let router = fixture.world.router().with_delimiters(Delimiters::parse("-").expect("a delimiter"));
    router.alias_add(&by_address(DEMO), address("ada-jane@example.org")).await.expect("an alias");
    let test = "if envelope :detail \"to\" \"lists\" { fileinto :create \"Lists\"; }";
    activate(&mut fixture.demo, &format!("{REQUIRED} {test}")).await;
    for (number, local) in (1..).zip(["demo-lists", "ada-jane-lists", "ada-jane"]) {
        let recipient = [resolve(&router, &format!("{local}@example.org")).await.expect("a recipient")];
        deliver(&router, &recipient, &mail("news", "text"), &envelope(&fixture.world, number)).await;
    }
    assert!(resolve(&router, "demo+lists@example.org").await.is_err());
    assert_eq!(uids_in(&fixture.demo, "Lists").await, [1, 2]);
    assert_eq!(uids_in(&fixture.demo, "INBOX").await, [1]);
    let mut client = ImapClient::log_in(&fixture.world, DEMO).await;
    assert_eq!(client.ok("LSUB \"\" Lists").await.len(), 1);
}
