//! Bootstraps a cluster manually as `docs/reference/cluster-by-hand.md` describes: with its commands and settings, and with only the
//! files that it lists for each process.

mod printed_steps;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use cluster_tests::certificates::Certificates;
use cluster_tests::cluster::plan;
use cluster_tests::ports::free_address;
use cluster_tests::process::Process;
use cluster_tests::program::ProgramOutput;
use cluster_tests::server::PASSWORD;
use cluster_tests::{Access, Imap, Program, Scratch, binary, lmtp, mail, wait};

const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];
const PROXY: &str = "mail-1";

/// Settings that differ from the page because all processes share one loaded machine.
const OVERRIDES: [&str; 7] = [
    "listen.metrics=127.0.0.1:0",
    "storage.groups=4",
    "storage.reserve_bytes=0",
    "storage.reserve_percent=0",
    "cluster.heartbeat_interval=500ms",
    "cluster.election_timeout_min=2s",
    "cluster.election_timeout_max=3s",
];

/// The section of the page, and a directory for each of its machines.
struct Deployment {
    page: String,
    scratch: Scratch,
    /// The storage nodes' addresses, which replace `host-1:7700` and so on.
    addresses: [SocketAddr; 3],
}

impl Deployment {
    /// Creates the certificates with the page's commands, and installs each process's files and settings.
    fn new() -> Self {
        let page = std::fs::read_to_string(binary::repository().join("docs/reference/cluster-by-hand.md"))
            .expect("the page");
        let (_, section) = page.split_once("\n## Bootstrapping\n").expect("its section");
        let deployment = Self {
            page: section.split("\n## ").next().unwrap_or_default().to_owned(),
            scratch: Scratch::new(),
            addresses: [(); 3].map(|()| free_address()),
        };
        let home = deployment.scratch.folder("home");
        for command in deployment.commands("pki ") {
            let program = Program::new(binary::path()).home(&home);
            program.arguments(command.split(' ')).succeed();
        }
        for process in NODES.into_iter().chain([PROXY]) {
            let folder = deployment.scratch.folder(&format!("{process}/etc/tls"));
            for file in deployment.files(process) {
                std::fs::copy(deployment.made(&file), folder.join(&file)).expect("a file of the page");
            }
            let settings = deployment.localize(process, &deployment.settings(process));
            std::fs::write(folder.with_file_name("facteur.toml"), settings).expect("written");
        }
        deployment
    }

    /// Returns the path of a file that the page's commands created.
    fn made(&self, name: &str) -> PathBuf {
        self.scratch.join("home/tls").join(name)
    }

    /// Returns the page's commands that start with `start`, without the binary's name.
    fn commands<'a>(&'a self, start: &'a str) -> impl Iterator<Item = &'a str> {
        let commands = self.page.lines().filter_map(|line| line.strip_prefix("facteur "));
        commands.filter(move |command| command.starts_with(start))
    }

    /// Returns the files that the page lists for a process.
    fn files(&self, process: &str) -> Vec<String> {
        let listed = if process == PROXY { PROXY } else { NODES[0] };
        let start = format!("| `{listed}`");
        let row = self.page.lines().find(|line| line.starts_with(&start));
        // Names are in backticks, the process's first.
        let names = row.expect("a row of the table").split('`').skip(1).step_by(2);
        names.skip(1).map(|name| name.replace(listed, process)).collect()
    }

    /// Returns the settings that the page has for a process.
    fn settings(&self, process: &str) -> String {
        let mut blocks = self.page.split("```toml\n").skip(1);
        let block = blocks.nth(usize::from(process == PROXY));
        let (settings, _) = block.and_then(|block| block.split_once("```")).expect("settings");
        let number = process.trim_start_matches("node-");
        settings.replace("node_id = 1", &format!("node_id = {number}"))
    }

    /// Substitutes a process's test paths and addresses in text from the page.
    fn localize(&self, process: &str, text: &str) -> String {
        let path = |name: &str| self.scratch.join(process).join(name).display().to_string();
        let mut text = text.replace("/etc/facteur", &path("etc")).replace("/var/lib/facteur", &path("data"));
        for (node, address) in NODES.into_iter().zip(self.addresses) {
            let (host, address) = (node.replace("node", "host"), address.to_string());
            text = text.replace(&format!("{host}:7700"), &address);
            if node == process {
                text = text.replace("0.0.0.0:7700", &address);
            }
        }
        text
    }

    /// Returns the arguments of the page's command that starts with `start`, for a process.
    fn arguments(&self, process: &str, start: &str) -> Vec<String> {
        let command = self.commands(start).next().expect("a command of the page");
        let words = self.localize(process, command);
        words.split(' ').map(str::to_owned).collect()
    }

    fn check(&self, process: &str) -> ProgramOutput {
        let arguments = self.arguments(process, "config check");
        Program::new(binary::path()).arguments(arguments).run()
    }

    /// Starts a process with these additional listeners.
    fn start(&self, process: &str, listeners: &[(&str, SocketAddr)]) -> Process {
        let listeners = listeners.iter();
        let listeners = listeners.map(|(name, address)| format!("listen.{name}={address}"));
        let mut command = Command::new(binary::path());
        command.args(self.arguments(process, "serve"));
        for setting in OVERRIDES.map(str::to_owned).into_iter().chain(listeners) {
            command.args(["--set", &setting]);
        }
        Process::start(&mut command, &self.scratch.join(&format!("{process}.log")))
    }
}

#[test]
fn each_process_needs_exactly_the_documented_files() {
    let deployment = Deployment::new();
    for process in NODES.into_iter().chain([PROXY]) {
        let checked = deployment.check(process);
        assert!(checked.status.success(), "{checked}");
        for file in deployment.files(process) {
            let path = deployment.scratch.join(process).join("etc/tls").join(&file);
            let aside = path.with_extension("aside");
            std::fs::rename(&path, &aside).expect("moved aside");
            let checked = deployment.check(process);
            assert_eq!(checked.status.code(), Some(78), "without {file}: {checked}");
            std::fs::rename(&aside, &path).expect("put back");
        }
    }
}

#[test]
fn documented_steps_bootstrap_cluster() {
    let deployment = Deployment::new();
    let [imap, imaps, delivery, administration] = [(); 4].map(|()| free_address());
    let mut processes = [
        deployment.start(NODES[0], &[("admin", administration)]),
        deployment.start(NODES[1], &[]),
        deployment.start(NODES[2], &[]),
        deployment.start(PROXY, &[("imap", imap), ("imaps", imaps), ("lmtp", delivery)]),
    ];
    for process in &mut processes {
        wait::until("the process to listen", || {
            assert!(process.exited().is_none(), "the process exited: {}", process.output());
            process.output().contains("serve: listening").then_some(())
        });
    }
    let adding = deployment.arguments(NODES[0], "account add");
    let user = adding.get(2).cloned().expect("an address");
    let added = Program::new(binary::path()).arguments(adding);
    added.arguments(["--password-stdin"]).input(PASSWORD).succeed();
    let message = mail::message("By hand", "through every process");
    let replies = lmtp::deliver(delivery, std::slice::from_ref(&user), &message).expect("a delivery");
    assert!(replies.iter().all(|reply| reply.starts_with("250 ")), "{replies:?}");
    let access = Access {
        imap,
        imaps,
        lmtp: delivery,
        user,
        other_user: String::new(),
        password: PASSWORD.to_owned(),
        certificates: Certificates {
            ca: deployment.made("ca.pem"),
            certificate: deployment.made("server.pem"),
            key: deployment.made("server.key"),
        },
    };
    assert_eq!(Imap::login(&access).count("INBOX"), 1);
    let members = remote_members(&deployment, administration);
    assert!(NODES.iter().all(|node| members.contains(node)), "{members}");
    check_foreign_administrator(&deployment, administration);
}

/// Lists the members over the network, as an administrator with a certificate.
fn remote_members(deployment: &Deployment, address: SocketAddr) -> String {
    plan::pki(&["issue", "admin", "operator"], &deployment.made(""));
    members_command(deployment, address, &deployment.made("")).succeed()
}

/// A certificate from another CA is a configuration error, not an unknown outcome.
fn check_foreign_administrator(deployment: &Deployment, address: SocketAddr) {
    let scratch = Scratch::new();
    let other = scratch.folder("other");
    plan::pki(&["init"], &other);
    plan::pki(&["issue", "admin", "operator"], &other);
    // On a loaded machine, the server may give up on a handshake before it has seen the certificate.
    let ended = wait::until("a complete handshake", || {
        Some(members_command(deployment, address, &other).run())
            .filter(|ended| !ended.errors.contains("handshake eof"))
    });
    assert_eq!(ended.status.code(), Some(78), "{ended}");
    assert!(ended.to_string().contains("the server rejected the client certificate"), "{ended}");
}

/// Returns `cluster members` with the operator's certificate in `credentials`.
fn members_command(deployment: &Deployment, address: SocketAddr, credentials: &Path) -> Program {
    let mut command = Program::new(binary::path()).arguments(["cluster", "members", "--server"]);
    command = command.arguments([address.to_string()]);
    for (option, file) in [
        ("--ca", deployment.made("ca.pem")),
        ("--cert", credentials.join("admin-operator.pem")),
        ("--key", credentials.join("admin-operator.key")),
    ] {
        command = command.arguments([option.as_ref(), file.as_os_str()]);
    }
    command
}
