//! Round trips and decoding errors.

mod commands;
mod domains;
mod email_edits;
mod imports;
mod scripts;
mod undelete;
mod values;

use std::assert_matches;
use std::fmt::Debug;
use std::net::IpAddr;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::*;
use crate::command::MailboxCommand;
use crate::ids::{AccountId, GroupId, RequestId, SessionId, Slot};
use crate::login::LoginRule;
use crate::name::MailboxName;
use crate::search::{Comparator, SearchKey};
use crate::slots::{CopiedRow, InstallRows, MoveId, RowsCommand, SlotStep};
use crate::time::Timestamp;
use values as any_of;

/// Checks that a value round-trips, and that its truncated encoding does not decode to it.
fn check<T: PartialEq + Debug>(
    value: &T,
    encode: impl Fn(&T) -> Bytes,
    decode: impl Fn(Bytes) -> Result<T, DecodeError>,
) {
    let bytes = encode(value);
    assert_eq!(decode(bytes.clone()).as_ref(), Ok(value));
    if let Some(end) = bytes.len().checked_sub(1) {
        assert_ne!(decode(bytes.slice(..end)).as_ref(), Ok(value));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn new_blobs_mut_matches_new_blobs(mut value in commands::entry()) {
        let names: Vec<_> = value.command.new_blobs_mut().into_iter().map(|blob| *blob).collect();
        prop_assert_eq!(names, value.command.new_blobs());
    }

    #[test]
    fn entries_round_trip(value in commands::entry()) {
        check(&value, encode_entry, decode_entry);
        check(&value.command, encode_command, decode_command);
        check(&value.subject, encode_subject, decode_subject);
    }

    #[test]
    fn guards_round_trip(guard in email_edits::guard()) {
        check(&guard, encode_guard, decode_guard);
        let policy = Some(crate::policy::EntryPolicy { guard, ..Default::default() });
        check(&Entry { policy, ..entry() }, encode_entry, decode_entry);
    }

    #[test]
    fn replies_round_trip(
        reply in any_of::reply(),
        rejection in any_of::rejection(),
        error in any_of::store_error(),
        event in any_of::event(),
        transfer in any_of::transfer_outcome(),
    ) {
        check(&reply, encode_reply, decode_reply);
        check(&error, encode_store_error, decode_store_error);
        check(&event, encode_event, decode_event);
        check(&Ok(reply), encode_outcome, decode_outcome);
        check(&Err(rejection), encode_outcome, decode_outcome);
        check(&TransferState::Waiting, encode_transfer_state, decode_transfer_state);
        check(&TransferState::Settled(transfer), encode_transfer_state, decode_transfer_state);
    }

    #[test]
    fn mailboxes_round_trip(
        tree in any_of::tree(),
        changes in any_of::changes(),
        first_unseen in option::of(any::<u32>()),
        mailbox in any_of::mailbox_ref(),
        uids in any_of::uid_set(),
    ) {
        check(&tree, encode_mailbox_tree, decode_mailbox_tree);
        let mailbox_of = changes.mailbox.clone();
        let mailbox_summary = query::MailboxSummary { mailbox: mailbox_of, first_unseen };
        check(&mailbox_summary, encode_mailbox_summary, decode_mailbox_summary);
        check(&changes, encode_mailbox_changes, decode_mailbox_changes);
        check(&mailbox, encode_mailbox_ref, decode_mailbox_ref);
        check(&uids, encode_uid_set, decode_uid_set);
    }

    #[test]
    fn annotations_round_trip(
        query in any_of::annotation_query(),
        annotations in vec(any_of::annotation(), 0..4),
    ) {
        check(&query, encode_annotation_query, decode_annotation_query);
        check(&annotations, |annotations| encode_annotations(annotations), decode_annotations);
    }

    #[test]
    fn scripts_round_trip(
        list in scripts::script_list(),
        program in scripts::filter_program(),
        result in scripts::filter_result(),
        queued in scripts::queued_mail(),
    ) {
        check(&list, encode_script_list, decode_script_list);
        check(&program, encode_filter_program, decode_filter_program);
        check(&result, encode_filter_result, decode_filter_result);
        check(&queued, encode_queued_mail, decode_queued_mail);
    }

    #[test]
    fn access_round_trips(access in any_of::access()) {
        check(&access, encode_access, decode_access);
    }

    #[test]
    fn messages_round_trip(
        records in vec((any_of::record(), option::of(any_of::bytes()), option::of(any_of::bytes())), 0..4),
        uidl in option::of(imports::uidl()),
        ranges in vec((any_of::uid(), any::<u32>(), any::<u32>()), 0..4),
        (range, bytes, last, missing) in (any::<u32>(), any_of::bytes(), any::<bool>(), any::<bool>()),
        (summary, permit, wants_uidl) in any::<(bool, bool, bool)>(),
    ) {
        let answers: Vec<_> = records
            .into_iter()
            .map(|(record, summary, permit)| {
                let uidl = uidl.clone();
                query::FetchedMessage { record, summary, permit, uidl }
            })
            .collect();
        let ranges: Vec<_> = ranges
            .into_iter()
            .map(|(uid, offset, length)| query::ContentRange { uid, offset, length })
            .collect();
        check(&answers, |answers| encode_fetched_messages(answers), decode_fetched_messages);
        check(&ranges, |ranges| encode_content_ranges(ranges), decode_content_ranges);
        let chunk = query::ContentChunk { range, bytes, last, missing, unpacked_size: last.then_some(range) };
        check(&chunk, encode_content_chunk, decode_content_chunk);
        let parts = query::MessageParts { summary, permit, uidl: wants_uidl, accepts_slim: !permit };
        check(&parts, encode_message_parts, decode_message_parts);
    }

    #[test]
    fn urlauth_urls_round_trip(
        link in any_of::link(),
        (mailbox, record) in (any_of::mailbox_id(), any_of::record()),
        (summary, permit) in (option::of(any_of::bytes()), option::of(any_of::bytes())),
    ) {
        check(&link, encode_urlauth, decode_urlauth);
        let message = query::FetchedMessage { record, summary, permit, uidl: None };
        check(&UrlAuthMessage { mailbox, message }, encode_urlauth_message, decode_urlauth_message);
    }

    #[test]
    fn searches_round_trip(
        program in any_of::search_program(),
        uids in any_of::uid_set(),
        (highest_modseq, order) in (option::of(any_of::modseq()), vec(any_of::uid(), 0..4)),
        relevancy in vec(1_u8..=100, 0..4),
    ) {
        check(&program, encode_search_program, decode_search_program);
        let result = SearchResult { uids, order, highest_modseq, relevancy };
        check(&result, encode_search_result, decode_search_result);
    }

    #[test]
    fn threads_round_trip(program in any_of::thread_program(), threads in any_of::threads()) {
        check(&program, encode_thread_program, decode_thread_program);
        let bytes = encode_threads(&threads);
        prop_assert_eq!(decode_threads(bytes), Ok(threads));
    }

    #[test]
    fn accounts_round_trip(
        account in any_of::account(),
        record in any_of::address_record(),
        mailboxes: u32,
        (text, aliases) in (any_of::text(), prop::collection::btree_set(any_of::address(), 0..3)),
        (login_rules, app_passwords) in (any_of::login_rules(), prop::collection::vec(any_of::app_password(), 0..3)),
    ) {
        check(&record, encode_address_record, decode_address_record);
        let quota = query::Quota { limits: account.limits, usage: account.usage, mailboxes };
        check(&quota, encode_quota, decode_quota);
        let secret = ports::SecretChange::Hash(text);
        let bytes = encode_secret_change(&secret);
        let again = decode_secret_change(bytes.clone()).expect("a valid encoding");
        prop_assert_eq!(encode_secret_change(&again), bytes);
        let source_key = crate::source_key::SourceKey::new("sql", &account.id.0);
        let is_suspended = mailboxes % 2 == 0;
        let domain_policy = crate::domain::DomainPolicy { version: account.modseq.0, is_suspended, sharing: None };
        let members = aliases.iter().map(|alias| (account.id, alias.clone())).collect();
        let info = query::AccountInfo {
            login_names: aliases.iter().skip(1).cloned().collect(),
            unsettled_address: aliases.first().cloned(),
            account, mailboxes, aliases, login_rules, app_passwords, source_key, domain_policy,
            is_suspended_by_domain: !is_suspended, forwarding: Default::default(), members, is_from_source: false, last_login: None, last_use: None,};
        check(&info, encode_account_info, decode_account_info);
    }

    #[test]
    fn sessions_round_trip(
        (account, session, address) in (any_of::account_id(), any_of::session_id(), any_of::address()),
        (token, additional) in (any_of::bytes(), option::of(any_of::bytes())),
        (user, proxy, since) in (any_of::text(), any_of::text(), any_of::time()),
        (peer, secure) in (any::<IpAddr>(), any::<bool>()),
        server in any_of::backend_server(),
    ) {
        let backend = secure.then(|| server.clone());
        let login = ports::Login { credentials_version: 7, account, address: address.clone(), session, token: token.clone(), proxy: proxy.as_str().into(), master: secure.then(|| address.clone()), backend: backend.clone() };
        for outcome in [
            ports::SaslOutcome::Challenge(token.clone()),
            ports::SaslOutcome::Success { login, additional: additional.clone() },
            ports::SaslOutcome::Failure(ports::LoginFailure::Limited(ports::LoginLimit::FailuresPerAddress)),
            ports::SaslOutcome::Failure(ports::LoginFailure::TooManySessions(ports::LoginLimit::Unspecified)),
            ports::SaslOutcome::Failure(ports::LoginFailure::Certificate),
            ports::SaslOutcome::Failure(ports::LoginFailure::Forbidden(LoginRule::Protocol)),
            ports::SaslOutcome::Failure(ports::LoginFailure::Forbidden(LoginRule::Network)),
            ports::SaslOutcome::Failure(ports::LoginFailure::Forbidden(LoginRule::Backend)),
            ports::SaslOutcome::Failure(ports::LoginFailure::Unavailable),
            ports::SaslOutcome::Handoff { user: address.clone(), handoff_token: token.clone(), additional: additional.clone() },
            ports::SaslOutcome::Passthrough(server),
        ] {
            check(&outcome, encode_sasl_outcome, decode_sasl_outcome);
        }
        for fault in ports::AccessTokenFault::ALL {
            let outcome = ports::SaslOutcome::Failure(ports::LoginFailure::AccessToken(fault));
            prop_assert_eq!(decode_sasl_outcome(encode_sasl_outcome(&outcome)), Ok(outcome));
        }
        let renewed = ports::SessionNotice::TokenRenewed(token.clone());
        check(&renewed, encode_session_notice, decode_session_notice);
        let request = ports::LoginRequest {
            user: user.clone(),
            mechanism: "PLAIN".to_owned(),
            protocol: "imap",
            peer,
            peer_is_shared: secure,
            secure,
            binding: ports::ChannelBinding { tls_exporter: additional.clone(), tls_server_end_point: None },
            proxy: proxy.as_str().into(),
            certificate: additional.clone().map(|signed| std::sync::Arc::new(ports::ClientCertificate {
                chain: vec![token.clone(), signed.clone()],
                signed,
                scheme: 0x0403,
                signature: token.clone(),
            })),
            handoff_token: additional,
            supports_passthrough: secure,
            default_backend: backend.clone(),
            program: secure.then(|| "Mail".to_owned().into()),
        };
        let bytes = encode_login_request(&request);
        let again = decode_login_request(bytes.clone()).expect("a valid encoding");
        prop_assert_eq!(encode_login_request(&again), bytes);
        let info = ports::SessionInfo {
            session, account, address, protocol: "imap".to_owned(), peer: user, proxy, since, backend,
master: None,
};
        check(&vec![info], |infos| encode_session_infos(infos), decode_session_infos);
    }

    #[test]
    fn nodes_and_deliveries_round_trip(
        (text, blob) in (any_of::text(), any_of::blob()),
        (group, term, size) in any::<(u32, u64, u32)>(),
        (transaction, error) in (any::<[u8; 16]>(), any_of::store_error()),
        rejection in any_of::rejection(),
    ) {
        let status = ports::GroupStatus {
            group: GroupId(group),
            leader: ports::LeaderStatus::Remote(text.clone()),
            term,
            last_log_index: term,
            applied_index: 1,
            snapshot_index: 2,
            voters: vec![text.clone()],
        };
        let node = ports::NodeStatus {
            node: text.clone(),
            version: text.clone(),
            started: Timestamp(term),
            groups: vec![status],
            blob_bytes: term,
            disk_free_bytes: 3,
            sessions: 4,
        };
        check(&node, encode_node_status, decode_node_status);
        let envelope = ports::DeliveryEnvelope {
            sender: text.clone(),
            transaction,
            is_sole_recipient_of_account: true,
            recipient: text, overlap: Default::default(),};
        check(&envelope, encode_delivery_envelope, decode_delivery_envelope);
        check(&ports::StoredBlob { blob, size }, encode_stored_blob, decode_stored_blob);
        for delivered in [
            ports::DeliveryOutcome::Done,
            ports::DeliveryOutcome::Refused(rejection),
            ports::DeliveryOutcome::RejectedByScript(String::new()),
            ports::DeliveryOutcome::RejectedByScript(ports::DeliveryOutcome::LOOP_TEXT.to_owned()),
            ports::DeliveryOutcome::Loop,
            ports::DeliveryOutcome::Deferred(error),
        ] {
            check(&delivered, encode_delivery_outcome, decode_delivery_outcome);
        }
    }

    #[test]
    fn decoders_never_panic(bytes in vec(any::<u8>(), 0..200)) {
        let bytes = Bytes::from(bytes);
        let _ = decode_entry(bytes.clone());
        let _ = decode_outcome(bytes.clone());
        let _ = decode_mailbox_summary(bytes.clone());
        let _ = decode_mailbox_changes(bytes.clone());
        let _ = decode_mailbox_tree(bytes.clone());
        let _ = decode_search_program(bytes.clone());
        let _ = decode_login_request(bytes.clone());
        let _ = decode_delivery_outcome(bytes);
    }
}

fn entry() -> Entry {
    Entry {
        subject: Subject::Account(AccountId([7; 16])),
        request: Some(RequestId { session: SessionId([1; 16]), sequence: 3, created: Timestamp(5) }),
        time: Timestamp(9),
        command: Command::Mailbox(MailboxCommand::Delete {
            name: MailboxName::parse("a/b").expect("a name"),
        }),
        inline_blobs: Vec::new(),
        policy: None,
    }
}

#[test]
fn an_entry_round_trips() {
    assert_eq!(decode_entry(encode_entry(&entry())), Ok(entry()));
}

#[test]
fn decoded_causes_are_printable_and_bounded() {
    let decoded = |cause: String| {
        decode_store_error(encode_store_error(&StoreError::Unavailable(cause.into()))).expect("a valid error")
    };
    assert_eq!(decoded("no\x1b leader\r\n".into()), StoreError::unavailable("no leader"));
    assert_eq!(decoded("x".repeat(9999)), StoreError::Unavailable("x".repeat(512).into()));
}

#[test]
fn an_entry_of_unknown_kind_or_format_is_an_error() {
    let mut unknown: proto::Entry = entry().to_wire();
    unknown.format = ENTRY_FORMAT + 1;
    let decoded = decode_entry(Bytes::from(unknown.encode_to_vec()));
    assert_eq!(decoded, Err(DecodeError::Format(ENTRY_FORMAT + 1)));
    // Field 900 of `Command`, which no version has, in place of the command.
    unknown.format = ENTRY_FORMAT;
    unknown.command = None;
    let mut bytes = unknown.encode_to_vec();
    bytes.extend([0x2a, 3, 0xa0, 0x38, 1]);
    assert_eq!(decode_entry(Bytes::from(bytes)), Err(DecodeError::Unknown("command")));
}

#[test]
fn huge_uid_range_is_rejected_cheaply() {
    // A set of four billion UIDs takes six bytes; the states for them are missing.
    let changes = proto::MessageStates {
        uids: Some(UidSet::range(crate::Uid::MIN, crate::Uid::MAX).to_wire()),
        ..proto::MessageStates::default()
    };
    assert_eq!(
        Vec::<crate::message::MessageState>::from_wire(changes),
        Err(DecodeError::Invalid("message states"))
    );
}

#[test]
fn uid_sets_have_one_encoding() {
    let set = |deltas: &[u32]| UidSet::from_wire(proto::UidSet { deltas: deltas.to_vec() });
    assert!(set(&[1, 0, 2, 0]).is_ok());
    for wrong in [&[0, 1][..], &[1], &[1, 0, 1, 0], &[u32::MAX, 1], &[5, 0, u32::MAX, 0]] {
        assert_eq!(set(wrong), Err(DecodeError::Invalid("uid set")), "{wrong:?}");
    }
}

#[test]
fn overly_nested_search_is_rejected() {
    let mut key = SearchKey::All;
    for _ in 0..200 {
        key = SearchKey::Not(Box::new(key));
    }
    let within = UidSet::new();
    let bytes = encode_search_program(&SearchProgram {
        key,
        comparator: Comparator::default(),
        within,
        order: Vec::new(),
        relevancy: false,
    });
    assert_matches!(decode_search_program(bytes), Err(DecodeError::Malformed(_)));
}

/// Entries stay in logs as long as a group lags, and are sent between versions, so their encoding is fixed.
#[test]
fn slot_move_entries_match_golden_bytes() {
    let step = SlotCommand {
        move_id: MoveId(300),
        slots: [Slot(1), Slot(200)].into_iter().collect(),
        step: SlotStep::Release { epoch: 9, to: GroupId(4) },
    };
    let bytes = encode_command(&Command::Slots(step.clone()));
    let golden = b"\xb2\x04\x10\x08\xac\x02\x12\x05\x0a\x03\x01\xc8\x01\x32\x04\x08\x09\x10\x04";
    assert_eq!(bytes.as_ref(), golden);
    assert_eq!(decode_command(&golden[..]), Ok(Command::Slots(step)));
    let piece = InstallRows {
        move_id: MoveId(1),
        copy: 2,
        source_index: 3,
        piece: 4,
        last: true,
        amends: None,
        is_ordered: false,
        rows: vec![CopiedRow {
            key: Bytes::from_static(b"k"),
            value: Bytes::from_static(b"v"),
            append: true,
        }],
    };
    let bytes = encode_command(&Command::Rows(RowsCommand::Install(piece.clone())));
    let golden = b"\xba\x04\x14\x08\x01\x10\x02\x18\x03\x20\x04\x28\x01\x32\x08\x0a\x01k\x12\x01v\x18\x01";
    assert_eq!(bytes.as_ref(), golden);
    assert_eq!(decode_command(&golden[..]), Ok(Command::Rows(RowsCommand::Install(piece))));
    assert_eq!(encode_command(&Command::Rows(RowsCommand::Remove)).as_ref(), b"\xc2\x04\x00");
    assert_eq!(encode_subject(&Subject::Header).as_ref(), b"\x1a\x00");
}

proptest! {
    #[test]
    fn slot_sets_and_steps_round_trip(command in commands::slot_command()) {
        let slots = decode_slot_set(encode_slot_set(&command.slots));
        prop_assert_eq!(slots.as_ref(), Ok(&command.slots));
        prop_assert_eq!(decode_slot_command(encode_slot_command(&command)), Ok(command));
    }
}
