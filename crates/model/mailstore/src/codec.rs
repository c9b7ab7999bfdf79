//! The storage and wire encoding of entries, replies, events, queries and responses.
//!
//! Every pair of functions is tested in both directions: an encoded value decodes to an equal one, and bytes with an
//! unknown kind, a missing field or a violated limit are an error, never a guess. An entry of an unknown kind must stop
//! the replica that encounters it (see [`DecodeError`]).
//!
//! The encoding is protobuf, so that older and newer versions interoperate. `proto_convert` describes the notation
//! of the conversions. They and the generated types are public only for the row layout in `mailstore-engine`.

mod account;
mod annotation;
mod delivery;
mod domain;
mod emails;
mod entry;
mod error;
#[doc(hidden)]
pub mod field;
mod forwarding;
mod import;
mod login;
mod mailbox;
mod offload;
mod outgoing;
mod policy;
mod reply;
mod rights;
mod script;
mod search;
mod session;
mod slots;
mod status;
mod support;
#[cfg(test)]
mod tests;
mod transfer;
mod webhook;

use bytes::{Buf, Bytes};
use prost::Message as _;
use zeroize::Zeroizing;

use crate::account_lists::{AddressPage, NamedAccount, Survey};
use crate::address::AddressRecord;
use crate::annotation::{Annotation, AnnotationQuery};
use crate::command::{Command, Entry, Subject};
use crate::domain::Domain;
use crate::emails::edit::{Edited, Edits};
use crate::error::{DecodeError, Rejection, StoreError};
use crate::event::Event;
use crate::filter::{FilterProgram, FilterResult};
use crate::ids::RequestId;
use crate::links::Link;
use crate::outgoing::QueuedMail;
use crate::policy::Guard;
use crate::ports;
use crate::query;
use crate::reply::Reply;
use crate::rights::AccountAccess;
use crate::script::ScriptList;
use crate::search::{SearchProgram, SearchResult, ThreadProgram};
use crate::slots::{SlotCommand, SlotSet};
use crate::transfer::TransferState;
use crate::uid_set::UidSet;
use crate::urlauth::{UrlAuth, UrlAuthMessage};

pub(crate) use error::rejection_code;
#[doc(hidden)]
pub use import::UidRuns;
pub use search::{decode_threads, encode_threads};

proto_convert::declare_wire!(pub);

/// The generated types.
#[doc(hidden)]
pub mod proto {
    #![allow(
        clippy::all,
        clippy::too_many_lines,
        missing_docs,
        reason = "generated from proto/facteur/mailstore/v1"
    )]
    include!("../generated/facteur.mailstore.v1.rs");
}

/// Maximum size of an encoded value that is decoded, in bytes. The states of four million messages fit.
pub const ENCODED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The format version of [`Entry`] that is written, and the newest that can be read.
pub const ENTRY_FORMAT: u32 = 1;

/// The result of applying a command, as recorded under the request id and sent to the proxy.
pub type Outcome = Result<Reply, Rejection>;

fn parse<P: prost::Message + Default>(bytes: impl Buf) -> Result<P, DecodeError> {
    if bytes.remaining() > ENCODED_BYTES_MAX {
        return Err(DecodeError::TooLarge);
    }
    P::decode(bytes).map_err(|error| DecodeError::Malformed(error.to_string()))
}

/// Encodes a log entry.
#[must_use]
pub fn encode_entry(entry: &Entry) -> Bytes {
    Wire::<proto::Entry>::to_wire(entry).encode_to_vec().into()
}

/// Decodes a log entry, which must have the format [`ENTRY_FORMAT`].
pub fn decode_entry(bytes: impl Buf) -> Result<Entry, DecodeError> {
    let entry: proto::Entry = parse(bytes)?;
    if entry.format != ENTRY_FORMAT {
        return Err(DecodeError::Format(entry.format));
    }
    Entry::from_wire(entry)
}

/// Generates the public encode and decode functions for each listed type.
macro_rules! forms {
    ($($encode:ident $decode:ident $what:literal $type:ty => $proto:ident;)*) => {$(
        #[doc = concat!("Encodes ", $what, ".")]
        #[must_use]
        pub fn $encode(value: &$type) -> Bytes {
            Wire::<proto::$proto>::to_wire(value).encode_to_vec().into()
        }

        #[doc = concat!("Decodes ", $what, ".")]
        pub fn $decode(bytes: impl Buf) -> Result<$type, DecodeError> {
            Wire::from_wire(parse::<proto::$proto>(bytes)?)
        }
    )*};
}

forms! {
    encode_subject decode_subject "the subject of an entry" Subject => Subject;
    encode_command decode_command "a command" Command => Command;
    encode_transfer_state decode_transfer_state "the state of a transfer"
        TransferState => TransferState;
    encode_slot_set decode_slot_set "a set of slots" SlotSet => SlotSet;
    encode_slot_command decode_slot_command "a step of a slot move" SlotCommand => SlotCommand;
    encode_request_id decode_request_id "a request id" RequestId => RequestId;
    encode_reply decode_reply "a reply" Reply => Reply;
    encode_store_error decode_store_error "an error" StoreError => StoreError;
    encode_event decode_event "an event" Event => Event;
    encode_uid_set decode_uid_set "a set of UIDs" UidSet => UidSet;
    encode_mailbox_tree decode_mailbox_tree "a mailbox tree" query::MailboxTree => MailboxTree;
    encode_mailbox_summary decode_mailbox_summary "a mailbox summary" query::MailboxSummary => MailboxGlance;
    encode_annotation_query decode_annotation_query "an annotation query"
        AnnotationQuery => AnnotationQuery;
    encode_access decode_access "a caller's mailbox rights" AccountAccess => Access;
    encode_script_list decode_script_list "a list of scripts" ScriptList => ScriptList;
    encode_urlauth decode_urlauth "a URLAUTH URL" UrlAuth => Link;
    encode_urlauth_message decode_urlauth_message "the target of a URLAUTH URL" UrlAuthMessage => LinkedMessage;
    encode_mailbox_changes decode_mailbox_changes "the changes of a mailbox"
        query::MailboxChanges => MailboxChanges;
    encode_mailbox_ref decode_mailbox_ref "a reference to a mailbox" query::MailboxRef => MailboxRef;
    encode_message_parts decode_message_parts "the requested message parts" query::MessageParts => MessageParts;
    encode_content_chunk decode_content_chunk "a chunk of content" query::ContentChunk => ContentChunk;
    encode_quota decode_quota "quota limits and usage" query::Quota => Quota;
    encode_account_info decode_account_info "an account as shown to administrators"
        query::AccountInfo => AccountInfo;
    encode_address_record decode_address_record "an address record" AddressRecord => AddressRecord;
    encode_domain decode_domain "a domain" Domain => Domain;
    encode_link decode_link "a link of a domain" Link => DomainLink;
    encode_named_account decode_named_account "an entry in an index of addresses" NamedAccount => NamedAccount;
    encode_address_page decode_address_page "a part of an index of addresses" AddressPage => AddressPage;
    encode_survey decode_survey "a survey of a domain" Survey => Survey;
    encode_search_program decode_search_program "a search" SearchProgram => SearchProgram;
    encode_search_result decode_search_result "the result of a search" SearchResult => SearchResult;
    encode_filter_program decode_filter_program "a FILTER request" FilterProgram => FilterProgram;
    encode_filter_result decode_filter_result "the progress of a FILTER request" FilterResult => FilterResult;
    encode_thread_program decode_thread_program "a THREAD query" ThreadProgram => ThreadProgram;
    encode_login_request decode_login_request "a login request" ports::LoginRequest => LoginRequest;
    encode_sasl_outcome decode_sasl_outcome "the outcome of a SASL step"
        ports::SaslOutcome => SaslOutcome;
    encode_session_notice decode_session_notice "a session notice"
        ports::SessionNotice => SessionNotice;
    encode_node_status decode_node_status "the state of a node" ports::NodeStatus => NodeStatus;
    encode_delivery_envelope decode_delivery_envelope "the envelope of a delivery"
        ports::DeliveryEnvelope => DeliveryEnvelope;
    encode_stored_blob decode_stored_blob "a stored blob's id and size" ports::StoredBlob => StoredBlob;
    encode_delivery_outcome decode_delivery_outcome "the result of a delivery" ports::DeliveryOutcome => Delivered;
    encode_outcome decode_outcome "the outcome of a command" Outcome => Outcome;
    encode_queued_mail decode_queued_mail "an entry of the outgoing queue" QueuedMail => QueuedMail;
    encode_guard decode_guard "the guard of a command" Guard => Guard;
    encode_edits decode_edits "edits of Emails" Edits => EmailEdits;
    encode_edited decode_edited "the outcome of edits of Emails" Edited => Edited;
}

/// Encodes a new password. The buffer is zeroised when the last reference is dropped.
#[must_use]
pub fn encode_secret_change(value: &ports::SecretChange) -> Bytes {
    let encoded = Wire::<proto::SecretChange>::to_wire(value).encode_to_vec();
    Bytes::from_owner(Zeroizing::new(encoded))
}

/// Decodes a new password.
pub fn decode_secret_change(bytes: impl Buf) -> Result<ports::SecretChange, DecodeError> {
    Wire::from_wire(parse::<proto::SecretChange>(bytes)?)
}

/// Generates the public encode and decode functions for lists.
macro_rules! lists {
    ($($encode:ident $decode:ident $what:literal $type:ty => $proto:ident.$field:ident;)*) => {$(
        #[doc = concat!("Encodes ", $what, ".")]
        #[must_use]
        pub fn $encode(values: &[$type]) -> Bytes {
            proto::$proto { $field: values.iter().map(Wire::to_wire).collect() }.encode_to_vec().into()
        }

        #[doc = concat!("Decodes ", $what, ".")]
        pub fn $decode(bytes: impl Buf) -> Result<Vec<$type>, DecodeError> {
            Wire::from_wire(parse::<proto::$proto>(bytes)?.$field)
        }
    )*};
}

lists! {
    encode_fetched_messages decode_fetched_messages "a batch of messages"
        query::FetchedMessage => MessageAnswers.answers;
    encode_annotations decode_annotations "annotations" Annotation => Annotations.annotations;
    encode_content_ranges decode_content_ranges "ranges of content" query::ContentRange => ContentRanges.ranges;
    encode_session_infos decode_session_infos "registered sessions"
        ports::SessionInfo => SessionInfos.sessions;
}
