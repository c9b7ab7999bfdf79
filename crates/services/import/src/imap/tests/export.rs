//! Exports to another server.

use super::*;
use crate::source::FoundMailbox;

const STRICT_TARGET: &str = "S: * OK [CAPABILITY IMAP4rev1 LITERAL+ NAMESPACE] ready
        C: f1 LOGIN \"anna\" \"secret\"
        S: f1 OK
        C: f2 CAPABILITY
        S: * CAPABILITY IMAP4rev1 LITERAL+ NAMESPACE
        S: f2 OK
        C: f3 LIST \"\" \"\"
        S: * LIST (\\Noselect) \".\" \"\"
        S: f3 OK
        C: f4 NAMESPACE
        S: * NAMESPACE ((\"INBOX.\" \".\")) NIL NIL
        S: f4 OK
        C: f5 CREATE \"INBOX.Entw&APw-rfe.v1_0\"
        S: f5 NO it is there
        C: f6 APPEND \"INBOX.Entw&APw-rfe.v1_0\" (\\Seen $Work) \" 1-Jan-1970 00:00:00 +0000\" {6+}
        C: a: b
        C:
        S: f6 NO keywords are not allowed
        C: f7 APPEND \"INBOX.Entw&APw-rfe.v1_0\" (\\Seen) \" 1-Jan-1970 00:00:00 +0000\" {6+}
        C: a: b
        C:
        S: f7 OK
        C: f8 APPEND \"INBOX.Entw&APw-rfe.v1_0\" () \" 1-Jan-1970 00:00:00 +0000\" {6+}
        C: c: d
        C:
        S: f8 NO bad header
        C: f9 CREATE \"INBOX.Entw&APw-rfe.v1_0\"
        S: f9 OK it had been deleted";

/// Strict servers refuse some messages, and others only for their keywords.
#[tokio::test(start_paused = true)]
async fn export_appends_messages_and_reports_refusals() {
    let (server, script) = Script::server(&[STRICT_TARGET]);
    let login = Login::Password { name: "anna".to_owned(), password: Secret::new("secret".to_owned()) };
    let folder = tempfile::tempdir().expect("a directory");
    let state = State::open(&folder.path().join("anna")).expect("a state");
    let target = ImapTarget::new(server, login, state);
    let mailbox = ImportedMailbox {
        name: MailboxName::parse("Entwürfe/v1.0").expect("a name"),
        special_use: SpecialUse::NONE,
        subscribed: false,
        uid_validity: None,
        uid_next: None,
        highest_modseq: ModSeq::ZERO,
    };
    let mut writer = target.open(&mailbox, Mode::Write).await.expect("a mailbox");
    let message = |uid, text: &'static str, flags: &[&str]| MessageWithContent {
        content: text.into(),
        flags: crate::flags::named(flags),
        internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
        saved: None,
        uid: Uid::new(uid),
        uidl: None,
    };
    let messages = vec![message(3, "a: b\r\n", &["\\Seen", "$Work"]), message(4, "c: d\r\n", &[])];
    let taken = writer.add(messages).await.expect("an answer");
    let refused = taken.refused.iter();
    let refused: Vec<_> = refused.map(|(uid, error)| format!("{} {error}", uid.get())).collect();
    assert_eq!(refused, ["4 APPEND was refused: bad header"]);
    assert_eq!(taken.altered.len(), 1, "the first message lost its keyword");
    let sent = || State::open(&folder.path().join("anna"))?.sent(&mailbox.name, None);
    assert_eq!(sent().expect("a state"), Uid::new(3).into_iter().collect());
    drop(target.open(&mailbox, Mode::Write).await.expect("a mailbox"));
    assert!(sent().expect("a state").is_empty());
    drop((writer, target));
    script.check().await;
}

const GREETING: &str = "S: * PREAUTH [CAPABILITY IMAP4rev1 LITERAL+] ready\n";

fn target(dialogues: &[&str], state: &std::path::Path) -> (ImapTarget, std::sync::Arc<Script>) {
    let dialogues: Vec<String> = dialogues.iter().map(|dialogue| format!("{GREETING}{dialogue}")).collect();
    let (server, script) = Script::server(&dialogues.iter().map(String::as_str).collect::<Vec<_>>());
    let login = Login::Password { name: "anna".to_owned(), password: Secret::new("secret".to_owned()) };
    (ImapTarget::new(server, login, State::open(state).expect("a state")), script)
}

fn mailbox(name: &str) -> ImportedMailbox {
    ImportedMailbox {
        name: MailboxName::parse(name).expect("a name"),
        special_use: SpecialUse::NONE,
        subscribed: false,
        uid_validity: None,
        uid_next: None,
        highest_modseq: ModSeq::ZERO,
    }
}

#[tokio::test(start_paused = true)]
async fn mailboxes_whose_names_collide_at_the_target_stay_apart() {
    let folder = tempfile::tempdir().expect("a directory");
    let runs: [&[(&str, &str)]; 2] = [
        &[("v1.2", "v1_2 (2)"), ("v1_2", "v1_2"), ("a.b", "a_b")],
        &[("v1.2", "v1_2 (2)"), ("a_b", "a_b (2)")],
    ];
    for names in runs {
        let creates = names
            .iter()
            .zip(2..)
            .map(|((_, there), tag)| format!("C: f{tag} CREATE \"{there}\"\nS: f{tag} OK\n"));
        let list = "C: f1 LIST \"\" \"\"\nS: * LIST () \".\" \"\"\nS: f1 OK\n".to_owned();
        let (target, script) =
            target(&[&creates.fold(list, |text, lines| text + &lines)], &folder.path().join("anna"));
        let found = names.iter().map(|(name, _)| FoundMailbox {
            name: mailbox(name).name,
            location: Vec::new().into(),
            special_use: SpecialUse::NONE,
            subscribed: false,
        });
        target.prepare(&found.collect::<Vec<_>>(), Mode::Write).await.expect("prepared");
        for (name, there) in names {
            let mut writer = target.open(&mailbox(name), Mode::Write).await.expect("a mailbox");
            let findings =
                writer.finish(crate::SourceCounters::default(), true).await.expect("finished").findings;
            assert_eq!(findings.iter().any(|finding| finding.reason.contains(there)), name != there);
        }
        script.check().await;
    }
}

/// The two messages are identical, so only the UID shows whether the second has arrived.
#[tokio::test(start_paused = true)]
async fn unconfirmed_message_is_sent_again_only_if_it_did_not_arrive() {
    let append =
        |tag| format!("C: f{tag} APPEND \"INBOX\" () \" 1-Jan-1970 00:00:00 +0000\" {{6+}}\nC: a: b\nC:\n");
    let search = "C: f1 EXAMINE \"INBOX\"\nS: f1 OK\nC: f2 UID SEARCH UID 41:* LARGER 5 SMALLER 7\n";
    let arrived = format!(
        "{search}S: * SEARCH 41\nS: f2 OK\nC: f3 UID FETCH 41 (BODY.PEEK[])\nS: * 2 FETCH (UID 41 BODY[] {{6}}\nS: a: b\nS: )\nS: f3 OK"
    );
    let (missing, again) = (format!("{search}S: * SEARCH 40\nS: f2 OK"), append(1) + "S: f1 OK");
    let message = |uid| MessageWithContent {
        content: "a: b\r\n".into(),
        flags: crate::flags::named([""; 0]),
        internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
        saved: None,
        uid: Uid::new(uid),
        uidl: None,
    };
    for (dialogues, present) in [([&*arrived, ""], 1), ([&*missing, &*again], 0)] {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("anna");
        let (first, _script) =
            target(&[&format!("{}S: f1 OK [APPENDUID 7 40] done\n{}", append(1), append(2))], &path);
        let mut writer = first.open(&mailbox("INBOX"), Mode::Write).await.expect("a mailbox");
        writer.add(vec![message(1), message(2)]).await.expect_err("the connection is lost");
        let (second, script) = target(&dialogues, &path);
        let mut writer = second.open(&mailbox("INBOX"), Mode::Write).await.expect("a mailbox");
        assert_eq!(writer.add(vec![message(2)]).await.expect("added").present.len(), present);
        script.check().await;
        assert_eq!(
            State::open(&path)
                .and_then(|state| state.sent(&MailboxName::inbox(), None))
                .expect("a state")
                .len(),
            2
        );
    }
}

#[tokio::test(start_paused = true)]
async fn renamed_mailbox_is_reported_again_after_an_interruption() {
    let folder = tempfile::tempdir().expect("a directory");
    let path = folder.path().join("anna");
    let create =
        "C: f1 LIST \"\" \"\"\nS: * LIST () \".\" \"\"\nS: f1 OK\nC: f2 CREATE \"a_b\"\nS: f2 NO exists\n";
    let append = "C: f3 APPEND \"a_b\" () \" 1-Jan-1970 00:00:00 +0000\" {6+}\nC: a: b\nC:\nS: f3 OK";
    let mut found = Vec::new();
    for (dialogue, is_interrupted) in
        [(&*format!("{create}{append}"), true), (create, false), (create, false)]
    {
        let (target, _script) = target(&[dialogue], &path);
        let mover = Mover {
            source: &OneMessage { is_interrupted },
            target: &target,
            state: &State::open(&path).expect("a state"),
            options: &MoveOptions {
                excluded: crate::Pattern::new("hangs").into_iter().collect(),
                ..MoveOptions::default()
            },
            progress: &Progress::default(),
            permits: &Semaphore::new(1),
        };
        let report = tokio::time::timeout(std::time::Duration::from_secs(10), mover.run()).await;
        found.push(report.ok().map(|report| losses(&report.expect("a report")).len()));
    }
    assert_eq!(found, [None, Some(1), Some(0)]);
}

/// A source whose mailbox `a.b` has one message. In an interrupted run, its mailbox `hangs` never opens.
#[derive(Clone, Copy)]
struct OneMessage {
    is_interrupted: bool,
}

#[async_trait::async_trait]
impl crate::Source for OneMessage {
    async fn inventory(&self) -> Result<crate::AccountInventory, ImportError> {
        let found = ["a.b", "hangs"].map(|name| FoundMailbox {
            name: mailbox(name).name,
            location: name.into(),
            special_use: SpecialUse::NONE,
            subscribed: false,
        });
        Ok(crate::AccountInventory {
            mailboxes: found.into(),
            has_exact_subscriptions: true,
            ..crate::AccountInventory::default()
        })
    }

    async fn open(&self, found: &FoundMailbox) -> Result<Box<dyn crate::Reader>, ImportError> {
        if self.is_interrupted && found.name.as_str() == "hangs" {
            std::future::pending::<()>().await;
        }
        Ok(Box::new(*self))
    }
}

#[async_trait::async_trait]
impl crate::Reader for OneMessage {
    fn numbers(&self) -> crate::SourceCounters {
        crate::SourceCounters { highest_modseq: ModSeq(5), messages: 1, ..crate::SourceCounters::default() }
    }

    async fn list(&mut self, _: Option<ModSeq>) -> Result<crate::Listing, ImportError> {
        Ok(crate::Listing {
            messages: vec![(Uid::MIN, crate::flags::named([""; 0]))],
            ..crate::Listing::default()
        })
    }

    async fn read(
        &mut self,
        uids: &mailstore::UidSet,
        batches: &mut crate::Batches,
    ) -> Result<(), ImportError> {
        for uid in uids.iter() {
            let message = MessageWithContent {
                content: "a: b\r\n".into(),
                flags: crate::flags::named([""; 0]),
                internal_date: InternalDate { seconds: 0, zone_minutes: 0 },
                saved: None,
                uid: Some(uid),
                uidl: None,
            };
            batches.add(message).await;
        }
        Ok(())
    }
}
