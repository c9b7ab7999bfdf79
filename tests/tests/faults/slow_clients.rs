//! Clients that pipeline a download, a deletion and the end of their session, and then read slowly.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cluster_tests::server::PASSWORD;
use cluster_tests::services::Services;
use cluster_tests::{Imap, Server, ServerOptions, mail, managesieve, wait};

/// More than a client's socket takes unread, and less than both sockets do.
const BYTES: usize = 250_000;
/// Longer than a server waits for a connection to close.
const PAUSE: Duration = Duration::from_secs(6);

fn send(address: SocketAddr, commands: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(wait::LIMIT)).expect("a timeout");
    stream.write_all(commands.as_bytes()).expect("sent");
    stream
}

fn read_all(mut stream: TcpStream) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("responses");
    text
}

#[test]
fn no_protocol_deletes_or_closes_before_a_slow_client_has_its_download() {
    let services = Services::choose();
    let options = ServerOptions::default().set("imap", "plaintext_on_loopback", "true");
    let server = Server::start_with(services.enable(options));
    let access = server.access();
    let users = ["imap", "pop3", "gone", "sieve"].map(|name| format!("{name}@example.org"));
    for user in &users {
        server.add_account(user, PASSWORD, &[]);
        Imap::login_as(access, user).append_to_inbox(&mail::incompressible_message("Large", BYTES));
    }
    let [imap, pop3, gone, sieve] = &users;
    let script = format!("# {}\r\n", "x".repeat(76)).repeat(BYTES / 80 / 5) + "keep;";
    managesieve::activate(services.managesieve, sieve, &script).expect("a script");

    let retrieve = |user| {
        send(services.pop3, &format!("USER {user}\r\nPASS {PASSWORD}\r\nRETR 1\r\nDELE 1\r\nQUIT\r\n"))
    };
    let login = STANDARD.encode(format!("\0{sieve}\0{PASSWORD}"));
    let manage = |commands: &str| {
        send(services.managesieve, &format!("AUTHENTICATE \"PLAIN\" \"{login}\"\r\n{commands}LOGOUT\r\n"))
    };
    let fetch =
        "b SELECT INBOX\r\nc FETCH 1 BODY[]\r\nd STORE 1 +FLAGS (\\Deleted)\r\ne EXPUNGE\r\nf LOGOUT\r\n";
    let clients = [
        (send(access.imap, &format!("a LOGIN {imap} \"{PASSWORD}\"\r\n{fetch}")), "f OK"),
        (retrieve(pop3), "+OK"),
        (manage(&("GETSCRIPT \"mine\"\r\n".repeat(5) + "SETACTIVE \"\"\r\nDELETESCRIPT \"mine\"\r\n")), "OK"),
    ];
    let vanishing = retrieve(gone);
    let stored = || {
        let [imap, pop3, gone] = [imap, pop3, gone].map(|user| Imap::login_as(access, user).count("INBOX"));
        (imap, pop3, gone, read_all(manage("LISTSCRIPTS\r\n")).contains("\"mine\""))
    };
    std::thread::sleep(PAUSE);
    assert_eq!(stored(), (1, 1, 1, true));

    drop(vanishing);
    for (client, goodbye) in clients {
        let text = read_all(client);
        let last = text.lines().last().unwrap_or_default();
        assert!(text.len() > BYTES && last.starts_with(goodbye), "{} bytes, then {last}", text.len());
    }
    assert_eq!(stored(), (0, 0, 1, false));
}
