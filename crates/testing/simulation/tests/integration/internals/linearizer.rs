use mailstore::command::MailboxCommand;
use mailstore::name::MailboxName;
use mailstore::query::MailboxTree;
use mailstore::{Rejection, Reply};
use simulation::checker::{Linearizer, Observed, Operation};
use simulation::internals::apply;
use testkit::model::AccountModel;

fn subscribe(subscribed: bool) -> Operation {
    Operation::Mailbox(MailboxCommand::Subscribe { name: MailboxName::inbox(), subscribed })
}

fn tree(subscribed: bool) -> Observed {
    let entry = mailstore::query::TreeEntry { name: MailboxName::inbox(), mailbox: None, subscribed: true };
    Observed::Tree(MailboxTree {
        entries: if subscribed { vec![entry] } else { Vec::new() },
        sharers: Vec::new(),
        ..MailboxTree::default()
    })
}

#[test]
fn unanswered_command_applies_at_most_once() {
    for done in [true, false] {
        let mut linearizer = Linearizer::new(AccountModel::default());
        linearizer.call(subscribe(true));
        let query = linearizer.call(Operation::Tree);
        assert_eq!(linearizer.answer(query, &tree(done)), Ok(()));
        linearizer.settle();
        let query = linearizer.call(Operation::Tree);
        assert!(linearizer.answer(query, &tree(!done)).is_err());
    }
}

#[test]
fn delivery_may_miss_only_a_mailbox_that_is_created_meanwhile() {
    let name = MailboxName::parse("lists").expect("a name");
    for (is_concurrent, states) in [(true, 2), (false, 1)] {
        let mut linearizer = Linearizer::new(AccountModel::default());
        let deliver =
            Operation::Deliver { blob: mailstore::BlobId([1; 32]), size: 1, detail: Some(name.clone()) };
        let early = is_concurrent.then(|| linearizer.call(deliver.clone()));
        let create = Operation::Mailbox(MailboxCommand::Create {
            name: name.clone(),
            special_use: mailstore::mailbox::SpecialUse::NONE,
        });
        let created = apply(&mut AccountModel::default(), &create).expect("a reply");
        let id = linearizer.call(create);
        assert_eq!(linearizer.answer(id, &created), Ok(()));
        let id = early.unwrap_or_else(|| linearizer.call(deliver));
        assert_eq!(linearizer.answer(id, &Observed::Delivered), Ok(()));
        // Its INBOX does not exist yet, so a delivery before the creation would have changed the reply.
        assert_eq!(linearizer.states(), states);
    }
}

#[test]
fn acknowledged_command_is_visible() {
    let mut linearizer = Linearizer::new(AccountModel::default());
    let id = linearizer.call(subscribe(true));
    assert_eq!(linearizer.answer(id, &Observed::Reply(Reply::Done)), Ok(()));
    let query = linearizer.call(Operation::Tree);
    assert!(linearizer.answer(query, &tree(false)).is_err());
}

#[test]
fn concurrent_query_may_see_state_before_command() {
    for done in [true, false] {
        let mut linearizer = Linearizer::new(AccountModel::default());
        let query = linearizer.call(Operation::Tree);
        let id = linearizer.call(subscribe(true));
        assert_eq!(linearizer.answer(id, &Observed::Reply(Reply::Done)), Ok(()));
        assert_eq!(linearizer.answer(query, &tree(done)), Ok(()));
        assert_eq!(linearizer.states(), 1);
    }
}

#[test]
fn concurrent_commands_apply_in_any_order() {
    let mut linearizer = Linearizer::new(AccountModel::default());
    let (on, off) = (linearizer.call(subscribe(true)), linearizer.call(subscribe(false)));
    for id in [on, off] {
        assert_eq!(linearizer.answer(id, &Observed::Reply(Reply::Done)), Ok(()));
    }
    assert_eq!(linearizer.states(), 2);
    let query = linearizer.call(Operation::Tree);
    assert_eq!(linearizer.answer(query, &tree(true)), Ok(()));
    assert_eq!(linearizer.states(), 1);
    let id = linearizer.call(subscribe(true));
    let refused = Observed::Refused(Rejection::NoSuchMailbox);
    assert!(linearizer.answer(id, &refused).is_err());
}
