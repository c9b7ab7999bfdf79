//! A node's port for JMAP.

use bytes::Bytes;
use mailstore::command::Command;
use mailstore::emails::edit::{EditRequest, Edited};
use mailstore::emails::query::{
    Comparator, EmailPage, EmailQuery, Filter, KeywordScope, KeywordTest, QueryChanges, SortProperty, Window,
};
use mailstore::emails::{
    CountedMailbox, Counts, Email, EmailCopy, ObjectChanges, ObjectType, Profile, Selection, SendRefusal,
    Snapshot, State, States, Submission,
};
use mailstore::forwarding::{Vacation, VacationState, VacationSwap};
use mailstore::mailbox::SpecialUse;
use mailstore::message::EmailId;
use mailstore::policy::Guard;
use mailstore::ports::{Caller, Emails, StoredBlob};
use mailstore::search::{SearchKey, SearchProgram};
use mailstore::support::{SubmissionChange, SubmissionList, SubmissionSelection};
use mailstore::{DecodeError, ModSeq, Reply, RequestId, UidSet};
use proto_convert::{formats, messages, oneofs, scalars};

use super::NodeClient;
use super::chunks::Chunks;
use crate::call::calls;
use crate::generated::node as proto;
use crate::generated::node::email_comparator::Property;
use crate::wire::{Required, Wire, embedded, required_fields, wrappers};

calls! {
    impl Emails for NodeClient, served by routes;

    fn snapshot(caller: &Caller, selection: &Selection) -> Snapshot as Chunks
        = emails::SNAPSHOT(SnapshotEmailsRequest { caller, selection }) for Session via untimed;
    fn object_changes(caller: &Caller, of: ObjectType, since: State, objects_max: u64) -> Option<ObjectChanges> as Chunks
        = emails::OBJECT_CHANGES(ObjectChangesRequest { caller, of => object_type, since, objects_max }) for Session via untimed;
    fn query_emails(caller: &Caller, query: &EmailQuery, window: Window) -> EmailPage as Chunks
        = emails::QUERY_EMAILS(QueryEmailsRequest { caller, query, window }) for Session via untimed;
    fn query_changes(caller: &Caller, query: &EmailQuery, since: State) -> Option<QueryChanges> as Chunks
        = emails::QUERY_CHANGES(QueryChangesRequest { caller, query, since }) for Session via untimed;
    fn submit_if(caller: &Caller, id: RequestId, command: Command, modseq: ModSeq) -> Reply
        = emails::SUBMIT_IF(SubmitIfRequest { caller, id => encoded_request_id, command => encoded_command, modseq })
        for Session via slow;
    fn submit_guarded(caller: &Caller, id: RequestId, command: Command, guard: &Guard) -> Reply
        = emails::SUBMIT_GUARDED(SubmitGuardedRequest {
            caller, id => encoded_request_id, command => encoded_command, guard => encoded_guard,
        })
        for Session via slow;
    fn edit(caller: &Caller, id: RequestId, edit: &EditRequest) -> Result<Edited, SendRefusal>
        = emails::EDIT_EMAILS(EditEmailsRequest { caller, id => encoded_request_id, edit }) for Session via slow;
    fn submissions(caller: &Caller, selection: &SubmissionSelection) -> SubmissionList as Chunks
        = emails::SUBMISSIONS(SubmissionsRequest { caller, selection as Required }) for Session via untimed;
    fn change_submission(caller: &Caller, id: RequestId, change: &SubmissionChange) -> Reply
        = emails::CHANGE_SUBMISSION(ChangeSubmissionRequest { caller, id => encoded_request_id, change as Required })
        for Session via requests;
    fn profile(caller: &Caller) -> Profile
        = emails::PROFILE(caller) for Session via untimed;
    fn read_upload(caller: &Caller, upload: StoredBlob, offset: u32) -> Bytes as Chunks
        = emails::READ_UPLOAD(ReadUploadRequest { caller, upload => encoded_upload, offset }) for Session via bulk;
    fn set_vacation(caller: &Caller, id: RequestId, swap: &VacationSwap) -> ()
        = emails::SET_VACATION(SetEmailVacationRequest { caller, id => encoded_request_id, swap }) for Session via requests;
    fn may_send_as(caller: &Caller, address: String) -> bool
        = emails::MAY_SEND_AS(MaySendAsRequest { caller, address }) for Session via slow;
    fn send(caller: &Caller, id: RequestId, submission: &Submission) -> Option<SendRefusal>
        = emails::SEND_EMAIL(SendEmailRequest { caller, id => encoded_request_id, submission }) for Session via slow;
}

messages! {
    Selection => EmailSelection {
        has_mailboxes, emails, threads, has_summaries, has_part_sizes, includes_removed, is_for_push, accepts_slim,
        excerpt_terms,
    };
    Snapshot => EmailSnapshot { states, modseq, mailboxes, emails };
    States => EmailStates { mailbox, thread, email, delivery };
    CountedMailbox [Self {
        id, name, parent, special_use, is_subscribed, sort_order, counts: Counts { emails, unread_emails, threads, unread_threads },
    }] => CountedMailbox { id, name, parent, special_use, is_subscribed, sort_order, emails, unread_emails, threads, unread_threads };
    Email => Email { id, thread, has_attachment, size, received, copies, summary, part_sizes, excerpt };
    EmailCopy => EmailCopy { mailbox, uid, keywords };
    ObjectChanges => ObjectChanges { state, has_more, created, updated, destroyed, has_only_counts };
    EmailQuery => EmailQuery { filter, sort, collapses_threads };
    KeywordTest => KeywordTest { keyword, scope };
    Comparator => EmailComparator { property, is_descending };
    Window => EmailWindow { anchor, position, limit };
    EmailPage => EmailPage { state, total, position, ids };
    QueryChanges => QueryChanges { state, total, removed, added };
    (u64, EmailId) [(index, id)] => AddedEmail { index, id };
    Profile => EmailProfile { addresses, memberships, vacation, upload_key, sendable_bytes_max };
    Vacation => EmailVacation { subject, text, start, end };
    VacationState => EmailVacationState { enabled, saved };
    VacationSwap => EmailVacationSwap { expected, new };
    Submission => EmailSubmission { content => encoded_content, sender, authors, recipients, label };
    EditRequest => EmailEditRequest { edits => encoded_edits, modseq, submission };
    () [()] => SetEmailVacationResponse {};
}

wrappers! {
    ObjectChangesResponse { changes: Option<proto::ObjectChanges> };
    QueryChangesResponse { changes: Option<proto::QueryChanges> };
    EmailFilters { operands: Vec<proto::EmailFilter> };
    MailboxIds { ids: Vec<u32> };
    MaySendAsResponse { is_allowed: bool };
    SendEmailResponse { refusal: Option<u32> };
}

required_fields! {
    VacationState => EmailVacationState: "vacation";
    VacationSwap => EmailVacationSwap: "swap";
    Selection => EmailSelection: "selection";
    States => EmailStates: "states";
    EmailQuery => EmailQuery: "query";
    Filter => EmailFilter: "filter";
    Window => EmailWindow: "window";
    Submission => EmailSubmission: "submission";
    EditRequest => EmailEditRequest: "edit";
}

const SCOPES: [KeywordScope; 3] =
    [KeywordScope::Email, KeywordScope::SomeInThread, KeywordScope::AllInThread];
const FIELDS: [SortProperty; 6] = [
    SortProperty::Received,
    SortProperty::Size,
    SortProperty::Sent,
    SortProperty::From,
    SortProperty::To,
    SortProperty::Subject,
];

scalars! {
    State => u64, |state| state.0, |wire| Ok(Self(wire));
    SpecialUse => u32, |uses| uses.0.into(), |wire| u8::try_from(wire).map(Self).map_err(|_| DecodeError::Invalid("special use"));
    ObjectType => u32, |of| number(&ObjectType::ALL, of), |wire| numbered(&Self::ALL, wire);
    SendRefusal => u32, |refusal| number(&SendRefusal::ALL, refusal), |wire| numbered(&Self::ALL, wire);
    KeywordScope => u32, |scope| number(&SCOPES, scope), |wire| numbered(&SCOPES, wire);
}

embedded! {
    Snapshot => proto::EmailSnapshot;
    SubmissionList => SubmissionList;
    EmailPage => proto::EmailPage;
    Option<ObjectChanges> => proto::ObjectChangesResponse;
    Option<QueryChanges> => proto::QueryChangesResponse;
}

oneofs! {
    Filter => email_filter::Kind in EmailFilter.kind, "kind of filter" {
        All(operands) => All(operands),
        Any(operands) => Any(operands),
        None(operands) => None(operands),
        InMailbox(mailbox) => InMailbox(mailbox),
        InOtherMailbox(mailboxes) => InOtherMailbox(mailboxes),
        ReceivedBefore(time) => ReceivedBefore(time),
        SmallerThan(size) => SmallerThan(size),
        Keyword(test) => Keyword(test),
        HasAttachment => HasAttachment = true,
        Found(key) => EncodedSearch(key as InProgram),
    };
}

formats! {
    /// A search key, as a program without options.
    InProgram: SearchKey => Bytes,
        |key| Wire::to_wire(&SearchProgram {
            key: key.clone(),
            comparator: Default::default(),
            within: UidSet::new(),
            order: Vec::new(),
            relevancy: false,
        }),
        |wire| Ok(SearchProgram::from_wire(wire)?.key);
}

fn number<T: PartialEq>(all: &[T], value: &T) -> u32 {
    all.iter().zip(0..).find_map(|(known, number)| (known == value).then_some(number)).unwrap_or(u32::MAX)
}

fn numbered<T: Clone>(all: &[T], number: u32) -> Result<T, DecodeError> {
    all.get(number as usize).cloned().ok_or(DecodeError::Unknown("number of a kind"))
}

impl Wire<proto::EditEmailsResponse> for Result<Edited, SendRefusal> {
    fn to_wire(&self) -> proto::EditEmailsResponse {
        proto::EditEmailsResponse {
            refusal: self.as_ref().err().map(Wire::to_wire),
            encoded_edited: self.as_ref().map(Wire::to_wire).unwrap_or_default(),
        }
    }

    fn from_wire(wire: proto::EditEmailsResponse) -> Result<Self, DecodeError> {
        match wire.refusal {
            Some(refusal) => SendRefusal::from_wire(refusal).map(Err),
            None => Edited::from_wire(wire.encoded_edited).map(Ok),
        }
    }
}

impl Wire<Option<Property>> for SortProperty {
    fn to_wire(&self) -> Option<Property> {
        Some(match self {
            Self::Keyword(test) => Property::Keyword(test.to_wire()),
            field => Property::Field(number(&FIELDS, field)),
        })
    }

    fn from_wire(wire: Option<Property>) -> Result<Self, DecodeError> {
        match wire.ok_or(DecodeError::Missing("sort property"))? {
            Property::Keyword(test) => Wire::from_wire(test).map(Self::Keyword),
            Property::Field(field) => numbered(&FIELDS, field),
        }
    }
}
