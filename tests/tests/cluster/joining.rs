//! A standalone server grows into a cluster by invitations, and rotates its CA.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use cluster_tests::certificates::Certificates;
use cluster_tests::ports::free_address;
use cluster_tests::process::Process;
use cluster_tests::program::ProgramOutput;
use cluster_tests::server::PASSWORD;
use cluster_tests::{Access, Imap, Program, Scratch, binary, lmtp, mail, wait};
use rustix::process::Signal;

const USER: &str = "anna@example.org";

/// What the first machine passes on. All processes share one loaded machine.
const SHARED: &str = r#"
[storage]
groups = 2
reserve_bytes = 0
reserve_percent = 0
[cluster]
heartbeat_interval = "500ms"
election_timeout_min = "2s"
election_timeout_max = "3s"
[tls]
reload_interval = "1s"
"#;

/// A directory with a settings file and a data directory, and the addresses of its listeners.
struct Machine {
    directory: PathBuf,
    rpc: SocketAddr,
    access: Access,
}

impl Machine {
    fn new(scratch: &Scratch, name: &str, more: &str) -> Self {
        let directory = scratch.folder(name);
        let [rpc, imap, imaps, lmtp] = [(); 4].map(|()| free_address());
        let settings = format!(
            "# Written by the operator.\n[server]\ndata_dir = '{}/data'\n[listen]\nimap = ['{imap}']\nimaps = ['{imaps}']\nlmtp = ['{lmtp}']\n\
             lookup = []\nsasl = []\nmetrics = []\n{more}",
            directory.display()
        );
        fs::write(directory.join("facteur.toml"), settings).expect("written");
        let tls = directory.join("data/tls");
        let certificates = Certificates {
            ca: tls.join("ca.pem"),
            certificate: tls.join("server.pem"),
            key: tls.join("server.key"),
        };
        let access = Access {
            imap,
            imaps,
            lmtp,
            user: USER.to_owned(),
            other_user: String::new(),
            password: PASSWORD.to_owned(),
            certificates,
        };
        Self { directory, rpc, access }
    }

    fn run(&self, line: &str, input: &str) -> ProgramOutput {
        let command = Program::new(binary::path()).home(&self.directory);
        command.arguments(line.split(' ')).arguments(["--config", "facteur.toml"]).input(input).run()
    }

    #[track_caller]
    fn expect(&self, line: &str, input: &str, code: i32, text: &str) -> String {
        let ended = self.run(line, input);
        assert!(ended.status.code() == Some(code) && ended.to_string().contains(text), "{ended}");
        ended.text()
    }

    fn start(&self) -> Process {
        let log = self.directory.join("server.log");
        let _ = fs::remove_file(&log);
        let mut command = Command::new(binary::path());
        command.current_dir(&self.directory).args(["serve", "--config", "facteur.toml"]);
        let mut process = Process::start(&mut command, &log);
        wait::until("the process to listen", || {
            assert!(process.exited().is_none(), "the process exited: {}", process.output());
            process.output().contains("serve: listening").then_some(())
        });
        process
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.directory.join(name)).expect("a file")
    }

    fn deliver(&self) {
        let replies = lmtp::deliver(self.access.lmtp, &[USER.to_owned()], &mail::message("Hello", "text"))
            .expect("a reply");
        assert!(replies.concat().starts_with("250 "), "{replies:?}");
    }
}

fn stop(mut process: Process) {
    process.signal(Signal::TERM);
    assert!(process.wait().success());
}

#[test]
fn standalone_server_grows_into_a_cluster_that_keeps_its_mail_and_rotates_its_ca() {
    let scratch = Scratch::new();
    let key = scratch.folder("first").join("backup.key");
    let backups = scratch.folder("backups");
    fs::write(&key, "ab".repeat(32)).expect("written");
    let backup = format!("[backup]\ndestination = '{}'\nkey_file = '{}'\n", backups.display(), key.display());
    let first = Machine::new(&scratch, "first", &format!("{SHARED}{backup}"));
    let [second, third, front] = ["second", "third", "front"].map(|name| Machine::new(&scratch, name, ""));
    let standalone = first.start();
    first.expect(&format!("account add {USER} --password-stdin"), PASSWORD, 0, "Added");
    first.deliver();
    first.expect("backup", "", 0, "Backed up");

    let line = format!("node invite {} --zone b --own-address {} --own-zone a --yes", second.rpc, first.rpc);
    let for_second = first.expect(&line, "", 0, "restart this server");
    let for_third = first.expect(&format!("node invite {} --zone c", third.rpc), "", 0, "node-3");
    let for_front = first.expect("node invite mail-1 --role mail", "", 0, "mail-1");
    assert!(first.read("facteur.toml").starts_with("# Written by the operator."));
    second.expect("join", &for_second, 69, "restarted");
    wait::until("the audit line", || standalone.output().contains("node_invite").then_some(()));
    stop(standalone);
    first.expect("join", &for_second, 65, "has accounts or domains; nothing was changed");
    let mut inviter = first.start();
    first.expect("join", &for_second, 65, "has accounts; nothing was changed");

    // The package starts a standalone server on every machine.
    stop(second.start());
    let elsewhere = format!("join --set backup.destination={}", scratch.folder("local").display());
    let before = second.read("facteur.toml");
    second.expect(&elsewhere, &for_second, 69, "must reach the same `backup.destination`");
    assert_eq!(second.read("facteur.toml"), before);
    third.expect("join", &for_second, 65, "has already been used");
    second.expect("join", &for_second, 0, "joined as node-2");
    third.expect("join", &for_third, 0, "joined as node-3");
    front.expect("join", &for_front, 0, "joined as mail-1");
    assert_eq!(third.read("backup.key"), first.read("backup.key"));
    assert!(!front.read("facteur.toml").contains("backup"));
    for secret in ["backup.key", "data/tls/ca.key", "data/tls/cluster.secret"] {
        assert!(third.directory.join(secret).exists() && !front.directory.join(secret).exists(), "{secret}");
    }

    let _nodes = [second.start(), third.start()];
    let mail_host = front.start();
    front.deliver();
    wait::until("three voters", || {
        first.run("cluster status", "").text().starts_with("All is well").then_some(())
    });
    assert!(inviter.output().contains("node_join"));

    let take = |step: &str| {
        let line = format!("pki replace authority {step}");
        wait::until(&line, || second.run(&line, "").status.success().then_some(()));
    };
    take("prepare");
    take("activate");
    wait::until("a renewal", || mail_host.output().contains("has renewed a certificate").then_some(()));
    take("retire");
    let trusted = second.read("data/tls/ca.pem");
    wait::until("the new CA alone", || {
        [&first, &third, &front].iter().all(|other| other.read("data/tls/ca.pem") == trusted).then_some(())
    });
    assert_eq!(first.read("data/tls/ca.key"), second.read("data/tls/ca.key"));

    first.expect("node refuse mail-1", "", 0, "gets no more certificates");
    wait::until("the refusal", || mail_host.output().contains("the name is refused").then_some(()));
    first.expect("node refuse mail-1 --undo", "", 0, "again");
    let remote = Machine::new(&scratch, "remote", "");
    let for_remote = third.expect(&format!("node invite {} --site south", remote.rpc), "", 0, "node-4");
    remote.expect("join", &for_remote, 0, "joined as node-4");
    let _remote = remote.start();
    wait::until("the second site", || third.run("site status", "").text().contains("south").then_some(()));

    take("retire");
    inviter.kill();
    assert_eq!(Imap::login(&front.access).count("INBOX"), 2);
    take("prepare");
    second.expect("pki replace authority activate", "", 75, "node-1");
    second.expect("pki replace authority activate --directory data/tls", "", 75, "node-1");
}
