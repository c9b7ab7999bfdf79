//! Random scripts, tracking records and outgoing mail.

use std::time::Duration;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

use super::commands::new_message;
use super::values::*;
use crate::fallback::{Fallback, FallbackCopy, ScriptLine};
use crate::filter::{FilterProgram, FilterResult, FilterSelection, FilteredMessage};
use crate::outgoing::{
    DeliverBy, DsnNotify, DsnReturn, OutgoingCommand, OutgoingMail, OutgoingNumber, OutgoingRecipient,
    QueuedMail,
};
use crate::ports::{DeliveryContent, StoredBlob};
use crate::script::{
    FailedScript, ScriptCommand, ScriptFailure, ScriptList, ScriptName, TrackingKey, TrackingRecord,
};

pub fn script_name() -> impl Strategy<Value = ScriptName> {
    "[a-zA-ZÀ-ž0-9 ./]{1,12}".prop_map(|text| ScriptName::parse(&text).expect("a name"))
}

pub fn script_list() -> impl Strategy<Value = ScriptList> {
    let scripts = btree_map(script_name(), (any::<u32>(), option::of(script_failure()), any::<bool>()), 0..4);
    (scripts, option::of(script_name())).prop_map(|(scripts, active)| {
        let mut list = ScriptList { active, ..ScriptList::default() };
        for (name, (size, failure, is_withheld)) in scripts {
            if is_withheld {
                list.withheld.insert(name.clone());
            }
            list.failures.extend(failure.map(|failure| (name.clone(), failure)));
            list.sizes.insert(name, size);
        }
        list
    })
}

fn script_failure() -> impl Strategy<Value = ScriptFailure> {
    (time(), any::<u32>(), text()).prop_map(|(time, line, cause)| ScriptFailure { time, line, cause })
}

pub fn failed_script() -> impl Strategy<Value = FailedScript> {
    (script_name(), script_failure()).prop_map(|(name, failure)| FailedScript { name, failure })
}

pub fn tracking() -> impl Strategy<Value = TrackingRecord> {
    (any::<[u8; 16]>(), time(), any::<bool>()).prop_map(|(key, until, was_known)| TrackingRecord {
        key: TrackingKey(key),
        until,
        was_known,
    })
}

pub fn outgoing_mail() -> impl Strategy<Value = OutgoingMail> {
    let reports = option::of((0..=DsnNotify::ALL.0).prop_map(DsnNotify));
    let recipient = (text(), reports, option::of(text()));
    let recipient = recipient.prop_map(|(address, reports, original)| OutgoingRecipient {
        address,
        reports,
        original,
        account: None,
    });
    let reported = option::of(prop_oneof![Just(DsnReturn::Full), Just(DsnReturn::Headers)]);
    let deliver_by = (time(), any::<bool>(), any::<bool>());
    let deliver_by = deliver_by.prop_map(|(time, returns, traces)| DeliverBy { time, returns, traces });
    let content = prop_oneof![
        (blob(), any::<u32>()).prop_map(|(blob, size)| DeliveryContent::Stored(StoredBlob { blob, size })),
        bytes().prop_map(DeliveryContent::Inline),
    ];
    let envelope = (text(), vec(recipient, 0..3), reported, option::of(text()));
    let parts = (envelope, option::of(deliver_by), bytes(), content, any::<bool>());
    let parts = (parts, option::of(fallback().prop_map(Box::new)));
    parts.prop_map(|((envelope, deliver_by, head, content, notify_owner), fallback)| {
        let (sender, recipients, reported, envelope_id) = envelope;
        OutgoingMail {
            sender,
            recipients,
            reported,
            envelope_id,
            deliver_by,
            head,
            content,
            notify_owner,
            fallback,
            expansion: None,
            submission: None,
        }
    })
}

pub fn fallback() -> impl Strategy<Value = Fallback> {
    let source =
        failed_script().prop_map(|failed| ScriptLine { script: failed.name, line: failed.failure.line });
    let copy = (tracking(), name(), new_message()).prop_map(|(tracking, mailbox, message)| FallbackCopy {
        key: tracking.key,
        mailbox,
        message,
    });
    (option::of(source), option::of(copy)).prop_map(|(source, copy)| Fallback { source, copy })
}

pub fn queued_mail() -> impl Strategy<Value = QueuedMail> {
    let place = (account_id(), address(), any::<u64>().prop_map(OutgoingNumber));
    let envelope = (text(), vec(text(), 0..3));
    let attempts = (time(), any::<u32>(), time(), option::of(text()), any::<bool>());
    (place, envelope, attempts).prop_map(|(place, (sender, recipients), attempts)| {
        let (account, address, number) = place;
        let (created, attempts, due, answer, is_scheduled) = attempts;
        QueuedMail {
            account,
            address,
            number,
            sender,
            recipients,
            created,
            attempts,
            due,
            last_result: answer,
            is_scheduled,
            is_own: !is_scheduled,
        }
    })
}

pub fn script_command() -> impl Strategy<Value = ScriptCommand> {
    prop_oneof![
        (script_name(), bytes(), any::<bool>()).prop_map(|(name, content, replace)| ScriptCommand::Put {
            name,
            content,
            replace,
        }),
        script_name().prop_map(|name| ScriptCommand::Delete { name }),
        (script_name(), script_name()).prop_map(|(from, to)| ScriptCommand::Rename { from, to }),
        option::of(script_name()).prop_map(ScriptCommand::Activate),
    ]
}

pub fn outgoing_command() -> impl Strategy<Value = OutgoingCommand> {
    let number = || any::<u64>().prop_map(OutgoingNumber);
    let report = option::of(outgoing_mail().prop_map(Box::new));
    prop_oneof![
        (number(), any::<u32>(), time(), option::of(text())).prop_map(|(number, attempts, due, answer)| {
            OutgoingCommand::RecordAttempt { number, attempts, due, last_result: answer }
        }),
        number().prop_map(OutgoingCommand::Retry),
        (number(), time(), any::<bool>(), outgoing_mail()).prop_map(
            |(number, created, has_survived, mail)| OutgoingCommand::Salvage {
                origin: crate::outgoing::SalvageOrigin {
                    number,
                    created,
                    credentials: crate::script::TrackingKey([7; 16]),
                    has_survived
                },
                mail: Box::new(mail)
            }
        ),
        (number(), outgoing_mail())
            .prop_map(|(number, mail)| OutgoingCommand::Requeue { number, mail: Box::new(mail) }),
        (number(), vec(text(), 0..3), report).prop_map(|(number, recipients, report)| {
            OutgoingCommand::Settle { number, recipients, report, failures: Vec::new() }
        }),
    ]
}

pub fn filter_program() -> impl Strategy<Value = FilterProgram> {
    let filter = prop_oneof![
        Just(FilterSelection::Delivery),
        script_name().prop_map(FilterSelection::Personal),
        script_name().prop_map(FilterSelection::Global),
        bytes().prop_map(FilterSelection::Script),
    ];
    let parts = (filter, mailbox_id(), uid_set(), any::<u32>());
    parts.prop_map(|(filter, mailbox, uids, spent)| FilterProgram {
        filter,
        mailbox,
        uids,
        spent: Duration::from_millis(spent.into()),
    })
}

pub fn filter_result() -> impl Strategy<Value = FilterResult> {
    let filtered = (uid(), option::of(text())).prop_map(|(uid, fault)| FilteredMessage { uid, fault });
    let parts = (option::of(text()), vec(filtered, 0..4), option::of(uid()), any::<u32>());
    parts.prop_map(|(diagnostics, filtered, stopped_at, spent)| FilterResult {
        diagnostics,
        filtered,
        stopped_at,
        spent: Duration::from_millis(spent.into()),
    })
}
