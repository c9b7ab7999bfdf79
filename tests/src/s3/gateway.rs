//! A mock on loopback that makes the S3 server of the tests as strict as real services, and issues credentials.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use super::S3;

const EXPIRATION: &str = "2999-01-01T00:00:00Z";

/// Forwards requests to an S3 server. Like a bucket with Object Lock it requires `Content-MD5` on uploads; like some
/// services it implements neither `x-amz-checksum-*` nor bulk delete.
///
/// It also acts as STS (`/sts`), the Pod Identity agent (`/agent`) and the instance metadata service, for the token
/// [`TOKEN`](Self::TOKEN). The access key ID that each one issues is `STS`, `AGENT` or `IMDS`.
#[derive(Debug)]
pub struct Gateway {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    requests: Vec<String>,
    denied: Option<&'static str>,
    stalled: Option<&'static str>,
    is_stopped: bool,
}

impl Gateway {
    /// The only token for which credentials are issued.
    pub const TOKEN: &str = "projected-token";

    /// Starts a gateway in front of a server.
    ///
    /// # Panics
    /// When it cannot listen.
    #[must_use]
    pub fn start(s3: &S3) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (address, upstream) = (listener.local_addr().expect("an address"), s3.address);
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if lock(&shared).is_stopped {
                    return;
                }
                let state = Arc::clone(&shared);
                thread::spawn(move || serve(&client, upstream, &state));
            }
        });
        Self { address, state }
    }

    /// Returns its URL.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the request line and headers of each request since the last call.
    #[must_use]
    pub fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.state).requests)
    }

    /// Answers requests that start with this text with `AccessDenied`.
    pub fn deny(&self, start: Option<&'static str>) {
        lock(&self.state).denied = start;
    }

    /// Never answers the next request that contains this text.
    pub fn stall_once(&self, text: &'static str) {
        lock(&self.state).stalled = Some(text);
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        lock(&self.state).is_stopped = true;
        // Wakes the listener.
        drop(TcpStream::connect(self.address));
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("invariant: no holder panics")
}

/// Serves one request.
fn serve(mut client: &TcpStream, upstream: SocketAddr, state: &Mutex<State>) -> io::Result<()> {
    let (mut reader, mut head) = (BufReader::new(client), String::new());
    while reader.read_line(&mut head)? > 2 {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    let (is_denied, is_stalled) = {
        let mut state = lock(state);
        state.requests.push(head.clone());
        let is_denied = state.denied.is_some_and(|start| head.starts_with(start));
        (is_denied, state.stalled.take_if(|text| head.contains(*text)).is_some())
    };
    if is_stalled {
        return io::copy(&mut reader, &mut io::sink()).map(drop);
    }
    let own = is_denied.then(|| error(403, "AccessDenied")).or_else(|| answer(&head));
    if let Some((status, text)) = own {
        let length = text.len();
        return write!(
            client,
            "HTTP/1.1 {status} Mock\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{text}"
        );
    }
    let mut server = TcpStream::connect(upstream)?;
    write!(server, "{}\r\nconnection: close\r\n\r\n", head.trim_end())?;
    server.write_all(&body)?;
    io::copy(&mut server, &mut client).map(drop)
}

/// Returns the status and body for a request that is not forwarded.
fn answer(head: &str) -> Option<(u16, String)> {
    let json = |id: &str| {
        let key = serde_json::json!({
            "AccessKeyId": id, "SecretAccessKey": "secret", "Token": "session", "Expiration": EXPIRATION,
        });
        (200, key.to_string())
    };
    let mut words = head.split([' ', '?']);
    let has_token = head.contains(Gateway::TOKEN);
    Some(match (words.next()?, words.next()?) {
        ("POST", "/sts") if has_token => (
            200,
            format!(
                "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
                 <AccessKeyId>STS</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>\
                 <SessionToken>session</SessionToken><Expiration>{EXPIRATION}</Expiration>\
                 </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
            ),
        ),
        ("GET", "/agent") if has_token => json("AGENT"),
        ("PUT", "/latest/api/token") => (200, Gateway::TOKEN.to_owned()),
        ("GET", "/latest/meta-data/iam/security-credentials/") if has_token => (200, "role".to_owned()),
        ("GET", "/latest/meta-data/iam/security-credentials/role") if has_token => json("IMDS"),
        (_, "/sts" | "/agent") => error(400, "InvalidIdentityToken"),
        ("PUT", _) if !head.contains("\ncontent-md5: ") => error(400, "InvalidRequest"),
        ("PUT", _) if head.contains("\nx-amz-checksum-") => error(400, "InvalidArgument"),
        ("POST", _) => error(501, "NotImplemented"),
        _ => return None,
    })
}

fn error(status: u16, code: &str) -> (u16, String) {
    (status, format!("<Error><Code>{code}</Code><Message>Refused by the mock.</Message></Error>"))
}
