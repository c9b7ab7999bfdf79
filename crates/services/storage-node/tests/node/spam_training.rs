//! Spam filter training when users move mail.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::command::{MailboxCommand, MessageCommand};
use mailstore::mailbox::SpecialUse;
use parking_lot::Mutex;
use serde_json::json;
use simulation::{Session, World, WorldOptions};
use storage_node::{SpamClass, SpamFilter};

use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, inbox, mail, mailbox_id, name, no_flags, uids};

/// A fake spam filter that records its training samples.
#[derive(Default)]
struct FakeSpamFilter(Mutex<Vec<(SpamClass, Bytes)>>);

#[async_trait]
impl SpamFilter for FakeSpamFilter {
    async fn learn(&self, message: Bytes, class: SpamClass) -> bool {
        self.0.lock().push((class, message));
        true
    }
}

async fn move_one(session: &mut Session, (from, uid): (&str, u32), to: &str) {
    let command = MessageCommand::Move {
        mailbox: mailbox_id(session, from).await,
        uids: uids(&[uid]),
        target: name(to),
    };
    session.change(command).await.expect("moved");
}

#[tokio::test(start_paused = true)]
async fn moves_into_and_out_of_junk_train_the_filter() {
    let filter = Arc::new(FakeSpamFilter::default());
    let mut world = World::new(&WorldOptions::single(1));
    world.machine_mut("node-1").spam_filter = Some(Arc::clone(&filter) as Arc<dyn SpamFilter>);
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
    let junk = MailboxCommand::Create { name: name("Junk"), special_use: SpecialUse::JUNK };
    session.mailbox(junk).await.expect("created");
    for (mailbox, subject) in [(name("Junk"), "old"), (inbox(), "new")] {
        let message = mail(subject, "text");
        let appended = session.append(&mailbox, &message, no_flags());
        appended.await.expect("appended");
    }
    let sorting = async {
        move_one(&mut session, ("INBOX", 1), "Junk").await;
        move_one(&mut session, ("Junk", 1), "Trash").await;
        move_one(&mut session, ("Junk", 2), "INBOX").await;
        until("two training samples", async || (filter.0.lock().len() == 2).then_some(())).await;
    };
    world.with_maintenance(sorting).await;
    let new = Bytes::from(mail("new", "text"));
    assert_eq!(*filter.0.lock(), [(SpamClass::Spam, new.clone()), (SpamClass::Ham, new)]);
}

#[tokio::test(start_paused = true)]
async fn moves_by_jmap_train_the_filter() {
    let filter = Arc::new(FakeSpamFilter::default());
    let mut world = World::new(&WorldOptions::single(1));
    world.machine_mut("node-1").spam_filter = Some(Arc::clone(&filter) as Arc<dyn SpamFilter>);
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let (mut user, message) = (crate::jmap::User::start(&world), "Subject: offer\r\n\r\ntext\r\n");
    let junk = json!({ "create": { "m": { "name": "Junk", "role": "junk" } } });
    user.ok("Mailbox/set", junk).await;
    let id = user.import(message).await;
    let sorting = async {
        for (mailbox, samples) in [("Junk", 1), ("INBOX", 2)] {
            let patch = json!({ "mailboxIds": { user.mailbox(mailbox).await: true } });
            user.ok("Email/set", json!({ "update": { &id: patch } })).await;
            until("a sample", async || (filter.0.lock().len() == samples).then_some(())).await;
        }
    };
    world.with_maintenance(Box::pin(sorting)).await;
    let expected = [SpamClass::Spam, SpamClass::Ham].map(|class| (class, Bytes::from(message)));
    assert_eq!(*filter.0.lock(), expected);
}
