//! Domain types that travel as protobuf scalars.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use mailstore::account::Credentials;
use mailstore::address::{Address, AddressRecord};
use mailstore::annotation::{Annotation, AnnotationQuery, EntryName};
use mailstore::backend::BackendServer;
use mailstore::command::{Command, Subject};
use mailstore::domain::{Domain, DomainField, DomainName};
use mailstore::emails::ObjectId;
use mailstore::event::Event;
use mailstore::filter::{FilterProgram, FilterResult};
use mailstore::flags::Keyword;
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::import::Uidl;
use mailstore::import::tracked::SourceId;
use mailstore::links::{Link, LinkKey, LinkKind};
use mailstore::login::{AppPasswordName, AppPasswordNumber};
use mailstore::message::{EmailId, ThreadId};
use mailstore::name::MailboxName;
use mailstore::outgoing::{OutgoingNumber, QueuedMail};
use mailstore::rights::{AccountAccess, Rights};
use mailstore::script::{ScriptList, ScriptName};
use mailstore::search::{SearchProgram, SearchResult, ThreadMember, ThreadProgram};
use mailstore::sharing::SharingPolicy;
use mailstore::slots::{MoveId, SlotCommand, SlotSet};
use mailstore::support::{
    Attribution, History, HistoryItem, HistoryQuery, Inventory, RemovalRequest, RemovalStep, SendingVerdict,
    SubmissionChange, SubmissionLabel, SubmissionList, SubmissionSelection,
};
use mailstore::time::Timestamp;
use mailstore::transfer::{TransferNumber, TransferState};
use mailstore::urlauth::{UrlAuth, UrlAuthMessage};
use mailstore::{
    AccountId, BlobId, ClusterId, DecodeError, GroupId, MailboxId, ModSeq, Reply, RequestId, SessionId,
    StoreError, Uid, UidSet, UidValidity, codec, ports, query,
};
use proto_convert::scalars;

use super::Wire;

scalars! {
    bool, u32, u64, i64 => Self, |value| *value, |wire| Ok(wire);
    String, Bytes, Attribution, History, HistoryItem, HistoryQuery, Inventory, RemovalRequest, RemovalStep, SubmissionChange,
        SubmissionLabel, SubmissionList, SubmissionSelection => Self, |value| value.clone(), |wire| Ok(wire);
    AppPasswordNumber, GroupId, MailboxId => u32, |number| number.0, |wire| Ok(Self(wire));
    ModSeq, MoveId, NodeId, OutgoingNumber, ReplicaId, Timestamp, TransferNumber => u64, |number| number.0, |wire| Ok(Self(wire));
    Credentials => Bytes, |credentials| credentials.0.clone(), |wire| Ok(Self(wire));
    Arc<String> => String, |text| String::clone(text), |wire| Ok(wire.into());
    Arc<query::MailboxTree> => Bytes, |tree| codec::encode_mailbox_tree(tree), |wire| codec::decode_mailbox_tree(wire).map(Self::new);
    IpAddr => String, |address| address.to_string(), |wire| wire.parse().map_err(|_| DecodeError::Invalid("IP address"));
    LinkKind => bool, |kind| *kind == Self::Alias, |is_alias| Ok(if is_alias { Self::Alias } else { Self::Removed });
    SendingVerdict => i32, |verdict| (*verdict).into(), |wire| wire.try_into().map_err(|_| DecodeError::Unknown("verdict"));
    Uid => u32, |uid| uid.get(), |wire| Self::new(wire).ok_or(DecodeError::Invalid("UID"));
    UidValidity => u32, |value| value.get(), |wire| Self::new(wire).ok_or(DecodeError::Invalid("UIDVALIDITY"));
}

/// Identifiers of a fixed length, each with its name in errors.
macro_rules! byte_arrays {
    ($($type:ty: $what:literal;)+) => {
        scalars! {$(
            $type => Bytes, |id| Bytes::copy_from_slice(&id.0),
            |wire| wire[..].try_into().map(Self).map_err(|_| DecodeError::Invalid($what));
        )+}
    };
}

byte_arrays! {
    AccountId: "account id";
    BlobId: "blob id";
    EmailId: "object id";
    LinkKey: "link key";
    ObjectId: "object id";
    SessionId: "session id";
    SourceId: "source id";
    ThreadId: "object id";
}

/// Text, each with its name in errors, its formatter and its parser.
macro_rules! texts {
    ($($type:ty: $what:literal, $format:ident, $parse:expr;)+) => {
        scalars! { $($type => String, |value| value.$format().into(), |wire| $parse(&wire).ok_or(DecodeError::Invalid($what));)+ }
    };
}

texts! {
    AccountId: "account id", to_string, AccountId::from_hex;
    Address: "address", as_str, Address::parse;
    AppPasswordName: "app password name", as_str, AppPasswordName::parse;
    BackendServer: "server", as_str, BackendServer::parse;
    ClusterId: "cluster id", to_string, ClusterId::from_hex;
    DomainField: "domain setting", as_str, DomainField::parse;
    DomainName: "domain", as_str, DomainName::parse;
    EntryName: "entry", as_str, EntryName::parse;
    Keyword: "keyword", as_str, Keyword::new;
    MailboxName: "mailbox name", as_str, mailbox_name;
    Rights: "rights", to_string, Rights::parse;
    ScriptName: "script name", as_str, ScriptName::parse;
    SessionId: "session id", to_string, SessionId::from_hex;
    SharingPolicy: "sharing policy", as_str, SharingPolicy::parse;
    Uidl: "UIDL", as_str, Uidl::parse;
}

fn mailbox_name(text: &str) -> Option<MailboxName> {
    MailboxName::parse(text).ok()
}

/// Values that nodes exchange in the encoding of [`mailstore::codec`].
macro_rules! encoded {
    ($($type:ty: $encode:ident, $decode:ident;)+) => {
        scalars! { $($type => Bytes, |value| codec::$encode(value), |wire| codec::$decode(wire);)+ }
    };
}

encoded! {
    AccountAccess: encode_access, decode_access;
    AddressRecord: encode_address_record, decode_address_record;
    AnnotationQuery: encode_annotation_query, decode_annotation_query;
    Command: encode_command, decode_command;
    Domain: encode_domain, decode_domain;
    mailstore::emails::edit::Edited: encode_edited, decode_edited;
    mailstore::emails::edit::Edits: encode_edits, decode_edits;
    mailstore::policy::Guard: encode_guard, decode_guard;
    Event: encode_event, decode_event;
    FilterProgram: encode_filter_program, decode_filter_program;
    FilterResult: encode_filter_result, decode_filter_result;
    Link: encode_link, decode_link;
    mailstore::account_lists::AddressPage: encode_address_page, decode_address_page;
    mailstore::account_lists::NamedAccount: encode_named_account, decode_named_account;
    mailstore::account_lists::Survey: encode_survey, decode_survey;
    QueuedMail: encode_queued_mail, decode_queued_mail;
    Reply: encode_reply, decode_reply;
    RequestId: encode_request_id, decode_request_id;
    ScriptList: encode_script_list, decode_script_list;
    SearchProgram: encode_search_program, decode_search_program;
    SearchResult: encode_search_result, decode_search_result;
    SlotCommand: encode_slot_command, decode_slot_command;
    SlotSet: encode_slot_set, decode_slot_set;
    StoreError: encode_store_error, decode_store_error;
    Subject: encode_subject, decode_subject;
    ThreadProgram: encode_thread_program, decode_thread_program;
    TransferState: encode_transfer_state, decode_transfer_state;
    UidSet: encode_uid_set, decode_uid_set;
    UrlAuth: encode_urlauth, decode_urlauth;
    UrlAuthMessage: encode_urlauth_message, decode_urlauth_message;
    Vec<Annotation>: encode_annotations, decode_annotations;
    Vec<ThreadMember>: encode_threads, decode_threads;
    Vec<ports::SessionInfo>: encode_session_infos, decode_session_infos;
    Vec<query::ContentRange>: encode_content_ranges, decode_content_ranges;
    Vec<query::FetchedMessage>: encode_fetched_messages, decode_fetched_messages;
    ports::DeliveryEnvelope: encode_delivery_envelope, decode_delivery_envelope;
    ports::DeliveryOutcome: encode_delivery_outcome, decode_delivery_outcome;
    ports::LoginRequest: encode_login_request, decode_login_request;
    ports::NodeStatus: encode_node_status, decode_node_status;
    ports::SaslOutcome: encode_sasl_outcome, decode_sasl_outcome;
    ports::SecretChange: encode_secret_change, decode_secret_change;
    ports::SessionNotice: encode_session_notice, decode_session_notice;
    ports::StoredBlob: encode_stored_blob, decode_stored_blob;
    query::AccountInfo: encode_account_info, decode_account_info;
    query::ContentChunk: encode_content_chunk, decode_content_chunk;
    query::MailboxChanges: encode_mailbox_changes, decode_mailbox_changes;
    query::MailboxRef: encode_mailbox_ref, decode_mailbox_ref;
    query::MailboxSummary: encode_mailbox_summary, decode_mailbox_summary;
    query::MailboxTree: encode_mailbox_tree, decode_mailbox_tree;
    query::MessageParts: encode_message_parts, decode_message_parts;
    query::Quota: encode_quota, decode_quota;
}
