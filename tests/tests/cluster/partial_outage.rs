//! While some groups are down, no answer presents what they hold as absent.

use std::net::SocketAddr;
use std::thread;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::jmap::Jmap;
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::{Imap, Program, Server, wait};
use mailstore::address::Address;
use mailstore::domain::DomainName;
use serde_json::{Value, json};

use super::slots::move_to_group;

const READER: &str = "alice@%";
const OWNER: &str = "bob@%";
/// Subscribes to a mailbox whose owner has granted nothing by name.
const SUBSCRIBER: &str = "carol@%";
const SHARED: &str = "Other Users/bob@%/INBOX";

/// Replaces `%` by a domain that is in group 1.
fn named(text: &str) -> String {
    let mut names = (0..).map(|number| format!("d{number}.example"));
    let domain = names.find(|name| DomainName::parse(name).is_some_and(|name| name.id().slot().0 % 4 == 0));
    text.replace('%', &domain.expect("a domain"))
}

/// The commands whose answer combines groups. Each fails.
const COMMANDS: [&str; 8] = [
    "account list",
    "account list --domain %",
    "alias list",
    "domain list",
    "session list",
    "queue list",
    "doctor",
    "mail remove --domain % --subject phishing --since 1d",
];

/// The same for the REST API. Each answers 503.
const PATHS: [&str; 7] = [
    "domains",
    "domains/%/accounts",
    "domains/%/accounts?order=address",
    "domains/%/accounts?order=fullest",
    "domains/%/aliases",
    "domains/%/summary",
    "domains/%/usage",
];

struct Api<'a> {
    node: &'a Server,
    address: SocketAddr,
    token: &'a str,
}

impl Api<'_> {
    fn get(&self, path: &str) -> Value {
        let url = format!("https://{}/v1/{path}", self.address);
        let url = named(&url);
        let curl =
            Program::new("curl").arguments(["--silent", "--oauth2-bearer", self.token, &url, "--cacert"]);
        serde_json::from_str(&curl.arguments([&self.node.certificates().ca]).succeed()).expect("JSON")
    }
}

/// Groups 2 and 3 have two of their voters on the last two nodes.
fn start(api: SocketAddr, jmap: SocketAddr) -> Cluster {
    let plan = Plan { nodes: 4, ..Plan::default() };
    let cluster = Cluster::build(plan, |party, options| {
        let options = options.set("storage", "groups", "4");
        match party {
            Party::Node(0) => options.set("listen", "api", &format!("[\"{api}\"]")),
            Party::Proxy(0) => options.set("jmap", "http", &format!("[\"{jmap}\"]")),
            _ => options,
        }
    });
    let node = &cluster.nodes[0];
    let [reader, owner, subscriber] = [READER, OWNER, SUBSCRIBER].map(named);
    for (account, group) in [(&reader, 1), (&owner, 2), (&subscriber, 1)] {
        node.add_account(account, &cluster.access().password, &[]);
        move_to_group(node, &[account], group);
    }
    node.admin_ok(&["alias", "add", &owner, &named("sales@%")]);
    node.admin_ok(&["acl", "set", &owner, "INBOX", &reader, "lr"]);
    cluster
}

fn check_imap(reader: &mut Imap) {
    for command in ["LIST \"\" *", "LSUB \"\" *", "LIST (SUBSCRIBED) \"\" * RETURN (STATUS (MESSAGES))"] {
        let listed = reader.ok(command);
        let lines = listed.lines();
        let shared = Vec::from_iter(lines.iter().filter(|line| line.contains(&named(SHARED))));
        assert!(matches!(shared[..], [line] if !line.contains("\\No")), "{command}: {lines:?}");
        assert!(listed.text.contains("unavailable"), "{}", listed.text);
    }
    reader.ok("SELECT INBOX");
}

#[test]
fn every_answer_is_whole_marked_or_a_temporary_failure() {
    let (address, jmap) = (free_address(), free_address());
    let mut cluster = start(address, jmap);
    let owner = Jmap::connect(jmap, &named(OWNER)).expect("a session").account;
    let token = cluster.nodes[0].admin_ok(&["token", "add", "desk", "--role", "site-admin"]);
    let id = cluster.nodes[0].admin_json(&["account", "show", &named(READER)])["id"].take();
    let [mut reader, mut selecting] = [(); 2].map(|()| Imap::login_as(cluster.access(), &named(READER)));
    reader.ok(named(&format!("SUBSCRIBE \"{SHARED}\"")));
    // The proxy keeps this login. A new one would need the group of the reader's address too.
    Jmap::connect(jmap, &named(READER)).expect("a session");
    let mut subscriber = subscribe_to_address_in_group_2(&cluster, jmap);
    cluster.nodes[2..].iter_mut().for_each(Server::kill);

    let node = &cluster.nodes[0];
    wait::until("only groups 2 and 3 to lack a leader", || {
        let groups = node.admin_ok(&["group", "list"]);
        let leaderless = groups.lines().filter(|line| line.contains("none"));
        leaderless.filter_map(|line| line.split_whitespace().next()).eq(["2", "3"]).then_some(())
    });
    let api = &Api { node, address, token: token.trim() };
    // Each waits until its retries have ended.
    thread::scope(|scope| {
        for command in COMMANDS {
            scope.spawn(move || {
                let ended = node.administer(&Vec::from_iter(named(command).split(' ')), "");
                assert!(!ended.status.success(), "{ended}");
                if command == "account list" {
                    assert_eq!(ended.status.code(), Some(75), "{ended}");
                }
            });
        }
        for path in PATHS {
            scope.spawn(move || assert_eq!(api.get(path)["status"], 503, "{path}"));
        }
        scope.spawn(|| {
            let refusal = selecting.refused(named(&format!("SELECT \"{SHARED}\""))).text;
            assert!(refusal.contains("[UNAVAILABLE]"), "{refusal}");
        });
        assert_eq!(api.get(&format!("accounts/{}", id.as_str().expect("an ID")))["address"], named(READER));
        scope.spawn(|| check_imap(&mut reader));
        scope.spawn(|| check_jmap(jmap, &owner));
        scope.spawn(|| check_blob_is_not_absent(&mut subscriber));
        for (path, key, expected) in
            [("domains?", "name", "%"), ("domains/%/accounts?order=address&", "address", READER)]
        {
            let page = api.get(&format!("{path}partial=true"));
            let found =
                Vec::from_iter(page["items"].as_array().expect("items").iter().map(|item| &item[key]));
            assert!(page["partial"] == true && found.contains(&&named(expected).into()), "{page}");
        }
    });
    check_site(api);
    check_scale_hook(&mut cluster);
}

fn check_scale_hook(cluster: &mut Cluster) {
    let proxy = &cluster.proxies[0];
    let check_scale = |last| {
        proxy.administer(
            &["check-scale", "1", last, "--data-dir", &format!("{}-hook", proxy.data().display())],
            "",
        )
    };
    let refused = check_scale("3");
    assert!(
        refused.status.code() == Some(78)
            && refused.errors.contains("stop node-4")
            && refused.errors.contains("pending-rollback"),
        "{refused}"
    );
    assert!(check_scale("4").text().contains("keeps every member"));
    cluster.nodes[..2].iter_mut().for_each(Server::kill);
    let unchecked = check_scale("3");
    assert!(unchecked.status.success() && unchecked.errors.contains("not checked"), "{unchecked}");
}

fn check_site(api: &Api<'_>) {
    let site = api.get("site");
    assert_eq!(
        site["cluster"]["findings"][0]["text"],
        format!(
            "node-1 and node-2 reach no majority of the storage nodes: about {} % of the users have no mail, unless the others still run",
            site["cluster"]["unavailable_percent"]
        )
    );
    assert!((70..80).contains(&site["cluster"]["unavailable_percent"].as_u64().expect("a share")), "{site}");
}

/// The reader's own account works, and the owner's is listed and unavailable.
fn check_jmap(address: SocketAddr, owner: &str) {
    let mut reader = Jmap::connect(address, &named(READER)).expect("a session");
    assert!(reader.accounts.iter().any(|account| account == owner), "{:?}", reader.accounts);
    reader.mailbox("inbox").expect("an answer");
    check_blob_is_not_absent(&mut reader);
    owner.clone_into(&mut reader.account);
    let shared = reader.call("Mailbox/get", json!({}));
    assert!(format!("{shared:?}").contains("serverUnavailable"), "{shared:?}");
}

/// Returns a JMAP session that is older than the subscription, and so has never looked up the address.
fn subscribe_to_address_in_group_2(cluster: &Cluster, jmap: SocketAddr) -> Jmap {
    let session = Jmap::connect(jmap, &named(SUBSCRIBER)).expect("a session");
    let mut addresses = (0..).map(|number| named(&format!("team{number}@%")));
    let address =
        addresses.find(|text| Address::parse(text).is_some_and(|address| address.slot().0 % 4 == 1));
    let subscribe = format!("SUBSCRIBE \"Other Users/{}/INBOX\"", address.expect("an address"));
    Imap::login_as(cluster.access(), &named(SUBSCRIBER)).ok(subscribe);
    session
}

fn check_blob_is_not_absent(session: &mut Jmap) {
    let blobs = json!({ "blobIds": [format!("B{}", "0".repeat(24))] });
    let refusal = session.call("Email/parse", blobs).expect_err("an owner may have the blob");
    assert!(refusal.to_string().contains("serverUnavailable"), "{refusal}");
}
