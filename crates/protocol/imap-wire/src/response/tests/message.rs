//! Responses that describe messages.

use super::*;

/// RFC 9586 §3.
#[test]
fn responses_by_uid() {
    let respond = |out: &mut Vec<u8>| {
        let mut writer = FetchWriter::begin_uid(out, Uid(nz(25996)));
        writer.flags(out, [FlagRef::Seen]);
        writer.end(out);
    };
    check(respond, "* 25996 UIDFETCH (FLAGS (\\Seen))");
    check_code(ResponseCode::UidRequired, "UIDREQUIRED");
}

/// RFC 10022.
#[test]
fn batches() {
    let tag = Tag::new(b"A143").expect("tag");
    check(
        |out| uid_batches(out, &tag, &set(&[(99696, 215_295), (20351, 99695), (1, 20350)])),
        "* UIDBATCHES (TAG \"A143\") 215295:99696,99695:20351,20350:1",
    );
    check(|out| uid_batches(out, &tag, &[]), "* UIDBATCHES (TAG \"A143\")");
    check_code(ResponseCode::TooFew, "TOOFEW");
    check_code(ResponseCode::MessageLimit(1000, Some(Uid(nz(23221)))), "MESSAGELIMIT 1000 23221"); // RFC 9738 §3
}

/// draft-bosch-imap-filter-sieve §3.2.
#[test]
fn filtered_messages() {
    let tag = Tag::new(b"A002").expect("tag");
    let mut filtered = Filtered { number: nz(116), tag: &tag, uid: None, errors: None };
    check(|out| filtered.encode(out), "* 116 FILTERED (TAG \"A002\") OK");
    filtered.uid = Some(nz(3321));
    filtered.errors = Some("two\r\nlines");
    check(|out| filtered.encode(out), "* 116 FILTERED (TAG \"A002\") UID 3321 ERRORS {10}\r\ntwo\r\nlines");
    check(
        |out| filter_errors(out, &tag, "line 1: unknown test"),
        "* FILTER (TAG \"A002\") ERRORS \"line 1: unknown test\"",
    );
}

#[test]
fn message_responses() {
    check(|out| exists(out, 172), "* 172 EXISTS");
    check(|out| recent(out, 0), "* 0 RECENT");
    check(|out| expunge(out, SeqNum(nz(44))), "* 44 EXPUNGE");
    check(
        |out| vanished(out, Expunged::Earlier, set(&[(41, 41), (43, 116)])),
        "* VANISHED (EARLIER) 41,43:116",
    );
    check(|out| vanished(out, Expunged::Now, set(&[(405, 405)])), "* VANISHED 405");
    check(
        |out| flags(out, [FlagRef::Answered, FlagRef::Recent, FlagRef::Keyword("$Junk")]),
        r"* FLAGS (\Answered \Recent $Junk)",
    );
    let mut out = Vec::new();
    vanished(&mut out, Expunged::Now, []);
    assert!(out.is_empty());
}

#[test]
fn fetch_items() {
    let mut out = Vec::new();
    let mut fetch = FetchWriter::begin(&mut out, SeqNum(nz(12)));
    fetch.uid(&mut out, Uid(nz(7)));
    fetch.flags(&mut out, [FlagRef::Seen, FlagRef::Keyword("a(b")]);
    fetch.internal_date(&mut out, DateTime::from_unix_seconds(837_596_665, -420).expect("time"));
    fetch.rfc822_size(&mut out, 4286);
    fetch.envelope(&mut out, b"(NIL)");
    fetch.body_structure(&mut out, b"(\"TEXT\")");
    fetch.body_without_extensions(&mut out, b"(x)");
    fetch.mod_seq(&mut out, ModSeq::new(9).expect("63 bits"));
    fetch.email_id(&mut out, "M1");
    fetch.thread_id(&mut out, None);
    fetch.save_date(&mut out, DateTime::from_unix_seconds(837_596_665, 0));
    fetch.preview(&mut out, Some("Minutes follow."));
    fetch.preview(&mut out, None);
    fetch.end(&mut out);
    let expected = "* 12 FETCH (UID 7 FLAGS (\\Seen a_b) INTERNALDATE \"17-Jul-1996 02:44:25 -0700\" RFC822.SIZE 4286 \
                    ENVELOPE (NIL) BODYSTRUCTURE (\"TEXT\") BODY (x) MODSEQ (9) EMAILID (M1) THREADID NIL \
                    SAVEDATE \"17-Jul-1996 09:44:25 +0000\" PREVIEW \"Minutes follow.\" PREVIEW NIL)\r\n";
    assert_eq!(String::from_utf8_lossy(&out), expected);
}

#[test]
fn fetch_bodies_are_announced() {
    let mut out = Vec::new();
    let section =
        Section { part: vec![nz(1), nz(2)], text: Some(SectionText::HeaderFields(vec![b"Date".to_vec()])) };
    let mut fetch = FetchWriter::begin(&mut out, SeqNum(nz(1)));
    fetch.body(&mut out, BodyName::Section(&section, None), 3);
    out.extend_from_slice(b"abc");
    fetch.body(&mut out, BodyName::Section(&Section::default(), Some(5)), 0);
    fetch.no_body(&mut out, BodyName::Section(&Section { part: vec![nz(9)], text: None }, None));
    fetch.body(&mut out, BodyName::Rfc822Header, 2);
    out.extend_from_slice(b"\r\n");
    fetch.end(&mut out);
    let expected = "* 1 FETCH (BODY[1.2.HEADER.FIELDS (Date)] {3}\r\nabc BODY[]<5> \"\" BODY[9] NIL \
                    RFC822.HEADER {2}\r\n\r\n)\r\n";
    assert_eq!(String::from_utf8_lossy(&out), expected);
}

/// RFC 3516 §4.3: a literal8 where there is a NUL, and a string otherwise.
#[test]
fn decoded_bodies_are_announced() {
    let mut out = Vec::new();
    let part = [nz(2), nz(1)];
    let mut fetch = FetchWriter::begin(&mut out, SeqNum(nz(1)));
    fetch.body_with_nul(&mut out, BodyName::Binary(&part, Some(5)), 2);
    out.extend_from_slice(b"a\0");
    fetch.body(&mut out, BodyName::Binary(&part, None), 0);
    fetch.body_size(&mut out, BodyName::BinarySize(&part), 42);
    fetch.end(&mut out);
    let expected = "* 1 FETCH (BINARY[2.1]<5> ~{2}\r\na\0 BINARY[2.1] \"\" BINARY.SIZE[2.1] 42)\r\n";
    assert_eq!(String::from_utf8_lossy(&out), expected);
}

/// RFC 4467 §8, RFC 5524 §3
#[test]
fn urls() {
    let urls = ["imap://a@h/x".to_owned(), "imap://b@h/x".to_owned()];
    check(|out| gen_url_auth(out, &urls), r#"* GENURLAUTH "imap://a@h/x" "imap://b@h/x""#);
    check_code(ResponseCode::UrlMech, "URLMECH INTERNAL");
    check(|out| UrlFetchWriter::begin(out, b"x").nothing(out), r#"* URLFETCH "x" NIL"#);
    let content = |form, bytes: &[u8], has_nul| {
        let mut out = Vec::new();
        let mut writer = UrlFetchWriter::begin(&mut out, b"x");
        writer.content(&mut out, form, u64::try_from(bytes.len()).expect("few"), has_nul);
        out.extend_from_slice(bytes);
        writer.end(&mut out);
        String::from_utf8(out).expect("text")
    };
    assert_eq!(content(None, b"ab", false), "* URLFETCH \"x\" {2}\r\nab\r\n");
    assert_eq!(content(None, b"", false), "* URLFETCH \"x\" \"\"\r\n");
    assert_eq!(content(Some(UrlContent::Binary), b"a\0", true), "* URLFETCH \"x\" (BINARY ~{2}\r\na\0)\r\n");
    check(
        |out| {
            let mut writer = UrlFetchWriter::begin(out, b"x");
            writer.structure(out, b"(\"TEXT\" \"PLAIN\" NIL NIL NIL \"7BIT\" 2 1)");
            writer.no_content(out, UrlContent::Binary);
            writer.end(out);
        },
        r#"* URLFETCH "x" (BODYPARTSTRUCTURE ("TEXT" "PLAIN" NIL NIL NIL "7BIT" 2 1)) (BINARY NIL)"#,
    );
}
