//! The text keys of SEARCH (RFC 3501 §6.4.4): encoded words (RFC 2047), parameters (RFC 2231), transfer
//! encodings and charsets are undone before comparing.

use mail_message::Summary;
use mail_message::search::{
    Casemap, Needle, PartReader, PartSearch, PieceSearch, body_contains, header_block_contains,
    header_block_text, header_contains, text_contains,
};
use proptest::prelude::*;

const MESSAGE: &str = "From: =?utf-8?Q?J=C3=BCrgen?= <j@example.org>\r\n\
    Subject: =?iso-8859-1?Q?Gr=FC=DFe?= from\r\n the =?utf-8?B?bW9vbg==?=\r\n\
    X-Empty:\r\n\
    Content-Type: multipart/mixed; boundary=b\r\n\r\npreamble text\r\n\
    --b\r\nContent-Type: text/plain; charset=iso-8859-1\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n\
    Die Stra=DFe ist la=\r\nng\r\n\
    --b\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n\r\nw4lsw6h2ZQ==\r\n\
    --b\r\nContent-Type: application/pdf\r\n\
    Content-Disposition: attachment; filename*0*=utf-8''r%C3%A9sum; filename*1*=%C3%A9.pdf\r\n\r\nsecret\r\n\
    --b\r\nContent-Type: message/rfc822\r\n\r\nSubject: inner one\r\n\r\ninner text\r\n--b--\r\n";

fn header() -> &'static [u8] {
    let end = MESSAGE.find("\r\n\r\n").expect("there is one");
    &MESSAGE.as_bytes()[..end + 4]
}

#[test]
fn header_fields_are_decoded_and_unfolded() {
    let check = |name: &str, text: &str, expected: bool| {
        assert_eq!(header_contains(header(), name, &Needle::new(text)), expected, "{name} {text}");
    };
    check("subject", "GRÜSSE", false);
    check("subject", "grüße from the moon", true);
    check("Subject", "iso-8859-1?Q", false);
    check("from", "jürgen", true);
    check("from", "J@EXAMPLE", true);
    check("to", "j@example", false);
    // "If the string to search is zero-length, this matches all messages that have a header line with
    // the specified field-name" (RFC 3501 §6.4.4).
    check("x-empty", "", true);
    check("x-absent", "", false);
}

/// Searches one field with HEADER and TEXT, expecting matches for `found` and none for `not_found`.
fn check_field(field: &str, found: &[&str], not_found: &[&str]) {
    let header = format!("X-Before: =?utf-8?Q?=C3=A9?=\r\n{field}\r\nX-After: x\r\n\r\n");
    let (name, _) = field.split_once(':').expect("a field");
    let texts = found.iter().map(|text| (text, true));
    for (text, expected) in texts.chain(not_found.iter().map(|text| (text, false))) {
        let needle = Needle::new(text);
        let in_field = header_contains(header.as_bytes(), name.trim_end(), &needle);
        assert_eq!(in_field, expected, "HEADER {text:?} in {field:?}");
        let in_block = header_block_contains(header.as_bytes(), &needle);
        assert_eq!(in_block, expected, "TEXT {text:?} in {field:?}");
    }
}

/// RFC 3501 §6.4.4: SUBJECT, FROM and others look at what ENVELOPE shows, where a fold is one space.
#[test]
fn folds_and_runs_of_white_space_are_one_space() {
    let folds = [" ", "  ", "\t", " \t ", "\r\n ", "\r\n\t", " \r\n\t", "\r\n \r\n\t", "\n\t", "\r\n\t\t  "];
    for fold in folds {
        for name in ["Subject", "From", "To", "Cc", "Bcc", "X-Any", "Comments", "Reply-To"] {
            let field = format!("{name}:{fold}Summer party{fold}(garden) at{fold}six");
            check_field(&field, &["party (", "summer PARTY (garden) at six"], &["party(", "atsix"]);
        }
        let encoded = format!("Subject: a{fold}=?utf-8?q?=C3=BC?={fold}=?utf-8?q?b?={fold}c");
        check_field(&encoded, &["a üb c"], &["aüb", "ü b"]);
    }
    check_field("X-Any: a  b", &["a b", "a  b"], &["a   b", "ab"]);
    check_field("Subject: a b", &["a b"], &["a  b"]);
}

/// RFC 3501 §6.4.4: encoded words (RFC 2047) are decoded before comparing, so their raw form is not there.
#[test]
fn encoded_words_are_found_decoded_only() {
    let raw = ["utf", "=?", "?q?", "=C3", "?="];
    for (value, text) in [
        ("=?utf-8?q?=C3=9Cbung?=", "übung"),
        ("=?utf-8?b?w5xidW5n?=", "übung"),
        ("a =?utf-8?q?=C3=9C?= =?utf-8?q?bung_b?= c", "a übung b c"),
        ("=?utf-8?q?=C3?=\r\n\t=?utf-8?q?=9Cbung?=", "übung"),
        ("=?iso-8859-1?q?=DC?= =?utf-8?q?bung?=", "übung"),
    ] {
        check_field(&format!("Subject: {value}"), &[text], &raw);
        check_field(&format!("X-Any: {value}"), &[text], &raw);
        for name in ["From", "To", "Cc", "Bcc", "Sender", "Reply-To"] {
            let address = format!("{text} <a@example.org>");
            for field in [
                format!("{name}: {value} <a@example.org>"),
                format!("{name}: \"{value}\" <a@example.org>"),
                format!("{name}: b@example.org, {value} <a@example.org>"),
            ] {
                check_field(&field, &[text, &address, "a@example.org"], &raw);
            }
            check_field(&format!("{name}: a@example.org ({value})"), &[text, &address], &raw);
        }
    }
}

/// An unknown charset is read as UTF-8, falling back to Latin-1.
#[test]
fn unknown_charsets_are_guessed() {
    check_field("Subject: =?x-none?q?hello_=C3=BC?=", &["hello ü"], &["x-none"]);
    check_field("Subject: =?x-none?q?hello_=FC?= you", &["hello ü you"], &["x-none", "=FC"]);
    check_field("Subject: =?'iso-8859-2'?q?=B1?=", &["ą"], &["iso"]);
    // An invalid encoded word is literal text.
    check_field("Subject: =?utf-8?x?a?=", &["=?utf-8?x?a?="], &[]);
}

#[test]
fn encoded_parameters_are_found_decoded_only() {
    check_field(
        "Content-Disposition: attachment; filename*=utf-8''r%C3%A9sum%C3%A9.pdf; size=3",
        &["filename=résumé.pdf", "attachment; ", "size=3"],
        &["utf-8", "%C3"],
    );
}

/// RFC 5322 §4.4: white space and comments may appear anywhere in an address, and ENVELOPE omits them.
#[test]
fn addresses_are_found_as_the_envelope_shows_them() {
    for address in [
        "user@domain.org",
        "user @ domain.org",
        "user\t@\r\n domain.org",
        "user@domain . org",
        "user (there) @ (here) domain (x) . org",
        "<user @ domain.org>",
        "< user@domain.org >",
        "Name <user@ domain.org>",
        "\"user\"@domain.org",
        "<@relay.example,@other.example:user @ domain.org>",
        "Group: a@b.c, user @domain.org;",
        "a @ b.c, user@domain(x).org",
    ] {
        for name in ["From", "To", "Cc", "Bcc", "Sender", "Reply-To", "Resent-From", "FROM "] {
            check_field(&format!("{name}: {address}"), &["user@domain.org"], &["user@other"]);
        }
    }
    check_field(
        "From: \"Doe, \\\"J.\\\"\" <j . d @ example.org>",
        &["Doe, \"J.\" <j.d@example.org>", "j.d@"],
        &[],
    );
    check_field("From: a@b.c (Joe (the) Name)", &["Joe (the) Name <a@b.c>"], &[]);
    // Other fields hold no addresses.
    check_field("Subject: user @ domain.org", &["user @ domain"], &["user@domain"]);
}

#[test]
fn bodies_are_decoded() {
    let summary = Summary::of(MESSAGE.as_bytes()).expect("short");
    let check = |text: &str, in_body: bool, in_text: bool| {
        let needle = Needle::new(text);
        assert_eq!(body_contains(MESSAGE.as_bytes(), &summary.view(), &needle), in_body, "BODY {text}");
        assert_eq!(text_contains(MESSAGE.as_bytes(), &summary.view(), &needle), in_text, "TEXT {text}");
    };
    check("straße ist LANG", true, true);
    check("élève", true, true);
    check("inner text", true, true);
    // RFC 9051 §6.4.4: unlike TEXT, BODY matches no header fields.
    check("inner one", false, true);
    check("résumé.pdf", false, true);
    check("secret", false, false);
    check("grüße", false, true);
    check("Subject: Grüße", false, true);
    check("nowhere", false, false);
    check("", true, true);
}

/// RFC 9051 §6.4.4: the empty string is in every text, and so in that of a message which has none.
#[test]
fn every_message_contains_the_empty_string() {
    for message in ["", "Subject: a\r\n\r\n", "Content-Type: image/png\r\n\r\nx"] {
        let summary = Summary::of(message.as_bytes()).expect("short");
        let empty = Needle::new("");
        assert!(body_contains(message.as_bytes(), &summary.view(), &empty), "BODY of {message:?}");
        assert!(text_contains(message.as_bytes(), &summary.view(), &empty), "TEXT of {message:?}");
    }
}

/// RFC 4790 §9.2: only US-ASCII letters are case-folded.
#[test]
fn texts_are_compared_by_ascii_letters() {
    let summary = Summary::of(MESSAGE.as_bytes()).expect("short");
    let check = |text: &str, expected: bool| {
        let needle = Needle::compared_by(Casemap::Ascii, text);
        let found = text_contains(MESSAGE.as_bytes(), &summary.view(), &needle);
        assert_eq!(found, expected, "{text}");
    };
    check("gRüßE FROM the", true);
    check("GRÜßE", false);
    check("stRAßE ist", true);
    check("strasse", false);
    check("ÉLèVE", true);
    check("élève", false);
}

proptest! {
    /// Whenever a needle matches a header, its index query occurs in the header's indexed text.
    #[test]
    fn index_query_has_no_false_negatives(
        words in "[aAéÉ \t\u{a0}´ﬁ]{1,12}",
        start in 0..12_usize,
        length in 1..6_usize,
        joined in any::<bool>(),
    ) {
        let text: String = words.chars().skip(start % words.chars().count()).take(length).collect();
        let text = if joined { text.replace('\t', " ") } else { text };
        let header = format!("Subject: x{words}x\r\n\r\n");
        let indexed = header_block_text(header.as_bytes());
        for casemap in [Casemap::Unicode, Casemap::Ascii] {
            let needle = Needle::compared_by(casemap, &text);
            if header_block_contains(header.as_bytes(), &needle) {
                let asked = needle.indexed();
                let is_there = asked.is_empty() || indexed.as_bytes().windows(asked.len()).any(|part| part == &*asked);
                prop_assert!(is_there, "{text:?} in {words:?} by {casemap:?}");
            }
        }
    }
}

#[test]
fn matches_across_pieces_are_found() {
    let needle = Needle::new("Ünïcode needle");
    for cut in 1..20 {
        let mut search = PieceSearch::new(&needle);
        let text: Vec<char> = "xxx ünïcode NEEDLE yyy".chars().collect();
        let found = text.chunks(cut).any(|piece| search.push(&piece.iter().collect::<String>()));
        assert!(found, "pieces of {cut}");
    }
}

#[test]
fn long_bodies_are_searched_to_the_end() {
    let body = "word ".repeat(20_000);
    let message = format!("Subject: x\r\n\r\n{body}the end");
    let summary = Summary::of(message.as_bytes()).expect("short");
    assert!(body_contains(message.as_bytes(), &summary.view(), &Needle::new("word THE end")));
}

/// RFC 2231 §3, §4.1.
#[test]
fn continued_parameters_are_searched_as_a_whole() {
    for sections in [
        "name*0*=iso-2022-jp'ja'%1B%24B2q5D%1B%28B; name*1*=%1B%24BO%3F%1B%28B",
        "name*0*=utf-16''%FF%FE%1AOp%8B; name*1*=%FF%FE2%93",
        "name*0=\"会議\"; name*1=\"録\"",
        "name*0=\"=?utf-8?B?5Lya6K\"; name*1=\"2w6Yyy?=\"",
    ] {
        let header = format!("Content-Type: application/pdf; {sections}\r\n\r\n");
        let needle = Needle::new("会議録");
        assert!(header_contains(header.as_bytes(), "Content-Type", &needle), "{sections}");
    }
}

/// Returns whether BODY finds `text` in an HTML message, and checks that the size of the pieces makes no difference.
fn html_contains(parameters: &str, html: &[u8], text: &str) -> bool {
    let message = [format!("Content-Type: text/html{parameters}\r\n\r\n").as_bytes(), html].concat();
    let summary = Summary::of(&message).expect("short");
    let (view, needle) = (summary.view(), Needle::new(text));
    let mut reader = PartReader::new(&view.part(&[]).expect("exists")).expect("text");
    let mut search = PartSearch::new(&needle);
    let is_found =
        html.chunks(3).any(|piece| search.push(reader.push(piece))) || search.push(reader.finish());
    assert_eq!(body_contains(&message, &view, &needle), is_found, "{text}");
    is_found
}

#[test]
fn html_is_searched_as_source_and_as_rendered() {
    let html =
        b"<a href='https://example.org/?a&amp;b'>caf&eacute;</a>&nbsp;cr&#232;<b>me</b><p>br&#xFB;l&eacute";
    let contains = |text| html_contains("; charset=utf-8", html, text);
    for text in ["CAFÉ crème", "brûlé", "example.org/?a", "caf&eacute;", "<b>me"] {
        assert!(contains(text), "{text}");
    }
    for text in ["crèmebrûlé", "é</a>"] {
        assert!(!contains(text), "{text}");
    }
    let plain = b"Content-Type: text/plain\r\n\r\ncaf&eacute;";
    let summary = Summary::of(plain).expect("short");
    assert!(!body_contains(plain, &summary.view(), &Needle::new("café")));
}

#[test]
fn white_space_in_rendered_html_is_collapsed() {
    let contains = |html: &str, text| html_contains("; charset=utf-8", html.as_bytes(), text);
    for gap in ["\r\n", " \r\n      ", "\t", " <b> ", "&nbsp; ", "\u{a0} ", "</td><td>", "</p>\r\n<p>"] {
        assert!(contains(&format!("<p>two{gap}lines"), "two lines"), "{gap:?}");
        assert!(!contains(&format!("<p>two{gap}lines"), "twolines"), "{gap:?}");
    }
    assert!(contains("<pre>two  lines", "two  lines"), "the source is unchanged");
    assert!(!contains("two<b>lines", "two lines"));
}

#[test]
fn html_without_a_usable_label_declares_its_own_charset() {
    let css = format!("<style>{}</style><meta charset=cp1251>", "p{}".repeat(10_000));
    for (parameters, head) in [
        ("", "<meta charset=windows-1251>"),
        ("", "<META Charset = 'Windows-1251'/>"),
        ("", "<meta content=\"text/html;\r\n charset=windows-1251\" http-equiv=Content-Type>"),
        ("", "<!-- <meta charset=koi8-r> --><meta name=a content='charset=koi8-r'><meta charset=cp1251>"),
        ("", "<meta charset=utf-16><meta charset=x-unknown><meta charset=cp1251>"),
        ("", &css),
        ("; charset=us-ascii", "<meta charset=cp1251>"),
        ("; charset=x-unknown", "<meta charset=cp1251>"),
        ("; charset=cp1251", "<meta charset=koi8-r>"),
    ] {
        let html = [head.as_bytes(), b"\xec\xe8\xf0"].concat();
        assert!(html_contains(parameters, &html, "мир"), "{parameters} {head}");
    }
    let long = [b"<meta charset=cp1251>".as_slice(), &[b' '; 70_000], b"\xec\xe8\xf0"].concat();
    for (html, text) in [
        (long.as_slice(), "мир"),
        (b"<meta charset=iso-2022-jp>\x1b$B2q5D\x1b(B", "会議"),
        (b"\xff\xfe<\0p\0>\0\x1aOp\x8b", "会議"),
        // The declaration is wrong.
        ("<meta charset=iso-8859-1>café".as_bytes(), "café"),
        (b"<meta charset=utf-8>caf\xe9", "café"),
    ] {
        assert!(html_contains("", html, text), "{text}");
    }
}
