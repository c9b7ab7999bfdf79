//! Tells apart logs that have the same positions but different entries.
//!
//! Raft assumes that a term and an index identify an entry. That fails once a voter has run from an older copy of its
//! disk: it forgets its votes, so a term can get a second leader. Each leader therefore draws a nonce for its term and
//! records the entry that precedes the term. These origins form a chain, which outlives the purging of the log and which
//! a follower compares with its own log before it accepts a new leader.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use prost::Message;

use crate::wire::WireLogId;
use crate::{LogPosition, ReplicaId};

/// Maximum number of terms remembered. A follower that has missed more is compared by positions alone.
const TERMS_MAX: usize = 256;

/// How a term began.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct TermOrigin {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(fixed64, tag = "2")]
    nonce: u64,
    /// The last entry before the term.
    #[prost(message, required, tag = "3")]
    after: WireLogId,
}

/// What a leader tells a follower about their logs. Earlier versions send none, which decodes as the default.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Lineage {
    /// The origins of the leader's terms, newest first.
    #[prost(message, repeated, tag = "1")]
    pub(crate) origins: Vec<TermOrigin>,
    /// Whether only the newest is sent, because the follower has accepted the others.
    #[prost(bool, tag = "2")]
    pub(crate) is_abridged: bool,
    /// The highest index that the follower has acknowledged to this leader.
    #[prost(uint64, optional, tag = "3")]
    pub(crate) acknowledged: Option<u64>,
}

/// The origins as they are appended to a saved vote. Earlier versions skip the field, and drop it with the next vote.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct SavedOrigins {
    #[prost(message, repeated, tag = "15")]
    origins: Vec<TermOrigin>,
}

/// The origins that a replica knows, and what it knows of its followers while it leads.
#[derive(Default)]
pub(crate) struct History(Mutex<State>);

#[derive(Default)]
struct State {
    origins: BTreeMap<u64, TermOrigin>,
    is_unsaved: bool,
    /// The term in which this replica last led, and its followers then.
    led: u64,
    followers: BTreeMap<ReplicaId, Follower>,
}

#[derive(Clone, Copy, Default)]
struct Follower {
    /// Whether the follower answered the last call.
    has_accepted: bool,
    acknowledged: Option<u64>,
}

impl History {
    pub(crate) fn new(saved: SavedOrigins) -> Self {
        let origins = saved.origins.into_iter().map(|origin| (origin.term, origin));
        Self(Mutex::new(State { origins: origins.collect(), ..State::default() }))
    }

    /// Returns whether the origins have changed since [`save`](Self::save).
    pub(crate) fn is_unsaved(&self) -> bool {
        self.0.lock().is_unsaved
    }

    /// Returns the origins, for the caller to persist.
    pub(crate) fn save(&self) -> SavedOrigins {
        let mut state = self.0.lock();
        state.is_unsaved = false;
        SavedOrigins { origins: state.origins.values().copied().collect() }
    }

    /// Records that this replica leads a term, whose first entry follows `after`.
    pub(crate) fn begin_term(&self, term: u64, after: WireLogId) {
        let nonce = crate::runtime::seed();
        self.adopt(&[TermOrigin { term, nonce, after }]);
    }

    /// Adds origins that do not conflict with the local log.
    pub(crate) fn adopt(&self, origins: &[TermOrigin]) {
        let mut state = self.0.lock();
        for origin in origins {
            state.is_unsaved |= state.origins.insert(origin.term, *origin) != Some(*origin);
        }
        while state.origins.len() > TERMS_MAX {
            state.origins.pop_first();
        }
    }

    /// Returns whether the leader with this lineage has been accepted, or is of a version that sends none.
    pub(crate) fn has_accepted(&self, lineage: &Lineage) -> bool {
        let newest = lineage.origins.first();
        newest.is_none_or(|newest| self.0.lock().origins.get(&newest.term) == Some(newest))
    }

    /// Returns a term that began differently for the leader than in the local log, whose last entry is of term `last`.
    pub(crate) fn forked_term(&self, last: u64, lineage: &Lineage) -> Option<u64> {
        let differs = |own: &TermOrigin| {
            let mut others = lineage.origins.iter();
            others.any(|other| other.term == own.term && other != own)
        };
        self.0.lock().chain(last).find(differs).map(|own| own.term)
    }

    /// Returns what the leader of a term tells this follower.
    pub(crate) fn lineage(&self, term: u64, follower: ReplicaId) -> Lineage {
        let mut state = self.0.lock();
        let follower = state.follower(term, follower).copied().unwrap_or_default();
        let count = if follower.has_accepted { 1 } else { TERMS_MAX };
        Lineage {
            origins: state.chain(term).take(count).collect(),
            is_abridged: follower.has_accepted,
            acknowledged: follower.acknowledged,
        }
    }

    /// Returns all origins of a log that ends in this term.
    pub(crate) fn whole_lineage(&self, term: u64) -> Lineage {
        Lineage { origins: self.0.lock().chain(term).collect(), ..Lineage::default() }
    }

    /// Records whether a follower answered the leader of a term, and up to which index it has that leader's log.
    pub(crate) fn record_reply(&self, term: u64, follower: ReplicaId, answered: bool, index: Option<u64>) {
        if let Some(follower) = self.0.lock().follower(term, follower) {
            follower.has_accepted = answered;
            follower.acknowledged = follower.acknowledged.max(index);
        }
    }
}

impl State {
    /// Returns the origins of a log that ends in this term, newest first, as far as they are known.
    fn chain(&self, term: u64) -> impl Iterator<Item = TermOrigin> {
        let earlier = |origin: &&TermOrigin| {
            let earlier = self.origins.get(&origin.after.term);
            earlier.filter(|earlier| earlier.term < origin.term)
        };
        std::iter::successors(self.origins.get(&term), earlier).copied()
    }

    /// Returns `None` for a call that has outlived its term.
    fn follower(&mut self, term: u64, follower: ReplicaId) -> Option<&mut Follower> {
        if term > self.led {
            self.led = term;
            self.followers.clear();
        }
        (term == self.led).then(|| self.followers.entry(follower).or_default())
    }
}

impl Lineage {
    /// Returns the positions on both sides of each term's start, all of which are in the leader's log.
    pub(crate) fn positions(&self) -> impl Iterator<Item = LogPosition> {
        self.origins.iter().flat_map(|origin| {
            let WireLogId { term, index } = origin.after;
            [(term, index), (origin.term, index + 1)].map(|(term, index)| LogPosition { term, index })
        })
    }
}

/// Returns whether no log can hold both positions, because terms never decrease along a log.
pub(crate) fn contradicts(one: LogPosition, other: LogPosition) -> bool {
    (one.index <= other.index && one.term > other.term) || (one.index >= other.index && one.term < other.term)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the history of a replica that has led these terms, each given with the index of its last entry.
    fn led(terms: &[(u64, u64)]) -> History {
        let (history, mut after) = (History::default(), WireLogId::default());
        for (term, index) in terms.iter().copied() {
            history.begin_term(term, after);
            after = WireLogId { term, index };
        }
        history
    }

    #[test]
    fn lineage_contradicts_exactly_the_positions_that_its_log_lacks() {
        let lineage = led(&[(2, 3), (3, 4), (6, 9)]).lineage(6, ReplicaId(1));
        for (term, index) in (1..=6).flat_map(|term| (1..=9).map(move |index| (term, index))) {
            let is_in_log = matches!((term, index), (2, 1..=3) | (3, 4) | (6, 5..));
            let mut positions = lineage.positions();
            let is_refuted = positions.any(|known| contradicts(known, LogPosition { term, index }));
            assert_eq!(is_refuted, !is_in_log, "{term}.{index}");
        }
    }

    #[test]
    fn term_with_two_leaders_matters_only_if_the_log_has_it() {
        let (leader, follower) = (led(&[(1, 5)]), History::default());
        follower.adopt(&leader.lineage(1, ReplicaId(2)).origins);
        for history in [&leader, &follower] {
            history.begin_term(2, WireLogId { term: 1, index: 5 });
        }
        let lineage = leader.lineage(2, ReplicaId(2));
        assert!(!follower.has_accepted(&lineage));
        assert_eq!(follower.forked_term(2, &lineage), Some(2));
        assert_eq!(follower.forked_term(1, &lineage), None);
    }

    #[test]
    fn lineage_is_abridged_while_the_follower_answers() {
        let (history, follower) = (led(&[(1, 5), (2, 9)]), ReplicaId(2));
        let sent = |term| {
            let lineage = history.lineage(term, follower);
            (lineage.origins.len(), lineage.acknowledged)
        };
        assert_eq!(sent(2), (2, None));
        history.record_reply(2, follower, true, Some(8));
        assert_eq!(sent(2), (1, Some(8)));
        history.record_reply(2, follower, false, None);
        assert_eq!(sent(2), (2, Some(8)));
        history.begin_term(3, WireLogId { term: 2, index: 9 });
        assert_eq!(sent(3), (3, None));
        history.record_reply(2, follower, true, Some(9));
        assert_eq!(sent(3), (3, None), "a late reply to the former leader");
    }
}
