//! The mail and the sessions of the benchmark.

use std::io;

use cluster_tests::jmap::Jmap;
use cluster_tests::{Imap, lmtp, mail};
use rand::distr::{Alphanumeric, SampleString};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use super::site::Site;
use crate::comparison::variant::account;

pub(super) const SORT: &str = "UID SORT (REVERSE DATE) UTF-8 ALL";
pub(super) const HEADER_SEARCH: &str = "UID SEARCH OR SUBJECT invoice FROM invoice";
const LISTED_MESSAGES: u64 = 50;

/// One session of a user.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Visit {
    Delivery,
    Check,
    FirstPage,
    Search,
    Read,
    Download,
    Jmap,
}

impl Visit {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Delivery => "a delivery",
            Self::Check => "a mail check",
            Self::FirstPage => "webmail's first page",
            Self::Search => "a header search",
            Self::Read => "reading one message",
            Self::Download => "downloading all",
            Self::Jmap => "a JMAP inbox view",
        }
    }

    pub(super) fn run(self, site: &Site, number: usize) -> io::Result<()> {
        let in_inbox = |command: &str| in_inbox(site, number).map(|mut client| drop(client.ok(command)));
        match self {
            Self::Delivery => lmtp::Session::connect(site.access().lmtp)?
                .deliver(&account(number), &message(rand::random())),
            Self::Check => in_inbox("UID FETCH 1:* (FLAGS)"),
            Self::FirstPage => first_page(site, number),
            Self::Search => in_inbox(HEADER_SEARCH),
            Self::Read => in_inbox("FETCH 20 (BODYSTRUCTURE BODY.PEEK[])"),
            Self::Download => in_inbox("UID FETCH 1:* (BODY.PEEK[])"),
            Self::Jmap => jmap_view(site, number),
        }
    }
}

pub(super) fn in_inbox(site: &Site, number: usize) -> io::Result<Imap> {
    let mut client = Imap::try_login(site.access(), &account(number))?;
    client.ok("SELECT INBOX");
    Ok(client)
}

/// What Roundcube asks for.
fn first_page(site: &Site, number: usize) -> io::Result<()> {
    let mut client = in_inbox(site, number)?;
    client.ok(SORT);
    let first = client.count("INBOX").saturating_sub(LISTED_MESSAGES) + 1;
    let fields =
        "DATE FROM TO SUBJECT CONTENT-TYPE CC REPLY-TO LIST-POST DISPOSITION-NOTIFICATION-TO X-PRIORITY";
    client.ok(format!(
        "FETCH {first}:* (UID RFC822.SIZE FLAGS INTERNALDATE BODY.PEEK[HEADER.FIELDS ({fields})])"
    ));
    Ok(())
}

fn jmap_view(site: &Site, number: usize) -> io::Result<()> {
    let mut client = Jmap::connect(site.jmap, &account(number))?;
    let query = json!({
        "filter": { "inMailbox": client.mailbox("inbox")? }, "collapseThreads": true, "limit": LISTED_MESSAGES,
        "sort": [{ "property": "receivedAt", "isAscending": false }],
    });
    let get = json!({
        "#ids": { "resultOf": "0", "name": "Email/query", "path": "/ids" },
        "properties": ["threadId", "keywords", "from", "subject", "receivedAt", "preview", "hasAttachment"],
    });
    client.calls(vec![("Email/query", query), ("Email/get", get)]).map(drop)
}

/// Returns a message of 19 kB. Its header has 5 kB, of which 2 kB are random like signatures.
pub(crate) fn message(seed: u64) -> Vec<u8> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut header = Vec::new();
    for hop in 0..14 {
        let (host, id) = (random.random_range(0..50), random.random::<u32>());
        header.push(format!(
            "Received: from relay-{hop}.mail{host}.example.net (relay-{hop}.mail{host}.example.net [192.0.2.{host}])\n\
             \tby mx{hop}.example.org (Postfix) with ESMTPS id {id:08X}\n\
             \tfor <alice@example.org>; Mon, 02 Mar 2026 10:00:{hop:02} +0000 (UTC)\n"
        ));
    }
    let mut lines = |count| Vec::from_iter((0..count).map(|_| Alphanumeric.sample_string(&mut random, 72)));
    for name in ["DKIM-Signature", "ARC-Seal", "ARC-Message-Signature", "X-Spam-State"] {
        header.push(format!("{name}: v=1; a=rsa-sha256; d=example.net; b=\n\t{}\n", lines(7).join("\n\t")));
    }
    let message = mail::message(&format!("Message {seed}"), &lines(190).join("\n"));
    [mail::crlf(&header.concat()), message].concat()
}
