//! Queries for Emails (RFC 8621 §4.4, §4.5).

use super::State;
use crate::ids::MailboxId;
use crate::message::EmailId;
use crate::search::SearchKey;

/// A condition on an Email.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Filter {
    /// Every operand holds.
    All(Vec<Filter>),
    /// At least one operand holds.
    Any(Vec<Filter>),
    /// None of them does.
    None(Vec<Filter>),
    /// The Email is in this mailbox.
    InMailbox(MailboxId),
    /// The Email is in a mailbox other than these.
    InOtherMailbox(Vec<MailboxId>),
    /// The Email was received before this second since 1970.
    ReceivedBefore(i64),
    /// The Email has fewer bytes.
    SmallerThan(u64),
    /// The Email has a keyword, or its thread has.
    Keyword(KeywordTest),
    /// The Email has an attachment.
    HasAttachment,
    /// SEARCH finds it.
    Found(SearchKey),
}

/// Whether some Emails have a keyword.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeywordTest {
    /// The keyword, in lower case.
    pub keyword: String,
    /// The Emails.
    pub scope: KeywordScope,
}

/// The Emails that a [`KeywordTest`] concerns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeywordScope {
    /// The Email itself.
    Email,
    /// Any of its thread.
    SomeInThread,
    /// All Emails of the Email's thread.
    AllInThread,
}

/// What Emails are sorted by. Texts compare as in SORT.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SortProperty {
    /// INTERNALDATE.
    Received,
    /// The size.
    Size,
    /// The Date field, or else INTERNALDATE.
    Sent,
    /// The name of the first author, or else the address.
    From,
    /// The name of the first recipient, or else the address.
    To,
    /// The base subject.
    Subject,
    /// Emails that fail the test come first.
    Keyword(KeywordTest),
}

/// One criterion of an order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Comparator {
    /// What is compared.
    pub property: SortProperty,
    /// Whether the greatest comes first.
    pub is_descending: bool,
}

/// Defines a list of Emails. Ties are in the order of arrival, newest first, and then in that of the IDs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EmailQuery {
    /// Which Emails the list has.
    pub filter: Filter,
    /// The Emails' order.
    pub sort: Vec<Comparator>,
    /// Whether only the first of each thread stays.
    pub collapses_threads: bool,
}

/// A part of a list (RFC 8620 §5.5).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Window {
    /// The Email from which `position` counts. Without one, a negative position counts from the end.
    pub anchor: Option<EmailId>,
    /// The index of the first Email.
    pub position: i64,
    /// The maximum number of Emails.
    pub limit: Option<u64>,
}

/// Returns the index at which a window begins in a list, given that of its anchor.
#[must_use]
pub fn window_start(position: i64, anchor: Option<usize>, length: usize) -> usize {
    let base = anchor.unwrap_or(if position < 0 { length } else { 0 });
    base.saturating_add_signed(isize::try_from(position).unwrap_or(isize::MAX))
}

/// The Emails in a [`Window`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EmailPage {
    /// The state of Emails.
    pub state: State,
    /// The length of the whole list.
    pub total: u64,
    /// The index of the first; `None` if the list lacks the anchor.
    pub position: Option<u64>,
    /// The Emails.
    pub ids: Vec<EmailId>,
}

/// How a list has changed since a state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct QueryChanges {
    /// The state of Emails.
    pub state: State,
    /// The length of the list.
    pub total: u64,
    /// The Emails that may have left it, or may have another place in it.
    pub removed: Vec<EmailId>,
    /// The Emails to insert, with their indexes in ascending order.
    pub added: Vec<(u64, EmailId)>,
}

impl Filter {
    /// Calls `visit` with each condition that has no operands.
    pub fn each_leaf<'a>(&'a self, visit: &mut impl FnMut(&'a Self)) {
        match self {
            Self::All(operands) | Self::Any(operands) | Self::None(operands) => {
                operands.iter().for_each(|operand| operand.each_leaf(visit));
            }
            leaf => visit(leaf),
        }
    }

    /// Returns a mailbox that every matching Email is in.
    #[must_use]
    pub fn required_mailbox(&self) -> Option<MailboxId> {
        match self {
            Self::InMailbox(mailbox) => Some(*mailbox),
            Self::All(operands) => operands.iter().find_map(Self::required_mailbox),
            _ => None,
        }
    }
}

impl EmailQuery {
    /// Returns whether the place of an Email depends on the others of its thread.
    #[must_use]
    pub fn depends_on_threads(&self) -> bool {
        let is_of_thread = |test: &KeywordTest| test.scope != KeywordScope::Email;
        let mut depends = self.collapses_threads;
        self.filter
            .each_leaf(&mut |leaf| depends |= matches!(leaf, Filter::Keyword(test) if is_of_thread(test)));
        let mut properties = self.sort.iter().map(|comparator| &comparator.property);
        depends
            || properties
                .any(|property| matches!(property, SortProperty::Keyword(test) if is_of_thread(test)))
    }
}

impl EmailQuery {
    /// Returns whether the query's filter or its order depends on the content of messages.
    #[must_use]
    pub fn reads_messages(&self) -> bool {
        let is_in_rows = |comparator: &Comparator| {
            matches!(
                comparator.property,
                SortProperty::Received | SortProperty::Size | SortProperty::Keyword(_)
            )
        };
        searches(&self.filter) || !self.sort.iter().all(is_in_rows)
    }
}

fn searches(filter: &Filter) -> bool {
    match filter {
        Filter::All(operands) | Filter::Any(operands) | Filter::None(operands) => {
            operands.iter().any(searches)
        }
        Filter::Found(_) => true,
        Filter::InMailbox(_)
        | Filter::InOtherMailbox(_)
        | Filter::ReceivedBefore(_)
        | Filter::SmallerThan(_)
        | Filter::Keyword(_)
        | Filter::HasAttachment => false,
    }
}
