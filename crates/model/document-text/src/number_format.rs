//! Shows the number of a cell in its format (ECMA-376 Part 1 §18.8.31).
//!
//! `office_oxide` writes every date and time in ISO 8601, and knows neither leading zeros nor text between digits. A workbook does not
//! say in which region it is read, so a format that depends on the region yields several notations.

mod date;
mod decimal;
mod section;

use jiff::civil::DateTime;
use office_oxide::xlsx::date::is_date_format_id;
use office_oxide::xlsx::numfmt::{apply_format, builtin_format_code};

use section::Section;

pub(crate) const SECONDS_PER_DAY: f64 = 86_400.0;

/// The region's short date. The United States write no leading zeros, so `03/04/2026` is only the third of April.
const SHORT_DATES: [&str; 4] = ["yyyy-mm-dd", "dd/mm/yyyy", "m/d/yyyy", "yyyy/mm/dd"];
const SHORT_DATES_WITH_TIME: [&str; 4] =
    ["yyyy-mm-dd hh:mm", "dd/mm/yyyy hh:mm", "m/d/yyyy h:mm", "yyyy/mm/dd h:mm"];
/// The prefixes that select the region's long date or time, whatever code follows them.
const LONG_DATE_PREFIXES: [&str; 2] = ["[$-F800]", "[$-x-sysdate]"];
const LONG_TIME_PREFIXES: [&str; 2] = ["[$-F400]", "[$-x-systime]"];

pub(crate) struct NumberFormat {
    id: u32,
    code: Option<String>,
    /// The sections of the code of each region.
    regions: Vec<Vec<Section>>,
}

impl NumberFormat {
    /// `code` is the workbook's definition. A built-in format (§18.8.30) needs none.
    pub(crate) fn new(id: u32, code: Option<String>) -> Self {
        let codes = match (code.as_deref(), id) {
            (Some(""), _) => vec!["General"],
            (Some(code), _) if LONG_DATE_PREFIXES.iter().any(|prefix| code.starts_with(*prefix)) => {
                vec!["dddd, mmmm d, yyyy", "dd mmmm yyyy"]
            }
            (Some(code), _) if LONG_TIME_PREFIXES.iter().any(|prefix| code.starts_with(*prefix)) => {
                vec!["h:mm:ss AM/PM", "hh:mm:ss"]
            }
            (Some(code), _) => vec![code],
            // Most regions write two digits for the hour, and a search for `9:30` finds those too.
            (None, 20) => vec!["hh:mm"],
            (None, 21) => vec!["hh:mm:ss"],
            (None, 22) => SHORT_DATES_WITH_TIME.to_vec(),
            (None, 31) => vec!["yyyy年m月d日"],
            (None, _) => match builtin_format_code(id) {
                Some(code) if id != 14 => vec![code],
                _ if is_date_format_id(id) => SHORT_DATES.to_vec(),
                _ => Vec::new(),
            },
        };
        let regions = codes.into_iter().map(section::parse).collect();
        Self { id, code, regions }
    }

    /// Returns at least one notation. The first stands for the cell. A date counts days since `epoch`.
    pub(crate) fn notations(&self, value: f64, epoch: DateTime) -> Vec<String> {
        let mut notations = Vec::new();
        for sections in &self.regions {
            let Some(position) = section::select(sections, value) else {
                continue;
            };
            let section = &sections[position];
            let found = if section.is_date() {
                date::notations(section, value, epoch)
            } else {
                // The second section is for negative numbers, and has its own sign.
                decimal::notations(section, if position == 1 { value.abs() } else { value })
            };
            for notation in found {
                if !notations.contains(&notation) {
                    notations.push(notation);
                }
            }
        }
        if notations.is_empty() {
            notations.push(apply_format(value, self.id, self.code.as_deref()));
        }
        notations
    }
}
