//! JMAP's transport, with a new connection to the next proxy for each request.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::timeout;

use crate::proxies::Proxies;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(330);
const CAPABILITIES: [&str; 6] = ["core", "mail", "submission", "vacationresponse", "quota", "sieve"];

/// A whole response.
#[derive(Debug)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The status line and the fields.
    pub head: String,
    /// The content.
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// Returns the content as JSON, or null.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

/// A user's client.
#[derive(Clone)]
pub struct JmapClient {
    proxies: Proxies,
    names: Vec<String>,
    authorization: String,
    account: Option<String>,
}

impl JmapClient {
    /// Returns a client that uses these proxies in turn.
    #[must_use]
    pub fn new((proxies, names): (&Proxies, &[String]), user: &str, password: &str) -> Self {
        Self {
            proxies: proxies.clone(),
            names: names.to_vec(),
            authorization: format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}"))),
            account: None,
        }
    }

    /// Sends a request such as `GET /path`, and returns its connection. With HTTP/1.0, the response is not chunked.
    pub async fn open(&mut self, target: &str, body: &[u8]) -> Option<DuplexStream> {
        self.names.rotate_left(1);
        let mut stream = self.proxies.connect_jmap(self.names.first()?)?;
        let head = format!(
            "{target} HTTP/1.0\r\nHost: mail.example.org\r\nAuthorization: {}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            self.authorization,
            body.len()
        );
        // A refusal may come before the whole request.
        drop(stream.write_all(&[head.as_bytes(), body].concat()).await);
        Some(stream)
    }

    /// Returns the response to a request; `None` if there is none.
    pub async fn request(&mut self, target: &str, body: &[u8]) -> Option<HttpResponse> {
        let (mut stream, mut all) = (self.open(target, body).await?, Vec::new());
        timeout(RESPONSE_TIMEOUT, stream.read_to_end(&mut all)).await.ok()?.ok()?;
        let end = all.windows(4).position(|window| window == b"\r\n\r\n")?;
        let (body, head) = (all.split_off(end + 4), String::from_utf8(all).ok()?);
        let status = head.split(' ').nth(1)?.parse().ok()?;
        Some(HttpResponse { status, head, body })
    }

    /// Returns the ID of the user's account.
    pub async fn account(&mut self) -> Option<String> {
        if self.account.is_none() {
            let session = self.request("GET /.well-known/jmap", b"").await?.json();
            self.account =
                session["primaryAccounts"]["urn:ietf:params:jmap:mail"].as_str().map(str::to_owned);
        }
        self.account.clone()
    }

    /// Makes calls, whose IDs are their positions, and returns the arguments of the responses. An error has a `type`.
    pub async fn calls(&mut self, calls: Vec<(&str, Value)>) -> Option<Vec<Value>> {
        let account = self.account().await?;
        let calls = calls.into_iter().enumerate().map(|(number, (name, mut arguments))| {
            if arguments.get("accountId").is_none() {
                arguments["accountId"] = account.as_str().into();
            }
            json!([name, arguments, number.to_string()])
        });
        let using = CAPABILITIES.map(|name| format!("urn:ietf:params:jmap:{name}"));
        let request = json!({ "using": using, "methodCalls": Vec::from_iter(calls) }).to_string();
        let response = self.request("POST /jmap/api", request.as_bytes()).await?.json();
        Some(response["methodResponses"].as_array()?.iter().map(|response| response[1].clone()).collect())
    }

    /// Makes one call.
    pub async fn call(&mut self, name: &str, arguments: Value) -> Option<Value> {
        self.calls(vec![(name, arguments)]).await?.into_iter().next()
    }
}
