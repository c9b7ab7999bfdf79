//! Pages have only some header fields, and the answers for all others stay the same.

use std::collections::BTreeSet;

use replicas::ReadKind;
use serde_json::json;

use super::{reads, restart, world_with};
use crate::jmap::User;
use crate::support::mail;

const MESSAGES: u64 = 20;
/// The sizes of an ordinary header, of a large one, and of one that no summary has.
const HEADER_BYTES: [usize; 3] = [100, 12_000, 20_000];
/// What clients fetch to list a folder: the client, its other items, and its header fields.
const LISTINGS: &[(&str, &str, &str)] = &[
    (
        "Alpine",
        "UID ENVELOPE INTERNALDATE RFC822.SIZE FLAGS",
        "Newsgroups Content-MD5 Content-Disposition Content-Language Content-Location resent-to resent-date resent-from \
         resent-cc resent-subject Followup-To References",
    ),
    (
        "Android's Email",
        "UID FLAGS INTERNALDATE RFC822.SIZE",
        "date subject from content-type to cc message-id",
    ),
    (
        "aerc with `headers = list-id`",
        "BODYSTRUCTURE ENVELOPE INTERNALDATE FLAGS UID RFC822.SIZE",
        "list-id date subject from sender reply-to to cc bcc in-reply-to message-id references",
    ),
    (
        "Delta Chat 1",
        "UID INTERNALDATE RFC822.SIZE",
        "MESSAGE-ID DATE X-MICROSOFT-ORIGINAL-MESSAGE-ID FROM IN-REPLY-TO REFERENCES CHAT-VERSION AUTO-SUBMITTED \
         AUTOCRYPT-SETUP-MESSAGE",
    ),
    (
        "Delta Chat 2",
        "UID RFC822.SIZE",
        "MESSAGE-ID DATE X-MICROSOFT-ORIGINAL-MESSAGE-ID FROM CONTENT-TYPE SECURE-JOIN CHAT-VERSION CHAT-IS-POST-MESSAGE \
         AUTOCRYPT-SETUP-MESSAGE",
    ),
    ("Geary", "ENVELOPE FLAGS INTERNALDATE RFC822.SIZE", "References"),
    (
        "Horde IMP",
        "ENVELOPE FLAGS RFC822.SIZE UID",
        "content-type importance list-post x-priority resent-date resent-from",
    ),
    (
        "K-9 Mail, Thunderbird for Android",
        "UID FLAGS INTERNALDATE RFC822.SIZE",
        "date subject from content-type to cc bcc reply-to message-id references in-reply-to list-post list-unsubscribe \
         sender X-K9mail-Identity Chat-Version",
    ),
    ("mbsync", "UID FLAGS RFC822.SIZE", "X-TUID MESSAGE-ID"),
    (
        "mutt, NeoMutt with `autocrypt`",
        "UID FLAGS INTERNALDATE RFC822.SIZE",
        "DATE FROM SENDER SUBJECT TO CC MESSAGE-ID REFERENCES CONTENT-TYPE CONTENT-DESCRIPTION IN-REPLY-TO REPLY-TO LINES \
         LIST-POST LIST-SUBSCRIBE LIST-UNSUBSCRIBE X-LABEL X-ORIGINAL-TO AUTOCRYPT",
    ),
    (
        "Roundcube with its cache and the filter plugin",
        "UID RFC822.SIZE FLAGS INTERNALDATE",
        "DATE FROM TO SUBJECT CONTENT-TYPE CC REPLY-TO LIST-POST DISPOSITION-NOTIFICATION-TO X-PRIORITY LIST-ID \
         CONTENT-TRANSFER-ENCODING BCC IN-REPLY-TO MAIL-FOLLOWUP-TO MAIL-REPLY-TO MESSAGE-ID REFERENCES RESENT-BCC \
         RETURN-PATH SENDER X-DRAFT-INFO",
    ),
    (
        "SnappyMail",
        "UID RFC822.SIZE INTERNALDATE FLAGS BODYSTRUCTURE",
        "Message-ID Content-Type From To Cc Bcc Sender Reply-To Delivered-To In-Reply-To References Date Subject \
         X-MSMail-Priority Importance X-Priority X-Draft-Info Disposition-Notification-To X-Confirm-Reading-To \
         Authentication-Results X-DKIM-Authentication-Results List-Unsubscribe Autocrypt X-Spamd-Result X-Spam-Status \
         X-Spam-Flag X-Spam-Info X-Bogosity X-Virus X-Virus-Scanned X-Virus-Status",
    ),
    ("SOGo", "UID FLAGS ENVELOPE RFC822.SIZE BODYSTRUCTURE", "X-PRIORITY"),
    (
        "Thunderbird",
        "UID RFC822.SIZE FLAGS",
        "From To Cc Bcc Subject Date Message-ID Priority X-Priority References Newsgroups In-Reply-To Content-Type Reply-To \
         Received",
    ),
];

fn tagged(header_bytes: usize) -> impl Iterator<Item = Vec<u8>> {
    (1..=MESSAGES).map(move |number| {
        let fields = format!("X-Padding: {}\r\nX-Tag: tag-{number}.\r\n", "x".repeat(header_bytes));
        [fields.into_bytes(), mail(&format!("number-{number}."), "text")].concat()
    })
}

#[tokio::test(start_paused = true)]
async fn listing_fields_come_from_a_page_whatever_the_size_of_the_header() {
    for header_bytes in HEADER_BYTES {
        let mut world = world_with(1, tagged(header_bytes)).await;
        restart(&mut world).await.ok("SORT (DATE) UTF-8 ALL").await;
        for (command, expected) in [
            ("SEARCH SUBJECT number-7.", "* SEARCH 7"),
            ("SEARCH FUZZY FROM ada", " 20"),
            ("FETCH 1:* (BODY.PEEK[HEADER.FIELDS (subject X-Priority)])", "Subject: number-7."),
        ] {
            let answer = restart(&mut world).await.ok(command).await.concat();
            assert!(answer.contains(expected) && !answer.contains("From:"), "{command}: {answer}");
            let counts = [ReadKind::Body, ReadKind::Summary, ReadKind::Page].map(|kind| reads(&world, kind));
            assert_eq!(counts, [0, 0, 1], "{command} with {header_bytes} bytes");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn page_answers_the_listing_of_each_client() {
    let line = |name: &str| format!("{}: listed", name.to_ascii_lowercase());
    let names = LISTINGS.iter().flat_map(|(_, _, fields)| fields.split(' '));
    let lines: BTreeSet<String> = names.map(line).collect();
    let header = Vec::from_iter(lines).join("\r\n");
    let messages = (1..=MESSAGES).map(|number| format!("{header}\r\n\r\n{number}\r\n").into_bytes());
    let mut world = world_with(1, messages).await;
    restart(&mut world).await.ok("FETCH 1:* (ENVELOPE)").await;
    for (client, items, fields) in LISTINGS {
        let command = format!("UID FETCH 1:* ({items} BODY.PEEK[HEADER.FIELDS ({fields})])");
        let answer = restart(&mut world).await.ok(&command).await.concat();
        for name in fields.split(' ') {
            assert!(answer.contains(&line(name)), "{client} lacks {name}: {answer}");
        }
        let counts = [ReadKind::Body, ReadKind::Summary, ReadKind::Page].map(|kind| reads(&world, kind));
        assert_eq!(counts, [0, 0, 1], "{client}");
    }
}

#[tokio::test(start_paused = true)]
async fn other_fields_are_found_although_pages_and_the_cache_lack_them() {
    for header_bytes in HEADER_BYTES {
        let mut world = world_with(1, tagged(header_bytes)).await;
        restart(&mut world).await.ok("SORT (DATE) UTF-8 ALL").await;
        for (command, expected) in [
            ("SEARCH HEADER X-Tag tag-7.", "* SEARCH 7"),
            ("SEARCH OR SUBJECT number-3. HEADER X-Tag tag-7.", "* SEARCH 3 7"),
            ("SEARCH TEXT tag-7.", "* SEARCH 7"),
            ("FETCH 7 (BODY.PEEK[HEADER])", "X-Tag: tag-7."),
            ("FETCH 1:* (BODY.PEEK[HEADER.FIELDS (Subject X-Tag)])", "X-Tag: tag-7."),
            ("FETCH 1:* (BODY.PEEK[HEADER.FIELDS.NOT (Subject X-Padding)])", "X-Tag: tag-7."),
        ] {
            let mut client = restart(&mut world).await;
            client.ok("FETCH 1:* (ENVELOPE)").await;
            let answer = client.ok(command).await.concat();
            assert!(answer.contains(expected), "{command} with {header_bytes} bytes");
            if header_bytes < 16_000 && !command.contains("TEXT") {
                assert_eq!(reads(&world, ReadKind::Body), 0, "{command}");
            }
        }
        let mut user = User::start(&world);
        for (property, expected) in
            [("subject", "number-7."), ("header:X-Tag:asText", "tag-7."), ("headers", "tag-7.")]
        {
            let emails = user.ok("Email/get", json!({ "properties": [property] })).await;
            assert!(emails.to_string().contains(expected), "{property} with {header_bytes} bytes");
        }
    }
}
