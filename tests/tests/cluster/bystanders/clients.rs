//! Clients that stop reading or writing in the middle of a transfer.

use std::io::{self, Read};
use std::net::{SocketAddr, TcpStream};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use cluster_tests::http::HttpMessage;
use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::server::PASSWORD;
use cluster_tests::stream::Stream;
use cluster_tests::{Imap, mail, wait};
use rustix::process::Signal;
use serde_json::json;

use super::peer::{Client, HungServer, connect_narrowly};
use super::site::{CROWD, Site};

/// Three times as many streams as fill the window of a connection between processes.
const READERS: usize = 24;
/// More than the buffers between a node and one client hold.
const LARGE_BYTES: usize = 6_000_000;

pub fn downloads() -> Site {
    let site = Site::start(|options, _| options);
    Imap::login(site.access()).append_to_inbox(&incompressible("Large", LARGE_BYTES));
    stall_readers(site, "FETCH 1 BODY.PEEK[]")
}

pub fn listings() -> Site {
    let site = Site::start(|options, _| options);
    let text = String::from_utf8(mail::incompressible_message("", 30_000)).expect("ASCII");
    let (_, lines) = text.split_once("\r\n\r\n").expect("a body");
    let subject = lines.trim_end().replace("\r\n", "\r\n ");
    let mut client = Imap::login(site.access());
    client.append_to_inbox(format!("Subject: {subject}\r\n\r\ntext\r\n").as_bytes());
    multiply(&mut client, 9);
    stall_readers(site, "FETCH 1:* (ENVELOPE)")
}

fn stall_readers(site: Site, command: &str) -> Site {
    let mut readers = sessions(&site, READERS);
    for reader in &mut readers {
        reader.send(&format!("a {command}"));
    }
    site.holding(readers)
}

pub fn pop3_downloads() -> Site {
    let pop3 = free_address();
    let site = Site::start_each(
        |options, _| options,
        |options, _| options.set("listen", "pop3", &format!("[\"{pop3}\"]")),
    );
    Imap::login(site.access()).append_to_inbox(&incompressible("Large", LARGE_BYTES));
    let mut readers = Vec::from_iter((0..READERS).map(|_| Client::connect(pop3)));
    for reader in &mut readers {
        reader.ask(&format!("USER {}", site.access().user), "+OK");
        reader.ask(&format!("PASS {PASSWORD}"), "+OK");
    }
    for reader in &mut readers {
        reader.send("RETR 1");
    }
    site.holding(readers)
}

/// Downloads that nobody reads, and uploads and requests that never end.
pub fn jmap_transfers() -> Site {
    let jmap = free_address();
    let site = Site::start_each(
        |options, _| options,
        |options, _| options.set("jmap", "http", &format!("[\"{jmap}\"]")),
    );
    Imap::login(site.access()).append_to_inbox(&incompressible("Large", LARGE_BYTES));
    let mut user = Jmap::connect(jmap, &site.access().user).expect("a session");
    let email = user.call("Email/get", json!({ "properties": ["blobId"] })).expect("a response");
    let blob = email["list"][0]["blobId"].as_str().expect("an ID");
    let heads = [
        user.head(&format!("GET /jmap/download/{}/{blob}/large", user.account), 0),
        user.head(&format!("POST /jmap/upload/{}", user.account), LARGE_BYTES) + &"x".repeat(60_000),
        user.head("POST /jmap/api", LARGE_BYTES) + &" ".repeat(60_000),
    ];
    let stalled = Vec::from_iter(heads.iter().cycle().take(3 * READERS).map(|head| {
        let mut stream = connect_narrowly(jmap).expect("a connection");
        io::Write::write_all(&mut stream, head.as_bytes()).expect("sent");
        stream
    }));
    let mut other = Jmap::connect(jmap, &site.access().other_user).expect("a session");
    assert_eq!(other.call("Email/query", json!({})).expect("a response")["ids"], json!([]));
    site.holding(stalled)
}

/// As many downloads of all mail as a node allows, which nobody reads.
pub fn archives() -> Site {
    const DOWNLOADS_MAX: usize = 8;
    let api = free_address();
    let site = Site::with_node(|options, _| options.set("listen", "api", &format!("[\"{api}\"]")));
    let post = |path: &str, header: &str, body: &str| {
        let stream = Stream::Plain(connect_narrowly(api).expect("a connection"));
        let mut stream = stream.secure(&site.node().certificates().client()).expect("a handshake");
        let length = body.len();
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: localhost\r\n{header}\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        io::Write::write_all(&mut stream, request.as_bytes()).expect("sent");
        let mut stream = io::BufReader::new(stream);
        (HttpMessage::read(&mut stream).expect("a response"), stream)
    };
    let ask = |user: &str| {
        let basic = BASE64_STANDARD.encode(format!("{user}:{PASSWORD}"));
        let (response, _) = post("/v1/me/archive/token", &format!("Authorization: Basic {basic}"), "");
        serde_json::from_str::<serde_json::Value>(&response.body).expect("JSON")
    };
    let message = incompressible("Large", 500_000);
    let stalled = Vec::from_iter(site.add_accounts(DOWNLOADS_MAX).iter().map(|user| {
        let mut client = Imap::login_as(site.access(), user);
        client.append_to_inbox(&message);
        multiply(&mut client, 5);
        let form = format!("token={}", ask(user)["token"].as_str().expect("a token"));
        let (response, stream) =
            post("/v1/me/archive", "Content-Type: application/x-www-form-urlencoded", &form);
        assert!(response.start.contains("200"), "{response:?}");
        stream
    }));
    // A ninth is told so at once, and leaves no notice.
    assert_eq!(ask(&site.access().other_user)["reason"], "too_many_downloads");
    site.holding(stalled)
}

pub fn appends() -> Site {
    let site = Site::start(|options, _| options);
    let (mut writers, start) = (sessions(&site, CROWD), incompressible("Unfinished", 400_000));
    for writer in &mut writers {
        writer.ask(&format!("a APPEND INBOX {{{LARGE_BYTES}}}"), "+");
        writer.write(&start);
    }
    site.holding(writers)
}

pub fn deliveries() -> Site {
    let site = Site::start(|options, _| options);
    let (access, start) = (site.access(), incompressible("Unfinished", 400_000));
    // Both groups, and the bystander's own account.
    let recipients = [&access.user, &access.other_user].into_iter().cycle().take(CROWD);
    let mut writers = Vec::from_iter(recipients.map(|recipient| Client::lmtp(access.lmtp, recipient)));
    for writer in &mut writers {
        writer.write(&start);
    }
    site.holding(writers)
}

/// Clients in IDLE or with NOTIFY do not read, while each change of their mailbox is 300 kB of flags.
pub fn notified_clients() -> Site {
    let site = Site::start(|options, _| options);
    let keywords = Vec::from_iter((0..90).map(|number| format!("k{number:0>97}"))).join(" ");
    let mut client = Imap::login(site.access());
    client.append("INBOX", &keywords, &mail::message("Flagged", "text")).expect("a response");
    multiply(&mut client, 5);
    let mut readers = sessions(&site, READERS);
    for (number, reader) in readers.iter_mut().enumerate() {
        match number % 2 {
            0 => reader.ask("a IDLE", "+"),
            _ => reader.ask("a NOTIFY SET (SELECTED (MessageNew MessageExpunge FlagChange))", "a OK"),
        }
    }
    for sign in ['+', '-'].into_iter().cycle().take(CROWD) {
        client.ok(format!("STORE 1:* {sign}FLAGS.SILENT (\\Seen)"));
    }
    site.holding(readers)
}

/// Commands that walk all accounts are stopped once they have begun.
pub fn removals() -> Site {
    let site = Site::start(|options, _| options);
    let mut client = Imap::login(site.access());
    client.append_to_inbox(&mail::message("Verify", "text"));
    multiply(&mut client, 12);
    let commands = Vec::from_iter((0..8).map(|number| {
        let id = format!("ticket-{number}");
        let mut command = site.begin_command(&[
            "mail",
            "remove",
            "--all",
            "--subject=Verify",
            "--since=1h",
            "--expect=5000",
            "--id",
            &id,
        ]);
        wait::until("the removal begins", || command.output().contains(&id).then_some(()));
        command.signal(Signal::STOP);
        command
    }));
    site.beside(commands)
}

pub fn export() -> Site {
    stall_migration("export", "--to")
}

pub fn import() -> Site {
    stall_migration("import", "--from")
}

/// Copies several accounts to or from others of the same cluster, over connections that stop in the first message.
fn stall_migration(command: &str, direction: &str) -> Site {
    const ACCOUNTS: usize = 4;
    let site = Site::start(|options, _| options);
    let users = site.add_accounts(2 * ACCOUNTS);
    let (full, empty) = users.split_at(ACCOUNTS);
    let message = incompressible("Large", 500_000);
    for user in full {
        let mut client = Imap::login_as(site.access(), user);
        client.append_to_inbox(&message);
        multiply(&mut client, 5);
    }
    let (imap, is_export) = (site.access().imap, command == "export");
    let remote = HungServer::after(move |stream| relay_a_little(stream, imap, is_export));
    let (url, password) = (format!("imap://{}", remote.address), site.scratch.file("password", PASSWORD));
    let (here, there) = if is_export { (full, empty) } else { (empty, full) };
    let commands = Vec::from_iter(here.iter().zip(there).map(|(here, there)| {
        let password = password.to_string_lossy();
        let access = ["--user", there, "--password-file", &password, "--clear-text"];
        site.begin_command(&[&[command, here, direction, &url, "--state", here], &access[..]].concat())
    }));
    remote.await_stalled(ACCOUNTS);
    site.holding((remote, commands))
}

/// Relays a connection until 400 kB have passed in one direction.
fn relay_a_little(client: &TcpStream, server: SocketAddr, is_upload: bool) -> io::Result<()> {
    const BYTES: u64 = 400_000;
    let server = connect_narrowly(server)?;
    let (from, mut to) = if is_upload { (client, &server) } else { (&server, client) };
    let (mut back_from, mut back_to) = (to.try_clone()?, from.try_clone()?);
    std::thread::spawn(move || io::copy(&mut back_from, &mut back_to));
    match io::copy(&mut from.take(BYTES), &mut to)? {
        BYTES => Ok(()),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

fn sessions(site: &Site, count: usize) -> Vec<Client> {
    Vec::from_iter((0..count).map(|_| Client::imap(site.access().imap, &site.access().user)))
}

/// Doubles the messages in INBOX this many times.
fn multiply(client: &mut Imap, doublings: usize) {
    client.ok("SELECT INBOX");
    for _ in 0..doublings {
        client.ok("COPY 1:* INBOX");
    }
}

/// Chunks are compressed one by one, so repeating a longer text gains nothing, and is faster than generating it.
fn incompressible(subject: &str, bytes: usize) -> Vec<u8> {
    let part = mail::incompressible_message(subject, 100_000);
    part.repeat(bytes.div_ceil(part.len()))
}

/// An MTA delivers to one account over many connections without a pause, until the cluster stops.
pub fn backlog() -> Site {
    let site = Site::start(|options, _| options);
    let (progress, delivered) = std::sync::mpsc::sync_channel(1_000_000);
    for _ in 0..CROWD {
        let mut session = cluster_tests::lmtp::Session::connect(site.access().lmtp).expect("a connection");
        let user = site.access().user.clone();
        let progress = progress.clone();
        std::thread::spawn(move || {
            while session.deliver(&user, &mail::large_message("Backlog", 8 << 10)).is_ok()
                && progress.send(()).is_ok()
            {}
        });
    }
    drop(progress);
    assert_eq!(delivered.iter().take(2 * CROWD).count(), 2 * CROWD);
    site.beside(delivered)
}
