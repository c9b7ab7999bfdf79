//! Follows the steps that commands print, and makes the mistakes that they invite.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use cluster_tests::certificates::Certificates;
use cluster_tests::ports::free_address;
use cluster_tests::process::Process;
use cluster_tests::program::ProgramOutput;
use cluster_tests::server::PASSWORD;
use cluster_tests::{Access, Imap, Program, Scratch, binary, lmtp, mail, wait};

use super::{Deployment, NODES, PROXY};

const NEW: &str = "node-4";
/// Enough for some users to be in each group.
const USERS: usize = 16;

/// Runs a command line through a shell in `directory`.
fn shell(directory: &Path, line: &str) -> ProgramOutput {
    let script = format!("facteur() {{ \"$BINARY\" \"$@\"; }}; {line}");
    let program = Program::new("sh").variable("BINARY", binary::path());
    program.home(directory).arguments(["-c", script.as_str()]).run()
}

#[track_caller]
fn expect(ended: &ProgramOutput, code: i32, text: &str) {
    assert!(ended.status.code() == Some(code) && ended.to_string().contains(text), "{ended}");
}

/// Returns the indented lines of a numbered step.
fn step(instructions: &str, number: u8) -> Vec<&str> {
    let (_, rest) = instructions.split_once(&format!("\n{number}. ")).expect("the step");
    let lines = rest.lines().skip(1).take_while(|line| line.starts_with(' '));
    lines.filter_map(|line| line.strip_prefix("     ")).collect()
}

impl Deployment {
    /// Runs a command line on the first node.
    fn administer(&self, line: &str) -> ProgramOutput {
        shell(self.scratch.path(), &format!("{line} --config node-1/etc/facteur.toml"))
    }

    fn await_status(&self, verdict: &str) {
        wait::until(verdict, || {
            self.administer("facteur cluster status").text().starts_with(verdict).then_some(())
        });
    }

    fn add_passwd_file(&self, node: &str) {
        let users: Vec<String> =
            (0..USERS).map(|user| format!("user{user}@example.org:{{PLAIN}}{PASSWORD}\n")).collect();
        let file = self.scratch.file(&format!("{node}/etc/users"), users.concat());
        let path = file.with_file_name("facteur.toml");
        let settings = fs::read_to_string(&path).expect("the settings");
        let identity =
            format!("\n[identity]\nsources = ['passwd-file']\npasswd_file = '{}'\n", file.display());
        fs::write(path, settings + &identity).expect("written");
    }

    /// Follows `node add` up to the start of the node, but copies only the paths from the existing settings.
    fn prepare_new_node(&self, instructions: &str) {
        expect(&shell(&self.made(""), step(instructions, 1)[0]), 0, "storage-node-4.pem");
        let folder = self.scratch.folder("node-4/etc/tls");
        for file in step(instructions, 2)[0].split(' ') {
            fs::copy(self.made(file), folder.join(file)).expect("a listed file");
        }
        let address = free_address().to_string();
        let settings = step(instructions, 3)
            .join("\n")
            .replace("HOST:7700", &address)
            .replace("0.0.0.0:7700", &address)
            .replace(
                "[server]",
                "[tls]\nca_dir = '/etc/facteur/tls'\n[server]\ndata_dir = '/var/lib/facteur'",
            );
        fs::write(folder.with_file_name("facteur.toml"), self.localize(NEW, &settings)).expect("written");
        // `check` and `start` run the page's commands.
        let documented = self.commands("config check").chain(self.commands("serve"));
        assert!(documented.map(|command| format!("facteur {command}")).eq(step(instructions, 4)));
        expect(&self.check(NEW), 0, "settings are valid");
    }

    fn access(&self) -> Access {
        Access {
            imap: free_address(),
            imaps: free_address(),
            lmtp: free_address(),
            user: String::new(),
            other_user: String::new(),
            password: PASSWORD.to_owned(),
            certificates: Certificates {
                ca: self.made("ca.pem"),
                certificate: self.made("server.pem"),
                key: self.made("server.key"),
            },
        }
    }
}

fn deliver(address: SocketAddr, user: usize) -> String {
    let replies =
        lmtp::deliver(address, &[format!("user{user}@example.org")], &mail::message("Hello", "text"));
    replies.expect("a reply").concat()
}

#[test]
fn added_node_with_another_cluster_secret_is_named() {
    let deployment = Deployment::new();
    let _nodes = NODES.map(|node| deployment.start(node, &[]));
    deployment.await_status("PROBLEM: no proxy is running, so users cannot log in\n\n");
    let instructions = deployment.administer("facteur node add").text();
    deployment.prepare_new_node(&instructions);
    let other = deployment.scratch.folder("other");
    expect(&shell(&other, "facteur pki init --directory ."), 0, "");
    let secret = deployment.scratch.path().join("node-4/etc/tls/cluster.secret");
    fs::copy(other.join("cluster.secret"), secret).expect("copied");
    let _added = deployment.start(NEW, &[]);
    let mismatch = "node-4 differs from node-1 in settings that must match: cluster.secret";
    expect(&deployment.administer(step(&instructions, 5)[0]), 78, mismatch);
    expect(&deployment.administer("facteur cluster status"), 0, mismatch);
}

fn await_logged_replica_removal(nodes: &[Process]) {
    wait::until("a replica's removal to be logged", || {
        let is_removal =
            |line: &str| line.contains("no longer placed here group=") && line.contains(" replica=");
        nodes.iter().find(|node| node.output().lines().any(is_removal))
    });
}

#[test]
fn added_node_without_the_user_source_is_named_and_bounces_no_mail() {
    let deployment = Deployment::new();
    let nodes = NODES.map(|node| {
        deployment.add_passwd_file(node);
        deployment.start(node, &[])
    });
    let access = deployment.access();
    let proxy =
        deployment.start(PROXY, &[("imap", access.imap), ("imaps", access.imaps), ("lmtp", access.lmtp)]);
    deployment.await_status("All is well");
    wait::until("the proxy", || proxy.output().contains("serve: listening").then_some(()));
    let instructions = deployment.administer("facteur node add").text();
    deployment.prepare_new_node(&instructions);
    let mut added = deployment.start(NEW, &[]);
    let last = step(&instructions, 5);
    let (join, apply) = (last[0], format!("{} --yes", last[1]));
    let mismatch = "node-4 differs from node-1 in settings that must match: identity.sources";
    expect(&deployment.administer(join), 78, mismatch);
    expect(&deployment.administer(&apply), 78, mismatch);
    expect(&deployment.administer("facteur cluster status"), 0, mismatch);
    assert!(deliver(access.lmtp, USERS).starts_with("550 "), "a node without replicas affects no other");

    expect(&deployment.administer(&format!("{apply} --force")), 0, "balanced");
    await_logged_replica_removal(&nodes);
    for node in NODES {
        expect(&deployment.administer(&format!("facteur node drain {node} --no-wait")), 0, "Draining");
    }
    wait::until("the new node to serve a user", || {
        (0..USERS).find(|user| {
            let login = Imap::try_login(&access, &format!("user{user}@example.org")).err();
            let reply = deliver(access.lmtp, *user);
            assert!(reply.starts_with(['2', '4']), "{reply}");
            login.inspect(|error| assert!(error.to_string().contains("UNAVAILABLE"), "{error}")).is_some()
        })
    });
    wait::until("unknown users to be deferred", || {
        deliver(access.lmtp, USERS).starts_with("451 ").then_some(())
    });
    wait::until("a warning that names the other node", || {
        let warning = "which node leads a group node=node-1 settings=identity.sources";
        added.output().contains(warning).then_some(())
    });

    added.kill();
    deployment.add_passwd_file(NEW);
    let _added = deployment.start(NEW, &[]);
    expect(&deployment.administer(join), 0, "has joined");
    deployment.await_status("All is well");
    for user in 0..=USERS {
        let code = if user < USERS { "250 " } else { "550 " };
        wait::until("a final reply", || deliver(access.lmtp, user).starts_with(code).then_some(()));
    }
}

#[test]
fn second_ca_is_announced_and_its_certificate_is_refused() {
    let deployment = Deployment::new();
    let run = |line: &str| shell(deployment.scratch.path(), line);
    let install = |from: &str| {
        let copied =
            run(&format!("for end in pem key; do cp {from}.$end node-1/etc/tls/storage-node-1.$end; done"));
        expect(&copied, 0, "");
        deployment.check("node-1")
    };
    expect(&run("facteur pki issue storage node-1 --directory node-1/etc/tls"), 73, "the cluster's ca.key");
    expect(&run("facteur pki issue storage node-1 --directory other"), 0, "created a new CA in other");
    expect(&install("home/tls/storage-node-2"), 78, "is for facteur://storage/node-2");
    let refused = install("other/storage-node-1");
    expect(&refused, 78, "peers would reject the certificate");
    assert_eq!(deployment.start("node-1", &[]).wait().code(), Some(78));
    let remedy = refused.errors.split('`').find(|part| part.starts_with("facteur pki issue"));
    expect(&shell(&deployment.made(""), remedy.expect("a remedy")), 0, "kept the existing certificate");
    expect(&install("home/tls/storage-node-1"), 0, "settings are valid");
}

#[test]
fn printed_rotation_steps_work_as_typed() {
    let (scratch, option) = (Scratch::new(), "--directory \"site's CA\"");
    expect(&shell(scratch.path(), &format!("facteur pki init {option}")), 0, "created a new CA");
    for subject in ["authority", "secret"] {
        let mut ended = shell(scratch.path(), &format!("facteur pki replace {subject} prepare {option}"));
        while let Some((_, next)) = ended.text().split_once("Then run: ") {
            ended = shell(scratch.path(), next);
        }
        expect(&ended, 0, "now holds only the new");
    }
}

#[test]
fn renewal_replaces_the_certificates_that_are_due() {
    let deployment = Deployment::new();
    let run = |line: &str| shell(&deployment.made(""), &format!("facteur pki {line} --directory ."));
    expect(&run("renew"), 0, "kept storage-node-2");
    expect(&run("replace authority prepare"), 0, "");
    expect(&run("replace authority activate"), 0, "facteur pki renew");
    let renewal = run("renew");
    for name in ["storage-node-1", "storage-node-2", "storage-node-3"] {
        expect(&renewal, 0, &format!("renewed {name}"));
    }
    expect(&run("renew"), 0, "kept storage-node-2");
}
