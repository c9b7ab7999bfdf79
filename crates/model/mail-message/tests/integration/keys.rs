//! Sort keys, thread keys, dates and preview, read back from the stored form.

use mail_message::search::Casemap;
use mail_message::{Error, FORMAT_VERSION, HeaderKeys, Summary, SummaryRef};

const MESSAGE: &str = "From: =?utf-8?Q?J=C3=BCrgen?= Z <jz@example.org>\r\nTo: group: Bob <bob@x>;\r\nCc: carol@x\r\n\
    Subject: Re: [list] caf=C3=A9 (fwd)\r\nDate: Tue, 3 Mar 2020 23:30:00 -0800\r\n\
    Message-ID: <\"id\"@x>\r\nReferences: <1@x> <2@x>\r\nIn-Reply-To: <3@x>\r\n\
    Content-Type: multipart/alternative; boundary=b\r\n\r\n\
    --b\r\nContent-Type: text/html\r\n\r\n<p>html</p>\r\n\
    --b\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n\
    Hello =C3=A9\r\n> quoted\r\n  there\r\n--b--\r\n";

#[test]
fn sort_keys_of_rfc_5256_and_5957() {
    let summary = Summary::of(MESSAGE.as_bytes()).expect("short");
    let keys = summary.view().sort_keys();
    let text = |key: &[u8]| String::from_utf8(key.to_vec()).expect("keys are text");
    assert_eq!(text(keys.base_subject), "CAF=C3=A9");
    assert_eq!(text(keys.from), "JZ");
    // The first address of ENVELOPE is the group.
    assert_eq!(text(keys.to), "GROUP");
    assert_eq!(text(keys.cc), "CAROL");
    assert_eq!(text(keys.display_from), "JU\u{308}RGEN Z");
    assert_eq!(text(keys.display_to), "GROUP");
}

/// RFC 5255 §4.2: with a comparator other than the summary's.
#[test]
fn sort_keys_by_any_comparator() {
    let summary = Summary::of(MESSAGE.as_bytes()).expect("short");
    let header = summary.view().header().expect("a short header");
    let unicode = HeaderKeys::of(header, Casemap::Unicode);
    assert_eq!(unicode.view(), summary.view().sort_keys());
    let ascii = HeaderKeys::of(header, Casemap::Ascii);
    assert_eq!(ascii.view().from, b"JZ");
    assert_eq!(ascii.view().display_from, "JüRGEN Z".as_bytes());
}

/// RFC 5957 §3: the address replaces a missing or empty name.
#[test]
fn display_keys_of_addresses_without_names() {
    for (from, expected) in [
        ("b@c.d", "B@C.D"),
        ("d", "D"),
        ("\"\" <a@b>", "A@B"),
        ("=?utf-8?Q??= <a@b>", "A@B"),
        ("undisclosed-recipients:;", "UNDISCLOSED-RECIPIENTS"),
        ("", ""),
    ] {
        let summary = Summary::of(format!("From: {from}\r\n\r\n").as_bytes()).expect("short");
        let key = summary.view().sort_keys().display_from;
        assert_eq!(String::from_utf8_lossy(key), expected, "{from}");
    }
}

/// RFC 5256 §3: the Subject field as ENVELOPE has it, however it is written there.
#[test]
fn replies_are_detected_by_subject() {
    let is_reply = |subject: &str| {
        let message = format!("Date: \"odd\\\" date\r\nSubject: {subject}\r\n\r\n");
        Summary::of(message.as_bytes()).expect("short").view().is_reply()
    };
    for subject in ["Re: a", "fwd: \"a\" \\ b", "é (fwd)", "Re: é", "[fwd: \"\"]"] {
        assert!(is_reply(subject), "{subject}");
    }
    for subject in ["a", "\"Re: a\"", "é: a", ""] {
        assert!(!is_reply(subject), "{subject}");
    }
    assert!(!Summary::of(b"From: a@b\r\n\r\n").expect("short").view().is_reply());
}

#[test]
fn thread_keys_of_rfc_5256() {
    let summary = Summary::of(MESSAGE.as_bytes()).expect("short");
    let keys = summary.view().thread_keys();
    assert_eq!(keys.message_id(), Some(b"id@x".as_slice()));
    assert_eq!(keys.in_reply_to(), Some(b"3@x".as_slice()));
    assert_eq!(keys.ancestors().collect::<Vec<_>>(), [b"1@x", b"2@x"]);
    assert_eq!(keys.first(), Some(b"1@x".as_slice()));
    let without = MESSAGE.replace("References:", "X-Other:");
    let summary = Summary::of(without.as_bytes()).expect("short");
    assert_eq!(summary.view().thread_keys().ancestors().collect::<Vec<_>>(), [b"3@x"]);
}

#[test]
fn sent_dates() {
    let summary = Summary::of(MESSAGE.as_bytes()).expect("short");
    let date = summary.view().sent_date().expect("valid");
    assert_eq!((date.unix_seconds, date.offset_minutes), (1_583_307_000, -480));
    // SENTON 3-Mar-2020 matches though it is the 4th in UTC (RFC 3501 §6.4.4).
    assert_eq!(date.local_day(), 18_324);
    let summary = Summary::of(b"Date: whenever\r\n\r\n").expect("short");
    assert_eq!(summary.view().sent_date(), None);
}

#[test]
fn previews_of_rfc_8970_are_plain_text_on_one_line() {
    let check = |message: &str, expected: &str| {
        assert_eq!(Summary::of(message.as_bytes()).expect("short").view().preview(), expected);
    };
    check(MESSAGE, "Hello é there");
    check("Content-Type: text/html\r\n\r\n<style>x</style><b>Hi</b> &amp; bye", "Hi & bye");
    check("Content-Type: image/png\r\n\r\nx", "");
    check(&format!("\r\n{}", "é".repeat(500)), &"é".repeat(200));
}

#[test]
fn long_headers_are_not_inline() {
    let message = format!("Subject: x\r\nX: {}\r\n\r\n", "y".repeat(20_000));
    let summary = Summary::of(message.as_bytes()).expect("short");
    assert_eq!(summary.view().header(), None);
    assert!(summary.encode().len() < 1_000);
}

#[test]
fn other_format_versions_are_rejected() {
    let mut bytes = Summary::of(MESSAGE.as_bytes()).expect("short").into_bytes();
    bytes[0] = FORMAT_VERSION + 1;
    assert_eq!(SummaryRef::parse(&bytes).err(), Some(Error::OtherVersion { found: FORMAT_VERSION + 1 }));
    assert_eq!(Summary::decode(Vec::new()), Err(Error::Damaged));
}

fn preview(message: impl AsRef<[u8]>) -> String {
    let summary = Summary::of(message.as_ref()).expect("short");
    summary.view().preview().to_owned()
}

fn part(media_type: &str, body: &str) -> String {
    format!("Content-Type: {media_type}\r\n\r\n{body}")
}

fn multipart(subtype: &str, parts: &[&str]) -> String {
    let boundary = subtype.split(';').next().expect("a subtype");
    let parts: Vec<String> = parts.iter().map(|part| format!("--{boundary}\r\n{part}\r\n")).collect();
    let body = format!("{}--{boundary}--\r\n", parts.concat());
    part(&format!("multipart/{subtype}; boundary={boundary}"), &body)
}

#[test]
fn preview_of_html_is_the_visible_text() {
    let css = format!("<style>{}</style>Hello", "p { color: red }\r\n".repeat(10_000));
    let padded = format!("Hello{}<p>you", "&nbsp;&zwnj;&#847;&shy;".repeat(300));
    for (html, expected) in [
        ("Caf&eacute; <b>cr</b>&egrave;me", "Café crème"),
        ("<html><head><title>T</title><body>Hello", "Hello"),
        (&css, "Hello"),
        (&padded, "Hello you"),
        ("<p>a</p>\r\n&gt; b", "a > b"),
        ("<div style='display:none'>Teaser</div>Hello", "Hello"),
        ("<div style='display:none'>Teaser</div><img src=x>", "Teaser"),
        ("<p hidden>Teaser<p>Hello", "Hello"),
        ("<blockquote type=cite>Question</blockquote>Answer", "Answer"),
        ("می&zwnj;روم", "می\u{200c}روم"),
    ] {
        assert_eq!(preview(part("text/html; charset=utf-8", html)), expected);
    }
    let declared = b"Content-Type: text/html\r\n\r\n<meta charset=\"windows-1251\">\xc4\xe0";
    assert_eq!(preview(declared), "Да");
}

#[test]
fn preview_of_plain_text_is_what_the_sender_wrote() {
    let signed = "-----BEGIN PGP SIGNED MESSAGE-----\r\nHash: SHA256\r\n\r\nHello\r\n\
        -----BEGIN PGP SIGNATURE-----\r\n\r\nabc\r\n-----END PGP SIGNATURE-----\r\n";
    for (parameters, text, expected) in [
        ("", "> a\r\n".repeat(10_000) + "b", "b"),
        ("", "> only a quote".into(), "> only a quote"),
        ("", signed.into(), "Hello"),
        ("", "-----BEGIN PGP MESSAGE-----\r\n\r\nabc\r\n".into(), ""),
        ("; charset=utf-8", "\u{feff}Hello".into(), "Hello"),
        ("; format=flowed; delsp=yes", "会議の \r\n議事録  \r\nb\r\nc".into(), "会議の議事録 b c"),
        ("; charset=iso-2022-jp", "\x1b$B2q\x1b(B\x1b$B5D\x1b(B".into(), "会議"),
    ] {
        assert_eq!(preview(part(&format!("text/plain{parameters}"), &text)), expected);
    }
}

#[test]
fn preview_comes_from_the_body_in_any_layout() {
    let (html, plain) = (part("text/html", "<p>body"), part("text/plain", "body"));
    let (other, blank) = (part("text/plain", "other"), part("text/plain", " \r\n"));
    let calendar = part("text/calendar", "BEGIN:VCALENDAR");
    let file = format!("Content-Disposition: inline; filename=a.txt\r\n{other}");
    let root = format!("Content-ID: <root>\r\n{html}");
    let other_html = part("text/html", "other");
    for message in [
        multipart("alternative", &[&blank, &html]),
        multipart("alternative", &[&other_html, &plain]),
        multipart("alternative", &[&html, &calendar]),
        // A mailing list has appended its footer.
        multipart("mixed", &[&multipart("related", &[&html]), &other]),
        multipart("mixed", &[&blank, &part("image/png", "x"), &plain]),
        multipart("mixed", &[&file, &html]),
        multipart("mixed", &[&part("message/rfc822", &other), &html]),
        multipart("mixed", &[&blank, &part("message/rfc822", &plain)]),
        multipart("related; start=\"<root>\"", &[&other_html, &root]),
    ] {
        assert_eq!(preview(&message), "body", "{message}");
    }
    assert_eq!(preview(calendar), "");
}

#[test]
fn subject_split_into_iso_2022_jp_words_sorts_and_threads_as_a_whole() {
    let key = |subject: &str| {
        let summary = Summary::of(format!("Subject: {subject}\r\n\r\n").as_bytes()).expect("short");
        summary.view().sort_keys().base_subject.to_vec()
    };
    let words = "=?ISO-2022-JP?B?GyRCTWg9NSRORGpOYzJxNUQkThsoQg==?=\r\n =?ISO-2022-JP?B?GyRCNUQ7dk8/JEskRCQkJEYbKEI=?=";
    assert_eq!(key(words), key("Re: 来週の定例会議の議事録について"));
}
