//! A slow client holds nothing at the storage nodes, and still gets and stores exactly its mail.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use mailstore::account::QuotaLimits;
use mailstore::name::MailboxName;
use mailstore::ports::{
    Authentication, BoxStream, Caller, ChannelBinding, LoginRequest, Mail, SaslOutcome, SessionNotice,
};
use mailstore::query::{ContentChunk, ContentRange, MailboxRef, MessageParts};
use mailstore::{MailboxId, ModSeq, StoreError, Uid, UidSet};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::sleep;

use crate::replicas::Loss;
use crate::security::line;
use crate::support::{PASSWORD, Server, USER, append, is_ok};

const OTHER: &str = "other@example.org";
const KIB: usize = 1024;
/// Longer than a permit lasts.
const PAUSE: Duration = Duration::from_secs(100);

/// Returns a message in which every line is different.
fn message(bytes: usize) -> String {
    let lines = (0..bytes / 16 - 1).map(|number| format!("{number:014}\r\n"));
    ["Subject: abc\r\n\r\n".to_owned()].into_iter().chain(lines).collect()
}

/// Logs in, selects INBOX and sends a command.
async fn begin(server: &Server, user: &str, command: &str) -> DuplexStream {
    let mut client = server.open();
    let commands = format!("a LOGIN {user} {PASSWORD}\r\nb SELECT INBOX\r\nc {command}\r\n");
    client.write_all(commands.as_bytes()).await.unwrap();
    while !line(&mut client).await.starts_with("b OK") {}
    client
}

/// Reads a literal with long pauses, during which the nodes must be idle.
async fn download(server: &Server, client: &mut DuplexStream, expected: &str) {
    let first = line(client).await;
    assert!(first.ends_with(&format!("{{{}}}\r\n", expected.len())), "{first}");
    for (index, part) in expected.as_bytes().chunks(700 * KIB).enumerate() {
        sleep(Duration::from_millis(100)).await;
        assert_eq!(server.replicas.open_transfers(), 0);
        if index == 2 {
            server.replicas.lose_leader(Loss::Transferred);
        }
        sleep(PAUSE).await;
        let mut received = vec![0; part.len()];
        client.read_exact(&mut received).await.unwrap();
        assert!(received == part, "part {index} differs");
    }
    line(client).await;
    assert!(line(client).await.starts_with("c OK"));
}

#[tokio::test(start_paused = true)]
async fn slow_download_outlasts_its_permit_and_its_leader() {
    let (server, text) = (Server::local(), message(3000 * KIB));
    append(&mut server.logged_in().await, &text).await;
    let mut client = begin(&server, USER, "FETCH 1 BODY.PEEK[]").await;
    download(&server, &mut client, &text).await;
}

/// The holder of a URL cannot fall back to reading the mailbox at the leader.
#[tokio::test(start_paused = true)]
async fn slow_download_of_a_url_renews_its_permit() {
    let (server, text) = (Server::local(), message(3000 * KIB));
    let _ = server.store.add_account(OTHER, PASSWORD, QuotaLimits::default());
    let mut owner = server.logged_in().await;
    append(&mut owner, &text).await;
    let rump = "imap://demo%40example.org@example.com/INBOX/;uid=1;urlauth=authuser";
    let signed = owner.command("a", &format!("GENURLAUTH \"{rump}\" INTERNAL")).await;
    let url = signed[0].strip_prefix("* GENURLAUTH ").expect("a URL");
    let mut client = begin(&server, OTHER, &format!("URLFETCH {url}")).await;
    download(&server, &mut client, &text).await;
}

/// The second section is read after the first has been sent, whatever the length of that one.
#[tokio::test(start_paused = true)]
async fn section_of_a_mailbox_that_is_deleted_meanwhile_is_never_sent_empty() {
    let text = format!("X-Long: {}\r\n{}", "x".repeat(40 * KIB), message(600 * KIB));
    for length in (32..=512).step_by(32) {
        let server = Server::local();
        let mut owner = server.logged_in().await;
        owner.command("a", "CREATE Box").await;
        owner.command("a", &format!("APPEND Box {{{}+}}\r\n{text}", text.len())).await;
        let sections = format!("BODY.PEEK[]<0.{}> BODY.PEEK[HEADER.FIELDS (Subject)]", length * KIB);
        let command = format!("SELECT Box\r\nd FETCH 1 ({sections})\r\ne LOGOUT");
        let mut client = begin(&server, USER, &command).await;
        sleep(Duration::from_secs(1)).await;
        assert!(is_ok(&owner.command("a", "DELETE Box").await));
        sleep(PAUSE).await;
        let mut received = String::new();
        client.read_to_string(&mut received).await.unwrap();
        let is_complete = received.contains("(Subject)] {16}\r\nSubject: abc");
        assert!(is_complete || !received.contains("(Subject)]"), "{length} KiB");
    }
}

#[tokio::test(start_paused = true)]
async fn stalled_listing_holds_no_stream_and_ends_complete() {
    const MESSAGES: usize = 1500;
    let server = Server::local();
    let mut owner = server.logged_in().await;
    let one = format!(" {{212+}}\r\nSubject: {}\r\n\r\n", "x".repeat(199));
    for _ in 0..MESSAGES / 100 {
        assert!(is_ok(&owner.command("a", &format!("APPEND INBOX{}", one.repeat(100))).await));
    }
    let mut client = begin(&server, USER, "FETCH 1:* ENVELOPE").await;
    for number in 1..=MESSAGES {
        if number % 500 == 1 {
            sleep(Duration::from_millis(100)).await;
            assert_eq!(server.replicas.open_transfers(), 0);
            sleep(PAUSE).await;
        }
        assert!(line(&mut client).await.starts_with(&format!("* {number} FETCH")));
    }
    assert!(line(&mut client).await.starts_with("c OK"));
}

#[tokio::test(start_paused = true)]
async fn slow_upload_leaves_the_nodes_and_is_stored_with_the_newest_token() {
    let (server, text) = (Server::local(), message(1000 * KIB));
    let mut client = begin(&server, USER, &format!("APPEND INBOX {{{}+}}", text.len())).await;
    let (first, rest) = text.as_bytes().split_at(600 * KIB);
    client.write_all(first).await.unwrap();
    sleep(Duration::from_millis(100)).await;
    assert_eq!(server.replicas.open_transfers(), 1, "a fast client's upload is passed on");
    sleep(Duration::from_secs(5)).await;
    assert_eq!(server.replicas.open_transfers(), 0);
    server.store.notify_sessions(&SessionNotice::TokenRenewed("new".into()));
    sleep(Duration::from_secs(5)).await;
    client.write_all(&[rest, b"\r\n"].concat()).await.unwrap();
    while !line(&mut client).await.starts_with("c OK") {}
    assert_eq!(server.replicas.upload_token(), "new");
    let mut client = begin(&server, USER, "FETCH 1 BODY.PEEK[]").await;
    download(&server, &mut client, &text).await;
}

/// Logs in at the store, and returns the caller and its INBOX.
async fn inbox(server: &Server) -> (Caller, MailboxId) {
    let request = LoginRequest {
        user: USER.to_owned(),
        mechanism: "PLAIN".to_owned(),
        protocol: "imap",
        peer: [127, 0, 0, 1].into(),
        peer_is_shared: false,
        secure: true,
        binding: ChannelBinding::default(),
        proxy: Arc::from("proxy"),
        certificate: None,
        handoff_token: None,
        supports_passthrough: false,
        default_backend: None,
        program: None,
    };
    let mut exchange = server.store.begin_login(request).await.unwrap();
    let outcome = exchange.respond(format!("\0{USER}\0{PASSWORD}").into()).await;
    let Ok(SaslOutcome::Success { login, .. }) = outcome else { panic!("the login failed") };
    let (caller, name) = (login.caller(), MailboxRef::Name(MailboxName::inbox()));
    let changes = server.store.changes(&caller, &name, ModSeq::ZERO).await.unwrap();
    (caller, changes.mailbox.id)
}

/// Returns the bytes of each range, and whether its message is missing.
async fn ranges(chunks: BoxStream<Result<ContentChunk, StoreError>>) -> BTreeMap<u32, (Vec<u8>, bool)> {
    let (mut ranges, mut ended) = (BTreeMap::<u32, (Vec<u8>, bool)>::new(), 0);
    for chunk in chunks.try_collect::<Vec<_>>().await.unwrap() {
        assert_eq!(chunk.range, ended, "each range has exactly one last chunk");
        ended += u32::from(chunk.last);
        let range = ranges.entry(chunk.range).or_default();
        range.0.extend_from_slice(&chunk.bytes);
        range.1 |= chunk.missing;
    }
    assert_eq!(ended as usize, ranges.len());
    ranges
}

fn uid(number: u32) -> Uid {
    Uid::new(number).unwrap()
}

#[tokio::test(start_paused = true)]
async fn pieces_add_up_to_the_response_of_one_call() {
    const K: u32 = 1024;
    const ALL: u32 = u32::MAX;
    let server = Server::local();
    let mut owner = server.logged_in().await;
    for kib in [256, 300, 1] {
        append(&mut owner, &message(kib * KIB)).await;
    }
    let (caller, mailbox) = inbox(&server).await;
    let requests: [&[(u32, u32, u32)]; 7] = [
        &[],
        &[(1, 0, ALL), (2, 0, ALL), (3, 0, ALL)],
        &[(1, 0, 256 * K), (1, 0, 128 * K), (1, 0, 0), (2, 7, 0)],
        &[(9, 0, ALL), (3, 0, 128 * K), (9, 0, 200 * K), (2, 1, 299 * K)],
        &[(2, 64 * K - 1, 128 * K + 2), (2, 400 * K, ALL), (1, ALL, ALL)],
        &[(3, 0, K); 300],
        &[(2, 100 * K, 100 * K); 9],
    ];
    for memory in [0, 1024 * 1024] {
        let router = server.replicas.router().with_read_ahead(memory);
        for request in requests {
            let range = |&(number, offset, length)| ContentRange { uid: uid(number), offset, length };
            let request = Vec::from_iter(request.iter().map(range));
            let whole = server.store.content(&caller, mailbox, request.clone()).await;
            let in_pieces = router.content(&caller, mailbox, request.clone()).await;
            assert!(ranges(in_pieces.unwrap()).await == ranges(whole.unwrap()).await, "{request:?}");
        }
        let sparse = [(1, ALL, 3), (2, 100_000, 2), (4, ALL, 0)];
        for (first, last, expected) in sparse {
            let (uids, calls) = (UidSet::range(uid(first), uid(last)), server.store.calls());
            let batches = router.messages(&caller, mailbox, uids, MessageParts::default()).await;
            assert_eq!(batches.unwrap().try_concat().await.unwrap().len(), expected);
            assert!(server.store.calls() - calls <= 5);
        }
    }
}
