//! Strategies for NOTIFY.

use super::*;

/// MessageNew and MessageExpunge occur together, and before the events that require them.
fn message_events(items: impl Strategy<Value = Vec<FetchItem>>) -> impl Strategy<Value = Vec<NotifyEvent>> {
    (items, 0_usize..4).prop_map(|(items, count)| {
        let all = [
            NotifyEvent::MessageNew(items),
            NotifyEvent::MessageExpunge,
            NotifyEvent::FlagChange,
            NotifyEvent::AnnotationChange,
        ];
        let taken = if count == 0 { 0 } else { count + 1 };
        all.into_iter().take(taken).collect()
    })
}

/// A filter other than the selected mailbox.
pub(super) fn a_mailbox_filter() -> impl Strategy<Value = MailboxFilter> {
    let names = || vec(a_mailbox(), 1..4);
    prop_oneof![
        select(vec![MailboxFilter::Inboxes, MailboxFilter::Personal, MailboxFilter::Subscribed]),
        names().prop_map(MailboxFilter::Subtree),
        names().prop_map(MailboxFilter::SubtreeOne),
        names().prop_map(MailboxFilter::Mailboxes),
    ]
}

pub(super) fn a_notify() -> impl Strategy<Value = Notify> {
    let of_mailboxes = subsequence(
        vec![
            NotifyEvent::MailboxName,
            NotifyEvent::SubscriptionChange,
            NotifyEvent::MailboxMetadataChange,
            NotifyEvent::ServerMetadataChange,
            NotifyEvent::Other(atom("Frob")),
        ],
        0..=5,
    );
    let other = (a_mailbox_filter(), message_events(Just(Vec::new())), of_mailboxes).prop_map(
        |(mailboxes, mut events, of_mailboxes)| {
            events.extend(of_mailboxes);
            EventGroup { mailboxes, events }
        },
    );
    let items = prop_oneof![Just(Vec::new()), fetch_items()];
    let filter = select(vec![MailboxFilter::Selected, MailboxFilter::SelectedDelayed]);
    let selected =
        (filter, message_events(items)).prop_map(|(mailboxes, events)| EventGroup { mailboxes, events });
    let set = (any::<bool>(), of(selected), vec(other, 1..4)).prop_map(|(status, selected, others)| {
        let groups = selected.into_iter().chain(others).collect();
        Notify::Set { status, groups }
    });
    prop_oneof![1 => Just(Notify::None), 5 => set]
}
