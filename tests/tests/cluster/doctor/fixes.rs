//! Following the doctor ends each problem: its command is run as printed, and a person does what its advice says.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster_tests::cluster::plan::pki;
use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::program::ProgramOutput;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, mail, wait, watch};
use serde_json::Value;
use tls::LocalCa;
use tls::pki::Validity;

use super::super::administration::patient;
use super::{RESTART, await_health, await_problem};

const NODE_FILES: [&str; 2] = ["storage-node-2.pem", "storage-node-2.key"];

/// A cluster whose second node has its own copy of the certificates, without the CA's key.
struct Site {
    cluster: Cluster,
    scratch: Scratch,
}

struct Case {
    check: &'static str,
    problem: &'static str,
    provoke: fn(&mut Site),
    /// Words of the advice, and what a person then does before and after the command.
    advice: &'static str,
    before: fn(&mut Site),
    after: fn(&mut Site),
}

const CASES: [Case; 11] = [
    Case {
        check: "nodes",
        problem: "node-2 has been unreachable",
        provoke: |site| site.node().kill(),
        advice: "Start it",
        before: |_| {},
        after: |_| {},
    },
    Case {
        check: "proxies",
        problem: "no proxy is running",
        provoke: |site| assert!(site.cluster.proxies[0].stop().is_some()),
        advice: "Start a process with the role `proxy`",
        before: |_| {},
        after: |_| {},
    },
    Case {
        check: "certificates",
        problem: "of node-2 for storage expires in 10 days",
        provoke: |site| {
            // Otherwise a node with the CA's key renews it at once.
            site.administer(&["node", "refuse", "node-2"]);
            let identity = "facteur://storage/node-2".parse().expect("an identity");
            let old = site.authority().authority().issue_role(&identity, ten_days_left()).expect("issued");
            for (file, content) in NODE_FILES.iter().zip([old.chain.as_bytes(), old.key.as_bytes()]) {
                fs::write(site.cluster.ca().join(file), content).expect("written");
            }
            site.restart_node(|site| site.copy(&site.cluster.ca(), &NODE_FILES));
        },
        advice: "copy the new certificate and key of node-2 to its `tls.ca_dir`",
        before: |_| {},
        after: |site| {
            site.copy(&site.cluster.ca(), &NODE_FILES);
            await_health(&site.cluster.nodes[0]);
            site.administer(&["node", "refuse", "node-2", "--undo"]);
        },
    },
    Case {
        check: "certificates",
        problem: "of proxy-1 for mail expires in 10 days",
        provoke: |site| {
            site.install_mail_certificate(ten_days_left());
            let (chain, key) = (site.scratch.join("mail.pem"), site.scratch.join("mail.key"));
            let proxy = &mut site.cluster.proxies[0];
            proxy.stop();
            proxy.reconfigure(|options| {
                options.set("tls", "cert_file", &format!("{chain:?}")).set(
                    "tls",
                    "key_file",
                    &format!("{key:?}"),
                )
            });
            proxy.restart();
        },
        advice: "Renew `tls.cert_file`",
        before: |site| site.install_mail_certificate(Validity { lasts: DAY * 800, ..ten_days_left() }),
        after: |_| {},
    },
    Case {
        check: "restart",
        problem: "node-2 would not work after a restart: facteur://storage/node-2",
        provoke: |site| site.copy(&site.other_ca(), &NODE_FILES),
        advice: "put the right files back",
        before: |site| {
            assert_eq!(watch::metric(site.node(), "facteur_restart_blocked"), Some(1.0));
            site.copy(&site.cluster.ca(), &NODE_FILES);
        },
        after: |_| {},
    },
    Case {
        check: "restart",
        problem: "node-2 would not work after a restart: the files for storage were not loaded",
        provoke: |site| site.copy(&site.other_ca(), &["ca.pem", NODE_FILES[0], NODE_FILES[1]]),
        advice: "put the right files back",
        before: |site| site.copy(&site.cluster.ca(), &["ca.pem", NODE_FILES[0], NODE_FILES[1]]),
        after: |_| {},
    },
    Case {
        check: "nodes",
        problem: "the TLS handshake with node-2 fails: ",
        provoke: |site| {
            site.restart_node(|site| site.copy(&site.other_ca(), &["ca.pem", NODE_FILES[0], NODE_FILES[1]]))
        },
        advice: "Its `ca.pem` must be the cluster's too. Then restart it",
        before: |_| {},
        after: |site| {
            site.restart_node(|site| site.copy(&site.cluster.ca(), &["ca.pem", NODE_FILES[0], NODE_FILES[1]]))
        },
    },
    Case {
        check: "restart",
        problem: "storage.grups",
        provoke: |site| site.edit_settings("\ngroups =", "\ngrups ="),
        advice: "Correct the settings",
        before: |site| site.edit_settings("\ngrups =", "\ngroups ="),
        after: |_| {},
    },
    Case {
        check: "nodes",
        problem: "identity.default_domain",
        provoke: |site| site.set("identity", "default_domain", "\"example.net\""),
        advice: "the same values on both nodes, and restart",
        before: |_| {},
        after: |site| site.set("identity", "default_domain", "\"\""),
    },
    Case {
        check: "disks",
        problem: "node-2 has reached its reserve",
        provoke: |site| site.set("storage", "reserve_bytes", "\"1TiB\""),
        advice: "Free space",
        before: |site| site.set("storage", "reserve_bytes", "\"1MiB\""),
        after: |_| {},
    },
    Case {
        check: "nodes",
        problem: "node-2 cannot rejoin: it has started with an empty data directory",
        // The setting has no effect outside Kubernetes.
        provoke: |site| {
            lose_disk(site.node(), |options| options.set("cluster", "replace_lost_volume", "true"))
        },
        advice: "replace the node",
        before: |_| {},
        after: |_| {},
    },
];

const DAY: Duration = Duration::from_hours(24);

fn ten_days_left() -> Validity {
    let now = std::time::UNIX_EPOCH + std::time::UNIX_EPOCH.elapsed().expect("a time after 1970");
    Validity { issued: now - DAY * 355 + DAY / 2, lasts: DAY * 365 }
}

/// Starts a node with an empty data directory, without waiting for it to join.
fn lose_disk(node: &mut Server, adjust: impl FnOnce(ServerOptions) -> ServerOptions) {
    node.kill();
    fs::remove_dir_all(node.data()).expect("removed");
    node.reconfigure(adjust);
    node.restart_without_waiting();
}

impl Site {
    fn start() -> Self {
        tls::init();
        let cluster = Cluster::build(Plan::default(), |_, options| {
            patient(options).set("tls", "reload_interval", "\"1s\"")
        });
        let mut site = Self { cluster, scratch: Scratch::new() };
        let own = site.scratch.folder("tls");
        site.copy(&site.cluster.ca(), &["ca.pem", "cluster.secret", NODE_FILES[0], NODE_FILES[1]]);
        site.set("tls", "ca_dir", &format!("{own:?}"));
        site
    }

    fn node(&mut self) -> &mut Server {
        &mut self.cluster.nodes[1]
    }

    fn administer(&self, arguments: &[&str]) {
        let ended = self.cluster.nodes[0].administer(arguments, "");
        assert!(ended.status.success(), "{ended}");
    }

    fn restart_node(&mut self, meanwhile: impl FnOnce(&mut Self)) {
        self.node().stop();
        meanwhile(self);
        self.node().restart_without_waiting();
    }

    fn set(&mut self, section: &'static str, option: &'static str, value: &str) {
        self.node().stop();
        self.node().reconfigure(|options| options.set(section, option, value));
        self.node().restart();
    }

    fn edit_settings(&mut self, from: &str, to: &str) {
        let file = self.node().config_path();
        fs::write(&file, fs::read_to_string(&file).expect("settings").replace(from, to)).expect("written");
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.scratch.join(name), content).expect("written");
    }

    fn copy(&self, from: &Path, files: &[&str]) {
        for file in files {
            self.write(&format!("tls/{file}"), fs::read(from.join(file)).expect("a file"));
        }
    }

    fn authority(&self) -> LocalCa {
        LocalCa::open(&self.cluster.ca(), ten_days_left().issued + DAY * 355).expect("the CA")
    }

    fn other_ca(&self) -> PathBuf {
        let directory = self.scratch.join("other");
        pki(&["issue", "storage", "node-2"], &directory);
        directory
    }

    fn install_mail_certificate(&self, validity: Validity) {
        let issued =
            self.authority().authority().issue_server(&["localhost".to_owned()], validity).expect("issued");
        self.write("mail.pem", issued.chain.as_bytes());
        self.write("mail.key", issued.key.as_bytes());
    }

    /// Types a command into a shell in this directory, on a terminal where the name of the node is confirmed.
    fn type_in(&self, directory: &Path, command: &str) -> ProgramOutput {
        let (program, settings) = (binary::path(), self.cluster.nodes[0].config_path());
        // The commands without a settings file run wherever the doctor does.
        let own = if command.contains("--config") { String::new() } else { format!("--config {settings:?}") };
        let shell = format!("cd {directory:?}; facteur() {{ {program:?} {own} \"$@\"; }}; {command}");
        let terminal =
            Program::new("script").arguments(["--quiet", "--return", "--command", &shell, "/dev/null"]);
        terminal.variable("SHELL", "/bin/sh").input("node-2\n").run()
    }

    fn run(&mut self, problem: &Value) {
        let (command, on) = (problem["command"].as_str().expect("a command"), problem["on"].as_str());
        let directory = match (command, on) {
            (RESTART, Some("node-2")) => return self.node().restart(),
            (RESTART, _) => return self.cluster.proxies[0].restart(),
            (_, Some("the CA's machine")) => {
                let wrong = self.scratch.folder("wrong");
                assert!(!self.type_in(&wrong, command).status.success());
                assert_eq!(fs::read_dir(wrong).expect("a directory").count(), 0);
                self.cluster.ca()
            }
            _ => self.scratch.path().to_owned(),
        };
        let ended = self.type_in(&directory, command);
        assert!(ended.status.success(), "{problem}: {ended}");
    }
}

#[test]
fn following_the_doctor_ends_each_problem() {
    let mut site = Site::start();
    for case in CASES {
        await_health(&site.cluster.nodes[0]);
        (case.provoke)(&mut site);
        // While the others elect leaders, the advice for a lost node is more cautious.
        let problem = wait::until(case.advice, || {
            let problem = await_problem(&site.cluster.nodes[0], case.check, case.problem);
            problem["advice"].to_string().contains(case.advice).then_some(problem)
        });
        (case.before)(&mut site);
        site.run(&problem);
        (case.after)(&mut site);
    }
    await_health(&site.cluster.nodes[0]);
}

#[test]
fn a_pod_that_lost_its_volume_rejoins_once_that_is_safe() {
    let mut cluster = Cluster::build(Plan::default(), |party, options| match party {
        Party::Node(_) => patient(options)
            .set("cluster", "replace_lost_volume", "true")
            .variable("KUBERNETES_SERVICE_HOST", "127.0.0.1"),
        _ => options,
    });
    let message = mail::incompressible_message("Kept", 200_000);
    Imap::login(cluster.access()).append_to_inbox(&message);
    await_health(&cluster.nodes[0]);

    cluster.nodes[2].stop();
    lose_disk(&mut cluster.nodes[1], |options| options);
    let problem = await_problem(&cluster.nodes[0], "nodes", "node-2 cannot rejoin");
    assert!(problem["advice"].to_string().contains("Do not replace a node now"), "{problem}");
    let down = await_problem(&cluster.nodes[0], "nodes", "node-3 has been unreachable");
    assert!(down["command"].to_string().contains("kubectl describe pod"), "{down}");

    cluster.nodes[2].restart();
    wait::until("the pod to rejoin", || {
        cluster.nodes[1].output().contains("rejoining as a new node").then_some(())
    });
    await_health(&cluster.nodes[0]);
    cluster.nodes[0].kill();
    assert_eq!(Imap::login(cluster.access()).dump("INBOX")[0].body, message);
}
