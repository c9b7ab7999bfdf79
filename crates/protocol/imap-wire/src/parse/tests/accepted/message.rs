//! Known answers for parsing the commands that operate on messages.

use super::*;

fn fetch_of(items: Vec<FetchItem>) -> CommandBody {
    let (addressing, set) = (Addressing::Sequence, set(&[(1, 1)]));
    CommandBody::Fetch(Fetch { addressing, set, items, changed_since: None, vanished: false, partial: None })
}

#[test]
fn fetch_items() {
    use FetchItem::*;
    check("FETCH 1 ALL", fetch_of(vec![Flags, InternalDate, Rfc822Size, Envelope]));
    check("FETCH 1 FAST", fetch_of(vec![Flags, InternalDate, Rfc822Size]));
    check("FETCH 1 full", fetch_of(vec![Flags, InternalDate, Rfc822Size, Envelope, BodyWithoutExtensions]));
    check(
        "FETCH 1 (UID BODY BODYSTRUCTURE RFC822 RFC822.HEADER RFC822.TEXT MODSEQ EMAILID THREADID)",
        fetch_of(vec![
            Uid,
            BodyWithoutExtensions,
            BodyStructure,
            Rfc822,
            Rfc822Header,
            Rfc822Text,
            ModSeq,
            EmailId,
            ThreadId,
        ]),
    );
}

/// RFC 3516 §4.2
#[test]
fn fetch_binary() {
    let binary = |peek, part: &[u32], partial| FetchItem::Binary {
        peek,
        part: part.iter().copied().map(nz).collect(),
        partial,
    };
    let partial = Some(Partial { origin: 0, length: 1024 });
    check("FETCH 1 BINARY[1]", fetch_of(vec![binary(false, &[1], None)]));
    check(
        "FETCH 1 (binary.peek[2.1]<0.1024> BINARY.SIZE[2] BINARY[])",
        fetch_of(vec![
            binary(true, &[2, 1], partial),
            FetchItem::BinarySize { part: vec![nz(2)] },
            binary(false, &[], None),
        ]),
    );
    for wrong in ["BINARY", "BINARY.SIZE", "BINARY[1.MIME]", "BINARY[TEXT]", "BINARY.SIZE[1]<0.1>"] {
        assert!(parse(&format!("a1 FETCH 1 {wrong}")).is_err(), "{wrong}");
    }
}

/// RFC 8514 §4.2, RFC 8970 §4.1: LAZY belongs to the item, and other parentheses to the command.
#[test]
fn fetch_savedate_and_preview() {
    let preview = |lazy| FetchItem::Preview { lazy };
    check("FETCH 1 SAVEDATE", fetch_of(vec![FetchItem::SaveDate]));
    check("FETCH 1 PREVIEW", fetch_of(vec![preview(false)]));
    check("FETCH 1 PREVIEW (LAZY)", fetch_of(vec![preview(true)]));
    check("FETCH 1 (PREVIEW (lazy) UID)", fetch_of(vec![preview(true), FetchItem::Uid]));
    let CommandBody::Fetch(plain) = fetch_of(vec![preview(false)]) else {
        unreachable!("a FETCH");
    };
    check(
        "FETCH 1 PREVIEW (CHANGEDSINCE 5)",
        CommandBody::Fetch(Fetch { changed_since: Some(mod_seq(5)), ..plain }),
    );
    assert!(parse("a1 FETCH 1 (PREVIEW (EAGER))").is_err());
}

#[test]
fn duplicate_fetch_items_are_removed() {
    let line = format!("FETCH 1 ({})", vec!["BODY[] FLAGS"; 100].join(" "));
    let whole = FetchItem::Body { peek: false, section: Section::default(), partial: None };
    check(&line, fetch_of(vec![whole, FetchItem::Flags]));
}

#[test]
fn fetch_sections() {
    let body = |peek, part: &[u32], text, partial| {
        let section = Section { part: part.iter().copied().map(nz).collect(), text };
        fetch_of(vec![FetchItem::Body { peek, section, partial }])
    };
    let partial = |origin, length| Some(Partial { origin, length });
    let fields = || vec![b"DATE".to_vec(), b"From".to_vec()];
    check("FETCH 1 BODY[]", body(false, &[], None, None));
    check("FETCH 1 body.peek[]<0.393216>", body(true, &[], None, partial(0, 393_216)));
    check("FETCH 1 BODY[1.2.3]", body(false, &[1, 2, 3], None, None));
    check("FETCH 1 BODY[1.MIME]", body(false, &[1], Some(SectionText::Mime), None));
    check("FETCH 1 BODY[4.1.HEADER]<5.1>", body(false, &[4, 1], Some(SectionText::Header), partial(5, 1)));
    check("FETCH 1 BODY[TEXT]", body(false, &[], Some(SectionText::Text), None));
    check(
        "FETCH 1 BODY.PEEK[HEADER.FIELDS (DATE \"From\")]",
        body(true, &[], Some(SectionText::HeaderFields(fields())), None),
    );
    check(
        "FETCH 1 BODY[3.HEADER.FIELDS.NOT ({4}\r\nDATE From)]",
        body(false, &[3], Some(SectionText::HeaderFieldsNot(fields())), None),
    );
}

#[test]
fn fetch_modifiers() {
    let expected = |addressing, changed_since, vanished| {
        let (set, items) = (set(&[(1, 0)]), vec![FetchItem::Flags]);
        CommandBody::Fetch(Fetch {
            addressing,
            set,
            items,
            changed_since: Some(mod_seq(changed_since)),
            vanished,
            partial: None,
        })
    };
    check(
        "FETCH 1:* (FLAGS) (CHANGEDSINCE 9223372036854775807)",
        expected(Addressing::Sequence, u64::MAX >> 1, false),
    );
    let apple = parse("a1 FETCH 1:* (FLAGS) (CHANGEDSINCE 0)").expect("tolerated");
    assert_eq!(apple.body, expected(Addressing::Sequence, 0, false));
    assert_eq!(apple.leniencies.iter().collect::<Vec<_>>(), [Leniency::ZeroModSeq]);
    check("UID FETCH 1:* FLAGS (CHANGEDSINCE 12345 VANISHED)", expected(Addressing::Uid, 12_345, true));
    let CommandBody::Fetch(fetch) = expected(Addressing::Uid, 98_305, false) else {
        unreachable!("a FETCH");
    };
    let last = |farthest| Some(PartialRange::new(ResultEnd::Last, nz(1), nz(farthest)));
    for modifiers in ["PARTIAL -1:-30 CHANGEDSINCE 98305", "CHANGEDSINCE 98305 PARTIAL -30:-1"] {
        let partial = last(30); // RFC 9394 §3.4
        check(
            &format!("UID FETCH 1:* (FLAGS) ({modifiers})"),
            CommandBody::Fetch(Fetch { partial, ..fetch.clone() }),
        );
    }
    check(
        "UID FETCH 1:* (FLAGS) (PARTIAL -1:-3)", // RFC 9394 §3.3
        CommandBody::Fetch(Fetch { changed_since: None, partial: last(3), ..fetch }),
    );
}

#[test]
fn store() {
    let store = |action, silent, flags: &[Flag]| Store {
        addressing: Addressing::Sequence,
        set: set(&[(2, 4)]),
        unchanged_since: None,
        action,
        silent,
        flags: flags.to_vec(),
    };
    check(
        r"STORE 2:4 +FLAGS (\Deleted)",
        CommandBody::Store(store(StoreAction::Add, false, &[Flag::Deleted])),
    );
    check(r"STORE 4:2 FLAGS.SILENT ()", CommandBody::Store(store(StoreAction::Replace, true, &[])));
    check(
        r"STORE 2:4 -FLAGS \seen $Junk",
        CommandBody::Store(store(StoreAction::Remove, false, &[Flag::Seen, keyword("$Junk")])),
    );
    check(
        r"UID STORE $ (UNCHANGEDSINCE 320162338) +FLAGS.SILENT (\Draft)",
        CommandBody::Store(Store {
            addressing: Addressing::Uid,
            set: MessageSet::Saved,
            unchanged_since: Some(mod_seq(320_162_338)),
            ..store(StoreAction::Add, true, &[Flag::Draft])
        }),
    );
}

#[test]
fn copy_move_and_uid_expunge() {
    let target = |addressing| CopyOrMove { addressing, set: set(&[(2, 4)]), mailbox: mailbox("MEETING") };
    check("COPY 2:4 MEETING", CommandBody::Copy(target(Addressing::Sequence)));
    check("UID COPY 2:4 MEETING", CommandBody::Copy(target(Addressing::Uid)));
    check("MOVE 2:4 MEETING", CommandBody::Move(target(Addressing::Sequence)));
    check("UID MOVE 2:4 MEETING", CommandBody::Move(target(Addressing::Uid)));
    check("UID EXPUNGE 3000:3002", CommandBody::UidExpunge(set(&[(3000, 3002)]))); // RFC 4315 §2.1
}

#[test]
fn hostile_sets_collapse() {
    let line = format!("FETCH {} FLAGS", vec!["1:*"; 1500].join(","));
    let Ok(CommandBody::Fetch(fetch)) = parse(&format!("a {line}")).map(|command| command.body) else {
        unreachable!("a FETCH");
    };
    assert_eq!(fetch.set, set(&[(1, 0)]));
}
