//! A minimal JMAP client, for plain HTTP on one connection.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use crate::server::PASSWORD;
use crate::wait;

/// A connection of one user.
pub struct Jmap {
    stream: BufReader<TcpStream>,
    credentials: String,
    /// The ID of the user's account.
    pub account: String,
    /// The IDs of all accounts of the session.
    pub accounts: Vec<String>,
}

impl Jmap {
    /// Connects, and reads the session.
    ///
    /// # Errors
    /// If there is none.
    pub fn connect(address: SocketAddr, user: &str) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, wait::LIMIT)?;
        stream.set_read_timeout(Some(wait::LIMIT))?;
        stream.set_nodelay(true)?;
        let mut client = Self {
            stream: BufReader::new(stream),
            credentials: BASE64_STANDARD.encode(format!("{user}:{PASSWORD}")),
            account: String::new(),
            accounts: Vec::new(),
        };
        let session = client.request("GET /.well-known/jmap", "")?;
        let account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"].as_str();
        client.account = account.ok_or_else(|| io::Error::other(session.to_string()))?.to_owned();
        let accounts = session["accounts"].as_object().into_iter().flatten();
        client.accounts = accounts.map(|(id, _)| id.clone()).collect();
        Ok(client)
    }

    /// Returns the head of a request such as `GET /path`.
    #[must_use]
    pub fn head(&self, target: &str, body_bytes: usize) -> String {
        let fields = format!(
            "Host: localhost\r\nAuthorization: Basic {}\r\nContent-Type: application/json",
            self.credentials
        );
        format!("{target} HTTP/1.1\r\n{fields}\r\nContent-Length: {body_bytes}\r\n\r\n")
    }

    /// Makes calls, whose IDs are their positions, and returns the arguments of the last response.
    ///
    /// # Errors
    /// If that is an error.
    pub fn calls(&mut self, calls: Vec<(&str, Value)>) -> io::Result<Value> {
        let calls = calls.into_iter().enumerate().map(|(number, (name, mut arguments))| {
            arguments["accountId"] = self.account.as_str().into();
            json!([name, arguments, number.to_string()])
        });
        let request = json!({ "using": ["urn:ietf:params:jmap:mail"], "methodCalls": Vec::from_iter(calls) });
        let response = self.request("POST /jmap/api", &request.to_string())?;
        let last = response["methodResponses"].as_array().and_then(|all| all.last());
        last.filter(|last| last[0] != "error")
            .map(|last| last[1].clone())
            .ok_or_else(|| io::Error::other(response.to_string()))
    }

    /// Makes one call.
    ///
    /// # Errors
    /// If its response is an error.
    pub fn call(&mut self, name: &str, arguments: Value) -> io::Result<Value> {
        self.calls(vec![(name, arguments)])
    }

    /// Uploads a text, and returns the ID of its blob.
    ///
    /// # Errors
    /// If it is refused.
    pub fn upload(&mut self, content: &str) -> io::Result<Value> {
        let response = self.request(&format!("POST /jmap/upload/{}", self.account), content)?;
        response.get("blobId").cloned().ok_or_else(|| io::Error::other(response.to_string()))
    }

    /// Returns the ID of the mailbox with a role.
    ///
    /// # Errors
    /// If there is none.
    pub fn mailbox(&mut self, role: &str) -> io::Result<String> {
        let found = self.call("Mailbox/query", json!({ "filter": { "role": role } }))?;
        let id = found["ids"][0].as_str().map(str::to_owned);
        id.ok_or_else(|| io::Error::other(found.to_string()))
    }

    /// Turns the connection into an event source, and returns its lines.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn into_events(mut self) -> io::Result<impl Iterator<Item = String>> {
        let head = self.head("GET /jmap/events?types=*&closeafter=no&ping=0", 0);
        self.stream.get_mut().write_all(head.as_bytes())?;
        Ok(self.stream.lines().map_while(Result::ok))
    }

    fn request(&mut self, target: &str, body: &str) -> io::Result<Value> {
        let request = self.head(target, body.len()) + body;
        self.stream.get_mut().write_all(request.as_bytes())?;
        let mut length = 0;
        for line in self.stream.by_ref().lines() {
            match line?.split_once(": ") {
                Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                    length = value.parse().map_err(io::Error::other)?
                }
                None if length > 0 => break,
                _ => {}
            }
        }
        Ok(serde_json::from_reader(self.stream.by_ref().take(length))?)
    }
}
