//! Known answers for parsing the commands that operate on mailboxes.

use super::*;

#[test]
fn select() {
    let select = |condstore, qresync| Select { mailbox: mailbox("INBOX"), condstore, qresync };
    check("SELECT inbox", CommandBody::Select(select(false, None)));
    check("EXAMINE INBOX (CONDSTORE)", CommandBody::Examine(select(true, None)));
    let mut qresync = QResync {
        uid_validity: UidValidity(nz(67_890_007)),
        mod_seq: mod_seq(90_060_115_194_045_000),
        known_uids: Some(numbers(&[(41, 211), (214, 541)])),
        sequence_match: None,
    };
    check(
        "SELECT INBOX (QRESYNC (67890007 90060115194045000 41:211,214:541))",
        CommandBody::Select(select(false, Some(qresync.clone()))),
    ); // RFC 7162 §3.2.5
    qresync.sequence_match = Some((numbers(&[(1, 2)]), numbers(&[(7, 7), (9, 9)])));
    check(
        "SELECT INBOX (CONDSTORE QRESYNC (67890007 90060115194045000 41:211,214:541 (1:2 7,9)))",
        CommandBody::Select(select(true, Some(qresync.clone()))),
    );
    qresync.known_uids = None;
    check(
        "SELECT INBOX (QRESYNC (67890007 90060115194045000 (1:2 7,9)))",
        CommandBody::Select(select(false, Some(qresync))),
    );
}

#[test]
fn mailboxes() {
    let create = |name, special_uses: &[SpecialUse]| CommandBody::Create {
        mailbox: mailbox(name),
        special_uses: special_uses.to_vec(),
    };
    check("CREATE owatagusiam/", create("owatagusiam", &[])); // RFC 3501 §6.3.3
    check(r"CREATE x (USE (\Sent \drafts))", create("x", &[SpecialUse::Sent, SpecialUse::Drafts]));
    check("DELETE Entw&APw-rfe", CommandBody::Delete(mailbox("Entwürfe")));
    check("RENAME \"a b\" c", CommandBody::Rename { from: mailbox("a b"), to: mailbox("c") });
    check("SUBSCRIBE a/b", CommandBody::Subscribe(mailbox("a/b")));
    check("UNSUBSCRIBE iNbOx/x", CommandBody::Unsubscribe(mailbox("INBOX/x")));
    check("SUBSCRIBE {3}\r\na]b", CommandBody::Subscribe(mailbox("a]b")));
}

#[test]
fn mailbox_names_after_utf8_accept() {
    let options = ParseOptions { names: NameEncoding::Utf8, rev2: false, strict: true };
    let delete = |line: &[u8]| command(line, options).map(|command| command.body);
    assert_eq!(delete("a DELETE \"Entwürfe\"\r\n".as_bytes()), Ok(CommandBody::Delete(mailbox("Entwürfe"))));
    assert_eq!(delete(b"a DELETE Entw&APw-rfe\r\n"), Ok(CommandBody::Delete(mailbox("Entw&APw-rfe"))));
    assert!(delete(b"a DELETE \"\xff\"\r\n").is_err());
}

#[test]
fn list() {
    let list = |reference: &str, patterns: &[&str]| List {
        selection: ListSelection::default(),
        reference: reference.into(),
        patterns: patterns.iter().map(|pattern| (*pattern).to_owned()).collect(),
        returns: None,
    };
    check(r#"LIST "" *"#, CommandBody::List(list("", &["*"])));
    check(r#"LIST "" """#, CommandBody::List(list("", &[""])));
    check("LIST foo/ b%&-", CommandBody::List(list("foo/", &["b%&"])));
    let subscribed = ListSelection { subscribed: true, recursive_match: true, ..ListSelection::default() };
    let returns = ListReturn { special_use: true, ..ListReturn::default() };
    check(
        r#"LIST (SUBSCRIBED RECURSIVEMATCH) "" "*" RETURN (SPECIAL-USE)"#,
        CommandBody::List(List { selection: subscribed, returns: Some(returns), ..list("", &["*"]) }),
    );
    check(
        r#"LIST () "" (INBOX "Sent/%") RETURN ()"#,
        CommandBody::List(List { returns: Some(ListReturn::default()), ..list("", &["INBOX", "Sent/%"]) }),
    );
    // RFC 9051 §6.3.9: empty names are ignored in the extended syntax.
    check(r#"LIST "" ("" INBOX)"#, CommandBody::List(list("", &["INBOX"])));
    check(r#"LIST "" ("")"#, CommandBody::List(list("", &[])));
    check(r#"LIST () "" """#, CommandBody::List(list("", &[])));
    let returns = ListReturn {
        subscribed: true,
        children: true,
        special_use: false,
        status: Some(vec![StatusItem::Messages, StatusItem::Size]),
        my_rights: true,
        metadata: vec![entry("/shared/comment")],
    };
    check(
        r#"LIST "" % RETURN (METADATA ("/shared/comment") MYRIGHTS SUBSCRIBED STATUS (MESSAGES SIZE) CHILDREN)"#,
        CommandBody::List(List { returns: Some(returns), ..list("", &["%"]) }),
    );
    let basic = BasicList { reference: "#news.".into(), pattern: "comp.mail.*".into() };
    check("LSUB \"#news.\" \"comp.mail.*\"", CommandBody::Lsub(basic.clone())); // RFC 3501 §6.3.9
    check("XLIST #news. comp.mail.*", CommandBody::Xlist(basic));
}

#[test]
fn status() {
    check(
        "STATUS blurdybloop (UIDNEXT MESSAGES)",
        CommandBody::Status {
            mailbox: mailbox("blurdybloop"),
            items: vec![StatusItem::UidNext, StatusItem::Messages],
        },
    );
    check(
        "STATUS x (SIZE HIGHESTMODSEQ MAILBOXID APPENDLIMIT DELETED DELETED-STORAGE RECENT UIDVALIDITY UNSEEN SIZE)",
        CommandBody::Status {
            mailbox: mailbox("x"),
            items: vec![
                StatusItem::Size,
                StatusItem::HighestModSeq,
                StatusItem::MailboxId,
                StatusItem::AppendLimit,
                StatusItem::Deleted,
                StatusItem::DeletedStorage,
                StatusItem::Recent,
                StatusItem::UidValidity,
                StatusItem::Unseen,
            ],
        },
    );
}

/// RFC 5465 §6, and the commands that Evolution sends.
#[test]
fn notify() {
    let set = |status, groups: Vec<(MailboxFilter, Vec<NotifyEvent>)>| {
        let groups = groups.into_iter().map(|(mailboxes, events)| EventGroup { mailboxes, events });
        CommandBody::Notify(Notify::Set { status, groups: groups.collect() })
    };
    let new = || NotifyEvent::MessageNew(Vec::new());
    check("NOTIFY NONE", CommandBody::Notify(Notify::None));
    check(
        "notify set (mailboxes INBOX (Messagenew messageExpunge)) (personal (SubscriptionChange))",
        set(
            false,
            vec![
                (MailboxFilter::Mailboxes(vec![mailbox("INBOX")]), vec![new(), NotifyEvent::MessageExpunge]),
                (MailboxFilter::Personal, vec![NotifyEvent::SubscriptionChange]),
            ],
        ),
    );
    check(
        "NOTIFY SET STATUS (selected-delayed NONE) (subtree (Lists \"a b\") (Frob))",
        set(
            true,
            vec![
                (MailboxFilter::SelectedDelayed, vec![]),
                (
                    MailboxFilter::Subtree(vec![mailbox("Lists"), mailbox("a b")]),
                    vec![NotifyEvent::Other(atom("Frob"))],
                ),
            ],
        ),
    );
    let items = vec![FetchItem::Uid, FetchItem::Rfc822Size, FetchItem::Rfc822Header, FetchItem::Flags];
    check(
        "NOTIFY SET (selected (MessageNew (UID RFC822.SIZE RFC822.HEADER FLAGS) MessageExpunge FlagChange)) (personal (MessageNew MessageExpunge MailboxName SubscriptionChange))",
        set(
            false,
            vec![
                (
                    MailboxFilter::Selected,
                    vec![
                        NotifyEvent::MessageNew(items),
                        NotifyEvent::MessageExpunge,
                        NotifyEvent::FlagChange,
                    ],
                ),
                (
                    MailboxFilter::Personal,
                    vec![
                        new(),
                        NotifyEvent::MessageExpunge,
                        NotifyEvent::MailboxName,
                        NotifyEvent::SubscriptionChange,
                    ],
                ),
            ],
        ),
    );
}

fn entry(text: &str) -> EntryName {
    EntryName::new(text.as_bytes()).expect("an entry")
}

/// RFC 5464 §4.2, whose examples put the options after the mailbox, while the grammar puts them before it.
#[test]
fn get_metadata() {
    let get = GetMetadata {
        mailbox: Some(mailbox("INBOX")),
        entries: vec![entry("/shared/comment"), entry("/private/comment")],
        max_size: None,
        depth: EntryDepth::Zero,
    };
    for line in [
        "GETMETADATA INBOX (/shared/comment /private/comment)",
        "GETMETADATA \"INBOX\" /shared/comment /private/comment",
        "GETMETADATA (DEPTH 0) INBOX (\"/shared/comment\" {16}\r\n/private/comment)",
    ] {
        check(line, CommandBody::GetMetadata(get.clone()));
    }
    let limited = GetMetadata { max_size: Some(1024), depth: EntryDepth::Infinity, ..get.clone() };
    for line in [
        "GETMETADATA (MAXSIZE 1024 DEPTH infinity) INBOX (/shared/comment /private/comment)",
        "GETMETADATA INBOX (DEPTH INFINITY MAXSIZE 1024) (/shared/comment /private/comment)",
    ] {
        check(line, CommandBody::GetMetadata(limited.clone()));
    }
    let server = GetMetadata { mailbox: None, entries: vec![entry("/shared/comment")], ..get };
    check("GETMETADATA \"\" /shared/comment", CommandBody::GetMetadata(server));
    for refused in [
        "GETMETADATA INBOX",
        "GETMETADATA INBOX ()",
        "GETMETADATA INBOX /shared/*",
        "GETMETADATA (DEPTH 2) INBOX /shared/comment",
        "GETMETADATA (SIZE 2) INBOX /shared/comment",
        "SETMETADATA INBOX (/shared \"x\")",
        "SETMETADATA INBOX (/shared/vendor/x \"x\")",
        "SETMETADATA INBOX (/shared/comment x)",
        "SETMETADATA INBOX ()",
    ] {
        assert!(parse(&format!("a {refused}")).is_err(), "{refused}");
    }
}

/// RFC 4314 §3.1.
#[test]
fn set_acl() {
    let body = |identifier: &str, action, rights: &str| CommandBody::SetAcl {
        mailbox: mailbox("INBOX/Drafts"),
        identifier: identifier.to_owned(),
        action,
        rights: rights.to_owned(),
    };
    check("SetAcl INBOX/Drafts Chris +cda", body("Chris", StoreAction::Add, "cda"));
    check("SETACL INBOX/Drafts John lrQswicda", body("John", StoreAction::Replace, "lrQswicda"));
    check("SETACL INBOX/Drafts -John \"\"", body("-John", StoreAction::Replace, ""));
    check("SETACL INBOX/Drafts anyone -r", body("anyone", StoreAction::Remove, "r"));
}

/// RFC 5464 §4.3.
#[test]
fn set_metadata() {
    let values = |values: &[(&str, Option<&[u8]>)]| {
        let value = |(name, value): &(&str, Option<&[u8]>)| (entry(name), value.map(<[u8]>::to_vec));
        CommandBody::SetMetadata(SetMetadata {
            mailbox: Some(mailbox("INBOX")),
            values: values.iter().map(value).collect(),
        })
    };
    check(
        "SETMETADATA INBOX (/private/comment \"My new comment\" /shared/comment NIL)",
        values(&[("/private/comment", Some(b"My new comment")), ("/shared/comment", None)]),
    );
    check(
        "SETMETADATA INBOX (/private/comment {8}\r\ntwo\r\nnes)",
        values(&[("/private/comment", Some(b"two\r\nnes"))]),
    );
    check(
        "SETMETADATA INBOX (/private/comment ~{3+}\r\na\0b)",
        values(&[("/private/comment", Some(b"a\0b"))]),
    );
}

#[test]
fn quota() {
    check(r#"GETQUOTA """#, CommandBody::GetQuota(vec![]));
    check("GETQUOTAROOT INBOX", CommandBody::GetQuotaRoot(mailbox("INBOX")));
    check(
        r#"SETQUOTA "" (STORAGE 512)"#,
        CommandBody::SetQuota { root: vec![], limits: vec![(atom("STORAGE"), 512)] },
    );
}
