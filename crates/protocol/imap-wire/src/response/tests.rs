//! Known answers for every response, most of them from the RFCs' examples.

mod mailbox;
mod message;
mod search;

use std::borrow::Cow;

use super::*;
use crate::command::{Addressing, UrlContent};
use crate::types::*;

fn nz(number: u32) -> NonZeroU32 {
    NonZeroU32::new(number).expect("not zero")
}

fn set(pairs: &[(u32, u32)]) -> Vec<NumberRange> {
    pairs.iter().map(|(first, last)| nz(*first)..=nz(*last)).collect()
}

fn check(write: impl FnOnce(&mut Vec<u8>), expected: &str) {
    let mut out = Vec::new();
    write(&mut out);
    assert_eq!(String::from_utf8_lossy(&out), expected.to_owned() + "\r\n");
}

fn check_code(code: ResponseCode<'_>, expected: &str) {
    let status = Status { tag: None, condition: Condition::Ok, code: Some(code), text: "x" };
    check(|out| status.encode(out), &format!("* OK [{expected}] x"));
}

#[test]
fn status_responses() {
    let tag = Tag::new(b"a1").expect("tag");
    let status = |condition, text| Status { tag: Some(&tag), condition, code: None, text };
    check(|out| status(Condition::Ok, "done").encode(out), "a1 OK done");
    check(|out| status(Condition::No, "").encode(out), "a1 NO Failed");
    check(|out| status(Condition::Bad, "[x] y").encode(out), "a1 BAD (x] y");
    check(|out| status(Condition::Bad, "a\r\n* BYE \0é").encode(out), "a1 BAD a??* BYE ??");
    let greeting = Status { tag: None, condition: Condition::PreAuth, code: None, text: "hello" };
    check(|out| greeting.encode(out), "* PREAUTH hello");
}

/// RFC 5255 §4.7, §4.8.
#[test]
fn comparators() {
    check(|out| comparator(out, "i;basic", &["i;basic"]), "* COMPARATOR i;basic");
    check(
        |out| comparator(out, "-i;basic", &["i;basic", "i;octet"]),
        "* COMPARATOR -i;basic (i;basic i;octet)",
    );
    check_code(ResponseCode::BadComparator, "BADCOMPARATOR");
}

/// RFC 5255 §3.3, §3.5.
#[test]
fn languages() {
    check(|out| language(out, &["EN", "DE", "IT", "i-default"]), "* LANGUAGE (EN DE IT i-default)");
    let status = |text| Status { tag: None, condition: Condition::Ok, code: None, text };
    check(|out| status("ausgeführt").encode_utf8(out), "* OK ausgeführt");
    check(|out| status("[é]\r\n* BYE \u{85}日").encode_utf8(out), "* OK (é]??* BYE ?日");
}

#[test]
fn codes_with_arguments() {
    let validity = UidValidity(nz(38505));
    check_code(ResponseCode::AppendUid(validity, &set(&[(3955, 3955)])), "APPENDUID 38505 3955");
    check_code(
        ResponseCode::CopyUid(validity, &set(&[(304, 304), (319, 320)]), &set(&[(3956, 3958)])),
        "COPYUID 38505 304,319:320 3956:3958",
    ); // RFC 4315 §3
    check_code(ResponseCode::UidNext(Uid(nz(4392))), "UIDNEXT 4392");
    check_code(ResponseCode::UidValidity(validity), "UIDVALIDITY 38505");
    check_code(ResponseCode::Unseen(SeqNum(nz(12))), "UNSEEN 12");
    check_code(
        ResponseCode::PermanentFlags(&[FlagRef::Deleted, FlagRef::Seen, FlagRef::NewKeywords]),
        "PERMANENTFLAGS (\\Deleted \\Seen \\*)",
    );
    check_code(ResponseCode::PermanentFlags(&[]), "PERMANENTFLAGS ()");
    check_code(ResponseCode::BadCharset(&["US-ASCII", "UTF-8"]), "BADCHARSET (US-ASCII UTF-8)");
    check_code(ResponseCode::BadCharset(&[]), "BADCHARSET");
    check_code(ResponseCode::Modified(&set(&[(7, 7), (9, 9)])), "MODIFIED 7,9"); // RFC 7162 §3.1.3
    let mod_seq = ModSeq::new(715_194_045_007).expect("63 bits");
    check_code(ResponseCode::HighestModSeq(mod_seq), "HIGHESTMODSEQ 715194045007");
    check_code(ResponseCode::MailboxId("F2212ea87-6097"), "MAILBOXID (F2212ea87-6097)");
    check_code(
        ResponseCode::Capability(&[Capability::Imap4Rev1, Capability::Idle]),
        "CAPABILITY IMAP4rev1 IDLE",
    );
    check_code(ResponseCode::BadEvent(&["MessageNew", "FlagChange"]), "BADEVENT (MessageNew FlagChange)");
    check_code(ResponseCode::TryCreate, "TRYCREATE");
    check_code(ResponseCode::MetadataLongEntries(2199), "METADATA LONGENTRIES 2199"); // RFC 5464 §4.2.1
    check_code(ResponseCode::MetadataTooMany, "METADATA TOOMANY");
}

#[test]
fn session_responses() {
    let capabilities = [
        Capability::Imap4Rev1,
        Capability::Auth(SaslMechanism::ScramSha256Plus),
        Capability::AppendLimit(Some(1000)),
    ];
    check(
        |out| capability(out, &capabilities),
        "* CAPABILITY IMAP4rev1 AUTH=SCRAM-SHA-256-PLUS APPENDLIMIT=1000",
    );
    check(|out| enabled(out, &[]), "* ENABLED");
    check(|out| id(out, &[]), "* ID NIL");
    check(|out| id(out, &[("name", "x\"y")]), r#"* ID ("name" "x\"y")"#);
    check(|out| continuation(out, "idling"), "+ idling");
    check(|out| continuation_base64(out, b""), "+ ");
    check(|out| continuation_base64(out, b"ready"), "+ cmVhZHk=");
}

#[test]
fn numbers_join_into_ranges() {
    let joined: Vec<NumberRange> = ranges([1, 2, 3, 7, 9, u32::MAX].map(nz)).collect();
    assert_eq!(joined, set(&[(1, 3), (7, 7), (9, 9), (u32::MAX, u32::MAX)]));
}
