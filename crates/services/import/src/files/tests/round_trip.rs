//! An export followed by an import gives the same account.

use mailstore::annotation::EntryName;
use mailstore::import::Uidl;
use mailstore::ports::{ImportedAnnotation, ImportedGrant};
use mailstore::rights::Rights;
use mailstore::script::ScriptName;
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;

use super::*;

/// Names that mean something to a file system, to Maildir, or to a program that reads mbox files.
const AWKWARD: &str = "INBOX|Notes|notes|Notes.lock|Notes.msf|Notes.sbd|Tax.mbox|mbox|notes.html|cur|new|tmp|%new|Maildir|sieve\
    |dovecot|dovecot-uidlist|dovecot.sieve|subscriptions|.subscriptions|facteur-export|.facteur-export|.hidden|...|a.b|a\\2eb\
    |A&B|&AOQ-|ä|日本語| |a |50%*|x:2,S|-rf|Sent|home|lost+found|x~0123456789abcdef";
const LINES: &str = "(Subject: x|X-Status: D|Status: RO|X-Keywords: a|Content-Length: 2|X-UID: 9|X-Gmail-Labels: Spam\
    |X-Mozilla-Status: 0009|X-Label: a|From x Mon Mar  2 11:00:00 2026|>From y|BZh|| z|\u{0}é)";

fn level() -> impl Strategy<Value = String> {
    prop_oneof![
        8 => select(Vec::from_iter(AWKWARD.split('|'))).prop_map(str::to_owned),
        1 => "x{255,257}|é{130}",
        1 => "[ -.0-~]{1,6}",
    ]
}

fn mailbox_name() -> impl Strategy<Value = MailboxName> {
    vec(level(), 1..4).prop_filter_map("a valid name", |levels| MailboxName::parse(&levels.join("/")).ok())
}

fn message() -> impl Strategy<Value = MessageWithContent> {
    let endings = prop_oneof![6 => Just("\r\n"), 1 => select(vec!["\n", "\r\r\n", ""])];
    let text = vec((LINES, endings), 0..7)
        .prop_map(|lines| String::from_iter(lines.into_iter().map(|(line, end)| line + end)));
    let flags = [
        "\\Seen",
        "\\Answered",
        "\\Flagged",
        "\\Deleted",
        "\\Draft",
        "$Forwarded",
        "a,b",
        "=?utf-8?q?x?=",
        "../x",
    ];
    let flags = Vec::from_iter(
        flags.map(str::to_owned).into_iter().chain((0..30).map(|number| format!("k{number}"))),
    );
    let seconds = prop_oneof![0..2_000_000_000_i64, -62_000_000_000..253_402_300_799_i64];
    let uidl = option::of(("[!-~]{1,9}", option::of(1..99_u32)));
    (text, subsequence(flags, 0..39), (seconds, -720..=840_i16), uidl).prop_map(
        |(text, flags, date, uidl)| MessageWithContent {
            content: text.into(),
            flags: named(flags),
            internal_date: InternalDate { seconds: date.0, zone_minutes: date.1 },
            saved: None,
            uid: None,
            uidl: uidl
                .and_then(|(text, position)| Some(position.into_iter().fold(Uidl::parse(&text)?, Uidl::at))),
        },
    )
}

fn mailbox() -> impl Strategy<Value = ModelMailbox> {
    let special_use = select(vec![SpecialUse::NONE, SpecialUse::SENT, SpecialUse::JUNK]);
    let numbers = (1..=u32::MAX, 50..=u32::MAX);
    (btree_map(1..50_u32, message(), 0..4), special_use, any::<bool>(), numbers).prop_map(
        |(messages, special_use, subscribed, numbers)| {
            let messages = messages
                .into_iter()
                .map(|(uid, message)| MessageWithContent { uid: Uid::new(uid), ..message });
            ModelMailbox {
                special_use,
                subscribed,
                uid_validity: UidValidity::new(numbers.0),
                uid_next: Uid::new(numbers.1),
                messages: messages.collect(),
            }
        },
    )
}

fn account() -> impl Strategy<Value = Model> {
    let script = vec(prop_oneof![level(), Just("..".to_owned())], 1..3);
    let script = script.prop_filter_map("a valid name", |parts| ScriptName::parse(&parts.join("/")));
    let extras =
        (btree_map(script, vec(any::<u8>(), 0..9), 0..4), 0..4_usize, btree_set(mailbox_name(), 0..3));
    (btree_map(mailbox_name(), mailbox(), 0..7), mailbox(), extras).prop_map(
        |(mut mailboxes, inbox, extras)| {
            let (scripts, active, mut subscriptions) = extras;
            mailboxes.insert(MailboxName::inbox(), inbox);
            subscriptions.retain(|name| !mailboxes.contains_key(name));
            let rights = mailboxes.keys().take(active).map(|name| ImportedGrant {
                mailbox: name.clone(),
                to: Address::parse("b@two.example").filter(|_| !name.is_inbox()),
                rights: Rights(5),
                denied: Rights(2),
            });
            let annotations = scripts.values().take(1).map(|value| ImportedAnnotation {
                mailbox: mailboxes.keys().nth(active).cloned(),
                entry: EntryName::parse("/private/comment").expect("an entry"),
                value: value.clone().into(),
            });
            let extras = AccountExtras {
                subscriptions: subscriptions.into_iter().collect(),
                active_script: scripts.keys().nth(active).cloned(),
                rights: rights.collect(),
                annotations: annotations.collect(),
                scripts: scripts.into_iter().map(|(name, content)| (name, content.into())).collect(),
            };
            Model { mailboxes, extras }
        },
    )
}

/// Keywords are a set.
fn sorted(mut model: Model) -> Model {
    for message in model.mailboxes.values_mut().flat_map(|mailbox| &mut mailbox.messages) {
        message.flags.keywords.sort_by_key(ToString::to_string);
    }
    model
}

/// Returns the account as it was earlier: each mailbox lacked one message, had another, and had other flags.
fn earlier(mut model: Model) -> Model {
    for mailbox in model.mailboxes.values_mut().filter(|mailbox| mailbox.messages.len() > 1) {
        let gone = mailbox.messages.remove(0);
        mailbox.messages[0].flags = gone.flags.clone();
        let is_free =
            |uid: &Uid| mailbox.messages.iter().chain([&gone]).all(|message| message.uid != Some(*uid));
        let uid = (1..).filter_map(Uid::new).find(is_free);
        mailbox.messages.push(MessageWithContent { uid, ..gone });
    }
    model
}

async fn check(model: &Model, layout: Layout, is_update: bool) {
    let tree = Tree::of(&[]);
    if is_update {
        tree.export(&earlier(model.clone()), layout).await;
    }
    let exported = tree.export(model, layout).await;
    assert_eq!(exported.findings, [], "{layout}");
    assert_eq!(fs::read_dir(tree.path("")).expect("listed").count(), 1, "nothing is outside the target");
    let imported = tree.import(layout, "out").await;
    assert_eq!(imported.report.findings, [], "{layout}");
    assert_eq!(sorted(imported.model()), sorted(model.clone()), "{layout}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(26), max_shrink_iters: 50, ..ProptestConfig::default() })]

    #[test]
    fn export_then_import_gives_the_same_account(model in account(), is_update: bool) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
        for layout in LAYOUTS {
            runtime.block_on(check(&model, layout, is_update));
        }
    }
}

#[tokio::test]
async fn awkward_names_do_not_collide_with_each_other() {
    let mut names =
        Vec::from_iter(AWKWARD.split('|').flat_map(|name| [name.to_owned(), format!("INBOX/{name}")]));
    names.extend(["a/b", "dovecot/sieve", "Notes/x", "Notes.sbd/x", "Tax.mbox/mbox"].map(str::to_owned));
    names.push(["cur"; 100].join("/"));
    let subjects = Vec::from_iter(names.iter().map(|name| [name.as_str()]));
    let model = Model::of(&Vec::from_iter(subjects.iter().map(|subject| (subject[0], subject.as_slice()))));
    for layout in LAYOUTS {
        check(&model, layout, false).await;
    }
}
