//! The exchanges that the harness's clients lack. Each fails unless the server reports success.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context, ensure};
use cluster_tests::http::HttpMessage;
use cluster_tests::jmap::Jmap;
use cluster_tests::stream::Stream;
use cluster_tests::{Access, Imap, Server};

use crate::site::STEP_TIMEOUT;

/// How much of each IMAP response is kept.
const KEPT_BYTES_MAX: usize = 200;

/// Logs in without TLS.
pub fn login(access: &Access) -> anyhow::Result<Imap> {
    let mut client = Imap::connect_plain(access)?;
    imap(&mut client, &[format!("LOGIN {} \"{}\"", access.user, access.password)])?;
    Ok(client)
}

/// Sends the commands at once. Returns the start of each response, and how many messages were found, sorted or threaded.
pub fn imap(client: &mut Imap, commands: &[String]) -> anyhow::Result<(String, usize)> {
    let lines: Vec<String> =
        commands.iter().enumerate().map(|(number, command)| format!("w{number} {command}\r\n")).collect();
    client.send(lines.concat().as_bytes())?;
    let mut output = String::new();
    let mut hits = 0;
    let mut open = commands.len();
    let mut refusal = String::new();
    while open > 0 {
        let response = client.read_response(STEP_TIMEOUT)?;
        let start = String::from_utf8_lossy(&response[..response.len().min(KEPT_BYTES_MAX)]);
        if ["* SEARCH", "* SORT", "* THREAD"].into_iter().any(|name| start.starts_with(name)) {
            hits += response.split(|byte| !byte.is_ascii_digit()).filter(|number| !number.is_empty()).count();
        }
        output.push_str(&start);
        output.push('\n');
        if start.starts_with('w') {
            open -= 1;
            if start.split(' ').nth(1) != Some("OK") {
                refusal = start.into_owned();
            }
        }
    }
    ensure!(refusal.is_empty(), "{refusal}");
    Ok((output, hits))
}

/// Runs a POP3 session that sends `depth` commands at once, and returns how many messages were listed. They must fit into the
/// socket's buffers.
pub fn pop3(
    address: SocketAddr,
    access: &Access,
    commands: &[String],
    depth: usize,
) -> anyhow::Result<usize> {
    let mut stream = BufReader::new(Stream::connect(address, STEP_TIMEOUT)?);
    read_line(&mut stream)?;
    let login = [format!("USER {}", access.user), format!("PASS {}", access.password)];
    let quit = ["QUIT".to_owned()];
    let mut listed = 0;
    for group in login.chunks(1).chain(commands.chunks(depth)).chain(quit.chunks(1)) {
        stream.get_mut().write_all((group.join("\r\n") + "\r\n").as_bytes())?;
        for command in group {
            let status = read_line(&mut stream)?;
            ensure!(status.starts_with(b"+OK"), "{command}: {}", status.escape_ascii());
            let is_list = command == "UIDL" || command == "LIST";
            if is_list || command.starts_with("TOP") || command.starts_with("RETR") {
                while read_line(&mut stream)? != b".\r\n" {
                    listed += usize::from(is_list);
                }
            }
        }
    }
    Ok(listed)
}

fn read_line(stream: &mut impl BufRead) -> anyhow::Result<Vec<u8>> {
    let mut line = Vec::new();
    ensure!(stream.read_until(b'\n', &mut line)? > 0, "the server closed the connection");
    Ok(line)
}

/// Downloads a JMAP blob on a new connection.
pub fn download(address: SocketAddr, client: &Jmap, blob: &str) -> anyhow::Result<()> {
    let head = client.head(&format!("GET /jmap/download/{}/{blob}", client.account), 0);
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(STEP_TIMEOUT))?;
    stream.write_all(head.replacen("\r\n", "\r\nConnection: close\r\n", 1).as_bytes())?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response)?;
    ensure!(response.starts_with(b"HTTP/1.1 200"), "the download was refused");
    ensure!(response.ends_with(b"\r\n0\r\n\r\n"), "the download is incomplete");
    Ok(())
}

/// Reads a path of the REST API, and with `all_pages` follows `next`. Returns the last page.
pub fn rest(
    node: &Server,
    api: SocketAddr,
    token: &str,
    path: &str,
    all_pages: bool,
) -> anyhow::Result<String> {
    let mut stream =
        BufReader::new(Stream::connect(api, STEP_TIMEOUT)?.secure(&node.certificates().client())?);
    let mut query = String::new();
    loop {
        let request =
            format!("GET /v1/{path}{query} HTTP/1.1\r\nHost: {api}\r\nAuthorization: Bearer {token}\r\n\r\n");
        stream.get_mut().write_all(request.as_bytes())?;
        stream.get_mut().flush()?;
        let response = HttpMessage::read(&mut stream)?;
        ensure!(response.start.contains(" 200"), "{}: {}", response.start, response.body);
        let page: serde_json::Value = serde_json::from_str(&response.body).context("parsing the page")?;
        match page["next"].as_str() {
            Some(next) if all_pages => query = format!("?after={next}"),
            _ => return Ok(response.body),
        }
    }
}
