//! POP3 failover in the middle of a large RETR, followed by the QUIT that deletes the message.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use cluster_tests::cluster::{Cluster, Plan, timed};
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::server::Access;
use cluster_tests::{Imap, mail, wait};

use super::{Failover, SHUTDOWNS};

const MESSAGE_BYTES: usize = 20 << 20;
const READ_BEFORE: usize = 1 << 20;

/// A plaintext session, which the server may allow on loopback.
struct Pop3(BufReader<TcpStream>);

impl Pop3 {
    fn log_in(address: SocketAddr, access: &Access) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(wait::LIMIT))?;
        let mut client = Self(BufReader::new(stream));
        client.accepted()?;
        client.command(&format!("USER {}", access.user))?;
        client.command(&format!("PASS {}", access.password))?;
        Ok(client)
    }

    /// Sends a command, which must be accepted.
    fn command(&mut self, command: &str) -> io::Result<()> {
        self.0.get_mut().write_all(format!("{command}\r\n").as_bytes())?;
        self.accepted()
    }

    fn accepted(&mut self) -> io::Result<()> {
        let mut response = String::new();
        self.0.read_line(&mut response)?;
        if response.starts_with("+OK") { Ok(()) } else { Err(io::Error::other(response)) }
    }

    /// Reads the rest of a message that needs no dot-unstuffing.
    fn rest(&mut self, message: &mut Vec<u8>) -> io::Result<()> {
        loop {
            let before = message.len();
            self.0.read_until(b'\n', message)?;
            if matches!(message.get(before..), Some(b".\r\n" | b"")) {
                message.truncate(before);
                return Ok(());
            }
        }
    }
}

#[test]
fn retr_resumes_and_message_is_deleted_once() {
    let address = free_address();
    let mut cluster = Cluster::build(Plan::default(), |party, options| {
        let options = options.set("storage", "groups", "1");
        match party {
            Party::Proxy(_) => options.set("listen", "pop3", &format!("[\"{address}\"]")).set(
                "imap",
                "plaintext_on_loopback",
                "true",
            ),
            Party::Node(_) | Party::Clients => options,
        }
    });
    let message = mail::incompressible_message("Large", MESSAGE_BYTES);
    for shutdown in SHUTDOWNS {
        Imap::login(cluster.access()).append_to_inbox(&message);
        let mut client = Pop3::log_in(address, cluster.access()).expect("a session");
        let failover = Failover::prepare(&mut cluster, shutdown);
        client.command("RETR 1").expect("a message");
        let mut taken = vec![0; READ_BEFORE];
        client.0.read_exact(&mut taken).expect("its beginning");
        failover.begin(&mut cluster);
        let (read, took) = timed(|| client.rest(&mut taken));
        read.expect("the session survives");
        assert!(taken == message, "the message differs from what was stored");
        failover.log_duration("RETR of 20 MiB", took);
        client.command("DELE 1").expect("marked");
        assert_eq!(Imap::login(cluster.access()).count("INBOX"), 1, "before QUIT");
        client.command("QUIT").expect("removed");
        assert_eq!(Imap::login(cluster.access()).count("INBOX"), 0);
        failover.recover(&mut cluster);
    }
}
