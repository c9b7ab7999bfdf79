//! Sorts search results (RFC 5256 §2.2, §3).

use std::sync::OnceLock;

use mail_message::search::Casemap;
use mail_message::{HeaderKeys, SortKeys};
use mailstore::message::MessageRecord;
use mailstore::search::{SortCriterion, SortKey};
use mailstore::{StoreError, Uid};

use crate::candidate::{Content, FoundMessage};
use crate::message_keys::{MessageKeys, UidCursor, picked};

/// The sort keys that come from summaries.
const SUMMARY_KEYS: [SortKey; 7] = [
    SortKey::Date,
    SortKey::Subject,
    SortKey::From,
    SortKey::To,
    SortKey::Cc,
    SortKey::DisplayFrom,
    SortKey::DisplayTo,
];

/// Up to this mailbox size all summary keys are extracted, about 200 bytes per message, since the next click may be on
/// another column. For larger mailboxes only the requested keys are.
const ALL_KEYS_MESSAGES_MAX: u32 = 128 * 1024;

/// Which sort keys are extracted in addition to those in the records.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct SortForm {
    casemap: Casemap,
    keys: Vec<SortKey>,
}

impl SortForm {
    /// Returns the keys that a sort order needs, given the case mapping and the mailbox size.
    pub(crate) fn new(order: &[SortCriterion], casemap: Casemap, messages: u32) -> Self {
        let is_needed = |key: &SortKey| order.iter().any(|criterion| criterion.key == *key);
        let reads_summaries = SUMMARY_KEYS.iter().any(is_needed);
        // Summaries do not hold keys for other comparators, which are expensive to compute.
        let takes_all = reads_summaries && casemap == Casemap::Unicode && messages <= ALL_KEYS_MESSAGES_MAX;
        let keys = SUMMARY_KEYS.into_iter();
        Self { casemap, keys: keys.filter(|key| takes_all || is_needed(key)).collect() }
    }
}

/// Sort keys in columns, so that ten thousand messages need no more allocations than ten.
#[derive(Clone)]
pub(crate) struct SortKeyTable {
    form: SortForm,
    uids: Vec<Uid>,
    arrivals: Vec<i64>,
    sizes: Vec<u32>,
    /// A column for each key of the form.
    columns: Vec<Column>,
}

/// One value per message.
#[derive(Clone)]
enum Column {
    Dates(Vec<i64>),
    Texts(Texts),
}

/// Concatenated texts and their end offsets.
#[derive(Clone, Default)]
struct Texts {
    data: Vec<u8>,
    ends: Vec<usize>,
    /// See [`ranks`](Self::ranks).
    ranks: OnceLock<Vec<u32>>,
}

impl SortKeyTable {
    /// Sorts messages, all of which must be in this table. Ties stay in UID order, even in a reverse sort.
    pub(crate) fn sorted(&self, order: &[SortCriterion], messages: &[FoundMessage]) -> Vec<FoundMessage> {
        let positions = UidCursor::among(&self.uids).of(messages);
        let mut columns = order.iter().map(|criterion| {
            let mut values = self.values(criterion.key, &positions, messages);
            if criterion.reverse {
                values.iter_mut().for_each(|value| *value = !*value);
            }
            values
        });
        let first = columns.next().unwrap_or_default();
        let others: Vec<Vec<u64>> = columns.collect();
        let mut rows: Vec<(u64, usize)> = first.into_iter().zip(0..).collect();
        rows.sort_unstable_by(|(one_value, one), (other_value, other)| {
            let by_others = || {
                others
                    .iter()
                    .map(|values| values[*one].cmp(&values[*other]))
                    .find(|ordering| ordering.is_ne())
            };
            one_value.cmp(other_value).then_with(|| by_others().unwrap_or_else(|| one.cmp(other)))
        });
        rows.into_iter().map(|(_, row)| messages[row]).collect()
    }

    /// Returns a number per message whose order is that of the sort key, with equal numbers for ties.
    fn values(&self, key: SortKey, positions: &[usize], messages: &[FoundMessage]) -> Vec<u64> {
        // Negative numbers come first.
        let seconds = |times: &[i64]| -> Vec<u64> {
            positions
                .iter()
                .map(|position| times[*position])
                .map(|time| time.cast_unsigned() ^ (1 << 63))
                .collect()
        };
        match key {
            SortKey::Arrival => seconds(&self.arrivals),
            SortKey::Size => positions.iter().map(|position| self.sizes[*position].into()).collect(),
            // RFC 6203 §6: the highest comes first.
            SortKey::Relevancy => messages.iter().map(|message| (!message.relevancy).into()).collect(),
            SortKey::Date
            | SortKey::Subject
            | SortKey::From
            | SortKey::To
            | SortKey::Cc
            | SortKey::DisplayFrom
            | SortKey::DisplayTo => {
                let mut columns = self.form.keys.iter().zip(&self.columns);
                match columns.find(|(column_key, _)| **column_key == key) {
                    Some((_, Column::Dates(dates))) => seconds(dates),
                    Some((_, Column::Texts(texts))) => {
                        let ranks = texts.ranks();
                        positions.iter().map(|position| ranks[*position].into()).collect()
                    }
                    // The keys were extracted for another sort order.
                    None => vec![0; positions.len()],
                }
            }
        }
    }
}

impl MessageKeys for SortKeyTable {
    type Form = SortForm;

    fn new(form: &SortForm) -> Self {
        let column = |key: &SortKey| {
            if *key == SortKey::Date { Column::Dates(Vec::new()) } else { Column::Texts(Texts::default()) }
        };
        Self {
            form: form.clone(),
            uids: Vec::new(),
            arrivals: Vec::new(),
            sizes: Vec::new(),
            columns: form.keys.iter().map(column).collect(),
        }
    }

    fn uids(&self) -> &[Uid] {
        &self.uids
    }

    fn needs_content(&self) -> bool {
        !self.columns.is_empty()
    }

    fn push_message(&mut self, record: &MessageRecord, content: &mut Content<'_>) -> Result<(), StoreError> {
        let arrival = record.internal_date.seconds;
        let casemap = self.form.casemap;
        let has_texts = self.form.keys.iter().any(|key| *key != SortKey::Date);
        let folded = match casemap {
            Casemap::Ascii if has_texts => {
                Some(content.with_listing_fields(|header| HeaderKeys::of(header, casemap))?)
            }
            Casemap::Ascii | Casemap::Unicode => None,
        };
        if !self.columns.is_empty() {
            let columns = self.form.keys.iter().zip(&mut self.columns);
            content.with_summary(|summary| {
                let texts = match &folded {
                    Some(folded) => folded.view(),
                    None => summary.sort_keys(),
                };
                columns.for_each(|(key, column)| match column {
                    Column::Dates(dates) => {
                        let sent = summary.sent_date();
                        dates.push(sent.map_or(arrival, |date| date.unix_seconds));
                    }
                    Column::Texts(column) => column.push(text(*key, &texts)),
                });
            })?;
        }
        self.uids.push(record.uid);
        self.arrivals.push(arrival);
        self.sizes.push(record.size);
        Ok(())
    }

    fn append(&mut self, mut others: Self) {
        self.uids.append(&mut others.uids);
        self.arrivals.append(&mut others.arrivals);
        self.sizes.append(&mut others.sizes);
        for (column, others) in self.columns.iter_mut().zip(others.columns) {
            match (column, others) {
                (Column::Dates(dates), Column::Dates(mut others)) => dates.append(&mut others),
                (Column::Texts(texts), Column::Texts(others)) => texts.append(others),
                // Both have the same form.
                (Column::Dates(_), Column::Texts(_)) | (Column::Texts(_), Column::Dates(_)) => {}
            }
        }
    }

    fn pick(&self, positions: &[usize]) -> Self {
        let columns = self.columns.iter().map(|column| match column {
            Column::Dates(dates) => Column::Dates(picked(dates, positions)),
            Column::Texts(texts) => Column::Texts(texts.pick(positions)),
        });
        Self {
            form: self.form.clone(),
            uids: picked(&self.uids, positions),
            arrivals: picked(&self.arrivals, positions),
            sizes: picked(&self.sizes, positions),
            columns: columns.collect(),
        }
    }

    fn shrink(&mut self) {
        self.uids.shrink_to_fit();
        self.arrivals.shrink_to_fit();
        self.sizes.shrink_to_fit();
        self.columns.iter_mut().for_each(|column| match column {
            Column::Dates(dates) => dates.shrink_to_fit(),
            Column::Texts(texts) => {
                texts.data.shrink_to_fit();
                texts.ends.shrink_to_fit();
            }
        });
    }

    fn bytes(&self) -> usize {
        let of_records = size_of_val(self.uids.as_slice())
            + size_of_val(self.arrivals.as_slice())
            + size_of_val(self.sizes.as_slice());
        let columns = self.columns.iter().map(|column| match column {
            Column::Dates(dates) => size_of_val(dates.as_slice()),
            Column::Texts(texts) => texts.bytes(),
        });
        of_records + columns.sum::<usize>()
    }
}

/// Returns the text of a sort key, or an empty one for a numeric key.
fn text<'a>(key: SortKey, keys: &SortKeys<'a>) -> &'a [u8] {
    match key {
        SortKey::Cc => keys.cc,
        SortKey::From => keys.from,
        SortKey::Subject => keys.base_subject,
        SortKey::To => keys.to,
        SortKey::DisplayFrom => keys.display_from,
        SortKey::DisplayTo => keys.display_to,
        SortKey::Arrival | SortKey::Date | SortKey::Size | SortKey::Relevancy => &[],
    }
}

impl Texts {
    fn push(&mut self, text: &[u8]) {
        self.ranks = OnceLock::new();
        self.data.extend_from_slice(text);
        self.ends.push(self.data.len());
    }

    fn get(&self, row: usize) -> &[u8] {
        let before = row.checked_sub(1).and_then(|before| self.ends.get(before));
        let end = self.ends.get(row).copied().unwrap_or_default();
        let text = self.data.get(before.copied().unwrap_or_default()..end);
        text.unwrap_or_default()
    }

    fn append(&mut self, mut others: Self) {
        self.ranks = OnceLock::new();
        let begin = self.data.len();
        self.data.append(&mut others.data);
        self.ends.extend(others.ends.into_iter().map(|end| begin + end));
    }

    fn pick(&self, positions: &[usize]) -> Self {
        let mut picked = Self::default();
        positions.iter().for_each(|position| picked.push(self.get(*position)));
        picked
    }

    fn bytes(&self) -> usize {
        self.data.len() + self.ends.len() * (size_of::<usize>() + size_of::<u32>())
    }

    /// Returns the dense rank of each text, computed on the first sort by this column.
    fn ranks(&self) -> &[u32] {
        self.ranks.get_or_init(|| {
            // An eight-byte prefix decides most comparisons without an indirection.
            let prefix = |row: usize| {
                let mut prefix = [0; 8];
                for (byte, value) in prefix.iter_mut().zip(self.get(row)) {
                    *byte = *value;
                }
                (u64::from_be_bytes(prefix), row)
            };
            let mut rows: Vec<(u64, usize)> = (0..self.ends.len()).map(prefix).collect();
            rows.sort_unstable_by(|(one_prefix, one), (other_prefix, other)| {
                let by_text = || self.get(*one).cmp(self.get(*other));
                one_prefix.cmp(other_prefix).then_with(by_text)
            });
            let mut ranks = vec![0; rows.len()];
            let same = rows.chunk_by(|(one_prefix, one), (other_prefix, other)| {
                one_prefix == other_prefix && self.get(*one) == self.get(*other)
            });
            for (rank, rows) in (0..).zip(same) {
                rows.iter().for_each(|(_, row)| ranks[*row] = rank);
            }
            ranks
        })
    }
}
