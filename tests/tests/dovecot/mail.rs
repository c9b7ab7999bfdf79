//! Realistic test mail: every encoding of some words in every header field, dates, texts in many charsets, and MIME
//! parts. Lines end with LF here, and with CRLF in what [`messages`] returns.

use crate::Message;

/// Header fields that receive every variant of the words and addresses.
pub const FIELDS: [&str; 10] =
    ["Subject", "From", "To", "Cc", "Bcc", "Reply-To", "Resent-From", "Comments", "List-Id", "X-Note"];

/// Encodings of some words (RFC 5322 §2.2.3, RFC 2047); an address is appended.
const WORDS: [(&str, &[u8]); 19] = [
    ("gap-one", b" Summer garden party"),
    ("gap-two", b" Summer  garden  party"),
    ("gap-tab", b" Summer\tgarden\tparty"),
    ("gap-fold", b" Summer\n garden\n party"),
    ("gap-fold-tab", b" Summer\n\tgarden\n\tparty"),
    ("gap-fold-long", b" Summer \n \t garden\n  party"),
    ("gap-fold-first", b"\n Summer garden party"),
    ("word-q", b" =?utf-8?q?=C3=9Cbung?= Montag"),
    ("word-b", b" =?UTF-8?B?w5xidW5n?= Montag"),
    ("word-latin", b" =?iso-8859-1?Q?=DCbung_Montag?="),
    ("word-two", b" =?utf-8?q?=C3=9Cb?=\n\t=?utf-8?q?ung?= Montag"),
    ("word-cut", b" =?utf-8?q?=C3?=\n =?utf-8?q?=9Cbung?= Montag"),
    ("word-quoted", b" \"=?utf-8?q?=C3=9Cbung?= Montag\""),
    ("word-comment", b" (=?utf-8?q?=C3=9Cbung?= Montag)"),
    ("word-koi8", b" =?koi8-r?b?9dLPyw==?="),
    ("word-unknown", b" =?x-none?q?=C3=9Cbung?= Montag"),
    ("word-broken", b" =?utf-8?x?=C3=9Cbung?= Montag"),
    ("word-raw-utf8", b" \xc3\x9cbung Montag"),
    ("word-raw-latin", b" \xdcbung Montag"),
];

/// Address syntax variants (RFC 5322 §3.4, §4.4).
const MAILBOXES: [(&str, &[u8]); 11] = [
    ("mailbox-plain", b" user@domain.org"),
    ("mailbox-spaces", b" user @ domain.org"),
    ("mailbox-folded", b" Ann\n <user\n @domain.org>"),
    ("mailbox-comments", b" Ann (Smith) <user(home)@domain.org>"),
    ("mailbox-comment-behind", b" user@domain.org (Ann)"),
    ("mailbox-quoted", b" \"Smith, Ann\" <\"user\"@domain.org>"),
    ("mailbox-escaped", b" \"Ann \\\"the first\\\" Smith\" <user@domain.org>"),
    ("mailbox-route", b" Ann <@relay.example:user@domain.org>"),
    ("mailbox-group", b" Friends: user@domain.org, Ann <ann@domain.org>;"),
    ("mailbox-group-empty", b" Friends:;"),
    ("mailbox-list", b" a@b.c,user@domain.org ,\n\tAnn <ann@domain.org>"),
];

/// Date syntax variants, mostly of 3 March 2020 (RFC 5322 §3.3, §4.3).
const DATES: [(&str, &[u8]); 18] = [
    ("date-usual", b" Tue, 3 Mar 2020 10:11:12 +0100"),
    ("date-late", b" Tue, 3 Mar 2020 23:59:59 -1100"),
    ("date-early", b" Tue, 3 Mar 2020 00:00:01 +1400"),
    ("date-short-year", b" 3 Mar 20 10:11 GMT"),
    ("date-named-zone", b" Tue, 03 Mar 2020 23:30:00 EST"),
    ("date-comment", b" Tue, 3 Mar 2020 23:30:00 -0800 (PST)"),
    ("date-no-zone", b" Tue, 3 Mar 2020 10:11:12"),
    ("date-no-time", b" 3 Mar 2020"),
    ("date-wrong-weekday", b" Mon, 3 Mar 2020 10:11:12 +0000"),
    ("date-folded", b" Tue,\n 3\n Mar 2020\n\t10:11:12 +0000"),
    ("date-ctime", b" Tue Mar  3 10:11:12 2020"),
    ("date-dashes", b" 3-Mar-2020 10:11:12 +0000"),
    ("date-numbers", b" 2020-03-03 10:11:12"),
    ("date-impossible", b" Sun, 31 Feb 2020 10:11:12 +0000"),
    ("date-words", b" yesterday"),
    ("date-empty", b""),
    ("date-two", b" Tue, 3 Mar 2020 10:11:12 +0000\nDate: Sat, 7 Mar 2020 10:11:12 +0000"),
    ("date-before-1970", b" Wed, 31 Dec 1969 10:11:12 +0000"),
];

/// Charset, transfer encoding and bytes of text bodies (RFC 2045 §6).
const TEXTS: [(&str, &str, &str, &[u8]); 14] = [
    ("text-qp", "utf-8", "quoted-printable", b"gar=\nden gate Gr=C3=\n=BC=C3=9Fe"),
    ("text-base64", "utf-8", "base64", b"Z2FyZGVu\nIGdhdGUg\nR3LDvMOf\nZQ=="),
    ("text-utf8", "utf-8", "8bit", b"garden gate Gr\xc3\xbc\xc3\x9fe"),
    ("text-utf7", "utf-7", "7bit", b"garden gate Gr+APwA3w-e"),
    ("text-utf16", "utf-16be", "base64", b"AEcAcgD8AN8AZQ=="),
    ("text-latin", "iso-8859-1", "8bit", b"garden gate Gr\xfc\xdfe"),
    ("text-latin-qp", "\"ISO-8859-1\"", "Quoted-Printable", b"Gr=FC=DFe"),
    ("text-dos", "cp437", "quoted-printable", b"Gr=81=E1e"),
    ("text-russian", "koi8-r", "base64", b"9dLPyw=="),
    ("text-korean", "cp949", "8bit", b"\xc7\xd1\xb1\xdb"),
    ("text-japanese", "iso-2022-jp", "7bit", b"\x1b$B$3$s$K$A$O\x1b(B"),
    ("text-ascii", "us-ascii", "8bit", b"Gr\xc3\xbc\xc3\x9fe"),
    ("text-unknown-charset", "x-none", "7bit", b"garden gate"),
    ("text-unknown-encoding", "utf-8", "8-bit", b"greenhouse"),
];

/// Whole messages: other fields, and parts (RFC 2046 §5).
const WHOLE: [(&str, &[u8]); 22] = [
    (
        "field-repeated",
        b"X-Note: first\nSubject: one\nTo: a@example.org\nX-Note: second\nSubject: two\nTo: b@example.org\n\nx\n",
    ),
    ("field-empty", b"X-Note:\nSubject: \nFrom:\n\nx\n"),
    ("field-case", b"SUBJECT: LOUD\nx-nOTE: Loud\n\nx\n"),
    ("field-space", b"X-Note : spaced\nSubject\t: spaced\n\nx\n"),
    (
        "field-list",
        b"List-Post: <mailto:gardeners@example.org>\nList-Unsubscribe: <https://example.org/leave>,\n <mailto:leave@example.org>\n\nx\n",
    ),
    (
        "field-ids",
        b"Message-ID: <one.two@example.org>\nReferences: <zero@example.org>\n <half@example.org>\n\nx\n",
    ),
    ("field-none", b"\nThe garden gate\n"),
    ("text-lines", b"Subject: x\n\nThe garden\ngate  is open\n"),
    ("text-html", b"Content-Type: text/html\n\n<p>The <b>garden</b> gate &amp;</p>\n"),
    ("text-calendar", b"Content-Type: text/calendar\n\nSUMMARY:garden gate\n"),
    ("text-none", b"Content-Type: application/x-note\n\ngarden gate\n"),
    (
        "parts-equals",
        b"Content-Type: multipart/mixed; boundary==_mf00\n\n--=_mf00\n\nThe garden gate\n\
          --=_mf00\nContent-Type: text/plain; name=plan.txt\n\nThe lawn\n--=_mf00--\n",
    ),
    (
        "parts-never",
        b"Content-Type: multipart/alternative; boundary=\"never\"\n\nThe garden gate\n",
    ),
    (
        "parts-around",
        b"Content-Type: multipart/mixed; boundary=b\n\nThe lawn\n--b\n\nThe garden gate\n--b--\nThe lawn\n",
    ),
    (
        "parts-names",
        b"Content-Type: multipart/mixed; boundary=b\n\n\
          --b\nContent-Type: application/pdf; name=\"garden plan.pdf\"\n\nThe lawn\n\
          --b\nContent-Type: application/pdf\n\
          Content-Disposition: attachment; filename=\"=?utf-8?q?=C3=9Cbung?=\"\n\nThe lawn\n--b--\n",
    ),
    (
        "parts-names-encoded",
        b"Content-Type: multipart/mixed; boundary=b\n\n\
          --b\nContent-Type: application/pdf\n\
          Content-Disposition: attachment;\n filename*=utf-8''%C3%9Cbung\n\nThe lawn\n--b--\n",
    ),
    (
        "parts-names-continued",
        b"Content-Type: multipart/mixed; boundary=b\n\n\
          --b\nContent-Type: application/pdf\n\
          Content-Disposition: attachment;\n filename*0=\"garden pl\";\n filename*1=\"an.pdf\"\n\nThe lawn\n--b--\n",
    ),
    (
        "parts-fields",
        b"Content-Type: multipart/mixed; boundary=b\n\n\
          --b\nContent-Description: =?utf-8?q?=C3=9Cbung?=\n\tMontag\nX-Note: lawn\n\nx\n--b--\n",
    ),
    (
        "parts-message",
        b"Subject: outer\nContent-Type: multipart/mixed; boundary=b\n\n\
          --b\nContent-Type: message/rfc822\n\n\
          From: user @ domain.org\nSubject: Summer\n\tgarden party\n\
          Content-Type: text/plain\nContent-Transfer-Encoding: quoted-printable\n\n\
          The gar=\nden gate\n--b--\n",
    ),
    (
        "parts-message-alone",
        b"Subject: outer\nContent-Type: message/rfc822\n\nSubject: =?utf-8?q?=C3=9Cbung?=\n\nThe garden gate\n",
    ),
    (
        "parts-alternative",
        b"Content-Type: multipart/alternative; boundary=b\n\n\
          --b\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: base64\n\nR3LDvMOfZQ==\n\
          --b\nContent-Type: text/html; charset=windows-1252\nContent-Transfer-Encoding: quoted-printable\n\n\
          <i>Gr=FC=DFe</i> =80 5\n--b--\n",
    ),
    (
        "parts-report",
        b"Content-Type: multipart/report; report-type=delivery-status; boundary=b\n\n--b\n\nNot delivered\n\
          --b\nContent-Type: message/delivery-status\n\nReporting-MTA: dns; relay.example\n\n\
          --b\nContent-Type: text/rfc822-headers\n\nSubject: =?utf-8?q?=C3=9Cbung?=\n\n--b--\n",
    ),
];

/// Returns all messages.
pub fn messages() -> Vec<Message> {
    let words = WORDS.map(|(name, words)| (name, in_every_field(&[words, b" <ann@example.org>"].concat())));
    let mailboxes = MAILBOXES.map(|(name, mailboxes)| (name, in_every_field(mailboxes)));
    let dates = DATES.map(|(name, date)| (name, [b"Date:".as_slice(), date, b"\n\nx\n"].concat()));
    let texts = TEXTS.map(|(name, charset, encoding, body)| {
        let media_type = format!("Content-Type: text/plain; charset={charset}");
        let header = format!("{media_type}\nContent-Transfer-Encoding: {encoding}\n\n");
        (name, [header.as_bytes(), body, b"\n"].concat())
    });
    let whole = WHOLE.map(|(name, message)| (name, message.to_vec()));
    let all = words.into_iter().chain(mailboxes).chain(dates).chain(texts).chain(whole);
    all.map(|(name, message)| Message { name: name.to_owned(), bytes: with_crlf(&message) }).collect()
}

fn in_every_field(value: &[u8]) -> Vec<u8> {
    let fields = FIELDS.map(|name| [name.as_bytes(), b":", value, b"\n"].concat());
    [fields.concat().as_slice(), b"\nx\n"].concat()
}

fn with_crlf(message: &[u8]) -> Vec<u8> {
    let lines: Vec<&[u8]> = message.split(|byte| *byte == b'\n').collect();
    lines.join(b"\r\n".as_slice())
}
