//! Tests against a minimal mock LDAP server with one user, over a Unix socket.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};

use super::*;
use crate::entry::StoredPassword;
use crate::testing::{entry, imap};

const DN: &str = "uid=jdoe,dc=example,dc=org";

/// The binds with the password `slow`.
static SLOW_BINDS: AtomicUsize = AtomicUsize::new(0);

/// Tags of RFC 4511 §4.
const BIND_REQUEST: u8 = 0x60;
const BIND_RESPONSE: u8 = 0x61;
const SEARCH_REQUEST: u8 = 0x63;
const SEARCH_ENTRY: u8 = 0x64;
const SEARCH_DONE: u8 = 0x65;

/// Encodes a BER element.
fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u16::try_from(content.len()).expect("short").to_be_bytes();
    [&[tag, 0x82][..], &length, content].concat()
}

fn text(text: &str) -> Vec<u8> {
    element(0x04, text.as_bytes())
}

fn outcome(tag: u8, code: u8) -> Vec<u8> {
    element(tag, &[vec![0x0a, 1, code], text(""), text("")].concat())
}

fn user() -> Vec<u8> {
    let attribute = |name: &str, values: &[&str]| {
        let values: Vec<u8> = values.iter().flat_map(|value| text(value)).collect();
        element(0x30, &[text(name), element(0x31, &values)].concat())
    };
    let attributes = [
        attribute("Mail", &["john.doe@example.org", "jd@example.org"]),
        attribute("mailQuota", &["100"]),
        attribute("entryUUID", &["1"]),
    ];
    element(SEARCH_ENTRY, &[text(DN), element(0x30, &attributes.concat())].concat())
}

/// Reads a message and returns its id, operation tag and content.
async fn message(stream: &mut UnixStream) -> Option<(u8, u8, Vec<u8>)> {
    let (_, first) = (stream.read_u8().await.ok()?, stream.read_u8().await.ok()?);
    let mut length = usize::from(first);
    if first >= 0x80 {
        length = 0;
        for _ in 0x80..first {
            length = length * 256 + usize::from(stream.read_u8().await.ok()?);
        }
    }
    let mut content = vec![0; length];
    stream.read_exact(&mut content).await.ok()?;
    // Small message ids take one byte.
    Some((*content.get(2)?, *content.get(3)?, content))
}

/// Serves requests until the client disconnects.
async fn serve(mut stream: UnixStream) {
    while let Some((number, operation, content)) = message(&mut stream).await {
        let has = |text: &str| content.windows(text.len()).any(|part| part == text.as_bytes());
        let answers = match operation {
            BIND_REQUEST if has(DN) && has("right") => vec![outcome(BIND_RESPONSE, 0)],
            BIND_REQUEST if has("slow") => {
                SLOW_BINDS.fetch_add(1, Ordering::Relaxed);
                // tidy: allow(test-code): the directory takes this long to refuse.
                tokio::time::sleep(Duration::from_millis(150)).await;
                vec![outcome(BIND_RESPONSE, 49)]
            }
            BIND_REQUEST => vec![outcome(BIND_RESPONSE, 49)],
            SEARCH_REQUEST if has("jdoe") => vec![user(), outcome(SEARCH_DONE, 0)],
            SEARCH_REQUEST if has("everybody") => vec![user(), user(), outcome(SEARCH_DONE, 4)],
            SEARCH_REQUEST => vec![outcome(SEARCH_DONE, 0)],
            _ => return,
        };
        for answer in answers {
            let answer = element(0x30, &[vec![0x02, 1, number], answer].concat());
            if stream.write_all(&answer).await.is_err() {
                return;
            }
        }
    }
}

struct Server {
    connections: Arc<AtomicUsize>,
    directory: TempDir,
    _serving: JoinSet<()>,
}

impl Server {
    fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let listener = UnixListener::bind(directory.path().join("ldapi")).expect("a socket");
        let (connections, mut serving) = (Arc::new(AtomicUsize::new(0)), JoinSet::new());
        let counted = Arc::clone(&connections);
        serving.spawn(async move {
            let mut clients = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                counted.fetch_add(1, Ordering::Relaxed);
                clients.spawn(serve(stream));
            }
        });
        Self { connections, directory, _serving: serving }
    }

    fn source(&self) -> LdapSource {
        let missing = url(&self.directory.path().join("nobody"));
        LdapSource::new(LdapOptions {
            urls: vec![missing, url(&self.directory.path().join("ldapi"))],
            start_tls: true,
            tls: None,
            login: None,
            base: "dc=example,dc=org".to_owned(),
            filter: "(uid=%n)".parse().expect("a filter"),
            address: "mail".to_owned(),
            password: None,
            quota: Some("mailQuota".to_owned()),
            quota_unit: 1 << 20,
            aliases: None,
            connections_max: 2,
            ids: Vec::new(),
            networks: None,
            timeout: Duration::from_secs(60),
        })
    }
}

fn url(path: &Path) -> String {
    format!("ldapi://{}", path.display().to_string().replace('/', "%2F"))
}

#[tokio::test]
async fn finds_user_and_binds_as_them() {
    let server = Server::start();
    let source = server.source();
    for _ in 0..3 {
        source.keep_alive().await;
        let found = source.find(&imap("jdoe@example.org")).await.expect("an answer");
        let found = found.expect("the user");
        assert_eq!((found.address.as_str(), found.quota_bytes), ("john.doe@example.org", Some(100 << 20)));
        assert_eq!(found.aliases, ["jd@example.org"]);
        let StoredPassword::BindDn(dn) = found.password else {
            panic!("expected a bind DN");
        };
        assert_eq!(dn, DN);
        for (password, expected) in [("wrong", false), ("right", true), ("", false)] {
            let checked = source.check(&dn, &Secret::new(password.to_owned())).await;
            assert_eq!(checked.expect("an answer"), expected, "{password:?}");
        }
    }
    assert_eq!(server.connections.load(Ordering::Relaxed), 2, "connections are reused");
}

#[tokio::test]
async fn slowly_refused_password_is_sent_once() {
    let server = Server::start();
    let urls = vec![url(&server.directory.path().join("ldapi")); 2];
    let source =
        LdapSource::new(LdapOptions { urls, timeout: Duration::from_millis(200), ..server.source().options });
    for _ in 0..2 {
        assert!(!source.check(DN, &Secret::new("slow".to_owned())).await.expect("an answer"));
    }
    assert_eq!(SLOW_BINDS.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn missing_or_ambiguous_user_is_not_found() {
    let server = Server::start();
    let source = server.source();
    assert!(source.find(&imap("nobody")).await.expect("an answer").is_none());
    let several = source.find(&imap("everybody")).await;
    assert!(matches!(several, Err(IdentityError::Ambiguous)));
}

#[tokio::test]
async fn absence_lasts_only_if_the_search_finds_nobody_with_the_id() {
    let server = Server::start();
    let source = LdapSource::new(LdapOptions {
        filter: "uid=%n".parse().expect("a filter"),
        ..server.source().options
    });
    let mail = |name: &str| IdentityQuery::for_mail(imap(name).name);
    let id = |value: &str| SourceId { kind: "entryUUID".to_owned(), value: value.as_bytes().to_vec() };
    let (john, leaver, excluded) = (id("1"), id("2"), entry("ed(old)@example.org"));
    assert_eq!(source.absence_filter(&mail("ed"), &leaver, None), r"(|(uid=ed)(entryUUID=\32))");
    assert_eq!(
        source.absence_filter(&mail("ed"), &leaver, Some(&entry("left@example.org"))),
        r"(|(uid=ed)(&(entryUUID=\32)(|(uid=left)(!(mail=left@example.org)))))"
    );

    let nobody = source.search_absent(&mail("ed"), &leaver, Some(&excluded)).await;
    assert!(matches!(nobody, Ok(Absence::Lasts(None))));
    let successor = source.search_absent(&mail("jdoe"), &leaver, None).await;
    assert!(matches!(successor, Ok(Absence::Lasts(Some(_)))));
    for (name, id) in [("jdoe", &john), ("everybody", &leaver)] {
        assert!(matches!(source.search_absent(&mail(name), id, None).await, Ok(Absence::Doubtful)), "{name}");
    }
}

#[tokio::test]
async fn unreachable_directory_is_error_not_wrong_password() {
    let server = Server::start();
    let source = server.source();
    drop(server);
    assert!(source.find(&imap("jdoe")).await.is_err());
    assert!(source.check(DN, &Secret::new("right".to_owned())).await.is_err());
}

/// RFC 4511 appendix A.
#[test]
fn only_some_result_codes_mean_wrong_password() {
    let verdict = |rc| {
        let result = LdapResult {
            rc,
            matched: String::new(),
            text: String::new(),
            refs: Vec::new(),
            ctrls: Vec::new(),
        };
        verdict(result).ok()
    };
    assert_eq!(verdict(SUCCESS), Some(true));
    assert_eq!(verdict(49), Some(false), "invalidCredentials");
    for other in [1, 2, 8, 13, 51, 52, 80] {
        assert_eq!(verdict(other), None, "{other}");
    }
}
