//! Sequence sets in wire format, and a session's message numbering.

/// UIDs or sequence numbers: `2,4:7`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Numbers(Vec<(u32, u32)>);

impl Numbers {
    /// Parses a sequence set; `*` is `u32::MAX`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let number = |text: &str| match text {
            "*" => Some(u32::MAX),
            digits => digits.parse().ok(),
        };
        let range = |part: &str| {
            let (from, to) = part.split_once(':').unwrap_or((part, part));
            let (from, to) = (number(from)?, number(to)?);
            Some((from.min(to), from.max(to)))
        };
        text.split(',').map(range).collect::<Option<Vec<_>>>().map(Self)
    }

    /// Returns whether the set contains `number`.
    #[must_use]
    pub fn contains(&self, number: u32) -> bool {
        self.0.iter().any(|(from, to)| (*from..=*to).contains(&number))
    }

    /// Returns the numbers in wire order.
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.0.iter().flat_map(|(from, to)| *from..=*to)
    }

    /// Returns the size of the set.
    #[must_use]
    pub fn count(&self) -> u64 {
        let lengths = self.0.iter().map(|(from, to)| u64::from(to - from) + 1);
        lengths.sum()
    }

    /// Formats numbers as a sequence set, with consecutive numbers as ranges.
    #[must_use]
    pub fn text(numbers: &[u32]) -> String {
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        for number in numbers {
            match ranges.last_mut() {
                Some((_, end)) if end.checked_add(1) == Some(*number) => *end = *number,
                _ => ranges.push((*number, *number)),
            }
        }
        let text = |(from, to): &(u32, u32)| {
            if from == to { from.to_string() } else { format!("{from}:{to}") }
        };
        ranges.iter().map(text).collect::<Vec<_>>().join(",")
    }
}

/// Returns the index of a message in a session's numbering, in which some UIDs may be unknown.
///
/// UIDs ascend with sequence numbers (RFC 9051 §2.3.1.2). A message with an unknown UID is therefore one of the unknown
/// entries between its neighbours, and it does not matter which.
#[must_use]
pub fn index_of_uid(uids: &[Option<u32>], uid: u32) -> Option<usize> {
    if let Some(found) = uids.iter().position(|known| *known == Some(uid)) {
        return Some(found);
    }
    let below = uids.iter().rposition(|known| known.is_some_and(|known| known < uid));
    let index = below.map_or(0, |below| below + 1);
    uids.get(index).is_some_and(Option::is_none).then_some(index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_are_parsed_and_formatted() {
        let set = Numbers::parse("2,4:6").unwrap();
        assert_eq!(set.iter().collect::<Vec<_>>(), [2, 4, 5, 6]);
        assert!(set.contains(5) && !set.contains(3));
        assert_eq!(set.count(), 4);
        assert_eq!(Numbers::text(&[2, 4, 5, 6]), "2,4:6");
        assert_eq!(Numbers::parse("a"), None);
    }

    #[test]
    fn unknown_uid_is_located_between_its_neighbours() {
        let uids = [None, Some(3), None, None, Some(9), None];
        let cases = [(1, Some(0)), (3, Some(1)), (5, Some(2)), (9, Some(4)), (10, Some(5))];
        for (uid, index) in cases {
            assert_eq!(index_of_uid(&uids, uid), index, "UID {uid}");
        }
        assert_eq!(index_of_uid(&[Some(3), Some(9)], 5), None);
        assert_eq!(index_of_uid(&[Some(3)], 5), None);
    }
}
