//! Pages have only some header fields, and the answers for all others stay the same.

use replicas::ReadKind;
use serde_json::json;

use super::{reads, restart, world_with};
use crate::jmap::User;
use crate::support::mail;

const MESSAGES: u64 = 20;
/// The sizes of an ordinary header, of a large one, and of one that no summary has.
const HEADER_BYTES: [usize; 3] = [100, 12_000, 20_000];

fn tagged(header_bytes: usize) -> impl Iterator<Item = Vec<u8>> {
    (1..=MESSAGES).map(move |number| {
        let fields = format!(
            "X-Padding: {}\r\nX-Tag: tag-{number}.\r\n",
            "x".repeat(header_bytes)
        );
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
            (
                "FETCH 1:* (BODY.PEEK[HEADER.FIELDS (subject X-Priority)])",
                "Subject: number-7.",
            ),
        ] {
            let answer = restart(&mut world).await.ok(command).await.concat();
            assert!(
                answer.contains(expected) && !answer.contains("From:"),
                "{command}: {answer}"
            );
            let counts = [ReadKind::Body, ReadKind::Summary, ReadKind::Page].map(|kind| reads(&world, kind));
            assert_eq!(counts, [0, 0, 1], "{command} with {header_bytes} bytes");
        }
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
            (
                "FETCH 1:* (BODY.PEEK[HEADER.FIELDS (Subject X-Tag)])",
                "X-Tag: tag-7.",
            ),
            (
                "FETCH 1:* (BODY.PEEK[HEADER.FIELDS.NOT (Subject X-Padding)])",
                "X-Tag: tag-7.",
            ),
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
        for (property, expected) in [
            ("subject", "number-7."),
            ("header:X-Tag:asText", "tag-7."),
            ("headers", "tag-7."),
        ] {
            let emails = user.ok("Email/get", json!({ "properties": [property] })).await;
            assert!(
                emails.to_string().contains(expected),
                "{property} with {header_bytes} bytes"
            );
        }
    }
}
