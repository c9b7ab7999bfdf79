//! Clients that close their connection while it waits in the kernel's backlog.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};

use cluster_tests::certificates::Certificates;
use cluster_tests::{Server, wait};
use rustix::process::Signal;
use rustls::ClientConnection;

fn send(address: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(wait::LIMIT)).expect("a timeout");
    stream.write_all(bytes).expect("sent");
    stream
}

fn is_stopped(server: &Server) -> bool {
    let tasks = std::fs::read_dir(format!("/proc/{}/task", server.pid())).expect("a running server");
    let mut states = tasks.filter_map(|task| std::fs::read_to_string(task.ok()?.path().join("status")).ok());
    states.all(|status| status.contains("State:\tT"))
}

#[test]
fn client_that_has_gone_gets_no_handshake() {
    let mut server = Server::start();
    let access = server.access().clone();
    let mut hello = Vec::new();
    let client = ClientConnection::new(access.certificates.client(), Certificates::server_name());
    client.expect("a client").write_tls(&mut hello).expect("a ClientHello");

    server.signal(Signal::STOP);
    wait::until("a stopped server", || is_stopped(&server).then_some(()));
    let mut waiting = send(access.imaps, &hello);
    let mut gone = send(access.imaps, &hello);
    let mut piped = send(access.imap, b"a LOGOUT\r\n");
    for stream in [&gone, &piped] {
        stream.shutdown(Shutdown::Write).expect("a FIN");
    }
    server.signal(Signal::CONT);

    waiting.read_exact(&mut [0]).expect("a ServerHello");
    // A socket that is closed with unread input resets the connection.
    let answer = gone.read(&mut [0]).map_err(|error| error.kind());
    assert_eq!(answer, Err(std::io::ErrorKind::ConnectionReset));
    let mut responses = String::new();
    piped.read_to_string(&mut responses).expect("responses");
    assert!(responses.contains("\r\na OK"), "{responses}");
}
