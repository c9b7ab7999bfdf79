//! The process counts of a cluster demo.

use host::exit::{Exit, Failure};

use crate::arguments::ServeArguments;

/// Maximum processes of each kind; each kind has a block of ten loopback addresses.
const COUNT_MAX: u32 = 9;
/// The count for whichever option is omitted.
const DEFAULT: DemoSize = DemoSize { nodes: 3, proxies: 2, has_second_site: false };

/// The process counts of a cluster demo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DemoSize {
    /// Storage nodes.
    pub nodes: u32,
    /// Proxies.
    pub proxies: u32,
    /// Whether a second site has as many storage nodes again.
    pub has_second_site: bool,
}

impl DemoSize {
    /// Returns the requested counts, or `None` for a single process.
    ///
    /// # Errors
    ///
    /// Fails if a count is out of range or `--demo` is missing.
    pub fn of(arguments: &ServeArguments) -> Result<Option<Self>, Failure> {
        if arguments.nodes.is_none() && arguments.proxies.is_none() && !arguments.second_site {
            return Ok(None);
        }
        let refused = |line: String| Err(Failure::new(Exit::Usage, line));
        if !arguments.demo && arguments.second_site {
            return refused("`--second-site` applies only to the demo: add `--demo`".to_owned());
        }
        if !arguments.demo {
            return refused("`--nodes` and `--proxies` apply only to the demo: add `--demo`".to_owned());
        }
        let size = Self {
            nodes: arguments.nodes.unwrap_or(DEFAULT.nodes),
            proxies: arguments.proxies.unwrap_or(DEFAULT.proxies),
            has_second_site: arguments.second_site,
        };
        for (option, count) in [("--nodes", size.nodes), ("--proxies", size.proxies)] {
            if !(1..=COUNT_MAX).contains(&count) {
                return refused(format!("`{option} {count}`: must be 1 to {COUNT_MAX}"));
            }
        }
        Ok(Some(size))
    }

    /// Returns a warning to print before starting, if any.
    pub fn warning(self) -> Option<&'static str> {
        let warning = "warning: two storage nodes do not survive the loss of one, because one is not a quorum; use \
             three";
        (self.nodes == 2).then_some(warning)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(demo: bool, nodes: Option<u32>, proxies: Option<u32>) -> Result<Option<DemoSize>, Failure> {
        DemoSize::of(&ServeArguments { demo, nodes, proxies, ..ServeArguments::default() })
    }

    #[test]
    fn default_is_a_single_process() {
        assert_eq!(size(true, None, None), Ok(None));
        assert_eq!(size(false, None, None), Ok(None));
    }

    #[test]
    fn one_option_is_enough() {
        let check = |nodes, proxies, expected: (u32, u32)| {
            let size = size(true, nodes, proxies).expect("possible").expect("a cluster");
            assert_eq!((size.nodes, size.proxies), expected);
        };
        check(Some(5), None, (5, 2));
        check(None, Some(1), (3, 1));
        check(Some(9), Some(9), (9, 9));
    }

    #[test]
    fn invalid_counts_are_rejected_in_one_line() {
        let check = |demo, nodes, proxies, words: &str| {
            let failure = size(demo, nodes, proxies).expect_err(words);
            assert_eq!(failure.exit(), Exit::Usage);
            assert_eq!(failure.lines().len(), 1);
            assert!(failure.lines()[0].contains(words), "{:?}", failure.lines());
        };
        check(false, Some(3), None, "add `--demo`");
        check(false, None, Some(2), "add `--demo`");
        check(true, Some(0), None, "`--nodes 0`: must be 1 to 9");
        check(true, Some(10), Some(2), "`--nodes 10`");
        check(true, Some(3), Some(0), "`--proxies 0`");
        check(true, Some(3), Some(10), "`--proxies 10`");
    }

    #[test]
    fn two_nodes_get_a_warning() {
        let of = |nodes| DemoSize { nodes, ..DEFAULT }.warning();
        assert!(of(2).is_some_and(|warning| warning.contains("do not survive")));
        assert_eq!((of(1), of(3)), (None, None));
    }
}
