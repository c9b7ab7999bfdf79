//! A local OAuth issuer: it publishes a key, signs tokens with it, and introspects opaque tokens.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::UNIX_EPOCH;

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use rcgen::KeyPair;
use serde_json::{Value, json};
use tls::Clock;

/// An opaque token, which needs introspection.
pub const OPAQUE_TOKEN: &str = "2YotnFZFEjr1zCsicMWpAA";

/// A running issuer.
pub struct Issuer {
    address: SocketAddr,
    key: EncodingKey,
}

impl Issuer {
    /// Starts an issuer that attributes the opaque token to `user`.
    pub fn start(user: &str) -> Self {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let key = EncodingKey::from_ec_der(&pair.serialize_der());
        let jwk = Jwk::from_encoding_key(&key, Algorithm::ES256).expect("its public key");
        let keys = json!({ "keys": [jwk] });
        let known = json!({"active": true, "email": user, "aud": "mail"});
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address");
        // The thread ends with the test process.
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                serve(stream, &keys, &known);
            }
        });
        Self { address, key }
    }

    /// Returns the URL of `path`; for an empty path, the issuer identifier.
    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Returns a signed token for a user and audience that expires in `seconds`.
    pub fn token(&self, user: &str, audience: &str, seconds: i64) -> String {
        let now = Clock::system().now().duration_since(UNIX_EPOCH).expect("a clock");
        let now = i64::try_from(now.as_secs()).expect("a time");
        let claims = json!({"iss": self.url(""), "aud": audience, "email": user, "exp": now + seconds});
        encode(&Header::new(Algorithm::ES256), &claims, &self.key).expect("a token")
    }
}

/// Reads an HTTP request, and returns its request line and body.
pub fn read_request(stream: &TcpStream) -> (String, Vec<u8>) {
    let mut lines = BufReader::new(stream);
    let (mut first, mut length) = (String::new(), 0);
    loop {
        let mut line = String::new();
        if lines.read_line(&mut line).unwrap_or(0) <= 2 {
            break;
        }
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap_or(0);
        }
        if first.is_empty() {
            first = line;
        }
    }
    let mut body = vec![0; length];
    let _ = lines.read_exact(&mut body);
    (first, body)
}

/// Serves one request, ignoring I/O errors.
fn serve(mut stream: TcpStream, keys: &Value, known: &Value) {
    let (first, form) = read_request(&stream);
    let is_known = String::from_utf8_lossy(&form).contains(&format!("token={OPAQUE_TOKEN}&"));
    let response = match first.split(' ').nth(1) {
        Some("/keys") => keys.to_string(),
        Some("/introspect") if is_known => known.to_string(),
        Some("/introspect") => json!({"active": false}).to_string(),
        _ => String::new(),
    };
    let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", response.len());
    let _ = stream.write_all((head + &response).as_bytes());
}
