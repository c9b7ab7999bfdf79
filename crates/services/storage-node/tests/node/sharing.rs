//! Mailboxes shared with an account in another group, tested over IMAP through a proxy.

use std::time::Duration;

use mailstore::account::QuotaLimits;
use mailstore::ports::Administration;

use crate::sharing_fixture::{ADA, ImapClient, MESSAGE, PUBLIC, TwoUsers, adas};
use crate::slots_fixture::until;
use crate::support::{PASSWORD, by_address};

/// RFC 4314 §4.
#[tokio::test(start_paused = true)]
async fn grantee_access_follows_acl() {
    let mut two = TwoUsers::new(1).await;
    let work = adas("Work");
    two.bob.refused(&format!("SELECT {work}"), "NONEXISTENT").await;
    two.grant("Work", "lrs").await;
    two.listed(true).await;
    let bob = &mut two.bob;
    let listed = bob.ok("LIST \"\" \"Other Users/*\" RETURN (MYRIGHTS STATUS (MESSAGES))").await;
    assert_eq!(listed.len(), 4, "{listed:?}");
    assert!(listed[3].ends_with(" lrs"), "{listed:?}");
    bob.ok(&format!("SELECT {work}")).await;
    bob.ok("FETCH 1 BODY[TEXT]").await;
    bob.ok("STORE 1 +FLAGS (\\Seen \\Deleted $Work)").await;
    assert_eq!(bob.flags("1").await, ["\\Flagged \\Seen"]);
    bob.ok("STORE 1 FLAGS (\\Draft)").await;
    assert_eq!(bob.flags("1").await, ["\\Flagged"]);
    bob.refused("STORE 1 +FLAGS (\\Deleted)", "NOPERM").await;
    bob.refused("EXPUNGE", "NOPERM").await;
    bob.refused("MOVE 1 INBOX", "NOPERM").await;
    let (_, copied) = bob.ask("COPY 1 INBOX").await;
    assert!(copied.starts_with("OK [COPYUID "), "{copied}");
    bob.refused(&format!("COPY 1 {work}"), "NOPERM").await;
    let (_, appended) = bob.append(&work, &[""]).await;
    assert!(appended.starts_with("NO [NOPERM] "), "{appended}");
    bob.refused(&format!("GETACL {work}"), "NOPERM").await;
    bob.refused(&format!("SETACL {work} anyone lr"), "NOPERM").await;
    bob.refused(&format!("CREATE {}", adas("Work/more")), "NOPERM").await;
    bob.refused(&format!("DELETE {work}"), "NOPERM").await;
    let inbox = format!("STATUS {} (MESSAGES)", adas("INBOX"));
    bob.refused(&inbox, "NONEXISTENT").await;
    bob.ok("CLOSE").await;
}

/// RFC 4314 §5.1.1 and §5.2, with the RFC's examples. `\Seen` is shared here, like all flags.
#[tokio::test(start_paused = true)]
async fn select_reports_permitted_flags_and_access_mode() {
    let mut two = TwoUsers::new(2).await;
    let select = format!("SELECT {}", adas("Work"));
    for (rights, flags, code) in [
        ("lrwis", "\\Answered \\Flagged \\Seen \\Draft \\*", "READ-WRITE"),
        ("lrs", "\\Seen", "READ-WRITE"),
        ("rit", "\\Deleted", "READ-WRITE"),
        ("rset", "\\Deleted \\Seen", "READ-WRITE"),
        ("lre", "", "READ-WRITE"),
        ("lrpkxa", "", "READ-ONLY"),
        ("r", "", "READ-ONLY"),
    ] {
        two.grant("Work", rights).await;
        let (selected, answer) = two.bob.ask(&select).await;
        assert!(answer.starts_with(&format!("OK [{code}] ")), "{rights}: {answer}");
        let permanent = format!("* OK [PERMANENTFLAGS ({flags})] ");
        let is_reported = selected.iter().any(|line| line.starts_with(&permanent));
        assert!(is_reported, "{rights}: {selected:?}");
        // A user who may not set `\Seen` can still read.
        two.bob.ok("FETCH 1 BODY[TEXT]").await;
        let (_, examined) = two.bob.ask(&select.replace("SELECT", "EXAMINE")).await;
        assert!(examined.starts_with("OK [READ-ONLY] "), "{rights}: {examined}");
    }
    two.grant("Work", "lipkxtea").await;
    two.bob.refused(&select, "NOPERM").await;
    two.grant("Work", "").await;
    two.bob.refused(&select, "NONEXISTENT").await;
}

/// RFC 4314 §4, with the RFC's examples: flags that the user may not set are dropped, and the message is still stored.
#[tokio::test(start_paused = true)]
async fn copy_and_append_keep_only_permitted_flags() {
    const FLAGS: [&str; 3] = ["\\Draft \\Deleted", "\\Answered", "$Forwarded \\Seen"];
    let mut two = TwoUsers::new(3).await;
    let target = adas("Target");
    two.ada.ok("CREATE Target").await;
    let (_, appended) = two.bob.append("INBOX", &FLAGS).await;
    assert!(appended.starts_with("OK "), "{appended}");
    two.bob.ok("SELECT INBOX").await;
    let mut first = 1;
    for (rights, flags) in
        [("rwis", ["\\Draft", "\\Answered", "\\Seen $Forwarded"]), ("rsti", ["\\Deleted", "", "\\Seen"])]
    {
        two.grant("Target", rights).await;
        two.bob.ok(&format!("COPY 1:3 {target}")).await;
        let (_, appended) = two.bob.append(&target, &FLAGS).await;
        assert!(appended.starts_with("OK [APPENDUID "), "{appended}");
        two.ada.ok("SELECT Target").await;
        for _ in ["copied", "appended"] {
            let arrived = format!("{first}:{}", first + 2);
            assert_eq!(two.ada.flags(&arrived).await, flags, "{rights}");
            first += 3;
        }
    }
    // The same applies between two of Ada's mailboxes.
    two.grant("Work", "lr").await;
    two.grant("Target", "lri").await;
    two.bob.ok(&format!("SELECT {}", adas("Work"))).await;
    two.bob.ok(&format!("COPY 1 {target}")).await;
    two.ada.ok("SELECT Target").await;
    assert_eq!(two.ada.flags(&first.to_string()).await, [""]);
    two.grant("Target", "lrswt").await;
    two.bob.refused(&format!("COPY 1 {target}"), "NOPERM").await;
    assert_eq!(two.ada.count("Target").await, first.to_string());
}

#[tokio::test(start_paused = true)]
async fn messages_move_to_and_from_shared_mailboxes() {
    let mut two = TwoUsers::new(4).await;
    let work = adas("Work");
    two.grant("Work", "lrswite").await;
    let bob = &mut two.bob;
    bob.refused(&format!("RENAME {work} Mine"), "CANNOT").await;
    bob.ok(&format!("SELECT {work}")).await;
    bob.refused("COPY 1 Nowhere", "TRYCREATE").await;
    let length = MESSAGE.len();
    let message = format!("(\\Draft) {{{length}+}}\r\n{MESSAGE}");
    bob.refused(&format!("REPLACE 1 INBOX {message}"), "CANNOT").await;
    let replaced = bob.ok(&format!("REPLACE 1 {work} {message}")).await;
    assert!(replaced[0].starts_with("* OK [APPENDUID "), "{replaced:?}");
    assert_eq!(bob.flags("1").await, ["\\Draft"]);
    let moved = bob.ok("MOVE 1 INBOX").await;
    assert!(moved[0].starts_with("* OK [COPYUID "), "{moved:?}");
    assert!(moved.contains(&"* 1 EXPUNGE".to_owned()), "{moved:?}");
    bob.ok("SELECT INBOX").await;
    assert_eq!(bob.flags("1").await, ["\\Draft"]);
    assert_eq!(two.ada.count("Work").await, "0");
    // CATENATE requires the right to read the source message.
    let part = format!("APPEND INBOX CATENATE (URL \"/Other%20Users/{ADA}/Work/;UID=3\")");
    let (_, appended) = bob.append(&work, &[""]).await;
    assert!(appended.starts_with("OK [APPENDUID "), "{appended}");
    bob.ok(&part).await;
    two.grant("Work", "li").await;
    let (_, refused) = two.bob.ask(&part).await;
    assert!(refused.starts_with("NO [BADURL "), "{refused}");
}

/// RFC 4314 §4: CLOSE never fails for lack of a right.
#[tokio::test(start_paused = true)]
async fn expunge_requires_its_right() {
    let mut two = TwoUsers::new(5).await;
    let select = format!("SELECT {}", adas("Work"));
    two.grant("Work", "lrt").await;
    two.bob.ok(&select).await;
    two.bob.ok("STORE 1 +FLAGS (\\Deleted)").await;
    two.bob.refused("EXPUNGE", "NOPERM").await;
    two.bob.refused("MOVE 1 INBOX", "NOPERM").await;
    two.bob.ok("CLOSE").await;
    assert_eq!(two.ada.count("Work").await, "1");
    two.grant("Work", "lre").await;
    two.bob.ok(&select).await;
    two.bob.refused("STORE 1 -FLAGS (\\Deleted)", "NOPERM").await;
    two.bob.ok("CLOSE").await;
    assert_eq!(two.ada.count("Work").await, "0");
}

/// RFC 4314 §4: creating needs `k` on the parent, whose ACL the new mailbox inherits; deleting and renaming need `x`.
#[tokio::test(start_paused = true)]
async fn grantees_create_rename_and_delete_mailboxes() {
    let mut two = TwoUsers::new(6).await;
    let (made, renamed) = (adas("Work/made"), adas("Work/renamed"));
    two.grant("Work", "lrk").await;
    let bob = &mut two.bob;
    bob.refused(&format!("CREATE {}", adas("Elsewhere")), "NOPERM").await;
    bob.refused(&format!("CREATE {made} (USE (\\Archive))"), "NOPERM").await;
    bob.ok(&format!("CREATE {made}")).await;
    bob.refused(&format!("DELETE {made}"), "NOPERM").await;
    bob.refused(&format!("RENAME {made} {renamed}"), "NOPERM").await;
    let rights = format!("* ACL Work/made {ADA} lrswipkxteacd {} lrkc", two.user);
    assert_eq!(two.ada.ok("GETACL Work/made").await, [rights]);
    two.grant("Work/made", "lrx").await;
    let bob = &mut two.bob;
    bob.refused(&format!("RENAME {made} {}", adas("made")), "NOPERM").await;
    bob.ok(&format!("RENAME {made} {renamed}")).await;
    let rights = format!("* ACL Work/renamed {ADA} lrswipkxteacd {} lrxc", two.user);
    assert_eq!(two.ada.ok("GETACL Work/renamed").await, [rights]);
    two.bob.ok(&format!("DELETE {renamed}")).await;
    two.ada.refused("GETACL Work/renamed", "NONEXISTENT").await;
    // Rights follow the mailbox; a new mailbox with the same name has none.
    two.listed(true).await;
    two.ada.ok("RENAME Work Job").await;
    two.bob.ok(&format!("STATUS {} (MESSAGES)", adas("Job"))).await;
    two.ada.ok("DELETE Job").await;
    two.listed(false).await;
    two.ada.ok("CREATE Job").await;
    let status = format!("STATUS {} (MESSAGES)", adas("Job"));
    two.bob.refused(&status, "NONEXISTENT").await;
}

/// RFC 5464 §3.3: private annotations are per user.
#[tokio::test(start_paused = true)]
async fn annotations_are_shared() {
    let mut two = TwoUsers::new(7).await;
    let work = adas("Work");
    let set = format!("SETMETADATA {work} (/private/comment \"mine\" /shared/comment \"ours\")");
    two.bob.refused(&set, "NONEXISTENT").await;
    two.grant("Work", "l").await;
    two.bob.refused(&set, "NOPERM").await;
    two.grant("Work", "lr").await;
    two.bob.ok(&set).await;
    let get = |mailbox: &str| format!("GETMETADATA {mailbox} (/private/comment /shared/comment)");
    let reported = two.bob.ok(&get(&work)).await;
    let all = "(/private/comment \"mine\" /shared/comment \"ours\")";
    assert_eq!(reported, [format!("* METADATA {work} {all}")]);
    let reported = two.ada.ok(&get("Work")).await;
    assert_eq!(reported, ["* METADATA Work (/private/comment NIL /shared/comment \"ours\")"]);
}

/// RFC 9208 §6: a user who may read a mailbox can see its owner's quota.
#[tokio::test(start_paused = true)]
async fn quotas_are_those_of_the_owner() {
    let mut two = TwoUsers::new(13).await;
    let limits = QuotaLimits { messages: Some(2), ..QuotaLimits::default() };
    let router = two.world.router();
    let limited = router.account_set_limits(&by_address(ADA), limits.into()).await;
    limited.expect("limited");
    two.grant("Work", "lri").await;
    let (work, root) = (adas("Work"), format!("\"Other Users/{ADA}\""));
    let reported = format!("* QUOTA {root} (MESSAGE 1 2 MAILBOX ");
    // The second mailbox does not exist yet.
    for mailbox in [work.clone(), adas("Work/new")] {
        let answer = two.bob.ok(&format!("GETQUOTAROOT {mailbox}")).await;
        assert_eq!(answer[0], format!("* QUOTAROOT {mailbox} {root}"));
        assert!(answer[1].starts_with(&reported), "{answer:?}");
    }
    let answer = two.bob.ok(&format!("GETQUOTA {root}")).await;
    assert!(answer[0].starts_with(&reported), "{answer:?}");
    let set = format!("SETQUOTA {root} (MESSAGE 9)");
    two.bob.refused(&set, "NOPERM").await;
    // Bob's own account has a separate quota.
    let own = two.bob.ok("GETQUOTA \"\"").await;
    assert!(own[0].starts_with("* QUOTA \"\" (MAILBOX "), "{own:?}");
    two.bob.append("INBOX", &[""]).await;
    two.bob.ok("SELECT INBOX").await;
    let filled = two.bob.ok(&format!("COPY 1 {work}")).await;
    let is_reported = filled.iter().any(|line| line.starts_with("* NO [OVERQUOTA] "));
    assert!(is_reported, "{filled:?}");
    two.bob.refused(&format!("COPY 1 {work}"), "OVERQUOTA").await;
    two.grant("Work", "li").await;
    two.bob.refused(&format!("GETQUOTAROOT {work}"), "NOPERM").await;
    two.bob.refused(&format!("GETQUOTA {root}"), "NONEXISTENT").await;
    two.bob.refused(&set, "NONEXISTENT").await;
}

/// RFC 4467 §7: a URL grants access to its signer's mailboxes, even to users without rights there.
#[tokio::test(start_paused = true)]
async fn only_owner_signs_urls_for_a_mailbox() {
    let mut two = TwoUsers::new(14).await;
    let sign = |user: &str, mailbox: &str| {
        let user = user.replace('@', "%40");
        let url = format!("imap://{user}@example.com/{mailbox}/;uid=1/;section=1;urlauth=authuser");
        format!("GENURLAUTH \"{url}\" INTERNAL")
    };
    let signed = two.ada.ok(&sign(ADA, "Work")).await;
    let url = signed[0].strip_prefix("* GENURLAUTH ").expect("a URL");
    let fetched = two.bob.ok(&format!("URLFETCH {url}")).await;
    assert_eq!(fetched[..2], [format!("* URLFETCH {url} {{6}}"), "text".to_owned()]);
    // Only for Ada does that name resolve to the same mailbox.
    let (_, answer) = two.ada.ask(&sign(ADA, &format!("Other%20Users/{ADA}/Work"))).await;
    assert!(answer.starts_with("BAD "), "{answer}");
    two.grant("Work", "lrswipkxtea").await;
    let shared = sign(&two.user, &format!("Other%20Users/{ADA}/Work"));
    two.bob.refused(&shared, "CANNOT").await;
    let selected = two.bob.ok(&format!("SELECT {}", adas("Work"))).await;
    assert!(!selected.iter().any(|line| line.contains("URLMECH")), "{selected:?}");
    // This resets Bob's own keys, not those of the selected mailbox's owner.
    two.bob.ok("RESETKEY").await;
    let fetched = two.bob.ok(&format!("URLFETCH {url}")).await;
    assert_eq!(fetched[0], format!("* URLFETCH {url} {{6}}"));
}

/// RFC 4314 §6: no response reveals whether a user or mailbox exists.
#[tokio::test(start_paused = true)]
async fn invisible_mailbox_appears_nonexistent() {
    let mut two = TwoUsers::new(8).await;
    let bob = &mut two.bob;
    bob.append("INBOX", &[""]).await;
    for (before, after) in [
        ("SELECT", ""),
        ("EXAMINE", ""),
        ("STATUS", " (MESSAGES)"),
        ("GETACL", ""),
        ("MYRIGHTS", ""),
        ("LISTRIGHTS", " anyone"),
        ("SETACL", " anyone lr"),
        ("DELETEACL", " anyone"),
        ("GETMETADATA", " /shared/comment"),
        ("SETMETADATA", " (/shared/comment \"x\")"),
        ("GETQUOTAROOT", ""),
        ("RESETKEY", ""),
        ("DELETE", ""),
        ("RENAME", " Mine"),
        ("CREATE", ""),
        ("COPY 1", ""),
        ("MOVE 1", ""),
        ("APPEND", " {1+}\r\nx"),
        ("APPEND", " CATENATE (TEXT {1+}\r\nx)"),
    ] {
        bob.ok("SELECT INBOX").await;
        let mut answers = Vec::new();
        // Only the first one exists.
        for name in [adas("Work"), adas("Nothing"), "\"Other Users/nobody/Work\"".to_owned()] {
            let command = format!("{before} {name}{after}");
            let (_, answer) = bob.ask(&command).await;
            assert!(answer.starts_with("NO ["), "{command}: {answer}");
            answers.push(answer);
        }
        answers.dedup();
        assert_eq!(answers.len(), 1, "{before}: {answers:?}");
    }
}

/// RFC 2177: IDLE on a shared mailbox.
#[tokio::test(start_paused = true)]
async fn idle_reports_new_shared_mail_and_rights_can_be_revoked() {
    let mut two = TwoUsers::new(9).await;
    two.grant("Work", "lr").await;
    two.listed(true).await;
    two.bob.ok(&format!("EXAMINE {}", adas("Work"))).await;
    two.bob.send("idle IDLE\r\n").await;
    two.bob.wait_for_line("+ ", "").await;
    two.ada.append("Work", &[""]).await;
    two.bob.wait_for_line("* 2 EXISTS", "").await;
    two.bob.send("DONE\r\n").await;
    two.bob.wait_for_line("idle OK", "").await;
    two.bob.ok("UNSELECT").await;
    let acl = two.ada.ok("GETACL Work").await;
    assert_eq!(acl, [format!("* ACL Work {ADA} lrswipkxteacd {} lr", two.user)]);
    two.ada.refused(&format!("DELETEACL Work {ADA}"), "CANNOT").await;
    let taken = format!("DELETEACL Work {}", two.user);
    two.ada.ok(&taken).await;
    two.listed(false).await;
    let select = format!("SELECT {}", adas("Work"));
    two.bob.refused(&select, "NONEXISTENT").await;
}

/// RFC 5465 §5.4: gaining the right to see a mailbox is reported like its creation.
#[tokio::test(start_paused = true)]
async fn notify_reports_shared_mailboxes() {
    let mut two = TwoUsers::new(10).await;
    let events = "(MessageNew MessageExpunge MailboxName)";
    two.bob.ok(&format!("NOTIFY SET (subtree \"Other Users\" {events})")).await;
    let work = adas("Work");
    two.grant("Work", "lr").await;
    two.bob.wait_for_line("* LIST (\\HasNoChildren)", &work).await;
    two.ada.append("Work", &[""]).await;
    let counted = format!("* STATUS {work} (UIDNEXT 3 MESSAGES 2");
    two.bob.wait_for_line(&counted, ")").await;
    two.grant("Work", "").await;
    two.bob.wait_for_line("* LIST (\\NonExistent", &work).await;
}

/// A grant to `anyone` is not propagated to each user: the mailbox is accessible by name, and listed for its
/// subscribers.
#[tokio::test(start_paused = true)]
async fn mailbox_shared_with_anyone_is_listed_once_subscribed() {
    let mut two = TwoUsers::new(20).await;
    let (work, bob) = (adas("Work"), &mut two.bob);
    two.ada.ok("SETACL Work anyone lr").await;
    bob.ok(&format!("STATUS {work} (MESSAGES)")).await;
    let list = "LIST \"\" \"Other Users/*\"";
    assert!(bob.ok(list).await.is_empty());
    bob.ok(&format!("SUBSCRIBE {work}")).await;
    let listed = format!("* LIST (\\HasNoChildren) \"/\" {work}");
    assert!(bob.ok(list).await.contains(&listed));
    assert_eq!(bob.ok("LSUB \"\" \"Other Users/*\"").await, [format!("* LSUB () \"/\" {work}")]);
    two.ada.ok("DELETEACL Work anyone").await;
    assert!(bob.ok(list).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn public_account_provides_public_folders() {
    let mut two = TwoUsers::new(11).await;
    two.world.add_account(PUBLIC, PASSWORD).await.expect("an account");
    let mut public = ImapClient::log_in(&two.world, PUBLIC).await;
    public.ok("CREATE News").await;
    public.append("News", &[""]).await;
    public.ok("SETACL News anyone lr").await;
    let bob = &mut two.bob;
    let namespaces = "* NAMESPACE ((\"\" \"/\")) ((\"Other Users/\" \"/\")) ((\"Public Folders/\" \"/\"))";
    assert_eq!(bob.ok("NAMESPACE").await, [namespaces]);
    let listed = bob.ok("LIST \"\" \"Public Folders/%\"").await;
    assert_eq!(listed, ["* LIST (\\HasNoChildren) \"/\" \"Public Folders/News\""]);
    assert_eq!(bob.count("\"Public Folders/News\"").await, "1");
    let (_, appended) = bob.append("\"Public Folders/News\"", &[""]).await;
    assert!(appended.starts_with("NO [NOPERM] "), "{appended}");
    bob.refused("CREATE \"Public Folders/Mine\"", "NOPERM").await;
    bob.refused("CREATE \"Public Folders\"", "CANNOT").await;
}

/// Shared mailboxes are removed and restored with their account, and a purged grantee leaves no ACL entries behind.
#[tokio::test(start_paused = true)]
async fn removed_accounts_leave_no_shares_or_rights() {
    let mut two = TwoUsers::new(12).await;
    let week = Duration::from_secs(7 * 86_400);
    two.grant("Work", "lr").await;
    two.listed(true).await;
    let router = two.world.router();
    let removed = router.account_remove(&by_address(ADA), Some(week)).await;
    removed.expect("removed");
    two.listed(false).await;
    let select = format!("SELECT {}", adas("Work"));
    two.bob.refused(&select, "NONEXISTENT").await;
    let restored = router.account_restore(&by_address(ADA)).await;
    restored.expect("restored");
    two.listed(true).await;
    two.bob.ok(&select).await;
    let removed = router.account_remove(&by_address(&two.user), Some(Duration::ZERO)).await;
    removed.expect("removed");
    two.ada = ImapClient::log_in(&two.world, ADA).await;
    let (ada, world) = (&mut two.ada, &two.world);
    until("Bob's ACL entry is removed", async || {
        for running in world.names().iter().filter_map(|name| world.running(name)) {
            // The leaders of other groups have nothing to do.
            drop(running.node.purge_due_accounts(&router, &router.groups()).await);
        }
        let acl = ada.ok("GETACL Work").await;
        (acl == [format!("* ACL Work {ADA} lrswipkxteacd")]).then_some(())
    })
    .await;
}
