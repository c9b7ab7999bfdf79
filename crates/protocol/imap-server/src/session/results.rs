//! Search results.

use std::num::NonZeroU32;

use imap_wire::command::Addressing;
use imap_wire::response::{self, NumberRange, ResultSource};
use imap_wire::types::{NameEncoding, PartialRange, SearchReturn};
use mailstore::mailbox::Mailbox;
use mailstore::name_style::NameStyle;
use mailstore::{Uid, UidSet, UidValidity};

use super::selected::Selected;
use super::sequence_map::SequenceMap;
use crate::connection::location::shown_name;
use crate::convert;

/// The matching messages, in the requested order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Results {
    pub(super) uids: UidSet,
    /// `None` for mailbox order.
    pub(super) order: Option<Vec<Uid>>,
}

/// The mailbox that results belong to, if it is reported with them (RFC 7377 §2.1).
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Source {
    /// The mailbox's name as the user sees it.
    name: String,
    uid_validity: UidValidity,
    names: NameEncoding,
}

impl Source {
    /// `names` is the client's mailbox name encoding.
    pub(crate) fn new(mailbox: &Mailbox, names: NameEncoding, style: &NameStyle) -> Self {
        Self {
            name: style.show(mailbox.name.as_str()).into_owned(),
            uid_validity: mailbox.uid_validity,
            names,
        }
    }

    /// `level` is the prefix under which the user sees that account's mailboxes; `None` for their own account.
    pub(crate) fn of_selected(
        selected: &Selected,
        level: Option<&str>,
        names: NameEncoding,
        style: &NameStyle,
    ) -> Self {
        Self {
            name: style.show(&shown_name(level, &selected.name)).into_owned(),
            uid_validity: selected.uid_validity,
            names,
        }
    }

    pub(crate) fn as_wire(&self) -> ResultSource<'_> {
        ResultSource {
            mailbox: &self.name,
            names: self.names,
            uid_validity: convert::wire_uid_validity(self.uid_validity),
        }
    }
}

impl Results {
    pub(crate) fn new(uids: UidSet, order: Option<Vec<Uid>>) -> Self {
        Self { uids, order }
    }

    pub(crate) fn uids(&self) -> &UidSet {
        &self.uids
    }

    pub(crate) fn count(&self) -> u32 {
        u32::try_from(self.uids.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn first(&self) -> Option<Uid> {
        match &self.order {
            Some(order) => order.first().copied(),
            None => self.uids.first(),
        }
    }

    pub(crate) fn last(&self) -> Option<Uid> {
        match &self.order {
            Some(order) => order.last().copied(),
            None => self.uids.last(),
        }
    }

    /// Returns the results in a range of positions (RFC 9394 §3.1).
    pub(crate) fn page(&self, range: PartialRange) -> Self {
        let Some(order) = &self.order else {
            return Self::new(page(&self.uids, range), None);
        };
        let positions = range.among(self.count());
        let positions = positions.map(|positions| *positions.start() as usize - 1..*positions.end() as usize);
        let page = positions.and_then(|positions| order.get(positions)).unwrap_or_default();
        let mut uids = page.to_vec();
        uids.sort_unstable();
        Self::new(uids.into_iter().collect(), Some(page.to_vec()))
    }

    /// Returns the results that the return options select. SAVE keeps these (RFC 5182 §2.4, RFC 9394 §3.2), and MODSEQ
    /// refers to them (RFC 4731 §3.2).
    pub(crate) fn selected_by(&self, returns: SearchReturn) -> UidSet {
        let some = returns.min || returns.max || returns.partial.is_some();
        if returns.all || returns.count || !some {
            return self.uids.clone();
        }
        let mut returned = returns.partial.map(|range| self.page(range).uids).unwrap_or_default();
        if returns.min {
            returned.extend(self.first());
        }
        if returns.max {
            returned.extend(self.last());
        }
        returned
    }

    /// Returns the numbers of the messages, in order.
    pub(crate) fn numbers(&self, sequence: &SequenceMap, addressing: Addressing) -> Vec<NonZeroU32> {
        match &self.order {
            Some(order) => order.iter().filter_map(|uid| number(*uid, sequence, addressing)).collect(),
            None => numbers(&self.uids, sequence, addressing),
        }
    }

    /// Like [`numbers`](Self::numbers), with ascending runs merged into ranges (RFC 5267 §3.2).
    pub(crate) fn ranges(&self, sequence: &SequenceMap, addressing: Addressing) -> Vec<NumberRange> {
        match (&self.order, addressing) {
            (None, Addressing::Uid) => convert::wire_ranges(&self.uids).collect(),
            _ => response::ranges(self.numbers(sequence, addressing)).collect(),
        }
    }
}

/// Returns a message's UID or sequence number, according to `addressing`.
pub(crate) fn number(uid: Uid, sequence: &SequenceMap, addressing: Addressing) -> Option<NonZeroU32> {
    match addressing {
        Addressing::Uid => Some(convert::number(uid)),
        Addressing::Sequence => sequence.number(uid).and_then(NonZeroU32::new),
    }
}

fn numbers(uids: &UidSet, sequence: &SequenceMap, addressing: Addressing) -> Vec<NonZeroU32> {
    let mut walk = sequence.walk();
    let number = |uid: Uid| match addressing {
        Addressing::Uid => Some(convert::number(uid)),
        Addressing::Sequence => walk.number(uid).and_then(NonZeroU32::new),
    };
    uids.iter().filter_map(number).collect()
}

/// Returns a set's messages in a range of positions (RFC 9394 §3.1).
pub(crate) fn page(uids: &UidSet, range: PartialRange) -> UidSet {
    let numbered = SequenceMap::new(uids);
    let positions = range.among(numbered.count());
    positions.map_or_else(UidSet::new, |positions| numbered.uids_of(positions))
}

#[cfg(test)]
mod tests {
    use imap_wire::types::ResultEnd;

    use super::*;

    fn uids(uids: &[u32]) -> Vec<Uid> {
        uids.iter().filter_map(|uid| Uid::new(*uid)).collect()
    }

    fn set(values: &[u32]) -> UidSet {
        uids(values).into_iter().collect()
    }

    fn last(positions: u32) -> PartialRange {
        let position = |position| NonZeroU32::new(position).unwrap();
        PartialRange::new(ResultEnd::Last, position(1), position(positions))
    }

    #[test]
    fn partial_follows_sort_order() {
        let found = set(&[2, 3, 5, 8]);
        let by_uid = Results::new(found.clone(), None);
        assert_eq!(by_uid.page(last(2)).uids, set(&[5, 8]));
        let sorted = Results::new(found, Some(uids(&[5, 8, 2, 3])));
        let page = sorted.page(last(3));
        assert_eq!((page.uids, page.order), (set(&[2, 3, 8]), Some(uids(&[8, 2, 3]))));
        assert_eq!(sorted.first().into_iter().chain(sorted.last()).collect::<Vec<_>>(), uids(&[5, 3]));
    }

    /// RFC 9394 §3.2, table 1.
    #[test]
    fn returned_results_are_saved() {
        let results = Results::new(set(&[1, 2, 3, 4, 5, 6]), None);
        let partial = SearchReturn { save: true, partial: Some(last(2)), ..SearchReturn::default() };
        let check = |returns: SearchReturn, expected: &[u32]| {
            assert_eq!(results.selected_by(returns), set(expected), "{returns:?}");
        };
        check(partial, &[5, 6]);
        check(SearchReturn { min: true, ..partial }, &[1, 5, 6]);
        check(SearchReturn { max: true, ..partial }, &[5, 6]);
        check(SearchReturn { min: true, count: true, ..partial }, &[1, 2, 3, 4, 5, 6]);
    }
}
