//! Reads typed options from the layers and collects every problem.

use crate::layers::{Layers, Located};
use crate::problem::{Fault, Origin, Problem};
use crate::show::Effective;
use crate::value::Value;

/// Reads values by key, recording errors and each value's origin.
pub struct Reader<'a> {
    layers: &'a Layers,
    pub problems: Vec<Problem>,
    pub effective: Vec<Effective>,
}

/// An option's minimum and maximum, as unquoted text.
type Range = (&'static str, &'static str);

/// Parses a declared default.
pub fn default<T: Value>(words: &str) -> T {
    T::from_unquoted(words)
        .map_err(|message| format!("`{words}`: {message}"))
        .expect("invariant: defaults are valid")
}

impl<'a> Reader<'a> {
    pub fn new(layers: &'a Layers) -> Self {
        Self { layers, problems: Vec::new(), effective: Vec::new() }
    }

    /// Returns an option's value: the last valid one, or else the default.
    pub fn take<T: Value>(&mut self, key: &'static str, words: &str) -> T {
        self.take_if(key, words, |_| None)
    }

    /// As `take`, for an option with a range.
    pub fn take_within<T: Value + PartialOrd>(&mut self, key: &'static str, words: &str, range: Range) -> T {
        let min = default::<T>(range.0);
        let max = default::<T>(range.1);
        self.take_if(key, words, |value: &T| {
            // `auto` is a default that lies in no range.
            let outside = (*value < min || *value > max) && *value != default(words);
            let fault = || Fault::OutOfRange {
                key: key.to_owned(),
                value: value.to_toml(),
                min: range.0,
                max: range.1,
            };
            outside.then(fault)
        })
    }

    fn take_if<T: Value>(
        &mut self,
        key: &'static str,
        words: &str,
        fault_of: impl Fn(&T) -> Option<Fault>,
    ) -> T {
        let mut chosen = (default::<T>(words), Origin::Default);
        for Located { raw, origin } in self.layers.get(key).into_iter().flatten() {
            let value = T::from_raw(raw).map_err(|message| Fault::Invalid { key: key.to_owned(), message });
            match value.and_then(|value| fault_of(&value).map_or(Ok(value), Err)) {
                Ok(value) => chosen = (value, origin.clone()),
                Err(fault) => self.problems.push(Problem::new(origin.clone(), fault)),
            }
        }
        let (value, origin) = chosen;
        self.effective.push(Effective { key, value: value.to_toml(), origin });
        value
    }
}
