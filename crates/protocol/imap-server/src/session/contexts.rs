//! Search contexts: searches whose results are kept up to date (RFC 5267 §4.3).

use imap_wire::command::{Addressing, Search};
use imap_wire::response::{NumberRange, ResultChange, ResultUpdate};
use imap_wire::types::{FetchItem, Tag};
use mailstore::query::MailboxChanges;
use mailstore::search::{Comparator, SortCriterion};
use mailstore::{Uid, UidSet};

use super::results::{Results, Source};
use super::selected::{MailboxUpdate, collect_new, merged};
use super::sequence_map::SequenceMap;

/// Maximum number of search contexts per session.
const CONTEXTS_MAX: usize = 16;
/// Maximum total size of the results of a session's contexts, in ranges or sorted messages (a few megabytes). One
/// unsorted context is always allowed, whatever its size (RFC 5267 §4.3.1).
const RESULTS_MAX: usize = 256 * 1024;
/// Maximum results of a sorted context, since one new message can require re-sorting all of them.
pub(crate) const SORTED_MAX: u64 = 10_000;

/// A session's search contexts, which last while its mailbox is selected.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contexts {
    searches: Vec<Context>,
    /// Messages added or with changed flags since the results were last reported.
    touched: UidSet,
    /// The messages added since the last report, if a context requests FETCH items for new matches.
    new: Option<Box<MailboxChanges>>,
}

/// A search context.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) tag: Tag,
    /// The search, with its sequence numbers resolved to UIDs.
    pub(crate) search: Search,
    /// The comparator at the time of the search, even if the session has changed it since.
    pub(crate) comparator: Comparator,
    pub(crate) order: Vec<SortCriterion>,
    /// The mailbox, if the search named it.
    pub(crate) source: Option<Source>,
    /// The results as the client knows them.
    pub(crate) results: Results,
}

impl Contexts {
    /// Returns whether results may have changed.
    pub(crate) fn are_due(&self) -> bool {
        !self.touched.is_empty()
    }

    pub(crate) fn has(&self, tag: &Tag) -> bool {
        self.searches.iter().any(|context| context.tag == *tag)
    }

    pub(crate) fn get(&self, index: usize) -> Option<&Context> {
        self.searches.get(index)
    }

    /// Adds a context, or returns `false` if that would exceed a limit.
    pub(crate) fn keep(&mut self, context: Context) -> bool {
        if context.results.order.is_some() && context.results.uids.len() > SORTED_MAX {
            return false;
        }
        let remembered: usize = self.searches.iter().map(Context::size).sum();
        let has_capacity = self.searches.len() < CONTEXTS_MAX && remembered + context.size() <= RESULTS_MAX;
        if has_capacity || self.searches.is_empty() {
            self.searches.push(context);
            return true;
        }
        false
    }

    /// Cancels a context; returns whether one had this tag.
    pub(crate) fn cancel(&mut self, tag: &Tag) -> bool {
        !self.end(|context| context.tag == *tag).is_empty()
    }

    /// Cancels the contexts that report sequence numbers, and returns their tags.
    pub(crate) fn end_numbered(&mut self) -> Vec<Tag> {
        self.end(|context| context.search.addressing == Addressing::Sequence)
    }

    fn end(&mut self, is_over: impl Fn(&Context) -> bool) -> Vec<Tag> {
        let over = self
            .searches
            .iter()
            .filter(|context| is_over(context))
            .map(|context| context.tag.clone())
            .collect();
        self.searches.retain(|context| !is_over(context));
        if self.searches.is_empty() {
            self.settle();
        }
        over
    }

    /// Marks messages for re-evaluation.
    pub(crate) fn touch(&mut self, uids: impl IntoIterator<Item = Uid>) {
        if !self.searches.is_empty() {
            self.touched.extend(uids);
        }
    }

    /// Like [`touch`](Self::touch), for a set.
    pub(crate) fn touch_all(&mut self, uids: &UidSet) {
        if !self.searches.is_empty() {
            self.touched = merged(&self.touched, uids);
        }
    }

    pub(crate) fn touched(&self) -> &UidSet {
        &self.touched
    }

    /// Records the new messages in an update, if they may need FETCH responses (RFC 5465 §7).
    pub(super) fn record_new(&mut self, update: &MailboxUpdate) {
        let wants_more = |context: &Context| !context.search.update_items.is_empty();
        if !update.added().is_empty() && self.searches.iter().any(wants_more) {
            let new = self.new.take().map(|new| *new);
            self.new = Some(Box::new(collect_new(new, &update.mailbox, update.added_states())));
        }
    }

    /// Returns a context's FETCH items and the new messages among its added results.
    pub(crate) fn new_among(&self, index: usize, added: &UidSet) -> Option<(Vec<FetchItem>, MailboxChanges)> {
        let items = &self.searches.get(index)?.search.update_items;
        if items.is_empty() {
            return None;
        }
        let mut new = self.new.as_deref()?.clone();
        new.changed.retain(|state| added.contains(state.uid));
        (!new.changed.is_empty()).then(|| (items.clone(), new))
    }

    /// Marks all results as up to date.
    pub(crate) fn settle(&mut self) {
        self.touched = UidSet::new();
        self.new = None;
    }

    /// Removes expunged messages from all results and appends the responses.
    pub(crate) fn withdraw(&mut self, gone: &UidSet, sequence: &SequenceMap, out: &mut Vec<u8>) {
        for context in &mut self.searches {
            context.remove(gone, sequence, out);
        }
    }

    /// Removes and adds results of one context and appends the responses. For a sorted context, `order` lists all
    /// results afterwards.
    pub(crate) fn change(
        &mut self,
        index: usize,
        removed: &UidSet,
        added: &UidSet,
        order: Vec<Uid>,
        sequence: &SequenceMap,
        out: &mut Vec<u8>,
    ) {
        if let Some(context) = self.searches.get_mut(index) {
            context.remove(removed, sequence, out);
            context.add(added, order, sequence, out);
        }
    }
}

impl Context {
    fn size(&self) -> usize {
        match &self.results.order {
            Some(order) => order.len(),
            None => self.results.uids.ranges().len(),
        }
    }

    /// REMOVEFROM (RFC 5267 §4.3.4): back to front, so that no position shifts before it is reported.
    fn remove(&mut self, removed: &UidSet, sequence: &SequenceMap, out: &mut Vec<u8>) {
        let removed = self.results.uids.intersection(removed);
        if removed.is_empty() {
            return;
        }
        let mut blocks = self.blocks(&removed, sequence);
        blocks.reverse();
        self.encode_update(ResultChange::RemoveFrom, blocks, out);
        self.results.uids = self.results.uids.difference(&removed);
        if let Some(order) = &mut self.results.order {
            order.retain(|uid| !removed.contains(*uid));
        }
    }

    /// ADDTO (RFC 5267 §4.3.3): front to back, so that each position is final.
    fn add(&mut self, added: &UidSet, order: Vec<Uid>, sequence: &SequenceMap, out: &mut Vec<u8>) {
        if added.is_empty() {
            return;
        }
        let mut added = added.clone();
        if let Some(known) = &self.results.order {
            if !order.iter().filter(|uid| !added.contains(**uid)).eq(known) {
                // The existing results changed order, so resend all of them.
                let known = self.results.uids.clone();
                self.remove(&known, sequence, out);
                added = merged(&added, &known);
            }
            self.results.order = Some(order);
        }
        self.results.uids = merged(&self.results.uids, &added);
        let blocks = self.blocks(&added, sequence);
        self.encode_update(ResultChange::AddTo, blocks, out);
    }

    /// Returns the positions of some results, grouping adjacent ones. Unsorted results need no positions.
    fn blocks(&self, some: &UidSet, sequence: &SequenceMap) -> Vec<(u32, Vec<NumberRange>)> {
        let addressing = self.search.addressing;
        let Some(order) = &self.results.order else {
            let results = Results::new(some.clone(), None);
            return vec![(0, results.ranges(sequence, addressing))];
        };
        let mut position = 1;
        let mut blocks = Vec::new();
        for neighbours in order.chunk_by(|one, next| some.contains(*one) == some.contains(*next)) {
            if neighbours.first().is_some_and(|uid| some.contains(*uid)) {
                let results = Results::new(UidSet::new(), Some(neighbours.to_vec()));
                blocks.push((position, results.ranges(sequence, addressing)));
            }
            position += u32::try_from(neighbours.len()).unwrap_or(u32::MAX);
        }
        blocks
    }

    /// Appends an update, omitting messages that no longer have a number. The grammar has no empty list.
    fn encode_update(
        &self,
        change: ResultChange,
        mut blocks: Vec<(u32, Vec<NumberRange>)>,
        out: &mut Vec<u8>,
    ) {
        blocks.retain(|(_, results)| !results.is_empty());
        if blocks.is_empty() {
            return;
        }
        let update = ResultUpdate {
            tag: &self.tag,
            source: self.source.as_ref().map(Source::as_wire),
            addressing: self.search.addressing,
            change,
            blocks: &blocks,
        };
        update.encode(out);
    }
}

#[cfg(test)]
mod tests {
    use imap_wire::types::{Charset, SearchKey};

    use super::*;

    fn uids(uids: &[u32]) -> Vec<Uid> {
        uids.iter().filter_map(|uid| Uid::new(*uid)).collect()
    }

    fn set(values: &[u32]) -> UidSet {
        uids(values).into_iter().collect()
    }

    fn context(tag: &str, order: Option<&[u32]>) -> Context {
        Context {
            tag: Tag::new(tag.as_bytes()).unwrap(),
            search: Search {
                addressing: Addressing::Uid,
                returns: None,
                update_items: Vec::new(),
                charset: Charset::Utf8,
                key: SearchKey::All,
            },
            comparator: Comparator::default(),
            order: Vec::new(),
            source: None,
            results: Results::new(set(&[1, 2, 3, 4, 5]), order.map(uids)),
        }
    }

    fn responses(contexts: &mut Contexts, removed: &[u32], added: &[u32], order: &[u32]) -> String {
        let mut out = Vec::new();
        contexts.change(0, &set(removed), &set(added), uids(order), &SequenceMap::default(), &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn unsorted_results_have_no_positions() {
        let mut contexts = Contexts::default();
        assert!(contexts.keep(context("a", None)));
        let changes = responses(&mut contexts, &[2, 4, 9], &[7, 8], &[]);
        let expected =
            "* ESEARCH (TAG \"a\") UID REMOVEFROM (0 2,4)\r\n* ESEARCH (TAG \"a\") UID ADDTO (0 7:8)\r\n";
        assert_eq!(changes, expected);
        assert_eq!(responses(&mut contexts, &[2], &[], &[]), "");
    }

    #[test]
    fn positions_are_valid_when_reported() {
        let mut contexts = Contexts::default();
        assert!(contexts.keep(context("a", Some(&[5, 3, 4, 1, 2]))));
        let changes = responses(&mut contexts, &[3, 4, 2], &[], &[]);
        assert_eq!(changes, "* ESEARCH (TAG \"a\") UID REMOVEFROM (5 2 2 3:4)\r\n");
        let changes = responses(&mut contexts, &[], &[6, 7, 8], &[8, 5, 6, 7, 1]);
        assert_eq!(changes, "* ESEARCH (TAG \"a\") UID ADDTO (1 8 3 6:7)\r\n");
        // A change in the order of existing results resends all of them.
        let changes = responses(&mut contexts, &[], &[9], &[1, 5, 6, 7, 8, 9]);
        let expected = "* ESEARCH (TAG \"a\") UID REMOVEFROM (1 8,5:7,1)\r\n* ESEARCH (TAG \"a\") UID ADDTO (1 1,5:9)\r\n";
        assert_eq!(changes, expected);
    }

    /// RFC 5267 §4.3.1 allows refusing a sorted context where an unsorted one is accepted.
    #[test]
    fn large_sorted_context_is_refused() {
        let first = Uid::MIN;
        let check = |count: u32, kept: bool| {
            let all = UidSet::range(first, Uid::new(count).unwrap());
            for sorted in [false, true] {
                let order = sorted.then(|| all.iter().collect());
                let results = Results::new(all.clone(), order);
                let context = Context { results, ..context("a", None) };
                assert_eq!(Contexts::default().keep(context), kept || !sorted);
            }
        };
        check(10_000, true);
        check(10_001, false);
    }

    /// RFC 9586 §3.
    #[test]
    fn only_sequence_number_contexts_are_cancelled() {
        let mut contexts = Contexts::default();
        let mut by_number = context("n", None);
        by_number.search.addressing = Addressing::Sequence;
        let tag = by_number.tag.clone();
        assert!(contexts.keep(by_number) && contexts.keep(context("u", None)));
        assert_eq!(contexts.end_numbered(), [tag]);
        assert!(contexts.has(&context("u", None).tag) && contexts.end_numbered().is_empty());
    }

    /// Expunged messages have no numbers, and `()` is not a valid result list.
    #[test]
    fn update_without_numbers_is_omitted() {
        let mut contexts = Contexts::default();
        for order in [None, Some([5, 3, 4, 1, 2].as_slice())] {
            let mut by_number = context("a", order);
            by_number.search.addressing = Addressing::Sequence;
            assert!(contexts.keep(by_number));
            assert_eq!(responses(&mut contexts, &[2], &[], &[]), "");
            assert_eq!(contexts.end_numbered().len(), 1);
        }
    }

    #[test]
    fn context_count_is_limited() {
        let mut contexts = Contexts::default();
        let kept = (0..100).filter(|number| contexts.keep(context(&number.to_string(), None)));
        assert_eq!(kept.count(), CONTEXTS_MAX);
        contexts.touch(uids(&[1]));
        assert!(contexts.are_due());
        assert!((0..CONTEXTS_MAX).all(|number| contexts.cancel(&context(&number.to_string(), None).tag)));
        assert!(!contexts.are_due());
        contexts.touch(uids(&[1]));
        assert!(!contexts.are_due());
    }
}
