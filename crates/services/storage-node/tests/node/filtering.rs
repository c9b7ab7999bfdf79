//! Sieve filtering at delivery.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use consensus::CallCost;
use futures::future::join_all;
use mailstore::AccountId;
use mailstore::account::QuotaLimits;
use mailstore::annotation::{Annotate, AnnotationChange, EntryName};
use mailstore::command::{Command, Entry, MailboxCommand, Subject};
use mailstore::flags::{FlagBits, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::outgoing::{OutgoingCommand, OutgoingMail, Route};
use mailstore::ports::{AccountExtras, Import};
use mailstore::ports::{Administration, DeliveryOutcome, Scripts, SecretChange, SupportAdministration};
use mailstore::script::{ScriptCommand, ScriptName};
use mailstore::support::InventoryKind;
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::Replication;
use simulation::{Session, World, WorldOptions};
use smarthost::Smarthost;
use storage_node::{DeliveryFilter, SieveFilter, SieveOptions, SiteScripts};
use tokio::sync::oneshot;

use crate::delivery::{deliver, envelope, resolve, world_with};
use crate::outgoing::FakeSmarthost;
use crate::slots_fixture::until;
use crate::support::{
    DEMO, PASSWORD, by_address, everything, inbox, leader_of, mail, mailbox_id, name, uid, uids_in,
};
use crate::virtual_mailboxes::{show, subject};

pub(crate) const VACATION: &str = "require \"vacation\"; vacation \"I am away.\";";

/// Returns a Sieve filter with these site scripts.
pub(crate) fn filter(site: &[(&str, &str)]) -> Arc<SieveFilter> {
    filter_with(site, |_| {})
}

/// As [`filter`], with other options.
pub(crate) fn filter_with(site: &[(&str, &str)], adjust: impl FnOnce(&mut SieveOptions)) -> Arc<SieveFilter> {
    let directory = tempfile::tempdir().expect("a directory");
    for (name, text) in site {
        let file = directory.path().join(name);
        std::fs::create_dir_all(file.parent().expect("a folder")).expect("created");
        std::fs::write(file, text).expect("written");
    }
    let mut options = simulation::sieve_options();
    let scripts = SiteScripts::new(Some(directory.path().to_owned()), options.language.clone());
    assert_eq!(scripts.reload(), [""; 0]);
    adjust(&mut options);
    Arc::new(SieveFilter::new(options, Arc::new(scripts)))
}

/// Returns a single node that filters deliveries with Sieve. Outgoing mail stays queued until the test takes it.
pub(crate) async fn world_of(site: &[(&str, &str)]) -> (World, Session) {
    world_with(filter(site), Some(FakeSmarthost::default())).await
}

/// Stores a script.
pub(crate) async fn put(session: &mut Session, name: &str, text: &str) {
    let put = ScriptCommand::Put {
        name: ScriptName::parse(name).expect("a name"),
        content: Bytes::copy_from_slice(text.as_bytes()),
        replace: true,
    };
    change_scripts(session, put).await;
}

/// Stores and activates a script.
pub(crate) async fn activate(session: &mut Session, text: &str) {
    activate_as(session, "main", text).await;
}

/// Stores and activates a script under this name.
pub(crate) async fn activate_as(session: &mut Session, name: &str, text: &str) {
    put(session, name, text).await;
    let activate = ScriptCommand::Activate(ScriptName::parse(name));
    change_scripts(session, activate).await;
}

async fn change_scripts(session: &mut Session, command: ScriptCommand) {
    let request = session.request();
    let changed = session.router.change_scripts(&session.caller, request, command);
    changed.await.expect("changed");
}

/// Delivers a message to an address.
pub(crate) async fn deliver_to(world: &World, address: &str, number: u8, content: &[u8]) -> DeliveryOutcome {
    let router = world.router();
    let recipient = [resolve(&router, address).await.expect("a recipient")];
    let delivered = deliver(&router, &recipient, content, &envelope(world, number)).await;
    delivered.into_iter().next().expect("a result")
}

/// Drains an account's outgoing queue and returns the mail.
pub(crate) async fn take_outgoing(world: &World, account: AccountId) -> Vec<OutgoingMail> {
    let group = world.layout().slots().group_of(account.slot());
    let leader = until("a leader", async || leader_of(world, group)).await;
    let replicas = &world.running(&leader).expect("the node is running").replicas;
    let subject = Subject::Account(account);
    let mut taken = Vec::new();
    loop {
        replicas.read_barrier(group).await.expect("it leads");
        let (answer, answered) = oneshot::channel();
        let query = Box::new(move |rows: &dyn ReadRows| {
            answer.send(read::next_outgoing(rows, Route::Smarthost)).expect("the receiver is waiting");
        });
        let asked = replicas.query_rows(group, &subject, CallCost::Short, query);
        asked.await.expect("asked");
        let Some(next) = answered.await.expect("a response").expect("valid rows") else {
            return taken;
        };
        let recipients = next.mail.recipients.iter();
        let settle = OutgoingCommand::Settle {
            number: next.number,
            recipients: recipients.map(|recipient| recipient.address.clone()).collect(),
            report: None,
            failures: Vec::new(),
        };
        let entry = Entry {
            subject: subject.clone(),
            request: None,
            time: next.due,
            command: Command::Outgoing(settle),
            inline_blobs: Vec::new(),
            policy: None,
        };
        replicas.propose(group, entry).await.expect("settled");
        taken.push(next.mail);
    }
}

/// Returns the full text of the only message in a mailbox.
async fn text_in(session: &Session, mailbox: &str) -> String {
    let id = mailbox_id(session, mailbox).await;
    let content = session.content(id, uid(1)).await.expect("content");
    String::from_utf8(content.expect("a message")).expect("text")
}

#[tokio::test(start_paused = true)]
async fn scripts_choose_mailboxes_and_flags() {
    let (world, mut session) = world_of(&[]).await;
    activate(
        &mut session,
        "require [\"fileinto\", \"mailbox\", \"special-use\", \"imap4flags\"];\n\
         if header :is \"subject\" \"made\" { fileinto :create :flags [\"\\\\Seen\", \"$Work\"] \"a/b\"; }\n\
         elsif header :is \"subject\" \"use\" { fileinto :specialuse \"\\\\Junk\" :create \"Spam\"; }\n\
         elsif header :is \"subject\" \"known\" { fileinto :specialuse \"\\\\Drafts\" \"x\"; }\n\
         elsif header :is \"subject\" \"missing\" { fileinto \"nowhere\"; keep; }\n\
         elsif header :is \"subject\" \"gone\" { discard; }",
    )
    .await;
    for (number, subject) in (1..).zip(["made", "use", "known", "missing", "gone"]) {
        let delivered = deliver_to(&world, DEMO, number, &mail(subject, "text")).await;
        assert_eq!(delivered, DeliveryOutcome::Done, "{subject}");
    }
    let made = everything(&session, "a/b").await;
    let flags = FlagBits::system(SystemFlag::Seen).with(FlagBits::keyword(0));
    assert_eq!(made.changed[0].flags, flags);
    assert_eq!(made.mailbox.keywords[0].as_str(), "$Work");
    assert_eq!(everything(&session, "Spam").await.mailbox.special_use, SpecialUse::JUNK);
    for mailbox in ["Spam", "Drafts", "INBOX"] {
        assert_eq!(uids_in(&session, mailbox).await, [1], "{mailbox}");
    }
}

/// If it were rejected, the sending MTA would retry until it gives up.
#[tokio::test(start_paused = true)]
async fn mail_falls_back_to_inbox_if_mailbox_cannot_be_created() {
    let (world, mut session) = world_of(&[]).await;
    let shown = show(&mut session, "Invoices", subject("invoice")).await;
    shown.expect("a virtual mailbox");
    let limits = QuotaLimits { mailboxes: Some(1), ..QuotaLimits::default() };
    let limited = world.router().account_set_limits(&by_address(DEMO), limits.into()).await;
    limited.expect("limits");
    for (number, mailbox) in [(1, "Invoices"), (2, "new")] {
        let script = format!("require [\"fileinto\", \"mailbox\"]; fileinto :create \"{mailbox}\";");
        activate(&mut session, &script).await;
        let delivered = deliver_to(&world, DEMO, number, &mail("news", "text")).await;
        assert_eq!(delivered, DeliveryOutcome::Done, "{mailbox}");
    }
    assert_eq!(uids_in(&session, "INBOX").await, [1, 2]);
}

/// RFC 5233: without a script, or when a script keeps the message, the subaddress selects the mailbox.
#[tokio::test(start_paused = true)]
async fn subaddress_detail_still_selects_mailbox() {
    let (world, mut session) = world_of(&[]).await;
    let create = MailboxCommand::Create { name: name("lists"), special_use: SpecialUse::NONE };
    session.mailbox(create).await.expect("created");
    deliver_to(&world, "demo+lists@example.org", 1, &mail("one", "text")).await;
    activate(&mut session, "keep;").await;
    deliver_to(&world, "demo+lists@example.org", 2, &mail("two", "text")).await;
    assert_eq!(uids_in(&session, "lists").await, [1, 2]);
    assert!(uids_in(&session, "INBOX").await.is_empty());
}

/// RFC 5228 §2.10.6.
#[tokio::test(start_paused = true)]
async fn a_script_that_fails_loses_no_mail() {
    let (world, mut session) = world_of(&[]).await;
    let scripts = ["this is no script", "require \"include\"; discard; include \"missing\";"];
    for (number, script) in (1..).zip(scripts) {
        activate(&mut session, script).await;
        let delivered = deliver_to(&world, DEMO, number, &mail("news", "text")).await;
        assert_eq!(delivered, DeliveryOutcome::Done, "{script}");
        assert_eq!(uids_in(&session, "INBOX").await.len(), usize::from(number), "{script}");
    }
}

/// RFC 5490 §3.3, RFC 5260 §4.1.
#[tokio::test(start_paused = true)]
async fn scripts_read_mailbox_metadata() {
    let (world, mut session) = world_of(&[]).await;
    let written = [("/private/comment", "mine"), ("/private/vendor/facteur/time-zone", "Asia/Tokyo")];
    let changes = written.map(|(entry, value)| AnnotationChange {
        entry: EntryName::parse(entry).expect("an entry"),
        value: Some(Bytes::from_static(value.as_bytes())),
    });
    let annotate = MailboxCommand::Annotate(Annotate {
        mailbox: Some(inbox()),
        user: session.caller.owner,
        changes: changes.into(),
        special_use: None,
        search: None,
    });
    session.mailbox(annotate).await.expect("written");
    let zone = "if currentdate :is \"zone\" \"+0900\" { fileinto \"Drafts\"; }";
    activate(&mut session, &format!("require [\"date\", \"fileinto\"]; {zone}")).await;
    deliver_to(&world, DEMO, 1, &mail("one", "text")).await;
    let comment = "if metadata :is \"INBOX\" \"/private/comment\" \"mine\" { fileinto \"Sent\"; }";
    let both = format!("require [\"date\", \"fileinto\", \"mboxmetadata\"]; {zone} {comment}");
    activate(&mut session, &both).await;
    deliver_to(&world, DEMO, 2, &mail("two", "text")).await;
    assert_eq!(uids_in(&session, "Drafts").await, [1, 2]);
    assert_eq!(uids_in(&session, "Sent").await, [1]);
}

/// RFC 5429 §2.1.
#[tokio::test(start_paused = true)]
async fn ereject_is_reported_to_sender() {
    let copies = "require [\"fileinto\", \"copy\"]; fileinto :copy \"Sent\";";
    let (world, mut session) = world_of(&[("before/copies.sieve", copies)]).await;
    activate(&mut session, "require \"ereject\"; ereject \"No more news.\";").await;
    for _ in 0..2 {
        let delivered = deliver_to(&world, DEMO, 1, &mail("news", "text")).await;
        assert_eq!(delivered, DeliveryOutcome::RejectedByScript("No more news.".to_owned()));
    }
    for mailbox in ["INBOX", "Sent"] {
        assert!(uids_in(&session, mailbox).await.is_empty(), "{mailbox}");
    }
    assert!(take_outgoing(&world, session.caller.owner).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn site_scripts_run_before_and_after_user_scripts() {
    let spam = "require [\"spamtest\", \"relational\", \"fileinto\"];\n\
        if spamtest :value \"ge\" \"5\" { fileinto \"Trash\"; }";
    let rest = "require \"imap4flags\"; addflag \"\\\\Flagged\";";
    let site = [("before/10-spam.sieve", spam), ("domains/example.org/after/rest.sieve", rest)];
    let (world, mut session) = world_of(&site).await;
    activate(&mut session, "require \"fileinto\"; if header :is \"subject\" \"x\" { fileinto \"Drafts\"; }")
        .await;
    let with_score = |subject: &str, score: u8| {
        let field = format!("X-Spam-Status: Yes, score={score}.0\r\n");
        [field.as_bytes(), &mail(subject, "text")[..]].concat()
    };
    for (number, (subject, score)) in (1..).zip([("x", 9), ("x", 1), ("y", 1)]) {
        deliver_to(&world, DEMO, number, &with_score(subject, score)).await;
    }
    for mailbox in ["Trash", "Drafts", "INBOX"] {
        let changes = everything(&session, mailbox).await;
        let flags: Vec<FlagBits> = changes.changed.iter().map(|state| state.flags).collect();
        let expected = match mailbox {
            "INBOX" => FlagBits::system(SystemFlag::Flagged),
            _ => FlagBits::EMPTY,
        };
        assert_eq!(flags, [expected], "{mailbox}");
    }
}

#[tokio::test(start_paused = true)]
async fn redirect_is_sent_unless_it_loops() {
    let (world, mut session) = world_of(&[]).await;
    // The loop detection header is sent even if the script deletes it.
    let script = "require \"editheader\"; deleteheader \"Delivered-To\"; redirect \"eve@example.net\";";
    activate(&mut session, script).await;
    let content = mail("news", "text");
    // Fetchmail brings a message that another server has delivered to the same address.
    let trace = format!("Delivered-To: {DEMO}\r\nReceived: x\r\n").repeat(2);
    deliver_to(&world, DEMO, 1, &[trace.as_bytes(), &content].concat()).await;
    let sent = take_outgoing(&world, session.caller.owner).await;
    let [sent] = sent.as_slice() else { panic!("{sent:?}") };
    assert_eq!((sent.sender.as_str(), &*sent.recipients[0].address), ("ada@example.org", "eve@example.net"));
    assert!(uids_in(&session, "INBOX").await.is_empty());
    let returned = [&sent.head[..], &content[..]].concat();
    deliver_to(&world, "demo+x@example.org", 2, &returned).await;
    assert!(take_outgoing(&world, session.caller.owner).await.is_empty());
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
}

/// RFC 6009 §6.1, §7.1.
#[tokio::test(start_paused = true)]
async fn redirect_with_dsn_options_uses_owner_as_sender() {
    let (world, mut session) = world_of(&[]).await;
    let senders = [("", "ada@example.org"), (":notify \"FAILURE\"", DEMO), (":bytimerelative 600", DEMO)];
    for (number, (arguments, sender)) in (1..).zip(senders) {
        let required = "require [\"redirect-dsn\", \"redirect-deliverby\"];";
        let script = format!("{required} redirect {arguments} \"eve@example.net\";");
        activate(&mut session, &script).await;
        deliver_to(&world, DEMO, number, &mail("news", "text")).await;
        let sent = take_outgoing(&world, session.caller.owner).await;
        let found: Vec<&str> = sent.iter().map(|sent| sent.sender.as_str()).collect();
        assert_eq!(found, [sender], "{arguments}");
    }
}

/// RFC 6134 §2.2, §2.3.
#[tokio::test(start_paused = true)]
async fn scripts_query_site_lists() {
    let (world, mut session) =
        world_of(&[("lists/partners.txt", "example.org"), ("lists/team.txt", "eve@example.net")]).await;
    let script = "require [\"extlists\", \"fileinto\", \"copy\"];\n\
        if address :list \"from\" \":addrbook:partners\" { fileinto \"Drafts\"; }\n\
        redirect :copy :list \"tag:example.org,2026:team\";";
    activate(&mut session, script).await;
    deliver_to(&world, DEMO, 1, &mail("news", "text")).await;
    assert_eq!(uids_in(&session, "Drafts").await, [1]);
    let sent = take_outgoing(&world, session.caller.owner).await;
    assert_eq!(sent[0].recipients[0].address, "eve@example.net");
}

/// A copy in Sent would wrongly suggest that a reply was sent.
#[tokio::test(start_paused = true)]
async fn without_smarthost_message_is_kept_and_nothing_counts_as_sent() {
    let (mut world, mut session) = world_with(filter(&[]), None).await;
    let script = "require [\"vacation\", \"fcc\"]; redirect \"eve@example.net\";\n\
        vacation :fcc \"Sent\" \"I am away.\";";
    activate(&mut session, "keep;").await;
    put(&mut session, "main", script).await;
    let delivered = deliver_to(&world, DEMO, 1, &mail("news", "text")).await;
    assert_eq!(delivered, DeliveryOutcome::Done);
    assert!(take_outgoing(&world, session.caller.owner).await.is_empty());
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    assert!(uids_in(&session, "Sent").await.is_empty());

    let node = world.names()[0].clone();
    world.send_through(&(Arc::new(FakeSmarthost::default()) as Arc<dyn Smarthost>));
    world.stop(&node).await.expect("stopped");
    world.boot(&node).await.expect("started");
    deliver_to(&world, DEMO, 2, &mail("news", "text")).await;
    let sent = take_outgoing(&world, session.caller.owner).await;
    assert_eq!(sent.len(), 2, "the sender was not answered before");
}

/// Details and aliases can make one account several recipients.
#[tokio::test(start_paused = true)]
async fn account_listed_twice_redirects_once() {
    let (world, mut session) = world_of(&[]).await;
    activate(&mut session, "redirect \"eve@example.net\"; keep;").await;
    let router = world.router();
    let recipients = [
        resolve(&router, DEMO).await.expect("a recipient"),
        resolve(&router, "demo+x@example.org").await.expect("a recipient"),
    ];
    let delivered = deliver(&router, &recipients, &mail("news", "text"), &envelope(&world, 1)).await;
    assert!(delivered.iter().all(|delivered| *delivered == DeliveryOutcome::Done));
    assert_eq!(take_outgoing(&world, session.caller.owner).await.len(), 1);
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
}

#[tokio::test(start_paused = true)]
async fn edited_message_is_stored_with_edits() {
    let (world, mut session) = world_of(&[]).await;
    let script = "require [\"editheader\", \"fileinto\"]; addheader \"X-Seen\" \"yes\"; keep; fileinto";
    for (number, mailbox, text) in [(1, "Drafts", "text".to_owned()), (2, "Sent", "text ".repeat(40_000))] {
        activate(&mut session, &format!("{script} \"{mailbox}\";")).await;
        let content = mail("news", &text);
        deliver_to(&world, DEMO, number, &content).await;
        let expected = ["X-Seen: yes\r\n".as_bytes(), &content[..]].concat();
        assert_eq!(text_in(&session, mailbox).await.as_bytes(), expected);
    }
    assert_eq!(uids_in(&session, "INBOX").await, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn concurrent_messages_get_one_vacation_reply() {
    let (world, mut session) = world_of(&[]).await;
    activate(&mut session, VACATION).await;
    let content = mail("news", "text");
    let deliveries = (1..6).map(|number| deliver_to(&world, DEMO, number, &content));
    let delivered = join_all(deliveries).await;
    assert!(delivered.iter().all(|delivered| *delivered == DeliveryOutcome::Done));
    let sent = take_outgoing(&world, session.caller.owner).await;
    assert_eq!(sent.len(), 1);
    assert_eq!(sent[0].recipients[0].address, "ada@example.org");
    assert_eq!(uids_in(&session, "INBOX").await.len(), 5);
}

/// Whenever the leader crashes, the next one completes the delivery exactly once.
#[tokio::test(start_paused = true)]
async fn leader_crash_leaves_one_copy_and_one_reply() {
    let mut answered = [false; 2];
    for delay in (0..16).chain([1000]) {
        let filter: Arc<dyn DeliveryFilter> = filter(&[]);
        let mut world = World::new(&WorldOptions { machines: 3, groups: 2, ..WorldOptions::single(delay) });
        world.filter_deliveries(&filter);
        world.send_through(&(Arc::new(FakeSmarthost::default()) as Arc<dyn Smarthost>));
        world.boot_all().await.expect("the nodes boot");
        let account = world.add_account(DEMO, PASSWORD).await.expect("an account");
        let mut session = world.session(DEMO, PASSWORD).await.expect("a login");
        activate(&mut session, VACATION).await;
        let router = world.router();
        let recipient = [resolve(&router, DEMO).await.expect("a recipient")];
        let (content, envelope) = (mail("news", "text"), envelope(&world, 1));
        let group = world.layout().slots().group_of(account.slot());
        let leader = until("a leader", async || leader_of(&world, group)).await;
        let mut delivery = Box::pin(deliver(&router, &recipient, &content, &envelope));
        let early = tokio::time::timeout(Duration::from_millis(delay), &mut delivery).await;
        answered[usize::from(early.is_ok())] = true;
        world.cut_power(&leader).await;
        let delivered = match early {
            Ok(delivered) => delivered,
            Err(_) => delivery.await,
        };
        assert_eq!(delivered, [DeliveryOutcome::Done], "after {delay} ms");
        let session = world.session(DEMO, PASSWORD).await.expect("a login");
        assert_eq!(uids_in(&session, "INBOX").await, [1], "after {delay} ms");
        let sent = take_outgoing(&world, account).await;
        assert_eq!(sent.len(), 1, "after {delay} ms");
    }
    assert_eq!(answered, [true; 2], "crashes both before and after the response were tested");
}

#[tokio::test(start_paused = true)]
async fn script_of_a_secured_account_is_not_included_until_it_is_stored_again() {
    let (world, mut thief) =
        world_of(&[("before/own.sieve", "require \"include\"; include :personal :optional \"own\";")]).await;
    let account = thief.caller.owner;
    put(&mut thief, "own", "redirect \"eve@example.net\";").await;
    let password = SecretChange::password("a new password".to_owned());
    let ended = world
        .router()
        .account_secure(&crate::support::by_address(DEMO), Some(password))
        .await
        .expect("secured");
    let listed = Vec::from_iter(ended.items.iter().map(|item| (item.kind(), item.targets.join(" "))));
    assert_eq!(listed, [(InventoryKind::OtherScript, "eve@example.net".to_owned())]);
    deliver_to(&world, DEMO, 1, &mail("first", "text")).await;
    assert!(take_outgoing(&world, account).await.is_empty());
    let mut owner = world.session(DEMO, "a new password").await.expect("a login");
    let extras = AccountExtras { active_script: ScriptName::parse("own"), ..AccountExtras::default() };
    let imported = world.router().import_extras(&crate::support::by_address(DEMO), extras).await;
    assert!(imported.is_err_and(|error| error.to_string().contains("somebody else")));
    for (number, script) in [(3, "keep;"), (4, "require \"include\"; include \"own\";")] {
        activate(&mut owner, script).await;
        deliver_to(&world, DEMO, number, &mail("meanwhile", "text")).await;
        assert!(take_outgoing(&world, account).await.is_empty());
    }
    assert_eq!(uids_in(&owner, "INBOX").await, [1, 2, 3]);
    put(&mut owner, "own", "require \"fileinto\"; fileinto \"Drafts\";").await;
    activate(&mut owner, "keep;").await;
    deliver_to(&world, DEMO, 2, &mail("second", "text")).await;
    assert_eq!(uids_in(&owner, "Drafts").await, [1]);
}
