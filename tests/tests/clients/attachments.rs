//! Search inside attachments, with the real extractor in its child process.

use cluster_tests::damage::files;
use cluster_tests::jmap::Jmap;
use cluster_tests::ports::free_address;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, lmtp, wait, watch};
use serde_json::json;
use testkit::documents::{self, docx, pdf, xlsx, zip};

fn enabled() -> ServerOptions {
    ServerOptions::default().set("storage", "attachment_search", "true")
}

fn with_pdf(document: Vec<u8>) -> Vec<u8> {
    documents::message("Document", "application/pdf", &[document])
}

fn extractions(server: &Server, outcome: &str) -> f64 {
    let name = format!("facteur_attachment_extraction_duration_seconds_count{{outcome=\"{outcome}\"}}");
    watch::metric(server, &name).unwrap_or(0.0)
}

fn in_inbox(server: &Server, user: &str) -> Imap {
    let mut client = Imap::login_as(server.access(), user);
    client.ok("SELECT INBOX");
    client
}

fn search(client: &mut Imap, key: &str, text: &str) -> Vec<u64> {
    let command = format!("SEARCH CHARSET UTF-8 {key} {{{}+}}\r\n{text}", text.len());
    client.ok(command).found()
}

/// Waits until the index has every message, of which there must be enough for a search to use it.
fn await_index(server: &Server, client: &mut Imap) {
    let messages = client.count("INBOX");
    wait::until("the index", || {
        client.ok("SEARCH BODY absent");
        let indexes = server.admin_json(&["group", "show-text-index"]);
        let counts = indexes.as_array()?.iter().filter_map(|index| index["messages"].as_u64());
        (counts.sum::<u64>() == messages).then_some(())
    });
}

fn fillers() -> Vec<Vec<u8>> {
    (0..500).map(|number| format!("Subject: Other\r\n\r\n{number}\r\n").into_bytes()).collect()
}

#[test]
fn hostile_documents_cost_their_own_search_some_seconds_once() {
    let server = Server::start_with(enabled());
    let access = server.access();
    let deliver = |user: &String, document| {
        let replies = lmtp::deliver(access.lmtp, std::slice::from_ref(user), &with_pdf(document));
        assert!(replies.expect("a reply")[0].starts_with("250"));
    };
    deliver(&access.user, documents::pdf_that_exhausts_time());
    deliver(&access.user, documents::pdf_that_exhausts_memory());
    deliver(&access.user, documents::pdf_that_exhausts_stack());
    deliver(&access.user, b"%PDF-1.7\ndamaged".to_vec());
    deliver(&access.user, pdf("Invoice 4711"));
    let mut victim = in_inbox(&server, &access.user);
    let tag = victim.begin("SEARCH BODY 4711").expect("sent");

    deliver(&access.other_user, pdf("Receipt 815"));
    assert_eq!(search(&mut in_inbox(&server, &access.other_user), "BODY", "815"), [1]);

    assert_eq!(victim.end(&tag).expect("a response").found(), [5]);
    for reason in ["too much CPU time", "too much memory", "damaged"] {
        wait::until(reason, || {
            server.has_logged(&["searches miss text of an attachment", reason]).then_some(())
        });
    }
    assert_eq!(search(&mut victim, "BODY", "4711"), [5]);
    assert_eq!(
        ["extracted", "empty", "too_large", "unreadable"].map(|outcome| extractions(&server, outcome)),
        [2.0, 1.0, 2.0, 1.0]
    );
    assert_eq!(extractions(&server, "interrupted"), 0.0);
}

#[test]
fn words_are_found_in_every_format_with_and_without_the_index() {
    let address = free_address();
    let mut server = Server::start_with(enabled().set("jmap", "http", &format!("[\"{address}\"]")));
    let user = server.access().user.clone();
    let office = |media_type, document| documents::message("Document", media_type, &[document]);
    let forwarded = b"Subject: Fwd\r\nContent-Type: message/rfc822\r\n\r\n".to_vec();
    let messages = [
        with_pdf(pdf("Facture réglée")),
        office("text/plain", docx("Kündigung")),
        office("image/png", xlsx(r#"<row><c t="inlineStr"><is><t>Итого</t></is></c></row>"#)),
        office("application/xml", "<name>Strat&#233;gie</name>".into()),
        office("application/zip", zip(&[("content.xml", "<p>Presupuesto año</p>")])),
        [forwarded, with_pdf(pdf("Quittung"))].concat(),
    ];
    let words = ["facture RÉGLÉE", "kündigung", "итого", "stratégie", "año", "quittung"];
    let mut client = in_inbox(&server, &user);
    client.append_all("INBOX", &messages);
    client.ok("CREATE Saved");
    let mut jmap = Jmap::connect(address, &user).expect("a session");
    for is_indexed in [false, true] {
        if is_indexed {
            client.append_all("INBOX", &fillers());
            await_index(&server, &mut client);
        }
        for (word, number) in words.iter().zip(1..) {
            assert_eq!(search(&mut client, "BODY", word), [number], "{word}");
            assert_eq!(search(&mut client, "TEXT", word), [number], "{word}");
            let query = json!({ "filter": { "text": word }, "calculateTotal": true });
            assert_eq!(jmap.call("Email/query", query).expect("a result")["total"], 1, "{word}");
        }
        let filter = json!({ "text": "réglée" });
        let ids = jmap.call("Email/query", json!({ "filter": filter })).expect("a result")["ids"].take();
        let snippets =
            jmap.call("SearchSnippet/get", json!({ "filter": filter, "emailIds": ids })).expect("a result");
        assert_eq!(snippets["list"][0]["preview"], "Facture <mark>réglée</mark>");
        // A saved search is the same on every replica, whatever its setting.
        let saved = if is_indexed { "BODY ung" } else { "BODY quittung" };
        client.ok(format!("SETMETADATA Saved (/private/vendor/facteur/search \"{saved}\")"));
        assert_eq!(client.count("Saved"), 0);
    }
    assert_eq!(extractions(&server, "extracted"), 6.0);

    // The index that a node has built with one value of the setting must not answer for the other.
    for (value, expected) in [("false", vec![]), ("true", vec![6])] {
        server.reconfigure(|options| options.set("storage", "attachment_search", value));
        server.stop();
        server.restart();
        let mut client = in_inbox(&server, &user);
        assert_eq!(search(&mut client, "BODY", "quittung"), expected);
        await_index(&server, &mut client);
        assert_eq!(search(&mut client, "BODY", "quittung"), expected);
    }
}

#[test]
fn attachments_whose_text_is_missing_are_counted_by_cause() {
    let server = Server::start_with(enabled());
    let mut files = vec![
        format!("early {}", "x".repeat(1 << 20)).into_bytes(),
        zip(&[("META-INF/manifest.xml", "<manifest:encryption-data/>")]),
    ];
    files.extend(vec![pdf(""); 10]);
    let mut client = in_inbox(&server, &server.access().user);
    client.append_to_inbox(&documents::message("Files", "application/octet-stream", &files));
    assert_eq!(search(&mut client, "BODY", "early"), [1]);
    let counts =
        ["extracted", "cut", "locked", "empty", "skipped"].map(|outcome| extractions(&server, outcome));
    assert_eq!(counts, [0.0, 1.0, 1.0, 9.0, 1.0]);
}

#[test]
fn extracts_are_encrypted_with_the_keys_of_the_node() {
    const WORD: &str = "UnmistakableMarker";
    let scratch = Scratch::new();
    let keys = scratch.join("encryption.keys");
    std::fs::write(&keys, Program::new(binary::path()).arguments(["encryption", "key"]).succeed())
        .expect("a keys file");
    let encrypted = enabled().set("encryption", "keys_file", &format!("{:?}", keys.to_string_lossy()));
    for (options, is_readable) in [(enabled(), true), (encrypted, false)] {
        let mut server = Server::start_with(options);
        let mut client = in_inbox(&server, &server.access().user);
        client.append_to_inbox(&with_pdf(pdf(WORD)));
        assert_eq!(search(&mut client, "BODY", WORD), [1]);
        server.stop();
        let has_word = |file| {
            // A socket cannot be read.
            let bytes = std::fs::read(file).unwrap_or_default();
            bytes.windows(WORD.len()).any(|window| window == WORD.as_bytes())
        };
        assert_eq!(files(&server.data()).into_iter().any(has_word), is_readable);
    }
}
