//! An upgrade, its rollback and a second upgrade of two sites, beside IMAP and JMAP clients.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use cluster_tests::cluster::{Cluster, Plan, SECOND_SITE};
use cluster_tests::jmap::Jmap;
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::server::PASSWORD;
use cluster_tests::steady::SteadyLoad;
use cluster_tests::{Imap, Program, Server, binary, mail, wait, watch};
use serde_json::{Value, json};

use super::{ROUNDS, administer, patient, replace, replace_nodes};

const USER: &str = "webmail@example.org";

/// A client that saves a draft again and again, and follows the account only by `Email/changes`.
struct Webmail {
    proxies: [SocketAddr; 2],
    state: Value,
    cached: BTreeSet<String>,
    draft: Option<Value>,
    saves: u64,
}

fn ids(list: &Value) -> BTreeSet<String> {
    list.as_array().expect("a list").iter().map(Value::to_string).collect()
}

impl Webmail {
    fn open(proxies: [SocketAddr; 2]) -> io::Result<Self> {
        let state = Jmap::connect(proxies[0], USER)?.call("Email/get", json!({ "ids": [] }))?["state"].take();
        Ok(Self { proxies, state, cached: BTreeSet::new(), draft: None, saves: 0 })
    }

    /// Replaces the draft through one proxy, and finds that change through the other.
    fn save(&mut self) -> io::Result<()> {
        self.proxies.reverse();
        self.saves += 1;
        let (mut writer, mut reader) =
            (Jmap::connect(self.proxies[0], USER)?, Jmap::connect(self.proxies[1], USER)?);
        let subject = format!("Version {}", self.saves);
        let draft = json!({ "mailboxIds": { writer.mailbox("drafts")?: true }, "keywords": { "$draft": true }, "subject": subject });
        let set = writer
            .call("Email/set", json!({ "create": { "new": draft }, "destroy": self.draft.as_slice() }))?;
        assert!(set["notCreated"].is_null() && set["notDestroyed"].is_null(), "{set}");
        self.draft = Some(set["created"]["new"]["id"].clone());

        let changes = reader.call("Email/changes", json!({ "sinceState": self.state }))?;
        self.cached = &(&self.cached | &ids(&changes["created"])) - &ids(&changes["destroyed"]);
        self.state = changes["newState"].clone();
        assert_eq!(self.cached, ids(&reader.call("Email/query", json!({}))?["ids"]));
        let read = reader.call("Email/get", json!({ "ids": [self.draft], "properties": ["subject"] }))?;
        assert_eq!(read["list"][0]["subject"], subject);
        Ok(())
    }

    fn use_both_proxies(&mut self) {
        for _ in self.proxies {
            self.save().expect("no call fails");
        }
    }

    fn work_during(&mut self, maintenance: impl FnOnce() + Send) {
        std::thread::scope(|scope| {
            let maintenance = scope.spawn(maintenance);
            while !maintenance.is_finished() {
                self.use_both_proxies();
            }
        });
    }
}

/// Administrators must have the new version too when they finalize.
fn administer_with_next(cluster: &Cluster, arguments: &[&str]) {
    let ended = Program::new(binary::next())
        .arguments(["--config".as_ref(), cluster.nodes[0].config_path().as_os_str()])
        .arguments(arguments)
        .run();
    assert!(ended.status.success(), "{ended}");
}

/// Only `cargo xtask upgrade` runs this test, with a released binary.
#[test]
fn clients_keep_their_state_and_the_second_site_all_mail() {
    let addresses = [free_address(), free_address()];
    let plan = Plan { proxies: 2, ..Plan::default() };
    let mut cluster = Cluster::build(plan, |party, options| match party {
        Party::Proxy(index) => patient(options).set("jmap", "http", &format!("[\"{}\"]", addresses[index])),
        _ => patient(options),
    });
    cluster.start_second_site(patient);
    administer(&cluster, &["site", "add", SECOND_SITE]);
    cluster.nodes[0].add_account(USER, PASSWORD, &[]);
    let mut webmail = Webmail::open(addresses).expect("a session");
    let load = SteadyLoad::begin(&cluster.proxies);
    let mut sent = Vec::new();
    for program in [binary::next(), binary::path(), binary::next()] {
        let message = mail::incompressible_message(&format!("Step {}", sent.len()), 600_000);
        Imap::login_as(cluster.access(), USER).append_to_inbox(&message);
        sent.push(message);
        webmail.work_during(|| replace_nodes(&mut cluster, &load, program));
        for (index, proxy) in cluster.proxies.iter_mut().enumerate() {
            load.without(index, || replace(proxy, program));
            wait::until("the proxy to be ready", || {
                (watch::get(proxy, "/readyz").status == 200).then_some(())
            });
            webmail.use_both_proxies();
        }
        cluster.await_health();
    }
    webmail.work_during(|| {
        administer_with_next(&cluster, &["cluster", "finalize-upgrade"]);
        administer_with_next(&cluster, &["site", "switchover", SECOND_SITE, "--yes"]);
        cluster.await_health();
    });
    cluster.nodes[..3].iter_mut().for_each(Server::kill);
    webmail.use_both_proxies();
    load.wait_for_rounds(ROUNDS);
    load.end();
    assert_eq!(webmail.cached.len(), sent.len() + 1);
    let stored = Imap::login_as(cluster.access(), USER).dump("INBOX");
    assert!(stored.into_iter().map(|message| message.body).eq(sent));
}
