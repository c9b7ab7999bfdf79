//! mbox files in the forms that real programs write.

use std::io::Cursor;

use mailstore::import::Uidl;
use mailstore::ports::MessageWithContent;
use proptest::prelude::*;

use super::*;
use crate::flags::names;
use crate::mbox::encoding::encode;

const FROM: &str = "From ada@example.net Mon Mar  2 11:00:00 2026\n";
const HEADER: &str = "From: ada@example.net\nSubject: x\n";

fn read(text: &[u8]) -> (Contents, Vec<bytes::Bytes>) {
    let contents = scan(&mut Cursor::new(text)).expect("readable");
    let at = |offset: u64| usize::try_from(offset).expect("small");
    let decode = |entry: &Entry| entry.decode(&text[at(entry.start)..at(entry.end)]).expect("unchanged").0;
    let messages = contents.entries.iter().map(decode).collect();
    (contents, messages)
}

/// Checks the messages, written with LF, and the doubts with their lines.
#[track_caller]
fn check(text: &str, expected: &[&str], ambiguities: &[(Ambiguity, u64)]) {
    let (contents, messages) = read(text.as_bytes());
    let messages: Vec<_> = messages.iter().map(|message| String::from_utf8_lossy(message)).collect();
    let expected: Vec<_> = expected.iter().map(|message| message.replace('\n', "\r\n")).collect();
    assert_eq!(messages, expected, "{text}");
    let found = contents
        .ambiguities
        .iter()
        .flat_map(|(ambiguity, lines)| lines.iter().map(|line| (*ambiguity, *line)));
    assert_eq!(Vec::from_iter(found), ambiguities, "{text}");
}

/// Checks the flags of a message with this header, and what is left of the header.
#[track_caller]
fn check_header(from: &str, header: &str, flags: &str, left: &str) {
    let (contents, messages) = read(format!("{from}{header}\nx\n\n").as_bytes());
    assert_eq!(Vec::from_iter(names(&contents.entries[0].flags)).join(" "), flags);
    assert_eq!(messages, [format!("{left}\nx\n").replace('\n', "\r\n")]);
}

#[test]
fn separators_of_all_writers_divide_messages() {
    let message = format!("{HEADER}\nbody\n");
    for from in [
        FROM,
        "From 1612@xxx Thu Apr 16 09:53:04 +0000 2015\n",
        "From - Mon Mar 02 11:00:00 2026\n",
        "From - Mon, 02 Mar 2026 11:00:00 +0100\n",
        "From ada at example.net  Mon Mar  2 11:00 MET DST 2026\n",
        "From 8f72bad1baf19a53459661343e21d6491c3908d3 Mon Sep 17 00:00:00 2001\n",
        "From \n",
        "From - \n",
        "From MAILER-DAEMON\n",
        "From - Mo Mär 2 11:00:00 2026\n",
    ] {
        let text = format!("{from}{message}\n").repeat(5);
        for text in [text.replace('\n', "\r\n"), format!("\u{feff}{text}"), format!("\n\n{text}"), text] {
            check(&text, &[message.as_str(); 5], &[]);
        }
    }
}

#[test]
fn body_lines_are_unquoted_and_sentences_are_not_separators() {
    let patch = format!("From 8f72bad1 Mon Sep 17 00:00:00 2001\n{HEADER}");
    let text =
        format!("{FROM}{HEADER}\nFrom here on\n\nFrom the log:\nError: x\n>From a\n>>From b\n\n{patch}\n\n");
    let message = format!("{HEADER}\nFrom here on\n\nFrom the log:\nError: x\nFrom a\n>From b\n\n{patch}\n");
    check(&text, &[&message], &[]);
}

#[test]
fn envelopes_of_earlier_files_are_dropped() {
    let message = format!("{HEADER}\nx\n");
    check(&format!("{FROM}>{FROM}{message}\n{FROM}{FROM}{message}\n"), &[&message, &message], &[]);
}

#[test]
fn correct_content_length_delimits_an_unquoted_body() {
    let body = format!(">From x\n\n{FROM}{HEADER}");
    let text = |fields: &str, length: usize| {
        format!("{FROM}{fields}Content-Length: {length}\n\n{body}\n{FROM}{HEADER}\ny\n")
    };
    let (whole, last) = (format!("\n{body}"), format!("{HEADER}\ny\n"));
    check(&text("Status: O\n", body.len()), &[&whole, &last], &[]);
    check(&text("", body.len()), &[&whole, &last], &[(Ambiguity::Covered, 6)]);
    for wrong in [3, 100_000] {
        check(&text("", wrong), &["\nFrom x\n", &format!("{HEADER}\n"), &last], &[]);
    }
    // mutt counts a body without its final newline, and procmail one with the blank line after it.
    check(
        &format!("{FROM}Content-Length: 1\n\nx\n{FROM}Content-Length:3\n\ny\n\n{FROM}{last}"),
        &["\nx", "\ny\n\n", &last],
        &[],
    );
}

#[test]
fn ambiguous_lines_are_reported() {
    let message = format!("{HEADER}\nx\n");
    let two = [message.as_str(); 2];
    check(&format!("{FROM}{message}{FROM}{message}"), &two, &[(Ambiguity::NoBlankLine, 6)]);
    check(&format!("{FROM}{message}\nFrom ada\n{message}"), &two, &[(Ambiguity::NoDate, 7)]);
    check(&format!("lost\n{FROM}{message}"), &[&message], &[(Ambiguity::LeadingText, 2)]);
    let quoting = format!("{message}\n{FROM}and no header\n");
    check(&format!("{FROM}{quoting}"), &[&quoting], &[(Ambiguity::NoHeader, 7)]);
    check(&format!("{FROM}{HEADER}\ncut"), &[&format!("{HEADER}\ncut")], &[(Ambiguity::Truncated, 5)]);
    check(&format!("{FROM}Status: O\nContent-Length: 9\n\nx\n"), &["\nx\n"], &[(Ambiguity::Truncated, 5)]);
    // Thunderbird's own fields leave no doubt.
    check(&format!("{FROM}X-Mozilla-Status: 0000\n{message}").repeat(2), &two, &[]);
}

#[test]
fn truncated_message_is_not_taken_for_the_complete_one() {
    let digest = |body: &str| read(format!("{FROM}{HEADER}\n{body}").as_bytes()).0.entries[0].digest;
    assert_ne!(digest("hal"), digest("half\n"));
}

/// The value is the one that released versions have written to their state files.
#[test]
fn message_identity_ignores_flags_and_matches_existing_state_files() {
    let expected = digest(&[HEADER.as_bytes(), &1_u32.to_be_bytes()].concat());
    for fields in ["", "Status: RO\nX-Keywords: a\n b\nX-UID: 3\n"] {
        let (contents, _) = read(format!("{FROM}{HEADER}{fields}\nx\n").as_bytes());
        assert_eq!(contents.entries[0].digest, expected);
    }
}

#[test]
fn status_fields_become_flags() {
    let unix = |fields: &str, flags: &str| check_header(FROM, &format!("{HEADER}{fields}"), flags, HEADER);
    unix("Status: RO\nX-Status: AF\n", "\\Answered \\Flagged \\Seen");
    unix(
        "status: O\nX-Status: DT\nX-UID: 1\nX-Keywords: $Work a,b\n  Old   \n",
        "\\Deleted \\Draft $Work a,b Old",
    );
    unix("X-Keywords: work, later\n", "work later");
    check_header(FROM, "X-Label: todo, two words\n", "todo", "X-Label: todo, two words\n");
    let thunderbird = "X-Account-Key: account1\nX-Mozilla-Status: 1007\nX-Mozilla-Status2: 10a00000\nX-Mozilla-Keys: $label1 junk   \n";
    let flags = "\\Answered \\Flagged \\Deleted \\Seen $Forwarded $MDNSent $label1 junk";
    check_header(FROM, thunderbird, flags, "X-Account-Key: account1\n");
}

#[test]
fn fields_of_the_sender_are_not_flags() {
    let kept = |from: &str, header: &str| check_header(from, header, "", header);
    kept(FROM, "Received: x\nStatus: APPROVED\nX-Status: DELIVERED\n");
    kept(FROM, "Received: x\nX-Mozilla-Status: 0009\nX-Facteur-Export: date=5 zone=0 lines=2 raw\n");
    kept(
        "From 7@xxx Thu Apr 16 09:53:04 +0000 2015\n",
        "X-GM-THRID: 7\nStatus: RO\nX-Status: D\nContent-Length: 2\n",
    );
    check_header(FROM, "X-Mozilla-Status: 0000\nStatus: RO\nX-Status: D\n", "", "Status: RO\nX-Status: D\n");
    check_header(FROM, "Received: x\nX-Status: D\n", "", "Received: x\n");
    // Earlier versions exported the sender's fields unchanged, before their own.
    check_header(
        FROM,
        "X-Status: D\nX-UID: 1\nStatus: RO\nX-Status: \nX-Keywords: \n",
        "\\Seen",
        "X-Status: D\n",
    );
}

#[test]
fn uids_count_only_if_the_first_message_covers_them() {
    let scan = |headers: &[&str]| {
        read(String::from_iter(headers.iter().map(|header| format!("{FROM}{header}\n\nx\n\n"))).as_bytes()).0
    };
    let contents = scan(&[
        "Subject: DON'T DELETE THIS MESSAGE -- FOLDER INTERNAL DATA\nX-IMAP: 1200000000 0000000009 $Work",
        "X-UID: 3",
        "X-UID: 4294967290",
        "X-UID: 7",
        "X-UID: 5",
        "X-Mozilla-Status: 0009",
    ]);
    assert_eq!((contents.uid_validity, contents.uid_next), (UidValidity::new(1_200_000_000), Uid::new(10)));
    let uids = Vec::from_iter(contents.entries.iter().map(|entry| entry.uid.map(Uid::get)));
    assert_eq!((uids, contents.expunged), (vec![Some(3), None, Some(7), None], 1));
    assert_eq!(scan(&["Subject: a", "X-IMAPbase: 5 9\nX-UID: 1"]).uid_validity, None);
}

#[test]
fn lines_beyond_the_scan_buffer_are_kept_whole() {
    let long = "y".repeat(DIGEST_BYTES_MAX + 7);
    let message = format!("Subject: {long}\n\n{long}\n");
    check(&format!("{FROM}{message}\n").repeat(2), &[&message, &message], &[]);
}

/// Pieces that mean something to the scanner.
const PIECES: &str = "(From - Mon Mar  2 11:00:00 2026\n|From \n|From |>|\n|\r\n|\r| |To: b\r\n|Date: c\n|Content-Length: [07]\r\n\
    |X-Status: D\r\n|Status|:|X-Mozilla-Status: 0008\r\n|X-Facteur-Export: date=1 zone=0 lines=1\r\n|X-Facteur-Quoted-|x|\u{0}){0,24}";

proptest! {
    #[test]
    fn any_text_has_ordered_and_distinct_messages(text in PIECES) {
        let text = format!("From \n{text}");
        let (contents, _) = read(text.as_bytes());
        let mut at = 0;
        for entry in &contents.entries {
            prop_assert!(at < entry.start && entry.start <= entry.end);
            at = entry.end;
        }
        let digests: std::collections::BTreeSet<_> = contents.entries.iter().map(|entry| entry.digest).collect();
        prop_assert_eq!(digests.len(), contents.entries.len());
    }

    #[test]
    fn encoding_is_reversible(texts in proptest::collection::vec(PIECES, 1..4)) {
        let mut file = Vec::new();
        for text in &texts {
            let message = MessageWithContent {
                content: text.clone().into(),
                flags: NamedFlags::default(),
                internal_date: InternalDate { seconds: -1, zone_minutes: 90 },
                saved: None,
                uid: None,
                uidl: Uidl::parse("raw"),
            };
            encode(&mut file, &message, None).expect("written");
        }
        let (contents, messages) = read(&file);
        prop_assert_eq!(messages, texts);
        prop_assert!(contents.ambiguities.is_empty() && contents.entries.iter().all(|entry| entry.flags == NamedFlags::default()));
    }
}
