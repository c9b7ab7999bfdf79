//! `:matches` (RFC 5228 §2.7.1): `*` matches any text, `?` one character.

use std::ops::Range;

/// A pattern, as segments separated by `*`.
#[derive(Debug, Clone)]
pub(crate) struct Glob<U> {
    texts: Vec<Text<U>>,
}

/// A segment between two `*`; `None` is a `?`.
#[derive(Debug, Clone)]
struct Text<U> {
    units: Vec<Option<U>>,
    /// The segment as a literal, if it has no `?`.
    plain: Option<Vec<U>>,
}

impl<U: Copy + Eq> Text<U> {
    fn new(units: Vec<Option<U>>) -> Self {
        let plain = units.iter().copied().collect();
        Self { units, plain }
    }

    fn is_at(&self, value: &[U], at: usize) -> bool {
        let found = value.get(at..at + self.units.len());
        found.is_some_and(|found| match &self.plain {
            Some(plain) => plain == found,
            None => {
                let mut pairs = self.units.iter().zip(found);
                pairs.all(|(unit, found)| unit.is_none_or(|unit| unit == *found))
            }
        })
    }
}

impl<U: Copy + Eq> Glob<U> {
    /// Parses a pattern; `special` holds the units for `\`, `*` and `?`.
    pub fn new(pattern: &[U], special: &[U]) -> Self {
        let [backslash, star, question_mark] = [0, 1, 2].map(|at| special.get(at));
        let mut texts = Vec::new();
        let mut text = Vec::new();
        let mut units = pattern.iter();
        while let Some(unit) = units.next() {
            if Some(unit) == backslash {
                text.push(Some(*units.next().unwrap_or(unit)));
            } else if Some(unit) == star {
                texts.push(Text::new(std::mem::take(&mut text)));
            } else if Some(unit) == question_mark {
                text.push(None);
            } else {
                text.push(Some(*unit));
            }
        }
        texts.push(Text::new(text));
        Self { texts }
    }

    /// Returns the range of the whole value, then each wildcard's non-greedy match (RFC 5229 §3.2).
    pub fn find(&self, value: &[U]) -> Option<Vec<Range<usize>>> {
        let mut found = Vec::with_capacity(8);
        found.push(0..value.len());
        let (first, others) = self.texts.split_first()?;
        if !first.is_at(value, 0) {
            return None;
        }
        add_single_wildcards(first, 0, &mut found);
        let mut end = first.units.len();
        let Some((last, middle)) = others.split_last() else {
            return (end == value.len()).then_some(found);
        };
        for text in middle {
            let start = (end..=value.len()).find(|at| text.is_at(value, *at))?;
            found.push(end..start);
            add_single_wildcards(text, start, &mut found);
            end = start + text.units.len();
        }
        let start = value.len().checked_sub(last.units.len()).filter(|start| *start >= end)?;
        if !last.is_at(value, start) {
            return None;
        }
        found.push(end..start);
        add_single_wildcards(last, start, &mut found);
        Some(found)
    }

    /// Returns the cost factor per unit of a value.
    pub fn cost_factor(&self) -> usize {
        let longest = self.texts.iter().map(|text| text.units.len()).max().unwrap_or_default();
        // Each `*` records a capture, however short the value is.
        1 + (longest + self.texts.len()) / 16
    }
}

fn add_single_wildcards<U>(text: &Text<U>, start: usize, found: &mut Vec<Range<usize>>) {
    if text.plain.is_some() {
        return;
    }
    for (at, _) in text.units.iter().enumerate().filter(|(_, unit)| unit.is_none()) {
        found.push(start + at..start + at + 1);
    }
}
