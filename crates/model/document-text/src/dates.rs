//! Spells the dates of a spreadsheet as its readers see them.
//!
//! `office_oxide` writes every date as `2026-03-15`. Excel shows it in the cell's format, and the default format follows each reader's
//! locale. So the text gets all common notations.

use std::collections::BTreeSet;
use std::io;

use jiff::civil::Date;

use crate::text::Text;

const NOTATIONS: &str = "%d.%m.%Y %d.%m.%y %-d.%-m.%Y %d/%m/%Y %d/%m/%y %m/%d/%Y %-m/%-d/%Y %-m/%-d/%y \
    %d-%m-%Y %Y/%m/%d %d-%b-%y %d %B %Y %B %-d, %Y";

/// Writes the rows of a spreadsheet, each followed by the notations of the dates that no earlier row has.
pub(crate) fn push_rows(rows: &str, text: &mut Text<'_>) -> io::Result<()> {
    let mut seen = BTreeSet::new();
    for row in rows.lines() {
        text.push(row)?;
        text.end_word();
        for word in row.split_whitespace().filter(|word| word.len() == "2026-03-15".len()) {
            if let Ok(date) = word.parse::<Date>()
                && seen.insert(date)
            {
                text.push(&date.strftime(NOTATIONS).to_string())?;
                text.end_word();
            }
        }
    }
    Ok(())
}
