//! How each IMAP command and extension behaves on shared mailboxes.

use std::time::Duration;

use crate::sharing_fixture::{ADA, ImapClient, PROXY, TwoUsers, adas};
use crate::support::PASSWORD;

/// RFC 4314 §4: for each command, this right is both necessary and sufficient.
#[tokio::test(start_paused = true)]
async fn every_command_requires_its_right() {
    const ALL: &str = "lrswipkxtea";
    let mut two = TwoUsers::new(15).await;
    two.bob.append("INBOX", &["", ""]).await;
    let commands = [
        ('r', "SELECT \"{}\""),
        ('r', "EXAMINE \"{}\""),
        ('r', "STATUS \"{}\" (MESSAGES)"),
        ('r', "GETQUOTAROOT \"{}\""),
        ('i', "APPEND \"{}\" {1+}\r\nx"),
        ('i', "COPY 1 \"{}\""),
        ('i', "MOVE 1 \"{}\""),
        ('k', "CREATE \"{}/new\""),
        ('x', "DELETE \"{}\""),
        ('a', "GETACL \"{}\""),
        ('a', "LISTRIGHTS \"{}\" anyone"),
        ('a', "SETACL \"{}\" anyone lr"),
        ('a', "DELETEACL \"{}\" anyone"),
    ];
    for (number, (right, command)) in (1..).zip(commands) {
        let mailbox = format!("Room-{number}");
        let command = command.replace("{}", &format!("Other Users/{ADA}/{mailbox}"));
        two.ada.ok(&format!("CREATE {mailbox}")).await;
        two.bob.ok("SELECT INBOX").await;
        two.grant(&mailbox, &ALL.replace(right, "")).await;
        two.bob.refused(&command, "NOPERM").await;
        two.bob.ok("SELECT INBOX").await;
        two.grant(&mailbox, &format!("l{right}")).await;
        two.bob.ok(&command).await;
    }
}

/// Pipelined commands share their calls, and yet each has its own rights and result.
#[tokio::test(start_paused = true)]
async fn pipelined_commands_are_authorised_one_by_one() {
    let mut two = TwoUsers::new(23).await;
    two.ada.append("Work", &["", ""]).await;
    two.grant("Work", "lrs").await;
    two.bob.ok(&format!("SELECT {}", adas("Work"))).await;
    let commands = [
        ("STORE 1 +FLAGS.SILENT (\\Seen)", "OK"),
        ("STORE 2 +FLAGS.SILENT (\\Seen \\Deleted)", "OK"),
        ("STORE 2 +FLAGS.SILENT (\\Deleted)", "NO [NOPERM]"),
        ("STORE 3 +FLAGS.SILENT (\\Seen)", "OK"),
        ("STORE 1 -FLAGS.SILENT (\\Seen)", "OK"),
        ("FETCH 3 BODY.PEEK[TEXT]", "OK"),
        ("FETCH 1 BODY.PEEK[TEXT]", "OK"),
    ];
    let lines: Vec<_> = commands.iter().map(|(command, _)| format!("p {command}\r\n")).collect();
    two.bob.send(&lines.concat()).await;
    let mut texts = 0;
    for (command, expected) in commands {
        let answer = loop {
            let line = two.bob.line().await;
            texts += usize::from(line == "text");
            if let Some(answer) = line.strip_prefix("p ") {
                break answer.to_owned();
            }
        };
        assert!(answer.starts_with(expected), "{command}: {answer}");
    }
    assert_eq!(texts, 2);
    assert_eq!(two.bob.flags("1:3").await, ["\\Flagged", "\\Seen", "\\Seen"]);
}

/// A begun transfer goes on, so a client that is told to try again would copy twice.
#[tokio::test(start_paused = true)]
async fn outage_during_a_copy_to_another_account_is_an_unknown_outcome() {
    let mut two = TwoUsers::new(22).await;
    two.grant("Work", "lri").await;
    two.bob.append("INBOX", &[""]).await;
    two.bob.ok("SELECT INBOX").await;
    // Nothing carries the transfer now, so the command still waits when the outage begins.
    two.maintenance.shutdown().await;
    let outage = async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        for node in two.world.names() {
            two.world.network.cut(PROXY, node);
        }
    };
    let copy = format!("COPY 1 {}", adas("Work"));
    let began = tokio::time::Instant::now();
    let ((_, answer), ()) = tokio::join!(two.bob.ask(&copy), outage);
    assert_eq!(answer, "NO [UNAVAILABLE] The outcome of the command is unknown");
    assert!(began.elapsed() < Duration::from_secs(60), "the outage ends the wait");
}

/// Scripts send and file as the mailbox's owner, so no other user may run or select them, whatever their rights.
#[tokio::test(start_paused = true)]
async fn only_owner_runs_or_selects_scripts() {
    let mut two = TwoUsers::new(21).await;
    let work = adas("Work");
    two.grant("Work", "lrswipkxtea").await;
    let bob = &mut two.bob;
    let choose = format!("SETMETADATA {work} (/shared/imapsieve/script \"main\")");
    bob.refused(&choose, "NOPERM").await;
    bob.ok(&format!("SELECT {work}")).await;
    bob.refused("FILTER SIEVE SCRIPT \"discard;\" ALL", "NOPERM").await;
}

/// Returns the mailbox names in an ESEARCH response, verbatim.
async fn found_in(client: &mut ImapClient, arguments: &str) -> Vec<String> {
    let found = client.ok(&format!("ESEARCH {arguments}")).await;
    let mailbox = |line: &String| {
        let (_, behind) = line.split_once(" MAILBOX ")?;
        Some(behind.split_once(" UIDVALIDITY ")?.0.to_owned())
    };
    found.iter().filter_map(mailbox).collect()
}

/// RFC 7377 §2.2: requires `r`, and also `l` for a mailbox that is not named explicitly.
#[tokio::test(start_paused = true)]
async fn multisearch_covers_shared_mailboxes() {
    let mut two = TwoUsers::new(16).await;
    let work = adas("Work");
    let named = format!("IN (mailboxes {work}) ALL");
    two.bob.append("INBOX", &[""]).await;
    for (rights, is_named, is_below) in
        [("", false, false), ("li", false, false), ("r", true, false), ("lr", true, true)]
    {
        two.grant("Work", rights).await;
        two.listed(rights.contains('l')).await;
        let found = found_in(&mut two.bob, &named).await;
        assert_eq!(found.contains(&work), is_named, "{rights}: {found:?}");
        let found = found_in(&mut two.bob, "IN (subtree \"Other Users\") ALL").await;
        assert_eq!(found.contains(&work), is_below, "{rights}: {found:?}");
    }
    let bob = &mut two.bob;
    let respelt = format!("IN (mailboxes {}) ALL", work.replace("ada@", "Ada@"));
    assert_eq!(found_in(bob, &respelt).await, [work.as_str()]);
    assert_eq!(found_in(bob, "IN (personal) ALL").await, ["INBOX"]);
    bob.ok(&format!("SELECT {work}")).await;
    assert_eq!(found_in(bob, "ALL").await, [work.as_str()]);
    let both = found_in(bob, "IN (selected personal) ALL").await;
    assert_eq!(both, ["INBOX", work.as_str()]);
    two.grant("Work", "r").await;
    two.listed(false).await;
    two.bob.ok(&format!("SELECT {work}")).await;
    let both = found_in(&mut two.bob, "IN (selected personal) ALL").await;
    assert_eq!(both, ["INBOX", work.as_str()], "an explicitly named mailbox need not be listable");
}

/// RFC 6203, RFC 5466: fuzzy search works as usual, and named filters are those of the searching user.
#[tokio::test(start_paused = true)]
async fn fuzzy_search_and_filters_work_in_shared_mailboxes() {
    let mut two = TwoUsers::new(17).await;
    let message = "Subject: Hello\r\n\r\nx\r\n";
    let append = format!("APPEND Work {{{}+}}\r\n{message}", message.len());
    two.ada.ok(&append).await;
    two.grant("Work", "lr").await;
    let bob = &mut two.bob;
    let filter = "SETMETADATA \"\" (/private/filters/values/greetings \"FUZZY SUBJECT helo\")";
    bob.ok(filter).await;
    bob.ok(&format!("SELECT {}", adas("Work"))).await;
    for keys in ["FUZZY SUBJECT helo", "FILTER greetings"] {
        assert_eq!(bob.ok(&format!("SEARCH {keys}")).await, ["* SEARCH 2"], "{keys}");
    }
}

/// RFC 9051 §6.3.9.2, RFC 5465 §3.1 and §5.9: a visible but unreadable mailbox is flagged, which explains its missing
/// status and events.
#[tokio::test(start_paused = true)]
async fn unreadable_mailboxes_are_flagged() {
    let mut two = TwoUsers::new(20).await;
    let work = adas("Work");
    two.grant("Work", "l").await;
    two.listed(true).await;
    let list = format!("LIST \"\" {work} RETURN (STATUS (MESSAGES))");
    assert_eq!(two.bob.ok(&list).await, [format!("* LIST (\\Noselect) \"/\" {work}")]);
    let notify = format!("NOTIFY SET (mailboxes {work} (MessageNew MessageExpunge MailboxName))");
    let closed = format!("* LIST (\\NoAccess \\HasNoChildren) \"/\" {work}");
    assert_eq!(two.bob.ok(&notify).await, [closed.as_str()]);
    two.grant("Work", "lr").await;
    two.bob.wait_for_line("* LIST (\\HasNoChildren)", &work).await;
    two.grant("Work", "l").await;
    two.bob.wait_for_line(&closed, "").await;
}

/// RFC 9051 §6.3.2, §6.3.9.7: the client gets the mailbox's canonical name, whether or not it is listable.
#[tokio::test(start_paused = true)]
async fn rev2_reports_canonical_shared_names() {
    let mut two = TwoUsers::new(18).await;
    two.grant("Work", "rk").await;
    two.bob.ok("ENABLE IMAP4rev2").await;
    for (command, mailbox) in [("SELECT", "Work"), ("CREATE", "Work/new")] {
        let name = adas(mailbox);
        let given = name.replace("ada@", "Ada@");
        let reported = format!("\"/\" {name} (\"OLDNAME\" ({given}))");
        let answer = two.bob.ok(&format!("{command} {given}")).await;
        let is_reported = |line: &String| line.starts_with("* LIST ()") && line.ends_with(&reported);
        assert!(answer.iter().any(is_reported), "{command}: {answer:?}");
    }
}

/// RFC 8437 §4.1: one user's shares do not carry over to the connection's next user.
#[tokio::test(start_paused = true)]
async fn rights_do_not_survive_unauthenticate() {
    const CAROL: &str = "carol@example.org";
    let mut two = TwoUsers::new(19).await;
    let select = format!("SELECT {}", adas("Work"));
    two.world.add_account(CAROL, PASSWORD).await.expect("an account");
    two.grant("Work", "lr").await;
    two.listed(true).await;
    let bob = &mut two.bob;
    let events = "(MessageNew MessageExpunge)";
    let notify = format!("NOTIFY SET (selected {events}) (subtree \"Other Users\" {events})");
    bob.ok(&notify).await;
    bob.ok(&select).await;
    bob.ok("UNAUTHENTICATE").await;
    bob.ok(&format!("LOGIN {CAROL} \"{PASSWORD}\"")).await;
    two.ada.append("Work", &[""]).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(two.bob.ok("NOOP").await.is_empty(), "no events for Ada's mail");
    two.bob.refused(&select, "NONEXISTENT").await;
}
