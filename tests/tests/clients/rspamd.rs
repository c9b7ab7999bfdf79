//! rspamd: scans mail for Postfix, and learns from messages that users move into and out of Junk.

use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;

use cluster_tests::certificates::Certificates;
use cluster_tests::ports::free_address;
use cluster_tests::postfix::Postfix;
use cluster_tests::process::Process;
use cluster_tests::server::Access;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, mail, wait};

use crate::issuer::read_request;
use crate::postfix::swaks;

const PASSWORD: &str = "a secret";

/// Files spam into Junk, as in `docs/operate/sieve.md`.
pub const SCRIPT: &str = r#"
require ["spamtest", "relational", "comparator-i;ascii-numeric", "fileinto", "special-use", "mailbox"];
if spamtest :value "ge" :comparator "i;ascii-numeric" "5" {
  fileinto :specialuse "\\Junk" :create "Junk";
}
"#;

/// One worker of Debian's rspamd. Each runs separately, since two would create the same databases concurrently.
pub struct Rspamd {
    /// Its listen address.
    pub address: SocketAddr,
    process: Process,
    // Dropped after the process.
    _scratch: Scratch,
}

impl Rspamd {
    /// Starts the controller, which learns.
    pub fn learning() -> Self {
        Self::start(include_str!("rspamd/learning.conf"))
    }

    /// Starts the milter, which scans mail.
    pub fn scanning() -> Self {
        Self::start(include_str!("rspamd/examining.conf"))
    }

    fn start(part: &str) -> Self {
        let (scratch, address) = (Scratch::new(), free_address());
        let config = [include_str!("rspamd/common.conf"), part].concat();
        let config = config
            .replace("DIR", &scratch.path().to_string_lossy())
            .replace("ADDRESS", &address.to_string())
            .replace("PASSWORD", PASSWORD);
        let _ = scratch.file("domains", "org\n");
        let _ = scratch.file("rules.lua", include_str!("rspamd/rules.lua"));
        let mut command = Command::new("rspamd");
        command.args(["--no-fork", "--insecure", "--config"]);
        command.arg(scratch.file("rspamd.conf", config));
        let process = Process::start(&mut command, &scratch.join("rspamd.log"));
        wait::until("rspamd", || TcpStream::connect(address).ok());
        Self { address, process, _scratch: scratch }
    }

    /// Moves a message into Junk and back, and checks that rspamd learns from both moves.
    pub fn learns_from(&self, access: &Access) {
        let mut client = Imap::login(access);
        client.append_to_inbox(&mail::message("Offer", "Watches as good as new, and cheaper than ever."));
        for (from, to, class) in [("INBOX", "Junk", "spam"), ("Junk", "INBOX", "ham")] {
            client.ok(format!("SELECT {from}"));
            client.ok(format!("MOVE 1 {to}"));
            let learned = format!("learned message as {class}: Offer@example.net");
            wait::until(&learned, || self.process.output().contains(&learned).then_some(()));
        }
        let stats = Program::new("curl")
            .arguments(["--silent", "--header", &format!("Password: {PASSWORD}")])
            .arguments([format!("http://{}/stat", self.address)])
            .succeed();
        assert!(stats.contains("\"learned\":2,"), "{stats}");
    }
}

/// Returns a function that configures a server to send training samples to `controller`.
pub fn with_training(scratch: &Scratch, controller: SocketAddr) -> impl Fn(ServerOptions) -> ServerOptions {
    let url = format!("\"http://{controller}\"");
    let password = format!("{:?}", scratch.file("password", PASSWORD));
    let ca = format!("{:?}", Certificates::make(scratch).ca);
    move |options: ServerOptions| {
        options
            .set("rspamd", "url", &url)
            .set("rspamd", "password_file", &password)
            .set("rspamd", "ca_file", &ca)
    }
}

/// Sends a user spam and ham through a Postfix that has both scanned, with [`SCRIPT`] running for all users. A spam
/// header set by the sender is ignored.
pub fn sorts_mail(access: &Access, postfix: &Postfix) {
    for subject in ["Subject: Cheap watches", "Subject: Hello"] {
        let own = "X-Spamd-Result: default: False [-9.00 / 15.00]";
        let header = ["--header", subject, "--header", own];
        let sent = swaks(postfix.smtp, "ada@example.net", &access.user, &header);
        assert!(sent.status.success(), "{sent}");
    }
    let mut client = Imap::login(access);
    wait::until("one message in each mailbox", || {
        (client.count("Junk") == 1 && client.count("INBOX") == 1).then_some(())
    });
    client.ok("SELECT Junk");
    assert_eq!(client.ok("SEARCH SUBJECT watches").found(), [1]);
}

#[test]
fn rspamd_learns_from_moved_messages() {
    let scratch = Scratch::new();
    let rspamd = Rspamd::learning();
    let server = Server::start_with(with_training(&scratch, rspamd.address)(ServerOptions::default()));
    rspamd.learns_from(server.access());
    server.assert_check_passes("rspamd");
}

#[test]
fn move_succeeds_when_training_fails() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let controller = listener.local_addr().expect("its address");
    let refusing = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        let request = read_request(&stream);
        let response = "HTTP/1.1 500 no Watches\r\ncontent-length: 0\r\n\r\n";
        stream.write_all(response.as_bytes()).expect("answered");
        request
    });
    let scratch = Scratch::new();
    let server = Server::start_with(with_training(&scratch, controller)(ServerOptions::default()));
    let mut client = Imap::login(server.access());
    let message = mail::message("Watches", "hello");
    client.append_to_inbox(&message);
    client.ok("SELECT INBOX");
    client.ok("MOVE 1 Junk");
    let reason = "HTTP status 500";
    wait::until("the reason", || server.output().contains(reason).then_some(()));
    assert!(!server.output().contains("Watches"), "{}", server.output());
    let (first, body) = refusing.join().expect("a request");
    assert_eq!(first, "POST /learnspam HTTP/1.1\r\n");
    assert_eq!(body, message);
}
