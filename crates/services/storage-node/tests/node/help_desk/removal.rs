//! Removing mail across accounts, and getting mail back.

use futures::TryStreamExt;
use mailstore::ports::{AccountPage, AccountScope, Administration, SupportAdministration};
use mailstore::support::{MailSelection, RemovalRequest, RemovalStep};
use mailstore::undelete::DeletedQuery;
use mailstore::{AccountId, StoreError};
use simulation::Random;

use super::{run, site};
use crate::customers::Site;
use crate::filtering::deliver_to;
use crate::sharing_fixture::ImapClient;
use crate::support::{PASSWORD, by_address, mail, messages_at_most, name};
use crate::teams::{ANNA, BEN, Office};

fn phishing() -> MailSelection {
    MailSelection { subject: Some("VERIFY".to_owned()), since: Some(0), ..MailSelection::default() }
}

/// Returns the number of messages, and the accounts that failed.
async fn remove(
    caller: &impl SupportAdministration,
    selection: MailSelection,
    expected: Option<u64>,
) -> Result<(u64, Vec<String>), StoreError> {
    let request =
        RemovalRequest { may_evict: false, selection: Some(selection), expected, id: "ticket".to_owned() };
    let mut steps: Vec<RemovalStep> =
        caller.mail_remove(&AccountScope::Site, request).await?.try_collect().await?;
    steps.retain(|step| step.is_count == expected.is_none());
    let messages = steps.iter().map(|step| step.messages).sum();
    Ok((messages, steps.into_iter().filter_map(|step| step.failure.and(Some(step.address))).collect()))
}

/// Returns how many messages were restored, and how many are gone.
async fn undo(site: &Site) -> (u64, u64) {
    let steps = site.router.mail_undo(&AccountScope::Site, "ticket".to_owned()).await.expect("a walk");
    let sums = steps.try_fold((0, 0), async |sums, step| Ok((sums.0 + step.messages, sums.1 + step.gone)));
    sums.await.expect("all steps")
}

async fn stored(site: &Site) -> [u64; 2] {
    let count = async |user| {
        site.router.account_show(&by_address(user)).await.expect("an account").account.usage.messages
    };
    [count(ANNA).await, count(BEN).await]
}

async fn deliver(site: &Site, first: u8, subjects: &[&str]) {
    for (number, subject) in (first..).zip(subjects) {
        for user in [ANNA, BEN] {
            deliver_to(&site.world, user, number, &mail(subject, "text")).await;
        }
    }
}

async fn undelete(site: &Site, query: DeletedQuery) -> u64 {
    site.router.deleted_restore(&by_address(ANNA), &query).await.expect("restored").messages
}

#[tokio::test(start_paused = true)]
async fn counts_removes_and_undoes() {
    let (site, mut anna) = site(1, 3).await;
    deliver(&site, 1, &["Verify your account", "Lunch"]).await;
    run(
        &mut anna,
        r"CREATE Bank; SELECT INBOX; STORE 1 FLAGS \Flagged; COPY 1 Bank; STORE 1 FLAGS \Deleted; EXPUNGE",
    )
    .await;
    assert_eq!(remove(&site.router, phishing(), None).await, Ok((2, vec![])));
    for (selection, expected) in [
        (phishing(), 1),
        (MailSelection::default(), 4),
        (MailSelection { since: None, ..phishing() }, 2),
        (MailSelection { subject: Some(" ".to_owned()), ..phishing() }, 4),
    ] {
        let refused = remove(&site.router, selection, Some(expected)).await;
        assert!(matches!(refused, Err(StoreError::Refused(_))), "{refused:?}");
    }
    assert_eq!(stored(&site).await, [2, 2]);

    for removed in [2, 0] {
        assert_eq!(remove(&site.router, phishing(), Some(2)).await, Ok((removed, vec![])));
    }
    assert_eq!(undelete(&site, DeletedQuery::default()).await, 0, "an undelete brings no phishing back");
    assert_eq!(stored(&site).await, [1, 1]);
    assert_eq!([undo(&site).await, undo(&site).await], [(2, 0), (0, 0)]);
    anna.ok("SELECT Bank").await;
    assert_eq!(anna.flags("1:*").await, [r"\Flagged"]);
}

#[tokio::test(start_paused = true)]
async fn needs_undelete() {
    let refused = remove(&Office::new().await.router, phishing(), Some(1)).await.expect_err("refused");
    assert!(refused.to_string().contains("undelete.retention"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn evicts_nothing_and_reports_a_later_eviction() {
    let (site, mut anna) = site(1, 1).await;
    let allow = async |count| {
        site.router.account_set_limits(&by_address(ANNA), messages_at_most(count).into()).await.expect("set")
    };
    let delete_all = r"SELECT INBOX; STORE 1:* FLAGS \Deleted; EXPUNGE";
    allow(1).await;
    deliver(&site, 1, &["Lunch"]).await;
    run(&mut anna, delete_all).await;
    deliver(&site, 2, &["Verify"]).await;
    assert_eq!(remove(&site.router, phishing(), Some(2)).await, Ok((1, vec![ANNA.to_owned()])));
    allow(2).await;
    assert_eq!(remove(&site.router, phishing(), Some(2)).await, Ok((1, vec![])));

    deliver(&site, 3, &["Tea", "Dinner"]).await;
    run(&mut anna, delete_all).await;
    assert_eq!(undo(&site).await, (1, 1));
}

#[tokio::test(start_paused = true)]
async fn duplicates_leave_their_flags_to_the_original() {
    let (site, mut anna) = site(1, 1).await;
    deliver(&site, 1, &["Lunch", "Tea"]).await;
    run(&mut anna, r"CREATE Old; SELECT INBOX; COPY 1 Old; COPY 1 INBOX; NOOP; STORE 3 FLAGS \Flagged").await;
    let duplicates = MailSelection { is_duplicate: true, ..MailSelection::default() };
    assert_eq!(remove(&site.router, duplicates, Some(9)).await, Ok((1, vec![])));
    anna.ok("NOOP").await;
    assert_eq!(anna.flags("1:*").await, [r"\Flagged", ""]);
}

#[tokio::test(start_paused = true)]
async fn age_in_trash_counts_from_the_move() {
    let (site, mut anna) = site(1, 1).await;
    anna.ok("APPEND INBOX \"01-Jan-2001 00:00:00 +0000\" {4+}\r\ntext").await;
    run(&mut anna, "SELECT INBOX; MOVE 1 Trash").await;
    for (before, found) in [(1_500_000_000_000, 0), (u64::MAX, 1)] {
        let old = MailSelection {
            mailbox: Some(r"\Trash".to_owned()),
            before: Some(before),
            ..MailSelection::default()
        };
        assert_eq!(remove(&site.router, old, None).await, Ok((found, vec![])));
    }
}

/// A second undelete restores nothing, and deleted folders return with their children.
#[tokio::test(start_paused = true)]
async fn undelete_returns_what_was_lost_once() {
    let (site, mut anna) = site(1, 1).await;
    deliver(&site, 1, &["a", "b", "c", "d", "e"]).await;
    run(&mut anna, "CREATE Clients; CREATE Clients/A; CREATE Clients/B; SELECT INBOX").await;
    run(&mut anna, r"COPY 1 Clients; COPY 2 Clients/A; COPY 3 Clients/B; COPY 4:5 Trash; STORE 1:* FLAGS \Deleted; EXPUNGE").await;
    run(&mut anna, r"SELECT Trash; STORE 1:* FLAGS \Deleted; EXPUNGE").await;
    for restored in [2, 0] {
        assert_eq!(undelete(&site, DeletedQuery::default()).await, restored);
    }
    run(&mut anna, "DELETE Clients/A; DELETE Clients/B; DELETE Clients").await;
    assert_eq!(
        undelete(&site, DeletedQuery { mailbox: Some(name("Clients")), ..DeletedQuery::default() }).await,
        3
    );
    assert_eq!(anna.ok("LIST \"\" Clients*").await.len(), 3);
    assert_eq!(stored(&site).await, [5, 5]);
}

#[tokio::test(start_paused = true)]
async fn phishing_that_was_deleted_first_stays_away_until_an_undo() {
    let (site, mut anna) = site(1, 1).await;
    deliver(&site, 1, &["Verify your account", "Lunch"]).await;
    run(&mut anna, r"SELECT INBOX; STORE 1:2 FLAGS \Deleted; EXPUNGE").await;
    assert_eq!(remove(&site.router, phishing(), Some(1)).await, Ok((1, vec![])));
    assert_eq!(undelete(&site, DeletedQuery::default()).await, 1);
    assert_eq!(undo(&site).await, (1, 0));
    assert_eq!(stored(&site).await, [1, 2], "what Anna had deleted stays deleted");
    assert_eq!(undelete(&site, DeletedQuery::default()).await, 1);
}

async fn last_step_for_anna(site: &Site, selection: MailSelection, expected: Option<u64>) -> RemovalStep {
    let request =
        RemovalRequest { selection: Some(selection), expected, id: "ticket".to_owned(), may_evict: true };
    let steps = site.router.mail_remove(&AccountScope::Account(by_address(ANNA)), request).await;
    let mut steps: Vec<_> = steps.expect("a walk").try_collect().await.expect("all steps");
    steps.pop().expect("a step")
}

#[tokio::test(start_paused = true)]
async fn count_previews_the_matches_and_the_eviction() {
    let (site, mut anna) = site(1, 1).await;
    site.router.account_set_limits(&by_address(ANNA), messages_at_most(3).into()).await.expect("set");
    deliver(&site, 1, &["Lunch", "Tea"]).await;
    run(&mut anna, r"SELECT INBOX; STORE 1:2 FLAGS \Deleted; EXPUNGE").await;
    let subjects = ["Verify your account", "Verify nothing: a warning"];
    deliver(&site, 3, &subjects).await;
    let count = last_step_for_anna(&site, phishing(), None).await;
    assert_eq!(Vec::from_iter(count.matches.iter().map(|found| &found.subject)), subjects);
    assert_eq!((count.evicted_messages, count.failure), (1, None));
    assert_eq!(last_step_for_anna(&site, phishing(), Some(2)).await.messages, 2);
    assert_eq!(undelete(&site, DeletedQuery::default()).await, 1);
    assert_eq!(undo(&site).await, (2, 0));
}

async fn append(anna: &mut ImapClient, mailbox: &str, sender: &str, subject: &str) {
    let text = format!("From: {sender}\r\nSubject: {subject}\r\n\r\ntext");
    anna.ok(&format!("APPEND {mailbox} {{{}+}}\r\n{text}", text.len())).await;
}

#[tokio::test(start_paused = true)]
async fn count_covers_every_sender_and_removal_takes_only_the_named_ones() {
    let (site, mut anna) = site(1, 1).await;
    for number in 0..110 {
        let sender = format!("Bank {number} <Bank@evil.example>");
        append(&mut anna, "INBOX", &sender, &format!("Verify {number}")).await;
    }
    append(&mut anna, "INBOX", "<my.bank@evil.example>", "Do not verify").await;
    run(&mut anna, "CREATE Drafts/Old").await;
    for mailbox in ["Drafts", "Drafts/Old"] {
        append(&mut anna, mailbox, "bank@evil.example", "Re: Verify").await;
    }
    assert_eq!(last_step_for_anna(&site, phishing(), None).await.messages, 113);

    let mut selection = MailSelection { skips_drafts_and_sent: true, ..phishing() };
    let count = last_step_for_anna(&site, selection.clone(), None).await;
    let rows = count.senders.iter().map(|row| (&*row.address, row.messages));
    assert_eq!(rows.collect::<Vec<_>>(), [("bank@evil.example", 110), ("my.bank@evil.example", 1)]);
    selection.exact_senders = vec!["bank@evil.example".to_owned()];
    assert_eq!(last_step_for_anna(&site, selection, Some(110)).await.messages, 110);
    assert_eq!(stored(&site).await, [3, 0]);
}

#[tokio::test(start_paused = true)]
async fn emptying_trash_takes_what_the_quota_counts_and_leaves_newer_mail() {
    let (site, mut anna) = site(1, 1).await;
    anna.ok(r#"CREATE "Deleted Items""#).await;
    for mailbox in ["INBOX", "Trash", r#""Deleted Items""#] {
        append(&mut anna, mailbox, BEN, "Lunch").await;
    }
    let by_use = MailSelection { mailbox: Some(r"\Trash".to_owned()), ..MailSelection::default() };
    let one = last_step_for_anna(&site, by_use, None).await;
    let mut trash = MailSelection { is_in_trash: true, ..MailSelection::default() };
    let count = last_step_for_anna(&site, trash.clone(), None).await;
    assert_eq!((one.messages, count.messages), (1, 2));
    assert!(one.size_bytes > 0 && count.size_bytes == 2 * one.size_bytes);

    tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    append(&mut anna, "Trash", BEN, "Tea").await;
    trash.before = count.before;
    let removed = last_step_for_anna(&site, trash, Some(2)).await;
    assert_eq!((removed.messages, removed.failure), (2, None));
    assert_eq!(stored(&site).await, [2, 0]);
}

#[tokio::test(start_paused = true)]
async fn exact_selection_leaves_a_backdated_message_that_arrived_after_the_count() {
    let (site, mut anna) = site(1, 1).await;
    for subject in ["Verify this", "Verify that"] {
        append(&mut anna, "INBOX", BEN, subject).await;
    }
    let mut exact = MailSelection { exact_senders: vec![BEN.to_owned()], ..phishing() };
    exact.before = last_step_for_anna(&site, exact.clone(), None).await.before;

    tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    run(&mut anna, r"SELECT INBOX; STORE 1 FLAGS \Deleted; EXPUNGE").await;
    let text = format!("From: {BEN}\r\nSubject: Verify later\r\n\r\ntext");
    let date = "\"01-Jan-2001 00:00:00 +0000\"";
    anna.ok(&format!("APPEND INBOX {date} {{{}+}}\r\n{text}", text.len())).await;
    let released = MailSelection { before: exact.before, ..phishing() };
    assert_eq!(last_step_for_anna(&site, released, None).await.messages, 2);
    let removed = last_step_for_anna(&site, exact, Some(2)).await;
    assert_eq!((removed.messages, removed.withheld), (1, 1));
    assert_eq!(stored(&site).await, [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn named_folder_is_selected_only_in_trash() {
    let (site, mut anna) = site(1, 1).await;
    run(&mut anna, "CREATE Trash/Old; CREATE Trash/Project").await;
    for mailbox in ["INBOX", "Trash", "Trash/Old", "Trash/Project"] {
        append(&mut anna, mailbox, BEN, "Lunch").await;
    }
    for (folder, messages) in [("INBOX", 0), ("Trash/Gone", 0), ("Trash", 1), ("Trash/Old", 1)] {
        let selection =
            MailSelection { is_in_trash: true, mailbox: Some(folder.to_owned()), ..MailSelection::default() };
        let removed = last_step_for_anna(&site, selection, Some(1)).await;
        assert_eq!((removed.messages, removed.failure), (messages, None), "{folder}");
    }
    assert_eq!(stored(&site).await, [2, 0]);
    assert_eq!(undo(&site).await, (2, 0));
}

#[tokio::test(start_paused = true)]
async fn pages_of_the_site_cover_each_account_once() {
    let (site, _anna) = site(1, 1).await;
    for number in 0..12 {
        let user = format!("user{number}@domain{}.example", number % 3);
        site.world.add_account(&user, PASSWORD).await.expect("an account");
    }
    let visited = async |scope: AccountScope| {
        let steps = site.router.mail_undo(&scope, "ticket".to_owned()).await;
        let accounts = steps.expect("a walk").map_ok(|step| step.account);
        accounts.try_collect::<Vec<_>>().await.expect("all steps")
    };
    let mut paged: Vec<String> = Vec::new();
    for expected in [5, 5, 4, 0] {
        let page = visited(AccountScope::SitePage(AccountPage {
            after: paged.last().and_then(|last| AccountId::from_hex(last)),
            limit: Some(5),
        }))
        .await;
        assert_eq!(page.len(), expected);
        paged.extend(page);
    }
    let mut all = visited(AccountScope::Site).await;
    all.sort();
    paged.sort();
    assert_eq!(paged, all);
}

const FOLDERS: [&str; 4] = ["INBOX", "Work", "Trash", "Junk"];

/// Stores random mail, some of it twice and some deleted again.
async fn clutter(anna: &mut ImapClient, random: &mut Random) {
    run(anna, r"CREATE Work; CREATE Junk (USE (\Junk))").await;
    for folder in FOLDERS {
        for _ in 0..8 {
            let flags = [r"\Seen", r"\Flagged", r"\Deleted", "Urgent"].into_iter();
            let flags = Vec::from_iter(flags.filter(|_| random.chance(30))).join(" ");
            let (subject, number) = (random.pick(&["Verify", "Lunch"]).expect("a subject"), random.below(2));
            let text = format!(
                "From: {subject}@example.net\r\nMessage-ID: <{subject}{number}@x>\r\nSubject: {subject}\r\n\r\ntext"
            );
            anna.ok(&format!("APPEND {folder} ({flags}) {{{}+}}\r\n{text}", text.len())).await;
        }
        run(anna, &format!(r"SELECT {folder}; STORE 1 +FLAGS \Deleted; UID EXPUNGE 1")).await;
    }
}

/// Returns all that Anna sees of her mail, except UIDs, and the number of messages that she can restore.
async fn state(site: &Site, anna: &mut ImapClient) -> (Vec<(&'static str, String)>, u64) {
    let mut messages = Vec::new();
    for folder in FOLDERS {
        anna.ok(&format!("EXAMINE {folder}")).await;
        let fetched = anna.ok("UID FETCH 1:* (FLAGS INTERNALDATE ENVELOPE)").await;
        let items = fetched.iter().map(|line| line.split_once("FLAGS").expect("flags").1);
        messages.extend(items.map(|items| (folder, items.replace(r" \Recent", "").replace(r"\Recent", ""))));
    }
    messages.sort();
    let deleted = site.router.deleted_list(&by_address(ANNA), &DeletedQuery::default()).await;
    (messages, deleted.expect("a list").messages)
}

#[tokio::test(start_paused = true)]
async fn undo_brings_back_the_state_before_every_kind_of_removal() {
    let kinds: [fn(&mut MailSelection); 10] = [
        |kind| kind.is_duplicate = true,
        |kind| kind.is_marked_deleted = true,
        |kind| kind.mailbox = Some("Work".to_owned()),
        |kind| kind.mailbox = Some(r"\Trash".to_owned()),
        |kind| kind.mailbox = Some(r"\Junk".to_owned()),
        |kind| kind.message_id = Some("<Verify0@x>".to_owned()),
        |kind| kind.sender = Some("verify@example.net".to_owned()),
        |kind| *kind = phishing(),
        |kind| kind.is_in_trash = true,
        |kind| kind.exact_senders = vec!["verify@example.net".to_owned()],
    ];
    for (seed, choose) in (0..24).zip(kinds.iter().cycle()) {
        let (site, mut anna) = site(seed, 1).await;
        clutter(&mut anna, &mut Random::new(seed)).await;
        let mut selection = MailSelection::default();
        choose(&mut selection);
        let before = state(&site, &mut anna).await;
        let removed = last_step_for_anna(&site, selection.clone(), Some(99)).await;
        assert_ne!(state(&site, &mut anna).await, before, "{selection:?}: {removed:?}");
        undo(&site).await;
        assert_eq!(state(&site, &mut anna).await, before, "seed {seed}: {selection:?}");
    }
}
