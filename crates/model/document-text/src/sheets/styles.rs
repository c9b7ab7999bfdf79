//! Finds the number format of each style of a workbook.

use std::collections::BTreeMap;

use jiff::civil::{DateTime, datetime};
use office_oxide::xlsx::XlsxDocument;

use crate::number_format::{NumberFormat, SECONDS_PER_DAY};

/// The types of records in an `.xls` file (MS-XLS §2.3).
const BOF: u16 = 0x0809;
const EOF: u16 = 0x000a;
const DATE_1904: u16 = 0x0022;
const FORMAT: u16 = 0x041e;
const XF: u16 = 0x00e0;

#[derive(Default)]
pub(crate) struct Styles {
    /// The ID of the format of each style.
    ids: Vec<u32>,
    /// The codes that the workbook defines, by ID.
    codes: BTreeMap<u32, String>,
    /// The formats that cells have used so far, by ID.
    formats: BTreeMap<u32, NumberFormat>,
    counts_from_1904: bool,
}

impl Styles {
    pub(super) fn of_xlsx(workbook: &XlsxDocument) -> Self {
        let mut styles = Self { counts_from_1904: workbook.workbook.date1904, ..Self::default() };
        if let Some(sheet) = &workbook.styles {
            styles.ids.extend(sheet.cell_formats.iter().map(|style| style.number_format_id));
            styles.codes.extend(sheet.number_formats.clone());
        }
        styles
    }

    /// Reads the first records of an `.xls` file's workbook stream, because `office_oxide` keeps their content private.
    pub(crate) fn of_xls(mut stream: &[u8]) -> Self {
        let mut styles = Self::default();
        let mut is_excel_95 = false;
        while let [kind_0, kind_1, size_0, size_1, rest @ ..] = stream
            && let Some((data, after)) = rest.split_at_checked(u16::from_le_bytes([*size_0, *size_1]).into())
        {
            match (u16::from_le_bytes([*kind_0, *kind_1]), data) {
                (BOF, [_, version, ..]) => is_excel_95 = *version < 6,
                (EOF, _) => break,
                (DATE_1904, [flag, ..]) => styles.counts_from_1904 = *flag != 0,
                (XF, [_, _, low, high, ..]) => styles.ids.push(u16::from_le_bytes([*low, *high]).into()),
                (FORMAT, [low, high, string @ ..]) => {
                    styles.codes.insert(u16::from_le_bytes([*low, *high]).into(), code(string, is_excel_95));
                }
                _ => {}
            }
            stream = after;
        }
        styles
    }

    /// See [`NumberFormat::notations`].
    pub(super) fn notations(&mut self, number: f64, style: usize) -> Vec<String> {
        let epoch = self.epoch();
        let id = self.ids.get(style).copied().unwrap_or(0);
        let format = self.formats.entry(id).or_insert_with(|| NumberFormat::new(id, self.codes.remove(&id)));
        format.notations(number, epoch)
    }

    /// Returns the number that stands for a date.
    pub(super) fn days_until(&self, moment: DateTime) -> f64 {
        moment.duration_since(self.epoch()).as_secs_f64() / SECONDS_PER_DAY
    }

    /// Excel takes 1900 for a leap year, so this is right from March 1900 on.
    fn epoch(&self) -> DateTime {
        if self.counts_from_1904 {
            datetime(1904, 1, 1, 0, 0, 0, 0)
        } else {
            datetime(1899, 12, 30, 0, 0, 0, 0)
        }
    }
}

/// Decodes the string that fills the rest of a record. Its length comes first, and since Excel 97 a flag for UTF-16 (MS-XLS §2.5.294).
fn code(string: &[u8], is_excel_95: bool) -> String {
    let latin_1 = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect::<String>();
    match string {
        [_, bytes @ ..] if is_excel_95 => latin_1(bytes),
        [_, _, flags, bytes @ ..] if flags & 1 == 0 => latin_1(bytes),
        [_, _, _, bytes @ ..] => {
            let units: Vec<u16> = bytes.as_chunks::<2>().0.iter().copied().map(u16::from_le_bytes).collect();
            String::from_utf16_lossy(&units)
        }
        _ => String::new(),
    }
}
