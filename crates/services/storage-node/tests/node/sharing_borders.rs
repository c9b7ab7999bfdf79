//! Sharing stays within the borders of the site and of each domain, and reveals nothing across them.

use std::sync::Arc;
use std::time::Duration;

use mailstore::ports::{AclChange, Administration, Import, SupportAdministration, TenantAdministration};
use mailstore::rights::Rights;
use mailstore::sharing::SharingPolicy;
use simulation::{World, WorldOptions};
use storage_node::{DeliveryFilter, SharingOptions};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::domains::configure;
use crate::filtering::filter;
use crate::sharing_fixture::{ADA, ImapClient, PROXY, PUBLIC, adas};
use crate::support::{PASSWORD, address, by_address, name};

const BOB: &str = "bob@example.org";
const EVE: &str = "eve@example.net";
/// Longer than notices take and than other nodes cache a policy.
const SETTLED: Duration = Duration::from_secs(10);

/// Ada, who has a mailbox `Work`, and Bob share a domain. Eve is in another.
struct Tenants {
    world: World,
    ada: ImapClient,
    bob: ImapClient,
    eve: ImapClient,
    _maintenance: JoinSet<()>,
}

impl Tenants {
    async fn new(machines: usize, policy: SharingPolicy) -> Self {
        let mut world = World::new(&WorldOptions { machines, groups: 6, ..WorldOptions::single(1) });
        world.filter_deliveries(&(filter(&[]) as Arc<dyn DeliveryFilter>));
        for name in world.names().to_vec() {
            world.machine_mut(&name).options.node.sharing =
                SharingOptions { policy: Some(policy), public_account: Some(address(PUBLIC)) };
        }
        world.boot_all().await.expect("the nodes boot");
        let mut maintenance = JoinSet::new();
        for running in world.names().iter().filter_map(|name| world.running(name)) {
            maintenance.spawn(running.node.clone().maintain(world.router(), CancellationToken::new()));
        }
        for user in [ADA, BOB, EVE, PUBLIC] {
            world.add_account(user, PASSWORD).await.expect("an account");
        }
        world.start_proxy_with(PROXY, Some(PUBLIC));
        let mut ada = ImapClient::log_in(&world, ADA).await;
        ada.ok("CREATE Work").await;
        ada.append("Work", &[""]).await;
        Self {
            bob: ImapClient::log_in(&world, BOB).await,
            eve: ImapClient::log_in(&world, EVE).await,
            ada,
            world,
            _maintenance: maintenance,
        }
    }

    async fn set_policy(&self, domain: &str, policy: Option<SharingPolicy>) {
        configure(&self.world.router(), domain, |settings| settings.sharing = policy).await.expect("changed");
        tokio::time::sleep(SETTLED).await;
    }

    /// Returns whether Bob and Eve can read `Work`.
    async fn readers(&mut self) -> [bool; 2] {
        let work = adas("Work");
        [can_read(&mut self.bob, &work).await, can_read(&mut self.eve, &work).await]
    }
}

async fn can_read(client: &mut ImapClient, mailbox: &str) -> bool {
    let (_, answer) = client.ask(&format!("STATUS {mailbox} (MESSAGES)")).await;
    assert!(answer.starts_with("OK ") || answer.starts_with("NO [NONEXISTENT] "), "{answer}");
    answer.starts_with("OK ")
}

async fn lists(client: &mut ImapClient, text: &str) -> bool {
    tokio::time::sleep(SETTLED).await;
    client.ok("LIST \"\" *").await.iter().any(|line| line.contains(text))
}

#[tokio::test(start_paused = true)]
async fn user_beyond_the_border_seems_not_to_exist() {
    for machines in [1, 3] {
        let mut site = Tenants::new(machines, SharingPolicy::Domain).await;
        site.ada.ok("SETACL Work anyone lrswipkxtea").await;
        site.eve.append("INBOX", &[""]).await;
        site.eve.ok("SELECT INBOX").await;
        for command in [
            "SETACL INBOX {} lr",
            "SETACL INBOX -{} lr",
            "SETACL INBOX {} -r",
            "DELETEACL INBOX {}",
            "LISTRIGHTS INBOX {}",
            "DELETEACL \"Other Users/{}\" eve@example.net",
            "DELETEACL \"Other Users/{}/Work\" eve@example.net",
            "MYRIGHTS \"Other Users/{}/Work\"",
            "GETQUOTA \"Other Users/{}\"",
            "CREATE \"Other Users/{}/Work/New\"",
            "COPY 1 \"Other Users/{}/Work\"",
            "LIST \"\" \"Other Users/{}/*\"",
            r#"UID FILTER SIEVE SCRIPT "require \"fileinto\"; fileinto \"Other Users/{}/Work\";" ALL"#,
        ] {
            let mut answers = Vec::new();
            for user in [ADA, "nobody@example.org"] {
                let began = tokio::time::Instant::now();
                let (lines, answer) = site.eve.ask(&command.replace("{}", user)).await;
                // The tags differ, and so does the length of a literal that quotes the name.
                let text = format!("{lines:?} {answer}")
                    .replace(user, "{}")
                    .replace(|c: char| c.is_ascii_digit(), "");
                answers.push((text, began.elapsed() >= Duration::from_millis(250)));
            }
            assert_eq!(answers[0], answers[1], "{command}");
        }
        site.eve.refused(&format!("SETACL INBOX {ADA} lr"), "NONEXISTENT").await;
        site.eve.refused("SETACL INBOX \"*@example.org\" lr", "NONEXISTENT").await;
        assert_eq!(site.readers().await, [true, false]);
        assert_eq!(site.ada.count("Work").await, "1");
        assert!(!lists(&mut site.ada, EVE).await);
    }
}

#[tokio::test(start_paused = true)]
async fn policies_suspend_grants_and_both_sides_must_agree() {
    for machines in [1, 3] {
        let mut site = Tenants::new(machines, SharingPolicy::Anywhere).await;
        for user in [BOB, EVE] {
            site.ada.ok(&format!("SETACL Work {user} lr")).await;
        }
        assert!(lists(&mut site.eve, ADA).await);
        for (domain, policy, expected) in [
            ("example.net", SharingPolicy::Domain, [true, false]),
            ("example.org", SharingPolicy::Domain, [true, false]),
            ("example.org", SharingPolicy::Off, [false, false]),
        ] {
            site.set_policy(domain, Some(policy)).await;
            assert_eq!(site.readers().await, expected, "{domain} {policy:?}");
            assert!(!lists(&mut site.eve, ADA).await);
            let entries = site.world.router().acl_list(&by_address(ADA)).await.expect("a list");
            assert_eq!(Vec::from_iter(entries.iter().map(|entry| !entry.is_blocked)), expected);
            site.set_policy(domain, None).await;
            assert_eq!(site.readers().await, [true, true]);
        }
        site.set_policy("example.org", Some(SharingPolicy::Off)).await;
        site.ada.refused("SETACL Work anyone lr", "NONEXISTENT").await;
        site.ada.refused(&format!("SETACL Work {EVE} +w"), "NONEXISTENT").await;
        site.ada.ok(&format!("DELETEACL Work {EVE}")).await;
        site.set_policy("example.org", None).await;
        assert_eq!(site.readers().await, [true, false]);
    }
}

#[tokio::test(start_paused = true)]
async fn selected_mailbox_is_closed_by_a_new_border() {
    let mut site = Tenants::new(3, SharingPolicy::Anywhere).await;
    site.ada.ok(&format!("SETACL Work {EVE} lr")).await;
    site.eve.ok(&format!("SELECT {}", adas("Work"))).await;
    site.eve.ok("FETCH 1 BODY.PEEK[]").await;
    site.set_policy("example.net", Some(SharingPolicy::Domain)).await;
    site.eve.send("z FETCH 1 BODY.PEEK[]\r\n").await;
    let answer = site.eve.line().await;
    assert!(answer.starts_with("* BYE ") || answer.starts_with("z NO "), "{answer}");
}

#[tokio::test(start_paused = true)]
async fn public_folders_reach_every_domain_unless_granted_to_one() {
    let mut site = Tenants::new(3, SharingPolicy::Domain).await;
    let mut public = ImapClient::log_in(&site.world, PUBLIC).await;
    for command in
        ["CREATE News", "CREATE Staff", "SETACL News anyone lr", "SETACL Staff \"*@Example.NET\" lra"]
    {
        public.ok(command).await;
    }
    assert!(public.ok("GETACL Staff").await[0].contains("*@example.net"));
    assert!(
        lists(&mut site.eve, "Public Folders/News").await
            && lists(&mut site.bob, "Public Folders/News").await
    );
    assert!(lists(&mut site.eve, "Public Folders/Staff").await);
    assert!(!can_read(&mut site.bob, "\"Public Folders/Staff\"").await);
    // Her right to administer does not carry her across her own border.
    for grantee in [BOB, "anyone", "\"*@example.org\""] {
        site.eve.refused(&format!("SETACL \"Public Folders/Staff\" {grantee} lr"), "NONEXISTENT").await;
    }
    site.eve.ok(&format!("SETACL \"Public Folders/Staff\" {EVE} lrw")).await;
}

#[tokio::test(start_paused = true)]
async fn user_drops_shares_but_not_negative_rights() {
    let mut site = Tenants::new(3, SharingPolicy::Domain).await;
    for command in ["CREATE Hidden", "CREATE Secret", "SETACL Secret anyone lr"] {
        site.ada.ok(command).await;
    }
    for (mailbox, prefix, rights) in
        [("Work", "", "lr"), ("INBOX", "", "l"), ("Hidden", "", "r"), ("Secret", "-", "r")]
    {
        site.ada.ok(&format!("SETACL {mailbox} {prefix}{BOB} {rights}")).await;
    }
    site.bob.refused(&format!("DELETEACL {} -{BOB}", adas("Secret")), "NOPERM").await;
    site.bob.refused(&format!("SETACL {} {BOB} +w", adas("Work")), "NOPERM").await;
    site.bob.ok(&format!("DELETEACL {} {BOB}", adas("Work"))).await;
    assert!(!lists(&mut site.bob, "Work").await && lists(&mut site.bob, ADA).await);
    site.bob.ok(&format!("DELETEACL \"Other Users/{ADA}\" {BOB}")).await;
    assert!(!lists(&mut site.bob, ADA).await);
    assert!(!can_read(&mut site.bob, &adas("Hidden")).await);
    site.bob.refused(&format!("EXAMINE {}", adas("Secret")), "NOPERM").await;
}

#[tokio::test(start_paused = true)]
async fn administrator_changes_rights_also_of_a_renamed_grantee() {
    let mut site = Tenants::new(3, SharingPolicy::Domain).await;
    let (router, ada) = (site.world.router(), by_address(ADA));
    let change = |rights, denied| AclChange {
        mailbox: name("Work"),
        to: Some(address(BOB)),
        rights: Rights::parse(rights),
        denied,
    };
    router.acl_set(&ada, change("lr", None)).await.expect("granted");
    assert!(lists(&mut site.bob, "Work").await);
    router.account_rename(&by_address(BOB), address("robert@example.org"), false).await.expect("renamed");
    let listed = router.acl_list(&ada).await.expect("a list").remove(0).to;
    assert_eq!(listed, Some(address("robert@example.org")));
    router.acl_set(&ada, AclChange { to: listed, ..change("", Some(Rights::NONE)) }).await.expect("deleted");
    assert_eq!(router.acl_list(&ada).await, Ok(Vec::new()));
    assert!(!lists(&mut site.bob, ADA).await);
}

#[tokio::test(start_paused = true)]
async fn next_holder_of_an_address_gets_an_entry_of_their_own() {
    let mut site = Tenants::new(3, SharingPolicy::Domain).await;
    let router = site.world.router();
    let robert = "robert@example.org";
    let acl = |entries: &str| [format!("* ACL Work {ADA} lrswipkxteacd{entries}")];
    site.ada.ok(&format!("SETACL Work {BOB} lr")).await;
    router.account_rename(&by_address(BOB), address(robert), false).await.expect("renamed");
    site.world.add_account(BOB, PASSWORD).await.expect("an account");
    site.ada.ok(&format!("SETACL Work {BOB} lrs")).await;
    assert_eq!(site.ada.ok("GETACL Work").await, acl(&format!(" {robert} lr {BOB} lrs")));
    let inventory = router.account_inventory(&by_address(ADA)).await.expect("an inventory");
    assert_eq!(Vec::from_iter(inventory.items.iter().map(|item| item.targets.concat())), [robert, BOB]);
    let tree = router.mailbox_list(&by_address(ADA)).await.expect("a tree");
    let work =
        tree.entries.into_iter().find(|entry| entry.name == name("Work")).and_then(|entry| entry.mailbox);
    let exported =
        Import::import_status(&router, &by_address(ADA), work.map(|work| work.id)).await.expect("a status");
    assert_eq!(
        Vec::from_iter(exported.rights.into_iter().filter_map(|grant| grant.to)),
        [robert, BOB].map(address)
    );
    let mut next = ImapClient::log_in(&site.world, BOB).await;
    assert!(can_read(&mut site.bob, &adas("Work")).await && can_read(&mut next, &adas("Work")).await);

    site.ada.ok(&format!("DELETEACL Work {BOB}")).await;
    assert_eq!(site.ada.ok("GETACL Work").await, acl(&format!(" {robert} lr")));
    // His address beyond the border is not shown, and the one that is shown removes his entry.
    router.account_rename(&by_address(robert), address("robert@example.net"), false).await.expect("renamed");
    assert_eq!(site.ada.ok("GETACL Work").await, acl(&format!(" {BOB} lr")));
    site.ada.ok(&format!("DELETEACL Work {BOB}")).await;
    assert_eq!(site.ada.ok("GETACL Work").await, acl(""));
}
