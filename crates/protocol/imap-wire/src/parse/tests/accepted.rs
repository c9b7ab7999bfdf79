//! Known answers for parsing each command's arguments.

mod mailbox;
mod message;
mod search;
mod session;

use super::*;
use crate::command::*;

#[test]
fn uid_batches() {
    let body = |size, batches: Option<(u32, u32)>| CommandBody::UidBatches {
        size: nz(size),
        batches: batches.map(|(first, last)| (nz(first), nz(last))),
    };
    check("UIDBATCHES 2000", body(2000, None)); // RFC 10022
    check("UIDBATCHES 2000 10:20", body(2000, Some((10, 20))));
}

/// RFC 9738 §3.
#[test]
fn search_uidafter_and_uidbefore() {
    let search = |key| {
        CommandBody::Search(Search {
            addressing: Addressing::Uid,
            returns: None,
            update_items: Vec::new(),
            charset: Charset::Utf8,
            key,
        })
    };
    check("UID SEARCH UIDAFTER 25000", search(SearchKey::UidAfter(nz(25000))));
    check("UID SEARCH UIDBEFORE 25000", search(SearchKey::UidBefore(nz(25000))));
}

/// RFC 4467 §7
#[test]
fn genurlauth_and_resetkey() {
    let url = "imap://joe@example.com/INBOX/;uid=20/;section=1.2;urlauth=submit+fred";
    let to_sign = UrlToSign { url: url.as_bytes().to_vec(), mechanism: atom("INTERNAL") };
    check(&format!("GENURLAUTH \"{url}\" INTERNAL"), CommandBody::GenUrlAuth(vec![to_sign.clone()]));
    check(
        &format!("GENURLAUTH {url} INTERNAL {url} INTERNAL"),
        CommandBody::GenUrlAuth(vec![to_sign.clone(), to_sign]),
    );
    let reset = |name: Option<&str>, mechanisms: &[&str]| {
        CommandBody::ResetKey(ResetKey {
            mailbox: name.map(mailbox),
            mechanisms: mechanisms.iter().copied().map(atom).collect(),
        })
    };
    check("RESETKEY", reset(None, &[]));
    check("RESETKEY INBOX", reset(Some("INBOX"), &[]));
    check("RESETKEY INBOX INTERNAL XSAMPLE", reset(Some("INBOX"), &["INTERNAL", "XSAMPLE"]));
}

/// RFC 4467 §7, RFC 5524 §3
#[test]
fn url_fetch() {
    let url = "imap://joe@example.com/x";
    let fetched = |structure, content| FetchedUrl { url: url.as_bytes().to_vec(), structure, content };
    check(
        &format!("URLFETCH {url} \"{url}\""),
        CommandBody::UrlFetch(vec![fetched(false, None), fetched(false, None)]),
    );
    check(
        &format!("URLFETCH ({url}) ({url} BODYPARTSTRUCTURE)"),
        CommandBody::UrlFetch(vec![fetched(false, None), fetched(true, None)]),
    );
    check(
        &format!("URLFETCH ({url} BODYPARTSTRUCTURE BINARY) ({url} body bodypartstructure)"),
        CommandBody::UrlFetch(vec![
            fetched(true, Some(UrlContent::Binary)),
            fetched(true, Some(UrlContent::Body)),
        ]),
    );
}

#[test]
fn leniencies() {
    check_lenient("NOOP ", Leniency::StraySpace, "NOOP");
    check_lenient("STATUS x (MESSAGES )", Leniency::StraySpace, "STATUS x (MESSAGES)"); // Exchange
    check_lenient("STATUS x ( MESSAGES)", Leniency::StraySpace, "STATUS x (MESSAGES)");
    check_lenient("FETCH 1  FLAGS", Leniency::RepeatedSpace, "FETCH 1 FLAGS");
    check_lenient("DELETE a/", Leniency::TrailingDelimiter, "DELETE a");
    check_lenient("DELETE {3}\r\n\u{e9}x", Leniency::Utf8MailboxName, "DELETE &AOk-x");
    check_lenient(r#"DELETE "a\b""#, Leniency::NeedlessEscape, "DELETE ab");
    check_lenient(
        "FETCH 1 (FAST UID)",
        Leniency::MacroInList,
        "FETCH 1 (FLAGS INTERNALDATE RFC822.SIZE UID)",
    );
    check_lenient(r"STORE 1 +FLAGS (\Recent \Seen)", Leniency::RecentFlag, r"STORE 1 +FLAGS (\Seen)");
    // Other servers' flags, which migrations carry over. `.SILENT` is ignored so that the client learns what was
    // stored.
    for unknown in [r"\Indexed", r"\*", r"\", "[Gmail]", "50%", "b\u{e4}", &"x".repeat(256)] {
        check_lenient(
            &format!(r"STORE 1 +FLAGS.SILENT (\Seen {unknown} a)"),
            Leniency::UnknownFlag,
            r"STORE 1 +FLAGS (\Seen a)",
        );
        check_lenient(&format!(r"STORE 1 FLAGS {unknown}"), Leniency::UnknownFlag, "STORE 1 FLAGS ()");
    }
    check_lenient("SEARCH TEXT \"\u{e9}\"", Leniency::EightBit, "SEARCH TEXT {2}\r\n\u{e9}");
    check_lenient("SEARCH ( ALL)", Leniency::StraySpace, "SEARCH (ALL)");
}
