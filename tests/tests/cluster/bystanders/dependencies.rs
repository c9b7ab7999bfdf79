//! Dependencies that hang. A FIFO stands for a file on a dead share: opening it blocks for ever.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use cluster_tests::cluster::SECOND_SITE;
use cluster_tests::s3::S3;
use cluster_tests::webhook::SECRET;
use cluster_tests::{Imap, Server, ServerOptions, binary, damage, lmtp, mail, wait};
use rustix::fs::{CWD, Mode, OFlags, fcntl_setfl, mkfifoat};
use rustix::process::Signal;

use super::peer::{Client, HungServer};
use super::site::{CROWD, Site, await_rest};

/// The proxy's requests to the node, and more logins than that. An identity source may hold 256.
const REQUESTS_MAX: &str = "288";
const LOGINS: usize = 320;

pub fn offload_directory() -> Site {
    let (site, users) = with_offloaded_mail(CROWD);
    let packs = damage::files(&site.scratch.join("old"));
    packs.iter().for_each(|file| hang(file));
    let mut readers = read_offloaded_mail(&site, &users);
    // Each timeout abandons a call.
    for reader in &mut readers {
        reader.expect_bye("[UNAVAILABLE]");
    }
    site.holding(readers)
}

/// More mail is on its way than the connections to the second site hold.
pub fn second_site() -> Site {
    let mut site = Site::start(|options, _| options);
    site.cluster.start_second_site(|options| options);
    site.node().admin_ok(&["site", "add", SECOND_SITE]);
    site.cluster.nodes[1].signal(Signal::STOP);
    let messages = (0..CROWD).map(|number| mail::incompressible_message(&number.to_string(), 4000 * number));
    Imap::login(site.access()).append_all("INBOX", &Vec::from_iter(messages));
    site.holding(())
}

pub fn bucket() -> Site {
    let ((mut site, users), bucket) = (with_offloaded_mail(16), HungServer::start());
    let node = &mut site.cluster.nodes[0];
    node.stop();
    let endpoint = format!("http://{}", bucket.address);
    node.reconfigure(|options| S3::configure_offload(options, &endpoint, &site.scratch));
    node.restart();
    let readers = read_offloaded_mail(&site, &users);
    bucket.await_stalled(users.len());
    site.holding((bucket, readers))
}

/// Returns a site whose further accounts have one pack each.
fn with_offloaded_mail(accounts: usize) -> (Site, Vec<String>) {
    let site = Site::with_node(|options, scratch| {
        options
            .set("backup", "destination", &quoted(&scratch.join("backup")))
            .set("offload", "destination", &quoted(&scratch.folder("old")))
            .set("offload", "after", "\"0\"")
            .set("offload", "pack_bytes_min", "\"1B\"")
    });
    let users = site.add_accounts(accounts);
    deliver_to_each(&site, &users);
    site.node().admin_ok(&["backup"]);
    wait::until("the bucket to be claimed", || {
        let ended = site.node().administer(&["offload", "run"], "");
        ended.status.success().then_some(())
    });
    (site, users)
}

fn read_offloaded_mail(site: &Site, users: &[String]) -> Vec<Client> {
    let mut readers = Vec::from_iter(users.iter().map(|user| Client::imap(site.access().imap, user)));
    // The sweep would take a minute to remove the local copies. Damaged ones are read from the bucket too.
    for file in damage::files(&site.node().data().join("blobs")) {
        if file.extension().is_some_and(|extension| extension == "blobs") {
            let records = usize::try_from(damage::content_end(&file)).expect("a size");
            damage::overwrite(&file, 512, &vec![0xff; records.saturating_sub(512)]);
        }
    }
    for reader in &mut readers {
        reader.send("a FETCH 1 BODY.PEEK[]");
    }
    readers
}

pub fn backup_directory() -> Site {
    let site = Site::with_node(|options, scratch| {
        options.set("backup", "destination", &quoted(&scratch.join("backup")))
    });
    site.node().admin_ok(&["backup"]);
    let files = damage::files(&site.scratch.join("backup"));
    files.iter().for_each(|file| hang(file));
    let commands = Vec::from_iter((0..CROWD).map(|_| site.begin_command(&["backup", "list"])));
    let pids = commands.iter().map(|command| command.pid().as_raw_nonzero().get().unsigned_abs());
    await_rest(&Vec::from_iter(pids));
    site.holding(commands)
}

pub fn passwd_file() -> Site {
    let site = Site::with_node(|options, scratch| {
        options
            .set("identity", "sources", "[\"accounts\", \"passwd-file\"]")
            .set("identity", "passwd_file", &quoted(&scratch.file("users", "# none\n")))
            .set("identity", "timeout", "\"100ms\"")
    });
    hang(&site.scratch.join("users"));
    // Each login that gets its turn before it times out abandons a call.
    for _ in 0..4 {
        let mut clients = Vec::from_iter((0..CROWD).map(|_| Client::connect(site.access().imap)));
        for (number, client) in clients.iter_mut().enumerate() {
            client.send(&format!("a LOGIN user{number}@example.org secret"));
            wait::pass(Duration::from_millis(3));
        }
        for client in &mut clients {
            client.expect("a NO [UNAVAILABLE]");
        }
    }
    site
}

pub fn ldap_server() -> Site {
    let server = HungServer::start();
    let site = Site::start_each(
        |options, _| {
            options
                .set("identity", "sources", "[\"accounts\", \"ldap\"]")
                .set("identity", "timeout", "\"1m\"")
                .set("ldap", "urls", &format!("[{}]", server.url("ldap")))
                .set("ldap", "start_tls", "false")
                .set("ldap", "base", "\"dc=example,dc=org\"")
        },
        |options, _| options.set("limits", "storage_requests_max", REQUESTS_MAX),
    );
    let logins = begin_logins(&site, |user| format!("LOGIN {user} secret"));
    server.await_stalled(8);
    site.holding((server, logins))
}

pub fn token_issuer() -> Site {
    let issuer = HungServer::start();
    let site = Site::start(|options, _| {
        options
            .set("oauth", "issuer", &issuer.url("http"))
            .set("oauth", "keys_url", &issuer.url("http"))
            .set("oauth", "audiences", "[\"mail\"]")
            .set("oauth", "timeout", "\"1m\"")
            .set("limits", "storage_requests_max", REQUESTS_MAX)
    });
    let claims = format!("{{\"iss\":{}}}", issuer.url("http"));
    let token =
        [r#"{"alg":"ES256","kid":"new"}"#, &claims, "signature"].map(|part| URL_SAFE_NO_PAD.encode(part));
    let logins = begin_logins(&site, |user| {
        let response = format!("user={user}\x01auth=Bearer {}\x01\x01", token.join("."));
        format!("AUTHENTICATE XOAUTH2 {}", STANDARD.encode(response))
    });
    issuer.await_stalled(1);
    site.holding((issuer, logins))
}

/// Starts logins, and waits until the excess is refused.
fn begin_logins(site: &Site, command: impl Fn(&str) -> String) -> Vec<Client> {
    let mut clients = Vec::from_iter((0..LOGINS).map(|_| Client::connect(site.access().imap)));
    for (number, client) in clients.iter_mut().enumerate() {
        client.send(&format!("a {}", command(&format!("user{number}@example.org"))));
    }
    let refused = wait::until("a refusal", || clients.iter().position(Client::has_response));
    clients[refused].expect_refused_login();
    clients
}

pub fn smarthost() -> Site {
    let smarthost = HungServer::start();
    let site = Site::with_node(|options, scratch| {
        // The bystander's mail is redirected too.
        let script = "require \"copy\"; redirect :copy \"deputy@example.net\";";
        fs::write(scratch.folder("sieve/before").join("copy.sieve"), script).expect("written");
        options
            .set("sieve", "scripts_dir", &quoted(&scratch.join("sieve")))
            .set("submission", "smarthost", &format!("\"{}\"", smarthost.address))
            .set("submission", "tls", "\"none\"")
    });
    deliver_to_each(&site, &site.add_accounts(8));
    smarthost.await_stalled(4);
    site.holding(smarthost)
}

pub fn rspamd() -> Site {
    let rspamd = HungServer::start();
    let site = Site::with_node(|options, _| {
        options.set("rspamd", "url", &rspamd.url("http")).set("rspamd", "timeout", "\"5m\"")
    });
    let mut client = Imap::login(site.access());
    client.append_to_inbox(&mail::message("Cheap watches", "text"));
    client.ok("SELECT INBOX");
    for _ in 0..CROWD {
        client.ok("COPY 1 Junk");
    }
    rspamd.await_stalled(1);
    site.holding(rspamd)
}

pub fn passthrough_backend() -> Site {
    let (imap, lmtp) = (HungServer::start(), HungServer::after(accept_until_data));
    let site = Site::start(|options, _| {
        options
            .set("passthrough", "servers", "[\"127.0.0.1\"]")
            .set("passthrough", "default_backends", "[\"old.example=127.0.0.1\"]")
            .set("passthrough", "imap_port", &imap.address.port().to_string())
            .set("passthrough", "mail_port", &lmtp.address.port().to_string())
            .set("passthrough", "mail_tls", "\"none\"")
            .set("limits", "append_bytes_max", "\"512KiB\"")
            .set("lmtp", "message_bytes_max", "\"512KiB\"")
            .set("limits", "spool_bytes_max", "\"4MiB\"")
            .set("limits", "spool_bytes_per_account_max", "\"1MiB\"")
            .set("limits", "spool_bytes_for_lmtp_max", "\"2MiB\"")
    });
    let mut clients = Vec::new();
    for number in 0..CROWD {
        let mut client = Client::connect(site.access().imap);
        client.send(&format!("a LOGIN user{number}@old.example secret"));
        clients.push(client);
    }
    imap.await_stalled(CROWD);
    // Until the spool has no room for another.
    let message = [mail::large_message("Relayed", 150_000), b".\r\n".to_vec()].concat();
    for relayed in 0..CROWD {
        let mut client = Client::lmtp(site.access().lmtp, "user@old.example");
        client.write(&message);
        wait::until("the backend or a refusal", || {
            (lmtp.stalled() > relayed || client.has_response()).then_some(())
        });
        if client.has_response() {
            client.expect("452");
            break;
        }
        clients.push(client);
    }
    site.holding((imap, lmtp, clients))
}

/// An LMTP server whose storage hangs.
fn accept_until_data(mut stream: &TcpStream) -> io::Result<()> {
    stream.write_all(b"220 old\r\n")?;
    for line in BufReader::new(stream).lines() {
        if line? == "DATA" {
            return Ok(());
        }
        stream.write_all(b"250 2.0.0 OK\r\n")?;
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}

pub fn webhook_receiver() -> Site {
    let receiver = HungServer::start();
    let site = Site::with_node(|options, scratch| {
        options.set("webhook", "url", &receiver.url("http")).set(
            "webhook",
            "secret_file",
            &quoted(&scratch.file("secret", SECRET)),
        )
    });
    deliver_to_each(&site, &site.add_accounts(24));
    receiver.await_stalled(16);
    site.holding(receiver)
}

pub fn collector() -> Site {
    let collector = HungServer::start();
    let site = Site::start(|options, _| {
        options
            .set("telemetry", "otlp_endpoint", &collector.url("http"))
            .set("telemetry", "export_timeout", "\"5m\"")
            .set("telemetry", "metrics_interval", "\"100ms\"")
            .set("telemetry", "trace_ratio", "1.0")
            .set("telemetry", "trace_queue_max", "16")
    });
    run_commands(&site);
    // Metrics and traces of both processes.
    collector.await_stalled(4);
    site.holding(collector)
}

pub fn log_reader() -> Site {
    let mut site = Site::start(|options, _| options);
    let log = site.scratch.file("log", "");
    hang(&log);
    let reader = File::options().read(true).write(true).open(&log).expect("opened");
    fill(&reader);
    // The harness needs the log of the first start.
    for server in site.cluster.nodes.iter_mut().chain(&mut site.cluster.proxies) {
        server.reconfigure(|options| {
            options.set("log", "file", &quoted(&log)).set("log", "level", "\"debug\"")
        });
        server.restart_without_waiting();
    }
    wait::until("the restart", || Imap::try_login(site.access(), &site.access().user).ok());
    run_commands(&site);
    site.holding(reader)
}

/// Otherwise its service manager would not restart it.
#[test]
fn failed_server_exits_while_nobody_reads_its_stderr() {
    let running = Server::start_process(ServerOptions::default());
    let (_reader, writer) = io::pipe().expect("a pipe");
    fill(&writer);
    // The data directory is locked.
    let mut command = Command::new(binary::path());
    command.arg("serve").arg("--config").arg(running.config_path());
    let mut second = command.stderr(writer).spawn().expect("started");
    let status = wait::within(wait::LIMIT, || second.try_wait().expect("its state"));
    drop(second.kill());
    drop(second.wait());
    assert!(status.is_some_and(|status| !status.success()));
}

fn run_commands(site: &Site) {
    let mut client = Imap::login(site.access());
    for _ in 0..CROWD {
        client.ok("SELECT INBOX");
    }
}

fn deliver_to_each(site: &Site, users: &[String]) {
    let replies =
        lmtp::deliver(site.access().lmtp, users, &mail::message("For all", "text")).expect("replies");
    assert!(replies.iter().all(|reply| reply.starts_with("250")), "{replies:?}");
}

/// Replaces a file with a FIFO.
fn hang(file: &Path) {
    let fifo = PathBuf::from(format!("{}.fifo", file.display()));
    mkfifoat(CWD, &fifo, Mode::RUSR | Mode::WUSR).expect("a FIFO");
    fs::rename(fifo, file).expect("renamed");
}

/// Writes to a pipe until it is full.
fn fill(pipe: impl AsFd) {
    fcntl_setfl(&pipe, OFlags::NONBLOCK).expect("set");
    while rustix::io::write(&pipe, &[b'\n'; 4096]).is_ok() {}
    fcntl_setfl(&pipe, OFlags::empty()).expect("set");
}

fn quoted(path: &Path) -> String {
    format!("{path:?}")
}
